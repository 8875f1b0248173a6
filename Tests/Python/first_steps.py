"""Starts a node with the command of the pages for Python and C, and runs the fixture of the page for Python.

Usage: first_steps.py DQLITE

The interpreter needs the package and pytest.
"""

import contextlib
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

import dqlite

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"


def block(page, start):
    (code,) = re.findall(rf"^```\w+\n({start}.*?)^```$", (DOCS / page).read_text(), re.MULTILINE | re.DOTALL)
    return code


def main(program):
    program = os.path.abspath(program)
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        pathlib.Path("dqlite").symlink_to(program)
        os.environ["PATH"] = folder + os.pathsep + os.environ["PATH"]
        for page in "python.md", "clients.md":
            # Another program may be using the port of the manual.
            command = shlex.split(block(page, "dqlite node").replace(":9001", ":0"))
            os.mkdir(page)
            with subprocess.Popen(command, cwd=page, stdout=subprocess.PIPE, text=True) as node:
                try:
                    address = node.stdout.readline().split("address=")[1].strip()
                    assert dqlite.connect(address, "shop", timeout=60).execute("SELECT 6 * 7").fetchone() == (42,)
                finally:
                    node.terminate()
        os.mkdir("tests")
        pathlib.Path("tests/test_shop.py").write_text(block("python.md", "# test_shop.py"))
        subprocess.run([sys.executable, "-m", "pytest", "--quiet"], cwd="tests", check=True, timeout=120)


if __name__ == "__main__":
    main(*sys.argv[1:])
