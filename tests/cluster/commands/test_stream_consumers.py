"""A new cluster reports version 8, so its consumers' idle times and its groups' lag follow Redis 8."""
import pytest

from harness import nodes, replicas
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact


def idle_times(client):
    return {row[1]: row[5] for row in client.ask("XINFO CONSUMERS s g")}


@pytest.mark.smoke
def test_polling_consumer_is_alive(cluster):
    with Connection(cluster.follower()) as client, replicas.Replica(cluster.leader()) as replica:
        await_fact(replica.is_linked, "the replica has synchronized")
        client.ask("XGROUP CREATE s g $ MKSTREAM")
        for name in ("dead", "polls", "blocks"):
            expect(client.ask(f"XREADGROUP GROUP g {name} STREAMS s >"), None, "an empty read")
        await_fact(lambda: min(idle_times(client).values()) > 100, "time passes")
        client.ask("XREADGROUP GROUP g polls STREAMS s >")
        client.ask("XREADGROUP GROUP g blocks BLOCK 1 STREAMS s >")
        idle = idle_times(client)
        check(max(idle["polls"], idle["blocks"]) + 50 < idle["dead"], f"a read resets idle: {idle}")
        await_fact(lambda: len(replica.connection.ask("XINFO CONSUMERS s g")) == 3, "the replica has the consumers")
    nodes.equal_states(cluster)


@pytest.mark.cluster(nodes=1)
def test_followed_redis_decides_which_consumers_exist(cluster):
    """Redis 7.0 replicates the removal of a deleted pending entry as an XCLAIM by a consumer that it never creates."""
    with nodes.RedisServer("repl-diskless-sync-delay 0") as redis, Connection(redis) as source, \
            Connection(cluster[0]) as client:
        expect(client.do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
        await_fact(lambda: replicas.info(client).get("master_link_status") == "up", "the link is up")
        for line in ("XADD s 1 a 1", "XGROUP CREATE s g 0", "XREADGROUP GROUP g reader STREAMS s >", "XDEL s 1",
                     "XCLAIM s g claimer 0 1", "SET done 1"):
            source.ask(line)
        await_fact(lambda: client.ask("GET done") == "1", "the commands have arrived")
        expect(list(idle_times(client)), list(idle_times(source)), "the consumers")
