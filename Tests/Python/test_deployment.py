"""The examples of the manual, TLS, gunicorn, and a cluster that waits."""

import contextlib
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import dqlite
from support import IS_FULL_SIZE, PATIENCE, PROGRAM, ROOT, local_nodes, wait_until

APPLICATION = """
import os, dqlite
connection = dqlite.connect({addresses!r}, "site", timeout=60)
connection.executescript("CREATE TABLE visit (number UNIQUE)")

def visit(c):
    (number,) = c.execute("SELECT count(*) FROM visit").fetchone()
    c.execute("INSERT INTO visit VALUES (?)", [number])
    return number

def application(environment, start_response):
    number = connection.write(visit, repeatable=True)
    start_response("200 OK", [])
    return [b"%d" % number]
"""


class Deployment(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_the_error_names_the_voter_that_the_cluster_waits_for(self):
        with local_nodes(PROGRAM, 3) as nodes:
            addresses = ",".join(node.address for node in nodes)
            for node in nodes:
                node.start("--members", addresses, waits=False)
            status = [PROGRAM, "status", "--strict", "--members", addresses]
            wait_until(lambda: subprocess.run(status, capture_output=True, check=False).returncode == 0, pause=0.5)
            nodes[2].stop()
            nodes[0].kill()
            nodes[1].kill()
            for node in nodes[1:]:
                node.start(waits=False)
            wait_until(lambda: "Waiting for node" in nodes[1].log.read_text())
            advice = f"{nodes[0].address}, which may have newer data.*nothing unless a data directory was restored"
            with self.assertRaisesRegex(dqlite.OperationalError, advice):
                dqlite.connect(addresses, "shop", timeout=2).execute("SELECT 1")

    def test_the_examples_print_what_their_comments_say(self):
        with local_nodes(PROGRAM) as (node,):
            node.start()
            for page in "README.md", "docs/python.md":
                blocks = re.findall(r"^```python\n(?!# test_)(.*?)^```$", (ROOT / page).read_text(), re.M | re.S)
                code = re.sub(r"127\.0\.0\.1:900\d", node.address, "".join(blocks))
                expected = re.findall(r"print\(.*  # (.*)", code)
                self.assertTrue(expected, page)
                output = subprocess.check_output([sys.executable, "-c", code], text=True, timeout=PATIENCE)
                self.assertEqual(output.splitlines(), expected)
                if page == "README.md":
                    self.assertLessEqual(len(code.splitlines()), 10)

    def test_tls(self):
        def connect(client="tls/shop", timeout=PATIENCE, **options):
            files = dict(tls_certificate=f"{client}.crt", tls_key=pathlib.Path(f"{client}.key"), tls_ca="tls/ca.crt")
            with contextlib.chdir(self.folder):
                return dqlite.connect(node.address, "shop", timeout=timeout, **files | options)

        for arguments in ["tls", "--nodes", "localhost"], ["other"]:
            command = [PROGRAM, "certificates", *arguments, "--client", "shop"]
            subprocess.run(command, cwd=self.folder, stdout=subprocess.DEVNULL, check=True)
        with local_nodes(PROGRAM) as (node,):
            files = {"certificate": "node.crt", "key": "node.key", "ca": "ca.crt"}
            node.start(*(f"--tls-{name}={self.folder}/tls/{file}" for name, file in files.items()))
            self.assertEqual(connect(tls_server_name="localhost").execute("SELECT 1").fetchall(), [(1,)])
            for problem, options in [
                ("wrong name", {}), ("from another authority", {"tls_ca": "other/ca.crt"}),
                ("unknown ca", {"client": "other/shop", "tls_server_name": "localhost"}),
                ("missing.crt", {"client": "missing"}),
            ]:
                with self.assertRaisesRegex(dqlite.Error, problem):
                    connect(**options).execute("SELECT 1")
            plain = dqlite.connect(node.address, "shop", timeout=0.3)
            self.assertRaises(dqlite.OperationalError, plain.execute, "SELECT 1")

    @unittest.skipUnless(IS_FULL_SIZE, "needs the long tier")
    def test_gunicorn_shares_a_connection_through_a_failover(self):
        with local_nodes(PROGRAM, 3) as nodes, socket.create_server(("127.0.0.1", 0)) as listener:
            for node in nodes:
                node.start(*["--join", nodes[0].address] * (node is not nodes[0]))
            (self.folder / "site_app.py").write_text(APPLICATION.format(addresses=[node.address for node in nodes]))
            options = f"--preload --workers 3 --threads 4 --log-level warning --bind fd://{listener.fileno()} site_app"
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

            def visit(index):
                if index == 100:
                    nodes[0].kill()
                with opener.open(f"http://127.0.0.1:{listener.getsockname()[1]}", timeout=PATIENCE) as response:
                    return int(response.read())

            command = [sys.executable, "-m", "gunicorn", *options.split()]
            with subprocess.Popen(command, cwd=self.folder, pass_fds=[listener.fileno()]) as server:
                try:
                    with ThreadPoolExecutor(12) as pool:
                        self.assertEqual(sorted(pool.map(visit, range(300))), list(range(300)))
                finally:
                    server.terminate()
