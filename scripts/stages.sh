# shellcheck shell=bash
# Functions for scripts that run several stages and print the time of each.

minutes_and_seconds() { echo "$(($1 / 60)) min $(($1 % 60)) s"; }

failed_stages=

stage() { # NAME COMMAND...: if the command fails, ends the script, or with KEEP_GOING=yes, lets end_stages fail
    local name=$1 start=$SECONDS
    shift
    echo "=== $name"
    if "$@"; then
        echo "=== $name: $(minutes_and_seconds $((SECONDS - start)))"
    else
        echo "=== $name FAILED after $(minutes_and_seconds $((SECONDS - start)))"
        [ "${KEEP_GOING:-no}" = yes ] || exit 1
        failed_stages+="; $name"
    fi
}

end_stages() {
    echo "=== all: $(minutes_and_seconds $SECONDS)"
    if [ -n "$failed_stages" ]; then
        echo "=== FAILED: ${failed_stages#; }"
        exit 1
    fi
}
