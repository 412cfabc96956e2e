"""The status page in headless Chromium: healthy, a node down, no quorum, offline, loading, stalled disks,
a catch-up, a full node, a witness, shards, and hostile text.

HAMOK_CHROMIUM names the browser if it is not in PATH. If HAMOK_SCREENSHOTS names a directory, the cases save
screenshots of each state there: wide and narrow, light and dark."""
import os
import pathlib
import re

import pytest

from harness import build, hanging, memory_limits, nodes, shards, slow_link, web
from harness.browser import Browser
from harness.checks import check, expect
from harness.connection import Connection
from harness.programs import find_or_skip
from harness.waits import await_fact

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, pytest.mark.http]

FAULTY_DISK = build.preload("faulty_disk")
VIEWS = [(1200, "light"), (1200, "dark"), (360, "light"), (360, "dark")]
MARKUP = "<img/src=x/onerror=alert(1)><b>\"'\\&amp;"


class Page:
    def __init__(self, browser, directory):
        self.browser, self.directory = browser, directory

    def await_text(self, selector, pattern):
        await_fact(lambda: re.search(pattern, self.browser.text(selector), re.S), f"{selector} matches {pattern!r}")

    def check_views(self, state):
        backgrounds = set()
        for width, scheme in VIEWS:
            self.browser.emulate(width, scheme)
            expect(self.browser.evaluate("document.documentElement.scrollWidth"), width, f"{state}: the page's width")
            backgrounds.add(self.browser.evaluate("getComputedStyle(document.body).backgroundColor"))
            if self.directory:
                pathlib.Path(self.directory, f"{state}-{width}-{scheme}.png").write_bytes(self.browser.screenshot())
        expect(len(backgrounds), 2, f"{state}: color schemes")
        check(not re.search("NaN|undefined|null|Infinity", self.browser.text("body")), f"{state}: all values are set")


@pytest.fixture
def page():
    with Browser(find_or_skip("chromium")) as browser:
        yield Page(browser, os.environ.get("HAMOK_SCREENSHOTS"))


def healthy(page, node):
    page.await_text("#health", "Healthy.*any 1 may fail")
    page.await_text("#members", r"(Up.*\d+\.\d+\.\d+.*){3}")
    expect(sorted(re.findall("Leader|Follower", page.browser.text("#members"))),
           ["Follower", "Follower", "Leader"], "roles")
    client = Connection(node)
    await_fact(lambda: client.ask("INCR counter")
               and re.search(r"Write p99\s+[\d.]+ .?s", page.browser.text("#charts")),
               "the latency chart shows the writes")
    page.await_text("#figures", r"Keys\s+1\s.*Last save\s+–")
    page.await_text("#members", r"(\d MiB of [\d.]+ .iB.*){3}")
    check(page.browser.evaluate("byId('command').hidden"), "no command is advised")
    expect(client.ask("SAVE"), "+OK", "SAVE")
    page.await_text("#figures", r"Last save\s+\d+ s ago")
    page.check_views("healthy")


def slow_and_blocked(page, node):
    client, waiter = Connection(node), Connection(node)
    expect(client.do("CONFIG", "SET", "slowlog-log-slower-than", 0), "+OK", "every command is slow")
    client.do("CLIENT", "SETNAME", "secret-client")
    client.do("EVAL", "for i = 1, 3e6 do end return 'secret-script'", 1, "secret-key", "secret-argument")
    waiter.send("BLPOP", "secret-queue", 0)
    page.await_text("#blocked", "^1 blocked")
    page.await_text("#slow-commands", r"EVAL\s+[\d.]+ m?s\s+1\s+\d+ s ago")
    commands = web.status(node)["slow_commands"]
    check(len(commands) > 1, "several commands are listed")
    expect(commands, sorted(commands, key=lambda command: -command["longest_us"]), "the slowest come first")
    check("secret" not in str(web.status(node)), "no key, argument or client name is published")
    page.check_views("slow-commands")
    client.do("CONFIG", "SET", "slowlog-log-slower-than", -1)
    client.do("SLOWLOG", "RESET")
    waiter.close()
    page.await_text("#blocked", "^0 blocked")
    await_fact(lambda: page.browser.evaluate("byId('slow').hidden"), "an empty slow log is not shown")


def failures(page, members, node):
    leader = nodes.leader(members)
    leader.kill()
    page.await_text("#health", f"Degraded.*one more failure stops it: {web.name(leader)} is down.*Start")
    page.await_text("#command", f"^To replace a lost machine: hamok add NEW --replace {web.name(leader)}$")
    page.await_text("#members", "Unreachable((?!Node).)*unknown")
    page.await_text("#elections", "elected in term.*elected in term")
    page.check_views("node-down")
    next(other for other in members if other not in (leader, node)).kill()
    page.await_text("#health", "Critical.*no quorum, because .* are down.*Start the missing nodes")
    page.check_views("no-quorum")
    node.kill()
    page.await_text("#health", "not responding")
    page.check_views("offline")


def test_healthy_and_failing(page):
    with web.cluster(build.SERVER, 3) as members:
        node = nodes.follower(members)
        page.browser.open(node)
        healthy(page, node)
        slow_and_blocked(page, node)
        failures(page, members, node)
    check_console(page.browser)


def test_loading(page):
    with web.cluster(build.SERVER, 1, ["--raft-snapshot-log-min", "1gb"]) as (node,):
        client = Connection(node)
        for number in range(200):
            client.do("SET", number, "x" * 1_000_000)
        node.kill()
        slow = pathlib.Path(node.directory + ".slow")
        slow.touch()
        node.command = ["env", f"LD_PRELOAD={FAULTY_DISK}", f"HAMOK_FAULTY_DISK={node.directory}", *node.command]
        node.start()
        await_fact(lambda: web.status(node), "the node responds while it loads")
        expect([web.get(node, path).status for path in ("/livez", "/readyz")], [200, 503], "probes while loading")
        page.browser.open(node)
        page.await_text("#health", r"Starting.*loading its data.*[1-9]\d* % ")
        web.await_finding(node, "loading", "stopped")
        page.check_views("loading")
        slow.unlink()
        page.await_text("#health", "Healthy.*single node")
    check_console(page.browser)


def test_stalled_disks(page):
    with hanging.cluster(build.SERVER, FAULTY_DISK, 3) as members:
        leader = nodes.leader(members)
        hung, other = (node for node in members if node is not leader)
        page.browser.open(other)
        page.await_text("#members", "(OK.*){3}")
        hanging.hang(hung)
        nodes.await_ok(leader, "SET a 1")
        page.await_text("#health", "Degraded.*one more failure stops it.*a disk that does not respond")
        page.await_text("#members", r"Failed.*Stalled for \d")
        page.check_views("stalled-member")
        page.browser.open(hung)
        page.await_text("#health", "Critical.*a disk that does not respond")
        page.check_views("stalled-self")
        other.kill()
        page.browser.open(leader)
        page.await_text("#health", "Critical.*no quorum")
        page.await_text("#advice", "Start the missing nodes.*or their disks")
        page.check_views("stalled-quorum")
    check_console(page.browser)


def test_catching_up(page):
    with web.cluster(build.SERVER, 3, slow_link.ARGUMENTS) as members:
        slow_link.fill(members, 24)
        leader, lost = nodes.leader(members), nodes.follower(members)
        check(isinstance(leader.do("RAFT", "SNAPSHOT"), int), "the leader's snapshot has all data")
        follower = next(node for node in members if node not in (leader, lost))
        lost_id = Connection(lost).info("raft_node_id")
        lost.kill()
        new = slow_link.add_node(members, 400_000)
        new.http_port = nodes.free_port([])
        new.command += ["--http-port", str(new.http_port)]
        operator = Connection(leader)
        operator.send("RAFT", "ADD", new.announced, "REPLACE", lost_id)
        new.start()
        expect(operator.read(), 4, "RAFT ADD")
        replacing = f"{web.name(lost)} is down, and {new.announced} is catching up to replace it"
        progress = r"Node \S+: receiving the snapshot · \d+ % · [\d.]+ .iB of 24 MiB · about \d+ (s|min) left"
        for name, node, summary in (("leader", leader, replacing), ("follower", follower, replacing),
                                    ("receiver", new, "is catching up")):
            page.browser.open(node)
            page.await_text("#health", f"{summary}.*restart no node meanwhile.*{progress}")
            page.check_views(f"catch-up-{name}")
        web.await_finding(leader, "being-replaced", "at-risk")
        new.link.rate = 1e9
        page.await_text("#health", "Healthy")
        expect(page.browser.text("#catch-ups"), "", "the progress is gone")
    check_console(page.browser)


def test_full_node(page):
    cluster = web.cluster(build.SERVER, 3, [*nodes.CALM, "--memory-limit", "256mb"])
    small = cluster.nodes[2]
    small.command += ["--memory-limit", "48mb"]
    with cluster as members:
        page.browser.open(members[0])
        memory_limits.exhaust(Connection(members[0]), "queue")
        page.await_text("#health", f"Critical.*{web.name(small)} is full.*--replace {web.name(small)}")
        page.await_text(".memory-full", r"^[\d.]+ MiB of 48 MiB · full$")
        page.check_views("full-node")
    check_console(page.browser)


def test_hostile_text(page):
    """A host is the only text from users. The C library rejects this one without a DNS query. A forged status then
    puts markup into all other texts."""
    with web.cluster(build.SERVER, 1) as (node,):
        expect(Connection(node).do("REPLICAOF", MARKUP, 1), "+OK", "REPLICAOF")
        page.browser.open(node)
        page.await_text("#links", re.escape(MARKUP))
        page.await_text("#health", "not in sync with Redis.*the link is down")
        page.check_views("markup")
        page.browser.evaluate(f"""{{
            const status = structuredClone(latest), text = {MARKUP!r};
            Object.assign(status.health, {{summary: text, advice: text, manual: text, command: text,
                                           command_purpose: text}});
            status.health.findings.push({{severity: text, text, advice: text, manual: text, command: text,
                                          command_purpose: text}});
            Object.assign(status.node, {{version: text, role: text}});
            status.members.push({{id: 2, host: text, port: 1, http_port: 1, role: text, version: text,
                                  condition: "up"}});
            status.elections[0].cause = text;
            window.fetch = async () => new Response(JSON.stringify(status));
        }}""")
        for selector in ("#summary", "#advice", "#command", "#findings", "#identity", "#members", "#elections"):
            page.await_text(selector, re.escape(MARKUP))
        expect(page.browser.evaluate("document.querySelectorAll('img, #members a').length"), 0, "injected elements")
        expect(page.browser.evaluate("try { document.body.innerHTML = '<b>' } catch (error) { error.name }"),
               "TypeError", "the policy forbids parsing markup")


def test_with_witness(page):
    with web.cluster(build.SERVER, 3, witnesses=1) as (first, second, witness):
        page.browser.open(witness)
        page.await_text("#health", "Healthy.*any 1 may fail.*This node is a witness")
        page.await_text("#identity", r"^Node \d · witness")
        expect(sorted(re.findall("Leader|Follower|Witness", page.browser.text("#members"))),
               ["Follower", "Leader", "Witness"], "roles")
        check(isinstance(Connection(witness).ask("RAFT SNAPSHOT"), int), "the witness fetches a snapshot")
        page.await_text("#figures", r"Snapshot index\s+\d+.*Scrubs.*Snapshots fetched\s+1\s")
        check(not re.search("Keys|Throughput", page.browser.text("#details")), "a witness shows no figures of data")
        page.check_views("witness")
        first.kill()
        page.browser.open(second)
        page.await_text("#health", r"Degraded.*only \S+ has the data loaded.*no write would be lost")
        check("is a witness" not in page.browser.text("#health"), "a data node has no note")
        page.check_views("one-data-node")
    check_console(page.browser)


def test_with_shards(page):
    arguments = ["--cluster-enabled", "yes", "--raft-secret", shards.SECRET, "--maxmemory", "1gb"]
    with (web.cluster(build.SERVER, 3, arguments) as first, nodes.Cluster(build.SERVER, 3, arguments) as second,
          nodes.Cluster(build.SERVER, 1, arguments) as third):
        a, b, c = groups = [shards.Group(members) for members in (first, second, third)]
        for group in (b, c):
            shards.meet(group, a)
        shards.await_agreement(groups)
        await_fact(lambda: a.do("CLUSTER", "REBALANCE") == "+OK", "CLUSTER REBALANCE")
        page.browser.open(nodes.follower(a))
        page.await_text("#cluster", r"Rebalance\s+Done.*Last backup\s+none")
        with shards.Client(a) as client:
            for number in range(300):
                client.do("SET", number, "x" * 10000)
        backup = shards.fields(a.do("CLUSTER", "BACKUP"))
        page.await_text("#cluster", rf"Last backup\s+{backup['id']}")
        page.await_text("#shards", r"(Up.*\d of \d up.*33 %.*iB\s+[\d.]+ MiB of 1 GiB.*){3}")
        page.check_views("shards")
        nodes.follower(b).kill()
        target = c.node_id()
        c[0].kill()
        (slots, *_), = (ranges for ports, ranges in shards.slot_map(b.leader()).items() if b[0].address[1] in ports)
        expect(b.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *slots, "NODE", target), "+OK", "a job of another shard")
        page.await_text("#shards", r"Degraded\s+2 of 3 up.*To \w{8} · 0 %")
        page.await_text("#shards", "Unreachable.*last known figures")
        page.check_views("shard-down")
    check_console(page.browser)


def check_console(browser):
    expect(browser.events_of("Runtime.exceptionThrown"), [], "exceptions")
    expect([event["entry"]["text"] for event in browser.events_of("Log.entryAdded")
            if event["entry"]["source"] != "network"], [], "policy violations and warnings")
    urls = {event["request"]["url"] for event in browser.events_of("Network.requestWillBeSent")}
    expect({re.sub(r":\d+", "", url) for url in urls if not url.startswith("data:")},
           {"http://127.0.0.1/", "http://127.0.0.1/status.json"}, "requests")
