"""Runs programs from PyPI on three nodes and on sqlite3, and compares their data.

Only their URL or their connection differs.

Usage: compare.py DQLITE [--serializable] [MODULE...]

With --serializable, it runs the programs of requirements-serializable.txt, whose URL names no isolation level.

On the nodes, four workers repeat a step of the program until ten leaders have been restarted. On sqlite3, each worker
then takes as many steps. A module of PROGRAMS has these functions, which run in processes of their own:

    prepare(storage)           creates the tables
    steps(storage, worker)     a context manager that yields a function, which takes the number of a step
    data(storage)              returns lists of rows that do not depend on the time, or on the order of the workers
"""

import asyncio
import contextlib
import importlib
import itertools
import logging
import multiprocessing
import os
import sys
import tempfile
import threading
import traceback
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from sqlalchemy import Engine, event

TESTS = Path(__file__).resolve().parents[2]
sys.path += [str(TESTS / "Harnesses/Support"), str(TESTS / "Python")]
from alchemy_workers import find_leader  # noqa: E402
from local_nodes import local_nodes, wait_until  # noqa: E402
from storages import WORKERS, Cluster, Files  # noqa: E402

PROGRAMS = [
    "alembic_upgrades", "apscheduler_jobs", "casbin_policies", "celery_results", "dataset_tables", "fastapi_async",
    "fastapi_service", "huey_tasks", "kombu_queue", "optuna_study", "persistent_queue", "sqlite_utils_tables",
]
SERIALIZABLE = ["advanced_alchemy_books", "apscheduler4_jobs", "fastapi_users_accounts"]
# These run once, without restarts.
MIGRATIONS = ["alembic_foreign_keys", "alembic_revisions", "pandas_tables"]
RESTARTS = 10
forking = multiprocessing.get_context("fork")


def in_process(function, storage):
    """Keeps the connections and caches of a program out of the workers that start later."""
    with ProcessPoolExecutor(1, forking) as pool:
        return pool.submit(function, storage).result()


def exit_at_first_error():
    """Also notices the errors that a program only logs, hides with a retry, or meets in another thread."""

    def fail(message, error):
        print(message, file=sys.stderr)
        if error:
            traceback.print_exception(error, limit=-3, chain=False)
        os._exit(1)

    handler = logging.Handler(logging.ERROR)
    handler.emit = lambda record: fail(record.getMessage(), record.exc_info and record.exc_info[1])
    logging.getLogger().addHandler(handler)
    threading.excepthook = lambda failure: fail("a thread has failed", failure.exc_value)

    @event.listens_for(Engine, "handle_error")
    def fail_after_statement(context):
        # A program that stops cancels its own tasks.
        if not isinstance(context.original_exception, asyncio.CancelledError):
            fail(f"SQL: {context.statement}", context.original_exception)


def work(program, storage, worker, counts, goals):
    exit_at_first_error()
    with program.steps(storage, worker) as step:
        while counts[worker] < goals[worker]:
            step(counts[worker])
            counts[worker] += 1


class Workers:
    """Processes that each take steps until they reach their goal."""

    def __init__(self, program, storage, goals):
        self.counts, self.goals = forking.RawArray("q", WORKERS), forking.RawArray("q", goals)
        self.processes = [
            forking.Process(target=work, args=(program, storage, worker, self.counts, self.goals))
            for worker in range(WORKERS)]
        self.storage = storage

    def __enter__(self):
        for process in self.processes:
            process.start()
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.join()

    def have_ended(self):
        codes = [process.exitcode for process in self.processes]
        assert not any(codes), f"a worker has failed on {self.storage}, after these steps: {list(self.counts)}"
        return None not in codes

    def wait_for_steps(self):
        before = list(self.counts)
        wait_until(lambda: self.have_ended() or all(now > then for now, then in zip(self.counts, before, strict=True)))

    def join(self):
        while not self.have_ended():
            before = sum(self.counts)
            wait_until(lambda before=before: self.have_ended() or sum(self.counts) > before)

    def stop(self):
        self.goals[:] = [0] * WORKERS
        self.join()


def wait_for_leader(nodes):
    leaders = []
    wait_until(lambda: leaders.append(find_leader(nodes)) or leaders[-1])
    return leaders[-1]


def compare(actual, expected):
    """Returns the number of rows."""
    assert actual.keys() == expected.keys()
    for name, rows in expected.items():
        assert rows, f"{name}: sqlite3 has no rows"
        for ours, theirs in itertools.zip_longest(actual[name], rows):
            assert repr(ours) == repr(theirs), f"{name}: the nodes have {ours}, but sqlite3 has {theirs}"
    return sum(map(len, expected.values()))


def check_program(program, nodes, cluster, files):
    in_process(program.prepare, cluster)
    with Workers(program, cluster, [sys.maxsize] * WORKERS) as workers:
        for _ in range(RESTARTS):
            leader = wait_for_leader(nodes)
            workers.wait_for_steps()
            leader.stop()
            leader.start()
        workers.wait_for_steps()
        workers.stop()
    counts = list(workers.counts)
    in_process(program.prepare, files)
    with Workers(program, files, counts) as workers:
        workers.join()
    rows = compare(in_process(program.data, cluster), in_process(program.data, files))
    return f"{sum(counts)} steps through {RESTARTS} restarts, and {rows} equal rows"


def check_migrations(program, nodes, cluster, files):
    return f"{compare(in_process(program.migrate, cluster), in_process(program.migrate, files))} equal rows"


@contextlib.contextmanager
def three_nodes(dqlite):
    with local_nodes(dqlite, 3) as nodes:
        for node in nodes:
            node.start(*(["--join", nodes[0].address] if node is not nodes[0] else []))
        wait_for_leader(nodes)
        yield nodes


def main():
    checks = dict.fromkeys(MIGRATIONS, check_migrations) | dict.fromkeys(PROGRAMS, check_program)
    dqlite, *names = sys.argv[1:] or sys.exit(__doc__)
    if is_serializable := names[:1] == ["--serializable"]:
        checks, names = dict.fromkeys(SERIALIZABLE, check_program), names[1:]
    if not set(names) <= checks.keys():
        sys.exit(f"error: choose from these modules: {' '.join(checks)}")
    # Of these programs, only FastAPI has telemetry, which uses OpenTelemetry.
    os.environ["OTEL_SDK_DISABLED"] = "true"
    failed = []
    for name in names or checks:
        try:
            with three_nodes(dqlite) as nodes, tempfile.TemporaryDirectory() as folder:
                cluster = Cluster(nodes, is_serializable)
                result = checks[name](importlib.import_module(name), nodes, cluster, Files(folder))
            print(f"  {name}: {result}", flush=True)
        except Exception:
            print(f"  {name} FAILED", traceback.format_exc(), sep="\n", flush=True)
            failed.append(name)
    if failed:
        sys.exit(f"error: these have failed: {' '.join(failed)}")


if __name__ == "__main__":
    main()
