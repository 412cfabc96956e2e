"""In a transaction, a command that shows or stores the state sees the writes before it, and no later ones."""
import pathlib

import pytest

from harness import build, nodes, programs
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import await_fact

# Redis gives the same replies to these transactions.
TRANSACTIONS = [
    ["CONFIG SET maxmemory-policy allkeys-lru", "CONFIG GET maxmemory-policy",
     "CONFIG SET maxmemory-policy noeviction", "CONFIG GET maxmemory-policy"],
    ["SET a 1", "CONFIG GET timeout", "CONFIG SET timeout 900", "CONFIG GET timeout", "CONFIG SET timeout 0"],
    ["ACL USERS", "ACL SETUSER u on ~* +get", "ACL USERS", "ACL LIST", "ACL GETUSER u", "ACL DRYRUN u get a",
     "ACL DELUSER u", "ACL GETUSER u"],
    ["FLUSHALL", "INFO keyspace", "SET a 1", "INFO keyspace", "SET b 1"],
    ["SET a 1", "CONFIG GET timeout", "CONFIG SET timeout 800", "CONFIG SET timeout 900 maxmemory-samples 7",
     "CONFIG GET timeout", "CONFIG SET timeout 0"],
    ["ACL SETUSER limited on nopass ~* +@all -@admin", "PING"],
    ["SET a 1", "CONFIG GET timeout", "AUTH limited any"],
    ["ACL DELUSER limited"],
]


def transaction(server, *lines):
    with Connection(server) as client:
        expect([client.ask(line) for line in ("MULTI", *lines)], ["+OK"] + ["+QUEUED"] * len(lines), "queuing")
        return client.ask("EXEC")


def output_of(server, *lines):
    with Connection(server) as client:
        client.socket.sendall("".join(f"{line}\r\n" for line in (*lines, "QUIT")).encode())
        return client.file.read()


@pytest.mark.smoke
@pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
def test_replies(count):
    arguments = [] if programs.redis_version() >= (8, 0) else nodes.AS_REDIS_7
    with nodes.Cluster(build.SERVER, count, arguments) as members, RedisServer() as redis:
        for node in members:
            for lines in TRANSACTIONS:
                expect(transaction(node, *lines), transaction(redis, *lines), f"{lines}")
            output = output_of(node, "MULTI", "SET a 1", "CONFIG GET hz", "HELLO 3", "CONFIG GET hz", "EXEC")
            expect([output.count(b"%s\r\n$2\r\nhz" % kind) for kind in (b"*2", b"%1")], [1, 1], "each protocol")
        check(nodes.equal_states(members), "all nodes come to one state")


def test_files():
    cluster = nodes.Cluster(build.SERVER, 1, ["--aclfile", "users.acl"])
    folder = pathlib.Path(cluster.nodes[0].directory)
    folder.mkdir(exist_ok=True)
    (folder / "users.acl").write_text("user leaving on\n")
    (folder / "redis.conf").write_text("")
    cluster.nodes[0].command.insert(1, str(folder / "redis.conf"))
    with cluster as (node,):
        expect(transaction(node, "ACL DELUSER leaving", "ACL SAVE"), [1, "+OK"], "ACL SAVE")
        check("leaving" not in (folder / "users.acl").read_text(), "the file lacks the deleted user")
        expect(transaction(node, "CONFIG SET maxmemory-samples 7", "CONFIG REWRITE"), ["+OK"] * 2, "CONFIG REWRITE")
        check("maxmemory-samples 7" in (folder / "redis.conf").read_text(), "the file has the new value")
        transaction(node, "SET key last-value", "BGSAVE")
        await_fact((folder / "dump.rdb").exists, "the dump is written")
        check(b"last-value" in (folder / "dump.rdb").read_bytes(), "the dump has the write")
