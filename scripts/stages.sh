# shellcheck shell=bash
# Functions for scripts that run several stages and print the time of each.

minutes_and_seconds() { echo "$(($1 / 60)) min $(($1 % 60)) s"; }

stage() { # NAME COMMAND...: ends the script if the command fails
    local name=$1 start=$SECONDS
    shift
    echo "=== $name"
    if ! "$@"; then
        echo "=== $name FAILED after $(minutes_and_seconds $((SECONDS - start)))"
        exit 1
    fi
    echo "=== $name: $(minutes_and_seconds $((SECONDS - start)))"
}

end_stages() { echo "=== all: $(minutes_and_seconds $SECONDS)"; }
