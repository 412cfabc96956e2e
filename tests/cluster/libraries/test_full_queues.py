"""A queue without consumers fills three nodes with default settings. Then its workers drain it, with no operator."""
import os
import re
import shutil
import subprocess

import pytest

from harness import build, packages, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import limited, restart
from harness.process import Process
from harness.waits import await_fact

pytestmark = [pytest.mark.libraries, pytest.mark.full]


def bullmq(port):
    packages.install(build.NPM)
    return [["node", os.path.join(build.NPM, "full_queue.mjs"), role, str(port)] for role in ("add", "work")]


def sidekiq(port):
    if shutil.which("sidekiq") is None:
        packages.skip("there is no ruby-sidekiq")
    path, url = os.path.join(packages.CLIENTS, "full_queue.rb"), f"REDIS_URL=redis://127.0.0.1:{port}"
    return [["env", url, "ruby", path], ["env", url, "sidekiq", "-r", path, "-c", "4"]]


def produce(command, *sizes):
    """Adds jobs of these sizes in turn, until each size has been refused."""
    return subprocess.run(command, env=dict(os.environ, JOB_BYTES=" ".join(map(str, sizes))), capture_output=True,
                          text=True, check=True).stdout


def numbers(word, text):
    return set(re.findall(rf"^{word} (\d+)$", text, re.M))


@pytest.mark.parametrize("library", [bullmq, sidekiq])
@pytest.mark.parametrize("size", [80, pytest.param(256, marks=pytest.mark.long)])
@pytest.mark.sampled
def test_workers_drain_a_full_queue(library, size):
    with limited("rlimit", [size] * 3) as members:
        add, work = library(members.follower().address[1])
        output = produce(add, 20_000)
        added = numbers("ok", output)
        check(re.search(r"^error .*OOM .* is full", output, re.M), f"the producer is refused: {output[-300:]}")
        check(len(added) > 10 * size, f"{len(added)} jobs fit")
        if size > 100:
            restart(members)
        worker = Process(work, os.path.join(scope.directory(), "worker.log"))
        worker.start()
        await_fact(lambda: added <= numbers("done", worker.log()), "every acknowledged job is done")
        expect(numbers("done", worker.log()), added, "the refused job is not")
        expect(Connection(members[0]).info("raft_rollbacks"), "0", "no script was rolled back")
        expect(members[0].do("SETRANGE", "k", 1000000, "x"), 1000001, "writes resume")


@pytest.mark.long
@pytest.mark.parametrize("library, maxmemory", [(bullmq, "0"), (sidekiq, "0"), (sidekiq, "70%")])
@pytest.mark.sampled
def test_jobs_of_all_sizes(library, maxmemory):
    """Each node has a worker. Above maxmemory, BullMQ's RPOPLPUSH is refused, as by Redis."""
    with limited("rlimit", [512] * 3, "--maxmemory", maxmemory) as members:
        output = produce(library(members.follower().address[1])[0], 1000, 100_000, 4 << 20, 10 << 20, 20 << 20, 20 << 20)
        added = numbers("ok", output)
        check(set(map(str, range(1, 13))) <= added, f"large jobs are accepted: {output[:500]}")
        restart(members)
        workers = [Process(library(node.address[1])[1], os.path.join(scope.directory(), "worker.log")) for node in members]
        for worker in workers:
            worker.start()

        def logs():
            return "".join(worker.log() for worker in workers)
        await_fact(lambda: added <= numbers("done", logs()), "every acknowledged job is done")
        expect(numbers("done", logs()), added, "the refused jobs are not")
        check("stopped" not in logs(), "no worker's script was stopped")
        expect([Connection(node).info("evicted_clients") for node in members], ["0"] * 3, "no worker was evicted")
        expect(Connection(members[0]).info("raft_rollbacks"), "0", "no script was rolled back")
