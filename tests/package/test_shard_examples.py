"""Runs the manual's procedures for several shards as they are written, on machines with the package."""
import dataclasses
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.examples import Section, parse_session
from harness.waits import await_fact
from package.sites import Site

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.isolated("installed")]

SHARDS = "docs/operate/shards.md"
GROW = "docs/start/grow-to-shards.md"
FILL = """for i in $(seq 100); do echo "SET key:$i $i"; done | hamok cli | grep -c OK"""
READ = """for i in $(seq 100); do echo "GET key:$i"; done | hamok cli | grep -c -x '[0-9][0-9]*'"""


def start(site, names):
    site.run(parse_session("".join(f"$ scp hamok-setup/{name}.example/* root@{name}.example:/etc/hamok/\n"
                                   f"$ ssh root@{name}.example systemctl enable --now --no-block hamok-server\n"
                                   for name in names)))


def start_cluster(site, names):
    start(site, names)
    site.expect("a", "hamok status --wait healthy", "...")
    site.expect("a", "hamok set cluster-migration-pace 100", "...")
    site.expect("a", FILL, "100")


def add_shard(site, page, heading, names):
    (step,) = Section(page, heading).steps()
    with ThreadPoolExecutor(1) as other_terminal:
        added = other_terminal.submit(site.run, [dataclasses.replace(step, command=f"{step.command} | tee output")])
        await_fact(lambda: added.done() or site.execute(site.machines["a"], "grep Waiting output")[0] == 0, "it waits")
        if not added.done():
            start(site, names)
        added.result()


@pytest.mark.long
def test_shards(prepared):
    site = Site(prepared, "abcdefghi")
    site.follow(SHARDS, "Set up")
    start_cluster(site, "abcdef")
    add_shard(site, SHARDS, "Add a shard", "ghi")
    for heading in "Rebalance", "Remove a shard", "Back up":
        site.follow(SHARDS, heading)
    for name in "defghi":
        site.kill(name)
    site.follow(SHARDS, "Recover from a lost shard")
    site.expect("a", READ, "100")


@pytest.mark.full
def test_grow_to_shards(prepared):
    site = Site(prepared, "abcdef")
    site.expect("a", "hamok-init a.example b.example c.example", "...")
    start_cluster(site, "abc")
    site.expect("a", "hamok cli LPUSH jobs:low first second third", "(integer) 3")
    begin, repeat = Section(GROW, "Find what would break").sessions()
    site.run(begin)
    site.expect("a", "hamok cli -h a.example BRPOP jobs:high jobs:low 0", "...")
    site.run(repeat)
    site.follow(GROW, "Move the keys at once")
    for name in "abc":
        site.expect("a", f"hamok cli -h {name}.example CONFIG RESETSTAT", "OK")
    add_shard(site, GROW, "Add shards", "def")
    site.expect("a", "hamok cli -h e.example -n 1 BRPOP jobs:high jobs:low 0", '1) "jobs:low"\n2) "second"')
    site.follow(GROW, "Go back to one group")
    site.expect("a", READ, "100")
    site.expect("a", "hamok cli RENAME key:1 key:one", "OK")
