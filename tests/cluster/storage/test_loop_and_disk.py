"""The event loop of a running node touches no file, and does not wait for a blocked log.

The exception is in test_inline_appends.py: a single node writes to its log if it does not sync each write.
Real frozen and hung volumes are in tests/torture."""
import contextlib
import os
import pathlib
import re
import resource
import signal
import socket
import subprocess

import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, await_fact

CERTIFICATES = build.ROOT / "scripts" / "certificates"
END_OF_START_UP = re.compile(r'unlink(?:at)?\(.*"unsynced".*')
INLINE_APPEND = re.compile(r"pwritev\(\d+<[^>]*/log-\d+>")


# --- system calls and page faults of the loop's thread ---

def trace(node):
    """Without -f, strace follows only the first thread, which runs the event loop. -D keeps the server our child."""
    node.command = ["strace", "-D", "-qq", "-y", "-o", node.directory + ".trace", "-e", "trace=%file,%desc,accept4",
                    *node.command]


def file_calls(node):
    """The loop's calls on any file outside /proc, /sys and /dev, since the node has read its Raft log."""
    path = pathlib.Path(node.directory + ".trace")
    size = path.stat().st_size
    node.ask("PING")  # The loop accepts each connection itself, also with I/O threads.
    await_fact(lambda: b"accept4(" in path.read_bytes()[size:], "the trace is complete")
    # With raft-fsync no, the file "unsynced" stays.
    start = INLINE_APPEND if "--raft-fsync" in node.command else END_OF_START_UP
    lines = start.split(path.read_text(encoding="latin-1").rpartition("accept4(")[0], 1)[1].splitlines()
    check(any(line.startswith("epoll_") for line in lines), "the trace shows the event loop")
    path_or_descriptor = r'(^\w+\((AT_FDCWD<[^>]*>, )?"|\d<(?=/))'
    return [line for line in lines if re.search(path_or_descriptor + "(?!/proc/|/sys/|/dev/)", line)]


def touched_mappings(node):
    """Mapped files of the data directory of which a page is present, so that a store could fault."""
    text = pathlib.Path(f"/proc/{node.process.pid}/smaps").read_text(encoding="utf-8")
    return [name for name, size in re.findall(r" (/\S+)\n(?:.*\n)*?Rss: +(\d+)", text)
            if name.startswith(node.directory) and size != "0"]


def configure(node, keys):
    """All of the node's files are in its data directory."""
    os.makedirs(node.directory)
    subprocess.run(["cp", *keys.glob("*"), node.directory], check=True)
    pathlib.Path(node.directory, "users.acl").write_text("user default on nopass ~* &* +@all\n", encoding="utf-8")
    config = pathlib.Path(node.directory, "hamok.conf")
    config.write_text(f"""aclfile users.acl
        logfile {node.log_path}
        loglevel verbose
        tls-port {nodes.free_port([])}
        tls-cert-file server.crt
        tls-key-file server.key
        tls-ca-cert-file ca.crt
        raft-history 1h
        maxmemory 1gb
        """, encoding="utf-8")
    node.command.insert(1, str(config))


def full_sync(node):
    with socket.create_connection(node.address, timeout=PATIENCE_SECONDS) as replica:
        replica.sendall(b"PSYNC ? -1\r\n")
        received = b""
        while b"REDIS" not in received:
            part = replica.recv(65536)
            if not part:
                raise ConnectionError(f"the full sync ends after {received!r}")
            received += part


def exercise(node):
    client = Connection(node)
    for line in ("SET key value", "CONFIG SET maxmemory-samples 6", "CONFIG REWRITE", "ACL SETUSER reader on >secret",
                 "ACL SAVE", "ACL LOAD", "CONFIG SET tls-cert-file server.crt", "SAVE", "FLUSHALL"):
        expect(client.ask(line), "+OK", line)
    config = pathlib.Path(node.directory, "hamok.conf").read_text(encoding="utf-8")
    check("maxmemory-samples 6" in config, "the configuration file is rewritten")
    check(isinstance(client.ask("RAFT SNAPSHOT"), int), "RAFT SNAPSHOT")
    expect(client.do("EVAL", "redis.log(redis.LOG_WARNING, 'from a script') return 1", 0), 1, "a script")
    check("from a script" in node.log(), "the line is in the log before the reply")
    for line in ("INFO everything", "RAFT STATUS", "MEMORY STATS", "LASTSAVE", "RAFT VERIFY"):
        check(not str(client.ask(line)).startswith("-"), line)
    check(web.status(node), "the status page's data")
    full_sync(node)
    node.process.send_signal(signal.SIGHUP)
    await_fact(lambda: node.log().count("use the reloaded certificate") == 1, "SIGHUP reloads the certificate")
    os.utime(os.path.join(node.directory, "server.crt"))
    await_fact(lambda: node.log().count("use the reloaded certificate") == 2, "a changed certificate is reloaded")


def loop_touches_no_file(count):
    """A sanitizer's runtime opens files of its own."""
    if not build.has_http():
        pytest.skip("this build has no HTTP port")
    if subprocess.run(["strace", "-D", "-o", os.devnull, "true"], check=False).returncode != 0:
        pytest.skip("this machine does not permit ptrace")
    cluster = web.cluster(build.SERVER, count)
    keys = pathlib.Path(cluster.root, "keys")
    subprocess.run([CERTIFICATES, keys, "server"], check=True, capture_output=True)
    for node in cluster.nodes:
        configure(node, keys)
        node.command += ["--raft-fsync", "no"] if count == 1 else []
        trace(node)
    with cluster as members:
        exercise(members[0])
        if count > 1:
            target = Connection(nodes.follower(members))
            await_fact(lambda: target.do("RAFT", "TRANSFER", target.info("raft_node_id"))
                       and target.info("raft_role") == "leader", "another node takes over")
        for node in members:
            expect(touched_mappings(node), [], "mapped files in use")
            calls = [call for call in file_calls(node) if count > 1 or not INLINE_APPEND.match(call)]
            expect(calls, [], "file system calls of the event loop")


@pytest.mark.no_sanitizers
def test_one_node():
    loop_touches_no_file(1)


@pytest.mark.no_sanitizers
def test_three_nodes():
    loop_touches_no_file(3)


# --- commands whose file does not answer ---

@pytest.mark.smoke
@pytest.mark.threaded
def test_blocked_file():
    """Opening a FIFO blocks until it has a writer."""
    cluster = nodes.Cluster(build.SERVER, 1, ["--aclfile", "users.acl"])
    os.makedirs(cluster.nodes[0].directory)
    file = pathlib.Path(cluster.nodes[0].directory, "users.acl")
    file.touch()
    with cluster as (node,):
        other = Connection(node)
        for disconnects in (False, True):
            file.unlink()
            os.mkfifo(file)
            loader, saver = Connection(node), Connection(node)
            loader.send("ACL", "LOAD")
            loader.send("ACL", "USERS")
            with file.open("w", encoding="utf-8") as writer:
                saver.send("ACL", "SAVE")
                expect(other.do("SET", "key", 1), "+OK", "other clients are served")
                check(file.is_fifo(), "the next command waits for the file")
                if disconnects:
                    killed = other.do("CLIENT", "KILL", "ADDR", "%s:%d" % loader.socket.getsockname())
                    expect(killed, 1, "the waiting client is disconnected")
                writer.write("user default on nopass ~* &* +@all\nuser loaded on\n")
            if not disconnects:
                expect([loader.read(), loader.read()], ["+OK", ["default", "loaded"]], "the pipeline keeps its order")
            expect(saver.read(), "+OK", "ACL SAVE")
            check("user default" in file.read_text(encoding="utf-8"), "the file is saved")
        file.unlink()
        expect([other.ask(line) for line in ("MULTI", "ACL SAVE", "EXEC")][-1], ["+OK"], "in a transaction")
        check("user loaded" in file.read_text(encoding="utf-8"), "the transaction has saved the file")


# --- a log that nobody reads ---

@contextlib.contextmanager
def unread_log():
    """A node whose standard output is a pipe, and a client."""
    cluster = nodes.Cluster(build.SERVER, 1)
    node = cluster.nodes[0]
    try:
        pathlib.Path(node.log_path).touch()
        pathlib.Path(node.directory).mkdir()
        node.process = subprocess.Popen(node.command, stdout=subprocess.PIPE, preexec_fn=die_with_parent)
        resource.prlimit(node.process.pid, resource.RLIMIT_CORE, (0, 0))
        cluster.wait_until_served()
        yield node, Connection(node)
    finally:
        cluster.__exit__()


def log_lines(client, count):
    """Of 1 KB each."""
    script = "for i = 1, ARGV[1] do redis.log(redis.LOG_WARNING, 'line ' .. i .. string.rep('.', 1000)) end return 1"
    expect(client.do("EVAL", script, 0, count), 1, "a script that logs ends")


def line_numbers(text):
    return [int(number) for number in re.findall(rb"line (\d+)\.", text)]


@pytest.mark.threaded
def test_blocked_log_drops_lines():
    with unread_log() as (node, client):
        log_lines(client, 3000)
        expect(client.do("SET", "key", 2), "+OK", "the node serves")
        text = b""
        while b"Dropped" not in text[-2000:]:
            line = node.process.stdout.readline()
            assert line, "the node has exited"
            text += line
        kept, dropped = line_numbers(text), int(re.findall(rb"Dropped (\d+) log lines", text)[0])
        expect(kept, list(range(1, len(kept) + 1)), "the first lines are kept in order")
        check(200 < len(kept) < 1500, f"the queue is limited: {len(kept)} lines")
        check(dropped >= 3000 - len(kept), f"the other lines are counted: {dropped}")
        log_lines(client, 1)
        node.process.terminate()
        expect(line_numbers(node.process.stdout.read()), [1], "later lines are written")


@pytest.mark.threaded
def test_queued_lines_precede_the_end():
    for number, last_words in ((signal.SIGTERM, b"bye bye"), (signal.SIGABRT, b"crashed by signal")):
        with unread_log() as (node, client):
            log_lines(client, 200)
            node.process.send_signal(number)
            before, found, _ = node.process.stdout.read().partition(last_words)
            expect((found, line_numbers(before)), (last_words, list(range(1, 201))), number.name)


@pytest.mark.no_sanitizers
def test_blocked_log_lets_the_node_stop():
    with unread_log() as (node, client):
        log_lines(client, 200)
        node.process.terminate()
        expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
