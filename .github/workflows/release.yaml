# Tests a tag, and publishes its image and artifacts. This workflow has never been run.
#
# Needs the repository variables IMAGE (such as REGISTRY/lws) and REGISTRY_USER, and the secret
# REGISTRY_PASSWORD. Only the job publish gets that secret and a token that can write. It compiles
# nothing, so no dependency's code runs in it.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  IMAGE: ${{ vars.IMAGE }}
  TAG: ${{ github.ref_name }}

jobs:
  test:
    uses: ./.github/workflows/ci.yaml

  build:
    strategy:
      matrix:
        include:
        - {target: x86_64-unknown-linux-gnu, runner: ubuntu-24.04, image: amd64}
        - {target: aarch64-unknown-linux-gnu, runner: ubuntu-24.04-arm, image: arm64}
        - {target: x86_64-apple-darwin, runner: macos-15-intel}
        - {target: aarch64-apple-darwin, runner: macos-15}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      TARGET: ${{ matrix.target }}
    # Each job of the matrix sets one of these.
    outputs:
      x86_64-unknown-linux-gnu: ${{ steps.output.outputs.x86_64-unknown-linux-gnu }}
      aarch64-unknown-linux-gnu: ${{ steps.output.outputs.aarch64-unknown-linux-gnu }}
      x86_64-apple-darwin: ${{ steps.output.outputs.x86_64-apple-darwin }}
      aarch64-apple-darwin: ${{ steps.output.outputs.aarch64-apple-darwin }}
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: ./.github/actions/setup
    - name: Check that the tag is the committed version
      run: grep --fixed-strings --line-regexp "version = \"${TAG#v}\"" Cargo.toml
    - name: Record the commit and its date
      run: git log -1 --format='LWS_GIT_COMMIT=%H%nLWS_BUILD_DATE=%cI' >> "$GITHUB_ENV"
    - name: Build the binaries
      run: |
        sh xtask/build-release.sh "$TARGET" --bins
        "target/$TARGET/release/kubectl-lws" --help
    - if: matrix.image
      name: Build the image
      env:
        ARCH: ${{ matrix.image }}
        # The job publish attests the image.
        BUILDX_NO_DEFAULT_ATTESTATIONS: "1"
      run: |
        docker build --tag "${IMAGE:?}:$TAG-$ARCH" --build-arg LWS_GIT_COMMIT --build-arg LWS_BUILD_DATE .
        docker run --rm "$IMAGE:$TAG-$ARCH" --version
        docker save --output "image-$ARCH.tar" "$IMAGE:$TAG-$ARCH"
    - id: send
      uses: ./.github/actions/send
      with:
        files: >-
          target/${{ matrix.target }}/release/lws-manager
          target/${{ matrix.target }}/release/kubectl-lws
          ${{ matrix.image && 'image-*.tar' || '' }}
    - id: output
      env:
        DIGEST: ${{ steps.send.outputs.digest }}
      run: echo "$TARGET=$DIGEST" >> "$GITHUB_OUTPUT"

  package:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    outputs:
      digest: ${{ steps.send.outputs.digest }}
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: ./.github/actions/setup
    - uses: ./.github/actions/receive
      with:
        digest: ${{ needs.build.outputs.x86_64-unknown-linux-gnu }}
    - uses: ./.github/actions/receive
      with:
        digest: ${{ needs.build.outputs.aarch64-unknown-linux-gnu }}
    - uses: ./.github/actions/receive
      with:
        digest: ${{ needs.build.outputs.x86_64-apple-darwin }}
    - uses: ./.github/actions/receive
      with:
        digest: ${{ needs.build.outputs.aarch64-apple-darwin }}
    - name: Write the artifacts, with the name and the architectures of the published image
      run: |
        sed -i -e "s|localhost/lws|$IMAGE|" -e 's|\[amd64\]|[amd64, arm64]|' \
          config/manager/{kustomization,deployment}.yaml charts/lws/{values.yaml,README.md}
        cargo xtask release "${TAG#v}" --prebuilt --output dist \
          --target x86_64-unknown-linux-gnu,aarch64-unknown-linux-gnu \
          --target x86_64-apple-darwin,aarch64-apple-darwin \
          --download-url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$TAG"
    - id: send
      uses: ./.github/actions/send
      with:
        files: dist image-amd64.tar image-arm64.tar

  publish:
    needs: [test, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # creates the release
      id-token: write # signs the provenance
      attestations: write # stores it
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: ./.github/actions/receive
      with:
        digest: ${{ needs.package.outputs.digest }}
    - name: Sign the provenance of the artifacts
      uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
      with:
        subject-path: dist/*
    - id: image
      name: Publish the image
      shell: bash
      env:
        REGISTRY_USER: ${{ vars.REGISTRY_USER }}
        REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      run: |
        docker login "${IMAGE%%/*}" --username "$REGISTRY_USER" --password-stdin <<< "$REGISTRY_PASSWORD"
        for arch in amd64 arm64; do
          docker load --input "image-$arch.tar"
          docker push "$IMAGE:$TAG-$arch"
        done
        docker buildx imagetools create --tag "$IMAGE:$TAG" "$IMAGE:$TAG-amd64" "$IMAGE:$TAG-arm64"
        digest="$(docker buildx imagetools inspect "$IMAGE:$TAG" --format '{{json .Manifest}}' | jq -r .digest)"
        echo "digest=$digest" >> "$GITHUB_OUTPUT"
    - name: Sign the provenance of the image
      uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
      with:
        subject-name: ${{ env.IMAGE }}
        subject-digest: ${{ steps.image.outputs.digest }}
    - name: Publish the artifacts
      env:
        GH_TOKEN: ${{ github.token }}
        IS_PRERELEASE: ${{ contains(github.ref_name, '-') }}
      run: gh release create "$TAG" dist/* --verify-tag --notes-file dist/notes.md --prerelease="$IS_PRERELEASE"
