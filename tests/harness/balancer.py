"""CLUSTER REBALANCE and DRAIN for the groups of shards.py, and slots that keep moving while a test runs.

`operator` is a Connection to a node that stays up."""
import concurrent.futures
import itertools
import threading

from harness import shards
from harness.connection import Connection
from harness.sentinels import fields
from harness.waits import wait_until

OPEN_STATES = ("running", "waiting")


def ask(operator, *words):
    """Repeats a CLUSTER command that is safe to repeat, until the shard that owns slot 0 has a leader."""
    def attempt():
        reply = operator.do("CLUSTER", *words)
        return None if shards.is_error(reply, (*shards.RETRY_ERRORS, "-UNKNOWN")) else reply

    reply = wait_until(attempt, f"a reply to CLUSTER {words}")
    assert not shards.is_error(reply), f"CLUSTER {words}: {reply}"
    return reply


def status(operator):
    return fields(ask(operator, "REBALANCE", "STATUS"))


def await_moved(operator, slots):
    """Waits until the open goal has moved more than that many slots. Returns their number, or None if it has ended."""
    def look():
        goal = status(operator)
        return goal if goal["state"] not in OPEN_STATES or goal["moved_slots"] > slots else None

    goal = wait_until(look, "slots move")
    return goal["moved_slots"] if goal["state"] in OPEN_STATES else None


def await_end(operator):
    """Returns the goal's final status. It may take any time while slots move."""
    moved = 0
    while moved is not None:
        moved = await_moved(operator, moved)
    return status(operator)


def hand_over(source, target):
    """Tries to move all slots but slot 0."""
    own = next(line for line in ask(source, "NODES").splitlines() if "myself" in line)
    ranges = [(max(int(each.split("-")[0]), 1), int(each.split("-")[-1])) for each in own.split()[8:] if each != "0"]
    if ranges:
        source.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *itertools.chain(*ranges), "NODE", ask(target, "MYID"))
    wait_until(lambda: all(fields(job)["state"] in shards.FINAL_STATES for job in ask(source, "GETSLOTMIGRATIONS")),
               "the end of all migrations")


class Shuffler:
    """`with Shuffler(groups) as shuffler:` gathers the slots on one shard after the other, and rebalances in between.
    Slot 0 is left alone, because keys in databases above 0 hold it in place. A job may fail, as FLUSHALL ends it."""

    def __init__(self, groups):
        # These connections stay logged in if the test sets a password.
        self.operators = [Connection(group.leader()) for group in groups]
        self.moved_slots = self.rebalances = 0
        self.stops = threading.Event()
        self.pool = concurrent.futures.ThreadPoolExecutor(1)

    def run(self):
        for target in itertools.cycle(self.operators):
            for source in self.operators:
                if source is not target:
                    hand_over(source, target)
            ask(target, "REBALANCE")
            self.moved_slots += await_end(target)["moved_slots"]
            self.rebalances += 1
            if self.stops.is_set():
                return

    def __enter__(self):
        self.future = self.pool.submit(self.run)
        return self

    def __exit__(self, *_):
        self.stops.set()
        self.pool.shutdown()
        for operator in self.operators:
            operator.close()
        self.future.result()
