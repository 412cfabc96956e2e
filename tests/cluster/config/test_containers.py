"""What a container needs from the server: readiness, memory limits, secrets from files,
--check-config, and correct behavior as process 1. The parts that need namespaces are skipped
without the privileges."""
import contextlib
import os
import pathlib
import signal
import subprocess
import tempfile

import pytest

from harness import build, nodes, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.no_sanitizers

PONG = b"+PONG\r\n"
LIMIT = 512 << 20
NAMESPACES = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]


@pytest.fixture
def root():
    return scope.directory()


@pytest.fixture
def namespaces():
    if subprocess.run([*NAMESPACES, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this user can't create namespaces")


def start(root, arguments, wrapper):
    """A single node. A configuration file may be the first argument."""
    node = nodes.Node(build.SERVER, nodes.free_port([]), tempfile.mkdtemp(dir=root), [])
    node.command = [*wrapper, build.SERVER, *arguments, *node.command[1:]]
    node.start()
    return node


@contextlib.contextmanager
def running(root, arguments, wrapper=()):
    node = start(root, arguments, wrapper)
    try:
        await_fact(lambda: "Ready to accept" in node.log(), f"{node.command} starts")
        yield node
    finally:
        node.kill()


def write(root, name, text):
    path = pathlib.Path(root, name)
    path.write_text(text, encoding="utf-8")
    return str(path)


@pytest.mark.smoke
def test_readiness():
    def is_not_ready(node):
        return node.ask("PING").startswith(b"-MASTERDOWN ")

    with nodes.Cluster(build.SERVER, 3, ["--replica-serve-stale-data", "no"]) as cluster:
        for node in cluster:
            await_fact(lambda: node.ask("PING") == PONG, "a voter with a leader is ready")
        survivor = nodes.leader(cluster)
        others = [node for node in cluster if node is not survivor]
        for node in others:
            node.kill()
        await_fact(lambda: is_not_ready(survivor), "a leader without a quorum is not ready")
        expect(survivor.do("CONFIG", "SET", "replica-serve-stale-data", "yes"), "+OK", "CONFIG SET")
        expect(survivor.do("PING"), "+PONG", "by default PING needs no leader")
        survivor.kill()
        survivor.start()
        replies = set()
        await_fact(lambda: replies.add(survivor.ask("PING")) or is_not_ready(survivor),
                   "a restarted node has no leader")
        check(PONG not in replies, f"it was never ready: {replies}")
        others[0].start()
        await_fact(lambda: survivor.ask("PING") == PONG, "it is ready once a majority is back")
        removed = others[1]
        removed.start()
        await_fact(lambda: removed.ask("PING") == PONG, "the third node is ready")
        expect(Connection(removed).ask("RAFT LEAVE"), "+OK", "RAFT LEAVE")
        await_fact(lambda: removed.ask("PING").startswith(b"-"), "a removed node is not ready")


def test_secret_files(root):
    password = write(root, "password", "\ufeffhidden password\n")
    config = write(root, "secrets.conf", f'requirepass ""\nrequirepass-file {password}\n')
    arguments = [config, "--raft-secret-file", write(root, "secret", "hidden-secret\r\n"),
                 "--masterauth-file", write(root, "masterauth", "hidden-masterauth\n\n"),
                 "--sentinel-requirepass-file", write(root, "sentinel", "hidden-sentinel")]
    with running(root, arguments) as node:
        client = Connection(node)
        check(client.ask("GET key").startswith("-NOAUTH"), "the password is required")
        expect(client.do("AUTH", "hidden password"), "+OK", "AUTH")
        expect(client.ask("CONFIG GET raft-secret")[1], "hidden-secret", "CRLF is cut")
        expect(client.ask("CONFIG GET masterauth")[1], "hidden-masterauth", "an empty line is cut")
        expect(client.ask("CONFIG GET sentinel-requirepass")[1], "hidden-sentinel", "no newline")
        expect(client.ask("CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
        text = pathlib.Path(config).read_text(encoding="utf-8")
        check("hidden" not in text + node.log(), f"no secret is written: {text}")
        check(f"requirepass-file {password}" in text and "raft-secret-file" in text, text)
    with running(root, [config, "--raft-secret", "later"]) as node:
        client = Connection(node)
        expect(client.do("AUTH", "hidden password"), "+OK", "the rewritten file starts")
        expect(client.ask("CONFIG GET raft-secret")[1], "later", "the later directive wins")


def test_command_line(root):
    arguments = ["--requirepass", "hidden-1", "--raft-secret hidden-2", "--masterauth", "--hidden-3",
                 "--user", "app", "on", ">hidden-4", "--maxclients", "123"]
    with running(root, arguments) as node:
        shown = pathlib.Path(f"/proc/{node.process.pid}/cmdline").read_bytes()
        check(b"hidden" not in shown and b"--maxclients\x00123" in shown, f"ps shows {shown}")
        client = Connection(node)
        expect(client.ask("AUTH hidden-1"), "+OK", "the password is in force")
        expect(client.ask("CONFIG GET masterauth")[1], "--hidden-3", "so are the other secrets")


def test_check_config(root):
    def run(*arguments):
        done = subprocess.run([build.SERVER, *arguments, "--check-config"], capture_output=True,
                              text=True, check=False, timeout=PATIENCE_SECONDS)
        return done.returncode, done.stdout + done.stderr

    valid = (0, "The configuration is valid\n")
    empty = tempfile.mkdtemp(dir=root)
    expect(run("--dir", f"{empty}/data", "--logfile", f"{empty}/log", "--pidfile", f"{empty}/pid",
               "--raft-replace-lost", "yes", "--daemonize", "yes", "--cluster", "a.invalid:1,b.invalid:1",
               "--announce", "a.invalid:1", "--raft-secret", "s"),
           valid, "a new node")
    expect(os.listdir(empty), [], "nothing is created")
    with running(root, []) as node:
        expect(run(*node.command[1:]), valid, "beside a running node")
    for arguments, error in [
            (["--no-such-directive", "1"], "Bad directive"),
            (["--dir", f"{empty}/a/b"], "can't use the data directory"),
            (["--logfile", f"{empty}/a/log"], "can't open the log file"),
            (["--requirepass-file", "missing"], "requirepass-file 'missing': No such file"),
            (["--raft-secret-file", write(root, "blank", "\n")], "the file is empty"),
            (["--raft-secret-file", write(root, "binary", "a\0b")], "NUL byte"),
            (["--aclfile", write(root, "acl", "user a +nosuch\n")], "ACL errors"),
            (["--rename-command", "nosuch", "x"], "nosuch"),
            (["--tls-port", "1", "--tls-cert-file", "missing", "--tls-key-file", "missing",
              "--tls-auth-clients", "no"], "missing"),
            (["--cluster", "a:1,a:1"], "contains an address twice"),
            (["--cluster", "192.0.2.1:1,192.0.2.2:1", "--announce", "192.0.2.1:1"], "requires raft-secret"),
            (["--cluster", "a:1,b:1", "--join", "a:1"], "specify only one"),
            (["--sentinel-port", "6379"], "port and sentinel-port are both 6379"),
            (["--port", "16379", "--sentinel-port", "26379", "--join", "a:1"],
             "the peer port and sentinel-port are both 26379"),
            (["--cluster", "a:1,b:1", "--announce", "a"], "must be a single host:port"),
            (["--maxmemory", "101%"], "between 1 and 100")]:
        status, output = run("--dir", empty, *arguments)
        check(status == 1 and error in output, f"{arguments}: {status} {output}")
    expect(os.listdir(empty), [], "nothing is created by a failed check")


def in_cgroup(group, file):
    """A wrapper that shows the server a control group whose parent has a limit."""
    return ["unshare", "--mount", "sh", "-ec", f"""
        mount -t tmpfs none /sys/fs/cgroup
        mkdir -p $(dirname /sys/fs/cgroup/{file})
        echo {LIMIT} > /sys/fs/cgroup/{file}
        echo {group} > /sys/fs/cgroup/own
        mount --bind /sys/fs/cgroup/own /proc/$$/cgroup
        exec "$@" """, "sh"]


def test_memory_limits(root, namespaces):
    warning = "limited to 512 MiB, but maxmemory is not set"
    with running(root, [], in_cgroup("4:memory:/pod/container",
                                     "memory/memory.limit_in_bytes")) as node:
        expect(Connection(node).info("total_system_memory"), str(LIMIT), "cgroup v1")
        check(warning in node.log(), "a limit without maxmemory is logged")
    config = pathlib.Path(write(root, "memory.conf", "maxmemory 50%\n"))
    with running(root, [str(config)], in_cgroup("0::/pod/container",
                                                "pod/memory.max")) as node:
        client = Connection(node)
        expect(client.info("total_system_memory"), str(LIMIT), "cgroup v2")
        expect(client.info("maxmemory"), str(LIMIT // 2), "a percentage in the file")
        check("limited to" not in node.log(), "no warning with maxmemory")
        for value, size in [("25%", LIMIT // 4), (str(LIMIT // 4), LIMIT // 4)]:
            expect(client.do("CONFIG", "SET", "maxmemory", value), "+OK", "CONFIG SET")
            expect(client.ask("CONFIG GET maxmemory")[1], str(size), "CONFIG GET shows bytes")
            expect(client.ask("CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
            expect(config.read_text(encoding="utf-8").split("\n")[0], f"maxmemory {value}",
                   "the rewritten line")


def children(pid):
    return pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="ascii").split()


def test_process_one(root, namespaces):
    with running(root, ["--daemonize", "yes"], NAMESPACES) as node:
        expect(Connection(node).info("process_id"), "1", "it stays in the foreground")
        pid = int(children(node.process.pid)[0])
        subprocess.run(["nsenter", "--target", str(pid), "--pid", "sh", "-c", "sleep 60 &"],
                       check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        orphans = children(pid)
        expect(len(orphans), 1, "it inherits an orphan")
        os.kill(int(orphans[0]), signal.SIGKILL)
        await_fact(lambda: children(pid) == [], "the orphan is reaped")
        os.kill(pid, signal.SIGTERM)
        expect(node.process.wait(PATIENCE_SECONDS), 0, "SIGTERM stops it")
    with running(root, [], NAMESPACES) as node:
        os.kill(int(children(node.process.pid)[0]), signal.SIGABRT)
        expect(node.process.wait(PATIENCE_SECONDS), 128 + signal.SIGABRT, "SIGABRT ends it")
    pipe = os.path.join(root, "pipe")
    os.mkfifo(pipe)
    process = start(root, [pipe], NAMESPACES).process
    with open(pipe, "wb"):  # the server now waits for its configuration
        os.kill(int(children(process.pid)[0]), signal.SIGTERM)
        expect(process.wait(PATIENCE_SECONDS), 128 + signal.SIGTERM,
               "SIGTERM ends it before the event loop runs")
