#!/usr/bin/env python3
"""Tests `dqlite restore --find` and `dqlite sql --at` against whole restores that plain SQLite reads.

A node counts in a table, and changes random rows, while it stores restore points. It also grows and shrinks the file.
"""

import argparse
import contextlib
import os
import random
import re
import shlex
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "Support"))
from local_nodes import local_nodes, wait_until  # noqa: E402


def record(program: str, backup: Path, points: int, rows: int) -> None:
    """Fills a backup with about this number of restore points."""
    chance = random.Random(1)
    with local_nodes(program) as (node,):
        node.start("--backup-to", backup, "--backup-to-interval", "100ms")
        command = [program, "sql", "--members", node.address]
        subprocess.run([*command, "other", "CREATE TABLE t (a)"], check=True)
        wait_until(lambda: list(backup.glob("*/rounds/*")))
        with subprocess.Popen([*command, "--no-header", "shop"], stdin=-1, stdout=-1, text=True, bufsize=1) as shell:
            assert shell.stdin and shell.stdout
            numbers = f"WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT {rows})"
            sql = f"""BEGIN; CREATE TABLE step AS SELECT 0 AS n; CREATE TABLE item (id INTEGER PRIMARY KEY, body);
                CREATE INDEX by_body ON item (substr(body, 1, 8));
                {numbers} INSERT INTO item SELECT n, hex(randomblob(500)) FROM s; COMMIT;"""
            step = 0
            while step % 5 or sum(1 for _ in backup.glob("*/rounds/*")) < points:
                print(sql, "SELECT n FROM step;", file=shell.stdin)
                step = int(shell.stdout.readline()) + 1
                row = chance.randint(1, rows)
                sql = f"BEGIN; UPDATE item SET body = hex(randomblob(500)) WHERE id = {row};"
                sql += f"UPDATE step SET n = {step}; COMMIT;"
                if step == 9:
                    sql += "CREATE TABLE scratch AS SELECT zeroblob(100000);"
                if step == 19 and rows < 1000:
                    sql += "DROP TABLE scratch; VACUUM;"
                # This is the pace of the application, which gives each restore point a few changes.
                time.sleep(0.04)
        node.stop()


class Past:
    """Runs commands on a backup, with a temporary folder of their own."""

    def __init__(self, program: str, backup: Path, work: Path) -> None:
        self.program, self.backup, self.work = program, backup, work
        self.temporary = work / "tmp"
        self.temporary.mkdir()
        self.environment = os.environ | {"TMPDIR": str(self.temporary)}
        lines = self.run("restore", "--moments").splitlines()[1:]
        self.moments = {int(line.split()[0]): line.split()[1] for line in lines}

    def command(self, name: str, *arguments: str) -> list[str]:
        return [self.program, name, "--from", str(self.backup), *arguments]

    def run(self, name: str, *arguments: str, status: int = 0) -> str:
        result = subprocess.run(self.command(name, *arguments), capture_output=True, text=True, env=self.environment)
        assert result.returncode == status, result
        assert not list(self.temporary.iterdir()), "the command has left its folder"
        return result.stderr if status else result.stdout

    def value(self, sql: str, moment: int) -> object:
        self.run("restore", "--moment", str(moment), "shop", str(self.work / "whole.db"))
        with contextlib.closing(sqlite3.connect(f"file:{self.work}/whole.db?immutable=1", uri=True)) as database:
            return database.execute(sql).fetchone()[0]

    def find(self, sql: str, *arguments: str) -> tuple[list[int], str]:
        """Returns the numbers of the last true and the first false restore point, and the whole output."""
        text = self.run("restore", "shop", "--find", sql, *arguments)
        return [int(number) for number in re.findall(r"at restore point (\d+)", text)], text

    def check_find(self, sql: str) -> float:
        start = time.monotonic()
        (last, following), text = self.find(sql)
        seconds = time.monotonic() - start
        assert following == last + 1 and "gap" not in text and "assumes one change" in text, text
        assert self.value(sql, last) and not self.value(sql, following), text
        return seconds

    def test_find(self, steps: int) -> None:
        # The sum reads each page, so a stale one would change the result.
        middle = sorted(self.moments)[len(self.moments) // 2]
        total = "SELECT sum(unicode(body) * id + unicode(substr(body, 500))) FROM item"
        value, step = self.value(total, middle), self.value("SELECT n FROM step", middle)
        (last, _), text = self.find(f"SELECT n < {step} OR n = {step} AND ({total}) = {value} FROM step")
        assert last >= middle, text
        advice = shlex.split(text.splitlines()[-1])
        subprocess.run([self.program, *advice[1:]], cwd=self.work, check=True, capture_output=True)
        assert sqlite3.connect(self.work / "restored.db").execute("SELECT n FROM step").fetchone() == (step,)

        assert self.find("SELECT n FROM step")[0] == [max(self.moments)]
        assert "all tables" in self.run("restore", "shop", "--find", "SELECT 1 FROM missing", status=1)
        assert "false at each" in self.run("restore", "shop", "--find", f"SELECT n > {steps} FROM step", status=1)
        for sql, error in [
            ("SELECT nonsense FROM step", "no such column"), ("SELECT id FROM item", "several rows"),
            ("DELETE FROM step RETURNING 1", "only read"), ("SELECT 'yes'", "no number"),
        ]:
            assert error in self.run("restore", "shop", "--find", sql, status=1)

    def test_at(self) -> None:
        middle = sorted(self.moments)[len(self.moments) // 2]
        at = ("shop", "--no-header", "--at", self.moments[middle])
        assert self.run("sql", *at, "SELECT n FROM step") == f"{self.value('SELECT n FROM step', middle)}\n"
        assert "readonly" in self.run("sql", *at, "DELETE FROM item", status=1)
        assert "that early" in self.run("sql", "shop", "--at", "3 weeks ago", "SELECT 1", status=1)
        assert "need --at" in self.run("sql", "shop", "--members", "127.0.0.1:1", "SELECT 1", status=64)
        copy = sqlite3.connect(":memory:")
        copy.executescript(self.run("sql", *at, ".dump --as old item"))
        sql = "SELECT group_concat(id || body) FROM"
        assert copy.execute(f"{sql} old").fetchone()[0] == self.value(f"{sql} item", middle)

        # A job in the background ignores SIGINT, and its commands would inherit that.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        for number in signal.SIGINT, signal.SIGKILL:
            with subprocess.Popen(self.command("sql", *at), stdin=-1, stderr=-1, env=self.environment) as shell:
                assert shell.stderr and b"read-only copy" in shell.stderr.readline()
                (folder,) = self.temporary.iterdir()
                assert folder.stat().st_mode & 0o77 == 0
                # Another command leaves a folder alone while it is in use.
                other = self.command("restore", "shop", "--find", "SELECT 1")
                subprocess.run(other, env=self.environment, check=True, capture_output=True)
                assert folder.exists()
                shell.send_signal(number)
                shell.wait(timeout=60)
            assert folder.exists() == (number == signal.SIGKILL)
        self.find("SELECT 1")

    def test_gap(self) -> None:
        """Removes a restore point, without which the later ones cannot be restored."""
        lost = sorted(self.moments)[-4]
        sql = f"SELECT n <= {self.value('SELECT n FROM step', lost - 1)} FROM step"
        (file,) = (path for path in self.backup.glob("*/rounds/*") if int(path.name.split("-")[1]) == lost)
        file.unlink()
        numbers, text = self.find(sql)
        assert numbers[0] == lost - 1 and "gap" in text, text


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="a built dqlite")
    parser.add_argument("--points", type=int, default=16, help="the number of restore points")
    parser.add_argument("--rows", type=int, default=100, help="the number of rows, each with 1 KB")
    parser.add_argument("--measure", type=Path, metavar="FOLDER", help="only time searches, in a backup that stays")
    options = parser.parse_args()
    program = str(Path(options.program).resolve())
    with tempfile.TemporaryDirectory() as work:
        backup: Path = options.measure or Path(work, "it's a backup")
        if not backup.exists():
            backup.mkdir()
            record(program, backup, options.points, options.rows)
        past = Past(program, backup, Path(work))
        start = time.monotonic()
        steps = int(str(past.value("SELECT n FROM step", max(past.moments))))
        restore = time.monotonic() - start
        # In a short backup, the earliest share can be from before the first restore point with the table.
        for share in (0.9, 0.6, 0.15) if options.points >= 100 else (0.9, 0.6):
            seconds = past.check_find(f"SELECT n <= {int(steps * share)} FROM step")
            if options.measure:
                print(f"At {share:.0%} of {len(past.moments)} restore points: {seconds:.2f} s / {restore:.2f} s")
        if not options.measure:
            past.test_find(steps)
            past.test_at()
            past.test_gap()
            print(f"Searches and queries agree with whole restores, among {len(past.moments)} restore points.")


if __name__ == "__main__":
    main()
