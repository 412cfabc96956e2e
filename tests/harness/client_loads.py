"""Clients that make a node hold much memory: they read nothing, or never finish a request."""
import contextlib
import socket

from harness.waits import PATIENCE_SECONDS, await_fact

MB = 1 << 20


def encode(*words):
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)


def number(control, field):
    return int(control.info(field))


class Crowd:
    """Connections that read nothing. `scale` multiplies their number."""

    def __init__(self, node, control, scale):
        self.node, self.control, self.scale, self.sockets = node, control, scale, []

    def send(self, count, *requests):
        """A request is bytes, or a function of the client's number."""
        for index in range(count * self.scale):
            client = socket.socket()
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            client.settimeout(PATIENCE_SECONDS)
            client.connect(self.node.address)
            self.sockets.append(client)
            with contextlib.suppress(ConnectionError):
                for request in requests:
                    client.sendall(request(index) if callable(request) else request)

    def settle(self):
        """Waits until the node has parsed every connection's first command, or closed it."""
        await_fact(lambda: " cmd=NULL " not in self.control.ask("CLIENT LIST"), "requests arrive")

    def leave(self):
        for client in self.sockets:
            client.close()
        self.sockets = []
        await_fact(lambda: number(self.control, "mem_clients_normal") < MB, "the memory is freed")


# --- the loads ------------------------------------------------------------------------------------

def subscribers(crowd):
    crowd.send(100, b"SUBSCRIBE news\r\n")
    crowd.settle()
    for _ in range(40):
        crowd.control.do("PUBLISH", "news", "m" * 300_000)


def unread_gets(crowd):
    crowd.send(60, b"GET big\r\n")


def stream_readers(crowd):
    crowd.send(250, b"XREAD BLOCK 0 STREAMS stream $\r\n")
    crowd.settle()
    crowd.control.do("XADD", "stream", "MAXLEN", 1, "*", "field", "v" * MB)


def group_readers(crowd):
    for group in range(250 * crowd.scale):
        crowd.control.ask(f"XGROUP CREATE jobs {group} $ MKSTREAM")
    crowd.send(250, lambda group: b"XREADGROUP GROUP %d c BLOCK 0 STREAMS jobs >\r\n" % group)
    crowd.settle()
    crowd.control.do("XADD", "jobs", "*", "field", "v" * MB)


def reads_behind_writes(crowd):
    crowd.send(30, b"SET small 1\r\nGET big\r\nGET big\r\nSET small 2\r\n")


def huge_replies(crowd):
    for request in (b"MGET" + b" big" * 200, b"SRANDMEMBER set -16777216",
                    b"MULTI\r\n" + b"LRANGE list 0 -1\r\n" * 500 + b"EXEC",
                    b"MULTI\r\n" + b"COMMAND DOCS\r\n" * 2000 + b"EXEC"):
        crowd.send(1, request + b"\r\n")


def unfinished_arguments(crowd):
    crowd.send(60, encode("SET", "never", b"v" * 5 * MB)[:-MB * 4])


def unfinished_commands(crowd):
    crowd.send(30, b"*100000000\r\n", b"$0\r\n\r\n" * 400_000)


def open_transactions(crowd):
    crowd.send(50, b"MULTI\r\n", encode("SET", "never", b"v" * 100_000) * 50)


def watched_keys(crowd):
    crowd.send(50, b"".join(encode("WATCH", b"%100000d" % key) for key in range(50)))


def long_channels(crowd):
    crowd.send(25, lambda index: encode("SUBSCRIBE", b"%3000000d" % index))


def blocked_on_long_keys(crowd):
    crowd.send(50, lambda index: encode("BLPOP", b"%2000000d" % index, 0))


def monitors(crowd):
    crowd.send(50, b"MONITOR\r\n")
    crowd.settle()
    crowd.control.do("EXISTS", "\1" * 2 * MB)


def many_messages(crowd):
    crowd.send(200, b"SUBSCRIBE news\r\n")
    crowd.settle()
    crowd.send(1, b"CLIENT REPLY OFF\r\nMULTI\r\n" + b"PUBLISH news m\r\n" * 40_000 + b"EXEC\r\n")


def invalidations(crowd):
    crowd.send(100, b"HELLO 3\r\nCLIENT TRACKING ON BCAST\r\n")
    crowd.settle()
    for _ in range(10):
        crowd.control.do("SET", "k" * 500_000, 1)


LOCAL_LOADS = (subscribers, unread_gets, stream_readers, group_readers, reads_behind_writes,
               unfinished_arguments, unfinished_commands, open_transactions, watched_keys, monitors)
# These also put much into the log or the replicated state, which counts towards maxmemory.
LOGGED_LOADS = (many_messages, invalidations, huge_replies, long_channels, blocked_on_long_keys)


def create_keys(control):
    """The keys that the loads read."""
    control.do("SET", "big", "v" * 5 * MB)
    control.do("SADD", "set", "v" * 1000)
    control.do("RPUSH", "list", *["v" * 1000] * 1000)


def peak_mb(node):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
        return next((int(line.split()[1]) for line in file if line.startswith("VmHWM:")), 0) // 1024
