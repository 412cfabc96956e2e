"""Sentinel clients write all the while: to a Redis, which three nodes follow through the loss of their leader; then to
those nodes after FAILOVER TO on the Redis; then to the Redis again after FAILOVER TO on the leader.

Every acknowledged write must be there once, on both sides."""
import shutil

import pytest

from harness import build, nodes, packages, programs, sentinels
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.sentinels import NAME, ask
from harness.waits import wait_until

pytestmark = [pytest.mark.full, pytest.mark.libraries, pytest.mark.no_sanitizers]

TIMEOUT_SECONDS = 30
# So that Redis does not wait before a full sync, and an election is covered by a partial resync.
REDIS_SETTINGS = ("repl-diskless-sync-delay 0", "repl-backlog-size 16mb")


def await_master(cluster, server):
    wanted = ["127.0.0.1", str(server.address[1])]
    for node in cluster.nodes:
        wait_until(lambda: ask(node.sentinel, f"SENTINEL GET-MASTER-ADDR-BY-NAME {NAME}") == wanted,
                   f"{node.sentinel} names {wanted}")


def raft_leader(cluster):
    """ROLE does not tell while the cluster follows a Redis."""
    return wait_until(lambda: next((node for node in cluster.nodes
                                    if "raft_role:leader" in ask(node, "INFO raft")), None), "a leader")


def await_online(master, replica):
    wait_until(lambda: f"port={replica.address[1]},state=online" in ask(master, "INFO replication"),
               f"{replica.address} is an online replica of {master.address}")


def check_writes(server, acknowledged, where):
    """`acknowledged` has, for each writer, the numbers that it had been told were written."""
    connection = Connection(server)
    for writer, numbers in acknowledged.items():
        stored = writer.stored(connection)
        expect([number for number in numbers if stored[number] != 1], [], f"{writer.library} on {where}, not once")


def acknowledged_so_far(writers):
    return {writer: list(writer.acknowledged) for writer in writers}


def lose_leader(cluster, redis, writers):
    dead = raft_leader(cluster)
    with cluster.kill(dead):
        writers.await_progress()
        wait_until(lambda: int(Connection(redis).info("sync_partial_ok")) > 0, "the new leader resumes the stream")
    wait_until(lambda: "raft_serves:1" in dead.ask("INFO raft").decode(), "the killed node is back")
    await_master(cluster, redis)
    expect(Connection(redis).info("sync_full"), "1", "the election needs no full sync")
    expect([error for writer in writers for error in writer.errors], [], "clients of the Redis see no error")


def take_over(cluster, redis, writers):
    leader = raft_leader(cluster)
    await_online(redis, leader)
    expect(ask(redis, f"FAILOVER TO 127.0.0.1 {leader.address[1]}"), "+OK", "FAILOVER TO on the Redis")
    await_master(cluster, leader)
    wait_until(lambda: Connection(redis).info("master_failover_state") == "no-failover", "the Redis has finished")
    ask(redis, "CLIENT KILL TYPE normal")
    writers.await_progress()
    check_writes(leader, acknowledged_so_far(writers), "Hamok")
    return leader


def hand_back(cluster, redis, writers, leader):
    await_online(leader, redis)
    expect(ask(leader, f"FAILOVER TO 127.0.0.1 {redis.address[1]}"), "+OK", "FAILOVER TO on Hamok")
    await_master(cluster, redis)
    writers.await_progress()
    expect(ask(redis, "ROLE")[0], "master", "the Redis is the master again")


@programs.with_reference("debian", "redis_8", "valkey")
def test_move_in_and_out(reference):
    interval = 0.04 if reference == "redis-server" else 0.01  # The long cases write faster.
    if shutil.which("sidekiq") is None:
        packages.skip("there is no ruby-sidekiq")
    packages.install(build.NPM)
    with (RedisServer(*REDIS_SETTINGS, program=reference) as redis,
          sentinels.Cluster(build.SERVER, arguments=nodes.CALM) as cluster):
        expect(ask(redis, "SET earlier value"), "+OK", "data from before the move")
        wait_until(lambda: ask(cluster.nodes[0], f"REPLICAOF 127.0.0.1 {redis.address[1]}") == "+OK", "REPLICAOF")
        await_master(cluster, redis)
        with sentinels.Writers(cluster, sentinels.LIBRARIES, build.NPM, TIMEOUT_SECONDS, interval=interval) as writers:
            for node in cluster.nodes:
                wait_until(lambda: node.ask("GET earlier") == b"$5\r\nvalue\r\n", "the full sync")
            lose_leader(cluster, redis, writers)
            hand_back(cluster, redis, writers, take_over(cluster, redis, writers))
            writers.stop()
        check_writes(redis, acknowledged_so_far(writers), "the Redis")
        ask(redis, "SET last value")
        for node in cluster.nodes:
            wait_until(lambda: node.ask("GET last") == b"$5\r\nvalue\r\n", "the cluster follows again")
            check_writes(node, acknowledged_so_far(writers), node.address)
        check(nodes.equal_states(cluster.nodes), "equal digests on all nodes")
