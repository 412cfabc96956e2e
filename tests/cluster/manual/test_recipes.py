"""Runs the commands of docs/start/recipes.md on three nodes, and kills the leader in the middle of each recipe."""
import contextlib
import re
import shlex

import pytest

from harness import build, nodes
from harness.checks import expect
from harness.connection import Connection
from harness.examples import Section, check_step, run_in_terminal
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

PAGE = "docs/start/recipes.md"
LOCK = Section(PAGE, "Lock with a fencing token")
QUEUE = Section(PAGE, "Job queue that loses nothing")
COUNTER = Section(PAGE, "Counter with a limit")
RESEND = Section(PAGE, "Write that is safe to resend")
SAMPLE_ID = "1700000000250-0"
STREAM_ID = re.compile(r"\b\d{13}-\d+\b")


class Client:
    """Uses the leader, so that it loses its own node in a failover."""

    def __init__(self, cluster, directory):
        self.cluster, self.directory = cluster, directory
        self.node = nodes.leader(cluster)
        self.job_id = SAMPLE_ID

    def do(self, *words):
        with Connection(self.node) as connection:
            return connection.do(*words)

    def execute(self, command):
        """Translates between the page's sample values and the real ID and idle time."""
        program, *words = shlex.split(command.replace(SAMPLE_ID, self.job_id))
        status, output = run_in_terminal([program, "-p", str(self.node.address[1]), *words], cwd=self.directory)
        if self.job_id == SAMPLE_ID and (found := STREAM_ID.search(output)):
            self.job_id = found[0]
        return status, re.sub(r"(?<=3\) \(integer\) )\d{5,}", "60000", output.replace(self.job_id, SAMPLE_ID))

    def run(self, *sessions):
        for session in sessions:
            for step in session:
                check_step(step, self.execute)

    @contextlib.contextmanager
    def without_leader(self):
        """The body runs on the two other nodes."""
        killed = nodes.leader(self.cluster)
        killed.kill()
        survivors = [node for node in self.cluster if node is not killed]
        self.node = nodes.leader(survivors)
        nodes.await_ok(self.node, "SET served 1")
        yield
        killed.start()
        nodes.await_ok(killed, "SET served 1")


@pytest.fixture
def client(cluster, directory):
    (script,) = LOCK.blocks("lua")
    (directory / "acquire.lua").write_text(script, encoding="utf-8")
    return Client(cluster, directory)


@pytest.mark.smoke
def test_lock(client):
    acquire, renew, take_over, after_recovery = LOCK.sessions()
    client.run(acquire)
    with client.without_leader():
        client.run(renew)
        client.do("PEXPIRE", "{report}:lock", 1)  # in place of waiting for a minute
        await_fact(lambda: client.do("EXISTS", "{report}:lock") == 0, "the lock expires")
        client.run(take_over, after_recovery)
    (script,) = LOCK.blocks("lua")
    tokens = [client.do("EVAL", script, 2, "lock", "token", owner, 600000) for owner in ("a", "a", "b")]
    expect(tokens, [1, 2, None], "a resent acquisition succeeds, and still excludes others")


def test_late_acquisition(client):
    """The first attempt of owner a runs after owner b has held the lock. Only the token shows that."""
    (script,) = LOCK.blocks("lua")
    page = (build.ROOT / PAGE).read_text(encoding="utf-8")
    *fenced_exec, _ = re.search(r"`(EXEC IFEQ [^`]+)`", page)[1].split()

    def acquire(owner):
        return client.do("EVAL", script, 2, "{report}:lock", "{report}:token", owner, 600000)

    def write(token, value):
        with Connection(client.node) as connection:
            connection.do("MULTI")
            connection.do("SET", "{report}:total", value)
            return connection.do(*fenced_exec, token)

    stale = acquire("a")
    client.do("DEL", "{report}:lock")  # in place of its expiry
    expect(write(acquire("b"), 110), ["+OK"], "the holder writes")
    client.do("DELEX", "{report}:lock", "IFEQ", "b")
    acquire("a")
    expect(write(stale, 101), None, "the former holder is refused")
    expect(write(acquire("a"), 111), ["+OK"], "it writes after a new acquisition")


def test_queue(client):
    deliver, deliver_again, resend = QUEUE.sessions()
    client.run(deliver)
    with client.without_leader():
        # In place of waiting for a minute.
        client.do("XCLAIM", "jobs", "workers", "worker-a", 0, client.job_id, "IDLE", 60000, "JUSTID")
        client.run(deliver_again, resend)


def test_counter(client):
    before, after = COUNTER.sessions()
    client.run(before)
    with client.without_leader():
        client.run(after)


def test_resend(client):
    """Also kills the leader with requests in flight, and resends all of them."""
    before, after = RESEND.sessions()
    count, limit = 100, 60
    seats = [("ONCE", f"request:{i}", "INCREX", "seats", "UBOUND", limit) for i in range(count)]
    jobs = [("XADD", "jobs", "IDMP", "shop-2", i, "*", "order", i) for i in range(count)]
    requests = [request for pair in zip(seats, jobs) for request in pair]
    client.run(before)
    with Connection(client.node) as connection:
        acknowledged = [connection.do(*request) for request in requests[:10]]
        for request in requests[10:count]:
            connection.send(*request)
        with client.without_leader(), Connection(client.node) as other:
            client.run(after)
            for request in requests:
                other.send(*request)
            replies = [other.read() for _ in requests]
    expect(replies[:10], acknowledged, "resent requests get their first replies")
    expect(sorted(value for value, granted in replies[::2] if granted), list(range(1, limit + 1)),
           "each seat is granted to one request")
    expect(client.do("XLEN", "jobs"), count, "each job is added once")
