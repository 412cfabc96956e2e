"""RQ, Sidekiq and Celery as Debian has them, unchanged, on three nodes while the leader is killed every 5 s.

Workers are the systems' own processes; each talks to one node, and is started again on the next one when it
ends, as a supervisor would. No job is lost, and none is done twice, beyond what the systems say of themselves:
An RQ worker drops a job if its connection ends just after BLPOP; the job must still be stored, and is queued again.
Sidekiq loses a job whose node dies before it has heard of it.
Celery's worker may wait for ever after a lost connection, beside Redis as well: it is started anew each time."""
import collections
import importlib.util
import os
import shutil
import subprocess
import sys
import time

import pytest
import redis

from harness import nodes, packages
from harness.checks import check
from harness.process import die_with_parent

pytestmark = [pytest.mark.libraries]

KILL_SECONDS = 5
DEAD_SECONDS = 1
QUIET_SECONDS = 30  # then nothing more will be done: Celery gives out again after 5
DROPPED_SECONDS = 10  # without progress, after which RQ's missing jobs are queued again
LONGEST_SECONDS = 120
FILES = {
    "work.py": """import time

def work(path, number):
    with open(path, "a", encoding="ascii") as file:
        file.write(f"{number}\\n")
    time.sleep(0.02)
""",
    "rq_worker.py": """import sys, redis, rq
connection = redis.Redis(port=int(sys.argv[1]))
rq.SimpleWorker(["jobs"], connection=connection).work(logging_level="ERROR")
""",
    "tasks.py": """import os, time, celery
url = os.environ["REDIS_URL"]
app = celery.Celery("tasks", broker=url, backend=url)
app.conf.update(worker_prefetch_multiplier=1, broker_transport_options={"visibility_timeout": 5})

@app.task
def work(path, number):
    with open(path, "a", encoding="ascii") as file:
        file.write(f"{number}\\n")
    time.sleep(0.1)
    return number * 2
""",
    "work.rb": """require 'sidekiq'
class Work
  include Sidekiq::Worker
  def perform(path, number)
    File.write(path, "#{number}\\n", mode: 'a')
    sleep 0.1
  end
end
""",
    "put.rb": """require './work'
Integer(ARGV[1]).times { |number| Work.perform_async(ARGV[0], number) }
""",
}


class System:
    """Jobs and workers of one kind."""

    def __init__(self, name, jobs, workers, command, most_lost, most_twice, may_freeze=False):
        self.name, self.jobs, self.command, self.may_freeze = name, jobs, command, may_freeze
        self.most_lost, self.most_twice = most_lost, most_twice  # for each node that is killed
        self.processes = [None] * workers
        self.path = os.path.abspath(name)
        self.restarts = -workers
        self.dropped = set()

    def tend(self, ports):
        """As many workers as there should be, whatever becomes of them."""
        for place, process in enumerate(self.processes):
            if process is None or process.poll() is not None:
                ports.rotate(1)
                self.processes[place] = start(self.command, ports[0])
                self.restarts += 1

    def stop(self):
        for process in filter(None, self.processes):
            process.kill()
            process.wait()

    def done(self):
        if not os.path.exists(self.path):
            return collections.Counter()
        with open(self.path, encoding="ascii") as file:
            return collections.Counter(int(line) for line in file)

    def facts(self, killed):
        done = self.done()
        lost, twice = self.jobs - len(done), sum(count > 1 for count in done.values())
        print(f"{self.name}: {self.restarts} workers started again, {twice} jobs done twice, "
              f"{len(self.dropped)} queued again, {lost} missing")
        return {f"{self.name} loses no job without need": lost <= killed * self.most_lost,
                f"{self.name} drops at most one job for each killed node": len(self.dropped) <= killed,
                f"{self.name} does none twice without need": twice <= killed * self.most_twice}


def start(command, port):
    words = [word.format(port=port) for word in command]
    environment = dict(os.environ, REDIS_URL=f"redis://127.0.0.1:{port}/0")
    return subprocess.Popen(words, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                            preexec_fn=die_with_parent)


def enqueue_for_rq(ports, path, number):
    """Through any node that answers. Who hears an error does not know, and looks."""
    import rq
    name = f"job-{number}"
    while True:
        try:
            with redis.Redis(port=ports[0]) as connection:
                queue = rq.Queue("jobs", connection=connection)
                if rq.job.Job.exists(name, connection=connection):
                    return
                queue.enqueue("work.work", path, number, job_id=name, result_ttl=600)
                return
        except redis.RedisError:
            ports.rotate(1)
            time.sleep(0.05)


def requeue_dropped(port, system):
    """Job.fetch() raises an error if the server has lost the job."""
    import rq
    with redis.Redis(port=port) as connection:
        queue = rq.Queue("jobs", connection=connection)
        if queue.count > 0:
            return
        for number in set(range(system.jobs)) - set(system.done()) - system.dropped:
            system.dropped.add(number)
            queue.enqueue_job(rq.job.Job.fetch(f"job-{number}", connection=connection))


def enqueue_for_others(port, sidekiq, celery):
    """At once, while all nodes are well."""
    check(start(["ruby", "put.rb", sidekiq.path, str(sidekiq.jobs)], port).wait() == 0, "Sidekiq takes jobs")
    put = f"import tasks\nfor n in range({celery.jobs}): tasks.work.delay({celery.path!r}, n)"
    check(start([sys.executable, "-c", put], port).wait() == 0, "Celery takes jobs")


def run(cluster, systems, jobs, kills):
    ports = collections.deque(node.address[1] for node in cluster)
    enqueue_for_others(ports[0], *systems[1:])
    killed, dead, number, seen = 0, None, 0, 0
    began = moment = seen_at = time.monotonic()
    while time.monotonic() < began + LONGEST_SECONDS:
        for system in systems:
            system.tend(ports)
        passed = time.monotonic() - moment
        if dead is None and passed >= KILL_SECONDS and killed < kills and all(system.done() for system in systems):
            dead, moment = nodes.leader(cluster), time.monotonic()
            dead.kill()
            killed += 1
        elif dead is not None and passed >= DEAD_SECONDS:
            dead.start()
            nodes.await_ok(dead, "SET back yes")
            dead = None
            for system in systems:
                if system.may_freeze:
                    system.stop()
        if number < jobs:
            enqueue_for_rq(ports, systems[0].path, number)
            number += 1
        count = sum(len(system.done()) for system in systems)
        if count != seen:
            seen, seen_at = count, time.monotonic()
        if dead is None and killed == kills and number == jobs and time.monotonic() > seen_at + DROPPED_SECONDS:
            requeue_dropped(ports[0], systems[0])
        at_rest = count == jobs * len(systems) or time.monotonic() > seen_at + QUIET_SECONDS
        if dead is None and killed == kills and at_rest:
            break
        time.sleep(0.1)
    return killed


@pytest.mark.parametrize("jobs, kills", [pytest.param(60, 1, id="one_kill", marks=pytest.mark.full),
                                         pytest.param(150, 3, id="three_kills", marks=pytest.mark.long)])
def test_leaders_are_killed(cluster, directory, monkeypatch, jobs, kills):
    """`jobs`: of each system."""
    for module in ("rq", "celery"):
        if importlib.util.find_spec(module) is None:
            packages.skip(f"there is no python3-{module}")
    if shutil.which("sidekiq") is None:
        packages.skip("there is no ruby-sidekiq")
    monkeypatch.chdir(directory)
    for name, text in FILES.items():
        with open(name, "w", encoding="ascii") as file:
            file.write(text)
    systems = [
        System("RQ", jobs, 2, [sys.executable, "rq_worker.py", "{port}"], most_lost=0, most_twice=2),
        System("Sidekiq", jobs, 1, ["sidekiq", "-r", "./work.rb", "-c", "1"], most_lost=1, most_twice=0),
        System("Celery", jobs, 1, [sys.executable, "-m", "celery", "-A", "tasks", "worker", "--pool", "solo"],
               most_lost=1, most_twice=2, may_freeze=True),
    ]
    try:
        killed = run(cluster, systems, jobs, kills)
    finally:
        for system in systems:
            system.stop()
    facts = {"leaders were killed": killed == kills, "equal digests on all nodes": nodes.equal_states(cluster)}
    for system in systems:
        facts.update(system.facts(killed))
    for text, holds in facts.items():
        check(holds, text)
