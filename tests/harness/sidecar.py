"""A proxy that, like Envoy after the loss of a host, keeps connections open and acknowledges their bytes, but forwards
nothing."""
import contextlib
import os
import socket
import struct
import threading

from harness import nodes, scope, shard_peer
from harness.slow_link import PIECE_BYTES, SlowLink, shut_down

CONTROL, BULK, JOIN, SHARD = 1, 2, 4, 5


class Flow:
    """One direction of a connection. `first` is the first piece that it has carried."""

    def __init__(self, is_silent):
        self.is_silent, self.first = is_silent, b""

    @property
    def dialler(self):
        """The purpose and the node id in an unencrypted HELLO."""
        is_hello = self.first[shard_peer.HEADER_SIZE:].startswith(b"HAMOKPR\n")
        return struct.unpack_from("<II", self.first, shard_peer.HEADER_SIZE + 16) if is_hello else (None, None)


class Sidecar(SlowLink):
    """`connections` has a pair of flows for each connection so far: to the target, and back. With `silences_new`, new
    connections are silent from their start."""

    def __init__(self, port, target):
        self.connections, self.flows, self.silences_new, self.lock = [], {}, False, threading.Lock()
        super().__init__(port, target, float("inf"))

    def silence(self):
        """All connections so far, for ever."""
        for pair in list(self.connections):
            for flow in pair:
                flow.is_silent = True

    def pairs(self, purpose, node_id=None):
        return [pair for pair in self.connections
                if pair[0].dialler[0] == purpose and node_id in (None, pair[0].dialler[1])]

    def flow_of(self, source, sink):
        with self.lock:
            if source not in self.flows:
                near, far = (source, sink) if self.sockets.index(source) % 2 == 0 else (sink, source)
                self.flows[near], self.flows[far] = pair = Flow(self.silences_new), Flow(self.silences_new)
                self.connections.append(pair)
            return self.flows[source]

    def forward(self, source, sink):
        flow = self.flow_of(source, sink)
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(PIECE_BYTES):
                flow.first = flow.first or data
                if not flow.is_silent:
                    sink.sendall(data)
        if not flow.is_silent:
            shut_down(sink)


def node_behind_sidecar(program, arguments):
    """Not started yet. Other nodes reach it through `node.sidecar`, at the address `node.announced`."""
    port, announced = nodes.free_port([]), nodes.free_port([])
    node = nodes.Node(program, port, os.path.join(scope.directory(), f"node-{port}"),
                      ["--bind", "127.0.0.1", "--announce", f"127.0.0.1:{announced}", *arguments])
    node.announced = ("127.0.0.1", announced)
    node.sidecar = Sidecar(announced + nodes.PEER_PORT_DISTANCE, port + nodes.PEER_PORT_DISTANCE)
    scope.on_exit(node.kill)
    return node


def group_behind_sidecars(program, count, arguments=()):
    """The nodes are not started yet."""
    members = nodes.Members(node_behind_sidecar(program, arguments) for _ in range(count))
    for node in members:
        node.command += ["--cluster", ",".join("%s:%d" % each.announced for each in members)]
    return members
