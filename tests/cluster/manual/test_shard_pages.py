"""Runs the manual's examples for several shards."""
import concurrent.futures
import contextlib
import dataclasses
import os
import re
import threading

import pytest

from harness import admin, build
from harness.checks import check
from harness.connection import Connection
from harness.example_shell import background_clusters
from harness.examples import Section, parse_session

SHARDS = "docs/operate/shards.md"
GROW = "docs/start/grow-to-shards.md"
ALL_KEYS = """$ for i in $(seq 100); do echo "GET key:$i"; done | hamok cli | grep -c -x '[0-9][0-9]*'\n100\n"""
EVEN_SLOTS = "$ hamok cli INFO cluster | grep -c 'slots=546[12],'\n3\n"
# What the test checks after a section, in addition to the page's own output.
CHECKS = {
    (SHARDS, "Set up"): """$ redis-cli -p 7001 GET key:3
(error) MOVED 14915 127.0.0.1:7005
$ redis-cli -p 9001 GET key:3
"3"
""",
    (SHARDS, "Rebalance"): EVEN_SLOTS,
    (SHARDS, "Restore it from its backup"): ALL_KEYS,
    (SHARDS, "Restore all shards"): ALL_KEYS + "$ hamok cli -p 7002 CONFIG SET maxmemory-policy allkeys-lru\nOK\n",
    (GROW, "Turn cluster mode on"): '$ hamok cli -p 7002 MGET key:1 key:2\n1) "1"\n2) "2"\n',
    (GROW, "Rebalance"): EVEN_SLOTS + """$ for i in 1 2 3; do hamok cli -p 7002 GET key:$i; done
"1"
"2"
"3"
$ hamok cli -p 7002 -n 1 LRANGE jobs:low 0 -1
1) "third"
""",
    (GROW, "Go back to one group"): "$ hamok cli -p 7003 RENAME key:1 key:one\nOK\n",
}


def steps_of(page, *headings):
    return [step for heading in headings
            for step in Section(page, heading).steps() + parse_session(CHECKS.get((page, heading), ""))]


def shard_runbooks(first_heading):
    """The steps from this heading to the end of the page."""
    headings = re.findall(r"^##+ (.*)", (build.ROOT / SHARDS).read_text(encoding="utf-8"), re.M)
    return steps_of(SHARDS, *(heading for heading in headings[headings.index(first_heading):]
                              if "```console" in Section(SHARDS, heading).text))


@contextlib.contextmanager
def terminal(shell, port_count):
    """Like background_clusters(), with the program hamok and with exports that last."""
    shell.environment["PATH"] = f"{os.path.dirname(admin.PROGRAM)}:{shell.environment['PATH']}"
    with background_clusters(shell, port_count) as (run, with_free_ports):
        def run_steps(steps):
            for step in steps:
                if exported := re.fullmatch(r"export (\w+)=(.*)", step.command):
                    shell.environment[exported[1]] = with_free_ports(exported[2])
                else:
                    run(step)

        yield run_steps, with_free_ports


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_shards(shell):
    with terminal(shell, 10) as (run, _):
        run(shard_runbooks("Set up"))


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_shards_on_standalone_ports(shell):
    """The runbooks after "Grow to shards", with no port for cluster clients on any node."""
    def guide(*headings):
        return steps_of(GROW, *headings)

    steps = [*guide("Start with one group", "Move the keys at once")[:-1],
             *guide("Make the port a standalone port"), guide("Turn cluster mode on")[0], *guide("Add shards")[:2],
             *shard_runbooks("Add a shard")]
    with terminal(shell, 10) as (run, _):
        for step in steps:
            command = step.command.replace("-- --cluster-enabled", "-- --port-mode standalone --cluster-enabled")
            run([dataclasses.replace(step, command=command)])


@contextlib.contextmanager
def application(address):
    """A producer and a worker with a queue in database 1, and counters in database 0. None may get an error."""
    is_stopped = threading.Event()

    def produce():
        sent = 0
        with Connection(address) as counters, Connection(address) as queue:
            assert queue.do("SELECT", 1) == "+OK"
            while not is_stopped.wait(0.002):
                reply = counters.do("INCR", f"counter:{sent % 50}")
                assert reply == sent // 50 + 1, reply
                replies = [queue.ask(line) for line in ("MULTI", f"LPUSH app:low {sent}", "INCR app:sent", "EXEC")]
                sent += 1
                assert replies[-1][1] == sent, replies
        return [str(job) for job in range(sent)]

    def work():
        with Connection(address) as queue:
            assert queue.do("SELECT", 1) == "+OK"
            return [reply[1] for reply in iter(lambda: queue.do("BRPOP", "app:high", "app:low", 0), ["app:low", "end"])]

    with concurrent.futures.ThreadPoolExecutor() as threads:
        sent, done = threads.submit(produce), threads.submit(work)
        try:
            yield
        finally:
            is_stopped.set()
            concurrent.futures.wait([sent])
            with Connection(address) as queue:  # The worker must also end if the producer has failed.
                queue.do("SELECT", 1)
                queue.do("LPUSH", "app:low", "end")
        check(sent.result() and sent.result() == done.result(), "each job is done once, and in order")


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_grow_to_shards(shell):
    with terminal(shell, 9) as (run, with_free_ports):
        run(steps_of(GROW, "Start with one group", "Find what would break", "Move the keys at once"))
        with application(("127.0.0.1", int(with_free_ports("7002")))):
            run(steps_of(GROW, "Make the port a standalone port", "Turn cluster mode on", "Add shards", "Rebalance",
                         "Go back to one group"))


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_restart_shards(shell):
    """A restart keeps the keys, and does not undo a migration."""
    session = """$ scripts/run start --shards 3 --nodes 1 -- --requirepass secret
...
Shard 3: 127.0.0.1:7003
...
$ for port in 7001 7002 7003; do cli -p $port CLUSTER NODES | grep myself | cut -d ' ' -f 9-; done
0-5460
5461-10921
10922-16383
$ for key in a b c; do cli -c -p 7001 SET $key $key; done | grep -c OK
3
$ cli -p 7003 CLUSTER MIGRATESLOTS SLOTSRANGE 15000 16383 NODE "$(cli -p 7001 CLUSTER MYID)"
OK
$ cli -p 7003 CLUSTER GETSLOTMIGRATIONS | grep success
success
$ scripts/run stop
$ scripts/run start --shards 2 2>&1 | grep -o 'was created with --shards 3;'
was created with --shards 3;
$ scripts/run start --witness 2>&1 | grep -o 'was created without --witness;'
was created without --witness;
$ scripts/run start | grep -c Moving || true
0
$ for port in 7001 7002 7003; do cli -p $port DBSIZE; done
(integer) 2
(integer) 1
(integer) 0
$ REDIS_CLI=cli scripts/rebalance 127.0.0.1:7001 127.0.0.1:7002 || echo $?
rebalance: the cluster also has the shard of 127.0.0.1:7003: list it, or add --remove-others
1
$ REDIS_CLI=cli scripts/rebalance 127.0.0.1:7001 127.0.0.1:7001 || echo $?
rebalance: 127.0.0.1:7001 and 127.0.0.1:7001 are in the same group: list one node of each
1
$ cli -p 7003 CONFIG SET maxmemory 1
OK
$ REDIS_CLI=cli scripts/rebalance --skip-checks 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003 || echo $?
Moving 1384 slots from 127.0.0.1:7001 to 127.0.0.1:7003
rebalance: the migration did not finish: the target would exceed 90% of its maxmemory
1
$ cli -p 7001 GET a
"a"
"""
    cli = shell.directory / "bin/cli"
    cli.write_text('#!/bin/sh\nREDISCLI_AUTH=secret exec redis-cli "$@"\n')
    cli.chmod(0o755)
    with background_clusters(shell, 3) as (run, _):
        for step in parse_session(session):
            run(step)


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_shards_with_witnesses(shell):
    session = """$ scripts/run start --shards 2 --witness
...
Shard 1: 127.0.0.1:7001, 127.0.0.1:7002, 127.0.0.1:7003 (witness)
...
$ for key in a b; do redis-cli -c -p 7002 SET $key $key; done | grep -c OK
2
$ redis-cli -p 7001 CLUSTER INFO | grep known_nodes
cluster_known_nodes:4
$ scripts/rebalance 127.0.0.1:7001 127.0.0.1:7006 2>&1 | grep -c witness
1
$ scripts/rebalance --remove-others 127.0.0.1:7001
...
The slots are spread evenly over 1 shard
$ redis-cli -p 7002 DBSIZE
(integer) 2
"""
    with background_clusters(shell, 6) as (run, _):
        for step in parse_session(session):
            run(step)
