# Publishes the image and the artifacts of a tag. Needs the repository variables IMAGE (such as
# REGISTRY/lws) and REGISTRY_USER, and the secret REGISTRY_PASSWORD.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  publish:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    env:
      IMAGE: ${{ vars.IMAGE }}
      TAG: ${{ github.ref_name }}
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: ./.github/actions/setup
      with:
        suite: release
    - name: Check that the tag is the committed version
      run: grep --fixed-strings --line-regexp "version = \"${TAG#v}\"" Cargo.toml
    - name: Build the artifacts, with the name of the published image
      run: |
        sed -i "s|localhost/lws|${IMAGE:?}|" config/manager/kustomization.yaml charts/lws/{values.yaml,README.md}
        cargo xtask release "${TAG#v}" --output dist \
          --download-url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$TAG"
    - name: Build the image
      run: |
        docker build --tag "$IMAGE:$TAG" \
          --build-arg "LWS_GIT_COMMIT=$GITHUB_SHA" \
          --build-arg "LWS_BUILD_DATE=$(git log -1 --format=%cI)" .
        docker run --rm "$IMAGE:$TAG" --version
    - name: Publish
      env:
        GH_TOKEN: ${{ github.token }}
        REGISTRY_USER: ${{ vars.REGISTRY_USER }}
        REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      run: |
        docker login "${IMAGE%%/*}" --username "$REGISTRY_USER" --password-stdin <<< "$REGISTRY_PASSWORD"
        docker push "$IMAGE:$TAG"
        gh release create "$TAG" dist/* --verify-tag --notes-file dist/notes.md
