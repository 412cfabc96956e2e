"""A node whose own shard has no majority still serves the keys of the other shards."""
import signal

import pytest

from harness import build, process, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

OWN, OTHER, THIRD = shards.tag_in(0, 99), shards.tag_in(8000, 8100), shards.tag_in(16000, 16383)


@pytest.mark.smoke
def test_new_connections_use_the_other_shards():
    with shards.Shards(build.SERVER, [3, 1, 1], spread=True, standalone=True) as groups:
        node = groups[0].follower()
        expect(shards.do(node, "DBSIZE"), 0, "it has applied the migrations")
        for peer in groups[0]:
            if peer is not node:
                peer.kill()
        with Connection(node.standalone) as client:
            expect([client.ask(f"SET {OTHER}a 1"), client.ask(f"GET {OTHER}a")], ["+OK", "1"], "a write and a read")
            replies = [client.ask(line) for line in (f"WATCH {OTHER}a", "MULTI", f"INCR {OTHER}a", "EXEC")]
            expect(replies, ["+OK", "+OK", "+QUEUED", [2]], "a transaction")
            expect(client.do("EVAL", "return redis.call('INCR', KEYS[1])", 1, THIRD), 1, "a script")
            expect(client.ask(f"BLPOP {OTHER}list 0.01"), None, "a blocking command")
            expect(client.ask(f"MGET {OTHER}a {THIRD}"), ["2", "1"], "a command for two other shards")
            for line in (f"GET {OWN}", f"SET {OWN} 1", f"MGET {OWN} {THIRD}", "DBSIZE", "PUBLISH a b"):
                reply = client.ask(line)
                check(reply.startswith("-CLUSTERDOWN"), f"{line} needs the node's own shard: {reply}")


@pytest.mark.long
def test_a_missed_password_protects_the_other_shards():
    with shards.Shards(build.SERVER, [3, 1], spread=True, standalone=True) as groups:
        leader = groups[0].leader()
        lagging, third = (node for node in groups[0] if node is not leader)
        process.suspend(lagging)
        for _ in range(32):  # More than its socket holds, so that it never receives what follows.
            expect(shards.do(leader, "SET", OWN, "x" * (1 << 20)), "+OK", "a large write")
        expect(shards.do(leader, "CONFIG", "SET", "requirepass", "secret"), "+OK", "the first password")
        leader.kill()
        third.kill()
        lagging.process.send_signal(signal.SIGCONT)
        with Connection(lagging.standalone) as client, Connection(lagging.standalone) as watcher:
            client.send("SET", THIRD, "intruder")
            await_fact(lambda: int(watcher.info("gateway_rerouted_commands")) > 0, "the other shard returns the write")
            leader.start()
            third.start()
            expect(client.read(), "-NOAUTH Authentication required.", "the write is not repeated with the new users")
        with Connection(groups[1][0].standalone) as owner:
            expect([owner.ask("AUTH secret"), owner.ask(f"GET {THIRD}")], ["+OK", None], "it has not run")
