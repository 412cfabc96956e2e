"""OBJECT IDLETIME counts the reads through every node. tests/unit/shards/test_key_usage.c covers each path."""
import pytest

from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

IDLE = "redis.call('TIME') return redis.call('OBJECT', 'IDLETIME', KEYS[1])"


@pytest.mark.smoke
def test_cleanup_spares_keys_in_use(cluster):
    reader = cluster.follower()
    with Connection(cluster.leader()) as cleaner, Connection(reader) as client:
        cleaner.ask("MSET used 1 unused 1")
        await_fact(lambda: cleaner.ask("OBJECT IDLETIME unused") >= 3, "the keys are idle")
        for ask in (lambda key: cleaner.do("OBJECT", "IDLETIME", key), lambda key: cleaner.do("EVAL", IDLE, 1, key)):
            client.ask("GET used")
            check(ask("used") < 3 <= ask("unused"), "only one key is idle")
        reader.kill()
        check(cleaner.ask("OBJECT IDLETIME unused") < 3, "the lost node may have served that key too")
        await_fact(lambda: cleaner.ask("OBJECT IDLETIME unused") >= 1, "it has served nothing since")
        expect(cleaner.ask("EXISTS used unused"), 2, "the keys")
