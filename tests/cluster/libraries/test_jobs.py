"""Workers on redis-py take jobs from a list on three nodes while the leader is killed again and again.

A worker moves each job to a list of its own (BLMOVE, without a time-out), does it, and removes it
there. When its node dies it goes to the next one. No job is lost or done twice, and no worker waits
for ever."""
import collections
import threading
import time

import pytest
import redis

from harness import nodes, scope
from harness.checks import check
from harness.waits import PATIENCE_SECONDS

pytestmark = [pytest.mark.libraries]

WORKERS = 6
PAUSE_SECONDS = 0.012  # between two jobs: the workers are quicker, and wait
DEAD_SECONDS = 1
END = "end"  # the job after which a worker goes home


class Worker(threading.Thread):
    def __init__(self, number, ports):
        super().__init__(daemon=True)
        self.own_list = f"worker:{number}"
        self.ports = collections.deque(ports)
        self.ports.rotate(number)
        self.done = []
        self.refused = collections.Counter()  # what it was told, and how often
        self.is_stopped = False

    def stop(self):
        """The nodes must have ended, or a BLMOVE keeps waiting."""
        self.is_stopped = True
        self.join(PATIENCE_SECONDS)

    def run(self):
        while END not in self.done and not self.is_stopped:
            client = redis.Redis(port=self.ports[0], decode_responses=True)
            try:
                self.work(client)
            except redis.exceptions.RedisError as error:
                self.refused[type(error).__name__] += 1
                self.ports.rotate(1)
                time.sleep(0.01)
            client.close()

    def work(self, client):
        """What is in the worker's list may have come there when nobody heard of it any more."""
        while True:
            for job in client.lrange(self.own_list, 0, -1):
                if job not in self.done:
                    self.done.append(job)
                client.lrem(self.own_list, 1, job)
            if END in self.done:
                return
            client.blmove("jobs", self.own_list, 0, "LEFT", "RIGHT")


def push(node, job):
    """A living node does not say no while there is no leader."""
    reply = node.do("RPUSH", "jobs", job)
    if not isinstance(reply, int):
        raise RuntimeError(f"RPUSH jobs {job}: {reply}")


def restart(node):
    node.start()
    nodes.await_ok(node, "SET back yes")


def push_all(cluster, jobs):
    """How many leaders were killed meanwhile."""
    killed, dead, moment = 0, None, None
    for job in range(jobs):
        if job in (jobs // 4, jobs * 3 // 4):
            if dead is not None:
                restart(dead)
            dead, moment = nodes.leader(cluster), time.monotonic()
            dead.kill()
            killed += 1
        elif dead is not None and time.monotonic() >= moment + DEAD_SECONDS:
            restart(dead)
            dead = None
        living = [node for node in cluster if node is not dead]
        push(living[job % len(living)], job)
        time.sleep(PAUSE_SECONDS)
    if dead is not None:
        restart(dead)
    return killed


@pytest.mark.parametrize("jobs", [pytest.param(300, marks=pytest.mark.full),
                                  pytest.param(1000, marks=pytest.mark.long)])
def test_leaders_are_killed(cluster, jobs):
    workers = [Worker(i, [node.address[1] for node in cluster]) for i in range(WORKERS)]
    for worker in workers:
        worker.start()
        scope.on_exit(worker.stop)
    killed = push_all(cluster, jobs)
    for _ in workers:
        push(cluster[0], END)
    deadline = time.monotonic() + PATIENCE_SECONDS
    for worker in workers:
        worker.join(max(0, deadline - time.monotonic()))
    done = collections.Counter(job for worker in workers for job in worker.done)
    print(f"{killed} leaders killed; jobs by worker: {[len(worker.done) for worker in workers]}; "
          f"refusals: {[dict(worker.refused) for worker in workers]}")
    check(killed >= 2, "leaders were killed")
    check(not any(worker.is_alive() for worker in workers), "no worker is frozen")
    check(all(done[str(job)] > 0 for job in range(jobs)), "no job is lost")
    check(all(done[str(job)] < 2 for job in range(jobs)), "no job is done twice")
    check(cluster[0].do("KEYS", "*") == ["back"], "nothing is left")
    check(nodes.equal_states(cluster), "equal digests on all nodes")
