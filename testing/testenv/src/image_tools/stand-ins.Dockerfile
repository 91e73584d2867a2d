# Stand-ins for the base images of the Dockerfile. The context has Debian's unpacked C compiler.

# The public image adds CA certificates, time zones and a user database.
FROM scratch AS distroless
USER 65532

# buildah.sh mounts the host's Rust at /toolchain, and the dependencies' sources at /crates.
FROM scratch AS rust
COPY . /
ENV CARGO_HOME=/usr/local/cargo PATH=/toolchain/bin:/usr/bin:/bin
RUN mkdir -p /tmp "$CARGO_HOME" \
    && ln -s gcc /usr/bin/cc \
    && echo 'source.crates-io.replace-with = "local"' >"$CARGO_HOME/config.toml" \
    && echo 'source.local.directory = "/crates"' >>"$CARGO_HOME/config.toml"
