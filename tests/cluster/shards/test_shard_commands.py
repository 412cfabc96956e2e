"""The operator's commands for several shards with their errors, and what INFO, the metrics, the status page and the
server log show of them. Shard a has three nodes, and b and c have one each."""
import contextlib
import os
import re
import shutil
import signal
import subprocess

import pytest

from harness import build, nodes, shards, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.sentinels import fields
from harness.shards import do
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.no_sanitizers

ARGUMENTS = ["--cluster-enabled", "yes", "--raft-secret", shards.SECRET]
PRIVATE = "private"


@pytest.fixture
def groups():
    """a, b and c, which have met. The nodes of a have HTTP ports if the build allows it."""
    start = web.cluster if build.has_http() else nodes.Cluster
    with (start(build.SERVER, 3, ARGUMENTS) as first, nodes.Cluster(build.SERVER, 1, ARGUMENTS) as second,
          nodes.Cluster(build.SERVER, 1, ARGUMENTS) as third):
        a, b, c = map(shards.Group, (first, second, third))
        shards.meet(b, a)
        shards.meet(c, b)
        shards.await_agreement([a, b, c])
        yield a, b, c


def info(node, *command):
    return dict(line.split(":", 1) for line in do(node, *(command or ("INFO", "cluster"))).split() if ":" in line)


def expect_info(node, wanted, *command):
    await_fact(lambda: wanted.items() <= info(node, *command).items(), f"{wanted} in {info(node, *command)}")


def expect_error(reply, part):
    check(shards.is_error(reply) and part in reply, f"{reply!r} is an error with {part!r}")


def expect_logged(node, pattern):
    await_fact(lambda: re.search(pattern, node.log()), f"the log has {pattern!r}")


def shard_id(group):
    return group.do("CLUSTER", "MYSHARDID")


@contextlib.contextmanager
def stopped(node):
    suspend(node)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def ask_lagging_follower(group, change, *commands):
    """The commands are in the follower's sockets before it can learn of the change."""
    follower = nodes.follower(group)
    connections = [Connection(follower) for _ in commands]
    for connection in connections:
        connection.do("PING")
    with stopped(follower):
        change()
        for connection, command in zip(connections, commands):
            connection.send(*command.split())
    return [connection.read() for connection in connections]


@pytest.mark.smoke
@pytest.mark.cluster(arguments=ARGUMENTS)
def test_single_shard(cluster):
    node = nodes.follower(cluster)
    expect(info(node), {"cluster_enabled": "1"}, "INFO has no fields about shards")
    expect(do(node, "CLUSTER", "GETSLOTMIGRATIONS"), [], "no jobs")
    expect(do(node, "CLUSTER", "CANCELSLOTMIGRATIONS"), "-ERR No migrations ongoing", "nothing to cancel")
    for keyword in ("SLOTSRANGE", "SLOTSRANGE\0"):  # valkey-cli 9.1 sends the second
        expect_error(do(node, "CLUSTER", "MIGRATESLOTS", keyword, 0, 1, "NODE", "a" * 40), "Unknown node name")


@pytest.mark.long
def test_topology(groups):
    a, b, c = groups
    expect(shards.await_agreement([a, b, c]), [[(0, 16383)], [], []], "the first shard has all slots")
    expect(len({shard_id(group) for group in (a, b, c)}), 3, "shard ids differ")
    master = a.node_id()
    await_fact(lambda: len(b.do("CLUSTER", "REPLICAS", master)) == 2, "another shard's replicas")
    expect(b.do("CLUSTER", "COUNT-FAILURE-REPORTS", master), 0, "another shard's node is known")
    expect(len(a.do("CLUSTER", "LINKS")), 2, "LINKS lists the members")
    expect_info(b[0], {"cluster_state": "ok", "cluster_known_nodes": "5", "cluster_size": "1"}, "CLUSTER", "INFO")
    expect_info(b[0], {"cluster_shard_id": shard_id(b), "cluster_shard_state": "member", "cluster_shards": "3",
                       "cluster_slots_owned": "0"})
    expect(b.do("ROLE")[0], "master", "ROLE describes the node within its shard")
    expect_logged(b[0], f"This group is shard {shard_id(b)} of a sharded cluster")
    expect_logged(nodes.follower(a), f"Shard {shard_id(b)} at 127.0.0.1:{b[0].address[1]} is part of the cluster")
    redis_cli_is_content(b[0])


def redis_cli_is_content(node):
    done = subprocess.run(["redis-cli", "--cluster", "check", "%s:%d" % node.address,
                           "--cluster-search-multiple-owners"], capture_output=True, text=True, check=False,
                          timeout=PATIENCE_SECONDS)
    check(done.returncode == 0 and "All nodes agree" in done.stdout and "WARNING" not in done.stdout, done.stdout)


def test_refusals(groups):
    a, b, _ = groups
    client, target = Connection(nodes.follower(a)), b.node_id()
    for line, part in (
            ("CLUSTER MIGRATESLOTS SLOTSRANGE", "wrong number of arguments for 'cluster|migrateslots'"),
            (f"CLUSTER MIGRATESLOTS SLOTSRANGE 1 2 NODE {a.node_id()}", "can not be in this shard"),
            ("CLUSTER FORGET", "wrong number of arguments for 'cluster|forget'"),
            (f"CLUSTER FORGET {target} NOW", "syntax error"),
            (f"CLUSTER FORGET {a.node_id()}", "use RAFT REMOVE"),
            (f"CLUSTER FORGET {target} FORCE", "is reachable"),
            ("CLUSTER CANCELSLOTMIGRATIONS", "No migrations ongoing"),
            (f"CLUSTER SETSLOT 1 NODE {target}", "CLUSTER MIGRATESLOTS"),
            ("CLUSTER RESET", "CLUSTER FORGET"),
            ("RAFT SHARDS CANCEL", "use CLUSTER"),
            ("CONFIG SET cluster-enabled no", "shard")):
        expect_error(client.ask(line), part)
    expect_error(shards.start_migration(b, a, (1, 2)), "Slots are not served by this node.")
    expect_error(b.do("CLUSTER", "FORGET", a.node_id()), "owns slots")

    client.do("MULTI")
    for line in (f"MIGRATESLOTS SLOTSRANGE 1 2 NODE {target}", "CANCELSLOTMIGRATIONS", f"FORGET {target}",
                 "GETSLOTMIGRATIONS"):
        client.ask(f"CLUSTER {line}")
    *errors, jobs = client.do("EXEC")
    expect([error.endswith("is not allowed in a transaction") for error in errors], [True] * 3, f"{errors}")
    expect(jobs, [], "nothing has started")


def permissions(a, b):
    a.do("ACL", "SETUSER", "operator", "on", "nopass", "+cluster")
    a.do("ACL", "SETUSER", "app", "on", "nopass", "+@all", "-@admin")
    client, target = Connection(nodes.follower(a)), b.node_id()
    client.ask("AUTH app x")
    for line in (f"MIGRATESLOTS SLOTSRANGE 0 0 NODE {target}", "GETSLOTMIGRATIONS", "CANCELSLOTMIGRATIONS",
                 f"FORGET {target}"):
        expect_error(client.ask(f"CLUSTER {line}"), "NOPERM")
    client.ask("AUTH operator x")
    expect_error(client.ask("RAFT STATUS"), "NOPERM")
    expect(client.ask(f"CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE {target}"), "+OK", "+cluster is enough")
    expect(shards.await_jobs(a)[0]["state"], "success", "the job of that user")


def migration(a, b):
    key, target = shards.tag_in(100) + PRIVATE, b.node_id()
    a.do("SET", key, "value")
    jobs, slots = ask_lagging_follower(a, lambda: shards.migrate(a, b, (200, 299), (100, 100)),
                                       "CLUSTER GETSLOTMIGRATIONS", "CLUSTER SLOTS")
    wanted = {"operation": "EXPORT", "slot_ranges": "100-100 200-299", "target_node": target, "state": "success",
              "message": "", "moved_slots": 101, "moved_keys": 1}
    check(wanted.items() <= fields(jobs[0]).items(), f"a lagging follower lists the newest job: {jobs[0]}")
    expect([(first, last, master[2] == target) for first, last, master, *_ in slots],
           [(0, 0, True), (1, 99, False), (100, 100, True), (101, 199, False), (200, 299, True), (300, 16383, False)],
           "and the new owners")
    expect(b.jobs(), [], "only the source lists a job")
    expect([group.do("CLUSTER", "COUNTKEYSINSLOT", 100) for group in (a, b)], [0, 1], "COUNTKEYSINSLOT")
    expect([group.do("CLUSTER", "GETKEYSINSLOT", 100, 9) for group in (a, b)], [[], [key]], "GETKEYSINSLOT")
    expect_info(a[0], {"cluster_slots_owned": "16282", "cluster_slots_exported": "102", "cluster_keys_exported": "1",
                       "cluster_slots_frozen": "0", "cluster_slots_unconfirmed": "0", "cluster_unconfirmed_ms": "0"})
    expect_info(b[0], {"cluster_slots_imported": "102", "cluster_keys_imported": "1", "cluster_slots_arriving": "0",
                       "cluster_staged_bytes": "0"})
    check(int(info(a[0])["cluster_bytes_exported"]) > 0 < int(info(b[0])["cluster_bytes_imported"]), "bytes")
    name = fields(jobs[0])["name"]
    expect_logged(a[0], rf"Slot migration {name} started: 101 slots to shard {shard_id(b)} \(100-100 200-299\)")
    expect_logged(a[0], f"Slot migration {name} finished: 101 slots and 1 keys")


def addresses(a, b):
    node, key, port = a.leader(), shards.tag_in(100), b[0].address[1]
    expect(do(node, "GET", key), f"-MOVED 100 127.0.0.1:{port}", "MOVED")
    do(node, "CONFIG", "SET", "cluster-preferred-endpoint-type", "hostname")
    expect(do(node, "GET", key), f"-MOVED 100 127.0.0.1:{port}", "MOVED to a node without a hostname")
    b.do("CONFIG", "SET", "cluster-announce-hostname", "b.example")
    for endpoint, host in (("hostname", "b.example"), ("unknown-endpoint", ""), ("ip", "127.0.0.1")):
        do(node, "CONFIG", "SET", "cluster-preferred-endpoint-type", endpoint)
        await_fact(lambda host=host: do(node, "GET", key) == f"-MOVED 100 {host}:{port}", f"MOVED by {endpoint}")


def expect_failure(source, target, slot, part):
    expect(shards.start_migration(source, target, (slot, slot)), "+OK", "MIGRATESLOTS")
    job = shards.await_jobs(source)[0]
    check(job["state"] == "failed" and part in job["message"] and job["moved_slots"] == 0, f"{part}: {job}")
    expect_logged(source[0], f"Slot migration {job['name']} failed after 0 of 1 slots: .*{part}")


def failed_jobs(a, c):
    key = shards.tag_in(500) + PRIVATE
    a.do("SET", key, "x" * 100000)
    expect(a.do("CONFIG", "SET", "cluster-migration-max-slot-size", "50kb"), "+OK", "the limit")
    expect_failure(a, c, 500, "cluster-migration-max-slot-size")
    a.do("CONFIG", "SET", "cluster-migration-max-slot-size", "64mb")
    c.do("CONFIG", "SET", "maxmemory", 1)
    expect_failure(a, c, 500, "memory")
    c.do("CONFIG", "SET", "maxmemory", 0)
    expect((a.do("APPEND", key, "y"), c.do("DBSIZE")), (100001, 0), "the key has stayed, and is writable")
    figures = info(a.leader())
    check(int(figures["cluster_migration_last_failure_time"]) > 0, "the time of the failure")
    check(int(figures["cluster_migration_aborted_steps"]) > 0, "aborted steps are counted")
    web.await_finding(a.leader(), "migration-failed", "degraded")
    await_fact(lambda: "hamok_slot_migration_failure_timestamp_seconds" in web.metrics(a[0]), "its metric")
    text = web.get(a[0], "/metrics").text
    expect(set(re.findall(r"^# TYPE (hamok_s(?:hard|lot)\w+)", text, re.M)) - set(re.findall(r"^\w+", text, re.M)),
           set(), "metrics without a sample")
    check(PRIVATE not in text + web.get(a[0], "/status.json").text, "no key is shown over HTTP")
    shards.migrate(a, c, (500, 500))


def unreachable_target(a, b, c):
    """While c is stopped, jobs stay open."""
    target, other, name, node = c.node_id(), b.node_id(), shard_id(c), a.leader()
    client = Connection(nodes.follower(a))
    with stopped(c[0]):
        expect(client.ask(f"CLUSTER MIGRATESLOTS SLOTSRANGE 1000 1099 NODE {target} SLOTSRANGE 1100 1100 NODE {other}"),
               "+OK", "two jobs")
        expect(client.ask(f"CLUSTER MIGRATESLOTS SLOTSRANGE 1 1 NODE {other} SLOTSRANGE 1099 1200 NODE {other}"),
               "-ERR I am already migrating slot 1099.", "an overlap starts no job")
        expect_info(node, {"cluster_migrations_open": "2", "cluster_migration_pending_slots": "101"})
        expect_info(node, {"cluster_shards_unreachable": "1", "cluster_slots_unavailable": "1"})
        expect_info(node, {"cluster_state": "fail", "cluster_slots_fail": "1"}, "CLUSTER", "INFO")
        do(node, "CONFIG", "SET", "cluster-require-full-coverage", "no")
        expect_info(node, {"cluster_state": "ok", "cluster_slots_fail": "1"}, "CLUSTER", "INFO")
        check(re.search(rf"{target} \S+ master,fail .* disconnected 500\n", do(node, "CLUSTER", "NODES")), "NODES")
        await_fact(lambda: web.metrics(node).get(f'hamok_shard_up{{peer_shard="{name}"}}') == 0, "its metric")
        web.await_finding(node, "slots-unreachable", "some-keys", text="owner of 1 of")
        status = web.status(node)
        expect(sorted((shard["slots"], shard["condition"]) for shard in status["shards"]),
               [(1, "unreachable"), (102, "up"), (16281, "up")], "the page's shards")
        expect([job["slots"] for job in status["migrations"][:2]], [1, 100], "the page's jobs")
        expect_logged(node, f"Shard {name} is unreachable: it owns 1 slots")
        expect(client.ask("CLUSTER CANCELSLOTMIGRATIONS"), "+OK", "cancel")
        expect([job["state"] for job in a.jobs()[:3]], ["cancelled", "cancelled", "success"], "both have ended")
        expect(a.do("SET", shards.tag_in(1000), 1), "+OK", "the slots are writable")
    expect_logged(node, "was cancelled after 0 of 100 slots")
    expect_logged(node, f"Shard {name} is reachable again")


def backup_is_one_shard(b):
    expect(b.do("SAVE"), "+OK", "SAVE")
    restored = nodes.Cluster(build.SERVER, 1)
    os.mkdir(restored.nodes[0].directory)
    shutil.copy(os.path.join(b[0].directory, "dump.rdb"), restored.nodes[0].directory)
    with restored as (node,):
        expect(list(shards.slot_map(node).values()), [[(0, 16383)]], "a restored shard owns all slots")
        expect((info(node), do(node, "DBSIZE")), ({"cluster_enabled": "1"}, 1), "it has met nobody")


def forget(a, b, c):
    lost, lost_id, name = c.node_id(), shard_id(c), shard_id(b)
    c[0].kill()
    shards.migrate(b, a, (0, 0), (100, 100), (200, 299))
    (listed,) = ask_lagging_follower(a, lambda: expect(a.do("CLUSTER", "FORGET", b.node_id()), "+OK", "FORGET"),
                                     "CLUSTER SHARDS")
    expect(len(listed), 2, "a lagging follower no longer lists it")
    expect(a.do("CLUSTER", "FORGET", b.node_id()), "+OK", "FORGET can be repeated")
    expect_error(shards.start_migration(a, b, (1, 1)), "forgotten")
    expect_info(b[0], {"cluster_shard_state": "forgotten"})
    expect_info(b[0], {"cluster_state": "fail"}, "CLUSTER", "INFO")
    expect_logged(a[0], f"Shard {name} was removed with CLUSTER FORGET")
    expect_logged(b[0], "This shard was removed from the cluster")

    expect_error(a.do("CLUSTER", "FORGET", lost), "owns slots")
    await_fact(lambda: do(nodes.follower(a), "CLUSTER", "FORGET", lost, "force") == "+OK", "FORCE")
    expect(shards.await_agreement([a]), [[(0, 16383)]], "the lost slot is taken over")
    expect(a.do("CLUSTER", "COUNTKEYSINSLOT", 500), 0, "empty")
    expect_logged(a[0], f"Shard {lost_id} was removed")
    redis_cli_is_content(a[0])
    expect(a.do("CONFIG", "SET", "cluster-enabled", "no"), "+OK", "the last shard may leave cluster mode")
    expect_info(a[0], {"cluster_enabled": "0"})


@pytest.mark.long
@pytest.mark.http
def test_migrations_and_removal(groups):
    a, b, c = groups
    permissions(a, b)
    migration(a, b)
    addresses(a, b)
    failed_jobs(a, c)
    unreachable_target(a, b, c)
    backup_is_one_shard(b)
    forget(a, b, c)
    check(nodes.equal_states(a), "equal states")
