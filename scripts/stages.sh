# shellcheck shell=bash
# Functions for scripts that run several stages and print the time of each.

minutes_and_seconds() { echo "$(($1 / 60)) min $(($1 % 60)) s"; }

failed_stages=

stage() { # NAME COMMAND...: if the command fails, ends the script, or with KEEP_GOING=yes, lets end_stages fail
    local name=$1 start=$SECONDS TIMEFORMAT="=== $1: %0U s of CPU time in programs, and %0S s in the kernel"
    shift
    echo "=== $name"
    # The subshell keeps the time of other stages out, which may end in the background meanwhile.
    if (time "$@"); then
        echo "=== $name: $(minutes_and_seconds $((SECONDS - start)))"
    else
        echo "=== $name FAILED after $(minutes_and_seconds $((SECONDS - start)))"
        [ "${KEEP_GOING:-no}" = yes ] || exit 1
        failed_stages+="; $name"
    fi
}

record_failures() { # FILE COMMAND...
    local KEEP_GOING=yes failed_stages=
    "${@:2}"
    printf %s "$failed_stages" >"$1"
}

# Runs stages in the background, and keeps their output for `await_beside`.
beside() { # COMMAND...
    beside_log=$(mktemp)
    record_failures "$beside_log.failed" "$@" </dev/null >"$beside_log" 2>&1 &
    beside_process=$!
}

await_beside() {
    wait "$beside_process" || true
    cat "$beside_log"
    failed_stages+=$(cat "$beside_log.failed" 2>/dev/null || echo "; the stages in the background")
    rm -f "$beside_log" "$beside_log.failed"
    if [ -n "$failed_stages" ] && [ "${KEEP_GOING:-no}" != yes ]; then end_stages; fi
}

end_stages() {
    echo "=== all: $(minutes_and_seconds $SECONDS)"
    if [ -n "$failed_stages" ]; then
        echo "=== FAILED: ${failed_stages#; }"
        exit 1
    fi
}
