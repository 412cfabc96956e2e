"""CLUSTER REBALANCE, CLUSTER DRAIN and cluster-rebalance on-join, with real processes.
tests/unit/shards/test_balance_plan.c covers the plan, and the simulator the races."""
import contextlib
import threading
import time

import pytest

from harness import balancer, build, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.sentinels import fields
from harness.waits import wait_until

pytestmark = pytest.mark.no_sanitizers

FAST = ["--cluster-migration-pace", "100"]
FILL = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, string.rep('x', ARGV[2])) end"
OPEN_STATES = ("running", "waiting")


@pytest.fixture
def groups():
    """The first of three shards has all slots."""
    with shards.Shards(build.SERVER, [1, 1, 1], FAST) as started:
        yield started


def fill(group, prefix, count, size):
    """Requires a group that owns all slots, or a prefix with a hash tag."""
    expect(group.do("EVAL", FILL, 1, prefix, count, size), None, f"{count} keys {prefix}")


def await_status(group, condition, what):
    def ask():
        with contextlib.suppress(OSError):
            reply = group.do("CLUSTER", "REBALANCE", "STATUS")
            return not shards.is_error(reply) and condition(fields(reply)) and fields(reply)
        return None

    return wait_until(ask, what)


def await_end(group):
    return await_status(group, lambda status: status["state"] not in OPEN_STATES, "the end of the goal")


def reach(group, *words):
    expect(group.do("CLUSTER", *words), "+OK", f"CLUSTER {words[0]}")
    return await_end(group)


def expect_refusal(reply, text):
    check(shards.is_error(reply) and text in reply, f"{reply!r} is an error with {text!r}")


def cluster_info(group):
    return dict(line.split(":", 1) for line in group.do("CLUSTER", "INFO").splitlines())


def slot_counts(groups):
    return [sum(last - first + 1 for first, last in ranges) for ranges in shards.await_agreement(groups)]


class Writer(threading.Thread):
    """Increments counters in many slots, and knows the least and the most that each can be."""

    def __init__(self, groups):
        super().__init__()
        self.client = shards.Client(*groups)
        self.least, self.most = [0] * 200, [0] * 200
        self.is_stopped, self.problems = False, []

    def run(self):
        while not self.is_stopped and not self.problems:
            for number in range(len(self.least)):
                self.increment(number)
                time.sleep(0.002)

    def increment(self, number):
        self.most[number] += 1
        with contextlib.suppress(ConnectionError):
            reply = self.client.do("INCR", f"counter:{number}")
            if isinstance(reply, int) and self.least[number] < reply <= self.most[number]:
                self.least[number] = reply
            elif not shards.is_error(reply, "-UNKNOWN"):
                self.problems.append(f"counter {number}: {reply} after {self.least[number]}")

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.is_stopped = True
        self.join()
        self.client.__exit__()


def kill_leader_during_job(group, observer):
    """The job is slow until then, so that it cannot end before."""
    await_status(observer, lambda status: status["moved_slots"] > 0, "progress")
    dead = group.kill_leader()
    group.restart(dead)


def set_pace(groups, pace):
    for group in groups:
        wait_until(lambda group=group: group.do("CONFIG", "SET", "cluster-migration-pace", pace) == "+OK", "the pace")


@pytest.mark.full
def test_failovers_under_load():
    with shards.Shards(build.SERVER, [3, 1, 1], meet=False) as groups:
        first, second, third = groups
        fill(first, "key:", 20000, 500)
        fill(first, "{skewed}", 2000, 500)
        shards.meet(second, first)
        shards.meet(third, first)
        shards.await_agreement(groups)
        with Writer(groups) as writer:
            set_pace(groups, 1)
            expect(second.do("CLUSTER", "REBALANCE"), "+OK", "CLUSTER REBALANCE")
            kill_leader_during_job(first, second)
            set_pace(groups, 100)
            status = await_end(second)
            expect((status["state"], status["measure"]), ("done", "bytes"), "the rebalance")
            counts = slot_counts(groups)
            expect(status["moved_slots"], counts[1] + counts[2], "no slot has moved twice")
            sizes = [group.do("DBSIZE") for group in groups]
            check(min(sizes) > 0.93 * max(sizes), f"the keys are spread evenly: {sizes}")

            set_pace(groups, 1)
            expect(first.do("CLUSTER", "DRAIN", first.node_id()), "+OK", "CLUSTER DRAIN of the home")
            await_status(third, lambda status: status["draining"], "the new goal")
            kill_leader_during_job(first, third)
            set_pace(groups, 100)
            status = await_end(third)
            expect((status["state"], status["moved_slots"]), ("done", counts[0]), "the drain")
            shards.await_agreement([second, third])
        expect(writer.problems, [], "the replies")
        with shards.Client(second, third) as client:
            values = [int(client.do("GET", f"counter:{number}")) for number in range(len(writer.least))]
        check(all(0 < low <= value <= high for low, value, high in zip(writer.least, values, writer.most)),
              "no write is lost")
        expect([first.do("DBSIZE"), second.do("DBSIZE") + third.do("DBSIZE")], [0, 22200], "the keys")
        expect(await_end(first)["state"], "done", "the drained shard's view")
        expect_refusal(first.do("CLUSTER", "REBALANCE"), "this shard has been forgotten")
        expect(reach(second, "DRAIN", first.node_id())["state"], "done", "a repeated drain")


@pytest.mark.smoke
def test_bad_input(groups):
    first, second, third = groups
    for words in (("REBALANCE", "NOW"), ("REBALANCE", "STATUS", "x"), ("REBALANCE", "CANCEL", "x"),
                  ("REBALANCE", "EVICT"), ("REBALANCE", "CANCEL", "DRYRUN"), ("REBALANCE", "SLOTS", "SLOTS")):
        expect_refusal(first.do("CLUSTER", *words), "syntax error")
    expect_refusal(first.do("CLUSTER", "DRAIN"), "wrong number of arguments")
    for name in ("", "f" * 40, "a\r\n+OK", "x" * 100000):
        expect_refusal(first.do("CLUSTER", "DRAIN", second.node_id(), name), "Unknown node")
    expect_refusal(first.do("CLUSTER", "DRAIN", *[second.node_id()] * 65), "at most 64")
    expect_refusal(third.do("CLUSTER", "DRAIN", first.node_id(), second.node_id(), third.node_id()), "the last shard")
    expect_refusal(second.do("CLUSTER", "REBALANCE", "CANCEL"), "no rebalance or drain is in progress")
    expect_refusal(first.do("EVAL", "return redis.call('CLUSTER', 'REBALANCE')", 0), "not allowed")
    expect(first.do("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-@admin"), "+OK", "a user")
    with Connection(second.leader()) as connection:
        expect([connection.do("MULTI"), connection.do("CLUSTER", "REBALANCE")], ["+OK", "+QUEUED"], "MULTI")
        expect_refusal(connection.do("EXEC")[0], "not allowed in a transaction")
        expect(connection.do("AUTH", "app", "secret"), "+OK", "AUTH")
        expect_refusal(connection.do("CLUSTER", "REBALANCE"), "NOPERM")
        expect_refusal(connection.do("CLUSTER", "DRAIN", "x"), "NOPERM")
        expect(first.do("ACL", "SETUSER", "mover", "on", ">secret", "+cluster"), "+OK", "a user who may not delete")
        expect(connection.do("AUTH", "mover", "secret"), "+OK", "AUTH")
        expect_refusal(connection.do("CLUSTER", "REBALANCE", "SLOTS", "EVICT", "WITHGOAL"), "NOPERM")
        check(not shards.is_error(balancer.ask(connection, "REBALANCE", "SLOTS", "DRYRUN")), "without EVICT")
    with Connection(third.leader()) as operator:
        plan = fields(balancer.ask(operator, "DRAIN", first.node_id(), "EVICT", "DRYRUN"))
    expect((plan["measure"], sorted(fields(shard)["share"] for shard in plan["shards"])), ("slots", [0, 8192, 8192]),
           "a plan")
    expect_refusal(third.do("CLUSTER", "DRAIN", *(group.node_id() for group in groups), "DRYRUN"), "the last shard")
    expect(cluster_info(first)["cluster_rebalance_state"], "none", "no goal has begun")
    expect(second.do("CLUSTER", "REBALANCE", "WITHGOAL"), 1, "the goal's number")


def test_waiting_and_cancelling(groups):
    first, second, third = groups
    third[0].kill()
    expect(first.do("CLUSTER", "REBALANCE"), "+OK", "CLUSTER REBALANCE while a shard is down")
    await_status(second, lambda status: status["state"] == "waiting", "the wait")
    check("is unreachable" in cluster_info(second)["cluster_rebalance_reason"], "the reason in CLUSTER INFO")
    expect(reach(second, "REBALANCE", "CANCEL")["state"], "cancelled", "the goal")
    expect(first.do("CLUSTER", "REBALANCE"), "+OK", "CLUSTER REBALANCE")
    third.restart()
    status = await_end(first)
    expect((status["state"], status["measure"], status["jobs"]), ("done", "slots", 2), "the goal continues")
    expect(sorted(slot_counts([first, second, third])), [5461, 5461, 5462], "the slots of empty shards")


def try_large_slot(first, second, third):
    groups = [first, second, third]
    (low, high), = shards.await_agreement(groups)[2]
    tag = shards.tag_in(low + 10, high - 10)
    fill(third, tag, 40, 100000)
    for group in groups:
        expect(group.do("CONFIG", "SET", "cluster-migration-max-slot-size", "1mb"), "+OK", "the limit")
    named = f"cluster-migration-max-slot-size: slot {shards.key_slot(tag)} of shard"
    status = reach(first, "REBALANCE")
    check(status["state"] == "uneven" and named in status["reason"], f"the rebalance: {status}")
    own_id = third.do("CLUSTER", "MYSHARDID")
    status = reach(first, "DRAIN", own_id)
    check(status["state"] == "failed" and named in status["reason"], f"the drain: {status}")
    expect(slot_counts(groups)[2], 1, "only the large slot is left")

    for group in groups:
        expect(group.do("CONFIG", "SET", "cluster-migration-max-slot-size", "64mb"), "+OK", "the limit")
    for group in (first, second):
        with Connection(group.leader()) as connection:
            expect(group.do("CONFIG", "SET", "maxmemory", connection.counted_memory() + 1500000), "+OK", "maxmemory")

    def is_refused():
        reply = first.do("CLUSTER", "DRAIN", own_id)
        if reply == "+OK":  # The logged figures were older.
            assert await_end(first)["state"] == "failed"
        return "have room for" in reply

    wait_until(is_refused, "the refusal for lack of memory")
    expect(first.do("CONFIG", "SET", "maxmemory", 0), "+OK", "maxmemory")
    wait_until(lambda: first.do("CLUSTER", "DRAIN", own_id) == "+OK", "the drain is accepted")
    expect((await_end(first)["state"], first.do("DBSIZE")), ("done", 40), "the drain")
    expect(second.do("CONFIG", "SET", "maxmemory", 0), "+OK", "maxmemory")


def try_on_join(first, second, third):
    """The third shard has been drained, and returns."""
    expect(first.do("FLUSHALL"), "+OK", "FLUSHALL")
    expect(first.do("CONFIG", "SET", "cluster-rebalance", "on-join"), "+OK", "cluster-rebalance")
    goal = await_end(first)["goal"]
    wait_until(lambda: cluster_info(third)["cluster_state"] == "fail", "the shard knows that it is forgotten")
    shards.meet(third, first)
    await_status(first, lambda status: status["goal"] > goal and status["state"] == "done", "the rebalance")
    expect(sorted(slot_counts([first, second, third])), [5461, 5461, 5462], "the slots")


def test_large_slot_and_on_join(groups):
    shards.spread_slots(groups)
    try_large_slot(*groups)
    try_on_join(*groups)


def test_lost_home(groups):
    """The goal passes to the heir, and waits for the slots that it has left vacant."""
    first, second, third = groups
    shards.spread_slots(groups)
    home_id = first.node_id()
    lost = [slot for low, high in shards.await_agreement([first, second, third])[0] for slot in range(low, high + 1)]
    expect(lost[0], 0, "the first shard is the home")
    second[0].kill()
    expect(first.do("CLUSTER", "REBALANCE"), "+OK", "CLUSTER REBALANCE")
    await_status(third, lambda status: status["state"] == "waiting", "the goal reaches another shard")
    first[0].kill()
    second.restart()
    wait_until(lambda: second.do("CLUSTER", "FORGET", home_id, "FORCE", "VACANT") == "+OK", "CLUSTER FORGET")
    await_status(second, lambda status: "slots are not served" in status["reason"], "the wait for vacant slots")
    wait_until(lambda: second.do("CLUSTER", "ADDSLOTS", *lost) == "+OK", "CLUSTER ADDSLOTS")
    expect(await_end(second)["state"], "done", "the goal")
    expect(slot_counts([second, third]), [8192, 8192], "the slots")


def test_eviction():
    """The second shard has a quarter of the memory that the keys need."""
    with shards.Shards(build.SERVER, [1, 1], FAST, meet=False) as (large, small):
        fill(large, "key:", 16000, 1000)
        shards.meet(small, large)
        shards.await_agreement([large, small])
        with Connection(small.leader()) as connection:
            is_exact = connection.info_fields("mem_allocator")[0].startswith("jemalloc")
            expect(small.do("CONFIG", "SET", "maxmemory", connection.counted_memory() + 4000000), "+OK", "maxmemory")

        expect(large.do("CONFIG", "SET", "maxmemory-policy", "volatile-lru"), "+OK", "the policy")
        reply = large.do("CLUSTER", "DRAIN", large.node_id())
        expect_refusal(reply if reply != "+OK" else "-" + await_end(large)["reason"], "have room for")
        expect(small.do("DBSIZE"), 0, "a drain of keys that can be neither stored nor evicted does not begin")
        if not is_exact:  # Under a sanitizer, eviction frees no memory.
            return

        expect(large.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), "+OK", "the policy")
        status = reach(large, "REBALANCE")
        check(status["state"] == "uneven" and status["moved_slots"] > 0, f"the rebalance: {status}")
        kept = large.do("DBSIZE") + small.do("DBSIZE")
        check(kept > 15000, f"a rebalance does not rely on eviction: {kept} keys are left")
        wait_until(lambda: small.do("CLUSTER", "DRAIN", large.node_id(), "EVICT") == "+OK", "the drain with EVICT")
        expect(await_end(small)["state"], "done", "the drain of a cache")


def test_single_group():
    with shards.Shards(build.SERVER, [1], FAST) as (group,):
        expect_refusal(group.do("CLUSTER", "REBALANCE"), "has not met another shard")
        check("cluster_rebalance_state" not in cluster_info(group), "CLUSTER INFO of a single group")
