"""A BullMQ worker on three nodes, while an operator edits their configuration and one node loses its files."""
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import build, nodes, packages
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = [pytest.mark.libraries, pytest.mark.full]


def do(node, password, *words):
    with Connection(node) as client:
        login = client.do("AUTH", password)
        return client.do(*words) if login == "+OK" else login


def start(*members):
    for node in members:
        node.start()
    wait_until(lambda: all(node.has_logged_ready() for node in members), "a start", members)


def test_no_job_is_lost(directory):
    packages.install(build.NPM)
    config, password, output = (pathlib.Path(directory, name) for name in ("redis.conf", "password", "output"))
    config.write_text("requirepass first\nmaxmemory 1gb\nmaxmemory-policy volatile-lru\n")
    password.write_text("first")
    members = nodes.Cluster(build.SERVER, 3).nodes
    for node in members:
        node.command.insert(1, str(config))
    start(*members)

    def jobs(state):
        return set(re.findall(rf"^{state} (\d+)\b", output.read_text(), re.M))

    def await_more_jobs():
        count = len(jobs("done"))
        await_fact(lambda: len(jobs("done")) >= count + 10, "jobs are done")

    # The operator has tried the new policy before, and taken it back.
    for policy in ("noeviction", "volatile-lru"):
        expect(do(members[0], "first", "CONFIG", "SET", "maxmemory-policy", policy), "+OK", "CONFIG SET")
    with output.open("w") as file, subprocess.Popen(
            ["node", os.path.join(build.NPM, "restarts.mjs"), password, *(str(node.address[1]) for node in members)],
            stdin=subprocess.PIPE, stdout=file, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent) as program:
        try:
            await_more_jobs()
            config.write_text("requirepass second\nmaxmemory 1gb\nmaxmemory-policy noeviction\n")
            password.write_text("second")
            for node in members:
                node.process.terminate()
                expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
                start(node)
                await_more_jobs()
            for node in members:
                expect(do(node, "second", "CONFIG", "GET", "maxmemory-policy")[1], "noeviction", "the edited policy")
                check(do(node, "first", "PING").startswith("-WRONGPASS"), "the old password is refused")

            # The producer uses the first node.
            emptied = next(node for node in members[1:] if "raft_role:follower" in do(node, "second", "INFO", "raft"))
            shutil.rmtree(emptied.directory)
            await_fact(lambda: "were deleted" in emptied.log(), "the node notices the deletion")
            await_more_jobs()
            program.stdin.close()
            await_fact(lambda: "stopped" in output.read_text(), "the producer stops")
            await_fact(lambda: jobs("added") <= jobs("done"), "every acknowledged job is done")
        finally:
            program.kill()
