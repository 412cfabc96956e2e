"""Nothing that clients send kills a node whose process has a memory limit, and its log replays
within that limit.

The long cases on full nodes of 512 MB print their peak memory, which pytest shows with -s."""
import collections
import contextlib
import itertools
import os
import signal
import subprocess
import threading

import pytest

from harness import build, client_loads, nodes
from harness.checks import check, expect
from harness.client_loads import MB, encode, peak_mb
from harness.connection import Connection
from harness.memory_limits import check_survival, is_refusal, pipeline
from harness.process import suspend
from harness.replicas import Replica
from harness.waits import await_fact

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]

FULL = "-OOM command not allowed when used memory > 'maxmemory'."


def transaction(client, commands):
    return pipeline(client, [["MULTI"], *commands, ["EXEC"]])[-1]


def names_limit(reply):
    return isinstance(reply, str) and "OOM" in reply and "the memory limit of node" in reply


@contextlib.contextmanager
def limited(limits_mb, maxmemory, *options):
    """One node for each limit; None is a node without one."""
    cluster = nodes.Cluster(build.SERVER, len(limits_mb), ["--maxmemory", maxmemory, *options])
    for node, limit_mb in zip(cluster.nodes, limits_mb):
        if limit_mb is not None:
            node.command = ["prlimit", f"--data={limit_mb * MB}", *node.command]
    with cluster as members:
        smallest = str(min(limit for limit in limits_mb if limit is not None) * MB)
        client = Connection(members[0])
        await_fact(lambda: client.info("raft_memory_limit_bytes") == smallest, "the log has the limit")
        if limits_mb[0] is None:
            expect(client.info("raft_memory_limit_node"), Connection(members[-1]).info("raft_node_id"),
                   "it names the smallest node")
        try:
            yield members
        finally:
            for node in members:
                if "crashed" in node.log() or node.process and node.process.poll() is not None:
                    print(node.log()[-9000:])
        check_survival(members)
        for node in members:
            node.kill()
            node.start()
        cluster.wait_until_served()
        check_survival(members)


def fill(client):
    """Adds keys until maxmemory is reached. With a string of 90 MB, its delivery reserve is reached first."""
    script = ("local value = string.rep('x', 1000) "
              "for i = 1, 2000 do redis.call('SET', 'fill:' .. ARGV[1] .. ':' .. i, value) end return 1")
    number = int(client.do("DBSIZE"))
    while client.do("EVAL", script, 0, number) == 1:
        number += 1
    errors = (FULL, "-OOM command not allowed when the memory of") if client.ask("STRLEN large") > 80 * MB else FULL
    reply = client.ask("SET k 1")
    check(reply.startswith(errors), f"the node is full: {reply}")


def empty(client):
    expect(client.ask("FLUSHALL"), "+OK", "all keys are deleted")
    await_fact(lambda: client.info("raft_snapshot_in_progress") == "0", "no snapshot holds them")
    await_fact(lambda: int(client.info("raft_memory_room_bytes")) > int(client.info("maxmemory")) // 2,
               "the log learns of the free memory")


# Each case creates its keys, and returns a function that would exhaust the memory.

def feed_names():
    return [f"feed:{n}" for n in range(8)]


def create_feeds(client, pattern, length=10000000):
    for name in feed_names():
        expect(client.do("RAFT", "FEED", "CREATE", name, "MATCH", pattern, "MAXLEN", length), "+OK", "a feed")


def last_entry(client, feed):
    fields = client.do("XREVRANGE", feed, "+", "-", "COUNT", 1)[0][1]
    return dict(zip(fields[::2], fields[1::2]))


def has_field(client, feed, field):
    """In any entry. Under load, the last one sometimes has its values again."""
    end = "+"
    while entries := client.do("XREVRANGE", feed, end, "-", "COUNT", 1):
        if field in entries[0][1][::2]:
            return True
        end = "(" + entries[0][0]
    return False


def check_and_delete_feeds(client, count, wanted_field):
    for name in feed_names():
        expect(last_entry(client, name)["n"], str(count), "every change was counted")
        makes_room = client.info("maxmemory_policy") != "noeviction"
        check(makes_room or has_field(client, name, wanted_field), f"an entry has {wanted_field}")
        expect(client.do("RAFT", "FEED", "DROP", name), 1, "the feed is deleted")
    client.do("DEL", *feed_names())


def create_strings(client):
    keys = [f"string:{n}" for n in range(600)]
    expect(set(pipeline(client, [["SETRANGE", key, 49999, "x"] for key in keys])), {50000}, "strings")
    return keys


def feeds_of_expiry(client):
    keys = create_strings(client)

    def run():
        create_feeds(client, "string:*")
        transaction(client, [["PEXPIRE", key, 100] for key in keys])
        await_fact(lambda: last_entry(client, feed_names()[-1])["n"] == str(2 * len(keys)), "every key expires")
        check_and_delete_feeds(client, 2 * len(keys), "old-size")
    return run


def feeds_of_deletions(client):
    keys = create_strings(client)

    def run():
        create_feeds(client, "string:*")
        expect(set(pipeline(client, [["DEL", key] for key in keys])), {1}, "every key is deleted")
        check_and_delete_feeds(client, len(keys), "old-size")
    return run


def feeds_of_long_names(client):
    """Entries are large even without values."""
    keys = [f"long:{n:010000}" for n in range(2500)]
    expect(set(pipeline(client, [["SET", key, 1] for key in keys])), {"+OK"}, "keys with long names")

    def run():
        create_feeds(client, "long:*")
        # A key that kept its expiry could be evicted before its DEL.
        pipeline(client, [command for key in keys
                          for command in (["MULTI"], ["EXPIRE", key, 1000], ["PERSIST", key], ["EXEC"])])
        expect(set(pipeline(client, [["DEL", key] for key in keys])), {1}, "every key is deleted")
        check_and_delete_feeds(client, 3 * len(keys), "event")
    return run


def create_sets(client, count=20000):
    keys = [f"set:{n}" for n in range(count)]
    client.do("SADD", keys[0], *range(512))
    expect(set(pipeline(client, [["COPY", keys[0], key] for key in keys[1:]])), {1}, "sets of integers")
    return keys


def conversions_in_a_transaction(client):
    keys = create_sets(client)

    def run():
        client.do("DEL", *client.do("KEYS", "fill:*")[:10000], "none")  # A full node would not queue it.
        reply = transaction(client, [["SADD", key, "word"] for key in keys])
        check(str(reply).startswith("-EXECABORT") and names_limit(reply),
              f"the transaction is refused: {str(reply)[:200]}")
        expect(client.do("SCARD", keys[0]), 512, "none of it has run")
        expect(transaction(client, [["SREM", key, 1] for key in keys]), [1] * len(keys),
               "a transaction on the same keys that converts none runs")
    return run


def conversions_by_smove(client):
    """SMOVE runs above maxmemory too."""
    keys = create_sets(client)
    client.do("SADD", "words", *(f"word:{key}" for key in keys))

    def run():
        replies = pipeline(client, [["SMOVE", "words", key, f"word:{key}"] for key in keys])
        check(all(reply == 1 or is_refusal(reply) for reply in replies), "members are moved or not")
        expect(client.do("SCARD", "words"), len(keys) - replies.count(1), "no member is lost")
        client.do("DEL", *keys)
    return run


def growing_lua_values(client):
    client.do("SETRANGE", "long", MB, "x")
    programs = ["local t = {} for i = 1, 1e9 do t[i] = i end",
                "local t = {} for i = 1, 1e9 do t[i] = {} end",
                "local s = 'x' while true do s = s .. s end",
                "local t = {} for i = 1, 1e9 do t[i] = redis.call('GET', 'long') .. i end",
                "local t = {} for i = 1, 900 do t[i] = 'long' end return #redis.call('MGET', unpack(t))",
                "local s = redis.call('GET', 'long') while true do redis.log(0, s) end"]

    def run():
        for program in programs:
            for command in ("EVAL", "EVAL_RO"):
                reply = client.do(command, program, 0)
                check(names_limit(reply), f"{command} {program}: {str(reply)[:200]}")
        reply = client.do("FUNCTION", "LOAD", f"#!lua name=greedy\n{programs[2]}")
        check(names_limit(reply) or reply == FULL, f"a library that grows: {reply}")
        expect(client.do("EVAL_RO", "return #string.rep('x', 4000000)", 0), 4000000, "a smaller script runs")
    return run


def keys_and_lua_values(client):
    """Both come out of the same memory. The allocator rounds values of this size up the most."""
    def run():
        reply = client.do("EVAL", "#!lua flags=allow-oom\nlocal t = {} for i = 1, 1e9 do "
                          "t[i] = string.rep('x', 6600) .. i redis.call('SET', 'lua:' .. i, t[i]:rep(10)) end", 0)
        check(str(reply).startswith("-OOM the script was stopped"), f"the script is stopped: {reply}")
        client.do("EVAL", "for i = 1, 9000 do redis.call('DEL', 'lua:' .. i) end", 0)
    return run


def large_temporary_results(client):
    """Each needs about twice its keys' memory for a moment, or much more."""
    size = int(client.info("maxmemory")) // 4
    client.do("SETRANGE", "large", size, "x")
    # Beside other loads, the memory limit may stop the script. A shorter list might be sorted.
    script = ("local t = {} for i = 1, 5000 do t[i] = i % 100 end "
              "while redis.call('LLEN', 'numbers') < 5000000 do redis.call('RPUSH', 'numbers', unpack(t)) end return 1")
    await_fact(lambda: client.do("EVAL", script, 0) == 1, "the list is complete")

    def run():
        write_first = "#!lua flags=allow-oom\nredis.call('DEL', 'none') return redis.pcall(unpack(ARGV))"
        reply = client.ask("SORT_RO numbers LIMIT 0 1")
        check(names_limit(reply), f"SORT of {client.ask('LLEN numbers')} elements is refused: {reply}")
        for command in (["SETRANGE", "large", size * 3 // 2, "x"], ["APPEND", "large", "x"],
                        ["BITFIELD", "large", "SET", "u8", size * 13, 1], ["DUMP", "large"]):
            reply = client.do("EVAL", write_first, 0, *command)
            check(not str(reply).startswith("-") or "OOM" in reply, f"{command[0]} runs or is refused")
    return run


CASES = [large_temporary_results, feeds_of_expiry, feeds_of_deletions, feeds_of_long_names,
         conversions_in_a_transaction, conversions_by_smove, growing_lua_values, keys_and_lua_values]
ON_THREE = [feeds_of_expiry, keys_and_lua_values]  # The others are long there.


def variants(name, limits_mb, maxmemory, is_full, not_long=()):
    return [pytest.param(limits_mb, maxmemory, case, is_full, id=f"{name}-{case.__name__}",
                         marks=[] if case in not_long else pytest.mark.long) for case in CASES]


@pytest.mark.parametrize("limits_mb, maxmemory, case, is_full", [
    *variants("one_node", [200], "40mb", False, not_long=CASES),
    *variants("three_nodes", [None, None, 200], "40mb", False, not_long=ON_THREE),
    *variants("one_full_node", [512], "70%", True),
    *variants("three_full_nodes", [512] * 3, "70%", True)])
def test_cases(limits_mb, maxmemory, case, is_full):
    with limited(limits_mb, maxmemory) as members:
        client = Connection(members[0])
        empty(client)
        run = case(client)
        if is_full:
            fill(client)
        run()
        peak = max(peak_mb(node) for node, limit in zip(members, limits_mb) if limit is not None)
        print(f"{case.__name__}: {limits_mb}, peak {peak} MB", flush=True)
        check(peak < min(limit for limit in limits_mb if limit is not None), "a control group would not kill it")


def test_conversions_while_the_limited_member_is_down():
    """The others estimate its memory by their own, but RLIMIT_DATA also counts pages that are never touched."""
    with limited([None, None, 128], "20mb") as members:
        client = Connection(members[0])
        keys = create_sets(client, 8000)
        for node in members:
            node.kill()
        for node in members[:2]:  # They now know of the third only from the log.
            node.start()
        nodes.wait_until_served(members[:2])
        client = Connection(members[0])
        client.do("SADD", "words", *keys)
        replies = pipeline(client, [["SMOVE", "words", key, key] for key in keys])
        check(replies[0] == 1 and is_refusal(replies[-1]), "the sets are converted until the memory is exhausted")
        members[2].start()
        left = b":%d\r\n" % (len(keys) - replies.count(1))
        await_fact(lambda: members[2].process.poll() is not None or members[2].ask("SCARD words") == left,
                   "the member catches up")


# --- all at once ----------------------------------------------------------------------------------

def write_to_cache(node, stop):
    """The size of the values changes, which fragments the memory. Some cases fill it with data that cannot be evicted.
    A write may then be refused, but only after the node has evicted all keys of the cache."""
    client, number, wrong = Connection(node), 0, set()
    client.ask("CLIENT NO-EVICT ON")
    recent = collections.deque(maxlen=100)  # a key of each earlier pipeline
    for size in itertools.cycle((1000, 10000, 100000, 17000)):
        for _ in range(100):
            keys = [f"{node.address[1]}:{key}" for key in range(number, number + MB // size)]
            number += len(keys)
            replies = pipeline(client, [["SET", key, b"v" * size, "EX", 9999] for key in keys])
            wrong |= {reply for reply in replies if reply != "+OK" and not reply.startswith("-OOM")}
            if set(replies) != {"+OK"} and recent and (left := client.do("EXISTS", *recent)) != 0:
                wrong.add(f"{set(replies)} although {left} keys could be evicted")
            if replies[0] == "+OK":
                recent.append(keys[0])
            if stop():
                expect(wrong, set(), "the cache accepts every write")
                return


def send_crowds(node, stop):
    control = Connection(node)
    control.ask("CLIENT NO-EVICT ON")
    crowd = client_loads.Crowd(node, control, 1)
    while not stop():
        for load in (client_loads.subscribers, client_loads.unread_gets, client_loads.stream_readers):
            load(crowd)
        for client in crowd.sockets:
            client.close()
        crowd.sockets = []


def take_snapshots(node, stop):
    client = Connection(node)
    client.socket.settimeout(None)  # The reply comes when the snapshot is written.
    while not stop():
        client.ask("RAFT SNAPSHOT")


def count_dropped_replicas(node):
    """A replica that lags too far is dropped, also before its file is ready."""
    log = node.log()
    return log.count("Disconnected replica") + log.count("Refused to sync replica")


def sync_replicas(node, stop):
    while not stop():
        dropped = count_dropped_replicas(node)
        with Replica(node) as replica:
            await_fact(lambda: stop() or replica.is_linked() or count_dropped_replicas(node) > dropped,
                       "a full sync ends")


def restart(node, stop):
    """Leaves the node stopped, because a process ends with the thread that has started it."""
    while not stop():
        node.kill()
        node.start()
        await_fact(lambda: node.ask("GET none") == b"$-1\r\n", "the node catches up")
        check(0 < peak_mb(node) < 512, "it stays within its limit")
    node.kill()


@pytest.mark.long
@pytest.mark.starts_first
@pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
def test_together(count):
    with limited([512] * count, "70%", "--maxmemory-policy", "volatile-lru",
                 "--raft-election-timeout", "3000") as members:
        leader = nodes.leader(members)
        others = [node for node in members if node is not leader]
        client = Connection(leader)
        client.ask("CLIENT NO-EVICT ON")
        client_loads.create_keys(client)
        write_to_cache(leader, lambda: client.info("evicted_keys") != "0")
        loads = [(load, node) for node in [leader, *others[:1]]
                 for load in (write_to_cache, send_crowds, take_snapshots)]
        loads += [(sync_replicas, leader), *((restart, node) for node in others[1:])]
        done = threading.Event()
        threads = [threading.Thread(target=load, args=(node, done.is_set), daemon=True) for load, node in loads]
        for thread in threads:
            thread.start()
        try:
            for case in CASES:
                case(client)()
                client.do("DEL", "words", "large", "numbers", *(f"set:{n}" for n in range(20000)))
        finally:
            done.set()
            for thread in threads:
                thread.join()
        for node in others[1:]:
            node.start()
        nodes.wait_until_served(members)
        peaks = [peak_mb(node) for node in [leader, *others[:1]]]
        print(f"together on {count}: peaks {peaks} MB", flush=True)
        check(max(peaks) < 512, "a control group would not kill a node")


@pytest.mark.long
def test_ample_memory():
    """The limit comes from the process, not from maxmemory."""
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory", "40mb"]) as members:
        client = Connection(members[0])
        expect(client.do("EVAL", "return #string.rep('x', 200000000)", 0), 200000000, "a large Lua value")
        keys = create_sets(client)[:8000]
        expect(transaction(client, [["SADD", key, "word"] for key in keys]), [1] * len(keys), "conversions")


def copy_set(client, members, count):
    keys = [f"set:{n}" for n in range(count)]
    client.do("SADD", keys[0], *members)
    for first in range(1, count, 5000):
        expect(set(pipeline(client, [["COPY", keys[0], key] for key in keys[first:first + 5000]])), {1}, "the copies")
    return keys


@pytest.mark.parametrize("size, member", [(128, "last"), (127, "x" * 65)], ids=["many", "long"])
def test_packed_sets_that_become_tables(size, member):
    """The logical size of a set does not show that its table takes five times the memory."""
    with limited([200], "0") as members:
        client = Connection(members[0])
        keys = copy_set(client, [f"m{n:x}" for n in range(size)], 35000)
        reply = transaction(client, [["SADD", key, member] for key in keys])
        check(names_limit(reply), f"the transaction is refused: {str(reply)[:200]}")
        expect(set(transaction(client, [["SADD", key, "m0"] for key in keys])), {0}, "one that converts none runs")
        script = f"for n = 1, ARGV[1] do redis.call('SADD', 'set:' .. n - 1, '{member}') end return 1"
        expect(client.do("EVAL", script, 0, 100), 1, "a script that converts a few")
        reply = client.do("EVAL", script, 0, len(keys))
        check("OOM" in str(reply), f"a script that converts all is stopped: {reply}")


@pytest.mark.parametrize("width, count, removal, addition", [
    pytest.param(3, 35000, "'DEL', key", "'SETRANGE', n, 5000, 'x'", id="deleted"),
    pytest.param(3, 45000, "'DEL', key", "'SADD', key, string.rep('x', 65), unpack(ARGV, 3)", id="rebuilt"),
    pytest.param(64, 12000, "'SREM', key, unpack(ARGV, 3)", "'SETRANGE', n, 12000, 'x'", id="holes")])
def test_removals_from_packed_sets_free_little(width, count, removal, addition):
    """A script must not spend their logical size, which is that of tables, whatever the settings are by then."""
    with limited([200], "0") as (node,):
        client = Connection(node)
        members = [f"{n:0{width}}" for n in range(128)]
        copy_set(client, members, count)
        expect(client.ask("CONFIG SET set-max-listpack-entries 0"), "+OK", "a lower limit")
        script = f"for n = 0, ARGV[1] - 1 do local key = 'set:' .. n redis.call({removal}) redis.call({addition}) end"
        reply = client.do("EVAL", script, 0, count, *members)
        check("OOM" in str(reply), f"the script is stopped: {reply}")


def fill_by_script(client, body, step):
    """Runs `body` for n = 0, 1 and so on until the node is full. Returns the number of runs."""
    count = 0
    while (reply := client.do("EVAL", f"for n = ARGV[1], ARGV[2] do {body} end return 1", 0, count,
                              count + step - 1)) == 1:
        count += step
    check(is_refusal(reply), f"the node is full: {reply}")
    return count


@pytest.mark.parametrize("size, command", [(1024, "'APPEND', n, 'x'"), (4096, "'SETRANGE', n, 4096, 'x'"),
                                           (65536, "'SETBIT', n, 8 * 65536, 1"),
                                           (MB, f"'BITFIELD', n, 'SET', 'u8', 8 * {MB}, 1")])
def test_strings_that_grow_a_little(size, command):
    """Each moves to the allocator's next size class."""
    with limited([200], "0") as (node,):
        client = Connection(node)
        count = fill_by_script(client, f"redis.call('SET', n, string.rep('x', {size}))", MB // size)
        script = f"redis.call('DEL', 'none') for n = 0, ARGV[1] - 1 do redis.call({command}) end"
        reply = client.do("EVAL", script, 0, count)
        check("OOM" in str(reply), f"the script is stopped: {reply}")


@pytest.mark.parametrize("size", [2 * MB, 8192])
def test_transaction_that_grows_strings_a_little(size):
    with limited([200], "0") as (node,):
        client = Connection(node)
        count = fill_by_script(client, f"redis.call('SET', n, string.rep('x', {size}))", 2 * MB // size)
        count -= 8 * MB // size
        client.do("DEL", *range(count, count + 8 * MB // size))
        await_fact(lambda: int(client.info("raft_memory_room_bytes")) > MB and client.ask("SET k 1") == "+OK", "room")
        reply = transaction(client, [["APPEND", n, "x"] for n in range(count)])
        check(names_limit(reply), f"the transaction is refused: {str(reply)[:200]}")
        expect(transaction(client, [["APPEND", 0, "x"]] * 100)[-1], size + 100, "one that grows one string runs")


def test_ordinary_work_on_strings_fits():
    with limited([200], "0") as (node,):
        client = Connection(node)
        for script in ("for n = 1, 30000 do redis.call('APPEND', 'log', ARGV[1]) end",
                       "for n = 1, 30000 do redis.call('SETRANGE', 'k', 65536, 'x') redis.call('DEL', 'k') end"):
            expect(client.do("EVAL", script + " return 1", 0, "x" * 1000), 1, script)


@pytest.mark.parametrize("addition, removal", [("'SADD', KEYS[1]", "SREM"), ("'HSET', KEYS[1], 'f' .. n", "HDEL"),
                                               ("'ZADD', KEYS[1], 1", "ZREM")], ids=["set", "hash", "sorted_set"])
def test_script_that_leaves_many_holes(addition, removal):
    """Each removal notes its key, so a long name stands for many keys."""
    with limited([200], "0") as (node,):
        client = Connection(node)
        key = "k" * 1000
        client.do("EVAL", f"for n = 0, 40000 do redis.call({addition}, 'f' .. n) end", 1, key)
        fill_by_script(client, "redis.call('SET', n, string.rep('x', 65536))", 16)
        script = f"local r = 0 for n = 1, 40000 do r = r + redis.call('{removal}', KEYS[1], 'f' .. n) end return r"
        expect(client.do("EVAL", script, 1, key), 40000, "a full node removes them all")


def test_ordinary_work_on_small_sets_fits():
    with limited([200], "0") as (node,):
        client = Connection(node)
        copy_set(client, [f"{n:060}" for n in range(128)], 2)
        moves = [["SMOVE", f"set:{n % 2}", f"set:{1 - n % 2}", "job"] for n in range(10000)]
        expect(transaction(client, [["SADD", "set:0", "job"], *moves]), [1] * 10001, "moves between two sets")
        capped = [["SREM", "set:0", "job"], ["SADD", "set:0", "job"]] * 15000
        expect(transaction(client, capped), [1] * 30000, "a set that crosses the limit again and again")
        for first, second in (("'SREM', 'set:0', 'job'", "'SADD', 'set:0', 'job'"),
                              ("'COPY', 'set:1', 'temporary'", "'DEL', 'temporary'")):
            script = f"for n = 1, 40000 do redis.call({first}) redis.call({second}) end return 1"
            expect(client.do("EVAL", script, 0), 1, script)


def test_without_maxmemory():
    with limited([200], "0") as members:
        client = Connection(members[0])
        check(names_limit(client.ask("SETRANGE k 500000000 x")), "one large result is refused")
        check(names_limit(client.do("EVAL", "local s = 'x' while true do s = s .. s end", 0)), "so is a script")
        expect(client.ask("SETRANGE k 69999999 x"), 70000000, "a smaller result fits")
        await_fact(lambda: int(client.info("raft_memory_room_bytes")) < 70 * MB, "the log learns of it")
        for command in ("SETRANGE k 99999999 x", "APPEND k x", "DUMP k"):
            check(names_limit(client.ask(command)), f"{command}: no second copy fits")


def test_large_results():
    """The room is enough for each result, but the process is too small for two copies of it."""
    with limited([400], "0") as members:
        client = Connection(members[0])
        size = 120 * MB
        client.do("SETRANGE", "k", size - 1, "x")
        for command, wanted in (("BITOP NOT result k", size), ("COPY k result", 1)):
            await_fact(lambda: size < int(client.info("raft_memory_room_bytes")) < size * 3 // 2,
                       "the log has the room")
            expect(client.ask(command), wanted, command)
            # Otherwise that measurement could enter the log between the DEL and the next command.
            await_fact(lambda: int(client.info("raft_memory_room_bytes")) < size, "the log learns of the result")
            client.ask("DEL result")


def test_one_large_reply():
    with limited([200], "100mb") as members:
        client = Connection(members[0])
        client.do("SETRANGE", "k", 45 * MB - 1, "x")
        await_fact(lambda: int(client.info("raft_memory_room_bytes")) < 80 * MB, "the node has measured it")
        expect(len(client.ask("GET k")), 45 * MB, "one client may use what is kept free for entries")


def test_refused_buffers():
    """The configured limit for clients is above what the process has."""
    with limited([400], "0", "--maxmemory-clients", "10gb") as members:
        client = Connection(members[0])
        client.do("SETRANGE", "k", 60 * MB - 1, "x")
        readers = [Connection(members[0]) for _ in range(10)]
        for reader in readers:
            reader.send("GET", "k")
        starts = [reader.file.read(4) for reader in readers]
        check(starts.count(b"-OOM") >= 4 and set(starts) == {b"$629", b"-OOM"}, f"those that do not fit: {starts}")
        for reader in readers:
            reader.close()


@pytest.mark.parametrize("limits_mb", [[200], [None, None, 200]], ids=["one_node", "three_nodes"])
def test_large_requests(limits_mb):
    """The last node could hold the value once, but a write needs it at least twice."""
    value = b"v" * (82 * MB)
    with limited(limits_mb, "0") as members:
        clients = [Connection(node) for node in members]
        for client in clients:
            check(names_limit(client.do("SET", "k", value)), "SET is refused")
        if limits_mb[0] is None:
            check(names_limit(clients[0].do("MSET", "a", value[:41 * MB], "b", value[:41 * MB])), "so is MSET")
            reply = transaction(clients[1], [["SET", n, value[:2 * MB]] for n in range(41)])
            check(names_limit(reply), f"so is a transaction of small commands: {reply}")
        expect(clients[-1].do("SET", "k", value[:10 * MB]), "+OK", "a smaller request runs")


@pytest.mark.parametrize("start, options", [
    pytest.param(lambda: encode("MSET", "a", b"v" * 90 * MB, "b", b"v" * 2 * MB)[:-2 * MB], [], id="second_value"),
    pytest.param(lambda: b"*2\r\n$4\r\nECHO\r\n$400000000\r\n", ["--maxmemory-clients", "10gb"], id="announced_size")])
def test_unreadable_request(start, options):
    """A request that does not even fit in the buffer evicts its client."""
    with limited([200], "0", *options) as (node,), Connection(node) as sender:
        client = Connection(node)
        with contextlib.suppress(ConnectionError):
            sender.socket.sendall(start() + b"v" * MB)
        await_fact(lambda: client.info("evicted_clients") == "1", "the sender is evicted")


def runs_after_replies(node, client, entry):
    """False if the node's periodic measurement has come between the replies and the entry. The log then has less
    room, and rightly refuses the entry."""
    await_fact(lambda: int(client.info("raft_memory_room_bytes")) > 160 * MB, "the log has room")
    evicted = int(client.info("evicted_clients"))
    with contextlib.ExitStack() as stack:
        readers = [stack.enter_context(Connection(node)) for _ in range(14)]
        expect({reader.ask("PING") for reader in readers}, {"+PONG"}, "the readers are connected")
        suspend(node)  # All requests arrive in one iteration.
        for reader in readers:
            reader.send("GET", "large")
        client.send(*entry)
        node.process.send_signal(signal.SIGCONT)
        reply = client.read()
        if names_limit(reply):
            return False
        check(isinstance(reply, int), f"the reply to {entry[0]}: {reply}")
        check(int(client.info("evicted_clients")) > evicted, f"readers have made room for {entry[0]}")
        client.do("DEL", "result")
    return True


def delay_io_threads(node):
    """They share one processor with the event loop, and do not preempt it when they are woken. Output then
    stays in their queues, which leaves less memory to spare."""
    processor = min(os.sched_getaffinity(0))
    for thread in map(int, os.listdir(f"/proc/{node.process.pid}/task")):
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(thread, {processor})
            os.sched_setscheduler(thread, os.SCHED_BATCH, os.sched_param(0))


@pytest.mark.long
@pytest.mark.parametrize("io_threads", [False, True], ids=["event_loop", "io_threads"])
def test_replies_and_entries(io_threads):
    """Replies take the free memory after the log has promised it to an entry."""
    entries = [["EVAL", "local t = {} for i = 1, 130 do t[i] = string.rep('x', 1e6) .. i end return 1", 0],
               ["SETRANGE", "result", 140 * MB, "x"],
               ["SORT", "list", "BY", "nosort", "GET", "*", "STORE", "result"]]
    # After half a heartbeat interval, the node would leave the remaining requests to the next iteration.
    options = ["--raft-heartbeat-interval", "10000", "--raft-election-timeout", "20000"]
    with limited([400], "0", *options, *(["--io-threads", "3"] if io_threads else [])) as (node,):
        if io_threads:
            delay_io_threads(node)
        client = Connection(node)
        client.ask("CLIENT NO-EVICT ON")
        client.do("SETRANGE", "large", 20 * MB - 100, "x")
        client.do("SETRANGE", "small", 32000, "x")
        client.do("RPUSH", "list", *["small"] * 4000)
        for entry in entries:
            await_fact(lambda entry=entry: runs_after_replies(node, client, entry), f"{entry[0]} runs")
        check(peak_mb(node) < 400, "a control group would not kill it")


def test_deleted_values():
    """A deleted value is freed in steps, but the log already counts its memory as free."""
    with limited([400], "0") as (node,):
        client = Connection(node)
        await_fact(lambda: int(client.info("raft_memory_room_bytes")) > 200 * MB, "the log has room")
        replies = pipeline(client, [["SETRANGE", "large", 195 * MB, "x"], ["DEL", "large"]] * 3)
        expect(replies, [195 * MB + 1, 1] * 3, "each value takes the memory of the one before")


def add_elements(command):
    """190 MB in one script. In `command`, `i` is a counter and `v` a value."""
    return ["EVAL", f"local v = string.rep('x', 3900) for i = 1, 48000 do redis.call({command}) end return 1", 0]


LARGE_STRING = ["SETRANGE", "k", 190 * MB, "x"]
LARGE_HEAP = ["EVAL", "local t = {} for i = 1, 180 do t[i] = string.rep('x', 1e6) .. i end return 1", 0]
# maxmemory, the old data, whether a snapshot keeps it, its deletion, and the command that needs its memory
REPLACEMENTS = [
    ("70%", LARGE_STRING, False, ["DEL", "k"], LARGE_HEAP),
    ("70%", add_elements("'HSET', 'k', i, v"), False, ["SET", "k", 1], LARGE_HEAP),
    ("70%", add_elements("'RPUSH', 'k', v"), True, ["DEL", "k"], LARGE_STRING),
    ("70%", LARGE_STRING, True, ["PEXPIREAT", "k", 1], add_elements("'HSET', 'k', i, v")),
    ("0", add_elements("'SET', i, v"), True, ["FLUSHALL"], add_elements("'RPUSH', 'k', v")),
]


def replaces(client, old, during_snapshot, deletion, new):
    """False if a measurement has entered the log before the memory was free, so that `new` was refused."""
    empty(client)
    await_fact(lambda: int(client.info("raft_memory_room_bytes")) > 195 * MB, "the log has room")
    check(isinstance(client.do(*old), int), "the old data fits")
    if during_snapshot:
        client.ask("BGSAVE")
    else:
        client.ask("RAFT SNAPSHOT")  # The restart replays the deletion right after it has loaded this.
    reply = pipeline(client, [deletion, new])[-1]
    check(isinstance(reply, int) or names_limit(reply), f"{new[0]} after {deletion[0]}: {reply}")
    return not names_limit(reply)


@pytest.mark.long
@pytest.mark.parametrize("replacement", REPLACEMENTS, ids=[
    "string_by_heap", "hash_by_heap", "saved_list_by_string", "saved_string_by_hash", "saved_keys_by_list"])
def test_replacement(replacement):
    """The process cannot hold both the old data and the new."""
    maxmemory, *steps = replacement
    with limited([400], maxmemory) as (node,):
        client = Connection(node)
        await_fact(lambda: replaces(client, *steps), "the command runs")
        await_fact(lambda: client.info("rdb_bgsave_in_progress") == "0", "no snapshot is left open")
        expect(client.info("rdb_last_bgsave_status"), "ok", "no snapshot has failed")


def test_replacement_while_the_allocator_returns_pages(tmp_path, monkeypatch):
    """jemalloc ignores a request to return its free pages while its own thread is returning some."""
    trigger = tmp_path / "pause"
    monkeypatch.setenv("LD_PRELOAD", build.preload("slow_purge"))
    monkeypatch.setenv("HAMOK_SLOW_PURGE", str(trigger))
    monkeypatch.setenv("MALLOC_CONF", "dirty_decay_ms:500")
    with limited([400], "70%") as (node,):
        client = Connection(node)
        expect(client.ask("SAVE"), "+OK", "the first snapshot, which would wait for that thread")
        trigger.touch()
        await_fact(lambda: pipeline(client, [["SETRANGE", "k", MB, "x"], ["DEL", "k"]]) and not trigger.exists(),
                   "the thread is suspended")
        await_fact(lambda: replaces(client, *REPLACEMENTS[2][1:]), "the command runs")


@pytest.mark.long
def test_restore_after_deletion():
    """The payload is compressed, so its size says nothing about the memory that it needs."""
    with limited([400], "70%") as (node,):
        client = Connection(node)
        with nodes.Cluster(build.SERVER, 1) as (roomy,), Connection(roomy) as source:
            source.do(*add_elements("'HSET', 'k', i, v"))
            source.send("DUMP", "k")
            payload = source.file.read(int(source.file.readline()[1:]))
        script = (f"redis.call('SETRANGE', 'k', {195 * MB}, 'x') redis.call('DEL', 'k') "
                  "return redis.call('RESTORE', 'k', 0, ARGV[1])")
        expect(client.do("EVAL", script, 0, payload), "+OK", "RESTORE takes the memory of the deleted value")


def test_repeated_replacement():
    """Each of these entries would end the snapshot."""
    script = f"redis.call('DEL', 'k') return redis.call('SETRANGE', 'k', {190 * MB}, 'x')"
    with limited([400], "70%") as (node,):
        client = Connection(node)
        client.do(*LARGE_STRING)

        def has_saved():
            pipeline(client, [["BGSAVE"], ["EVAL", script, 0]])
            return "terminated with success" in node.log()
        await_fact(has_saved, "a snapshot succeeds")


@pytest.mark.long
def test_export_after_deletion():
    """An export replays the log without measuring its memory, as does a node that reloads its data."""
    with limited([400], "70%") as (node,):
        script = f"redis.call('SETRANGE', 'k', {195 * MB}, 'x') redis.call('DEL', 'k') {LARGE_HEAP[1]}"
        expect(Connection(node).do("EVAL", script, 0), 1, "the script runs")
        node.ask("DEL k")  # Its entry records that the script is committed.
        node.kill()
        export = subprocess.run(["prlimit", f"--data={400 * MB}", build.SERVER, "--dir", node.directory,
                                 "--export", node.directory + ".rdb"], capture_output=True)
        expect(export.returncode, 0, f"the export within the same limit: {export.stderr[-300:]}")
        node.start()
        await_fact(lambda: node.ask("DEL k") == b":0\r\n", "the node serves again")


def test_reply_after_deletion():
    with limited([400], "0") as (node,):
        client = Connection(node)
        client.do("SETRANGE", "other", 90 * MB - 1, "x")
        client.do(*add_elements("'HSET', 'k', i, v"))
        replies = transaction(client, [["DEL", "k"], ["GET", "other"]])
        expect(len(replies[-1]), 90 * MB, "a deleted value evicts no client")


@pytest.mark.long
def test_loading_a_large_string():
    """limited() restarts the node, which has no memory for a second copy."""
    with limited([400], "70%") as (node,):
        client = Connection(node)
        expect(client.do(*LARGE_STRING), 190 * MB + 1, "the string fits")
        expect(client.ask("SAVE"), "+OK", "it is in a snapshot")


@pytest.mark.long
def test_loading_a_large_document():
    """The node has memory for two copies, but not for three."""
    with limited([400], "70%", "--enabled-modules", "all") as (node,):
        client = Connection(node)
        client.do("JSON.SET", "k", "$", "[]")
        script = "for i = 1, 33000 do redis.call('JSON.ARRAPPEND', 'k', '$', ARGV[1]) end return 1"
        expect(client.do("EVAL", script, 0, f'"{"x" * 3900}"'), 1, "the document fits")
        expect(client.ask("SAVE"), "+OK", "it is in a snapshot")


@pytest.mark.long
@pytest.mark.parametrize("options", [
    pytest.param(["--save", "", "--raft-snapshot-log-min", "1gb", "--raft-snapshot-replay-time", "0"], id="once"),
    pytest.param([], id="also_while_filling", marks=pytest.mark.long)])
def test_saving_large_elements(options):
    """The full node has memory for copies of only a few of them."""
    with limited([400], "70%", *options) as (node,):
        client, value = Connection(node), os.urandom(12 * MB)
        while "OOM" not in str(client.do("XADD", "k", "*", "field", value)):
            continue
        check(client.counted_memory() > 150 * MB, "the elements take most of the memory")
        while "OOM" not in str(client.do("SETRANGE", client.do("DBSIZE"), MB - 200, "x")):
            continue
        expect(client.ask("SAVE"), "+OK", "the snapshot succeeds")


def test_writes_while_saving_large_elements():
    with limited([400], "70%") as (node,):
        client, value = Connection(node), os.urandom(MB // 2).hex()
        for key in range(60):
            client.do("HSET", key, "field", value)

        def overtakes_snapshot():
            client.ask("BGSAVE")
            for _ in range(20):
                client.ask("INCR counter")
            return 0 < int(client.info("current_save_keys_processed")) < 30
        await_fact(overtakes_snapshot, "writes do not wait until the snapshot has read all keys")


@pytest.mark.long
def test_stalled_followers():
    """What the leader cannot send stays in its memory."""
    with limited([200] * 3, "100mb") as members:
        leader = nodes.leader(members)
        stalled = next(node for node in members if node is not leader)
        client = Connection(leader)
        before = int(client.info("used_memory"))
        suspend(stalled)
        most = 0
        for _ in range(70):
            client.do("SET", "k", b"v" * 900_000)
            most = max(most, int(client.info("used_memory")))
        stalled.process.send_signal(signal.SIGCONT)
        check(most - before < 25 * MB, f"the leader has grown by {(most - before) // MB} MB")


@pytest.mark.parametrize("count", [1, 3])
def test_the_first_command_is_limited(count):
    cluster = nodes.Cluster(build.SERVER, count, nodes.CALM)
    for node in cluster.nodes:
        node.command = ["prlimit", f"--data={256 * MB}", *node.command]
    with cluster as members:
        reply = members[0].do("SETRANGE", "key", 400 * MB, "x")
        check(names_limit(reply), f"it is refused: {reply}")
        check_survival(members)
