#!/bin/sh
# controllers.sh GROUP: lets the children of a control group use all its controllers. Does nothing under cgroup v1.
# Only the root of a machine may then have processes, so those of any other group move to its child `init`.
set -eu
cd "$1"
test -f cgroup.controllers || exit 0
all=$(sed 's/[^ ][^ ]*/+&/g' cgroup.controllers)
# A process may fork or exit while it is being moved.
for _ in $(seq 100); do
    if echo "$all" >cgroup.subtree_control; then exit 0; fi
    # The root of a machine has no type.
    test -f cgroup.type || break
    mkdir -p init
    while read -r pid; do echo "$pid" >init/cgroup.procs || true; done <cgroup.procs
done 2>/dev/null
echo "cannot write \"$all\" to $1/cgroup.subtree_control" >&2
exit 1
