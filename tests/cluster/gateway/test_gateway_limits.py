"""One client of the gateway cannot exhaust a shard's memory, and a full disk fails only writes."""
import contextlib
import os
import pathlib
import signal

import pytest

from harness import build, shards
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

MIB = 1 << 20
OWN, OTHER = (shards.tag_in(first + 1, last) for first, last in shards.even_ranges(2))


def sharded(server, arguments=()):
    return shards.Shards(server, [1, 1], arguments, spread=True, standalone=True)


def is_disconnected_by(node, commands):
    with Connection(node.standalone) as client:
        with contextlib.suppress(ConnectionError):
            client.socket.sendall(b"".join(request(*command) for command in commands))
        return client.ends()


def await_blocked(client, count):
    await_fact(lambda: client.info("blocked_clients") == str(count), f"{count} blocked clients")


@pytest.mark.smoke
def test_many_replies():
    with sharded(build.SERVER, ["--maxmemory-clients", "32mb"]) as (first, _):
        with Connection(first[0].standalone) as client, Connection(first[0].standalone) as bystander:
            bystander.send("BLPOP", f"{OTHER}list", 0)
            await_blocked(client, 1)
            client.do("SET", OTHER, "x" * 60000)
            # Replies are kept for each part of a transaction between two node-local commands.
            transaction = [("MULTI",), *[("GET", OTHER), ("PING",)] * 1000, ("EXEC",)]
            check(is_disconnected_by(first[0], transaction), "the client with 60 MB of replies is disconnected")
            client.ask(f"RPUSH {OTHER}list 1")
            expect(bystander.read(), [f"{OTHER}list", "1"], "another client of that shard")


def test_many_readers():
    def outcome(reader):
        try:
            return "served" if isinstance(reader.read(), list) else "error"
        except (ConnectionError, ValueError):
            return "disconnected"

    with sharded(build.SERVER) as (first, second), contextlib.ExitStack() as stack:
        second.do("CONFIG", "SET", "maxmemory-clients", "32mb")
        client, *readers = (stack.enter_context(Connection(first[0].standalone)) for _ in range(31))
        for reader in readers:
            reader.send("XREAD", "BLOCK", 0, "STREAMS", OTHER, "$")
        await_blocked(client, len(readers))
        expect(client.do("XADD", OTHER, "1-1", "field", "x" * 2 * MIB), "1-1", "the writer")
        expect({outcome(reader) for reader in readers}, {"served", "disconnected"}, "the readers")


def test_small_process(directory):
    limited = os.path.join(directory, "limited")
    with open(os.open(limited, os.O_WRONLY | os.O_CREAT, 0o700), "w", encoding="utf-8") as file:
        file.write(f'#!/bin/sh\nexec prlimit --data={256 * MIB} "{build.SERVER}" "$@"\n')
    with sharded(limited) as (first, _), Connection(first[0].standalone) as client:
        check(is_disconnected_by(first[0], [("SET", OWN, "x" * 80 * MIB)]), "a large request")
        expect(client.ask(f"TYPE {OWN}"), "+none", "it has not run")
        for tag in OWN, OTHER:
            client.do("SADD", tag, "x" * MIB)
            read = ("SRANDMEMBER", tag, -180)
            check(client.do(*read).startswith("-OOM"), "a large read")
            client.do("RPUSH", tag + "jobs", "job")
            move = ("LMOVE", tag + "jobs", tag + "taken", "LEFT", "LEFT")
            script = ("EVAL", "return redis.call('SRANDMEMBER', KEYS[1], -60)", 1, tag)
            aborted = [client.do(*command) for command in (("MULTI",), move, script, ("EXEC",))][-1]
            expect(aborted.split()[0], "-EXECABORT", "a stopped script")
            job, error = [client.do(*command) for command in (("MULTI",), move, read, ("EXEC",))][-1]
            expect([job, error[0]], ["job", "-"], "a large read in the log")
            expect(client.ask(f"SCARD {tag}"), 1, "the shard still serves")


@pytest.mark.long
def test_small_owner():
    """The client's node has room for the request, and the key's shard has not."""
    with sharded(build.SERVER) as (first, second), Connection(first[0].standalone) as client:
        second[0].kill()
        second[0].command[:0] = ["prlimit", f"--data={256 * MIB}"]
        second.restart()
        wait_until(lambda: client.do("SET", f"{OTHER}kept", "x" * 30 * MIB) == "+OK", "a large write that fits")
        too_large = request("SET", OTHER, b"x" * (80 * MIB))
        for _ in range(2):
            client.socket.sendall(too_large)
            check(client.read().startswith("-OOM"), "one that does not")
        expect(client.ask(f"STRLEN {OTHER}kept"), 30 * MIB, "the shard still serves")
        client.socket.sendall(too_large + request("SET", OTHER, "small"))
        expect([client.read()[:4] for _ in range(2)], ["-OOM", "+OK"], "a write behind it")


def test_full_disk():
    with sharded(build.SERVER) as (first, second), Connection(first[0].standalone) as client:
        owner, library = second[0], build.preload("faulty_disk")
        owner.kill()
        owner.command[:0] = ["env", f"LD_PRELOAD={library}", f"HAMOK_FAULTY_DISK={owner.directory}"]
        second.restart()
        wait_until(lambda: client.ask(f"PFADD {OTHER}count a b") == 1, "a write")
        client.ask(f"SET {OTHER}kept 1")
        full = pathlib.Path(owner.directory + ".full")
        # Refusing a forwarded write takes a log entry, so the reserve must exist, and no single write may use it up.
        wait_until(lambda: len(list(pathlib.Path(owner.directory).glob("log-*[0-9]"))) >= 4, "three spare segments")
        full.touch()
        check(any(shards.is_error(client.do("SET", OTHER, "x" * 20000), "-MISCONF") for _ in range(5000)), "a full log")
        commands = [("GET", f"{OTHER}kept"), ("DEL", f"{OTHER}kept"), ("GET", f"{OTHER}kept")]
        client.socket.sendall(b"".join(request(*command) for command in commands))
        expect([str(client.read())[:8] for _ in commands], ["1", "-MISCONF", "1"], "reads around a write")
        expect(client.ask(f"PFCOUNT {OTHER}count"), 2, "a read that would cache its result")
        with Connection(owner.standalone) as local:
            expect(local.ask(f"SET {OWN} 1"), "+OK", "a write that the full node forwards")
            for command in f"SET {OTHER} 1", "EVAL return 0", "FLUSHALL":
                expect(local.ask(command)[:8], "-MISCONF", f"{command} on the full node")
        full.unlink()
        await_fact(lambda: client.ask(f"SET {OTHER} 1") == "+OK", "a write with space")


@pytest.mark.long
def test_stalled_owner():
    with sharded(build.SERVER) as (first, second), Connection(first[0].standalone) as client:
        with Connection(first[0].standalone) as blocked:
            blocked.send("BLPOP", f"{OTHER}list", 0)
            await_blocked(client, 1)
            with Connection(second[0]) as owner:
                await_fact(lambda: owner.info("gateway_reply_bytes") == "0", "all results are acknowledged")
            # If it is stopped while it waits for events, it looks at the time before it reads again.
            state = pathlib.Path(f"/proc/{second[0].process.pid}/stat")
            wait_until(lambda: state.read_text(encoding="utf-8").rpartition(") ")[2][0] == "S", "an idle owner")
            second[0].process.send_signal(signal.SIGSTOP)
            client.send("INCR", OTHER)
            check(blocked.read().startswith("-UNBLOCKED"), "the stall is as long as a gateway may be silent")
        second[0].process.send_signal(signal.SIGCONT)
        check(not shards.is_error(client.read(), "-UNKNOWN"), "the outcome of the write is known")
