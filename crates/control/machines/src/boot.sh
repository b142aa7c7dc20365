# shellcheck shell=sh
# Has a machine run the file `start` of an agent after a reboot. Each function takes the agent's name.
# cron and systemd both begin in the home directory; see crontab(5) and systemd.exec(5).

units=$HOME/.config/systemd/user

# Prints the user's crontab. Fails if it may have lines that cannot be read, because those would be lost.
entries() {
    crontab -l 2>/dev/null || LC_ALL=C crontab -l 2>&1 | grep -q -e 'no crontab' -e 'No such file'
}

# An installed cron that does not run starts nothing.
has_cron() {
    for file in /run/crond.pid /run/cron.pid; do
        if grep -qs cron "/proc/$(cat "$file" 2>/dev/null)/comm"; then
            entries >/dev/null
            return
        fi
    done
    return 1
}

# Without lingering, the user's systemd starts at a login only; see loginctl(1).
lingers() {
    test "$(loginctl show-user "$(id -u)" --property=Linger 2>/dev/null)" = Linger=yes
}

# Under cgroup v2, a confined replica of an ordinary user runs in a scope of that user's systemd.
needs_own_systemd() {
    test "$(id -u)" != 0 && test -d /run/systemd/system && test -e /sys/fs/cgroup/cgroup.controllers
}

# Replaces the agent's line of the crontab by the second argument, which may be empty. It comes first, so that
# no variable of the user's applies to it.
set_entry() (
    # Other agents of this user may change the crontab at the same time.
    exec 9<"$HOME"
    flock --timeout 10 9 || true
    before=$(entries) || exit
    after=$(
        test -z "$2" || printf '%s\n' "$2"
        printf '%s\n' "$before" | LC_ALL=C grep -avF "smrcloud/agents/$1/start" || test $? = 1
    ) || exit
    if test "$after" = "$before"; then
        exit 0
    elif test -z "$after"; then
        crontab -r
    else
        printf '%s\n' "$after" | crontab -
    fi
)

# Fails if the machine will not start the agent.
register() {
    start=.local/state/smrcloud/agents/$1/start
    if has_cron && set_entry "$1" "@reboot sh $start >/dev/null 2>&1"; then
        return
    fi
    lingers && mkdir -p "$units/default.target.wants" &&
        printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh %%h/%s\n' "$start" \
            >"$units/$1.service" &&
        ln -sf "../$1.service" "$units/default.target.wants/"
}

unregister() {
    rm -f "$units/$1.service" "$units/default.target.wants/$1.service"
    if entries 2>/dev/null | grep -qaF "smrcloud/agents/$1/start"; then
        set_entry "$1" ""
    fi
}
