"""What tests of users and doors share: connections that send words and read replies as they were
sent, Debian's redis-server to compare with, and a count of what was as it should be."""
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time

import nodes

counts = {True: 0, False: 0}
counting = threading.Lock()
current = threading.local()  # `case`, `has_failed`: see cases.py


def count(passed):
    with counting:
        counts[passed] += 1
    if not passed:
        current.has_failed = True


def check(fact, text):
    count(bool(fact))
    if not fact:
        print(f"FAILED {current.case}: {text}" if hasattr(current, "case") else f"FAILED {text}")


def expect(got, wanted, text):
    check(got == wanted, f"{text}: {str(got)[:400]!r}, not {str(wanted)[:400]!r}")


def finish():
    """The last line, and the exit status."""
    print(f"{counts[True]} passed, {counts[False]} failed")
    return 1 if counts[False] else 0


def is_listening(path):
    """A Unix socket's file exists a moment before the socket accepts connections."""
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(path) == 0


def await_fact(fact, text):
    """An assertion: tests/tally never retries a test that fails here."""
    deadline = time.monotonic() + nodes.PATIENCE_SECONDS
    while not fact():
        if time.monotonic() > deadline:
            check(False, text)
            return
        time.sleep(0.02)
    check(True, text)


def wait_until(condition, what, watched=None):
    """Returns the condition's first true value. With `watched`, a failure is a nodes.timeout_error()."""
    deadline = time.monotonic() + nodes.PATIENCE_SECONDS
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(what) if watched is None else nodes.timeout_error(what, watched)
        time.sleep(0.01)
    return value


def request(*words):
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts)


class Connection:
    """RESP2. Replies: "+OK", "-ERR …", numbers, None, lists; bulk strings as text."""

    def __init__(self, address, context=None):
        """`address`: of a node, a pair, or the path of a socket. `context`: of ssl, for TLS."""
        if isinstance(address, str):
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.settimeout(nodes.PATIENCE_SECONDS)
            self.socket.connect(address)
        else:
            pair = getattr(address, "address", address)
            self.socket = socket.create_connection(pair, timeout=nodes.PATIENCE_SECONDS)
        if context is not None:
            self.socket = context.wrap_socket(self.socket, server_hostname="localhost")
        self.file = self.socket.makefile("rb")

    def send(self, *words):
        self.socket.sendall(request(*words))

    def read(self):
        line = self.file.readline().decode(errors="replace").rstrip("\r\n")
        if line == "":
            raise ConnectionError("closed")
        if line[0] == ":":
            return int(line[1:])
        if line[0] == "$":
            size = int(line[1:])
            return None if size < 0 else self.file.read(size + 2)[:-2].decode(errors="replace")
        if line[0] == "*":
            size = int(line[1:])
            return None if size < 0 else [self.read() for _ in range(size)]
        return line

    def do(self, *words):
        self.send(*words)
        return self.read()

    def ask(self, line):
        return self.do(*line.split())

    def info_fields(self, *fields):
        """Their values at one moment."""
        lines = self.do("INFO", "everything").split("\r\n")
        return [next((line.split(":", 1)[1] for line in lines if line.startswith(f"{field}:")), None)
                for field in fields]

    def info(self, field):
        return self.info_fields(field)[0]

    def counted_memory(self):
        """The memory that counts towards maxmemory."""
        used, not_counted = self.info_fields("used_memory", "mem_not_counted_for_evict")
        return int(used) - int(not_counted)

    def ends(self):
        """The other side closes."""
        try:
            while True:
                self.read()
        except (ConnectionError, ValueError):
            return True
        except TimeoutError:
            return False

    def close(self):
        self.file.close()
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class RedisServer:
    """Debian's, or the given program, with these lines of redis.conf."""

    def __init__(self, *lines, program="redis-server"):
        if shutil.which(program) is None:
            sys.exit(f"{program} is missing: scripts/install build test")
        self.address = ("127.0.0.1", nodes.free_port([]))
        self.directory = tempfile.mkdtemp(prefix="hamok-test-")
        path = os.path.join(self.directory, "redis.conf")
        with open(path, "w", encoding="utf-8") as file:
            file.write("\n".join(["bind 127.0.0.1", f"port {self.address[1]}", 'save ""',
                                  f"dir {self.directory}", *lines, ""]))
        self.process = subprocess.Popen([program, path], stdout=subprocess.DEVNULL,
                                        preexec_fn=nodes.die_with_parent)

    def __enter__(self):
        deadline = time.monotonic() + nodes.PATIENCE_SECONDS
        while time.monotonic() < deadline:
            try:
                Connection(self.address).close()
                return self
            except OSError:
                time.sleep(0.02)
        raise nodes.timeout_error(f"{self.process.args[0]} does not listen", [self])

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)


def compact_log(node, index):
    """Only whole log files are removed, so it needs some more writes."""
    def is_compacted():
        for _ in range(16):
            client.do("SET", "padding", "x" * 65536)
        client.ask("SAVE")
        return int(client.info("raft_first_index")) > index
    with Connection(node) as client:
        wait_until(is_compacted, "the log is compacted", [node])
