"""Slots that move to a shard with an eviction policy evict keys only on request, and the number is reported."""
import contextlib
import subprocess

import pytest

from harness import build, shards
from harness.admin import HAMOK_REBALANCE
from harness.checks import check, expect
from harness.connection import Connection
from harness.sentinels import fields
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

KEYS = 8000
LAST_SLOT = 16000  # of the large shard
FILL = "for i = 1, ARGV[1] do redis.call('SET', 'key:' .. i, string.rep('x', 1000), 'EX', 9999) end"


@contextlib.contextmanager
def cache(policy, share):
    """Yields a shard with a few keys and with free memory for this share of all keys, and a shard with the others."""
    arguments = ["--cluster-migration-pace", "100", "--maxmemory-policy", policy]
    with shards.Shards(build.SERVER, [1, 1], arguments, meet=False) as (small, large):
        with Connection(large.leader()) as connection:
            before = connection.counted_memory()
            connection.do("EVAL", FILL, 0, KEYS)
            needed = connection.counted_memory() - before
        shards.meet(small, large)
        shards.await_agreement([large, small])
        shards.migrate(large, small, (LAST_SLOT + 1, shards.SLOTS - 1))
        with Connection(small.leader()) as connection:
            expect(small.do("CONFIG", "SET", "maxmemory", connection.counted_memory() + int(needed * share)), "+OK",
                   "maxmemory")
        yield small, large


def shard_id(group):
    return group.do("CLUSTER", "MYSHARDID")


def lost_keys(*groups):
    return KEYS - sum(group.do("DBSIZE") for group in groups)


def await_goal(group):
    def ask():
        status = fields(group.do("CLUSTER", "REBALANCE", "STATUS"))
        return status["state"] not in ("running", "waiting") and status

    return wait_until(ask, "the end of the goal")


@pytest.mark.parametrize("policy", ["volatile-lru", "allkeys-random"])
def test_drain(policy):
    with cache(policy, 0.6) as (small, large):
        def is_refused():
            reply = small.do("CLUSTER", "DRAIN", shard_id(large))
            if reply == "+OK":  # The logged figures were older than the limit.
                status = await_goal(small)
                assert status["state"] == "failed" and "EVICT" in status["reason"], status
            return reply.startswith("-ERR") and "EVICT" in reply

        present = small.do("DBSIZE")
        wait_until(is_refused, "the refusal")
        expect((small.do("DBSIZE"), lost_keys(small, large)), (present, 0), "no key has moved or gone")

        with Connection(small.leader()) as client:
            client.ask("ACL SETUSER reader on nopass +@all -@admin")
            replies = [client.ask(line) for line in ("MULTI", f"CLUSTER DRAIN {shard_id(large)} EVICT", "EXEC")]
            check("not allowed in a transaction" in replies[-1][0], f"in a transaction: {replies}")
            client.ask("AUTH reader any")
            check(client.do("CLUSTER", "DRAIN", shard_id(large), "EVICT").startswith("-NOPERM"), "a restricted user")
        expect(small.do("CLUSTER", "DRAIN", shard_id(large), "EVICT"), "+OK", "DRAIN with EVICT")
        status, lost = await_goal(small), lost_keys(small)
        expect(status["state"], "done", "the state")
        check(lost > KEYS / 10 and 0.9 * lost <= status["evicted_keys"] <= lost, f"{lost} keys are gone: {status}")
        check(f"{status['evicted_keys']} keys were evicted" in status["reason"], f"the reason: {status}")
        small[0].kill()
        small.restart()
        expect(await_goal(small)["evicted_keys"], status["evicted_keys"], "the number after a restart")


@pytest.mark.smoke
def test_drain_that_just_fits():
    with cache("allkeys-lru", 1.2) as (small, large):
        expect(small.do("CLUSTER", "DRAIN", shard_id(large)), "+OK", "CLUSTER DRAIN")
        status = await_goal(small)
        expect((status["state"], status["reason"], status["evicted_keys"], lost_keys(small)), ("done", "", 0, 0),
               "the result")


def test_migrateslots():
    with cache("allkeys-lru", 0.5) as (small, large):
        def migrate(first, *option):
            expect(large.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, LAST_SLOT, "NODE", shard_id(small),
                            *option), "+OK", "CLUSTER MIGRATESLOTS")
            return shards.await_jobs(large)[0]

        job = migrate(1)
        check(job["state"] == "failed" and "EVICT" in job["message"], f"without EVICT: {job}")
        expect(lost_keys(small, large), 0, "the lost keys")
        expect(migrate(1 + job["moved_slots"], "EVICT")["state"], "success", "with EVICT")
        await_fact(lambda: large.jobs()[0]["evicted_keys"] == lost_keys(small, large) > 0, "the job counts the keys")
        large.do("SAVE")
        large[0].kill()
        large.restart()
        check(large.jobs()[0]["evicted_keys"] > 0, "the number is in the snapshot")


def test_rebalance_tool():
    with cache("volatile-lru", 0.25) as (small, large):
        def rebalance(*options):
            return subprocess.run([HAMOK_REBALANCE, *options,
                                   *("%s:%d" % group[0].address for group in (large, small))],
                                  capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS)

        done = rebalance()
        check(done.returncode == 1 and "--evict" in done.stderr, f"without --evict: {done}")
        expect(lost_keys(small, large), 0, "the lost keys")
        done = rebalance("--evict")
        check(done.returncode == 0 and "has evicted" in done.stdout, f"with --evict: {done}")
