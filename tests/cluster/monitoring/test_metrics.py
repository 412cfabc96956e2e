"""/metrics agrees with INFO and shows no user data. Its reference page is current, and the alert rules and the
dashboard name only metrics that exist.

With HAMOK_WRITE=yes, test_reference_page updates docs/reference/metrics.md."""
import json
import os
import re
import socket
import textwrap

import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.replicas import Stream
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

MONITORING = build.ROOT / "scripts/monitoring"
PAGE = build.ROOT / "docs/reference/metrics.md"
PRIVATE = "private"
REPLICA_SERIES_MAX = 32

# Metrics that have no sample on a leader without TLS, history or a source.
CONDITIONAL = {"redis_master_link_up", "redis_master_sync_in_progress", "redis_master_last_io_seconds_ago",
               "hamok_restorable_since_seconds", "hamok_certificate_expiry_timestamp_seconds"}
# These need several shards. test_shard_commands.py checks their samples.
OF_SHARDS = ("hamok_shard", "hamok_slot")
# test_shard_overview.py checks these.
OF_SHARDS += ("hamok_cluster_",)
# test_catch_up.py checks these.
CONDITIONAL |= {f"hamok_catch_up_{name}" for name in ("done_bytes", "size_bytes", "remaining_seconds")}
# test_witness_discovery.py checks these.
CONDITIONAL |= {f"hamok_witness_{name}" for name in ("scanned_index", "wanted_index", "replaces_files",
                                                     "disagreement_index", "scrubs_total", "scrub_errors_total")}
# Fields of CLUSTER INFO, which have samples in cluster mode.
OF_CLUSTER_INFO = ("state", "slots_assigned", "slots_ok", "slots_fail", "slots_pfail", "known_nodes", "size",
                   "current_epoch", "my_epoch")
CONDITIONAL |= {f"redis_cluster_{name}" for name in OF_CLUSTER_INFO}


@pytest.fixture
def members():
    with web.cluster(build.SERVER, 3) as members:
        await_fact(lambda: all(web.metrics(node).get("hamok_ready") for node in members), "all nodes are ready")
        yield members


@pytest.fixture
def text(members):
    return web.get(nodes.leader(members), "/metrics").text


def families(text):
    """(name, type, help) of each metric."""
    return [(name, kind, help_text) for name, help_text, kind
            in re.findall(r"^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$", text, re.M)]


def series_names(text):
    return {name + suffix for name, kind, _ in families(text)
            for suffix in (("_bucket", "_sum", "_count") if kind == "histogram" else ("",))}


def values_follow_commands(members):
    node = nodes.follower(members)
    client = Connection(node)
    before = web.metrics(node)["hamok_write_duration_seconds_count"]
    for command in ["SET a 1", "SET b 2 EX 1000", "SELECT 3", "SET c 3", "GET c", "GET d", "LPUSH c x", "GET",
                    "CONFIG SET maxmemory 1gb"]:
        client.ask(command)
    expected = {
        'redis_db_keys{db="db0"}': 2, 'redis_db_keys_expiring{db="db0"}': 1, 'redis_db_keys{db="db3"}': 1,
        'redis_commands_total{cmd="set"}': 3, 'redis_commands_total{cmd="config|set"}': 1,
        'redis_commands_failed_calls_total{cmd="lpush"}': 1, 'redis_commands_rejected_calls_total{cmd="get"}': 1,
        'redis_errors_total{err="WRONGTYPE"}': 1, "redis_memory_max_bytes": 2 ** 30, "redis_master_link_up": 1,
        "redis_keyspace_hits_total": int(client.info("keyspace_hits")), "redis_rdb_last_bgsave_status": 1,
        'hamok_state{state="up"}': 1, "hamok_members": 3, "hamok_has_leader": 1, "hamok_ready": 1,
    }
    await_fact(lambda: expected.items() <= web.metrics(node).items(), f"the metrics include {expected}")
    figures = web.metrics(node)
    microseconds = int(re.search(r"usec=(\d+)", client.info("cmdstat_set"))[1])
    expect(round(figures['redis_commands_duration_seconds_total{cmd="set"}'] * 1e6), microseconds, "seconds")
    check(figures["hamok_write_duration_seconds_count"] >= before + 4, "writes are timed")
    check(0 < figures["hamok_disk_free_bytes"] <= figures["hamok_disk_size_bytes"], "disk space")


def histograms_are_consistent(node):
    await_fact(lambda: any(value > 0 for name, value in web.metrics(node).items()
                           if name.startswith("hamok_peer_round_trip_time_seconds_count")), "round trips are timed")
    figures = web.metrics(node)
    for name in ("hamok_write_duration_seconds", "hamok_log_fsync_duration_seconds"):
        counts = [value for series, value in figures.items() if series.startswith(name + "_bucket")]
        check(counts == sorted(counts) and 0 < counts[-1] == figures[name + "_count"], f"{name}: {counts}")


def every_metric_has_a_sample(node):
    """A row that names a missing INFO field would have none."""
    def without_sample():
        present = {re.sub(r"{.*", "", series) for series in web.metrics(node)}
        return {name for name in series_names(web.get(node, "/metrics").text) - present
                if not name.startswith(OF_SHARDS)}

    await_fact(lambda: "redis_commands_total" not in without_sample(), "the metrics include the node's first command")
    expect(without_sample(), CONDITIONAL, "metrics without a sample")


@pytest.mark.smoke
def test_samples(members):
    values_follow_commands(members)
    leader = nodes.leader(members)
    histograms_are_consistent(leader)
    every_metric_has_a_sample(leader)


def test_cluster_state(members):
    """Stops the followers."""
    leader = nodes.leader(members)
    client = Connection(leader)
    client.ask("FLUSHALL")
    expect(client.ask("CONFIG SET cluster-enabled yes"), "+OK", "cluster mode")
    await_fact(lambda: web.metrics(leader).get("redis_cluster_state") == 1, "redis_cluster_state")
    info = dict(line.split(":") for line in client.ask("CLUSTER INFO").split())
    for name in OF_CLUSTER_INFO[1:]:
        expect(web.metrics(leader).get(f"redis_cluster_{name}"), int(info[f"cluster_{name}"]), name)
    for node in members:
        if node is not leader:
            node.kill()
    await_fact(lambda: [web.metrics(leader).get(f"redis_cluster_{name}") for name in ("state", "slots_fail")]
               == [0, 16384], "the state without a quorum")


def test_no_user_data():
    with web.cluster(build.SERVER, 1, ["--rename-command", "ECHO", f"{PRIVATE}-name",
                                       "--raft-secret", f"{PRIVATE}-secret", "--dbfilename", f"{PRIVATE}.rdb",
                                       "--raft-history", "1h"]) as (node,):
        client = Connection(node)
        for command in (["SET", f"{PRIVATE}-key", f"{PRIVATE}-value"], ["CLIENT", "SETNAME", PRIVATE],
                        ["ACL", "SETUSER", PRIVATE, "on", f">{PRIVATE}"], [f"{PRIVATE}-name", "a"], [PRIVATE],
                        ["CONFIG", "SET", "requirepass", PRIVATE], ["EVAL", "return {err=ARGV[1]}", 0, PRIVATE]):
            client.do(*command)
        await_fact(lambda: web.metrics(node).get('redis_errors_total{err="other"}') == 1, "a script's error is 'other'")
        await_fact(lambda: "hamok_restorable_since_seconds" in web.metrics(node), "the start of the history")
        for path in ("/metrics", "/status.json", "/readyz?verbose", "/health", "/"):
            check(PRIVATE not in web.get(node, path).text.lower(), f"{path} shows no user data")


def test_replication_with_redis():
    with web.cluster(build.SERVER, 1) as (node,), RedisServer("repl-diskless-sync-delay 0") as redis:
        client, other = Connection(node), Connection(redis)
        other.do("REPLICAOF", *node.address)
        await_fact(lambda: {"redis_connected_slaves": 1, "redis_replica_resyncs_full": 1}.items()
                   <= web.metrics(node).items(), "a Redis replica is counted")
        expect(web.status(node)["node"]["redis_replicas"], 1, "and shown")
        other.ask("REPLICAOF NO ONE")
        client.do("REPLICAOF", *redis.address)
        await_fact(lambda: {'hamok_source_state{state="streaming"}': 1, "redis_master_link_up": 1}.items()
                   <= web.metrics(node).items(), "the source's link is up")
        check("redis_master_last_io_seconds_ago" in web.metrics(node), "the time since its last data")
        expect(web.status(node)["source"]["port"], redis.address[1], "the source is shown")
        await_fact(lambda: web.metrics(node).get("hamok_source_lag_bytes") == 0, "its lag")
        other.send("SHUTDOWN", "NOSAVE")
        await_fact(lambda: "hamok_source_lag_bytes" not in web.metrics(node), "an unknown lag has no sample")
        check("lag_bytes" not in web.status(node)["source"], "and is not shown")


def test_stuck_cut_over():
    """The promoted server closes the connection without a reply, and then cannot be reached."""
    with web.cluster(build.SERVER, 1) as (node,), socket.create_server(("127.0.0.1", 0)) as listener:
        client, replica, address = Connection(node), Stream(node), listener.getsockname()
        replica.do("REPLCONF", "listening-port", address[1], "capa", "psync2")
        replica.full_sync()
        await_fact(lambda: "state=online" in client.ask("INFO replication"), "the replica is online")
        expect(client.do("FAILOVER", "TO", *address, "TIMEOUT", 1, "FORCE"), "+OK", "FAILOVER")
        listener.settimeout(PATIENCE_SECONDS)
        with listener.accept()[0] as link, link.makefile("rb") as requests:
            for line in requests:
                if line.startswith(b"PSYNC"):
                    break
                if line.startswith((b"PING", b"REPLCONF")):
                    link.sendall(b"+OK\r\n")
            web.await_finding(node, "cut-over", "no-writes")
            listener.close()
        web.await_finding(node, "cut-over-stuck", "no-writes")
        expect(client.ask("FAILOVER ABORT"), "+OK", "FAILOVER ABORT")
        await_fact(lambda: web.summary(node).startswith("Healthy"), "the abort ends it")


def test_many_replicas():
    with web.cluster(build.SERVER, 1) as (node,):
        replicas = [Connection(node) for _ in range(REPLICA_SERIES_MAX + 5)]
        for port, replica in enumerate(replicas):
            replica.do("REPLCONF", "listening-port", port, "ip-address", '"<b>\\')
            replica.send("SYNC")
        await_fact(lambda: web.metrics(node).get("redis_connected_slaves") == len(replicas), "all are counted")
        series = [name for name in web.metrics(node) if name.startswith("redis_connected_slave_lag_seconds")]
        expect(len(series), REPLICA_SERIES_MAX, "the series of replicas are limited")
        check(r'slave_ip="\"<b>\\' in series[0], f"an announced address is escaped: {series[0]}")


def test_files_name_existing_metrics(text):
    json.loads((MONITORING / "dashboard.json").read_text())
    for path in (MONITORING / "alerts.yml", MONITORING / "alerts-test.yml", MONITORING / "dashboard.json"):
        named = set(re.findall(r"\b(?:hamok|redis)_\w+", path.read_text()))
        check(len(named) > 10, f"{path.name} names metrics")
        expect(named - series_names(text), set(), f"unknown metrics in {path.name}")
    alerts = set(re.findall(r"- alert: (\w+)", (MONITORING / "alerts.yml").read_text()))
    for path in (MONITORING / "alerts-test.yml", build.ROOT / "docs/reference/monitoring.md"):
        expect(set(re.findall(r"\bHamok[A-Z]\w+", path.read_text())), alerts, f"the alerts in {path.name}")


def names_of(text, prefix):
    return textwrap.fill(", ".join(f"`{name}`" for name, _, _ in families(text) if name.startswith(prefix)), 120)


def reference_page(text):
    page = PAGE.read_text()
    for prefix in ("hamok_", "redis_"):
        head, marker, rest = page.partition(f"<!-- {prefix} -->\n")
        page = f"{head}{marker}\n{names_of(text, prefix)}\n\n{rest[rest.index('<!-- END -->'):]}"
    return page


def test_reference_page(text):
    for name, kind, _ in families(text):
        if name.startswith("hamok_"):
            expect(kind == "counter", name.endswith("_total"), f"whether {name} is a counter")
    if os.environ.get("HAMOK_WRITE") == "yes":
        PAGE.write_text(reference_page(text))
    check(PAGE.read_text() == reference_page(text),
          f"{PAGE.name} is current; otherwise run this test with HAMOK_WRITE=yes")
