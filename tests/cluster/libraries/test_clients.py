"""A client library on three nodes: what it caches, watches and waits for; then at work while the
leader is killed and comes back.

usage: tests/cluster/libraries/test_clients.py SERVER python|redis|ioredis PACKAGES_DIRECTORY

The work is in clients/. PACKAGES_DIRECTORY is where npm's packages are installed to. Ends with
"N passed, N failed", or exits with 77 (skipped) if there is no Node or npm can't be reached."""
import json
import os
import queue
import subprocess
import sys
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))

from harness import nodes, packages as npm
from harness.process import die_with_parent

PATIENCE_SECONDS = 60
ROUNDS = 2


class Checks:
    def __init__(self):
        self.passed = self.failed = 0

    def check(self, fact, text):
        if fact:
            self.passed += 1
        else:
            self.failed += 1
            print(f"FAILED {text}")


def program_of(name, library, packages):
    if library == "python":
        return [sys.executable, os.path.join(HERE, "clients", f"{name}.py")]
    return ["node", os.path.join(packages, f"{name}.mjs"), library]


class Client:
    """The program under way; its lines are read by a thread."""

    def __init__(self, program, living, dying):
        self.process = subprocess.Popen([*program, str(living), str(dying)], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        preexec_fn=die_with_parent)
        self.lines = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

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


def run_round(cluster, program, library, checks):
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
    checks.check(not report["errors"], f"no errors: {report['errors'][:3]}")
    checks.check(report["received"] == report["published"], "each message was heard once")
    checks.check(nodes.equal_states(cluster), "equal digests on all nodes")
    for node in cluster:
        checks.check(number(node, f"counter:{library}") == report["counter"], "counts are exact")
        checks.check(number(node, f"transactions:{library}") == report["transactions"],
                     "each transaction was done once")
        count = number(node, f"dying:{library}")
        most = report["dying"] + report["unanswered"]
        checks.check(report["dying"] <= count <= most,
                     f"{report['dying']} <= {count} <= {most} on the node that was killed")
    print(f"{library}: {report}")


def try_sessions(cluster, program, checks):
    """Between the two followers."""
    ports = [str(node.address[1]) for node in cluster if node is not nodes.leader(cluster)]
    done = subprocess.run([*program, *ports], stdout=subprocess.PIPE, text=True, check=False,
                          timeout=PATIENCE_SECONDS, preexec_fn=die_with_parent)
    lines = done.stdout.splitlines()
    checks.check(len(lines) == 3, f"three things were tried: {lines}")
    for line in lines:
        checks.check(line.startswith("ok "), line)


def main(arguments):
    if len(arguments) != 3:
        sys.exit(__doc__)
    server, library, packages = arguments
    if library != "python":
        npm.install(packages)
    program = program_of("client", library, packages)
    checks = Checks()
    with nodes.Cluster(os.environ.get("HAMOK_SERVER") or server, 3) as cluster:
        try:
            try_sessions(cluster, program_of("sessions", library, packages), checks)
            if library != "python":
                try_sessions(cluster, program_of("expiry", library, packages), checks)
            for _ in range(ROUNDS):
                run_round(cluster, program, library, checks)
        except (RuntimeError, TimeoutError, queue.Empty, ValueError,
                subprocess.TimeoutExpired) as error:
            checks.check(False, f"{type(error).__name__}: {error}")
            for node in cluster:
                print(f"--- {node.address}\n{node.log()[-2000:]}")
    print(f"{checks.passed} passed, {checks.failed} failed")
    return 1 if checks.failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
