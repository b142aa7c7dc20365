# shellcheck shell=bash
# Runs named steps and prints the seconds of each, and all of them again at the end.

timings=$(mktemp)

# step NAME COMMAND...
step() {
    local name=$1 began=$SECONDS
    shift
    printf '\n== %s\n' "$name"
    "$@"
    printf '%6d s  %s\n' $((SECONDS - began)) "$name" | tee -a "$timings"
}

# beside FIRST SECOND: runs two functions at once, for steps that leave cores idle. Prints their output in turn.
beside() {
    local log first second failed=0
    log=$(mktemp)
    "$1" &
    first=$!
    "$2" >"$log" 2>&1 &
    second=$!
    wait "$first" || failed=1
    wait "$second" || failed=1
    cat "$log"
    rm "$log"
    return "$failed"
}

summary() {
    local code=$?
    printf '\n== %s\n' "$([ $code = 0 ] && echo passed || echo "FAILED after these steps")"
    cat "$timings"
    rm "$timings"
    printf '%6d s  in all\n' "$SECONDS"
}
trap summary EXIT
