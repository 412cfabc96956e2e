"""How witnesses appear in INFO, RAFT STATUS, the probes, the metrics and the verdict, and that Sentinel and cluster
clients are never sent to one."""
import contextlib
import os
import pathlib
import re

import pytest

from harness import build, cluster_clients, nodes, packages, sentinels, shards, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.sentinels import NAME, ask, fields
from harness.waits import await_fact, wait_until

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

FAULTY_DISK = build.preload("faulty_disk")
OTHER_STRTOD = build.preload("other_strtod")
MEGABYTE = "x" * 2 ** 20
COMPACTS_AT_ONCE = ["--raft-log-retain", "0", "--raft-log-memory", "1mb"]


def info(node):
    """Empty while the node does not answer."""
    return dict(re.findall(r"^(\w+):(.*)\r$", node.ask("INFO everything").decode(), re.M))


def await_info(node, wanted):
    await_fact(lambda: wanted.items() <= info(node).items(), f"INFO includes {wanted}")


def await_metrics(node, wanted):
    await_fact(lambda: wanted.items() <= web.metrics(node).items(), f"the metrics include {wanted}")


def await_probe(node, path, status):
    await_fact(lambda: web.get(node, path).status == status, f"{path} returns {status}")


def status_row(node, name):
    row = re.search(rf"^{name} +(.*)\r$", ask(node, "RAFT STATUS"), re.M)
    return row[1] if row else ""


def id_of(node):
    return info(node)["raft_node_id"]


def by_role(members):
    """The leader, the other data node and the witness."""
    leader = nodes.leader(members)
    return leader, next(node for node in members[:2] if node is not leader), members[2]


def with_faulty_disks(cluster):
    for node in cluster.nodes:
        node.command[:0] = ["env", f"LD_PRELOAD={FAULTY_DISK}", f"HAMOK_FAULTY_DISK={node.directory}"]
    return cluster


@contextlib.contextmanager
def fault(node, kind, text=""):
    """See faulty_disk.c."""
    switch = pathlib.Path(f"{node.directory}.{kind}")
    switch.write_text(text)
    yield
    switch.unlink()


def master_port(node):
    with contextlib.suppress(ConnectionError):
        address = ask(node.sentinel, f"SENTINEL GET-MASTER-ADDR-BY-NAME {NAME}")
        return address and int(address[1])
    return None


def listed_ports(node, kind):
    return {int(fields(one)["port"]) for one in ask(node.sentinel, f"SENTINEL {kind} {NAME}")}


def check_roles_of_members(node, witness_id):
    roles = {member["id"]: member["node-role"] for member in map(fields, ask(node, "RAFT NODES"))}
    expect(roles, {number: "witness" if str(number) == witness_id else "data" for number in (1, 2, 3)}, "RAFT NODES")
    check(info(node)[f"raft_node{witness_id}"].endswith(",node_role=witness"), "the witness's line in INFO")
    expect(info(node)["raft_num_witnesses"], "1", "the number of witnesses")
    check(re.search(rf"^{witness_id} +\S+ +witness ", ask(node, "RAFT STATUS"), re.M), "its line in RAFT STATUS")
    expect(node.ask("HELLO 3").count(b"witness"), int(node.is_witness), "HELLO")


@pytest.mark.smoke
def test_roles():
    cluster = web.cluster(build.SERVER, 3, ["--maxmemory", "100mb"], witnesses=1)
    cluster.nodes[2].command += ["--announce-as-master", "yes"]
    with cluster as members:
        leader, follower, witness = by_role(members)
        for node in members:
            await_probe(node, "/member", 200)
            web.await_finding(node, "healthy", text="any 1 may fail")
            await_metrics(node, {"hamok_witnesses": 1, "hamok_data_voters_serving": 2, "hamok_participates": 1})
            check_roles_of_members(node, id_of(witness))
        await_info(leader, {"raft_node_role": "data", "raft_participates": "1", "connected_slaves": "1"})
        expect([int(port) for _, port, _ in ask(leader, "ROLE")[2]], [follower.address[1]], "the replicas in ROLE")
        check(not any(name.startswith("raft_witness") for name in info(leader)), "a data node has no witness fields")

        expect(ask(leader, "SET key value"), "+OK", "a write")
        await_info(witness, {"raft_node_role": "witness", "role": "witness", "raft_serves": "0",
                             "raft_participates": "1", "raft_last_applied_index": "0", "raft_state_digest": "",
                             "master_port": str(leader.address[1]), "raft_witness_scrub_errors": "0"})
        await_fact(lambda: info(witness)["raft_witness_scanned_index"] == info(leader)["raft_commit_index"],
                   "the witness has scanned the log")
        expect(ask(witness, "ROLE"), ["witness", *leader.address, "connected", 0], "ROLE")
        expect([status_row(witness, name) for name in ("node-role", "participates", "applied-index", "trouble")],
               ["witness", "1", "0", ""], "RAFT STATUS")
        for path in ("/readyz", "/health", "/leader"):
            expect(web.get(witness, path).status, 503, path)
        check("[-]data_node failed" in web.get(witness, "/readyz").text, "/readyz gives the reason")
        figures = web.metrics(witness)
        expect([name for name in ("hamok_ready", "hamok_applied_index", 'redis_db_keys{db="db0"}',
                                  "redis_memory_max_bytes", "redis_rdb_last_save_timestamp_seconds",
                                  "redis_cluster_state") if name in figures], [], "samples that would set off alerts")
        await_metrics(witness, {"hamok_is_witness": 1, "hamok_has_leader": 1, "redis_rdb_last_bgsave_status": 1,
                                "hamok_witness_scrubs_total": 0, "hamok_witness_scrub_errors_total": 0})
        check(figures["hamok_witness_scanned_index"] > 0, "the scanned index is a metric")


def test_verdicts():
    with web.cluster(build.SERVER, 3, witnesses=1) as members:
        leader, follower, witness = by_role(members)
        witness_id = id_of(witness)
        follower.kill()
        for node in (leader, witness):
            web.await_finding(node, "one-data-node", text=f"only {web.name(leader)} has the data loaded")
            await_metrics(node, {"hamok_data_voters_serving": 1, "hamok_voters_up": 2})
        leader.kill()
        web.await_finding(witness, "no-quorum", "stopped")
        await_probe(witness, "/member", 503)
        await_info(witness, {"raft_participates": "0", "raft_leader_id": "0"})
        await_metrics(witness, {"hamok_participates": 0, "hamok_has_leader": 0})
        leader.start()
        follower.start()
        await_probe(witness, "/member", 200)

        # The data nodes restart without it, so they know its role only from the log.
        for node in members:
            node.kill()
        for node in (leader, follower):
            node.start()
        for node in (leader, follower):
            web.await_finding(node, "down", "at-risk", text=web.name(witness))
            check_roles_of_members(node, witness_id)


def test_witness_that_leads():
    """It must send its snapshot to the only data node, and leads for as long as it cannot read the file."""
    cluster = with_faulty_disks(sentinels.Cluster(build.SERVER, arguments=COMPACTS_AT_ONCE, witnesses=1))
    for node in cluster.nodes:
        node.http_port = nodes.free_port([])
        node.command += ["--http-port", str(node.http_port)]
    with cluster:
        leader, follower, witness = by_role(cluster.nodes)
        follower.kill()
        last_index = int(info(leader)["raft_current_index"])
        with Connection(leader) as client:
            for _ in range(6):
                client.do("SET", "key", MEGABYTE)
        ask(witness, "RAFT SNAPSHOT")
        wait_until(lambda: int(info(witness)["raft_first_index"]) > last_index + 1, "the witness compacts its log")
        leader.kill()
        with fault(witness, "unreadable", "snapshot.rdb\n"):
            follower.start()
            await_info(witness, {"raft_role": "interim-leader", "raft_witness_replaces_files": "1"})
            await_metrics(witness, {"hamok_witness_replaces_files": 1, "hamok_is_leader": 0, "hamok_has_leader": 0})
            await_fact(lambda: "is a witness, and leads" in status_row(follower, "trouble"), "the data node's trouble")
            check("unusable" in status_row(witness, "trouble"), "the witness's trouble")
            web.await_finding(witness, "witness-cannot-hand-over", "stopped")
            await_fact(lambda: {"witness-leads", "catching-up"} & set(web.codes(follower)), "the follower waits")
            for node in (follower, witness):
                expect([info(node)[name] for name in ("raft_leader_id", "master_port")], ["0", "0"], "INFO")
                expect(ask(node, "ROLE")[1:4], ["", 0, "connect"], "ROLE")
                expect({fields(member)["role"] for member in ask(node, "RAFT NODES")}, {"follower"}, "RAFT NODES")
                expect(web.get(node, "/leader").status, 503, "/leader")
                await_fact(lambda node=node: web.get(node, "/member").status == 503, "the last read index is too old")
                expect(master_port(node), None, "the Sentinel's master")
        for node in (follower, witness):
            await_fact(lambda node=node: master_port(node) == follower.address[1], "the data node becomes the master")
        await_info(witness, {"raft_witness_replaces_files": "0"})


def test_failing_fetch():
    with with_faulty_disks(web.cluster(build.SERVER, 3, witnesses=1)) as members:
        leader, follower, witness = by_role(members)
        with fault(leader, "closed"), fault(follower, "closed"), Connection(witness) as operator:
            operator.send("RAFT", "SNAPSHOT")
            await_fact(lambda: "0" not in map(info(witness).get, ("raft_witness_wanted_index",
                                                                   "raft_witness_snapshot_source")), "a fetch is due")
            check(status_row(witness, "snapshot-fetch").startswith("up to index"), "RAFT STATUS shows the fetch")
            web.await_finding(witness, "fetch-failed", "degraded")
            await_metrics(witness, {"redis_rdb_last_bgsave_status": 0, "hamok_participates": 1})
            check(web.metrics(witness)["hamok_witness_wanted_index"] > 0, "the fetch is a metric")
        await_metrics(witness, {"hamok_witness_wanted_index": 0, "redis_rdb_saves_total": 1})
        web.await_finding(witness, "healthy")


@contextlib.contextmanager
def unwritable_identity(node):
    """Only the file `node` cannot be replaced, because a directory has its temporary name."""
    temporary = pathlib.Path(node.directory, "node.new")

    def take_name():
        temporary.unlink(missing_ok=True)
        with contextlib.suppress(FileExistsError):  # The node is writing the file.
            temporary.mkdir()
        return temporary.is_dir()

    await_fact(take_name, "the temporary name is taken")
    yield
    temporary.rmdir()


def test_unwritable_feature_level():
    """A data node writes no snapshot until its file `node` has the new level, and must not appear able to."""
    cluster = web.cluster(build.SERVER, 3, witnesses=1)
    old_level = ["--raft-peer-protocol", "24"]
    cluster.nodes[2].command += old_level
    with cluster as members:
        leader, follower, witness = by_role(members)
        for node in (leader, follower):
            await_fact(lambda node=node: "peer protocol version 24" in node.log(), "the old level is stored")
        with unwritable_identity(leader), unwritable_identity(follower):
            witness.kill()
            del witness.command[-len(old_level):]
            witness.start()
            for node in (leader, follower):
                await_fact(lambda node=node: "compaction are suspended" in node.log(), "the level is not stored")
                web.await_finding(node, "level-not-stored", "degraded")
                check("feature level can't be stored" in status_row(node, "trouble"), "RAFT STATUS gives the reason")
                await_metrics(node, {"redis_rdb_last_bgsave_status": 0, "hamok_participates": 1})
                expect(ask(node, "BGSAVE"), "+Background saving started", "BGSAVE")
                await_info(node, {"rdb_bgsave_in_progress": "0", "rdb_last_bgsave_status": "err"})
            with Connection(witness) as operator:
                operator.send("RAFT", "SNAPSHOT")
                web.await_finding(witness, "fetch-failed", "degraded")
            expect([path for node in members for path in pathlib.Path(node.directory).glob("*.rdb")], [], "snapshots")
        web.await_finding(witness, "healthy", by_status=False)
        for node in (leader, follower):
            await_fact(lambda node=node: ask(node, "SAVE") == "+OK", "snapshots are written again")
            expect(status_row(node, "trouble"), "", "the trouble in RAFT STATUS")
        for node in (leader, follower):
            web.await_finding(node, "healthy")


def test_diverged_data_nodes():
    cluster, number = web.cluster(build.SERVER, 3, witnesses=1), "0.4242"
    cluster.nodes[0].command[:0] = ["env", f"LD_PRELOAD={OTHER_STRTOD}", f"HAMOK_OTHER_STRTOD_ONLY={number}"]
    with cluster as members:
        leader, _, witness = by_role(members)
        with Connection(leader) as client:
            client.do("EVAL", "return redis.call('SET', KEYS[1], tostring(tonumber(ARGV[1])))", 1, "key", number)
            client.send("RAFT", "VERIFY")
            await_fact(lambda: info(witness)["raft_witness_disagreement_index"] != "0", "the witness hears the digests")
        web.await_finding(witness, "no-agreement", "stopped")
        web.await_finding(leader, "diverged", "stopped")
        check("digests differ" in status_row(witness, "trouble"), "RAFT STATUS gives the reason")
        check(web.metrics(witness)["hamok_witness_disagreement_index"] > 0, "the disagreement is a metric")


def test_sentinel_port():
    with sentinels.Cluster(build.SERVER, witnesses=1) as cluster:
        cluster.settled_leader()
        leader, follower, witness = by_role(cluster.nodes)
        for node in cluster.nodes:
            expect(listed_ports(node, "REPLICAS"), {follower.address[1]}, "the replicas")
            await_fact(lambda node=node: listed_ports(node, "SENTINELS")
                       == {other.sentinel[1] for other in cluster.nodes if other is not node}, "the Sentinels")
        check(re.match("-ERR.*witness", ask(witness.sentinel, f"SENTINEL FAILOVER {NAME}")), "FAILOVER is refused")
        check(ask(witness.sentinel, f"SENTINEL CKQUORUM {NAME}").startswith("+OK 3 usable"), "CKQUORUM")

        with Connection(witness.sentinel) as subscriber:
            subscriber.ask("SUBSCRIBE +switch-master")
            expect(ask(leader.sentinel, f"SENTINEL FAILOVER {NAME}"), "+OK", "a data node accepts FAILOVER")
            expect(subscriber.read()[2], "%s %s %d %s %d" % (NAME, *leader.address, *follower.address), "the event")
        with cluster.kill(follower):
            await_fact(lambda: master_port(witness) == leader.address[1], "the witness names the survivor")
        cluster.settled_leader()

        with cluster.kill(witness):
            await_fact(lambda: "s_down" in str(ask(follower.sentinel, f"SENTINEL SENTINELS {NAME}")), "it is down")
            check(witness.address[1] not in listed_ports(follower, "REPLICAS"), "a dead witness is no replica")
            witness.set_role("data")
        await_fact(lambda: witness.address[1] in listed_ports(follower, "REPLICAS"), "as a data node it is a replica")


def test_sentinel_passwords():
    with sentinels.Cluster(build.SERVER, witnesses=1, sentinel_password="own") as cluster:
        leader, witness = cluster.settled_leader(), cluster.nodes[2]
        expect(ask(leader, "ACL SETUSER operator on >word +@all"), "+OK", "a user of the cluster")
        with Connection(witness.sentinel) as client:
            check(client.ask("SENTINEL MASTERS").startswith("-NOAUTH"), "a password is required")
            check(client.ask("AUTH operator word").startswith("-WRONGPASS"), "the cluster's users are unknown")
            expect(client.ask("AUTH own"), "+OK", "sentinel-requirepass")
            check(re.match("-ERR.*witness", client.ask(f"SENTINEL FAILOVER {NAME}")), "FAILOVER is still refused")


def test_followed_redis():
    with sentinels.Cluster(build.SERVER, witnesses=1) as cluster, RedisServer("repl-diskless-sync-delay 0") as redis:
        leader, follower, witness = by_role(cluster.nodes)
        expect(ask(leader, "REPLICAOF %s %d" % redis.address), "+OK", "REPLICAOF")
        await_info(witness, {"source_state": "streaming", "role": "witness"})
        witness.kill()
        witness.start()
        expect(wait_until(lambda: master_port(witness), "a master"), redis.address[1], "its first answer")
        expect(listed_ports(witness, "REPLICAS"), {leader.address[1], follower.address[1]}, "the replicas")
        expect(ask(leader, "REPLICAOF NO ONE"), "+OK", "the cut-over")
        await_fact(lambda: master_port(witness) == nodes.leader(cluster.nodes).address[1], "the leader is the master")


def test_bootstrap_from_redis():
    with RedisServer("repl-diskless-sync-delay 0") as redis:
        cluster = sentinels.Cluster(build.SERVER, 2, witnesses=1)
        data_node, witness = cluster.nodes
        data_node.command += ["--replicaof", *map(str, redis.address)]
        try:
            for node in cluster.nodes:
                node.start()
            expect(wait_until(lambda: master_port(witness), "a master"), redis.address[1], "its first answer")
            await_info(data_node, {"master_link_status": "up"})
            witness.kill()
            await_info(data_node, {"master_link_status": "down", "source_lag_bytes": "-1"})
            expect(ask(data_node, "ROLE")[3], "connect", "ROLE without a quorum")
        finally:
            cluster.__exit__()


def check_topology(groups):
    hidden = [str(node.address[1]) for group in groups for node in group.witnesses]
    for node in (node for group in groups for node in group.running()):
        replies = [ask(node, f"CLUSTER {name}") for name in ("NODES", "SLOTS", "SHARDS")]
        expect([port for port in hidden if re.search(rf"\b{port}\b", str(replies))], [], "witnesses in the topology")
        check(f"cluster_known_nodes:{sum(map(len, groups))}\r" in ask(node, "CLUSTER INFO"), "the known nodes")
    for group in groups:
        expect(len(group.do("CLUSTER", "REPLICAS", group.node_id())), len(group) - 1, "CLUSTER REPLICAS")


def test_two_shards():
    with shards.Shards(build.SERVER, [3, 3], meet=False, witnesses=1) as (first, second):
        check("is a witness" in second.do("CLUSTER", "MEET", *first.witnesses[0].address), "MEET of a witness")
        shards.meet(second, first)
        shards.await_agreement([first, second])
        keys = [f"key:{number}" for number in range(50)]
        with shards.Client(first) as client:
            for key in keys:
                client.do("SET", key, key)
        shards.migrate(first, second, (8192, 16383))
        expect(info(first.leader())["cluster_migration_aborted_steps"], "0", "steps that waited in vain")
        check_topology([first, second])

        dead = second.kill_leader()
        first.witnesses[0].kill()
        shards.migrate(first, second, (4096, 8191))
        second.restart(dead)
        shards.await_agreement([first, second])
        check_topology([first, second])
        with shards.Client(first, second) as client:
            expect([client.do("GET", key) for key in keys], keys, "the keys")


def test_shard_contact_becomes_a_witness():
    """The other shard has been talking to that address."""
    with shards.Shards(build.SERVER, [1, 3]) as (first, second):
        former = second.kill_leader()
        former.set_role("witness")
        former.start()
        second = shards.Group(second)
        await_info(former, {"raft_participates": "1"})
        shards.migrate(first, second, (0, 100))
        shards.await_agreement([first, second])
        check_topology([first, second])


@pytest.mark.long
def test_three_and_two():
    with web.cluster(build.SERVER, 5, witnesses=2) as (first, second, third, witness, _):
        web.await_finding(witness, "healthy", text="any 2 may fail")
        first.kill()
        web.await_finding(witness, "down", "degraded")
        second.kill()
        for node in (third, witness):
            web.await_finding(node, "one-data-node", text=f"{web.name(third)} has the data loaded")


@pytest.mark.long
def test_loading_data_node():
    with with_faulty_disks(web.cluster(build.SERVER, 3, witnesses=1)) as members:
        leader, follower, witness = by_role(members)
        with Connection(follower) as client:
            for number in range(30):
                client.do("SET", number, os.urandom(2 ** 20))
        follower.kill()
        with fault(follower, "slow"):
            follower.start()
            await_info(follower, {"raft_state": "loading"})
            for node in (leader, witness):
                web.await_finding(node, "one-data-node", text=f"{web.name(leader)} has the data loaded")
        web.await_finding(witness, "healthy")


@pytest.mark.long
def test_stalled_witness():
    with with_faulty_disks(web.cluster(build.SERVER, 3, witnesses=1)) as members:
        leader, _, witness = by_role(members)
        with fault(witness, "hung"):
            expect(ask(leader, "SET key value"), "+OK", "a write")
            web.await_finding(leader, "disk-stalled", "at-risk", text=web.name(witness))
            web.await_finding(witness, "disk-stalled", text=web.name(witness))
            await_probe(witness, "/member", 503)
            await_metrics(witness, {"hamok_disk_stalled": 1, "hamok_participates": 0})
            await_info(witness, {"raft_participates": "0"})
        await_probe(witness, "/member", 200)


@pytest.mark.long
def test_full_leader_and_priority_zero():
    """The only other data node takes over in spite of its priority, until there is space again."""
    with with_faulty_disks(web.cluster(build.SERVER, 3, witnesses=1)) as members:
        leader, follower, _ = by_role(members)
        expect(ask(follower, "CONFIG SET raft-priority 0"), "+OK", "the priority")
        with fault(leader, "full"), Connection(follower) as client:
            def has_taken_over():
                expect(client.do("SET", "key", MEGABYTE), "+OK", "a write")
                return info(follower)["raft_role"] == "leader"
            await_fact(has_taken_over, "the other data node leads")
            expect(client.do("SET", "after", "yes"), "+OK", "a write under the new leader")
        await_info(leader, {"raft_role": "leader"})
        expect(ask(leader, "GET after"), "yes", "the last write")


@pytest.mark.long
def test_paced_successor():
    with with_faulty_disks(web.cluster(build.SERVER, 3, ["--raft-disk-timeout", "60000"], witnesses=1)) as members:
        leader, follower, _ = by_role(members)
        follower_id, seen = id_of(follower), set()
        await_info(leader, {"raft_paced_successor": "0"})
        with fault(follower, "late", "3000"), Connection(leader) as client:
            def has_seen_all():
                client.do("SET", "key", MEGABYTE)
                reports = {"INFO": info(leader)["raft_paced_successor"] == follower_id,
                           "RAFT STATUS": f"node {follower_id}: falling behind" in status_row(leader, "catch-up"),
                           "verdict": "slows-writes" in web.codes(leader)}
                seen.update(name for name, is_reported in reports.items() if is_reported)
                return len(seen) == len(reports)
            await_fact(has_seen_all, "the leader reports the slowdown")
        check(web.metrics(leader)["hamok_successor_slowdowns_total"] > 0, "the slowdown is a metric")
        await_info(leader, {"raft_paced_successor": "0"})


@pytest.mark.long
@pytest.mark.libraries
def test_sentinel_libraries():
    """They are given only the witness's Sentinel port."""
    packages.install(build.NPM)
    with sentinels.Cluster(build.SERVER, witnesses=1) as cluster:
        cluster.settled_leader()
        with sentinels.Writers(cluster, ("redis-py", "ioredis", "redis"), build.NPM, timeout=30,
                               known=cluster.nodes[2:]) as writers:
            for _ in range(2):
                outcome = sentinels.survive(cluster, writers, cluster.kill, cluster.settled_leader())
                print({library: (round(pause, 2), errors[:2]) for library, (pause, errors) in outcome.items()})
            writers.stop()
            with Connection(cluster.settled_leader()) as connection:
                for writer in writers:
                    expect(set(writer.acknowledged) - set(writer.stored(connection)), set(), f"{writer.library} loses")


@pytest.mark.long
@pytest.mark.libraries
def test_cluster_libraries():
    packages.install(build.NPM)
    with shards.Shards(build.SERVER, [3, 3], witnesses=1) as groups:
        first, second = groups
        clients = [cluster_clients.Client(library, cluster_clients.LIBRARIES[library], first, build.NPM)
                   for library in ("redis-py", "ioredis")]
        try:
            cluster_clients.await_progress(clients, "at the start")
            shards.migrate(first, second, (8192, 16383))
            cluster_clients.await_progress(clients, "after the migration")
            for group in groups:
                dead = group.kill_leader()
                group.leader()
                cluster_clients.await_progress(clients, "while a leader is dead")
                group.restart(dead)
            with shards.Client(*groups) as reader:
                for client in clients:
                    cluster_clients.check_data(reader, client, kills=len(groups))
        finally:
            for client in clients:
                client.stop()
        check_topology(groups)
