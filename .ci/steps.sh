# shellcheck shell=bash
# Runs named steps and prints the seconds of each, and all of them again at the end.

timings=$(mktemp)
failures=$(mktemp)
# The last lines of each step that has failed beside another one.
endings=$(mktemp)
# Set while steps run. After a signal, the exit status alone can look like success.
is_running=

# check_names "KNOWN..." NAME...: exits unless each name is known.
check_names() {
    local known=$1 name
    shift
    for name; do
        if [[ $name == -h || $name == --help ]]; then
            echo "usage: $0 [STEP...]; the steps are: $known" | fold -s
            exit 0
        elif [[ $name == *' '* || " $known " != *" $name "* ]]; then
            echo "error: there is no step $name; the steps are: $known" | fold -s >&2
            exit 2
        fi
    done
}

# step NAME COMMAND...: returns the status of the command. Call it outside of conditions, where Bash ignores `set -e`.
step() {
    local name=$1 times code TIMEFORMAT='%0R %0U %0S' wall user system failed=
    shift
    printf '\n== %s\n' "$name"
    times=$(mktemp)
    is_running=1
    set +e
    { time { (set -e && "$@" 2>&3 3>&-); }; } 3>&2 2>"$times"
    code=$?
    set -e
    is_running=
    [ "$code" = 0 ] || failed=': FAILED'
    read -r wall user system < <(tail -n 1 "$times")
    rm "$times"
    printf '%6d s %6d s of processor  %s\n' "$wall" $((user + system)) "$name$failed" | tee -a "$timings"
    return "$code"
}

# run_steps NAME...: calls the function step_NAME for each, also after one has failed. `verdict` must follow.
run_steps() {
    local name
    is_running=1
    for name; do
        set +e
        (step "$name" "step_$name")
        local code=$?
        set -e
        [ "$code" = 0 ] || echo "$name" >>"$failures"
    done
    is_running=
}

# Sets the variables and tools with which `.ci/run` and the drills of `.ci/full` share one build.
use_test_build() {
    # With the first, tests would overwrite what they compare with. The second would slow the simulator down.
    unset RECORD CARGO_INCREMENTAL
    # The user of the step `readme` runs what is built here.
    umask 022
    # See .cargo/rustc-wrapper.
    export SMALL_PROGRAMS=${SMALL_PROGRAMS:-1}

    target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
    export SMRCLOUD=$target/debug/smrcloud
    PATH=$target/tools/venv/bin:$target/tools/conda/bin:$PATH
}

# Exits if a step has failed.
verdict() { [ ! -s "$failures" ] || exit 1; }

# Gives the rest of a step the processor time that other steps leave. For steps that need no clock.
give_way() { renice --priority 19 --pid "$BASHPID" >/dev/null; }

# beside "NAME..."...: runs several lists at once, for steps that leave cores idle. Prints their output in turn.
# shellcheck disable=SC2086 # The arguments are lists.
beside() {
    local list logs=() jobs=() job failed=0
    is_running=1
    for list; do
        logs+=("$(mktemp)")
        run_steps $list >>"${logs[-1]}" 2>&1 &
        jobs+=($!)
    done
    for job in "${!jobs[@]}"; do
        tail --lines +1 --follow --pid "${jobs[job]}" "${logs[job]}"
        wait "${jobs[job]}" || failed=1
    done
    grep --text --no-filename --before-context 40 ' of processor .*: FAILED$' "${logs[@]}" >>"$endings" || true
    rm "${logs[@]}"
    is_running=
    return "$failed"
}

summary() {
    local code=$? result=passed
    [ "$code" = 0 ] || result=FAILED
    [ -z "$is_running" ] || result=INTERRUPTED
    if [ -s "$endings" ]; then
        printf '\n== the end of each failed step\n'
        cat "$endings"
    fi
    if [ -s "$timings" ]; then
        printf '\n== %s\n' "$result"
        cat "$timings"
        printf '%6d s in all\n' "$SECONDS"
    fi
    rm "$timings" "$failures" "$endings"
}
trap summary EXIT
