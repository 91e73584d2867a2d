# Runs the unpacked Buildah without a container runtime, the host's configuration or its storage.
# `ImageTools::buildah_script` in image_tools.rs defines PACKAGES, WORK, CACHE and TOOLCHAIN.
set -eu

export PATH=/usr/sbin:/usr/bin:/sbin:/bin

# Buildah runs itself again with an empty environment, so LD_LIBRARY_PATH cannot supply its
# libraries. Mount them beneath the host's instead, in a mount namespace of this process.
if [ "$1" != unshared ]; then
    exec unshare --mount sh "$0" unshared "$@"
fi
shift
libraries="lib/$(uname -m)-linux-gnu"
layers="/usr/$libraries:$PACKAGES/usr/$libraries"
if [ -d "$PACKAGES/$libraries" ]; then
    layers="$layers:$PACKAGES/$libraries"
fi
mount --no-mtab -t overlay -o "lowerdir=$layers" libraries "/usr/$libraries"

export HOME="$WORK"
export BUILDAH_ISOLATION=chroot
export CONTAINERS_CONF="$WORK/containers.conf"
export CONTAINERS_REGISTRIES_CONF="$WORK/registries.conf"
# Buildah keeps the contents of cache mounts in its temporary directory.
export TMPDIR="$CACHE/buildah"

# These directories are mounted because the vfs driver would copy them several times.
if [ "$1" = build ]; then
    shift
    set -- build --pull-never \
        --volume "$TOOLCHAIN:/toolchain:ro" --volume "$CACHE/crates:/crates:ro" "$@"
fi
exec "$PACKAGES/usr/bin/buildah" \
    --storage-driver vfs --root "$WORK/storage" --runroot "$WORK/run" "$@"
