"""hamok rebalance. tests/cluster/shards/test_rebalance.py runs it under load, and has the name hamok-rebalance."""
import re
import signal

import pytest

from harness import balancer, build, shards
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

FAST = ["--cluster-migration-pace", "100"]
FILL = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, string.rep('x', 1000)) end"


def succeed(admin, *words):
    done = admin.run("rebalance", *words)
    check(done.returncode == 0, done)
    return done.stdout


def slot_counts(groups):
    return [sum(last - first + 1 for first, last in ranges) for ranges in shards.await_agreement(groups)]


def status(group):
    with Connection(group.leader()) as operator:
        return balancer.status(operator)


@pytest.mark.smoke
def test_measures_and_plans():
    with shards.Shards(build.SERVER, [1, 1], FAST, meet=False) as groups:
        first, second = groups
        admin = Admin.of(first)
        check("only one shard" in succeed(admin), "a single group")
        first.do("EVAL", FILL, 1, "key", 3000)
        first.do("EVAL", FILL, 1, shards.tag_in(1, 100), 1000)
        shards.meet(second, first)
        for words in (["--by", "keys"], ["--cancel", "--dry-run"], ["now"]):
            expect(admin.run("rebalance", *words).returncode, 2, words)
        await_fact(lambda: len(re.findall(r"would end with 2\.\d MB", succeed(admin, "--dry-run"))) == 2, "the plan")
        expect(succeed(admin, "--dry-run", "--by", "slots").count("would end with 8192 slots"), 2, "the plan by slots")
        check("No rebalance" in succeed(admin, "--cancel"), "nothing to cancel")
        expect(status(first)["state"], "none", "nothing has begun")

        check("The shards are balanced" in succeed(admin), "by bytes")
        check(abs(first.do("DBSIZE") - second.do("DBSIZE")) < 150 and slot_counts(groups)[0] < 7000, "equal sizes")
        succeed(Admin.of(second), "--by", "SLOTS")
        expect(slot_counts(groups), [8192, 8192], "equal slots")
        expect(succeed(admin, "--dry-run", "--by", "slots").count("would keep them"), 2, "the plan afterwards")

        first.do("ACL", "SETUSER", "watcher", "on", "nopass", "+info", "+raft")
        done = admin.run("--user", "watcher", "rebalance", REDISCLI_AUTH="any")
        check(done.returncode == 1 and "NOPERM" in done.stderr and "--user" in done.stderr, done)

        second[0].kill()
        await_fact(lambda: "It would wait: shard" in succeed(admin, "--dry-run"), "the plan with a shard down")
        check("has begun" in succeed(admin, "--no-wait"), "--no-wait")
        number = status(first)["goal"]
        succeed(admin, "--no-wait")
        expect((status(first)["goal"], status(first)["state"]), (number, "waiting"), "a repetition keeps the goal")
        check("Cancelled" in succeed(admin, "--cancel"), "--cancel")

        def cancel(program):
            program.send_signal(signal.SIGCONT)
            await_fact(lambda: status(first)["goal"] > number, "the next goal")
            succeed(admin, "--cancel")

        done = admin.run_paused(("WITHGOAL", 1), cancel, "rebalance")
        check(done.returncode == 1 and "was cancelled" in done.stderr, done)


def test_an_outdated_shard_does_not_end_the_wait():
    """The node that has accepted the goal dies, and the other shard still shows the previous goal as done."""
    with shards.Shards(build.SERVER, [1, 1], FAST) as groups:
        first, second = groups
        admin = Admin.of(first)
        succeed(admin)
        shards.migrate(first, second, (1, 4000))

        def hide_goal(program):
            second[0].kill()
            program.send_signal(signal.SIGCONT)
            await_fact(lambda: status(first)["goal"] == 2, "the new goal")
            first[0].kill()
            second.restart()
            expect((status(second)["goal"], status(second)["state"]), (1, "done"), "the outdated goal")
            with Connection(second[0]) as watcher:
                await_fact(lambda: int(watcher.info("total_connections_received")) > 15 or program.poll() is not None,
                           "it has asked that shard")
            first.restart()

        done = admin.run_paused(("WITHGOAL", 1), hide_goal, "rebalance")
        check(done.returncode == 0, done)
        expect(slot_counts(groups), [8192, 8192], "the slots when it has ended")
