"""Clients of a single Redis, and job queues in database 1, use the standalone port while one shard grows to three and
shrinks again, and leaders are killed. Their nodes stay up, so they must see no error."""
import collections
import contextlib
import os
import subprocess
import sys
import threading

import pytest

from harness import balancer, build, nodes, packages, shards
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = [pytest.mark.libraries, pytest.mark.no_sanitizers]

LIBRARIES = ("redis-py", "ioredis", "ioredis-6", "redis", "redis-6")  # "redis" is node-redis
QUEUES = ("sidekiq", "rq", "celery", "bullmq")
# However slow the machine is, a command waits for the end of an election.
PATIENT = ["--raft-unsealed-timeout", "60000"]


def command_of(program, port, name):
    if program.startswith("sidekiq"):
        path = os.path.join(packages.CLIENTS, "standalone.rb")
        return ["ruby", path, name] if program == "sidekiq" else ["sidekiq", "-r", path, "-q", name, "-c", "2"]
    if program.startswith(("redis-py", "rq", "celery")):
        return [sys.executable, os.path.join(packages.CLIENTS, "standalone.py"), program, str(port), name]
    return ["node", os.path.join(build.NPM, "standalone.mjs"), program, str(port), name]


class Application:
    """A program of clients/standalone.*, with its worker if it is a job queue."""

    def __init__(self, program, node):
        port = node.standalone[1]
        self.name, self.has_jobs = f"{program}-{port}", program in QUEUES
        self.rounds, self.done, self.errors, self.output = 0, collections.Counter(), [], []
        environment = {**os.environ, "REDIS_URL": f"redis://127.0.0.1:{port}/1"}
        self.processes = [
            subprocess.Popen(command_of(each, port, self.name), stdin=subprocess.PIPE, text=True,
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=environment,
                             preexec_fn=die_with_parent)
            for each in ([program, f"{program}-worker"] if self.has_jobs else [program])]
        self.readers = [threading.Thread(target=self.read, args=[each], daemon=True) for each in self.processes]
        for reader in self.readers:
            reader.start()

    def read(self, process):
        for line in process.stdout:
            kind, _, rest = line.partition(" ")
            if kind == "ok":
                self.rounds = int(rest)
            elif kind == "done":
                self.done[int(rest)] += 1
            else:
                (self.errors if kind == "error" else self.output).append(line)

    def progress(self):
        for process, reader in zip(self.processes, self.readers):
            if process.poll() is not None:
                reader.join()
                raise ChildProcessError(f"{self.name} has exited:\n{''.join(self.errors + self.output[-30:])}")
        return min(self.rounds, len(self.done)) if self.has_jobs else self.rounds

    def finish(self):
        self.processes[0].stdin.close()
        status = self.processes[0].wait(PATIENCE_SECONDS)
        self.readers[0].join()
        check(status == 0, f"{self.name} exits with {status}:\n{''.join(self.output[-30:])}")
        if self.has_jobs:
            await_fact(lambda: len(self.done) >= self.rounds, f"{self.name} does all jobs")
            expect([number for number in range(1, self.rounds + 1) if self.done[number] != 1], [],
                   f"{self.name}: jobs that were not done exactly once")
        expect(self.errors, [], f"the errors of {self.name}")
        print(f"{self.name}: {self.rounds} {'jobs' if self.has_jobs else 'rounds'}")

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()


def await_progress(applications, when):
    for application, before in [(each, each.progress()) for each in applications]:
        wait_until(lambda: application.progress() >= before + 2, f"{application.name} continues {when}")


@contextlib.contextmanager
def running(programs, node):
    """Checks the applications' results at the end."""
    with contextlib.ExitStack() as stack:
        applications = [stack.enter_context(contextlib.closing(Application(program, node)))
                        for program in programs]
        await_progress(applications, "at its start")
        yield applications
        for application in applications:
            application.finish()


def survivor(group):
    """A node that never leads, and so is never killed."""
    node = nodes.follower(group)
    expect(shards.do(node, "CONFIG", "SET", "raft-priority", 0), "+OK", "raft-priority")
    return node


def fill(node, count):
    """Enough keys for a migration of many steps."""
    with Connection(node.standalone) as client:
        for start in range(0, count, 1000):
            client.socket.sendall(b"".join(request("SET", f"filler:{start + i}", "x" * 200) for i in range(1000)))
            expect({client.read() for _ in range(1000)}, {"+OK"}, "the replies to SET")


def fail_over(group, applications):
    dead = group.kill_leader()
    await_progress(applications, "after a failover")
    group.restart(dead)


def set_pace(operator, percent):
    wait_until(lambda: operator.do("CONFIG", "SET", "cluster-migration-pace", percent) == "+OK", "the pace is set")


def pursue(operator, goal, victims, applications):
    """Kills the leader of each of `victims`, each time after slots have moved. The slow pace keeps the goal open."""
    set_pace(operator, 3)
    balancer.ask(operator, *goal)
    moved, kills = 0, 0
    for group in victims:
        moved = None if moved is None else balancer.await_moved(operator, moved)
        fail_over(group, applications)
        kills += moved is not None
    print(f"{goal[0]}: {len(victims)} leaders killed, {kills} of them while slots moved")
    set_pace(operator, 100)
    final = balancer.await_end(operator)
    expect((final["state"], final["reason"]), ("done", ""), goal[0])
    await_progress(applications, f"after {goal[0]}")


LONG = [pytest.mark.long, pytest.mark.starts_first]


@pytest.mark.smoke
@pytest.mark.parametrize("programs, order, is_long", [
    pytest.param(["redis-py"], "connection", False, id="redis_py"),
    pytest.param(LIBRARIES, "connection", True, id="libraries", marks=LONG),
    pytest.param(QUEUES, "connection", True, id="job_queues", marks=LONG),
    pytest.param(("redis-py", "ioredis", "bullmq"), "slot", True, id="slot_order", marks=LONG)])
@pytest.mark.sampled
def test_grow_and_shrink(programs, order, is_long):
    if is_long:
        packages.install(build.NPM)
    sizes, keys = ([3, 3, 3], 15_000) if is_long else ([3, 3, 1], 3000)
    arguments = [*PATIENT, "--standalone-pipeline-order", order]
    with shards.Shards(build.SERVER, sizes, arguments, meet=False, standalone=True) as groups:
        first, second, third = groups
        node = survivor(first)
        fill(node, keys)
        with running(programs, node) as applications, Connection(node) as operator:
            for group in groups[1:]:
                shards.meet(group, first)
            shards.await_agreement(groups)
            pursue(operator, ["REBALANCE"], [first, second, third, first] if is_long else [second], applications)
            check(all(group.do("DBSIZE") > keys // 4 for group in groups), "the keys are spread")
            if is_long:  # Database 1 is on another shard than these clients' node.
                with running(programs, survivor(second)) as visitors:
                    for group in groups:
                        fail_over(group, applications + visitors)
            pursue(operator, ["DRAIN", second.node_id(), third.node_id()],
                   [second, first, third, first] if is_long else [first], applications)
            for each in (*second, *third):
                each.kill()
            await_progress(applications, "with one shard again")
        expect(len(first.do("KEYS", "filler:*")), keys, "the keys of the remaining shard")
        check(nodes.equal_states(first), "equal digests")
