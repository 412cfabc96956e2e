"""Takes the manual's screenshot of the status page; see scripts/screenshot.

usage: python3 -m harness.screenshot SERVER FILE"""
import math
import pathlib
import random
import sys
import time

import pytest

from harness import nodes, web
from harness.browser import Browser
from harness.connection import Connection
from harness.programs import find_or_skip
from harness.waits import PATIENCE_SECONDS

LOAD_SECONDS = 45
ROUND_SECONDS = 0.02


def send_round(client, count):
    for _ in range(count):
        key = f"session:{random.randrange(100_000)}"
        client.send(*(["SET", key, "x" * 500] if random.random() < 0.4 else ["GET", key]))
    for _ in range(count):
        client.read()


def main(server, path):
    with Browser(find_or_skip("chromium")) as browser, web.cluster(server, 3, ["--maxmemory", "1gb"]) as members:
        leader = nodes.leader(members)
        client, start = Connection(leader), time.monotonic()
        browser.emulate(1100, "light")
        while (elapsed := time.monotonic() - start) < LOAD_SECONDS:
            send_round(client, int(60 + 20 * math.sin(elapsed / 4) + elapsed / 2))
            time.sleep(ROUND_SECONDS - time.monotonic() % ROUND_SECONDS)
        browser.open(leader)
        for _ in range(PATIENCE_SECONDS * 10):
            if "Healthy" in browser.text("#health"):
                break
            send_round(client, 60)
        else:
            sys.exit("screenshot: the page does not show a healthy cluster")
        first_charts_end = browser.evaluate("document.querySelector('.chart').getBoundingClientRect().bottom")
        pathlib.Path(path).write_bytes(browser.screenshot(round(first_charts_end) + 14))


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except pytest.skip.Exception as missing:
        sys.exit(f"screenshot: {missing}")
