"""No command fills a node beyond its limit, and a node can save, load, send and delete whatever it has accepted."""
import contextlib
import os

import pytest

from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import KINDS, exhaust, fill, is_refusal, limited, pipeline, restart
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]

OPTIONS = ["--enabled-modules", "all", "--enable-debug-command", "local"]
WORDS = {"{v}": "v" * 200, "{large}": "v" * 20000}

# Every write, with the commands that prepare each repetition. `#` is its number. The first of a command's forms makes
# many keys, and a second one makes one key large. Commands without preparation that only remove are in REMOVALS.
WRITES = """
append k# {v} | append k {v}; bitfield k# set u8 9000 1; bitop not k# string; blmove list k# left left 0
brpoplpush list k# 0; copy hash k#; decr k#{v}; decrby k#{v} 1; geoadd k# 1 1 {v} | geoadd k 1 1 #{v}
georadius places 1 1 9 km store k#; georadiusbymember places a 9 km store k#
geosearchstore k# places frommember a byradius 9 km; getset k# {v}; hincrby k #{v} 1; hincrbyfloat k# {v} 1
hmset k# f {v}; hset k# f {v} | hset k # {v}; hsetex k# ex 9999 fields 1 f {v} | hsetex k ex 9999 fields 1 # {v}
hsetnx k # {v}; incr k#{v}; incrby k#{v} 1; incrbyfloat k#{v} 1; increx k#{v}; linsert list after a {large}
lmove list k#{v} left left; lpush k# 1 | lpush k {v}; lpushx list {v}; lset list # {v}; mset k# {v} l# 1
msetex 1 k# {v} ex 9999; msetnx k# {v}; pfadd k#{v} a; pfmerge k# dense; psetex k# 9999999 {v}; restore k# 0 {dump}
rpoplpush list k#{v}; rpush k# {v} | rpush k {v}; rpushx list {v}; sadd k# {v} | sadd k #{v}; sdiffstore k# set
set k# {v} | set k#{v} 1 ex 9999; setbit k# 99999 1 | setbit k #0000 1; setex k# 9999 {v}; setnx k# {v}
setrange k# 17000 x | setrange k #000 x; sinterstore k# set; sort set alpha store k#; sunionstore k# set
xadd k# * f 1 | xadd k * f {v} | xadd k idmp p # * f 1; xgroup create k# g 0 mkstream | xgroup create stream g#{v} 0
xgroup createconsumer stream g c#{v}; xidmprecord stream p#{v} i 1-1; xsetid stream 9999999-#
zadd k# 1 {v} | zadd k # #{v}; zdiffstore k# 1 places; zincrby k 1 #{v}; zinterstore k# 1 set; zrangestore k# places 0 -1
zunionstore k# 1 set; expire s# 9999; pexpire s# 9999999; expireat s# 9999999999; pexpireat s# 9999999999999
getex s# ex 9999; hexpire fields 9999 fields 1 #; hpexpire fields 9999999 fields 1 #
hexpireat fields 9999999999 fields 1 #; hpexpireat fields 9999999999999 fields 1 #; hgetex fields ex 9999 fields 1 #
rename s# k#{large}; renamenx s# k#{large}; move s# 1; smove numbers k#{v} #; xreadgroup group g c#{v} count 1 streams stream >
xclaim stream g c#{v} 0 1-# force; xautoclaim stream g c#{v} 0 0 count 1; xnack stream g fail ids 1 1-# force
xgroup setid stream g 0; xcfgset stream idmp-maxsize 10000; pfdebug todense dense; restore-asking k# 0 {dump}
bf.add k# a | bf.add k #; bf.insert k# items a; bf.madd k# a; bf.reserve k# 0.001 99999; bf.loadchunk k# 1 {bloom}
cf.add k# a; cf.addnx k# a; cf.insert k# items a; cf.insertnx k# items a; cf.reserve k# 99999; cf.loadchunk k# 1 {cuckoo}
cms.initbydim k# 9999 5; cms.initbyprob k# 0.001 0.01; cms.incrby sketch # 1; cms.merge sketch 1 sketch
topk.reserve k# 100 999 5 0.9; topk.add top #{large}; topk.incrby top #{large} 1
tdigest.create k#{v}; tdigest.add times # 1.# 2.# 3.# 4.# 5.# 6.# 7.#; tdigest.merge k# 1 few
ts.create k# labels a {v}; ts.add k# 1 1 | ts.add raw #00 0.#; ts.madd raw #00 0.#; ts.alter series labels a #{large}
ts.incrby k#{v} 1; ts.decrby k#{v} 1; ts.createrule t# u# aggregation sum 1
vadd k# values 1 1 a | vadd k values 2 # 1 # m 128 | vadd k fp32 {large} # noquant; vsetattr vectors # {large}
ft.sugadd k# {v} 1 | ft.sugadd k # 1 payload {v}
json.set k# $ "{v}" | json.set json $.k# "{v}"; json.mset k# $ "{v}"; json.merge json $.k# "{v}"
json.arrappend json $.a "{v}"; json.arrinsert json $.a 0 "{v}"; json.strappend json $.s "{v}"; json.toggle json $.b
json.numincrby json $.n 1; json.nummultby json $.n 1; json.numpowby json $.n 1
ft.create i#{v} prefix 1 none schema f text; ft.alter index schema add f# tag; ft.aliasadd a#{v} index
ft.aliasupdate a#{v} index; ft.synupdate index g t#{v}; function load {library}
script load {script}; eval {write} 0 # | eval {expire} 0 #; acl setuser u#{v} on; subscribe c#{v}
raft populate 100 k# 999; once t#{v} get s1 | once t# expire s1 #000
"""
REMOVALS = """
del s#; unlink s#; getdel s#; delex s#; delifeq s# 1; persist s#; hdel fields #; hgetdel fields fields 1 #
hpersist fields fields 1 #; lpop list; rpop list; lmpop 1 list left; blpop list 0; brpop list 0; blmpop 0 1 list left
lrem list 1 a; ltrim list 1 -1; spop numbers; srem numbers #; zrem scores #; zpopmin scores; zpopmax scores
zmpop 1 scores min; bzpopmin scores 0; bzpopmax scores 0; bzmpop 0 1 scores min; zremrangebyrank scores 0 0
zremrangebyscore scores # #; zremrangebylex scores [# [#; xack stream g 1-#; xackdel stream g ids 1 1-#; xdel stream 1-#
xdelex stream ids 1 1-#; xtrim stream minid 1-#; xgroup delconsumer stream g c#; xgroup destroy stream g#; cf.del cuckoo #
cf.compact cuckoo; ft.sugdel words a; json.del json $.k#; json.forget json $.k#; json.clear json $.k#
json.arrpop json $.a; json.arrtrim json $.a 0 #; ft.del i# s#; ft.dropindex i#; ft.drop i# keepdocs; ft.aliasdel a#
tdigest.reset few; function delete l#; function flush; swapdb 2 3; publish c# {v}; pfcount dense; script flush; eval_ro {script} 0
vrem vectors #; ts.del series # #; ts.deleterule raw sums; acl deluser u#; flushdb; flushall
"""
# Forms of other rows for Redis's replication stream, and commands that only a node sends.
NOT_SENT = {"function|restore", "raft|evict", "pubsub|setmeta", "migrate"}
SAMPLES = 30000
SETUP = """
for i = ARGV[1] + 1, ARGV[1] + 1000 do
    redis.call('SET', 's' .. i, 1) redis.call('HSET', 'fields', i, 1) redis.call('SADD', 'numbers', i)
    redis.call('RPUSH', 'list', 'a') redis.call('ZADD', 'scores', i, i) redis.call('XADD', 'stream', '1-' .. i, 'f', 1)
end
for i = ARGV[1] + 1, ARGV[1] + 100 do redis.call('TS.ADD', 'series', i, i) end
for i = ARGV[1] / 20 + 1, ARGV[1] / 20 + 50 do redis.call('VADD', 'vectors', 'VALUES', 2, i, 99, i) end
for i = 1, 100 do redis.call('SADD', 'set', 'member' .. i) redis.call('HSET', 'hash', i, i) end
for i = ARGV[1], ARGV[1] + 300 do redis.call('PFADD', 'dense', i) end
return 1
"""
PAIRS = "for i = 1, ARGV[1] do redis.call('TS.CREATE', 't' .. i) redis.call('TS.CREATE', 'u' .. i) end return 1"
OTHER_SAMPLES = ["setrange string 9999 x", "geoadd places 1 1 a 1.01 1 b", "xgroup create stream g 0", "cf.add cuckoo a",
                 "bf.add bloom a", "cms.initbydim sketch 99 5", 'json.set json $ {"a":[],"s":"","b":true,"n":1}',
                 "ft.create index prefix 1 none schema f text", "ft.sugadd words a 1", "topk.reserve top 2000 9999 1 1",
                 "tdigest.create times compression 100000", "tdigest.create few", "tdigest.add few" + " 1" * 90,
                 "ts.create raw", "ts.create sums", "ts.createrule raw sums aggregation sum 1"]


def forms_of(table):
    return [form.strip() for line in table.strip().splitlines() for row in line.split(";") for form in row.split("|")]


def raw_bulk(client, *words):
    client.send(*words)
    line = client.file.readline()
    while line[:1] in (b"*", b":"):
        line = client.file.readline()
    check(line[:1] == b"$" and line[1:2] != b"-", f"{words}: {line}")
    return client.file.read(int(line[1:]) + 2)[:-2]


def create_samples(client):
    expect(set(pipeline(client, [["EVAL", SETUP, 0, start] for start in range(0, SAMPLES, 1000)])), {1}, "samples")
    for line in OTHER_SAMPLES:
        check(not str(client.ask(line)).startswith("-"), line)
    return {"{dump}": raw_bulk(client, "DUMP", "hash"), "{bloom}": raw_bulk(client, "BF.SCANDUMP", "bloom", 0),
            "{cuckoo}": raw_bulk(client, "CF.SCANDUMP", "cuckoo", 0),
            "{write}": "return redis.call('SET', 'k' .. ARGV[1], string.rep('v', 999))",
            "{expire}": "redis.call('DEL', 'none') return redis.call('SET', 'k' .. ARGV[1], string.rep('v', 999))",
            "{script}": f"return '#{WORDS['{v}']}'",
            "{library}": "SHEBANG name=l#\nredis.register_function('f#', function() return 1 end)"}


def compile_form(form, payloads):
    """Returns the function that makes repetition `number` of it."""
    def expand(word):
        word = payloads.get(word, word)
        for name, text in WORDS.items() if isinstance(word, str) else ():
            word = word.replace(name, text)
        return word
    words = [expand(word) for word in form.split()]
    return lambda number: [word.replace("#", str(number)).replace("SHEBANG", "#!lua")
                           if isinstance(word, str) and "#" in word else word for word in words]


def fill_with_ballast(client):
    """Leaves the node a little room."""
    value = os.urandom(60000)
    fill(client, lambda _: ["RPUSH", "ballast", value], 10)
    client.do("LTRIM", "ballast", 8, -1)


def repeat(node, command_of, count):
    """Until it is refused. Returns the last replies. A snapshot is open at most times."""
    with Connection(node) as client, Connection(node) as operator:
        for start in range(1, count, 250):
            if start % 2500 == 1:
                operator.ask("BGSAVE")
            replies = pipeline(client, [command_of(number) for number in range(start, start + 250)])
            if any(is_refusal(reply) for reply in replies):
                break
        return replies


@pytest.mark.smoke
@pytest.mark.cluster(nodes=1, arguments=OPTIONS)
def test_every_write_has_a_form(cluster):
    """So that a new command gets one."""
    client = Connection(cluster[0])
    rows = [row for command in client.do("COMMAND") for row in (command, *command[9])]
    writes = {row[0] for row in rows if "+write" in row[2] and not row[0].startswith(("_ft.", "ft._"))}
    names = {name for form in forms_of(WRITES + REMOVALS.lstrip()) for name in (form.split()[0], "|".join(form.split()[:2]))}
    expect(sorted(writes - names - NOT_SENT), [], "the writes without a form")


def part_of_forms(kind, part, parts):
    marks = pytest.mark.full if kind == "rlimit" and part == 0 else pytest.mark.long
    return pytest.param(kind, forms_of(WRITES)[part::parts], id=f"{kind}-{part}", marks=marks)


@pytest.mark.long
@pytest.mark.parametrize("kind, forms", [part_of_forms(kind, part, 8) for kind in KINDS for part in range(8)])
@pytest.mark.sampled
def test_repeated_writes(kind, forms):
    with limited(kind, [96], *OPTIONS) as members:
        for form in forms:
            print(form, flush=True)
            client = Connection(members[0])
            pipeline(client, [["FLUSHALL"], ["FUNCTION", "FLUSH"], ["SCRIPT", "FLUSH"],
                              ["ACL", "DELUSER", "none", *(set(client.ask("ACL USERS")) - {"default"})]])
            command_of = compile_form(form, create_samples(client))
            if form.startswith("ts.createrule"):
                expect(client.do("EVAL", PAIRS, 0, SAMPLES), 1, "a source and a destination for each rule")
            fill_with_ballast(client)
            try:
                replies = repeat(members[0], command_of, SAMPLES - 250)
            except ConnectionError:
                check(form.startswith("subscribe"), "only a refused subscriber is disconnected")
                replies = []
            errors = {reply for reply in replies if isinstance(reply, str) and reply[:1] == "-" and not is_refusal(reply)}
            check(not errors or form.startswith("ft."), f"{form} is valid: {errors}")
            free, reserve = map(int, client.info_fields("mem_free", "mem_reserve"))
            check(free > reserve // 4, f"{form} has left {free} bytes")
        restart(members)


@pytest.mark.long
def test_removals():
    """They run on an exhausted node, and do not raise its memory."""
    with limited("rlimit", [96], *OPTIONS) as members:
        client = Connection(members[0])
        payloads = create_samples(client)
        for form in forms_of(REMOVALS):
            exhaust(client, "ballast")
            before = client.counted_memory()
            command_of = compile_form(form, payloads)
            replies = pipeline(client, [command_of(number) for number in range(1, 1001)])
            check(not any("OOM" in str(reply) for reply in replies), f"{form} runs: {replies[-1]}")
            check(client.counted_memory() < before + MB // 4, f"{form} adds nothing")


# The commands that begin a value, the Lua call that adds a piece `v` with the number `n`, and the size of `v`
SHAPES = {
    "strings": ([], "'SET', 'k' .. n, v, 'EX', 9999", 100),
    "large_strings": ([], "'SET', 'k' .. n, v", 16385),
    "hashes": ([], "'HSET', 'k' .. math.floor(n / 5), n, v", 50),
    "one_hash": ([], "'HSET', 'k', n, v", 100),
    "one_expiring_hash": ([], "'HSETEX', 'k', 'EX', 9999 + n, 'FIELDS', 1, n, v", 100),
    "lists": ([], "'RPUSH', 'k' .. math.floor(n / 5), v", 100),
    "one_list": ([], "'RPUSH', 'k', v", 100),
    "sets": ([], "'SADD', 'k' .. math.floor(n / 5), n .. v", 40),
    "one_set": ([], "'SADD', 'k', n .. v", 100),
    "sorted_sets": ([], "'ZADD', 'k' .. math.floor(n / 5), n, n .. v", 40),
    "one_sorted_set": ([], "'ZADD', 'k', n, n .. v", 100),
    "streams": ([], "'XADD', 'k' .. math.floor(n / 5), '*', 'f', v", 100),
    "one_stream": ([], "'XADD', 'k', '*', 'f', v", 100),
    "consumers": (["XGROUP CREATE k g 0 MKSTREAM"], "'XGROUP', 'CREATECONSUMER', 'k', 'g', n .. v", 100),
    "documents": ([], "'JSON.SET', 'k' .. n, '$', '{\"a\":[1,\"' .. v .. '\"]}'", 100),
    "one_array": (["JSON.SET k $ []"], "'JSON.ARRAPPEND', 'k', '$', '\"' .. v .. '\"'", 200),
    "one_object": (["JSON.SET k $ {}"], "'JSON.SET', 'k', '$.m' .. n, '\"' .. v .. '\"'", 200),
    "bloom_filters": ([], "'BF.INSERT', 'k' .. n, 'CAPACITY', 999, 'ITEMS', v", 10),
    "cuckoo_filters": ([], "'CF.ADD', 'k' .. n, v", 10),
    "sketches": ([], "'CMS.INITBYDIM', 'k' .. n, 999, 5", 10),
    "top_k_sketches": ([], "'TOPK.RESERVE', 'k' .. n, 100, 499, 5, 0.9", 10),
    "time_series": ([], "'TS.ADD', 'k' .. n, 1, 1, 'LABELS', 'a', n .. v", 100),
    "samples": ([], "'TS.ADD', 'k', n, n / 7, 'ENCODING', 'UNCOMPRESSED'", 10),
    "suggestions": ([], "'FT.SUGADD', 'k', n .. v, 1", 100),
    "vector_sets": ([], "'VADD', 'k' .. n, 'VALUES', 1, 1, v", 10),
    "one_vector_set": ([], "'VADD', 'k', 'VALUES', 2, n % 997, n, n, 'EF', 16, 'SETATTR', v", 100),
}
# One element takes as much as a request may.
LARGE_ELEMENTS = {"large_field": ["HSET", "k#", "f"], "large_item": ["RPUSH", "k#"], "large_member": ["ZADD", "k#", 1],
                  "large_entry": ["XADD", "k#", "*", "f"], "large_name": ["INCR"]}


def fill_with_shape(client, shape, size):
    if shape in LARGE_ELEMENTS:
        for length in (size * MB // 10, size * MB // 30, MB // 2):
            value = os.urandom(length)
            # A request that does not fit into its client's buffer evicts that client.
            with Connection(client.socket.getpeername()) as sender, contextlib.suppress(ConnectionError):
                fill(sender, lambda n, value=value: [*(str(word).replace("#", str(n)) for word in LARGE_ELEMENTS[shape]),
                                                     b"%d%s" % (n, value)], 1, length)
        exhaust(client, "rest")
        return
    first, call, length = SHAPES[shape]
    for line in first:
        client.ask(line)
    count = max(1, 100_000 // max(length, 1000 if length == 10 else 0))
    script = (f"redis.call('DEL', 'none') local v = ARGV[2] for n = ARGV[1] * {count}, (ARGV[1] + 1) * {count} - 1 do "
              f"redis.call({call}) end return 1")
    fill(client, lambda number: ["EVAL", script, 0, number, os.urandom(length // 2).hex()], 4)


def is_compacted(node):
    """Only whole log files are removed, so it needs some more entries."""
    with Connection(node) as client:
        pipeline(client, [["SPUBLISH", "padding", "v" * 100_000]] * 40)
        expect(client.ask("SAVE"), "+OK", "SAVE")
        return int(client.info("raft_first_index")) > 20


def shape_cases():
    for shape in [*SHAPES, *LARGE_ELEMENTS]:
        is_usual = shape in ("strings", "one_expiring_hash", "one_array", "large_field")
        yield pytest.param("rlimit", 96, shape, marks=pytest.mark.full if is_usual else pytest.mark.long)
        yield pytest.param("cgroup", 128, shape, marks=pytest.mark.long)


@pytest.mark.long
@pytest.mark.parametrize("kind, size, shape", shape_cases())
@pytest.mark.sampled
def test_life_of_a_full_node(kind, size, shape):
    with limited(kind, [size] * 3, *OPTIONS, "--raft-log-retain", "0") as members:
        leader, late = members.leader(), members.follower()
        late.kill()
        with Connection(leader) as client:
            fill_with_shape(client, shape, size)
            # The reserve for returning a document of a quarter of the limit takes another quarter.
            share = 0.25 if shape in ("one_array", "one_object") else 0.3
            check(client.counted_memory() > share * size * MB, f"{client.counted_memory() // MB} MB of data fit")
        others = [node for node in members if node is not late]
        restart(others)
        for node in others:
            await_fact(lambda node=node: is_compacted(node), "the data is saved")
        restart(others)
        late.start()
        await_fact(lambda: late.process.poll() is not None or late.has_logged_ready(), "the follower catches up")
        with Connection(late) as client:
            expect(client.info("raft_snapshots_installed"), "1", "it has received a snapshot")
            check(not str(client.ask("RAFT VERIFY")).startswith("-"), "all nodes have the same data")
            expect(pipeline(client, [["FLUSHALL"], ["SETRANGE", "k", MB, "x"]]), ["+OK", MB + 1], "writes resume")
