#!/bin/bash
# Boots Debian 13 with systemd, cgroup v2 and AppArmor in QEMU, and runs the checks of guest.sh there. The
# machine has one emulated core and no network device. It needs root, Debian or Ubuntu on x86-64, and Go.
#
#   emulated.sh SMRCLOUD [CHECK...]   with this build of the command; by default all checks but `cluster`
#
#   EMULATED_ROOT  where the files of Debian stay between runs (default ~/.cache/smrcloud-debian)
set -euo pipefail
umask 022

HERE=$(dirname "$(realpath "$0")")
REPOSITORY=$HERE/../../../..
PACKAGES=apparmor,apparmor-profiles,bubblewrap,dbus,dbus-user-session,docker-cli,docker.io,iproute2,iptables
PACKAGES+=,linux-image-cloud-amd64,mount,openssl,systemd-sysv
ROOT=${EMULATED_ROOT:-$HOME/.cache/smrcloud-debian}/$(cksum <<<"$PACKAGES" | cut -d' ' -f1)
SYSTEMD="systemd.firstboot=off systemd.unit=checks.service"
TIMEOUT_S=3600

die() { echo "emulated.sh: $*" >&2; exit 1; }

install_tools() {
    local apt=(apt-get -qq -o DPkg::Lock::Timeout=600)
    ! hash qemu-system-x86_64 mmdebstrap mke2fs strip 2>/dev/null || return 0
    "${apt[@]}" update
    DEBIAN_FRONTEND=noninteractive "${apt[@]}" install -y --no-install-recommends \
        binutils debian-archive-keyring e2fsprogs mmdebstrap qemu-system-x86
}

install_debian() {
    [[ ! -d $ROOT ]] || return 0
    rm -rf --one-file-system "$ROOT.new"
    mkdir -p "$ROOT.new"
    mmdebstrap --variant=apt --include="$PACKAGES" --dpkgopt=force-unsafe-io trixie "$ROOT.new"
    mv "$ROOT.new" "$ROOT"
}

# The files of this run are in /srv. All others are hard links to those of Debian.
make_disk() {
    local tree=$WORK/tree unit
    cp -al "$ROOT" "$tree"
    strip -o "$tree/usr/local/bin/smrcloud" "$1"
    shift
    go build -C "$REPOSITORY/sdk/go/tools" -o "$tree/srv/stub" ./stub
    install "$HERE"/{guest,cluster,controllers}.sh "$REPOSITORY/apparmor/smrcloud-bwrap" "$tree/srv"
    if [[ " $* " == *" cluster "* ]]; then
        export KUBE_TOOLS=${KUBE_TOOLS:-$HOME/.cache/smrcloud-kube/${KUBE_VERSION:-1.34}}
        "$HERE/cluster.sh" install
        mkdir -p "$tree$KUBE_TOOLS"
        cp -aT "$KUBE_TOOLS" "$tree$KUBE_TOOLS"
    fi
    # The checks load their own profiles, and start their own engine.
    for unit in apparmor.service containerd.service docker.{service,socket} getty.target timers.target; do
        ln -s /dev/null "$tree/etc/systemd/system/$unit"
    done
    cat >"$tree/etc/systemd/system/checks.service" <<END
[Unit]
Requires=multi-user.target
After=multi-user.target
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate
[Service]
User=root
Environment="KUBE_TOOLS=${KUBE_TOOLS:-}"
ExecStart=/srv/guest.sh $*
StandardOutput=tty
END
    mke2fs -q -t ext4 -O ^has_journal -d "$tree" "$WORK/disk" 8G >/dev/null
}

[[ -x ${1:-} ]] || die "usage: emulated.sh SMRCLOUD [CHECK...]"
[[ $EUID == 0 && $(uname -m) == x86_64 ]] || die "needs root on x86-64"
install_tools
install_debian
WORK=$(mktemp -d "$ROOT.XXXXXX")
trap 'rm -rf "$WORK"' EXIT
make_disk "$@"
timeout --foreground "$TIMEOUT_S" qemu-system-x86_64 -accel tcg -cpu Westmere -smp 1 -m 4G -nodefaults -nic none \
    -display none -serial stdio -no-reboot -drive "file=$WORK/disk,format=raw,if=virtio,cache=unsafe" \
    -kernel "$ROOT/vmlinuz" -initrd "$ROOT/initrd.img" \
    -append "root=/dev/vda rw console=ttyS0 quiet panic=-1 mitigations=off $SYSTEMD" \
    </dev/null | tee "$WORK/console"
grep -q '^all checks have passed' "$WORK/console" || die "a check has failed"
