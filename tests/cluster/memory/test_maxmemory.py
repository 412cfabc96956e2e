"""No log entry takes a node far beyond maxmemory: on one node and on three, with maxmemory 100mb
and 500 MB of memory for each process, and again when the log is replayed."""
import socket
import struct

import pytest

from harness import build, nodes, rdb
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]

MB = 1 << 20
CAP = ["prlimit", f"--data={500 * MB}"]
FULL = "-OOM command not allowed when used memory > 'maxmemory'."
TOO_LARGE = "-OOM command not allowed when its result would far exceed 'maxmemory'."
DISCARDED = "-EXECABORT Transaction discarded because of: " + TOO_LARGE[1:]
STOPPED = "-OOM the script was stopped: it would exceed the memory limit of node "
# Takes up most of maxmemory at no cost, so that a case reaches the limit sooner.
BALLAST = ["SETRANGE", "ballast", 75 * MB, "x"]
# ARGV: a command, how many members to add to the key "source", and optionally their score.
FILL = ("for i = 1, ARGV[2] + 0 do local member = string.rep('x', 1000) .. i "
        "if ARGV[3] then redis.call(ARGV[1], 'source', ARGV[3], member) "
        "else redis.call(ARGV[1], 'source', member) end end")
ON_ONE_AND_THREE = pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
LONG_ON_THREE = pytest.mark.parametrize("count", [pytest.param(1, id="one_node"),
                                                  pytest.param(3, id="three_nodes", marks=pytest.mark.long)])


def encode(words):
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)


def send_all(client, commands):
    client.socket.sendall(b"".join(encode(command) for command in commands))


def pipeline(client, commands):
    send_all(client, commands)
    return [client.read() for _ in commands]


def transaction(client, commands):
    return pipeline(client, [["MULTI"], *commands, ["EXEC"]])[-1]


def copies(prefix, count=100):
    return [["COPY", "big", f"{prefix}:{n}"] for n in range(count)]


def has_limits(client):
    """Whether maxmemory is the nearest limit, and not the memory of a process."""
    return TOO_LARGE in pipeline(client, [["SETRANGE", "probe", 210 * MB, "x"], ["DEL", "probe"]])


def flush(client, members):
    """Flushed values are freed in pieces. Until then they count against the memory of a process."""
    client.ask("FLUSHALL")
    await_fact(lambda: all(int(Connection(node).info("used_memory")) < 20 * MB for node in members),
               "memory is freed")
    await_fact(lambda: has_limits(client), "maxmemory is the nearest limit")


@pytest.fixture
def members(count):
    """The leader is first."""
    # No snapshots: the restart has to replay every case, and a snapshot in progress keeps flushed data.
    cluster = nodes.Cluster(build.SERVER, count, ["--maxmemory", "100mb", "--save", "",
                                                  "--raft-snapshot-replay-time", "0"])
    for node in cluster.nodes:
        node.command = CAP + node.command
    with cluster as members:
        yield sorted(members, key=lambda node: b"slave" in node.ask("ROLE"))


@pytest.fixture
def client(members):
    with Connection(members[-1]) as client:
        await_fact(lambda: has_limits(client), "the cluster reaches the feature level of limits")
        yield client


def check_replay(members):
    count = len(members)
    check(nodes.equal_states(members), f"{count} nodes agree")
    for node in members:
        node.kill()
    for node in members:
        node.start()
    await_fact(lambda: all(node.ask("DEL served") == b":0\r\n" for node in members),
               f"{count} nodes replay their logs")
    for node in members:
        check(node.process.poll() is None, f"the node is running:\n{node.log()[-2000:]}")
    check(nodes.equal_states(members), f"{count} nodes agree after the restart")


@LONG_ON_THREE
def test_pipelined_copies(client, members):
    client.do("SET", "big", "x" * 10 * MB)
    replies = pipeline(client, [*copies("copy"), ["FLUSHALL"], ["SET", "k", 1]])
    done = replies.count(1)
    check(7 <= done <= 10, f"about 9 copies fit: {done}")
    expect(replies, [1] * done + [FULL] * (100 - done) + ["+OK", "+OK"], "the others are refused")
    check_replay(members)


@ON_ONE_AND_THREE
def test_copies_in_many_batches(client, members):
    """Each SET is large enough to end a batch, so several are in flight from each node."""
    client.do("SETRANGE", "big", 10 * MB - 1, "x")
    clients = [Connection(node) for node in members]
    for n in range(30):
        for number, other in enumerate(clients):
            send_all(other, [["COPY", "big", f"{number}:{n}"], ["SET", "pad", "x" * 70000]])
    replies = [other.read() for other in clients for _ in range(60)]
    check(set(replies) <= {1, "+OK", FULL}, f"copies are made or refused: {set(replies)}")
    check(7 <= replies.count(1) <= 9 + len(members), f"about 9 copies fit: {replies.count(1)}")
    check_replay(members)


@LONG_ON_THREE
def test_rounded_allocations(client, members):
    """The allocator rounds each of these values up by almost a quarter."""
    replies = pipeline(client, [["SETRANGE", f"rounded:{n}", 2 * MB + 1000, "x"] for n in range(60)])
    made = 60 - replies.count(FULL)
    check(34 <= made <= 41, f"about 40 values of 2.5 MB fit: {made}")
    check_replay(members)


@ON_ONE_AND_THREE
@pytest.mark.parametrize("rounds", [24, pytest.param(60, marks=pytest.mark.long)])
def test_eviction(client, members, rounds):
    """The first key has no expiry, so it is not evicted. The RPUSHes show the order."""
    expect(client.ask("CONFIG SET maxmemory-policy volatile-lru"), "+OK", "the policy is set")
    client.do("SETRANGE", "big", 10 * MB - 1, "x")
    script = "redis.call('COPY', 'big', KEYS[1]) return redis.call('EXPIRE', KEYS[1], 1000)"
    commands, wanted = [], []
    for n in range(rounds):
        commands += [["EVAL", script, 1, f"copy:{n}"], ["RPUSH", "order", n], ["LLEN", "order"]]
        wanted += [1, n + 1, n + 1]
    expect(pipeline(client, commands), wanted, "with eviction nothing is refused or reordered")
    check(int(client.info("evicted_keys")) >= rounds - 15, "keys were evicted instead")
    expect(client.ask("CONFIG SET maxmemory-policy noeviction"), "+OK", "the policy is reset")
    check_replay(members)


@pytest.mark.long
@LONG_ON_THREE
def test_endless_scripts(client, members):
    for call in ("'RPUSH', 'list', v", "'SET', i, v", "'HSET', 'hash', i, v",
                 "'XADD', 'stream', '*', 'f', v", "'RPUSH', 'list', unpack(many)"):
        script = ("local v, i, many = string.rep('x', 100000), 0, {} "
                  "for n = 1, 400 do many[n] = v end "
                  f"while true do i = i + 1 redis.pcall({call}) end")
        reply = client.do("EVAL", script, 0)
        check(reply.startswith(STOPPED) and reply.endswith("it wrote nothing"), f"a loop of {call}: {reply}")
        expect(client.ask("DBSIZE"), 0, "its keys")
    for node in members:
        with Connection(node) as other:
            expect(other.info("raft_rollbacks"), "5", "every node counts them")
        check("of user 'default' was stopped by a limit after it had written" in node.log(), "and logs them")
    check_replay(members)


@ON_ONE_AND_THREE
def test_moderate_scripts(client, members):
    script = ("local v = string.rep('x', 1048576) "
              "for i = 1, ARGV[1] + 0 do redis.call('SET', i % ARGV[2], v) end return 1")
    expect(client.do("EVAL", script, 0, 600, 2), 1, "overwriting does not count as growth")
    expect(client.do("EVAL", script, 0, 220, 220), 1, "a script that has written finishes far above maxmemory")
    expect(client.info("raft_rollbacks"), "0", "none was stopped")
    expect(client.ask("SET k 1"), FULL, "the next write is refused")
    check_replay(members)


def compressed_dump(size, opcode=b"\x00"):
    """A string of about `size` equal bytes. Three bytes of LZF repeat the last one 264 times."""
    repeats = size // 264
    packed = b"\x00x" + b"\xe0\xff\x00" * repeats
    body = (opcode + b"\xc3\x80" + struct.pack(">I", len(packed)) + b"\x80"
            + struct.pack(">I", 1 + 264 * repeats) + packed + b"\x0a\x00")
    return rdb.with_checksum(body)


@LONG_ON_THREE
def test_huge_results(client, members):
    client.do("SETRANGE", "big", 10 * MB - 1, "x")
    client.ask("RPUSH list big big big")
    for command in ("SETBIT k 4294967295 1".split(), "SETRANGE k 536870000 x".split(),
                    "BITFIELD k SET u8 4294967000 1".split(), ["RESTORE", "k", 0, compressed_dump(510 * MB)],
                    ["FUNCTION", "RESTORE", compressed_dump(200 * MB, b"\xf5")],
                    ("SORT list BY nosort" + " GET *" * 30 + " STORE k").split()):
        expect(pipeline(client, [command, ["EXISTS", "k"]]), [TOO_LARGE, 0], command[0])
    expect(pipeline(client, [["RESTORE", "k", 0, compressed_dump(MB)]]), ["+OK"], "a smaller one")
    expect(client.do("SETBIT", "bits", 8 * 120 * MB, 1), 0, "one command may exceed maxmemory")
    check_replay(members)


@pytest.mark.long
@LONG_ON_THREE
def test_transactions(client, members):
    for fill, command in ((["SETRANGE", "source", 10 * MB, "x"], "BITOP NOT {} source"),
                          (["SETRANGE", "source", 10 * MB, "x"], "COPY source {}"),
                          (["EVAL", FILL, 0, "SADD", 10000], "SUNIONSTORE {} source"),
                          (["EVAL", FILL, 0, "ZADD", 10000, 1], "ZUNIONSTORE {} 1 source"),
                          (["EVAL", FILL, 0, "RPUSH", 10000], "SORT source BY nosort STORE {}")):
        client.do(*fill)
        client.do(*BALLAST)
        group = [["SET", "first", 1], *(command.format(n).split() for n in range(100))]
        expect(transaction(client, group), DISCARDED, command)
        expect(client.ask("DBSIZE"), 2, "nothing of it ran")
        flush(client, members)
    made = [["SETRANGE", "big", 10 * MB, "x"]]
    expect(transaction(client, made + copies("copy")), DISCARDED, "it creates its source")
    expect(transaction(client, made + copies("copy", 13)), [10 * MB + 1] + [1] * 13,
           "one that exceeds maxmemory moderately runs completely")
    check_replay(members)


@pytest.mark.long
@LONG_ON_THREE
def test_blocked_clients(client, members):
    """Each of 150 groups would get 100,000 pending entries."""
    groups = range(150)
    client.do(*BALLAST)
    pipeline(client, [["XGROUP", "CREATE", "s", n, "$", "MKSTREAM"] for n in groups])
    readers = [socket.create_connection(members[-1].address) for _ in groups]
    for n, reader in enumerate(readers):
        if n in (1, 149):  # Connections have no order among each other.
            await_fact(lambda: client.info("blocked_clients") == str(n), "the earlier ones are blocked")
        reader.sendall(encode(["CLIENT", "REPLY", "OFF"])
                       + encode(["XREADGROUP", "GROUP", n, "c", "BLOCK", 0, "STREAMS", "s", ">"]))
    await_fact(lambda: client.info("blocked_clients") == "150", "the readers are blocked")
    client.do("EVAL", "for i = 1, 100000 do redis.call('XADD', 's', '*', 'f', 'v') end", 0)
    pending = [reply[0] for reply in pipeline(client, [["XPENDING", "s", n] for n in groups])]
    check(pending[0] == 100000 and 0 < pending[-1] < 100, f"the last get fewer: {pending[-1]}")
    for reader in readers:
        reader.close()
    pending = client.ask("XPENDING s 149")
    check_replay(members)
    expect(Connection(members[0]).ask("XPENDING s 149"), pending, "the replay has the same result")
