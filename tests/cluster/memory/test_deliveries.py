"""On a full node, an element is either still stored or has reached the client that removed it."""
import collections
import contextlib
import re

import pytest

from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection, request
from harness.memory_limits import exhaust, fill, limited, pipeline, restart
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]

NODE_MB = 96
OPTIONS = ["--enabled-modules", "all"]
# One element that every form has to deliver, and more small ones than any reply can hold.
SIZES = {"large": (1, 7 * MB), "small": (16000, 1000), "few": (1000, 1000)}

# How to add element {i} with the value {v}, how to list the elements, and the forms. {n} is the number of elements,
# and {all} lists their names. `+` joins a read and the removal that follows it.
Type = collections.namedtuple("Type", "add read forms")
TYPES = {
    "list": Type("rpush k {v}", "lrange k 0 -1", """lpop k {n}; rpop k; lmpop 1 k left count {n}; blpop k 0; brpop k 0
        blmpop 0 1 k right count {n}; lmove k other left left; rpoplpush k other; blmove k k left right 0
        brpoplpush k other 0; lrange k 0 -1 + ltrim k {n} -1; lindex k 0 + lset k 0 x; lrange k 0 -1 + del k
        rename k other + lrange other 0 -1 + unlink other; lrange k 0 -1 + flushdb"""),
    "string": Type("append k {v}", "get k", """getdel k; getex k exat 1; getset k x; set k x get; get k + delex k
        get k + expire k 0"""),
    "hash": Type("hset k {i} {v}", "hvals k", """hgetdel k fields {n} {all}; hgetex k exat 1 fields {n} {all}
        hgetall k + del k; hget k 0 + hdel k 0"""),
    "set": Type("sadd k {v}", "smembers k", "spop k; spop k {n}; smembers k + del k"),
    "sorted_set": Type("zadd k {i} {v}", "zrange k 0 -1", """zpopmin k {n}; zpopmax k; zmpop 1 k min count {n}
        bzpopmin k 0; bzpopmax k 0; bzmpop 0 1 k max count {n}; zrange k 0 -1 + zremrangebyrank k 0 -1
        zrange k 0 -1 + zremrangebyscore k -inf inf; zrange k 0 -1 + zremrangebylex k - (z"""),
    "stream": Type("xadd k * f {v}", "xrange k - 9999999999999", """xread streams k 0 + xtrim k maxlen 0
        xreadgroup group g c noack streams k >"""),
    "json": Type('json.arrappend k $[0] "{v}"', "json.get k", """json.arrpop k $; json.get k + json.del k
        json.get k + json.forget k $[0]; json.get k + json.clear k; json.get k + json.arrtrim k $ 9 0"""),
}
FIRST = {"stream": "xgroup create k g 0 mkstream", "json": "json.set k $ [[]]"}
# The other writes that both read and change a key. They return a number or a status.
WITHOUT_DATA = re.compile(r"(bf|cf|cms|ft|topk|ts)\..*|.*(incr|decr).*|bitfield|setbit|pfdebug|pfmerge|delifeq|migrate|s?move|"
                          r"renamenx|vadd|json\.(.*append|arrinsert|merge|m?set|num.*|toggle)")


def forms_of(kind):
    return [form.strip() for form in re.split("[;\n]", TYPES[kind].forms)]


def value_of(number, size):
    return f"job{number}:".ljust(size - 1, "v") + "."


def numbers_in(reply, size):
    """Of the complete elements."""
    if isinstance(reply, list):
        return set().union(*(numbers_in(part, size) for part in reply))
    return {int(found[1]) for found in re.finditer(r"job(\d+):v*\.", str(reply)) if len(found[0]) == size}


def fill_up(client):
    """The ballast is in another database."""
    client.ask("SELECT 1")
    fill(client, lambda _: ["RPUSH", "ballast", b"b" * 60000], 20)
    client.ask("SELECT 0")


def make_room(client):
    pipeline(client, [["SELECT", 1], ["DEL", "ballast"], ["SELECT", 0]])
    await_fact(lambda: int(client.info("mem_free")) > 44 * MB, "the ballast is freed")


def store(client, kind, count, size):
    client.ask("FLUSHALL")
    if kind in FIRST:
        client.ask(FIRST[kind])
    values = [value_of(number, size) for number in range(count)]
    commands = [TYPES[kind].add.format(i=number, v=value).split() for number, value in enumerate(values)]
    if size > MB:
        for command in commands:
            await_fact(lambda command=command: "OOM" not in str(client.do(*command)), "a large element is accepted")
    else:
        expect([reply for reply in pipeline(client, commands) if "OOM" in str(reply)][:1], [], "refused elements")


def run(client, commands, context):
    if context == "alone":
        return client.do(*commands[0])
    if context == "multi":
        return pipeline(client, [["MULTI"], *commands, ["EXEC"]])
    ends = [sum(map(len, commands[:at + 1])) for at in range(len(commands))]
    calls = [f"redis.call(unpack(ARGV, {end - len(command) + 1}, {end}))" for command, end in zip(commands, ends)]
    return client.do("EVAL", f"return {{{', '.join(calls)}}}", 0, *(word for command in commands for word in command))


def stored(client, kind, size):
    make_room(client)
    return numbers_in([client.ask(TYPES[kind].read), client.ask("LRANGE other 0 -1")], size)


def try_form(node, kind, form, sizes, context):
    count, size = SIZES[sizes]
    named = min(count, 7000) if context == "script" and "{all}" in form else count  # Lua's stack is limited.
    commands = [part.split() for part in form.format(n=named, all=" ".join(map(str, range(named)))).split(" + ")]
    with Connection(node) as client:
        store(client, kind, count, size)
        fill_up(client)
        reply = run(client, commands, context)
        what = f"{form}, {sizes}, {context}: {str(reply)[:200]}"
        received = numbers_in(reply, size)
        adds_data = form.startswith(("getset", "set")) or "lset" in form
        check(received or ("OOM" in str(reply) and (sizes == "small" or adds_data)), f"it delivers: {what}")
        if len(received) < count:
            expect(len(received | stored(client, kind, size)), count, f"the elements after {what}")


@pytest.mark.smoke
@pytest.mark.cluster(nodes=1, arguments=OPTIONS)
def test_every_removal_has_a_form(cluster):
    """So that a new command gets one."""
    rows = [row for command in cluster[0].do("COMMAND") for row in (command, *command[9])]
    removals = {row[0] for row in rows if "+write" in row[2] and "'+RW', '+access'" in str(row[8])}
    names = {part.split()[0] for kind in TYPES for form in forms_of(kind) for part in form.split(" + ")}
    check("lpop" in removals, "the flags are understood")
    expect([name for name in removals - names if not WITHOUT_DATA.fullmatch(name)], [], "the removals without a form")


@pytest.mark.long
@pytest.mark.parametrize("sizes", SIZES)
@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("kind", TYPES)
@pytest.mark.sampled
def test_every_form(kind, role, sizes):
    with limited("rlimit", [NODE_MB] * 3, *OPTIONS) as members:
        for form in forms_of(kind):
            for context in ("alone", "multi", "script")[" + " in form:]:
                try_form(getattr(members, role)(), kind, form, sizes, context)
        restart(members)


@pytest.mark.parametrize("kind, form, sizes, context", [
    ("list", "lpop k", "large", "script"), ("list", "lmove k other left left", "large", "alone"),
    ("list", "lrange k 0 -1 + ltrim k {n} -1", "small", "multi"), ("hash", "hgetdel k fields {n} {all}", "small", "alone")])
def test_usual_forms(kind, form, sizes, context):
    with limited("rlimit", [NODE_MB]) as (node,):
        try_form(node, kind, form, sizes, context)


@pytest.mark.full
@pytest.mark.parametrize("kind, pop", [
    ("list", "'LPOP', 'k') redis.call('INCR', 'n'"), ("set", "'SPOP', 'k'"), ("sorted_set", "'ZPOPMIN', 'k'"),
    ("hash", "'HGETDEL', 'k', 'FIELDS', 1, i - 1")], ids=["list", "set", "sorted_set", "hash"])
def test_stopped_script_returns_its_pops(kind, pop):
    count, size = SIZES["small"]
    with limited("rlimit", [NODE_MB], "--enable-debug-command", "yes") as members:
        client = Connection(members[0])
        store(client, kind, count, size)
        before = client.ask("DEBUG DIGEST-VALUE k")
        fill_up(client)
        reply = client.do("EVAL", f"local t = {{}} for i = 1, {count} do t[i] = redis.call({pop}) end return t", 0)
        check("it wrote nothing" in reply, str(reply)[:200])
        expect(client.info("raft_rollbacks"), str(int("INCR" in pop)), "pops alone need no rollback")
        restart(members)
        client = Connection(members[0])
        expect(client.ask("DEBUG DIGEST-VALUE k"), before, "the key")
        expect(client.ask("EXISTS n"), 0, "its other writes")
        expect(client.do("EVAL", f"for i = 1, {count} do redis.call({pop}) end return redis.call('EXISTS', 'k')", 0), 0,
               "a script that discards them runs")


@pytest.mark.full
@pytest.mark.parametrize("kind", TYPES)
def test_reserve_follows_the_largest_element(kind):
    with limited("rlimit", [NODE_MB], *OPTIONS) as members:
        def reserve():
            with Connection(members[0]) as client:
                return int(client.info("mem_reserve"))
        usual = reserve()
        store(Connection(members[0]), kind, *SIZES["large"])
        await_fact(lambda: reserve() > usual + 10 * MB, "the reserve grows")
        check(isinstance(members[0].do("RAFT", "SNAPSHOT"), int), "a snapshot")
        restart(members)
        await_fact(lambda: reserve() > usual + 10 * MB, "also for a loaded element")
        members[0].do("DEL", "k")
        await_fact(lambda: reserve() == usual, "the reserve shrinks")


def test_reads():
    with limited("rlimit", [NODE_MB]) as members:
        client = Connection(members[0])
        store(client, "list", 3, 7 * MB)
        check(isinstance(client.ask("RAFT SNAPSHOT"), int), "a snapshot")
        restart(members)
        client = Connection(members[0])
        exhaust(client, "ballast")
        for words in (["LINDEX", "k", 0], ["EVAL_RO", "return redis.call('LINDEX', 'k', 0)", 0]):
            expect(numbers_in(client.do(*words), 7 * MB), {0}, f"{words[0]} reads an accepted element")
        everything = ["LRANGE", "k", 0, -1]
        check(client.do(*everything).startswith("-OOM"), "a read that cannot fit gets an error")
        for first in (["LLEN", "none"], ["DEL", "none"]):
            reply = run(client, [first, everything, ["LLEN", "k"]], "multi")[-1]
            expect([reply[0], reply[1][:4], reply[2]], [0, "-OOM", 3], "so it does in a transaction")
        expect(numbers_in(pipeline(client, [["LPOP", "k"]] * 3), 7 * MB), {0, 1, 2}, "a pipeline of pops")


def test_deletion_after_a_refused_read():
    """On a follower and behind a write, the read is still queued when the deletion is parsed."""
    count, size = SIZES["small"]
    with limited("rlimit", [64] * 3) as members:
        client = Connection(members.leader())
        store(client, "list", count, size)
        fill_up(client)
        for node in members.leader(), members.follower():
            for first in ("PING", "LREM none 0 v"):
                for deletion in (f"LTRIM k {count} -1", "UNLINK k", "FLUSHDB", "MULTI; DEL k; EXEC", "EXPIRE k 0",
                                 "EVAL redis.call('DEL',KEYS[1]) 1 k"):
                    commands = [line.split() for line in f"{first}; LRANGE k 0 -1; {deletion}; LLEN k".split(";")]
                    replies = pipeline(Connection(node), commands)
                    expect([replies[1][:4], replies[-1]], ["-OOM", count], f"the read and the length: {commands}")
                    check("earlier reply of its pipeline" in str(replies), f"{replies}")
        client = Connection(members.follower())
        replies = pipeline(client, [["RENAME", "k", "taken"], ["LRANGE", "taken", 0, -1], ["DEL", "taken"]])
        expect([replies[1][:4], client.ask("RENAME taken k")], ["-OOM", "+OK"], "a key that an earlier command creates")
        replies = pipeline(client, [["LLEN", "k"], ["EVAL", "return 1", 9, "k"], ["EVAL", "return 1", 1, "k"]])
        expect([replies[0], replies[1][:4], replies[2]], [count, "-ERR", 1], "scripts after a read that fits")
        replies = pipeline(client, [["LRANGE", "k", 0, -1], ["LPOP", "k"]])
        expect(numbers_in(replies, size), {0}, "a pop still runs")
        replies = pipeline(client, [["LRANGE", "k", 0, 1], ["LTRIM", "k", 2, -1], ["LLEN", "k"]])
        expect([numbers_in(replies[0], size), replies[2]], [{1, 2}, count - 3], "a smaller read and its deletion")
        expect([client.ask("LRANGE k 0 -1")[:4], client.ask("DEL k")], ["-OOM", 1], "a deletion that is not pipelined")


def test_writes_of_a_full_cache_do_not_wait_for_reads():
    rounds = 200
    with limited("rlimit", [64] * 3, "--maxmemory", "100%", "--maxmemory-policy", "allkeys-lru") as members:
        leader, client = Connection(members.leader()), Connection(members.follower())
        for start in range(0, 64 * MB // 30000, 20):
            pipeline(leader, [["SET", key, "v" * 30000] for key in range(start, start + 20)])
        check(int(leader.info("evicted_keys")) > 0, "the cache is full")
        before = int(leader.info("raft_entries_applied"))
        commands = [line.split() for line in ("GET k", "SET k v", "GET k", "EXPIRE k 9", "GET k", "DEL k")]
        check("OOM" not in str(pipeline(client, commands * rounds)), "nothing is refused")
        check(int(leader.info("raft_entries_applied")) - before < rounds / 2, "the writes share log entries")


@pytest.mark.full
@pytest.mark.parametrize("options", [[], ["--io-threads", "3"], ["--maxmemory", "70%"]], ids=["default", "threads", "maxmemory"])
def test_slow_workers(options):
    """They read nothing until the queue is empty, and producers have filled the node again."""
    count, size = 3, 7 * MB
    with limited("rlimit", [NODE_MB], *options) as (node,), contextlib.ExitStack() as stack:
        client = Connection(node)
        store(client, "list", count, size)
        workers = [stack.enter_context(Connection(node)) for _ in range(count)]
        for left, worker in reversed(list(enumerate(workers))):
            await_fact(lambda: "OOM" in str(pipeline(client, [["RPUSH", "ballast", b"b" * 60000]] * 100)), "a full node")
            worker.socket.sendall(request("LPOP", "k") + request("PING"))
            await_fact(lambda left=left: client.ask("LLEN k") == left, "a job is taken")
        client.ask("LRANGE ballast 0 -1")
        expect(numbers_in([worker.read() for worker in workers], size), set(range(count)), "the jobs")


def test_special_replies():
    with limited("rlimit", [NODE_MB]) as (node,):
        client = Connection(node)
        store(client, "stream", 20, MB)
        pipeline(client, [["XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "k", ">"]] * 20)
        pipeline(client, [["SET", "value", b"v" * 100_000, "EX", 1000], ["RPUSH", "names", *["value"] * 300]])
        fill_up(client)
        for line in ("XREADGROUP GROUP g c STREAMS k 0", "XAUTOCLAIM k g c 0 0"):
            check(0 < len(numbers_in(client.ask(line), MB)) < 20, f"{line} returns the entries that fit")
        reply = run(client, ["SORT_RO names BY nosort GET *".split(), ["DEL", "names"]], "multi")[-1]
        check(reply.startswith("-EXECABORT"), f"SORT reads keys that it does not name: {reply}")
        reply = run(client, [["XTRIM", "k", "MAXLEN", 0], ["XRANGE", "k", "-", "+"], ["DEL", "k"]], "multi")[-1]
        expect(reply, [20, [], 1], "a read of a key that has shrunk")
        check("it wrote nothing" in client.do("EVAL", "return string.rep(redis.call('GETDEL', 'value'), 1000)", 0), "a script")
        check(client.ask("TTL value") > 0, "the value is back with its expiry")


def test_blocked_groups():
    """A group advances only if its client gets the entry."""
    with limited("rlimit", [NODE_MB]) as (node,), contextlib.ExitStack() as stack:
        client, workers = Connection(node), [stack.enter_context(Connection(node)) for _ in range(30)]
        for number, worker in enumerate(workers):
            client.ask(f"XGROUP CREATE k {number} 0 MKSTREAM")
            worker.send(*f"XREADGROUP GROUP {number} c BLOCK 0 NOACK STREAMS k >".split())
        await_fact(lambda: client.info("blocked_clients") == "30", "all workers wait")
        client.do("XADD", "k", "1-1", "f", value_of(0, 4 * MB))
        served = sum(isinstance(worker.read(), list) for worker in workers)
        check(0 < served == str(client.ask("XINFO GROUPS k")).count("1-1"), f"{served} groups have advanced")


def test_stalled_client_does_not_fill_the_node():
    """Its replies have data that stays stored."""
    with limited("rlimit", [NODE_MB]) as (node,), Connection(node) as stalled:
        client = Connection(node)
        client.do("SET", "k", b"v" * 500_000)
        stalled.ask("CLIENT SETNAME stalled")
        stalled.socket.sendall(request("GETEX", "k", "EX", 1000) * 300)
        await_fact(lambda: "stalled" not in client.ask("CLIENT LIST"), "it is disconnected")
        await_fact(lambda: client.ask("SET other 1") == "+OK", "writes go on")
