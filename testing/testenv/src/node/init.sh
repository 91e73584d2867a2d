#!/bin/sh
# PID 1 of the test node that runs containers. Sets up mounts and networking, then starts the
# daemons. If one of them exits, so does this script, and the kernel kills the remaining processes.
# `Node::script` in node.rs defines the upper-case variables.
set -eu

# Make the node's cgroup the root of a cgroup namespace, so that containers are created below it.
if [ "${1:-}" != in-cgroup ]; then
    for hierarchy in $HIERARCHIES; do
        # A new cpuset of cgroup v1 accepts no process until it has CPUs and memory nodes.
        for file in cpuset.cpus cpuset.mems; do
            if [ -f "$hierarchy/$file" ] && [ -f "$hierarchy/$CGROUP/$file" ]; then
                cat "$hierarchy/$file" >"$hierarchy/$CGROUP/$file"
            fi
        done
        echo $$ >"$hierarchy/$CGROUP/cgroup.procs"
    done
    exec unshare --cgroup sh "$0" in-cgroup
fi

trap 'exit 1' TERM

# Usage: run NAME COMMAND... Starts a daemon in the background and stops the node when it exits.
run() {
    name="$1"
    shift
    (
        "$@" >>"$LOGS/$name.log" 2>&1 || true
        echo "$name exited:"
        "$BUSYBOX" tail -n 5 "$LOGS/$name.log"
        kill -TERM 1
    ) &
}

mount --no-mtab --make-rprivate /
mount --no-mtab -t tmpfs node /run
mount -t tmpfs node /var/log
mkdir /run/staging /run/sysctl

for hierarchy in $HIERARCHIES; do
    mount --bind "$hierarchy/$CGROUP" /run/staging
    umount --lazy "$hierarchy"
    mount --move /run/staging "$hierarchy"
done
# In cgroup v2, a cgroup with processes cannot delegate controllers.
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
    mkdir -p /sys/fs/cgroup/init
    echo $$ >/sys/fs/cgroup/init/cgroup.procs
fi

# The kubelet and CNI write to fixed paths in /var/lib, so hide the host's behind a tmpfs. If the
# node's own directory is below /var/lib, keep that subtree visible.
mount -t tmpfs node /run/staging
cache="$(realpath "$NODE")"
case "$cache" in /var/lib/*)
    name="$(echo "$cache" | cut -d/ -f4)"
    mkdir "/run/staging/$name"
    mount --rbind "/var/lib/$name" "/run/staging/$name"
    ;;
esac
mount --move /run/staging /var/lib

# These sysctls apply to the whole host, so make them read-only. The kubelet fails unless it can
# set six of them, so mount writable copies over those.
for directory in fs kernel vm; do
    mount --bind -o ro "/proc/sys/$directory" "/proc/sys/$directory"
done
for sysctl in kernel/panic kernel/panic_on_oops kernel/keys/root_maxbytes \
    kernel/keys/root_maxkeys vm/overcommit_memory vm/panic_on_oom; do
    copy="/run/sysctl/${sysctl##*/}"
    cat "/proc/sys/$sysctl" >"$copy"
    mount --bind "$copy" "/proc/sys/$sysctl"
done

mount --bind "$NODE" "$NODE"
mount --make-rshared "$NODE"

"$BUSYBOX" ip link set lo up
for address in $ADDRESSES; do
    "$BUSYBOX" ip address add "$address/32" dev lo
done

run containerd containerd --config "$CONFIG/containerd.toml"
until ctr --address "$RUNTIME" version >/dev/null 2>&1; do
    "$BUSYBOX" usleep 100000
done
ctr --address "$RUNTIME" --namespace k8s.io images import "$NODE/pause.tar"

run node-network "$NETWORK" -api-socket "$API" -proxy "$PROXY" -conf "$CONFIG/Corefile"
run kubelet "$KUBELET" --config "$CONFIG/kubelet.json" --kubeconfig "$CREDENTIALS" --root-dir "$NODE/kubelet" \
    --cert-dir "$NODE/kubelet/pki" --hostname-override "$NAME" --node-ip "$NODE_IP" --node-labels type=real

wait
