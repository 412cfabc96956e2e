"""One end of a connection between shards, for tests that send what no node would. See
docs/internals/membership.md#peer-links."""
import ctypes
import hmac
import os
import socket
import struct

from harness import nodes
from harness.waits import PATIENCE_SECONDS

HELLO, PROOF, WELCOME, REFUSAL, INTRODUCTION, MESSAGE, PING = 2, 3, 4, 5, 11, 13, 14
PURPOSE_SHARD = 5
PROTOCOL = 24
HEADER_SIZE = 16

xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
xxh3.restype, xxh3.argtypes = ctypes.c_uint64, [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]


def frame(kind, head, rest=b""):
    start = struct.pack("<II", len(head) + len(rest), kind << 24 | len(head))
    return start + struct.pack("<Q", xxh3(head, len(head), int.from_bytes(start, "little"))) + head + rest


def message(body):
    return frame(MESSAGE, struct.pack("<Q", xxh3(body, len(body), 0)), body)


def introduction(own, dialled):
    def text(host):
        return struct.pack("<H", len(host)) + host.encode()

    return struct.pack("<H", own[1]) + os.urandom(16) + text(own[0]) + struct.pack("<H", dialled[1]) + text(dialled[0])


def peer_address(address):
    return address[0], address[1] + nodes.PEER_PORT_DISTANCE


class Peer:
    def __init__(self, connection):
        self.socket = connection
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.settimeout(PATIENCE_SECONDS)

    @classmethod
    def dial(cls, node):
        return cls(socket.create_connection(peer_address(node.address)))

    def send(self, data):
        self.socket.sendall(data)

    def read_exactly(self, size):
        data = b""
        while len(data) < size and (more := self.socket.recv(size - len(data))):
            data += more
        return data

    def read(self):
        """The kind and the body of the next frame that is not a ping, or (None, b"") at the end of the connection."""
        try:
            header = self.read_exactly(HEADER_SIZE)
        except ConnectionResetError:
            header = b""
        if len(header) < HEADER_SIZE:
            return None, b""
        size, word = struct.unpack_from("<II", header)
        kind, body = word >> 24, self.read_exactly(size)
        return self.read() if kind == PING else (kind, body)

    def prove(self, secret, node_id=1, identity=None):
        """HELLO and PROOF. `identity` is the cluster's id and the node's UUID. Returns those of the other end."""
        nonce = os.urandom(16)
        self.send(frame(HELLO, b"HAMOKPR\n" + struct.pack("<IIII", PROTOCOL, 0, PURPOSE_SHARD, node_id)
                        + (identity or os.urandom(32)) + nonce + struct.pack("<I", PROTOCOL) + bytes(28)))
        kind, hello = self.read()
        assert kind == HELLO, hello
        terms = b"dialler" + nonce + hello[56:72] + bytes([PURPOSE_SHARD]) + bytes(16)
        self.send(frame(PROOF, hmac.digest(secret.encode(), terms, "sha256")))
        return hello[24:56]

    def introduce(self, node, own):
        """Returns the answer. `own` is the address that this end claims to have."""
        self.send(frame(INTRODUCTION, introduction(own, node.address)))
        return self.read()

    def is_open(self):
        """Does not wait."""
        self.socket.setblocking(False)
        try:
            return self.socket.recv(1, socket.MSG_PEEK) != b""
        except BlockingIOError:
            return True
        except ConnectionResetError:
            return False
        finally:
            self.socket.settimeout(PATIENCE_SECONDS)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()
