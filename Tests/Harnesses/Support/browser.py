"""Starts headless Chromium, which `scripts/install-dependencies browser` installs for /usr/bin/python3."""

import shutil
import sys
from typing import Any

from selenium import webdriver  # type: ignore
from selenium.webdriver.chrome.service import Service  # type: ignore


def open_browser(profile: str) -> Any:
    options = webdriver.ChromeOptions()
    options.ignore_local_proxy_environment_variables()
    # The sandbox works neither for root nor in most containers. The browser can reach only loopback.
    for flag in [
        "headless", "no-sandbox", "disable-gpu", "disable-dev-shm-usage", "disable-background-networking",
        "disable-component-update", "no-proxy-server", "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        "window-size=900,800", f"user-data-dir={profile}",
    ]:
        options.add_argument(f"--{flag}")
    driver = shutil.which("chromedriver") or sys.exit("error: chromedriver is not installed")
    return webdriver.Chrome(service=Service(driver), options=options)
