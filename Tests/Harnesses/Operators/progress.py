#!/usr/bin/env python3
"""Runs each long command on a terminal, and fails if one is silent for more than two seconds, or shows no measure."""

import argparse
import contextlib
import os
import pty
import re
import sqlite3
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "Support"))
from local_nodes import local_nodes, wait_until  # noqa: E402


def watch(title: str, *command: str | Path, output: Path = Path(os.devnull)) -> None:
    terminal, device = pty.openpty()
    environment = os.environ | {"TERM": "xterm"}
    with output.open("wb") as file, subprocess.Popen(command, stdout=file, stderr=device, env=environment) as process:
        os.close(device)
        times, text = [time.monotonic()], b""
        # On Linux, reading fails once the command has closed the terminal.
        with contextlib.suppress(OSError):
            while part := os.read(terminal, 4096):
                times.append(time.monotonic())
                text += part
    times.append(time.monotonic())
    os.close(terminal)
    silence = max(later - earlier for earlier, later in zip(times, times[1:], strict=False))
    lines = re.findall(r"\[\d+ s\] ([^\x1b]*)", text.decode())
    measured = [line for line in lines if re.search(r"%.*/s, about .* left", line)]
    seconds = times[-1] - times[0]
    print(f"{title}: {seconds:.0f} s, silent for {silence:.1f} s, an estimate in {len(measured)} of {len(lines)} lines")
    print("  " + "; ".join({line.partition(":")[0]: line for line in lines + measured[::-1]}.values()), flush=True)
    assert process.returncode == 0, text[-1000:]
    assert silence <= 2 and (measured or seconds < 10)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="a built dqlite")
    parser.add_argument("--megabytes", type=int, default=1000, help="the size of the database")
    parser.add_argument("--text-megabytes", type=int, default=1000, help="the size of the text for .import and .read")
    options = parser.parse_args()
    dqlite: str = options.program
    with local_nodes(dqlite, 2) as (first, second), tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        with contextlib.closing(sqlite3.connect(work / "shop.db")) as database:
            numbers = f"WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT {options.megabytes * 50})"
            database.execute(f"CREATE TABLE item AS {numbers} SELECT n, hex(randomblob(10000)) AS body FROM s")
        watch("import --data-dir", dqlite, "import", "--data-dir", first.folder, "shop", work / "shop.db")
        watch("verify --data-dir", dqlite, "verify", "--data-dir", first.folder)
        watch("salvage", dqlite, "salvage", "--data-dir", first.folder, work / "salvaged")
        (work / "backup").mkdir()
        first.start("--backup-to", work / "backup")
        members = ("--members", first.address)
        watch("backup", dqlite, "backup", *members, "shop", work / "shop.db")
        restore = (dqlite, "restore", "--from", work / "backup")
        wait_until(lambda: re.search(rb"\nshop +\d+\n", subprocess.run([*restore, "--list"], stdout=-1).stdout), 900, 1)
        watch("restore", *restore, "shop", work / "shop.db")
        first.stop()
        first.flags = ()
        first.start()
        second.start("--id", "2", waits=False)
        status = (dqlite, "status", "--members", second.address)
        wait_until(lambda: b"accepts no connection" not in subprocess.run(status, capture_output=True).stderr)
        watch("member add", dqlite, "member", "add", *members, "--role", "standby", second.address)
        watch("verify --members", dqlite, "verify", *members)
        second.stop()
        watch("import --members", dqlite, "import", *members, "--replace", "shop", work / "shop.db")

        sql = (dqlite, "sql", *members)
        subprocess.run([*sql, "shop", f"DELETE FROM item WHERE n > {options.text_megabytes * 50}"], check=True)
        watch(".dump", *sql, "shop", ".dump", output=work / "shop.sql")
        watch(".read", *sql, "read", f".read {work}/shop.sql")
        with (work / "item.csv").open("wb") as file:
            subprocess.run([*sql, "--format", "csv", "shop", "SELECT * FROM item"], stdout=file, check=True)
        watch(".import", *sql, "imported", f".import {work}/item.csv item")


if __name__ == "__main__":
    main()
