"""The steps of RAFT RESTORE with shards. tests/simulator/shards/restores.h runs them under faults."""
import contextlib
import pathlib

import pytest

from harness import build, rdb, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

LOW, HIGH = (shards.tag_in(*slots) for slots in shards.even_ranges(2))


def library(name):
    return f"#!lua name={name}\nredis.register_function('{name}', function() return 1 end)"


def part(*keys, database=0, function="new"):
    """An RDB file in which each key has the value "new"."""
    def string(text):
        return b"\x80" + len(text).to_bytes(4, "big") + text.encode()

    records = b"".join(b"\0" + string(key) + string("new") for key in keys)
    functions = b"\xf5" + string(library(function)) if function else b""
    return rdb.with_checksum(b"REDIS0010" + functions + bytes([0xfe, database]) + records + b"\xff")


class Lock(Connection):
    """A connection that has paused a shard."""

    def __init__(self, group):
        super().__init__(group.leader())
        await_fact(lambda: self.info("restore_result") != "running", "the last restore has ended")
        self.id = self.do("RAFT", "RESTORE", "PAUSE")

    def step(self, name, *arguments):
        return self.do("RAFT", "RESTORE", name, self.id, *arguments)

    def field(self, name):
        return dict(line.split(":") for line in self.step("STATE").split())[name]

    def load(self, data):
        expect([self.step("HOLD"), self.step("DELETE", len(data), 7)], ["+OK"] * 2, "the deletion")
        return self.step("DATA", 0, data)


@contextlib.contextmanager
def paused(groups):
    with Lock(groups[0]) as low, Lock(groups[1]) as high:
        yield low, high


def await_catalog(low, high):
    await_fact(lambda: low.field("catalog") == high.field("catalog"), "the shards have the same catalog")


def starts(reply, prefix):
    check(isinstance(reply, str) and reply.startswith(prefix), f"{reply!r} begins with {prefix}")


@pytest.fixture(name="groups")
def two_shards():
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as groups:
        with Connection(groups[0].leader().standalone) as client:
            expect(client.do("MSET", LOW, "old", HIGH, "old"), "+OK", "the old data")
            expect(client.do("FUNCTION", "LOAD", library("old")), "old", "the old function")
        yield groups


@pytest.mark.smoke
def test_each_step_survives_a_restart(groups):
    def restart():
        node = groups[1].kill_leader()
        node.start()
        await_fact(lambda: node.ask("RAFT BARRIER")[:1] != b"-", "the node leads, with or without data")

    with Connection(groups[0].leader().standalone) as client:
        with paused(groups) as (low, high):
            starts(low.ask("RAFT RESTORE BEGIN 1"), "-ERR another restore is running")
            for command in (f"SET {LOW} 1", f"SET {HIGH} 1", "FLUSHALL", "FUNCTION FLUSH"):
                starts(client.ask(command), "-READONLY")
            starts(shards.start_migration(groups[0], groups[1], (1, 1)), "-ERR no slot can move")
            check(not shards.is_error(groups[0].do("CLUSTER", "BACKUP")), "the safety backup")
            starts(high.step("DELETE", 1, 7), "-ERR send DELETE once, after HOLD")
            expect(high.step("HOLD"), "+OK", "HOLD")
        await_fact(lambda: client.do("SET", LOW, "newer") == "+OK", "a pause ends with its connection")
        starts(groups[0].do("RAFT", "RESTORE", "BEGIN", 1), "-ERR BEGIN cannot restore one of several shards")
        restart()
        starts(groups[1].do("RAFT", "RESTORE", "CANCEL"), "-ERR other shards may have deleted")
        check("restore-held" in repr(groups[1].do("RAFT", "HEALTH")), "the finding")
        expect(client.do("GET", HIGH), "old", "a held shard serves reads")

        with paused(groups) as (low, high):
            expect([low.load(part(LOW + "a", database=3)), high.load(part(HIGH + "a"))], ["+OK"] * 2, "the load")
            expect(client.ask("ACL SETUSER ann on nopass +ping"), "+OK", "a change of the catalog meanwhile")
        check(not shards.is_error(groups[1].do("RAFT", "SNAPSHOT")), "a snapshot of the loaded shard")
        restart()
        for command in (f"GET {LOW}", f"GET {HIGH}", "DBSIZE", "SCAN 0"):
            await_fact(lambda command=command: str(client.ask(command)).startswith("-LOADING"), f"{command} is refused")

        with paused(groups) as (low, high):
            expect([high.field("state"), high.field("file"), high.field("file_slots")], ["loaded", "7", "8192"], "STATE")
            await_catalog(low, high)
            expect(low.step("RESUME"), "+OK", "RESUME")
            starts(client.ask(f"GET {HIGH}a"), "-LOADING")
            expect(high.step("RESUME"), "+OK", "RESUME")
        expect([client.ask("KEYS *"), client.ask("SELECT 3"), client.do("GET", LOW + "a")],
               [[f"{HIGH}a"], "+OK", "new"], "the new data")
        for group in groups:
            expect(group.do("FCALL", "new", 0), 1, "the new function")
            starts(group.do("FCALL", "old", 0), "-ERR Function not found")
            check("ann" in group.do("ACL", "USERS"), "the users stay")


def test_parts_that_do_not_fit_and_a_flush_between_the_resumes(groups):
    with paused(groups) as (low, high):
        check("belongs to another shard" in low.load(part(LOW, HIGH)), "a foreign key")
        check("belongs to another shard" in high.load(part(HIGH, database=1)), "a database without slot 0")
    with shards.Shards(build.SERVER, [1]) as (new,):
        check("restore that has not finished" in new.do("CLUSTER", "MEET", *groups[0].leader().address), "MEET")
    with paused(groups) as (low, high), Connection(groups[0].leader().standalone) as client:
        expect([low.load(part(LOW)), high.load(part(HIGH))], ["+OK"] * 2, "the load")
        await_catalog(low, high)
        expect(low.step("RESUME"), "+OK", "RESUME")
        before = high.field("catalog")
        starts(client.ask("FLUSHALL"), "-INCOMPLETE")
        await_fact(lambda: high.field("catalog") != before, "the flush arrives")
        expect(high.step("RESUME"), "+OK", "RESUME")
        expect(client.ask("DBSIZE"), 0, "it has reached the shard that was still waiting")
    shards.migrate(groups[0], groups[1], (1, 1))


def test_one_group_in_cluster_mode():
    with shards.Shards(build.SERVER, [1]) as (group,), Connection(group.leader()) as client:
        data = part(LOW, HIGH)
        expect(client.do("RAFT", "RESTORE", "DATA", client.do("RAFT", "RESTORE", "BEGIN", len(data)), 0, data), "+OK",
               "the restore")
        expect([client.do("GET", HIGH), client.do("CLUSTER", "COUNTKEYSINSLOT", shards.key_slot(HIGH))], ["new", 1],
               "the data")


def test_a_split_command_does_not_span_a_restore(groups):
    with Connection(groups[0].leader().standalone) as client:
        expect(client.ask("FUNCTION FLUSH"), "+OK", "the restore changes no function")
        expect(groups[1].do("CLIENT", "PAUSE", 60_000, "WRITE"), "+OK", "the second part must wait")
        client.send("DEL", LOW, HIGH)
        await_fact(lambda: groups[0].do("GET", LOW) is None, "the first part has run")
        with paused(groups) as (low, high):
            before = low.field("catalog")
            expect([low.load(part(LOW, function=None)), high.load(part(HIGH))], ["+OK"] * 2, "the load")
            check(low.field("catalog") != before, "a gateway that lags behind the restore gets no new data")
            await_catalog(low, high)
            expect([low.step("RESUME"), high.step("RESUME")], ["+OK"] * 2, "RESUME")
        expect(groups[1].do("CLIENT", "UNPAUSE"), "+OK", "UNPAUSE")
        starts(client.read(), "-UNKNOWN")
        expect(client.do("MGET", LOW, HIGH), ["new", "new"], "the second part has spared the new data")


def test_a_blocked_reader_gets_no_data_before_resume(groups):
    stream = f"{HIGH}stream"
    expect([groups[1].do("XADD", stream, "1-1", "a", "b"), groups[1].do("SAVE")], ["1-1", "+OK"], "the part")
    data = pathlib.Path(groups[1].leader().directory, "dump.rdb").read_bytes()
    groups[1].do("DEL", stream)
    with paused(groups) as (low, high), contextlib.ExitStack() as stack:
        readers = [stack.enter_context(Connection(port)) for port in (groups[1].leader(), groups[0].leader().standalone)]
        for reader in readers:
            reader.send("XREAD", "BLOCK", 0, "STREAMS", stream, 0)
        for group in groups:
            await_fact(lambda group=group: "blocked_clients:1" in group.do("INFO", "clients"), "a reader blocks")
        expect([low.load(part(LOW)), high.load(data)], ["+OK"] * 2, "the load")
        await_catalog(low, high)
        expect([lock.info("blocked_clients") for lock in (low, high)], ["1"] * 2, "the readers wait")
        expect([low.step("RESUME"), high.step("RESUME")], ["+OK"] * 2, "RESUME")
        expect([reader.read() for reader in readers], [[[stream, [["1-1", ["a", "b"]]]]]] * 2, "the new data")
