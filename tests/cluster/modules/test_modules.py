"""The setting enabled-modules: when it starts on, what a module that is off looks like, how the modules' data comes
in, and what is refused (docs/reference/modules.md)."""
import contextlib
import os
import pathlib
import socket
import threading

import pytest

from harness import build, nodes, references, scope
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.replicas import await_log
from harness.waits import await_fact, wait_until
from versions import old_releases

DUMPS = pathlib.Path(references.MODULE_DUMPS.directory)
ALL = "json bloom search timeseries vectorset"
OF_LEVEL_17 = "json bloom"
ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
MISSING = { "bloomfltr": "a Bloom filter in Valkey's format"}


def module_id(name, encoding):
    number = 0
    for letter in name:
        number = number << 6 | ALPHABET.index(letter)
    return b"\x81" + (number << 10 | encoding).to_bytes(8, "big")


def payload(value):
    """For RESTORE: with an RDB version and a CRC-64."""
    data, crc = value + b"\x0a\x00", 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95AC9329AC4BC9B5 if crc & 1 else 0)
    return data + crc.to_bytes(8, "little")


def rdb(keys):
    return b"REDIS0010" + keys + b"\xff" + bytes(8)


def encode(*commands):
    return b"".join(request(*(command.split() if isinstance(command, str) else command)) for command in commands)


DOCUMENT = payload(b"\x07" + module_id("ReJSON-RL", 3) + b"\x05\x03[1]\x00")
PLAIN = rdb(b"\x00\x03key\x05value")
RESTORE = [b"RESTORE", b"doc", b"0", DOCUMENT]
VADD = "VADD set VALUES 2 1 0 e"
# The only value in this file of Redis is between its key and the end mark.
VECTOR_SET = payload(b"\x07" + (build.TESTS / "data/servers/redis-8.8/vector-set.rdb").read_bytes()
                     .partition(b"unsupported")[2][:-9])


@contextlib.contextmanager
def started(files=None, *arguments, count=1):
    """Nodes that may not serve yet. The last one has the files."""
    cluster = nodes.Cluster(build.SERVER, count, arguments)
    try:
        os.mkdir(cluster.nodes[-1].directory)
        for name, data in (files or {}).items():
            pathlib.Path(cluster.nodes[-1].directory, name).write_bytes(data)
        for node in cluster.nodes:
            node.start()
        yield cluster.nodes
    finally:
        cluster.__exit__()


def first_reply(node, command):
    """The first reply that is not about a start or an election."""
    def attempt():
        reply = node.ask(command)
        return None if reply.startswith((b"-LOADING", b"-CLUSTERDOWN")) else reply
    return wait_until(attempt, command, [node])


def setting(node):
    first_reply(node, "DBSIZE")
    with Connection(node) as client:
        return client.ask("CONFIG GET enabled-modules")[1]


def restart(node):
    node.kill()
    node.start()


def expect_off(reply, title):
    text = reply.decode() if isinstance(reply, bytes) else str(reply)
    check(text.startswith("-ERR unknown command") and "enabled-modules" in text, f"{title}: {text}")


def expect_no_start(files, text, *arguments):
    with started(files, *arguments) as (node,):
        check(node.process.wait(nodes.READY_SECONDS) == 1 and text in node.log(), f"{text}: {node.log()}")


class Source(threading.Thread):
    """Answers one PSYNC with a full sync of `data`. send() continues with the stream."""

    def __init__(self, data):
        super().__init__(daemon=True)
        self.data, self.listener = data, socket.create_server(("127.0.0.1", nodes.free_port([])))
        self.address = [str(part) for part in self.listener.getsockname()]
        self.link = None
        self.start()
        scope.on_exit(self.stop)

    def run(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    def stop(self):
        """The thread of a connection ends with its node."""
        self.listener.shutdown(socket.SHUT_RDWR)
        self.join()
        self.listener.close()

    def serve(self, peer):
        connection = Connection.__new__(Connection)
        connection.file = peer.makefile("rb")
        with peer, contextlib.suppress(OSError):
            while (words := connection.read())[0].upper() != "PSYNC":
                peer.sendall(b"+PONG\r\n" if words[0].upper() == "PING" else b"+OK\r\n")
            peer.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n%s" % (b"a" * 40, len(self.data), self.data))
            self.link = peer
            connection.file.read()

    def send(self, *commands):
        wait_until(lambda: self.link, "the full sync").sendall(encode(*commands))


def await_reply(node, command, reply):
    await_fact(lambda: node.ask(command) == reply, f"{command} gives {reply}")


@pytest.mark.smoke
@pytest.mark.parametrize("count, witnesses", [(1, 0), (3, 0), (3, 1)],
                         ids=["single_node", "three_nodes", "with_witness"])
def test_new_cluster(count, witnesses):
    cluster = nodes.Cluster(build.SERVER, count, witnesses=witnesses)
    try:
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes[:count - witnesses]:
            expect(first_reply(node, "JSON.SET doc $ 1"), b"+OK\r\n", "the first command")
        with Connection(cluster.nodes[0]) as client:
            listed = [["name", name, "ver", version, "path", "", "args", []]
                      for name, version in (("ReJSON", 80800), ("bf", 80800), ("search", 80002),
                                            ("timeseries", 80800), ("vectorset", 1))]
            expect(client.ask("MODULE LIST"), listed, "MODULE LIST")
            expect(client.ask("HELLO 2")[-1], listed, "HELLO")
            check("module:name=ReJSON,ver=80800," in client.ask("INFO modules"), "INFO")
            check("module:name=search,ver=80002," in client.ask("INFO modules"), "INFO")
            check("json.get" in client.ask("COMMAND LIST FILTERBY MODULE ReJSON"), "FILTERBY MODULE")
    finally:
        cluster.__exit__()


def test_turned_off():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client, Connection(node) as queued:
        client.ask("CONFIG SET enabled-modules json,bloom")
        count = client.ask("COMMAND COUNT") - len(client.ask("COMMAND LIST FILTERBY MODULE ReJSON"))
        expect([client.ask("JSON.SET doc $ [1]"), queued.ask("MULTI"), queued.ask("JSON.SET doc $ 2"),
                queued.ask("JSON.GET doc")], ["+OK", "+OK", "+QUEUED", "+QUEUED"], "while it is on")
        expect(client.ask("CONFIG SET enabled-modules bf"), "+OK", "with keys")
        for reply in queued.ask("EXEC"):
            expect_off(reply, "queued before the change")
        for command in ("JSON.GET doc", "JSON.SET doc $ 3", "JSON.SET", "JSON.DEBUG HELP"):
            expect_off(client.ask(command), command)
            client.ask("MULTI")
            expect_off(client.ask(command), f"{command} in MULTI")
            check(client.ask("EXEC").startswith("-EXECABORT"), "EXEC")
        for call in ("call", "pcall"):
            expect_off(client.do("EVAL", f"return redis.{call}('JSON.GET', 'doc')", 0), call)
        check("enabled-modules" in client.do("RESTORE", "copy", 0, DOCUMENT), "RESTORE")
        expect([client.ask(f"COMMAND {words}") for words in (
            "COUNT", "INFO json.get", "DOCS json.get", "LIST FILTERBY PATTERN json*", "GETKEYS JSON.GET doc")],
               [count, [None], [], [], "-ERR Invalid command specified"], "COMMAND")
        expect([entry[1] for entry in client.ask("MODULE LIST")], ["bf"], "MODULE LIST")
        expect([client.ask("BF.ADD filter a"), client.ask("TYPE doc")], [1, "+ReJSON-RL"], "what remains")
        client.ask("ACL SETUSER reader on nopass ~* +@read")
        queued.ask("AUTH reader any")
        expect_off(queued.ask("JSON.SET doc $ 4"), "without permission")
        restart(node)
        expect(setting(node), "bloom", "after a restart")
        nodes.await_ok(node, "CONFIG SET enabled-modules bloom,JSON")
        expect(node.ask("JSON.GET doc"), b"$3\r\n[1]\r\n", "the key is unchanged")


def test_other_nodes_are_never_stale():
    with nodes.Cluster(build.SERVER, 3) as cluster:
        clients = [Connection(node) for node in cluster]
        for turn in range(30):
            changer, user = clients[turn % 3], clients[(turn + 1 + turn // 15) % 3]
            command = "JSON.GET doc" if turn % 2 else "JSON.DEL doc"
            changer.ask("CONFIG SET enabled-modules none")
            expect_off(user.ask(command), command)
            changer.ask("CONFIG SET enabled-modules all")
            check(user.ask(command) in (None, 0), f"{command} right after CONFIG SET")
        check(nodes.equal_states(cluster), "equal states")
        for node in cluster:
            node.kill()
        cluster[0].start()
        await_log(cluster[0], "Ready")
        cluster[1].start()
        expect(first_reply(cluster[0], "JSON.GET doc"), b"$-1\r\n", "after a restart")


def test_directives():
    module = ("--loadmodule", "/usr/lib/redis/modules/rejson.so")
    for files, arguments, wanted in (({}, ("--enabled-modules", "none"), ""),
                                     ({}, ("--enabled-modules", "bloom", *module), "bloom"),
                                     ({"dump.rdb": PLAIN}, module, ALL),
                                     ({"dump.rdb": PLAIN}, ("--loadmodule", "vset.so"), "vectorset"),
                                     ({"dump.rdb": PLAIN}, (*module, "--loadmodule", "vset.so"), ALL),
                                     ({"dump.rdb": PLAIN}, ("--enabled-modules", "ReJSON", "bf"), OF_LEVEL_17),
                                     ({"dump.rdb": PLAIN}, ("--loadmodule", "redisearch.so"), ALL)):
        with started(files, *arguments) as (node,):
            expect(setting(node), wanted, arguments)


STACK_CONFIGURATION = """
search-min-prefix 1
loadmodule /opt/redis-stack/lib/rediscompat.so
loadmodule /opt/redis-stack/lib/redisearch.so MAXSEARCHRESULTS 10000 NOGC MAXAGGREGATERESULTS 10000 MINPREFIX 3
loadmodule /opt/redis-stack/lib/redistimeseries.so OSS_GLOBAL_PASSWORD hidden DUPLICATE_POLICY LAST
loadmodule /opt/redis-stack/lib/rejson.so
loadmodule /opt/redis-stack/lib/redisbloom.so error_rate 0.1 INITIAL_SIZE 400
loadmodule /opt/redis-stack/lib/redisgears.so v8-plugin-path /opt/redis-stack/lib/libredisgears_v8_plugin.so
search-workers 4
search-on-timeout return
search-timeout 90000
search-default-scorer bm25std
search-ext-load ""
search-_numeric-compress no
ts-compaction-policy ""
user suggester on nopass ~* +ft.sugget +tfcall -graph.query +ft.config|get +get
"""


def test_files_of_redis_stack():
    wanted = {"search-max-search-results": "10000", "search-min-prefix": "1", "search-timeout": "60000",
              "bf-error-rate": "0.1", "bf-initial-size": "400", "ts-duplicate-policy": "last"}
    text = STACK_CONFIGURATION
    for title in ("the file", "the rewritten file"):
        cluster = nodes.Cluster(build.SERVER, 1)
        path = pathlib.Path(cluster.nodes[0].directory).with_name("redis-stack.conf")
        path.write_text(text)
        cluster.nodes[0].command.insert(1, str(path))
        with cluster as (node,), Connection(node) as client:
            expect({name: client.do("CONFIG", "GET", name)[1] for name in wanted}, wanted, title)
            for name in ("redisgears.so", "OSS_GLOBAL_PASSWORD", "NOGC", "MAXAGGREGATERESULTS", "MINPREFIX",
                         "search-workers", "search-on-timeout"):
                check(f"{name} is ignored: " in node.log(), f"a warning for {name}")
            expect("search-timeout is limited to 60000" in node.log(), text == STACK_CONFIGURATION, "the limit")
            check("hidden" not in node.log(), "no password is logged")
            expect([client.ask(f"ACL DRYRUN suggester {name} k") == "+OK" for name in ("GET", "DEL")], [True, False],
                   "the user")
            wanted["bf-initial-size"] = "100"  # the default, which has to override the argument
            expect([client.ask("CONFIG SET bf-initial-size 100"), client.ask("CONFIG REWRITE")], ["+OK"] * 2, title)
            text = path.read_text()


def test_refused_module_lines():
    for line, text in (("loadmodule libvalkey_ldap.so", "others cannot be loaded"),
                       ("loadmodule redisearch.so DEFAULT_DIALEKT 2", "'DEFAULT_DIALEKT' is not supported"),
                       ("loadmodule redisearch.so TIMEOUT", "'TIMEOUT' has no value"),
                       ("loadmodule redisearch.so EXTLOAD scorer.so", "other results"),
                       ("loadmodule redisbloom.so ERROR_RATE 2", "above 0 and below 1"),
                       ("search-default-scorer TFIDF", "other results"), ("search-min-stem-len 2", "other results"),
                       ("ts-compaction-policy max:1m:1h", "use TS.CREATERULE"),
                       ("search-default-dialekt 2", "did you mean")):
        expect_no_start({}, text, *f"--{line}".split())


def create_users(node, users):
    for user, rules in users.items():
        expect(node.do("ACL", "SETUSER", user, "~*", *rules.split()), "+OK", rules)


def may_run(node, users, line):
    return [user for user in users if node.do("ACL", "DRYRUN", user, *line.split()) == "+OK"]


def store_reply(node, line):
    """The log gets a script that stores the reply of this command."""
    script = "return redis.call('SET', 'reply', cjson.encode(redis.pcall(unpack(ARGV))))"
    expect(node.do("EVAL", script, 0, *line.split()), "+OK", "the script")


def expect_stored_unknown(node):
    check("Unknown Redis command called from script" in node.do("GET", "reply"), "the replayed script's reply")


@old_releases.MAY_COMPILE
def test_upgrade_from_level_16():
    users = {"denied": "+@all -@json", "allowed": "+@json", "reader": "+@all -@write"}
    with old_releases.cluster(16) as (node,):
        create_users(node, users)
        store_reply(node, "JSON.GET doc")
        node.kill()
        os.remove(os.path.join(node.directory, "configured"))  # Releases of that level write none.
        node.command += ["--loadmodule", "/usr/lib/redis/modules/rejson.so"]
        old_releases.upgrade(node)
        await_log(node, "Without effect: loadmodule")
        expect_off(node.ask("JSON.GET doc"), "after the upgrade")
        expect_stored_unknown(node)
        nodes.await_ok(node, "CONFIG SET enabled-modules all")
        expect([may_run(node, users, line) for line in ("JSON.GET k", "JSON.DEL k", "BF.ADD k a", "GET k")],
               [["allowed", "reader"], ["allowed"], ["denied"], ["denied", "reader"]], "users from level 16")
        create_users(node, {"new": "+json.get +ts.add -@cuckoo +ft.search"})


@old_releases.MAY_COMPILE
def test_upgrade_from_level_17():
    """There, "all" means JSON and filters."""
    with old_releases.cluster(17) as (node,):
        for value in ("none", "all"):
            nodes.await_ok(node, f"CONFIG SET enabled-modules {value}")
        store_reply(node, "FT._LIST")
        old_releases.upgrade(node)
        expect(setting(node), OF_LEVEL_17, "after the upgrade")
        expect_off(node.ask("FT._LIST"), "after the upgrade")
        expect_stored_unknown(node)
        nodes.await_ok(node, "CONFIG SET enabled-modules all")
        expect(setting(node), ALL, "turned on")


@old_releases.MAY_COMPILE
def test_upgrade_from_level_18():
    """Search is on, but has no FT.AGGREGATE and other ACL categories. Rules for top-k have no effect yet."""
    worker = "+@read +@write -@dangerous"
    users = {"counter": "+@topk", "no-top-k": "+@all -@topk", "no-adding": "+@write -topk.add"}
    with old_releases.cluster(18) as (node,):
        nodes.await_ok(node, "FT.CREATE i SCHEMA n NUMERIC")
        store_reply(node, "FT.AGGREGATE i *")
        create_users(node, {**users, "stored": worker})
        old_releases.upgrade(node)
        expect_stored_unknown(node)
        expect(node.do("FT.AGGREGATE", "i", "*"), [0], "FT.AGGREGATE after the upgrade")
        expect(may_run(node, users, "TOPK.ADD k a"), ["counter"], "the rules for top-k")
        create_users(node, {"added": worker})
        expect(may_run(node, ["stored", "added"], "FT.ALIASDEL a"), ["stored"], "the old categories of search")


@old_releases.MAY_COMPILE
def test_upgrade_from_level_23():
    """Vector sets are unknown to that log, and rules for their commands take effect later."""
    users = {"denied": "+@all -vsim", "allowed": "+vsim", "reader": "+@read", "limited": "+@read -vsim"}
    with old_releases.cluster(23) as (node,):
        nodes.await_ok(node, "CONFIG SET enabled-modules all")
        store_reply(node, VADD)
        expect(node.do("RESTORE", "set", 0, VECTOR_SET), "-ERR Bad data format", "RESTORE")
        create_users(node, users)
        old_releases.upgrade(node)
        expect(setting(node), ALL.removesuffix(" vectorset"), "after the upgrade")
        expect_stored_unknown(node)
        expect_off(node.ask(VADD), "after the upgrade")
        check("needs the module vectorset" in node.do("RESTORE", "set", 0, VECTOR_SET), "RESTORE while it is off")
        nodes.await_ok(node, "CONFIG SET enabled-modules all")
        expect([node.do("RESTORE", "set", 0, VECTOR_SET), node.do("VCARD", "set")], ["+OK", 1], "turned on")
        expect(may_run(node, users, "VSIM set ELE e"), ["allowed", "reader"], "the stored rules")


def test_vector_sets_imply_no_other_module():
    """A plain Redis 8 has them, and no JSON."""
    dump = (DUMPS / "vector-sets.rdb").read_bytes()
    script = [b"EVAL", b"return redis.call(unpack(ARGV))", b"0", *VADD.encode().split()]
    for name, data, wanted in (("dump.rdb", dump, "vectorset"), ("appendonly.aof", encode(VADD), "vectorset"),
                               ("appendonly.aof", encode(script), "vectorset"),
                               ("appendonly.aof", dump + encode(RESTORE), ALL),
                               ("appendonly.aof", encode(RESTORE, VADD), ALL)):
        with started({name: data}) as (node,):
            expect(setting(node), wanted, data[-40:])
            expect("does not log a VADD" in node.log(), name == "appendonly.aof", "the warning")
    source = Source(dump)
    with started({}, "--replicaof", *source.address) as (node,):
        await_reply(node, "VCARD q8", b":3\r\n")
        expect_off(node.ask("JSON.GET doc"), "after a full sync")
        source.send(RESTORE)
        await_reply(node, "JSON.GET doc", b"$3\r\n[1]\r\n")
    source = Source(PLAIN)
    with started({}, "--enabled-modules", "bloom", "--replicaof", *source.address) as (node,):
        source.send(VADD)
        await_reply(node, "VCARD set", b":1\r\n")
        expect(setting(node), "bloom vectorset", "after a command of the source")


def test_dumps():
    document = (DUMPS / "json.rdb").read_bytes()
    for data, count, wanted in ((PLAIN, 1, ""), (PLAIN, 3, ""), (document, 3, ALL)):
        with started({"dump.rdb": data}, count=count) as cluster:
            expect([setting(node) for node in cluster], [wanted] * count, f"{count} nodes")


def test_backups():
    for value in ("", "bloom"):
        with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
            expect([client.ask("JSON.SET doc $ 1"), client.do("CONFIG", "SET", "enabled-modules", value),
                    client.ask("SAVE")], ["+OK"] * 3, "the backup")
            backup = pathlib.Path(node.directory, "dump.rdb").read_bytes()
        with started({"dump.rdb": backup}) as (node,):
            expect([setting(node), node.ask("EXISTS doc")], [value, b":1\r\n"], "after the restore")


def scan_dump():
    """A Bloom filter with the item "a", as an AOF rewrite has it."""
    with nodes.Cluster(build.SERVER, 1) as (node,):
        node.ask("BF.ADD loaded a")
        commands, cursor = [], b"0"
        while True:
            _, cursor, _, chunk = node.ask(f"BF.SCANDUMP loaded {int(cursor)}").split(b"\r\n", 3)
            if (cursor := cursor[1:]) == b"0":
                return commands
            commands.append([b"BF.LOADCHUNK", b"loaded", cursor, chunk[:-2]])


WRITES = ("MULTI", "JSON.SET doc $ [1]", "JSON.ARRAPPEND doc $ 2", "EXEC", "CF.ADD cuckoo a", "CF.COMPACT cuckoo",
          "BF.RESERVE small 0.001 1 NONSCALING", "BF.MADD small a b", "BF.ADD small c",
          "TOPK.RESERVE top 2", "TOPK.INCRBY top a 2 b x", "TDIGEST.CREATE times", "TDIGEST.ADD times 1 2.5",
          "TDIGEST.MERGE all 1 times", "TS.ADD raw 1 2", "TS.CREATE sums", "TS.CREATERULE raw sums AGGREGATION sum 10",
          "TS.MADD raw 2 3 raw 2 4 none 1 1", "TS.INCRBY raw 1 TIMESTAMP 10", VADD, "VADD set VALUES 2 inf 0 invalid",
          "CMS.INITBYDIM sketch 10 2", "CMS.INCRBY sketch a 3")


def expect_writes(node):
    await_reply(node, "CMS.QUERY sketch a", b"*1\r\n:3\r\n")
    expect([node.ask(command) for command in ("JSON.GET doc", "CF.COUNT cuckoo a", "BF.CARD small")],
           [b"$5\r\n[1,2]\r\n", b":1\r\n", b":1\r\n"], "the values")
    expect([node.ask(command) for command in ("TOPK.COUNT top a b", "TDIGEST.MAX all")],
           [b"*2\r\n:2\r\n:0\r\n", b"$3\r\n2.5\r\n"], "the sketches")
    expect(node.ask("TS.GET sums"), b"*2\r\n:0\r\n+3\r\n", "the compaction")
    expect(node.do("VEMB", "set", "invalid"), ["0", "0"], "a vector that only Redis accepts")


def test_append_only_files():
    script = [b"EVAL", b"redis.call('JSON.SET', 'doc', '$', '1')", b"0"]
    for data, wanted in ((encode("SET a 1"), ""), (PLAIN + encode(RESTORE), ALL), (encode(script), ALL),
                         ((DUMPS / "cms.rdb").read_bytes() + encode("SET a 1"), ALL)):
        with started({"appendonly.aof": data}) as (node,):
            expect(setting(node), wanted, data[-40:])
    files = {"appendonly.aof": encode(*scan_dump(), *WRITES)}
    with started(files) as (node,):
        expect_writes(node)
        expect(node.ask("BF.EXISTS loaded a"), b":1\r\n", "LOADCHUNK")
    expect_no_start({"appendonly.aof": encode("TS.INCRBY raw 1")}, "the time of the sample was not logged")


def test_sources():
    source = Source(PLAIN)
    with started({}, "--replicaof", *source.address, count=3) as cluster:
        await_reply(cluster[0], "GET key", b"$5\r\nvalue\r\n")
        expect_off(cluster[0].ask("JSON.SET doc $ 1"), "a source without modules")
        source.send("TS.INCRBY counter 1", *WRITES)
        for node in cluster:
            expect_writes(node)
        check(nodes.equal_states(cluster), "equal states")
    source = Source(PLAIN)
    with nodes.Cluster(build.SERVER, 1) as (node,):
        nodes.await_ok(node, "REPLICAOF " + " ".join(source.address))
        await_reply(node, "GET key", b"$5\r\nvalue\r\n")
        expect(setting(node), "", "after REPLICAOF")
        source.send(RESTORE)
        await_reply(node, "JSON.GET doc", b"$3\r\n[1]\r\n")
    with started({}, "--replicaof", *Source((DUMPS / "json.rdb").read_bytes()).address) as (node,):
        await_reply(node, "JSON.GET int", b"$2\r\n-5\r\n")
    with started({}, "--enabled-modules", "json", "--replicaof", *Source(PLAIN).address) as (node,):
        await_reply(node, "GET key", b"$5\r\nvalue\r\n")
        expect(setting(node), "json", "the directive takes precedence")


def test_joining_shards():
    for own, others in (("all", ""), ("none", "json"), ("json", "vectorset")):
        with nodes.Cluster(build.SERVER, 1, ["--cluster-enabled", "yes", "--enabled-modules", others]) as (first,), \
                nodes.Cluster(build.SERVER, 1, ["--cluster-enabled", "yes", "--enabled-modules", own]) as (second,):
            nodes.await_ok(second, "CLUSTER MEET {} {}".format(*first.address))
            expect([setting(first), setting(second)], [others, others], "the cluster's value")
            check("differ in" not in second.log(), second.log())


def test_missing_types():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        for name, words in (("ARSET", "arrays"), ("FT.DICTADD", "dictionaries or spelling correction")):
            expect(client.do(name, "k"), f"-ERR unknown command '{name}': Hamok does not support {words}", name)
        values = {b"\x07" + module_id(name, 0) + b"\x00": words for name, words in MISSING.items()}
        for value, words in values.items():
            check(words in client.do("RESTORE", "k", 0, payload(value)), f"RESTORE of {words}")
    for value, words in values.items():
        expect_no_start({"dump.rdb": rdb(value[:1] + b"\x01k" + value[1:])}, words)
