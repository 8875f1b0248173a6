"""Tests the dialect for SQLAlchemy, and docs/sqlalchemy.md.

Usage: alchemy.py DQLITE [--full]

The interpreter needs the package and SQLAlchemy. With --full, the workers go through ten kills and ten restarts instead
of one each, and SQLAlchemy's suite for dialects runs too, which needs pytest.
"""

import contextlib
import io
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import sqlalchemy

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "Tests/Harnesses/Support"))
import alchemy_async  # noqa: E402
import alchemy_dialect  # noqa: E402
import alchemy_inserts  # noqa: E402
import alchemy_suite  # noqa: E402
import alchemy_workers  # noqa: E402
from link import Link  # noqa: E402
from local_nodes import local_nodes  # noqa: E402


def test_dialect(program):
    with local_nodes(program) as (node,), Link(node.port) as link:
        node.start("--advertise", link.address)
        alchemy_dialect.link = link
        modules = [alchemy_dialect, alchemy_inserts, alchemy_async]
        tests = unittest.TestSuite(map(unittest.defaultTestLoader.loadTestsFromModule, modules))
        assert unittest.TextTestRunner(warnings="error").run(tests).wasSuccessful()
        test_manual(link.address)


def test_manual(addresses):
    code = "".join(re.findall(r"^```python\n(.*?)^```$", (ROOT / "docs/sqlalchemy.md").read_text(), re.M | re.S))
    code, count = re.subn(r"addresses=[^\"]+", f"addresses={addresses}&timeout=60", code)
    assert count == 2
    with contextlib.redirect_stdout(io.StringIO()) as output:
        exec(code, {"__name__": __name__})
    assert output.getvalue().splitlines() == re.findall(r"print.*  # (.*)", code) != [], output.getvalue()


def test_tls(program):
    with tempfile.TemporaryDirectory() as folder, local_nodes(program) as (node,):
        subprocess.run([program, "certificates", f"{folder}/tls", "--nodes", "localhost", "--client", "shop"],
                       check=True, stdout=subprocess.DEVNULL)
        node.start(f"--tls-certificate={folder}/tls/node.crt", f"--tls-key={folder}/tls/node.key",
                   f"--tls-ca={folder}/tls/ca.crt")
        engine = sqlalchemy.create_engine(
            f"sqlite+dqlite://{node.address}/shop?timeout=60&tls_certificate={folder}/tls/shop.crt"
            f"&tls_key={folder}/tls/shop.key&tls_ca={folder}/tls/ca.crt&tls_server_name=localhost")
        with engine.connect() as connection:
            assert connection.exec_driver_sql("SELECT 7").scalar() == 7


def main():
    program, *flags = sys.argv[1:] or sys.exit(__doc__)
    if flags not in ([], ["--full"]):
        sys.exit(__doc__)
    print(f"SQLAlchemy {sqlalchemy.__version__}", flush=True)
    test_dialect(program)
    test_tls(program)
    alchemy_workers.run(program, rounds=10 if flags else 1)
    if flags:
        with local_nodes(program) as (node,):
            node.start()
            alchemy_suite.compare(node.address)


if __name__ == "__main__":
    main()
