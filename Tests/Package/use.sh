#!/usr/bin/env bash
# Uses the packages in /opt/packages as an operator would. scripts/test-package runs this in a new root file system.
set -euo pipefail

fail() {
    echo "error: $1" >&2
    tail -n 5 ./*.log >&2 || true
    exit 1
}
eventually() { # COMMAND...
    local end=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || fail "this keeps failing: $*"
        sleep 0.1
    done
}
install_packages() { apt-get install --yes --no-install-recommends "$@" >apt.log 2>&1 || fail "cannot install $*"; }

cd "$(mktemp -d)"
pids=()
trap 'kill "${pids[@]}" 2>/dev/null || true; wait' EXIT
install_packages /opt/packages/swift-dqlite_*.deb
[ -z "$(find /usr /lib -name 'libswift*' -o -name swift)" ] || fail "the root file system has Swift"
[ -z "$(find /etc -name 'dqlite*')" ] || fail "installing has enabled or configured something"
for file in lib/systemd/system/dqlite.service share/bash-completion/completions/dqlite \
    share/swift-dqlite/alerts.yml share/swift-dqlite/dashboard.json \
    share/swift-dqlite/proto/dqlite/envelope.proto; do
    [ -s "/usr/$file" ] || fail "/usr/$file is missing"
done
mkdir unpacked
tar --extract --file /opt/packages/swift-dqlite-[0-9]*.tar.gz --directory unpacked --strip-components 1
cmp unpacked/bin/dqlite /usr/bin/dqlite

echo "Three nodes with TLS and a continuous backup"
dqlite certificates tls --nodes 127.0.0.1 >/dev/null
export DQLITE_TLS_CERTIFICATE=tls/node.crt DQLITE_TLS_KEY=tls/node.key DQLITE_TLS_CA=tls/ca.crt
addresses=()
for node in 0 1 2; do
    dqlite node --address 127.0.0.1:0 ${addresses:+--join "${addresses[0]}" --id $((node + 1))} --data-dir "data$node" \
        --backup-to "$PWD/backup" --backup-to-interval 1s >"$node.out" 2>"$node.log" &
    pids+=($!)
    eventually grep READY "$node.out"
    addresses+=("$(sed 's/.*address=//' "$node.out")")
done
members=$(IFS=, && echo "${addresses[*]}")
sql() { dqlite sql --members "$members" --no-header shop "$1"; }
survives() { dqlite status --members "$members" | grep 'survives the loss'; }
eventually survives

# Restores the database, imports it under another name, and prints the number of its rows.
restored_rows() { # ARGUMENT...
    rm -f restored.db
    dqlite restore --from "$PWD/backup" "$@" shop restored.db >/dev/null &&
        dqlite import --members "$members" --replace restored restored.db >/dev/null &&
        dqlite sql --members "$members" --no-header restored "SELECT count(*) FROM item"
}
has_stored() { [ "$(restored_rows)" = "$1" ]; }
sql "CREATE TABLE item (name); INSERT INTO item VALUES ('teapot'), ('cup')"
eventually has_stored 2
before=$(date --utc +%FT%T.%3NZ)

echo "A failover, a mistake, and a restore to the time before it"
dqlite transfer --members "$members" "${addresses[0]}" >/dev/null
kill -KILL "${pids[0]}"
eventually sql "DELETE FROM item"
eventually has_stored 0
[ "$(restored_rows --time "$before")" = 2 ] || fail "the restored time lacks its rows"
# Without a server and a region, the program contacts nothing.
unset "${!AWS_@}" "${!DQLITE_S3_@}"
if dqlite restore --from s3://bucket/prefix --list 2>s3.log || ! grep -q 'name the server of S3' s3.log; then
    fail "the program has no S3"
fi

echo "The wheel"
install_packages python3-venv
if command -v cc gcc; then fail "the root file system has a compiler"; fi
python3 -m venv venv
venv/bin/pip install --quiet --no-index /opt/packages/*.whl
count='import dqlite, sys
tls = {"tls_certificate": "tls/node.crt", "tls_key": "tls/node.key", "tls_ca": "tls/ca.crt"}
print(*dqlite.connect(sys.argv[1], "restored", timeout=120, **tls).execute("SELECT count(*) FROM item").fetchone())'
[ "$(venv/bin/python -c "$count" "$members")" = 2 ] || fail "the wheel does not find the restored rows"

echo "The client for C"
install_packages /opt/packages/libdqlite-client_*.deb gcc libc6-dev pkg-config libprotobuf-c-dev libssl-dev
# shellcheck disable=SC2046 # pkg-config prints words.
cc /opt/Package/count.c $(pkg-config --cflags --libs dqlite-client) -o count
[ "$(./count "$members")" = 2 ] || fail "the client for C does not find the restored rows"
