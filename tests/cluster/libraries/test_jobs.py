"""Workers on redis-py take jobs from a list on three nodes while the leader is killed every 5 s.

usage: tests/cluster/libraries/test_jobs.py SERVER

A worker moves each job to a list of its own (BLMOVE, without a time-out), does it, and removes it
there. When its node dies it goes to the next one. No job is lost or done twice, and no worker waits
for ever. Ends with "N passed, N failed", as soon as the jobs are done."""
import collections
import os
import sys
import threading
import time

import redis

HERE = os.path.dirname(os.path.abspath(__file__))

from harness import nodes
from harness.waits import PATIENCE_SECONDS

JOBS = 1000
WORKERS = 6
PAUSE_SECONDS = 0.012  # between two jobs: the workers are quicker, and wait
KILL_SECONDS = 5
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

    def run(self):
        while END not in self.done:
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
    reply = node.ask(f"RPUSH jobs {job}")
    if not reply.startswith(b":"):
        raise RuntimeError(f"RPUSH jobs {job}: {reply}")


def push_all(cluster):
    """How many leaders were killed meanwhile."""
    killed, dead = 0, None
    moment = time.monotonic()
    for job in range(JOBS):
        passed = time.monotonic() - moment
        if dead is None and passed >= KILL_SECONDS:
            dead, moment = nodes.leader(cluster), time.monotonic()
            dead.kill()
            killed += 1
        elif dead is not None and passed >= DEAD_SECONDS:
            dead.start()
            nodes.await_ok(dead, "SET back yes")
            dead = None
        living = [node for node in cluster if node is not dead]
        push(living[job % len(living)], job)
        time.sleep(PAUSE_SECONDS)
    if dead is not None:
        dead.start()
        nodes.await_ok(dead, "SET back yes")
    return killed


def main(arguments):
    if len(arguments) != 1:
        sys.exit(__doc__)
    facts = {}
    with nodes.Cluster(os.environ.get("HAMOK_SERVER") or arguments[0], 3) as cluster:
        workers = [Worker(i, [node.address[1] for node in cluster]) for i in range(WORKERS)]
        for worker in workers:
            worker.start()
        try:
            killed = push_all(cluster)
            for _ in workers:
                push(cluster[0], END)
            deadline = time.monotonic() + PATIENCE_SECONDS
            for worker in workers:
                worker.join(max(0, deadline - time.monotonic()))
            done = collections.Counter(job for worker in workers for job in worker.done)
            facts = {
                "leaders were killed": killed >= 2,
                "no worker is frozen": not any(worker.is_alive() for worker in workers),
                "no job is lost": all(done[str(job)] > 0 for job in range(JOBS)),
                "no job is done twice": all(done[str(job)] < 2 for job in range(JOBS)),
                "nothing is left": cluster[0].ask("KEYS *") == b"*1\r\n$4\r\nback\r\n",
                "equal digests on all nodes": nodes.equal_states(cluster),
            }
            print(f"{killed} leaders killed; jobs by worker: {[len(worker.done) for worker in workers]}; "
                  f"refusals: {[dict(worker.refused) for worker in workers]}")
        except (RuntimeError, TimeoutError) as error:
            facts[f"{type(error).__name__}: {error}"] = False
        if not all(facts.values()):
            for node in cluster:
                print(f"--- {node.address}\n{node.log()[-2000:]}")
    for text, holds in facts.items():
        if not holds:
            print(f"FAILED {text}")
    failed = list(facts.values()).count(False)
    print(f"{len(facts) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
