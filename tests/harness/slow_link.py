"""A new node that receives the traffic of its peers through a proxy with a limited rate."""
import contextlib
import os
import socket
import threading
import time

from harness import nodes, scope
from harness.connection import Connection

PIECE_BYTES = 16384
ARGUMENTS = ["--save", "", "--rdbcompression", "no", "--raft-log-retain", "0"]


def shut_down(end):
    """Unlike close(), this wakes a thread that waits for the socket."""
    with contextlib.suppress(OSError):
        end.shutdown(socket.SHUT_RDWR)


class SlowLink:
    """Forwards from one loopback port to another. `rate` is in bytes per second, for all connections together, and
    may be changed at any time. After `bytes_left`, the link waits until that is raised. Small reads are not delayed, so
    heartbeats arrive on time. The link ends with its scope."""

    def __init__(self, port, target, rate):
        self.target, self.rate, self.free_at = target, rate, 0
        self.bytes_left = float("inf")
        self.listener = socket.create_server(("127.0.0.1", port))
        self.is_open, self.sockets, self.forwarders = True, [], []
        self.acceptor = threading.Thread(target=self.accept, daemon=True)
        self.acceptor.start()
        scope.on_exit(self.close)

    def close(self):
        self.is_open = False
        shut_down(self.listener)
        self.acceptor.join()
        for end in self.sockets:
            shut_down(end)
        for thread in self.forwarders:
            thread.join()
        for end in (self.listener, *self.sockets):
            end.close()

    def accept(self):
        while True:
            try:
                near = self.listener.accept()[0]
            except OSError:
                if self.is_open:
                    raise
                return
            try:
                far = socket.create_connection(("127.0.0.1", self.target))
            except OSError:
                near.close()
                continue
            for pair in ((near, far), (far, near)):
                self.sockets.append(pair[0])
                self.forwarders.append(threading.Thread(target=self.forward, args=pair, daemon=True))
                self.forwarders[-1].start()

    def edit(self, data):
        return data

    def forward(self, source, sink):
        try:
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(PIECE_BYTES):
                sink.sendall(self.edit(data))
                now = time.monotonic()
                self.free_at = max(self.free_at, now - 0.05) + len(data) / self.rate
                self.bytes_left -= len(data)
                while (self.is_open and len(data) == PIECE_BYTES
                       and (self.bytes_left < 0 or time.monotonic() < self.free_at)):
                    time.sleep(0.005)
        except OSError:
            pass
        shut_down(sink)
        source.close()


class VaddProxy(SlowLink):
    """Through `address`, a Redis without vector sets reports its calls of SADD as calls of VADD."""

    def __init__(self, redis):
        self.address = "127.0.0.1", nodes.free_port([])
        super().__init__(self.address[1], redis.address[1], float("inf"))

    def edit(self, data):
        return data.replace(b"cmdstat_sadd:", b"cmdstat_VADD:")


def fill(members, megabytes):
    """Writes data, and compacts the logs so that a new node needs a snapshot. Requires ARGUMENTS."""
    client = Connection(nodes.leader(members))
    for number in range(16 * megabytes):
        client.do("SET", number, "x" * 65536)
    for node in members:
        other = Connection(node)
        while other.info("raft_first_index") == "1":
            for _ in range(32):
                client.do("SET", 0, "x" * 65536)
            other.do("RAFT", "SNAPSHOT")


def add_node(members, rate, arguments=ARGUMENTS, program=None):
    """A node with a `link`, not started yet. It is appended to `members`, so that it ends with them."""
    port, announced = nodes.free_port([]), nodes.free_port([])
    seed = nodes.leader(members)
    node = nodes.Node(program or seed.command[0], port, os.path.join(os.path.dirname(seed.directory), f"node-{port}"),
                      ["--bind", "127.0.0.1", "--join", "%s:%d" % seed.address, "--announce", f"127.0.0.1:{announced}",
                       *arguments])
    node.announced = f"127.0.0.1:{announced}"
    node.link = SlowLink(announced + nodes.PEER_PORT_DISTANCE, port + nodes.PEER_PORT_DISTANCE, rate)
    members.append(node)
    return node
