"""A client library on three nodes: what it caches, watches and waits for; then at work while the
leader is killed and comes back.

The work is in harness/clients/."""
import json
import os
import queue
import subprocess
import sys
import threading
import time

import pytest

from harness import build, nodes, packages, scope
from harness.checks import check
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS

pytestmark = [pytest.mark.libraries]

NODE_LIBRARIES = [pytest.param(library, marks=pytest.mark.full) for library in ("redis", "ioredis")]


def program_of(name, library):
    if library == "python":
        return [sys.executable, "-P", os.path.join(packages.CLIENTS, f"{name}.py")]
    packages.install(build.NPM)
    return ["node", os.path.join(build.NPM, f"{name}.mjs"), library]


class Client:
    """The program under way; its lines are read by a thread."""

    def __init__(self, program, living, dying):
        self.process = subprocess.Popen([*program, str(living), str(dying)], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        preexec_fn=die_with_parent)
        self.lines = queue.Queue()
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        scope.on_exit(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line.strip())
        self.lines.put(None)

    def next_line(self):
        line = self.lines.get(timeout=PATIENCE_SECONDS)
        if line is None:
            raise RuntimeError("the client ended early")
        return line

    def await_progress(self, rounds):
        while not self.lines.empty():  # only what comes from now on
            self.keep_report(self.lines.get())
        for _ in range(rounds):
            self.keep_report(self.next_line())

    @staticmethod
    def keep_report(line):
        if line != "progress":
            raise RuntimeError(f"the client ended early: {line}")

    def finish(self):
        """The report, after the work was stopped."""
        self.process.stdin.close()
        line = "progress"
        while line == "progress":
            line = self.next_line()
        self.process.wait(timeout=PATIENCE_SECONDS)
        return json.loads(line)


def number(node, key):
    """The counter; a node that has no answer yet is asked again."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    reply = b""
    while not reply.startswith(b"$"):
        if time.monotonic() > deadline:
            raise TimeoutError(f"GET {key}: {reply}")
        reply = node.ask(f"GET {key}")
    return 0 if reply == b"$-1\r\n" else int(reply.split(b"\r\n")[1])


def run_round(cluster, program, library):
    nodes.await_ok(cluster[0], "FLUSHALL")
    doomed = nodes.leader(cluster)
    living = next(node for node in cluster if node is not doomed)
    client = Client(program, living.address[1], doomed.address[1])
    client.await_progress(20)
    doomed.kill()
    client.await_progress(20)
    doomed.start()
    nodes.await_ok(doomed, "SET served yes")
    client.await_progress(20)
    report = client.finish()
    print(f"{library}: {report}")
    check(not report["errors"], f"no errors: {report['errors'][:3]}")
    check(report["received"] == report["published"], "each message was heard once")
    check(nodes.equal_states(cluster), "equal digests on all nodes")
    for node in cluster:
        check(number(node, f"counter:{library}") == report["counter"], "counts are exact")
        check(number(node, f"transactions:{library}") == report["transactions"], "each transaction was done once")
        count = number(node, f"dying:{library}")
        most = report["dying"] + report["unanswered"]
        check(report["dying"] <= count <= most, f"{report['dying']} <= {count} <= {most} on the node that was killed")


def try_sessions(cluster, program):
    """Between the two followers."""
    leader = nodes.leader(cluster)
    ports = [str(node.address[1]) for node in cluster if node is not leader]
    done = subprocess.run([*program, *ports], stdout=subprocess.PIPE, text=True, check=False,
                          timeout=PATIENCE_SECONDS, preexec_fn=die_with_parent)
    lines = done.stdout.splitlines()
    check(len(lines) == 3, f"three things were tried: {lines}")
    for line in lines:
        check(line.startswith("ok "), line)


@pytest.mark.smoke
@pytest.mark.parametrize("library", ["python", *NODE_LIBRARIES])
def test_sessions(cluster, library):
    try_sessions(cluster, program_of("sessions", library))


@pytest.mark.parametrize("library", NODE_LIBRARIES)
def test_expiry(cluster, library):
    try_sessions(cluster, program_of("expiry", library))


@pytest.mark.parametrize("rounds", [pytest.param(1, id="once"), pytest.param(2, id="twice", marks=pytest.mark.long)])
@pytest.mark.parametrize("library", ["python", *NODE_LIBRARIES])
def test_failover(cluster, library, rounds):
    program = program_of("client", library)
    for _ in range(rounds):
        run_round(cluster, program, library)
