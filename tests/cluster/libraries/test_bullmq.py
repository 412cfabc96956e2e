"""BullMQ and other libraries for Node, unchanged, on three nodes while the leader is killed every few
seconds.

No job is lost, none is done twice, nobody waits for ever."""
import contextlib
import itertools
import json
import os
import subprocess
import threading
import time

import pytest

from harness import build, nodes, packages, shards
from harness.checks import check, expect
from harness.process import die_with_parent
from harness.waits import wait_until

pytestmark = [pytest.mark.libraries]

DEAD_SECONDS = 1
LONGEST_SECONDS = 150


def kill_leaders_until_done(cluster, process, kill_seconds):
    """How many leaders were killed; they come back."""
    killed, deadline = 0, time.monotonic() + LONGEST_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        try:
            process.wait(kill_seconds)
            break
        except subprocess.TimeoutExpired:
            dead = nodes.leader(cluster)
        dead.kill()
        killed += 1
        time.sleep(DEAD_SECONDS)
        dead.start()
        nodes.await_ok(dead, "SET back yes")
    return killed


@pytest.mark.parametrize("seconds", [pytest.param(5, marks=pytest.mark.full), pytest.param(10, marks=pytest.mark.long)],
                         ids="{}_seconds".format)
@pytest.mark.parametrize("program", ["bullmq", "locks"])
def test_leaders_are_killed(program, seconds):
    packages.install(build.NPM)
    with nodes.Cluster(build.SERVER, 3) as cluster:
        ports = [str(node.address[1]) for node in cluster]
        with subprocess.Popen(["node", os.path.join(build.NPM, f"{program}.mjs"), str(seconds), *ports],
                              stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent) as process:
            try:
                expect(process.stdout.readline(), "started\n", "the program connects")
                killed = kill_leaders_until_done(cluster, process, 0.4 * seconds)
                is_done = process.poll() == 0
            finally:
                process.kill()
            told = process.stdout.read().strip()
        print(f"{killed} leaders killed; {told[-2000:]}")
        check(is_done, "the jobs were done")
        result = json.loads(told.splitlines()[-1])
        check(killed > 0, "leaders were killed meanwhile")
        check(not any(result["counts"].values()), "nothing is left over or went wrong")
        expect(result.get("twice", []), [], "no job was done twice")
        check(nodes.equal_states(cluster), "equal digests on all nodes")


@pytest.mark.full
def test_forgotten_password_flag():
    """Each node is killed, and restarted first without its password and then with it."""
    packages.install(build.NPM)
    flag, replies, is_over = ["--requirepass", "a-password"], set(), threading.Event()

    def write_anonymously(members):
        while not is_over.wait(0.002):
            for node in members:
                with contextlib.suppress(OSError):
                    replies.add(str(shards.do(node, "SET", "anonymous", "1")).split()[0])

    cluster = nodes.Cluster(build.SERVER, 3)
    bare = {node: list(node.command) for node in cluster.nodes}

    def start(flags, *members):
        for node in members:
            node.command = bare[node] + flags
            node.start()
        wait_until(lambda: all(node.has_logged_ready() for node in members), "a start", members)

    start(flag, *cluster.nodes)
    prober = threading.Thread(target=write_anonymously, args=(cluster.nodes,))
    prober.start()
    ports = [str(node.address[1]) for node in cluster.nodes]
    with subprocess.Popen(["node", os.path.join(build.NPM, "bullmq.mjs"), "4", *ports], stdout=subprocess.PIPE,
                          text=True, env=dict(os.environ, REDIS_PASSWORD=flag[1]),
                          preexec_fn=die_with_parent) as process:
        try:
            expect(process.stdout.readline(), "started\n", "the program connects")
            for node, flags in itertools.product(cluster.nodes, ([], flag)):
                node.kill()
                start(flags, node)
            result = json.loads(process.communicate(timeout=LONGEST_SECONDS)[0].splitlines()[-1])
        finally:
            process.kill()
            is_over.set()
            prober.join()
    check(not any(result["counts"].values()) and not result["twice"], f"each job was done once: {result}")
    check("-NOAUTH" in replies and "+OK" not in replies, f"an anonymous client is refused throughout: {replies}")
