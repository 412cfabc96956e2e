"""Connections that send words and read replies as they were sent."""
import socket

from harness.waits import PATIENCE_SECONDS


def is_listening(path):
    """A Unix socket's file exists a moment before the socket accepts connections."""
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(path) == 0


def request(*words):
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts)


class Connection:
    """RESP2. Replies: "+OK", "-ERR …", numbers, None, lists; bulk strings as text."""

    def __init__(self, address, context=None):
        """`address`: of a node, a pair, or the path of a socket. `context`: of ssl, for TLS."""
        if isinstance(address, str):
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.settimeout(PATIENCE_SECONDS)
            self.socket.connect(address)
        else:
            pair = getattr(address, "address", address)
            self.socket = socket.create_connection(pair, timeout=PATIENCE_SECONDS)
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
