#!/usr/bin/python3
"""Watches the page of the service in Chromium while copies fail: browse.py [PROGRAM [SCREENSHOT.png]]

`scripts/service` builds the program and runs this test.
"""
import json
import shutil
import signal
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from copies import Copy, three_copies

sys.path.append(str(Path(__file__).resolve().parents[2] / "Tests/Harnesses/Support"))
from browser import open_browser  # noqa: E402

UNSAFE = [
    "<img src=x onerror=\"document.title='ran'\"><b>bold</b>",
    "javascript:document.title='ran'//https://example.com",
    "https://example.com/\"><script>document.title='ran'</script>",
    "two\n\ndata: []\r\rlines",
]


class Page:
    """The page in the browser, and the bookmarks that it must show."""

    def __init__(self, browser: Any) -> None:
        self.browser = browser
        self.urls: list[str] = []

    def add(self, copy: Copy, url: str) -> str:
        """Adds a bookmark through a copy, and returns the cookie of the response."""
        number = len(self.urls) + 1
        body = json.dumps({"id": number, "url": url, "created": f"2026-01-01T00:{number:02}:00Z"})
        reply = copy.request("POST", "/bookmarks", body)
        assert reply.status == 201, reply
        self.urls.insert(0, url)
        return reply.cookie

    def select(self, selector: str, field: str = "textContent") -> list[str]:
        script = "return Array.from(document.querySelectorAll(arguments[0]), element => element[arguments[1]])"
        return list(self.browser.execute_script(script, selector, field))

    def wait(self, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 60
        while not condition():
            assert time.monotonic() < deadline, f"the page shows {self.select('#status, li')}"
            time.sleep(0.05)

    def says(self, word: str) -> bool:
        return self.select("#status")[0].startswith(word)

    def wait_until_current(self) -> None:
        self.wait(lambda: self.says("Live") and self.select("li > :first-child") == self.urls[:20])


def check_cookie(page: Page, copies: list[Copy]) -> None:
    for number in range(9):
        cookie = page.add(copies[number % 3], f"https://example.com/{number}")
        reply = copies[(number + 1) % 3].request("GET", "/bookmarks", cookie=cookie)
        assert cookie and json.loads(reply.body)[0]["url"] == page.urls[0], reply
    for token in ["nonsense", str(2**63 - 1)]:
        assert copies[0].request("GET", "/bookmarks", cookie=f"read-token={token}").status == 200
    page.wait_until_current()
    print("A client reads its own writes on another copy.")


def check_filters(page: Page, copy: Copy) -> None:
    cookie = page.add(copy, "last")
    before = "before=2026-01-01T00:03:00Z"
    for query, urls in {before: page.urls[-2:], "url=last": ["last"], f"url=last&{before}": []}.items():
        reply = copy.request("GET", f"/bookmarks?{query}", cookie=cookie)
        assert [bookmark["url"] for bookmark in json.loads(reply.body)] == urls, reply
    assert copy.request("GET", "/bookmarks?before=soon").status == 400
    print("The list has optional filters.")


def check_pages(page: Page, copy: Copy) -> None:
    for number in range(25):
        cookie = page.add(copy, f"paged{number}")
    for sort, urls in {"newest": page.urls, "url": sorted(page.urls)}.items():
        found: list[str] = []
        start: dict[str, str] = {}
        while True:
            query = urlencode({"sort": sort, **start}, quote_via=quote)
            rows = json.loads(copy.request("GET", f"/bookmarks?{query}", cookie=cookie).body)
            if not rows:
                break
            found += [row["url"] for row in rows]
            last = rows[-1]
            start = {"after": last["url"]} if sort == "url" else {"before": last["created"], "id": last["id"]}
            assert len(found) <= len(urls), found
        assert found == urls, found
    assert copy.request("GET", "/bookmarks?sort=best").status == 400
    print("The list has two orders, and pages.")


def check_markup(page: Page, copy: Copy) -> None:
    for url in UNSAFE:
        page.add(copy, url)
    page.wait_until_current()
    assert set(page.select("li *", "localName")) == {"a", "span", "time"}
    assert set(page.select("a", "protocol")) == {"https:"}
    assert page.browser.title == "Bookmarks"
    print("Bookmarks with markup appear as text.")


def check_client_leaves(copy: Copy) -> None:
    with socket.create_connection(("127.0.0.1", copy.port), timeout=30) as client, client.makefile("rb") as stream:
        client.sendall(b"GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert any(line.startswith(b"data: [") for line in stream)
        # Writes to this socket still succeed, so only the end of its input can stop the stream.
        client.shutdown(socket.SHUT_WR)
        assert not any(line.startswith(b"event: ping") for line in stream)
    print("The stream ends when its client leaves.")


def check(page: Page, copies: list[Copy]) -> None:
    page.wait(lambda: any(copy.is_leader() for copy in copies))
    leader, shown, other = sorted(copies, key=Copy.is_leader, reverse=True)
    page.browser.get(f"http://127.0.0.1:{shown.port}/")
    page.wait_until_current()
    check_cookie(page, copies)
    check_filters(page, copies[0])
    check_client_leaves(shown)

    page.browser.execute_script("""
        window.statuses = [];
        const status = document.getElementById("status");
        new MutationObserver(() => statuses.push(status.textContent)).observe(status, { childList: true });
    """)
    leader.kill()
    check_markup(page, other)
    assert set(page.browser.execute_script("return statuses")) == {"Live."}
    print("The page stays live through a kill of the leader.")
    if len(sys.argv) > 2:
        page.browser.save_screenshot(sys.argv[2])

    other.kill()
    page.wait(lambda: page.says("Disconnected"))
    for copy in leader, other:
        copy.start()
    for copy in leader, other:
        copy.wait()
    page.add(leader, "https://example.com/majority")
    page.wait_until_current()
    print("The page says that its copy is cut off, and recovers.")

    shown.process.send_signal(signal.SIGSTOP)
    page.wait(lambda: page.says("Disconnected"))
    shown.process.send_signal(signal.SIGCONT)
    page.wait_until_current()
    print("The page notices a copy that is frozen.")

    shown.process.terminate()
    assert shown.process.wait(timeout=30) == 0
    page.wait(lambda: page.says("Disconnected"))
    page.add(other, "https://example.com/restart")
    shown.start()
    page.wait_until_current()
    print("A copy shuts down while the page is open, and the page reconnects after its restart.")
    check_pages(page, other)


def main() -> None:
    directory = tempfile.mkdtemp(prefix="dqlite-page-")
    copies = three_copies(directory)
    try:
        for copy in copies:
            copy.start()
        for copy in copies:
            copy.wait()
        with open_browser(f"{directory}/browser") as browser:
            check(Page(browser), copies)
    except Exception:
        print(f"The logs of the copies are in {directory}.", file=sys.stderr)
        raise
    finally:
        for copy in copies:
            copy.kill()
    shutil.rmtree(directory, ignore_errors=True)


main()
