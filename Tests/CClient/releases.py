"""Runs each of two programs against the nodes of the other. Start this through scripts/test-old-operations.

Usage: releases.py NODE_0_3_0 NODE_0_4_0 NEW
"""

import json
import os
import sqlite3
import subprocess
import sys
import tempfile

from run import CALM, TIME_LIMIT, expect, run, running, test_with_sanitizers


def test_commands(command, node, upgrade_status, upgrade_text):
    print(f"{command} with nodes of {node}")
    with running(node, *CALM) as cluster:
        members = f"--members={cluster.members}"
        run(command, "import", members, "shop", "shop.db")
        size = run(command, "sql", members, "shop", "SELECT sum(length(a)) AS size FROM t")
        expect(size.split(), ["size", "3000000"])
        expect(run(command, "database", "list", members).split(), ["shop"])
        status = json.loads(run(command, "status", members, "--format=json"))
        version = run(node, "--version")
        expect([member["version"] in version for member in status["members"]], [True] * 3)
        assert "1 database is intact and equal on 3 nodes" in run(command, "verify", members)
        upgrade = subprocess.run([command, "upgrade", members], capture_output=True, text=True, timeout=TIME_LIMIT)
        expect(upgrade.returncode, upgrade_status)
        assert upgrade_text in (upgrade.stderr if upgrade_status else upgrade.stdout), upgrade


def main():
    old, last, new = map(os.path.abspath, sys.argv[1:])
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        # The file needs several pieces.
        database = sqlite3.connect("shop.db")
        database.execute("CREATE TABLE t AS SELECT randomblob(1000000) AS a FROM (VALUES (1), (2), (3))")
        database.close()
        test_commands(old, new, 0, "The cluster has version")
        test_commands(new, old, 1, "supports only version 3; upgrade all nodes first")
        # These tests resolve writes, and await changes.
        for os.environ["OLD_NODES"], node in [("0.3.0", old), ("0.4.0", last)]:
            test_with_sanitizers(node)


main()
