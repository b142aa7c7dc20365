#!/bin/bash
# A real Kubernetes cluster on one machine, from packages, cut off from every network.
# docs/internals/testing.md says what it needs and what it lacks.
#
#   cluster.sh install                     fetch the programs (once)
#   cluster.sh up DIR [NODES]              start a cluster of 1 to 9 nodes (default 1) in a new or empty DIR
#   cluster.sh exec DIR CMD...             run a command in the cluster's network, with kubectl and DNS
#   cluster.sh image NAME ROOT TAR CONFIG  make an image of the folder ROOT; CONFIG is JSON, as {"Env":[]}
#   cluster.sh import DIR IMAGE.tar        give an image to all nodes
#   cluster.sh stop|start DIR PART         cut or restore the power of node1, kube-apiserver, etcd, ...
#   cluster.sh link DIR1 DIR2              let two clusters reach each other's nodes and API servers
#   cluster.sh down DIR                    end everything; DIR stays, with its logs
#
#   KUBE_VERSION  the minor version (default 1.34)
#   KUBE_TOOLS    where `install` puts the programs (default ~/.cache/smrcloud-kube/KUBE_VERSION)
#   KUBE_NET      N of the cluster's addresses 10.N.0.0/16 (default 77); linked clusters need different ones
#   KUBE_ETCD     a command line that serves etcd's API at 127.0.0.1:2379 of the hub (default: etcd)
#   KUBE_CONFIGS  what `exec` sets KUBECONFIG to (default DIR/kubeconfig), such as those of linked clusters
#
#   hub    namespaces net, mount, pid    10.N.0.1     etcd, API server, controllers, scheduler, DNS, `exec`
#   nodeK  within it, own namespaces     10.N.0.1K    containerd, kubelet, kube-proxy
#          pods 10.N.K.0/24, Services 10.N.128.0/20
set -euo pipefail

SELF=$(realpath "$0")
CONTROLLERS=${SELF%/*}/controllers.sh
VERSION=${KUBE_VERSION:-1.34}
TOOLS=${KUBE_TOOLS:-$HOME/.cache/smrcloud-kube/$VERSION}
VOLUMES_PER_NODE=16
TIMEOUT_S=300

die() { echo "cluster.sh: $*" >&2; exit 1; }

has_cgroup_v2() { [[ -f /sys/fs/cgroup/cgroup.controllers ]]; }

# Repeats a command until it succeeds.
await() {
    local what=$1 until=$((SECONDS + TIMEOUT_S))
    shift
    until "$@" >/dev/null 2>&1; do
        hub_pid >/dev/null || die "the cluster has ended: see $DIR/log"
        ((SECONDS < until)) || die "waited $TIMEOUT_S s for $what: see $DIR/log, then run \`down\`"
        sleep 1
    done
}

# Reads what `up` has chosen: TOOLS, NET, NODES and ETCD.
load() {
    DIR=$(realpath "$1")
    [[ -f $DIR/settings ]] || die "$DIR holds no cluster"
    # shellcheck source=/dev/null
    . "$DIR/settings"
    HUB=$NET.0.1
    PATH=$TOOLS/bin:$PATH:/usr/sbin:/sbin
}

# The first process of the hub, as this caller numbers it. The cgroup knows it, so no stale number is used.
hub_pid() { [[ -f $DIR/cgroups ]] && grep -sm1 . "$(head -n1 "$DIR/cgroups")/init/cgroup.procs"; }

# Replaces this process, so that a signal reaches the command's own.
enter() {
    local pid
    pid=$(hub_pid) || die "the cluster in $DIR is down"
    exec env -u http_proxy -u https_proxy -u HTTP_PROXY -u HTTPS_PROXY -u all_proxy -u ALL_PROXY \
        KUBECONFIG="${KUBE_CONFIGS:-$DIR/kubeconfig}" KUBECACHEDIR="$DIR/cache" \
        nsenter --target "$pid" --net --mount --pid --wdns="$PWD" -- "$@"
}

inside() { (enter "$@"); }

# ---------------------------------------------------------------------------------------------- programs, images

install() {
    [[ ! -f $TOOLS/busybox.tar ]] || return 0
    command -v micromamba >/dev/null || die "micromamba is missing: Kubernetes comes from conda-forge"
    local apt=(apt-get -qq -o DPkg::Lock::Timeout=600) root=$TOOLS/debian deb
    "${apt[@]}" update
    DEBIAN_FRONTEND=noninteractive "${apt[@]}" install -y --no-install-recommends \
        iproute2 iptables libseccomp2 openssl util-linux >/dev/null
    mkdir -p "$root" "$TOOLS/bin"
    [[ -x $TOOLS/conda/bin/coredns ]] || micromamba create -q -y -p "$TOOLS/conda" -c conda-forge \
        "kubernetes-server=$VERSION" "kubernetes-client=$VERSION" etcd coredns
    # Unpacked, not installed: the package would start a containerd of the whole machine.
    (cd "$root" && "${apt[@]}" -o APT::Sandbox::User=root download \
        containerd runc containernetworking-plugins busybox-static)
    for deb in "$root"/*.deb; do dpkg -x "$deb" "$root" && rm "$deb"; done
    ln -sf "$TOOLS"/conda/bin/{kube*,etcd*,coredns} "$root"/usr/bin/{containerd*,ctr} "$root/usr/sbin/runc" "$TOOLS/bin"

    # One image serves as the pause container and for experiments.
    local box=$TOOLS/busybox applet
    rm -rf "$box" && mkdir -p "$box/bin" && mkdir -m 1777 "$box/tmp"
    cp "$(find "$root" -type f -path '*/bin/busybox')" "$box/bin"
    for applet in $("$box/bin/busybox" --list); do [[ -e $box/bin/$applet ]] || ln -s busybox "$box/bin/$applet"; done
    image localhost/busybox:1 "$box" "$TOOLS/busybox.tar" '{"Env":["PATH=/bin"],"Cmd":["sleep","2147483647"]}'
    echo "installed in $TOOLS"
}

# Writes the format of `docker save`.
image() {
    local name=$1 root=$2 out=$3 config=$4 work
    work=$(mktemp -d)
    tar -C "$root" --sort=name --mtime=@0 --numeric-owner -cf "$work/layer.tar" .
    cat >"$work/config.json" <<END
{"architecture":"$(dpkg --print-architecture)","os":"linux",
 "config":$config,
 "rootfs":{"type":"layers","diff_ids":["sha256:$(sha256sum <"$work/layer.tar" | cut -d' ' -f1)"]}}
END
    echo "[{\"Config\":\"config.json\",\"RepoTags\":[\"$name\"],\"Layers\":[\"layer.tar\"]}]" >"$work/manifest.json"
    tar -C "$work" -cf "$out" manifest.json config.json layer.tar
    rm -r "$work"
}

import() {
    local k
    for k in $(seq "$NODES"); do
        inside ctr --address "/run/nodes/node$k/containerd/containerd.sock" --namespace k8s.io images import "$1" >/dev/null
    done
}

# ---------------------------------------------------------------------------------------------- up and down

# Makes NAME.key, NAME.crt and NAME.conf, a kubeconfig.
identity() {
    local name=$1 subject=$2 hosts=${3:-DNS:$1} at=$DIR/pki/$1 context=kube${NET#10.}
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj "$subject" \
        -CA "$DIR/pki/ca.crt" -CAkey "$DIR/pki/ca.key" -keyout "$at.key" -out "$at.crt" \
        -addext basicConstraints=CA:FALSE -addext "subjectAltName=$hosts" 2>>"$DIR/log/openssl"
    cat >"$at.conf" <<END
apiVersion: v1
kind: Config
current-context: $context
contexts: [{name: $context, context: {cluster: $context, user: $context-$name}}]
clusters: [{name: $context, cluster: {server: "https://$HUB:6443", certificate-authority: "$DIR/pki/ca.crt"}}]
users: [{name: $context-$name, user: {client-certificate: "$at.crt", client-key: "$at.key"}}]
END
}

certificates() {
    local k
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=test-ca \
        -keyout "$DIR/pki/ca.key" -out "$DIR/pki/ca.crt" 2>>"$DIR/log/openssl"
    identity api /CN=api "IP:$HUB,IP:$NET.128.1,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local"
    identity admin /O=system:masters/CN=admin
    identity accounts /CN=accounts
    for k in $(seq "$NODES"); do identity "node$k" "/O=system:nodes/CN=system:node:node$k" "IP:$NET.0.1$k"; done
    cp "$DIR/pki/admin.conf" "$DIR/kubeconfig"
}

# One subtree in each hierarchy, below the caller's own cgroup, so that the caller's limits still hold.
make_cgroups_v1() {
    local name=smrcloud-kube-$$-$RANDOM controllers path top part
    while IFS=: read -r _ controllers path; do
        [[ -n $controllers && $controllers != name=* ]] || continue
        top=/sys/fs/cgroup/$controllers${path%/}/$name
        for part in "" init hub $(seq -f node%g "$NODES"); do
            mkdir "$top/$part"
            if [[ $controllers == cpuset ]]; then
                cat "$top/$part/../cpuset.cpus" >"$top/$part/cpuset.cpus"
                cat "$top/$part/../cpuset.mems" >"$top/$part/cpuset.mems"
            fi
        done
        # On a busy machine the whole cluster would otherwise weigh as much as one process.
        [[ ! -f $top/cpu.shares ]] || echo 4096 >"$top/cpu.shares"
        echo "$top" >>"$DIR/cgroups"
    done </proc/self/cgroup
}

# One subtree at the top. The caller's own cgroup has processes, and may lack controllers that the kubelet needs.
make_cgroups_v2() {
    local top=/sys/fs/cgroup/smrcloud-kube-$$-$RANDOM
    "$CONTROLLERS" /sys/fs/cgroup
    mkdir "$top" "$top"/{init,hub}
    echo "$top" >"$DIR/cgroups"
    "$CONTROLLERS" "$top"
    echo 400 >"$top/cpu.weight"
}

# Its last processes may still be exiting.
remove_cgroup() {
    for _ in $(seq 300); do
        [[ -d $1 ]] || return 0
        find "$1" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.2
    done
    die "$1 is still in use"
}

join_cgroup() {
    local top pid=$BASHPID
    while read -r top; do echo "$pid" >"$top/$1/cgroup.procs"; done <"$DIR/cgroups"
}

# No provisioner comes as a package, so volumes are made ahead. A volume that was used is not offered again.
storage() {
    local k v
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for k in $(seq "$NODES"); do for v in $(seq "$VOLUMES_PER_NODE"); do
        mkdir -p "$DIR/node$k/volumes/$v"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: node$k-$v}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: "$DIR/node$k/volumes/$v"}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node$k]}]}]}
END
    done; done
}

up() {
    local count=${2:-1} net=${KUBE_NET:-77} k
    [[ $count == [1-9] ]] || die "NODES is 1 to 9"
    [[ $net =~ ^[1-9][0-9]{0,2}$ && $net -lt 255 ]] || die "KUBE_NET is 1 to 254"
    [[ -f $TOOLS/busybox.tar ]] || die "run \`install\` first"
    has_cgroup_v2 || [[ -d /sys/fs/cgroup/memory ]] || die "no cgroups are mounted at /sys/fs/cgroup"
    mkdir -p "$1"
    [[ -z $(ls -A "$1") ]] || die "$1 is not empty"
    case $(realpath "$1")/:$(realpath "$TOOLS")/ in
    /run/* | /var/lib/* | /var/log/* | *:/run/* | *:/var/lib/* | *:/var/log/*) die "nodes hide /run, /var/lib and /var/log" ;;
    esac
    printf 'TOOLS=%q\nNET=10.%s\nNODES=%s\nETCD=%q\n' "$(realpath "$TOOLS")" "$net" "$count" "${KUBE_ETCD:-}" \
        >"$1/settings"
    load "$1"
    mkdir "$DIR"/{pki,log,pid,off}
    certificates
    if has_cgroup_v2; then make_cgroups_v2; else make_cgroups_v1; fi
    # No variable of the caller comes along, so no proxy and no cloud account.
    env -i PATH="$PATH" HOME="$DIR" setsid -f unshare --net --mount --pid --uts --ipc --fork --mount-proc \
        "$SELF" _hub "$DIR" </dev/null >"$DIR/log/hub" 2>&1
    for k in $(seq 100); do [[ -e $DIR/pid/etcd ]] || sleep 0.2; done
    # The hub starts the scheduler once the API server is ready.
    await "the API server" test -e "$DIR/pid/kube-scheduler"
    # All other parts start now, so on a slow machine a request may time out.
    storage >"$DIR/storage.yaml"
    await "the volumes" inside kubectl apply --server-side -f "$DIR/storage.yaml"
    for k in $(seq "$NODES"); do
        await "node$k" inside kubectl wait "node/node$k" --for=condition=Ready --timeout=30s
    done
    import "$TOOLS/busybox.tar"
    await "the controllers" inside kubectl get serviceaccount default
    await "DNS" inside getent hosts kubernetes.default.svc.cluster.local
    await "kube-proxy" inside kubectl --server "https://$NET.128.1" --request-timeout=3s get --raw /readyz
    echo "up after $SECONDS s: $0 exec $DIR kubectl get nodes"
}

# All processes, mounts, links and rules end with the first process of the hub.
down() {
    local pid top
    [[ -f $DIR/cgroups ]] || return 0
    if pid=$(hub_pid); then kill -KILL "$pid"; fi
    while read -r top; do remove_cgroup "$top"; done <"$DIR/cgroups"
    rm "$DIR/cgroups"
}

# Only nodes and API servers are routed, as between clusters with separate pod networks.
link() {
    local one=$DIR net=$NET pid
    load "$1"
    [[ $NET != "$net" ]] || die "both clusters use $NET.0.0/16: start one with another KUBE_NET"
    pid=$(hub_pid) || die "the cluster in $DIR is down"
    nsenter --target "$(DIR=$one hub_pid)" --net ip link add "to$NET" type veth peer "to$net" netns "$pid"
    inside sh -ec "ip link set to$net up; ip route add $net.0.0/24 via $net.0.1 dev to$net onlink"
    DIR=$one inside sh -ec "ip link set to$NET up; ip route add $NET.0.0/24 via $NET.0.1 dev to$NET onlink"
}

# ---------------------------------------------------------------------------------------------- in the namespaces

# Runs a part, and starts it again when it ends, unless `stop` has turned it off.
keep() {
    local name=$1
    shift
    while :; do
        if [[ ! -e $DIR/off/$name ]]; then
            "$@" >>"$DIR/log/$name" 2>&1 &
            echo $! >"$DIR/pid/$name"
            wait $! || true
            rm -f "$DIR/pid/$name"
        fi
        sleep 1
    done &
}

# Some parts change settings of the whole kernel by default. Here they cannot.
guard_kernel() {
    local part
    for part in vm kernel fs; do mount --bind -o ro "/proc/sys/$part" "/proc/sys/$part"; done
}

hub() {
    [[ $$ == 1 && -z $(ip route) ]] || die "not in namespaces of its own"
    local pki=$DIR/pki k resolver
    join_cgroup hub
    guard_kernel
    # Also hides the sockets of this machine's Docker, containerd and systemd.
    mount -t tmpfs tmpfs /run
    printf 'nameserver %s\nsearch svc.cluster.local cluster.local\noptions ndots:3\n' "$HUB" >"$DIR/resolv.conf"
    # With systemd-resolved, it is a link into /run.
    resolver=$(realpath -m /etc/resolv.conf)
    [[ $resolver != /run/* ]] || command install -D /dev/null "$resolver"
    mount --bind "$DIR/resolv.conf" /etc/resolv.conf || die "/etc/resolv.conf has to be a file"
    # There is no default route, here or on a node.
    ip link set lo up
    ip link add hub address "02:00:00:00:00:01" type bridge
    ip address add "$HUB/24" dev hub
    ip link set hub up
    echo 1 >/proc/sys/net/ipv4/ip_forward
    ip route add "$NET.128.0/20" via "$NET.0.11"
    for k in $(seq "$NODES"); do ip route add "$NET.$k.0/24" via "$NET.0.1$k"; done

    if [[ -n $ETCD ]]; then
        keep etcd bash -c "$ETCD"
    else
        keep etcd etcd --data-dir "$DIR/etcd" --logger zap --log-level warn \
            --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
    fi
    keep kube-apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 \
        --bind-address "$HUB" --advertise-address "$HUB" --service-cluster-ip-range "$NET.128.0/20" \
        --tls-cert-file "$pki/api.crt" --tls-private-key-file "$pki/api.key" --client-ca-file "$pki/ca.crt" \
        --authorization-mode Node,RBAC --enable-admission-plugins NodeRestriction \
        --service-account-issuer https://kubernetes.default.svc.cluster.local \
        --service-account-key-file "$pki/accounts.crt" --service-account-signing-key-file "$pki/accounts.key" \
        --kubelet-client-certificate "$pki/admin.crt" --kubelet-client-key "$pki/admin.key" \
        --kubelet-preferred-address-types InternalIP
    # On an emulated core, each start of kubectl takes seconds that the API server needs.
    until nice -n 19 kubectl --kubeconfig "$DIR/kubeconfig" get --raw /readyz >/dev/null 2>&1; do sleep 1; done
    keep kube-controller-manager kube-controller-manager --kubeconfig "$DIR/kubeconfig" --leader-elect=false \
        --secure-port 0 --root-ca-file "$pki/ca.crt" --service-account-private-key-file "$pki/accounts.key" \
        --flex-volume-plugin-dir /run/flex
    keep kube-scheduler kube-scheduler --kubeconfig "$DIR/kubeconfig" --leader-elect=false --secure-port 0
    # Names outside the cluster are not passed on.
    printf 'cluster.local {\n bind %s\n errors\n kubernetes {\n  kubeconfig %s\n }\n}\n' "$HUB" "$DIR/kubeconfig" >"$DIR/Corefile"
    keep coredns coredns -conf "$DIR/Corefile"
    for k in $(seq "$NODES"); do keep "node$k" boot "$k"; done
    wait
}

# Plugs a node into the hub and turns it on.
boot() {
    local name=node$1
    ip link delete "$name" 2>/dev/null || true
    ip netns delete "$name" 2>/dev/null || true
    ip netns add "$name"
    ip link add "$name" master hub up type veth peer eth0 address "02:00:00:00:00:1$1" netns "$name"
    rm -rf "/run/nodes/$name" && mkdir -p "/run/nodes/$name"
    if has_cgroup_v2; then
        # The cgroup of an earlier boot has passed on its controllers, so it takes no process.
        remove_cgroup "$(<"$DIR/cgroups")/$name"
        mkdir "$(<"$DIR/cgroups")/$name"
    fi
    join_cgroup "$name"
    exec unshare --cgroup "$SELF" _isolate "$DIR" "$1"
}

# This process has to leave the node's root cgroup now, because the node will not see it.
isolate() {
    "$CONTROLLERS" "$(head -n1 "$DIR/cgroups")/node$1"
    exec nsenter --net="/run/netns/node$1" unshare --mount --pid --uts --ipc --kill-child --mount-proc \
        "$SELF" _node "$DIR" "$1"
}

# The node's own cgroup is the root of all that it sees.
mount_cgroups() {
    local kind=tmpfs controllers
    if has_cgroup_v2; then kind=cgroup2; fi
    umount --recursive --lazy /sys
    mount -t sysfs -o ro sysfs /sys
    mount -t "$kind" "$kind" /sys/fs/cgroup
    [[ $kind == tmpfs ]] || return 0
    while IFS=: read -r _ controllers _; do
        [[ -n $controllers && $controllers != name=* ]] || continue
        mkdir "/sys/fs/cgroup/$controllers"
        mount -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/$controllers"
    done </proc/self/cgroup
}

node() {
    [[ $$ == 1 && -z $(ip route) ]] || die "not in namespaces of its own"
    local k=$1 name=node$1 at=$DIR/node$1 address=$NET.0.1$1 other setting
    hostname "$name"
    ip link set lo up
    ip address add "$address/24" dev eth0
    ip link set eth0 up
    echo 1 >/proc/sys/net/ipv4/ip_forward
    ip route add 10.0.0.0/8 via "$HUB"
    for other in $(seq "$NODES"); do ((other == k)) || ip route add "$NET.$other.0/24" via "$NET.0.1$other"; done
    iptables -t nat -A POSTROUTING -s "$NET.$k.0/24" ! -d "$NET.0.0/16" -j MASQUERADE

    mkdir -p "$at"/{lib,log,cni}
    mount --bind "$at/lib" /var/lib
    mount --bind "$at/log" /var/log
    mount --bind "/run/nodes/$name" /run
    mount_cgroups
    # The kubelet insists on these values. It is shown files that have them.
    guard_kernel
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        other=$(mktemp -p /run)
        echo "${setting#*=}" >"$other"
        mount --bind "$other" "/proc/sys/${setting%=*}"
    done
    mount --make-rshared /

    cat >"$at/cni/pods.conflist" <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$NET.$k.0/24"}}]}
END
    # Without CAP_SYS_RESOURCE, no process may lower its OOM score.
    cat >"$at/containerd.toml" <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/busybox:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "$TOOLS/debian/usr/lib/cni", conf_dir = "$at/cni" }
END
    cat >"$at/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: "$DIR/pki/ca.crt"}}
tlsCertFile: "$DIR/pki/$name.crt"
tlsPrivateKeyFile: "$DIR/pki/$name.key"
clusterDNS: [$HUB]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /run/flex
protectKernelDefaults: true
failSwapOn: false
oomScoreAdj: 0
# A removed image cannot be pulled again, and the disk is shared with others.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
    keep "$name-containerd" containerd --config "$at/containerd.toml"
    until [[ -S /run/containerd/containerd.sock ]]; do sleep 0.2; done
    keep "$name-kubelet" kubelet --config "$at/kubelet.yaml" --kubeconfig "$DIR/pki/$name.conf" --node-ip "$address" \
        --container-runtime-endpoint unix:///run/containerd/containerd.sock \
        --node-labels "topology.kubernetes.io/zone=zone$k"
    keep "$name-kube-proxy" kube-proxy --kubeconfig "$DIR/kubeconfig" --cluster-cidr "$NET.$k.0/24" \
        --conntrack-max-per-core 0 --oom-score-adj 0
    wait
}

# ---------------------------------------------------------------------------------------------- commands

# Checks the name of a part that runs in the hub.
part() {
    case $1 in
    etcd | kube-apiserver | kube-controller-manager | kube-scheduler | coredns | node[1-"$NODES"]) ;;
    *) die "no part is named $1" ;;
    esac
}

((EUID == 0)) || [[ ${1:-} == image ]] || die "needs root"
case ${1:-}:$# in
install:1) install ;;
up:[23]) up "${@:2}" ;;
exec:[12]) die "exec needs DIR and a command" ;;
exec:*) load "$2" && enter "${@:3}" ;;
image:5) image "${@:2}" ;;
import:3) load "$2"; import "$(realpath "$3")" ;;
stop:3) load "$2"; part "$3"; touch "$DIR/off/$3"; [[ ! -e $DIR/pid/$3 ]] || inside bash -c "kill -KILL $(<"$DIR/pid/$3")" ;;
start:3) load "$2"; part "$3"; rm -f "$DIR/off/$3" ;;
link:3) load "$2"; link "$3" ;;
down:2) load "$2"; down ;;
_hub:2) load "$2"; join_cgroup init; (hub) ;;
_isolate:3) load "$2"; isolate "$3" ;;
_node:3) load "$2"; node "$3" ;;
*) sed -n '2,/^set /s/^# \?//p' "$SELF" >&2; exit 2 ;;
esac
