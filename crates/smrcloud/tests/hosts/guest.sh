#!/bin/bash
# The checks that emulated.sh runs in its machine. They add users and change systemd and AppArmor.
set -Eeuo pipefail
trap 'echo "guest.sh: line $LINENO has failed: $BASH_COMMAND" >&2' ERR

CHECKS=(root user container undelegated own_profile ubuntu_profile engine)
CGROUP=/sys/fs/cgroup

die() { echo "guest.sh: $*" >&2; exit 1; }

await() {
    local until=$((SECONDS + 300))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < until)) || die "waited in vain for: $*"
        sleep 1
    done
}

# Demands that the text, without its line breaks, has each further argument.
has() {
    local text part
    text=$(tr -s ' \n' ' ' <<<"$1")
    for part in "${@:2}"; do [[ $text == *"$part"* ]] || die "no \"$part\" in: $1"; done
}

# ---------------------------------------------------------------------------------------------- steps of any user

# With the umask of Ubuntu's ordinary users, and a home from a plain `mkdir`.
project() {
    ((EUID == 0)) || umask 002
    cd "$(mktemp -d -p "$HOME")"
    mkdir home project
    export SMRCLOUD_HOME=$PWD/home
    cd project
    cp /srv/stub .
    cat >s.toml <<END
name = "s"
application = { command = ["./stub"], confine = true, fuzz = "off" }
wish = { faults = 0 }
[[place]]
name = "here"
cores = 1
memory = "700 MiB"
END
}

# confines GROUP PROFILE: an application answers from within its limits below GROUP, under that AppArmor profile.
confines() {
    local process group
    project
    trap 'smrcloud down s --erase &>/dev/null || true' EXIT
    smrcloud up s.toml --detach --no-supervisor >/dev/null
    smrcloud call s count 1 >/dev/null
    process=$(dirname "$(grep -lsx stub /proc/[0-9]*/comm)")
    group=$CGROUP$(sed -n 's,^0::\(.*\)/application$,\1,p' "$process/cgroup")
    has "$group" "$CGROUP$1"
    has "$(cat "$group"/{cpu.max,memory.max,application/pids.max})" "100000 100000 $((700 << 20)) 512"
    has "$(<"$process/status")" $'Uid:\t'$((EUID ? EUID : 65534)) $'CapEff:\t0000000000000000' $'Seccomp:\t2'
    has "$(<"$process/attr/apparmor/current")" "$2"
    [[ -e $process/root/application/stub && ! -e $process/root$SMRCLOUD_HOME ]]
    smrcloud down s --erase >/dev/null
    await test ! -e "$group"
}

refuses() {
    project
    if smrcloud up s.toml --detach --no-supervisor >../said 2>&1; then die "the application has started"; fi
    has "$(<../said)" "cannot confine" "$@"
}

# ---------------------------------------------------------------------------------------------- checks

as_user() { setpriv --reuid ann --regid ann --init-groups --reset-env "$0" step "$@"; }

# Starts the systemd of the user, with these controllers.
delegate() {
    mkdir -p /etc/systemd/system/user@.service.d
    printf '[Service]\nDelegate=\nDelegate=%s\n' "$*" >/etc/systemd/system/user@.service.d/delegate.conf
    systemctl daemon-reload
    loginctl enable-linger ann
    systemctl restart user@1000
}

check_root() { "$0" step confines /system.slice/run- unconfined; }

check_user() {
    delegate cpu memory pids
    as_user confines /user.slice/user-1000.slice/user@1000.service/ unconfined
}

# As in a privileged container: no systemd, and the visible root group has processes.
check_container() {
    systemd-run --quiet --scope --property=Delegate=yes unshare --cgroup --mount sh -ec "
        mount -t tmpfs none /run; umount $CGROUP; mount -t cgroup2 none $CGROUP
        $0 step confines /smrcloud- unconfined
        grep -qx 0::/smrcloud.others /proc/self/cgroup"
}

check_undelegated() {
    delegate memory pids
    as_user refuses "does not delegate cpu;" "Delegate=cpu memory pids"
    loginctl disable-linger ann
    systemctl stop user@1000
    as_user refuses "loginctl enable-linger"
}

# under FILE PROFILE: root and the user confine while that file is loaded.
under() {
    apparmor_parser --replace "$1"
    "$0" step confines /system.slice/ "$2 (enforce)"
    as_user confines /user.slice/ "$2 (enforce)"
    apparmor_parser --remove "$1"
}

# Debian's kernel lacks Ubuntu's restriction. A profile without `userns` stands in for it.
check_own_profile() {
    delegate cpu memory pids
    apparmor_parser --replace <<<'abi <abi/4.0>, profile bwrap /usr/bin/bwrap flags=(attach_disconnected) { file, }'
    as_user refuses AppArmor smrcloud-bwrap
    under /srv/smrcloud-bwrap smrcloud-sandbox
}

check_ubuntu_profile() {
    delegate cpu memory pids
    under /usr/share/apparmor/extra-profiles/bwrap-userns-restrict unpriv_bwrap
}

# An engine with the namespaces and control groups that dockerd.rs gives it.
check_engine() {
    /srv/controllers.sh $CGROUP
    unshare --net --pid --fork --kill-child --mount --mount-proc dockerd --cgroup-parent /smr-engine \
        --exec-opt native.cgroupdriver=cgroupfs 2>/srv/dockerd.log &
    await docker version
    tar -C / -c lib lib64 | docker import - links >/dev/null
    has "$(docker run --rm --network none --cpus 0.5 --volume /usr:/usr:ro links cat $CGROUP/cpu.max)" "50000 100000"
    kill -KILL $!
}

check_cluster() {
    local kubectl=(/srv/cluster.sh exec /srv/kube kubectl) limits='{"limits":{"memory":"64Mi"}}'
    trap 'tail -n 15 /srv/kube/log/*' EXIT
    echo 127.0.0.1 localhost >/etc/hosts
    # As with systemd-resolved.
    ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
    /srv/cluster.sh up /srv/kube
    "${kubectl[@]}" run box --image localhost/busybox:1 --override-type strategic \
        --overrides "{\"spec\":{\"containers\":[{\"name\":\"box\",\"resources\":$limits}]}}"
    await "${kubectl[@]}" exec box -- grep -x $((64 << 20)) $CGROUP/memory.max
    /srv/cluster.sh stop /srv/kube node1
    await grep -x "populated 0" $CGROUP/smrcloud-kube-*/node1/cgroup.events
    /srv/cluster.sh start /srv/kube node1
    await "${kubectl[@]}" exec box -- true
    /srv/cluster.sh down /srv/kube
    trap - EXIT
}

grep -q systemd.unit=checks.service /proc/cmdline || die "it runs only in the machine of emulated.sh"
if [[ ${1:-} == step ]]; then
    "${@:2}"
    exit
fi
[[ -f $CGROUP/cgroup.controllers && $(ls /sys/class/net) == lo ]]
echo "Linux $(uname -r), $(systemctl --version | sed -n 1p), $(apparmor_parser --version | sed -n 1p)"
useradd --create-home --uid 1000 --user-group ann
(($#)) || set -- "${CHECKS[@]}"
verdict="all checks have passed"
for check; do
    SECONDS=0 result=ok
    "$0" step "check_$check" || result=FAILED verdict="a check has failed"
    echo "$result: $check, $SECONDS s"
done
echo "$verdict"
