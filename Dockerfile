# Builds the manager image: a static binary that runs as a non-root user.
#
#   docker build --tag IMAGE .
#
# Docker needs buildx. The first build takes 25 to 40 CPU minutes. Only linux/amd64 is tested, with
# local stand-ins for the two base images. See docs/getting-started/install.md.
FROM docker.io/library/rust:1.100-slim-bookworm AS build
ARG LWS_GIT_COMMIT
ARG LWS_BUILD_DATE=N/A
WORKDIR /source
COPY . .
# The caches keep the dependencies between builds. Cargo detects changes by modification time, so
# without `touch` it could reuse the code of another checkout that was built more recently.
RUN --mount=type=cache,id=lws-registry,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=lws-target,target=/target,sharing=locked \
    find . -type f -exec touch {} + \
    && target="$(rustc --print host-tuple)" \
    && sh xtask/notices.sh "$target" >THIRD-PARTY-NOTICES.txt \
    && CARGO_TARGET_DIR=/target sh xtask/build-release.sh "$target" --bin lws-manager \
    && cp "/target/$target/release/lws-manager" /manager

FROM gcr.io/distroless/static-debian12:nonroot
COPY --from=build /source/LICENSE /source/THIRD-PARTY-NOTICES.txt /licenses/
COPY --from=build /manager /manager
USER 65532:65532
ENTRYPOINT ["/manager"]
