"""Redis replicas of a node under test: real servers, and a raw connection that reads the stream."""
import time

from harness import corpus, dataset
from harness.checks import check
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import PATIENCE_SECONDS, await_fact


def info(connection, section="replication"):
    return dict(line.split(":", 1) for line in connection.do("INFO", section).split("\r\n") if ":" in line)


def await_log(node, text):
    await_fact(lambda: text in node.log(), f"the log has '{text}'")


class Replica(RedisServer):
    """`with Replica(node) as replica:` gives a server that has been told to replicate the node."""

    def __init__(self, node, *lines, program="redis-server"):
        super().__init__(f"replicaof {node.address[0]} {node.address[1]}", "repl-diskless-sync-delay 0",
                         "enable-debug-command yes", "hz 100", *lines, program=program)
        self.connection = None

    def __enter__(self):
        super().__enter__()
        self.connection = Connection(self)
        return self

    def follow(self, node):
        self.connection.do("REPLICAOF", *node.address)

    def is_linked(self):
        return info(self.connection).get("master_link_status") == "up"

    def has_caught_up(self, primary):
        """`primary` is a connection to a node that has applied the writes in question."""
        wanted, got = info(primary), info(self.connection)
        return (got.get("master_link_status") == "up" and got["master_replid"] == wanted["master_replid"]
                and int(got["master_repl_offset"]) >= int(wanted["master_repl_offset"]))

    def errors(self):
        """The error replies that it gave, which include those to its primary."""
        return {name: count for name, count in info(self.connection, "errorstats").items()
                if name != "errorstat_LOADING"}


def differences(here, there):
    """Of two results of dataset.read_values()."""
    return [f"{key}: {here.get(key)} here, {there.get(key)} on the replica"[:600]
            for key in sorted(here.keys() | there.keys(), key=repr)
            if here.get(key) != there.get(key) and normalize(here.get(key)) != normalize(there.get(key))]


def normalize(entry):
    """Without the fields of XINFO STREAM that only newer servers have, and without the lag. That is not stored:
    each version computes it in its own way, from fields that are compared."""
    entry = dataset.normalize(entry)
    if not isinstance(entry, tuple) or entry[0] != b"stream":
        return entry
    value = entry[2]
    for field in (b"idmp-duration", b"idmp-maxsize", b"pids-tracked", b"iids-tracked", b"iids-added",
                  b"iids-duplicates", b"nacked-count", b"lag"):
        value = corpus.without(value, field)
    return entry[0], entry[1], value


class Comparer:
    def __init__(self, node, replica):
        self.replica, self.primary = replica, Connection(node)
        self.clients = [corpus.Client(server.address, 2, PATIENCE_SECONDS) for server in (node, replica)]

    def differences(self, attempts=3):
        """A key may expire between the two readings, so a difference must persist."""
        for _ in range(attempts):
            self.primary.ask("RAFT BARRIER")
            deadline = time.monotonic() + PATIENCE_SECONDS
            while not self.replica.has_caught_up(self.primary):
                if time.monotonic() > deadline:
                    return [f"the replica does not catch up: {info(self.primary)}"]
                time.sleep(0.002)
            found = differences(*map(dataset.read_values, self.clients))
            if not found:
                break
        return found


def check_same_data(node, replica, title):
    found = Comparer(node, replica).differences()
    check(not found, f"{title}: {found[:3]}")
    check(not replica.errors(), f"{title}: the replica has errors: {replica.errors()}")


class Stream(Connection):
    """Speaks for a replica."""

    def first_line(self):
        """After the newlines that a node sends while it prepares the reply."""
        while (line := self.file.readline()) == b"\n":
            continue
        return line.decode().rstrip("\r\n")

    def psync(self, replid="?", next_byte=-1):
        self.send("PSYNC", replid, next_byte)
        return self.first_line()

    def rdb(self):
        line = self.first_line()
        check(line.startswith("$"), f"an RDB file follows, not '{line}'")
        return self.file.read(int(line[1:]))

    def full_sync(self):
        """The ID and the offset."""
        _, replid, offset = self.psync().split()
        self.rdb()
        return replid, int(offset)

    def command(self):
        """The next one that is neither PING nor SELECT."""
        while (words := self.read())[0].upper() in ("PING", "SELECT"):
            continue
        return [words[0].upper(), *words[1:]]
