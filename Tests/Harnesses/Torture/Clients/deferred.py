"""Runs the deferred transactions of the torture test through the Python package.

DeferredClient.swift describes the arguments, the requests, and the responses.
"""

import json
import os
import sys
from typing import Any

import dqlite

OUTCOMES = {"committed": "acknowledged", "not committed": "failed", "unknown": "unknown"}


def connect() -> dqlite.Connection:
    return dqlite.connect(
        sys.argv[1],
        sys.argv[2],
        isolation_level=None,
        tls_certificate=os.environ.get("DQLITE_TLS_CERTIFICATE"),
        tls_key=os.environ.get("DQLITE_TLS_KEY"),
        tls_ca=os.environ.get("DQLITE_TLS_CA"),
    )


def transact(connection: dqlite.Connection, other: dqlite.Connection, request: dict[str, Any]) -> dict[str, Any]:
    lists = []
    commits = False
    try:
        connection.execute("BEGIN")
        for number in request["reads"]:
            rows = connection.execute("SELECT value FROM item WHERE list = ? ORDER BY id", [number]).fetchall()
            lists.append([value for (value,) in rows])
        if request["interposes"]:
            other.execute(f"PRAGMA user_version = {request['value']}")
        connection.execute("INSERT INTO item (list, value) VALUES (?, ?)", [request["list"], request["value"]])
        commits = True
        connection.commit()
    except dqlite.Error as error:
        outcome = OUTCOMES[error.outcome] if commits else "failed"
        return {"outcome": outcome, "lists": lists, "code": error.sqlite_errorcode or 0}
    return {"outcome": "acknowledged", "lists": lists, "code": 0}


def main() -> None:
    connection = connect()
    other = connect()
    for line in sys.stdin:
        response = transact(connection, other, json.loads(line))
        print(json.dumps(response), flush=True)
        if response["outcome"] != "acknowledged":
            # This rolls back, and replaces a session that is lost.
            connection.close()
            other.close()
            connection = connect()
            other = connect()


if __name__ == "__main__":
    main()
