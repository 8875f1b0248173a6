#!/usr/bin/python3
"""Watches `dqlite console` while a node joins, the leader fails, and the cluster ends.

Without --browser, this reads the page over HTTP, and stops after the first checks.
"""

import argparse
import html
import http.client
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

sys.path.append(str(Path(__file__).resolve().parents[1] / "Support"))
from local_nodes import LocalNode, local_nodes, wait_until  # noqa: E402

NAME = "<script>"
MARKUP = "<img src=x onerror=document.title='ran'>"


def fetch(address: str, path: str | None = None, method: str = "GET", **headers: str) -> tuple[int, str]:
    url = urlsplit(address)
    connection = http.client.HTTPConnection(url.netloc, timeout=60)
    connection.request(method, path or f"/?{url.query}", headers=headers)
    response = connection.getresponse()
    return response.status, response.read().decode()


def test_access(address: str, node: LocalNode) -> None:
    assert re.fullmatch(r"http://127\.0\.0\.1:\d+/\?token=[0-9a-f]{32}", address), address
    wait_until(lambda: MARKUP in html.unescape(fetch(address)[1]), pause=0.5)
    status, page = fetch(address, Host="localhost:8080")
    assert status == 200 and node.address in page and "&#60;script&#62;" in page and "<img" not in page
    token = urlsplit(address).query
    for status, text in [
        fetch(address, "/"), fetch(address, "/?token="), fetch(address, f"/?{token[:-1]}x"),
        fetch(address, f"/other?{token}"), fetch(address, Host="example.com"),
        fetch(address, Host="127.0.0.1.example.com"), fetch(address, method="POST"),
    ]:
        assert status in (403, 405) and node.address not in text, text


class Browser:
    """The page in Chromium, which is loaded only once."""

    def __init__(self, driver: Any, pictures: Path | None) -> None:
        self.driver, self.pictures = driver, pictures

    def text(self, selector: str) -> str:
        return str(self.driver.execute_script("return document.querySelector(arguments[0])?.innerText", selector))

    def wait(self, selector: str, pattern: str) -> None:
        try:
            wait_until(lambda: re.search(pattern, self.text(selector)), pause=0.5)
        except TimeoutError:
            sys.exit(f"error: {selector} lacks {pattern}:\n{self.text('body')}")

    def look(self, name: str) -> None:
        """Checks that nothing but tables is wider than the window, and saves pictures if they are wanted."""
        for width, scheme in (390, "dark"), (1200, "light"):
            size = {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": False}
            self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
            features = [{"name": "prefers-color-scheme", "value": scheme}]
            self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})
            assert self.driver.execute_script("return document.documentElement.scrollWidth") <= width
            if self.pictures:
                size["height"] = self.driver.execute_script("return document.documentElement.scrollHeight")
                self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
                self.driver.save_screenshot(self.pictures / f"{name}-{scheme}.png")
        assert self.driver.title == "dqlite console"
        assert self.driver.execute_script("return document.querySelectorAll('img, script').length") == 1


def test_page(browser: Browser, program: str, nodes: list[LocalNode], console: subprocess.Popen[str]) -> None:
    first, second, third = nodes
    browser.wait("#databases", NAME)
    second.start("--join", first.address, "--id", "2")
    numbers = "WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 1000) SELECT zeroblob(100000) FROM s"
    command = [program, "sql", "--members", ",".join(node.address for node in nodes), NAME]
    subprocess.run([*command, f"CREATE TABLE large AS {numbers}"], check=True)
    # Running only for moments makes the joining last.
    third.start("--join", first.address, "--id", "3", waits=False)
    slow = "while kill -STOP $0; do sleep 0.4; kill -CONT $0; sleep 0.02; done"
    with subprocess.Popen(["sh", "-c", slow, str(third.process and third.process.pid)]) as brake:
        try:
            browser.wait("#warnings", f"{third.address} is joining")
            assert "correct --members" not in browser.text("main")
            browser.wait(".plots", r"in entries\s[1-9]")
            browser.look("joining")
        finally:
            brake.kill()
    third.send_signal(signal.SIGCONT)
    browser.wait("h1 + p", "survives the loss of 1")
    browser.wait("h1", "is healthy")

    with subprocess.Popen(command, stdin=-1, text=True, bufsize=1) as shell:
        print("BEGIN; INSERT INTO t VALUES (1);", file=shell.stdin)
        browser.wait("#writelocks", rf"(?s){NAME}.*holds")
        print("COMMIT;", file=shell.stdin)
    browser.wait(".plots", r"(?s)Writes per second.*?highest (0\.)?[1-9]")
    browser.wait("h1", "is healthy")
    browser.look("healthy")

    # The console knows only this node from its command line.
    first.kill()
    browser.wait("#members", r"leader\shealthy")
    browser.wait("#warnings", f"{first.address} is down: .* Start that node")
    browser.wait(".plots", r"Elections\s[1-9]")
    second.kill()
    browser.wait("h1", "has no leader")
    browser.wait("#members", rf"{third.address}\svoter\sdisconnected")
    browser.look("broken")
    third.kill()
    browser.wait("h1", "is not known")
    console.kill()
    wait_until(lambda: browser.driver.execute_script("return !document.getElementById('stale').hidden"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="a built dqlite")
    parser.add_argument("--browser", action="store_true", help="follow the page in Chromium")
    parser.add_argument("--pictures", type=Path, help="a folder for screenshots")
    options = parser.parse_args()
    with local_nodes(options.program, 3) as nodes, tempfile.TemporaryDirectory() as profile:
        nodes[0].start()
        members = ["--members", nodes[0].address]
        command = [options.program, "sql", *members, NAME]
        subprocess.run([*command, f"CREATE TABLE t (a); CREATE TABLE [{MARKUP}] (a)"], check=True)
        with subprocess.Popen([options.program, "console", *members], stdout=-1, text=True) as console:
            try:
                assert console.stdout
                address = console.stdout.readline().strip()
                subprocess.run([*command, f"INSERT INTO [{MARKUP}] VALUES (1)"], check=True)
                test_access(address, nodes[0])
                if options.browser:
                    from browser import open_browser

                    with open_browser(profile) as driver:
                        driver.get(address)
                        test_page(Browser(driver, options.pictures), options.program, nodes, console)
            finally:
                console.kill()
    print("The console shows the cluster, and only to its user.")


if __name__ == "__main__":
    main()
