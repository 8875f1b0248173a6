"""Runs the calls of the scenarios. Tests/ClientScenarios/clients.py describes the input and the output."""

import sys
import threading
import time

import dqlite

INSERT = "INSERT INTO t VALUES ('a')"
idle, busy, output = [], set(), threading.Lock()


def run(connection, verb, sql):
    if verb == "query":
        return connection.execute(sql).fetchone()[0]
    if verb == "transaction":
        return connection.write(lambda c: c.execute(sql).fetchone()[0], repeatable=True)
    changes = max(0, connection.execute(sql).rowcount)
    if sql.startswith("CREATE"):
        # A scenario that drops responses expects the INSERT to be the next request, so prepare it now.
        connection.executemany(INSERT, [])
    return changes


def result_of(error):
    if error.is_overload:
        return "overload"
    if error.sqlite_errorcode == 5:
        return "busy"
    texts = {"interrupted": "canceled", "no leader": "no-leader", "did not finish": "timeout"}
    return next((result for text, result in texts.items() if text in str(error)), "error")


def answer(connection, verb, milliseconds, sql):
    connection.timeout = int(milliseconds) / 1000
    try:
        line = f"ok - {run(connection, verb, sql)}"
    except dqlite.Error as error:
        # The scenarios look for the name of a limit in one word.
        message = "; ".join([str(error), *getattr(error, "__notes__", [])]).replace(" timeout", "_timeout")
        line = f"{result_of(error)} {error.outcome.replace(' ', '-')} {message}"
    with output:
        busy.remove(connection)
        idle.append(connection)
        print(line, flush=True)


for line in sys.stdin:
    if line == "cancel\n":
        # An interrupt between two requests of a call can come too early.
        while busy:
            with output:
                for connection in busy:
                    connection.interrupt()
            time.sleep(0.5)
        continue
    # Calls that follow each other use the same connection.
    with output:
        connection = idle.pop() if idle else dqlite.connect(*sys.argv[1:], isolation_level=None)
        busy.add(connection)
    threading.Thread(target=answer, args=[connection, *line.rstrip().split(" ", 2)]).start()
