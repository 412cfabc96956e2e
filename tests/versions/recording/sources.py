"""Records a node that follows a scripted source. The source sends files and commands of Redis 8 and Valkey 9, which
lower levels reject or read differently, and a file that ends early."""
import contextlib
import socket

from harness import build
from harness.connection import Connection, request
from harness.waits import PATIENCE_SECONDS
from versions import stored
from versions.recording import commands
from versions.recording.features import SOURCE, finish

LEVELS = (10, 13, 16, 17, 21, 23, 24)
VALKEY = "data/servers/valkey-9.1/dump.rdb"
FILES = (VALKEY, "data/servers/redis-8.8/dump.rdb", "data/servers/redis-8.8/array.rdb",
         "data/servers/redis-8.8/vector-set.rdb", "data/search/hash-indexes.rdb",
         "data/search/synonyms-and-dictionary.rdb", "corpus/modules/dumps/json.rdb", "corpus/modules/dumps/topk.rdb")
WRITES = ("SELECT 0", "XADD new:stream 1-1 a 1", "XGROUP CREATE new:stream g 0 ENTRIESREAD 100", "RPUSH new:list a",
          "LSET new:list 4294967296 b", "HSET new:hash f 1", "HEXPIREAT new:hash 33177117420 NX FIELD 1 f",
          "JSON.SET new:json $ 1", "UNKNOWN")


class Link(Connection):
    """The source's end of a connection."""

    def __init__(self, listener):
        self.socket, _ = listener.accept()
        self.socket.settimeout(PATIENCE_SECONDS)
        self.file = self.socket.makefile("rb")

    def await_offset(self, offset):
        while True:
            if self.file.peek(1)[:1] == b"\n":  # The node sends empty lines while it loads.
                self.file.read(1)
            elif int(self.read()[2]) >= offset:
                return


def serve(listener, file, size):
    """Announces the whole file and sends `size` bytes. Returns when the node has applied or refused all."""
    with Link(listener) as link, contextlib.suppress(ConnectionError):
        while (name := link.read()[0].upper()) != "PSYNC":
            link.socket.sendall(b"+PONG\r\n" if name == "PING" else b"+OK\r\n")
        link.socket.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n%s" % (b"a" * 40, len(file), file[:size]))
        offset, question = 0, request("REPLCONF", "GETACK", "*")
        for write in (request(*line.split()) for line in WRITES if size == len(file)):
            link.socket.sendall(write + question)
            link.await_offset(offset + len(write))
            offset += len(write + question)


def record(program, directory, level):
    stored.reserve_cluster_port()
    node = commands.start(program, directory, level)
    files = [(build.TESTS / path).read_bytes() for path in FILES]
    for file, size in (*((file, len(file)) for file in files), (files[0], len(files[0]) // 2)):
        with socket.create_server(SOURCE) as listener:
            listener.settimeout(PATIENCE_SECONDS)
            node.do("REPLICAOF", *SOURCE, "DISCARD")
            serve(listener, file, size)
        stored.until(lambda: node.info("master_link_status", "replication") == "down", "the link ends")
        if size == len(file):
            commands.run_section(node, level, [("REPLICAOF", "NO", "ONE", "FORCE")])
    finish(node, is_saved=False)
