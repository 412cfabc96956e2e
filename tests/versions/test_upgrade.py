"""A rolling upgrade: three nodes of a released version become nodes of this build, one after the
other, under clients that go elsewhere when a connection ends and repeat what had no answer. No call
fails, none is done twice, all nodes come to one state. Until the last node is new each can be set
back, and what came later is refused; afterwards there is no way back, and it works. While this
build speaks what the release does, there is a way back at any time."""
import os
import re
import signal
import threading

import pytest
import redis

from harness import build, scope
from harness.checks import check
from versions import interface, old_releases, released, stored

pytestmark = old_releases.MAY_COMPILE

RELEASES = released.PUBLISHED
CLIENTS = 6
CALLS = 30  # of each client, before the next step
PAUSE_SECONDS = 0.005  # between a client's calls
FAR_S = 33177117420  # the year 3021
DUMP_OF_1 = b"\x00\xc0\x01\n\x00&x\xe7\xb6\xd1\x01\x11\xfc"
# However slow the machine is, a write waits for its leader. Who was away finds the log cut.
OPTIONS = ("--raft-unsealed-timeout", "60000", "--raft-give-up-timeout", "60000",
           "--raft-sealed-timeout", "90000", "--shutdown-timeout", "60", "--raft-log-retain", "0",
           "--enable-debug-command", "local")

# Commands that a released version does not know, by the level that they came with, each with its
# reply: ((words), reply). They are refused until all nodes know them. Who writes and is not in
# interface.facts has to stand here.
NEWER = {4: (
    (("WATCH", "key"), b"OK"),
    (("SPUBLISH", "channel", "message"), 0),
    (("SETBIT", "bits", 7, 1), 0),
    (("BITOP", "NOT", "bits", "nothing"), 0),
    (("BITFIELD", "bits", "SET", "u8", 0, 1), [0]),
    (("SORT", "nothing", "STORE", "sorted"), 0),
    (("GEOADD", "places", "13.4", "52.5", "Berlin"), 1),
    (("GEORADIUS", "places", "13", "52", "100", "km", "STORE", "near"), 1),
    (("GEORADIUSBYMEMBER", "places", "Berlin", "1", "km", "STORE", "near"), 1),
    (("GEOSEARCHSTORE", "near", "places", "FROMMEMBER", "Berlin", "BYRADIUS", "1", "km"), 1),
    (("PFADD", "log", "element"), 1),
    (("PFCOUNT", "log"), 1),
    (("PFMERGE", "log", "none"), b"OK"),
    (("PFDEBUG", "TODENSE", "log"), 1),
    (("BLPOP", "none", "0.01"), None),
    (("BRPOP", "none", "0.01"), None),
    (("BLMOVE", "none", "other", "LEFT", "LEFT", "0.01"), None),
    (("BRPOPLPUSH", "none", "other", "0.01"), None),
    (("BLMPOP", "0.01", 1, "none", "LEFT"), None),
    (("BZPOPMIN", "none", "0.01"), None),
    (("BZPOPMAX", "none", "0.01"), None),
    (("BZMPOP", "0.01", 1, "none", "MIN"), None),
    (("CLIENT", "UNBLOCK", 1234567), 0),
    (("CLIENT", "PAUSE", 0), b"OK"),
    (("RESTORE", "restored", 0, DUMP_OF_1), b"OK"),
    (("CLIENT", "UNPAUSE"), b"OK"),
    (("EVAL", "return redis.call('set', KEYS[1], 5)", 1, "scripted"), b"OK"),
    (("SCRIPT", "LOAD", "return 1"), b"e0e1f9fabfc9d4800c877a703b823ac0578ff8db"),
    (("FUNCTION", "LOAD", "#!lua name=x\nredis.register_function('f', function() return 5 end)"), b"x"),
    (("FCALL", "f", 0), 5),
    (("FUNCTION", "DELETE", "x"), b"OK"),
    (("FUNCTION", "RESTORE", b"\x0a\x00\x5d\x9b\x5c\x40\x0f\x7f\xa2\xda"), b"OK"),
    (("FUNCTION", "FLUSH"), b"OK"),
    (("XADD", "stream", "1-1", "field", "value"), b"1-1"),
    (("XGROUP", "CREATE", "stream", "group", "0"), b"OK"),
    (("XREADGROUP", "GROUP", "group", "one", "STREAMS", "stream", ">"),
     [[b"stream", [[b"1-1", [b"field", b"value"]]]]]),
    (("XCLAIM", "stream", "group", "two", 0, "1-1", "JUSTID"), [b"1-1"]),
    (("XAUTOCLAIM", "stream", "group", "one", 0, "0", "JUSTID"), [b"0-0", [b"1-1"], []]),
    (("XACK", "stream", "group", "1-1"), 1),
    (("XGROUP", "SETID", "stream", "group", "$"), b"OK"),
    (("XGROUP", "CREATECONSUMER", "stream", "group", "three"), 1),
    (("XGROUP", "DELCONSUMER", "stream", "group", "three"), 0),
    (("XGROUP", "DESTROY", "stream", "group"), 1),
    (("XDEL", "stream", "9-9"), 0),
    (("XTRIM", "stream", "MAXLEN", 5), 0),
    (("XSETID", "stream", "2-1"), b"OK"),
    (("RAFT", "EVICT", ""), 0),
), 5: (
    (("ACL", "SETUSER", "somebody", "on", "~*", "+@read"), b"OK"),
    (("ACL", "DELUSER", "somebody"), 1),
    (("RESTORE-ASKING", "asked", 0, DUMP_OF_1), b"OK"),
), 9: (
    (("PUBSUB", "SUBSCRIBERS", "nobody"), []),
    (("XDELEX", "nothing", "IDS", 1, "1-1"), [-1]),
    (("XACKDEL", "nothing", "group", "IDS", 1, "1-1"), [-1]),
    (("XNACK", "nothing", "group", "FAIL", "IDS", 1, "1-1"), "NOGROUP"),
    (("XCFGSET", "nothing", "IDMP-MAXSIZE", 1), "no such key"),
    (("XIDMPRECORD", "nothing", "producer", "iid", "1-1"), "no such key"),
    (("MSETEX", 1, "compared", 1, "EX", 1000), 1),
    (("INCREX", "compared", "UBOUND", 5), [2, 1]),
    (("DELIFEQ", "compared", 1), 0),
    (("DELEX", "compared", "IFEQ", 2), 1),
    (("HSETEX", "expiring", "EX", 1000, "FIELDS", 2, "a", 1, "b", 2), 1),
    (("HPERSIST", "expiring", "FIELDS", 1, "a"), [1]),
    (("HEXPIRE", "expiring", 1000, "FIELDS", 1, "a"), [1]),
    (("HPEXPIRE", "expiring", 1000000, "FIELDS", 1, "a"), [1]),
    (("HEXPIREAT", "expiring", 2**35, "FIELDS", 1, "a"), [1]),
    (("HPEXPIREAT", "expiring", 2**45, "FIELDS", 1, "a"), [1]),
    (("HGETEX", "expiring", "EX", 1000, "FIELDS", 1, "b"), [b"2"]),
    (("HGETDEL", "expiring", "FIELDS", 2, "a", "b"), [b"1", b"2"]),
), 10: (
    (("REPLICAOF", "NO", "ONE", "FORCE"), b"OK"),
    (("SLAVEOF", "NO", "ONE", "FORCE"), b"OK"),
    (("RAFT", "EFFECTS", "ON", 60000, 1000), b"OK"),
    (("RAFT", "FEED", "CREATE", "feed", "MATCH", "followed", "MAXLEN", 10), b"OK"),
), 17: (
    (("JSON.SET", "doc", "$", '{"a":[],"b":true,"n":1,"s":""}'), b"OK"),
    (("JSON.MSET", "doc", "$.n", 2), b"OK"),
    (("JSON.MERGE", "doc", "$.m", 3), b"OK"),
    (("JSON.TOGGLE", "doc", "$.b"), [0]),
    (("JSON.NUMINCRBY", "doc", "$.n", 1), b"[3]"),
    (("JSON.NUMMULTBY", "doc", "$.n", 2), b"[6]"),
    (("JSON.NUMPOWBY", "doc", "$.n", 2), b"[36]"),
    (("JSON.STRAPPEND", "doc", "$.s", '"x"'), [1]),
    (("JSON.ARRAPPEND", "doc", "$.a", 1, 2), [2]),
    (("JSON.ARRINSERT", "doc", "$.a", 0, 0), [3]),
    (("JSON.ARRPOP", "doc", "$.a"), [b"2"]),
    (("JSON.ARRTRIM", "doc", "$.a", 0, 0), [1]),
    (("JSON.CLEAR", "doc", "$.a"), 1),
    (("JSON.DEL", "doc", "$.a"), 1),
    (("JSON.FORGET", "doc", "$.b"), 1),
    (("BF.RESERVE", "bloom", "0.01", 100), b"OK"),
    (("BF.ADD", "bloom", "a"), 1),
    (("BF.MADD", "bloom", "a", "b"), [0, 1]),
    (("BF.INSERT", "bloom", "ITEMS", "c"), [1]),
    (("BF.LOADCHUNK", "doc", 1, "x"), "WRONGTYPE"),
    (("CF.RESERVE", "cuckoo", 100), b"OK"),
    (("CF.ADD", "cuckoo", "a"), 1),
    (("CF.ADDNX", "cuckoo", "a"), 0),
    (("CF.INSERT", "cuckoo", "ITEMS", "b"), [1]),
    (("CF.INSERTNX", "cuckoo", "ITEMS", "b"), [0]),
    (("CF.DEL", "cuckoo", "a"), 1),
    (("CF.COMPACT", "cuckoo"), b"OK"),
    (("CF.LOADCHUNK", "doc", 2, "x"), "WRONGTYPE"),
    (("CMS.INITBYDIM", "sketch", 10, 2), b"OK"),
    (("CMS.INITBYPROB", "estimate", "0.1", "0.1"), b"OK"),
    (("CMS.INCRBY", "sketch", "a", 2), [2]),
    (("CMS.MERGE", "sketch", 1, "sketch"), b"OK"),
), 18: (
    (("FT.CREATE", "index", "PREFIX", 1, "indexed:", "SCHEMA", "tag", "TAG"), b"OK"),
    (("FT.ALTER", "index", "SCHEMA", "ADD", "number", "NUMERIC"), b"OK"),
    (("FT.ALIASADD", "alias", "index"), b"OK"),
    (("FT.ALIASUPDATE", "alias", "index"), b"OK"),
    (("FT.ALIASDEL", "alias"), b"OK"),
    (("FT._LIST",), [b"index"]),
    (("FT.DROPINDEX", "index", "DD"), b"OK"),
    (("FT.DROP", "index"), "Unknown index name"),
    # The forms in which Redis replicates them.
    *(((prefix + name, *arguments), b"OK") for prefix in ("FT.", "_FT.") for name, *arguments in (
        ("_CREATEIFNX", "index", "PREFIX", 1, "indexed:", "SCHEMA", "tag", "TAG"),
        ("_ALTERIFNX", "index", "SCHEMA", "ADD", "number", "NUMERIC"),
        ("_ALIASADDIFNX", "alias", "index"), ("ALIASUPDATE", "alias", "index"), ("_ALIASDELIFX", "alias"),
        ("_DROPINDEXIFX", "index"), ("_DROPIFX", "index"))),
), 19: (
    (("FT.AGGREGATE", "index", "*"), "index: no such index"),
    (("FT.CURSOR", "READ", "index", 1), "index: no such index"),
), 22: (
    (("FT.SYNUPDATE", "index", "group", "term"), "Unknown index name"),
    (("_FT.SYNUPDATE", "index", "group", "term"), "Unknown index name"),
    (("FT.SYNDUMP", "index"), "Unknown index name"),
    (("FT._TEMPORARY", "USED", "index"), 0),
    (("FT.HYBRID", "index", "SEARCH", "*", "VSIM", "@v", "$v"), "index: no such index"),
    (("FT.SUGADD", "words", "a", 1), 1),
    (("FT.SUGADD", "words", "b", 1, "PAYLOAD", "p"), 2),
    (("FT.SUGDEL", "words", "a"), 1),
    (("FT.DEL", "index", "key"), "Unknown index name"),
    (("TOPK.RESERVE", "top", 1), b"OK"),
    (("TOPK.ADD", "top", "a"), [None]),
    (("TOPK.INCRBY", "top", "b", 9), [b"a"]),
    (("TDIGEST.CREATE", "times"), b"OK"),
    (("TDIGEST.ADD", "times", 1, 2), b"OK"),
    (("TDIGEST.MERGE", "merged times", 1, "times"), b"OK"),
    (("TDIGEST.RESET", "times"), b"OK"),
    (("TS.CREATE", "sums"), b"OK"),
    (("TS.ADD", "raw", 1, 1), 1),
    (("TS.ALTER", "raw", "LABELS", "a", "b"), b"OK"),
    (("TS.CREATERULE", "raw", "sums", "AGGREGATION", "sum", 10), b"OK"),
    (("TS.MADD", "raw", 2, 1), [2]),
    (("TS.INCRBY", "raw", 1, "TIMESTAMP", 13), 13),
    (("TS.DECRBY", "raw", 1, "TIMESTAMP", 14), 14),
    (("TS.DEL", "raw", 1, 1), 1),
    (("TS.DELETERULE", "raw", "sums"), b"OK"),
), 23: (
    (("RAFT", "POPULATE", 2, "populated"), b"OK"),
), 24: (
    (("RAFT", "RESTORE", "CANCEL", "AGAIN"), "syntax error"),  # Its other replies depend on who leads.
    (("VADD", "vectors", "VALUES", 2, 1, 0, "a"), 1),
    (("VSETATTR", "vectors", "a", "{}"), 1),
    (("VSIM", "vectors", "ELE", "a"), [b"a"]),
    (("VREM", "vectors", "a"), 1),
)}
WORKER_RULES = ("~*", "+@read", "+@write", "-@dangerous")
# Rules that have no effect from level 17 to 21, and must be stored there as those releases store them.
SKETCH_RULES = {"counter": "+@topk", "no-top-k": "+@all -@topk", "no-adding": "+@write -topk.add"}
# Likewise below level 24.
VECTOR_RULES = {"remover": "+vrem", "no-vrem": "+@all -vrem", "no-removing": "+@write -vrem"}
# The names in MODULE LIST, and the level from which a new cluster has each.
MODULES = {b"ReJSON": 17, b"bf": 17, b"search": 18, b"timeseries": 22, b"vectorset": 24}
MODULE_OF_PREFIX = {"JSON": b"ReJSON", "FT": b"search", "_FT": b"search", "TS": b"timeseries",
                    **dict.fromkeys(("BF", "CF", "CMS", "TOPK", "TDIGEST"), b"bf"),
                    **dict.fromkeys(("VADD", "VSETATTR", "VSIM", "VREM"), b"vectorset")}
# Programs test for this error, so the commands of modules get it in place of the one that names an older node.
MODULE_IS_OFF = "unknown command"
# Writes by commands that every version knows, so it need not wait for a level.
FREE = {"command migrate"}
# Logged by each node once a downgrade is impossible. Older releases use the first wording.
RAISED = r"All members (?:speak|support peer protocol) version {}\b"


class Client(threading.Thread):
    """One user of the cluster. Counts what was answered."""

    def __init__(self, number, nodes):
        super().__init__(daemon=True)
        self.name = f"client{number}"
        self.addresses = [node.address for node in nodes]
        self.at = number % len(nodes)
        self.connection = None
        self.answered = 0
        self.ends = threading.Event()
        self.is_abandoned = False  # The case has ended, and no node will answer.
        self.failure = None

    def connect(self):
        host, port = self.addresses[self.at]
        self.connection = redis.Redis(host=host, port=port, socket_timeout=stored.PATIENCE_SECONDS, retry=None)

    def call(self, work):
        while True:
            try:
                return work(self.connection)
            except redis.BusyLoadingError:
                raise
            except redis.ConnectionError:  # no answer: the node says that it did nothing
                if self.is_abandoned:
                    raise
                self.at = (self.at + 1) % len(self.addresses)
                self.connect()

    def work(self, connection):
        """One transaction; its replies say how often it was done."""
        group = connection.pipeline(transaction=True)
        group.incr(f"{self.name}:count")
        group.rpush(f"{self.name}:list", self.answered)
        group.hset(f"{self.name}:hash", f"field{self.answered % 200}", self.answered)
        group.setex(f"{self.name}:soon gone", 1, self.answered)
        return group.execute()[:2]

    def run(self):
        try:
            self.connect()
            while not self.ends.wait(PAUSE_SECONDS):
                done = self.answered + 1
                replies = self.call(self.work)
                if replies != [done, done]:
                    raise ValueError(f"transaction {done} answers {replies}")
                self.answered = done
                count = int(self.call(lambda connection: connection.get(f"{self.name}:count")))
                if count != done:
                    raise ValueError(f"read {count} after transaction {done}")
        except (redis.RedisError, ValueError) as error:
            self.failure = f"{self.name} at {self.addresses[self.at]}: {error!r}"


class Upgrade:
    def __init__(self, old, new, release, root):
        self.old, self.new, self.level = old, new, released.LEVELS[release]
        self.newer = [row for level, rows in NEWER.items() if level > self.level for row in rows]
        self.raised = None  # what is logged when there is no way back; None: there always is
        ports = []
        for _ in range(3):
            ports.append(stored.nodes.free_port(ports))
        members = ",".join(f"127.0.0.1:{port}" for port in ports)
        self.nodes = [stored.Node(old, port, os.path.join(root, f"node{port}"),
                                  ["--cluster", members, *OPTIONS]) for port in ports]
        self.clients = [Client(number, self.nodes) for number in range(CLIENTS)]
        scope.on_exit(self.abandon)

    def abandon(self):
        for node in self.nodes:
            node.kill()
        for client in self.clients:
            client.is_abandoned = True
        for client in self.clients:
            if client.is_alive():
                client.join()

    def begin(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.await_serving()
        self.nodes[0].do("SET", "until", 1, "EXAT", FAR_S)
        for client in self.clients:
            client.start()
        self.go_on("with the release alone")

    def go_on(self, when):
        """Every client gets on."""
        wanted = {client: client.answered + CALLS for client in self.clients}
        stored.until(lambda: all(client.failure or client.answered >= wanted[client]
                                 for client in self.clients), f"clients get on {when}")
        for client in self.clients:
            check(client.failure is None, f"no call fails {when}: {client.failure}")

    def restart(self, node, program, meanwhile=lambda: None):
        """As docs/operate/upgrade.md has it."""
        check(node.end(signal.SIGTERM) == 0, "a node stops as it should")
        meanwhile()
        node.command[0] = program
        node.start()
        node.await_serving()
        node.do("RAFT", "BARRIER", stored.PATIENCE_SECONDS * 1000)

    def restart_behind(self, node, program):
        """It needs the leader's snapshot, which the other version has made."""
        others = [other for other in self.nodes if other is not node]

        def is_cut(index):
            for other in others:
                for _ in range(12):
                    other.do("SET", "filling", bytes(100000))
                other.do("RAFT", "SNAPSHOT")
            return all(int(other.info("raft_first_index")) > index for other in others)

        def cut():
            index = int(others[0].info("raft_current_index")) + 1
            stored.until(lambda: is_cut(index), "the log is cut")

        self.restart(node, program, cut)
        installed = node.info("raft_snapshots_installed")
        check(installed == "1", f"a snapshot of the other version is taken: {installed}")

    def has_raised(self, node):
        return self.raised is not None and re.search(self.raised, node.log()) is not None

    def lead(self, node):
        number = node.info("raft_node_id")
        if node.info("raft_leader_id") != number:
            node.do("RAFT", "TRANSFER", number)

    def verify(self, when):
        """Old and new compute the digest of the whole state at one entry."""
        reply = self.nodes[0].do("RAFT", "VERIFY", stored.PATIENCE_SECONDS * 1000)
        verdict = dict(interface.pairs(reply))
        check(len(verdict[b"agree"]) == 3, f"all agree {when}: {verdict}")

    def find_newer(self):
        """None is left out of NEWER."""
        client = interface.corpus.Client(self.nodes[0].address, 2)
        commands = interface.plain(interface.ask(client, "COMMAND"))
        client.close()
        listed = FREE | {what for what, _ in interface.read(interface.FACTS)}
        rows = [words for rows in NEWER.values() for words, _ in rows]
        listed |= {f"command {words[0]}".lower() for words in rows}
        listed |= {f"command {words[0]}|{words[1]}".lower() for words in rows if len(words) > 1}
        missing = [what for what, value in interface.describe_commands(commands)
                   if what not in listed and "write" in value]
        check(not missing, f"no row in NEWER: {missing}")

    def try_newer(self, is_known):
        for words, reply in self.newer:
            try:
                got = self.nodes[0].do(*words)
                check(is_known and got == reply, f"{words} answers {got}")
            except redis.ResponseError as error:
                # The release's cluster has the modules on that it knows.
                module = MODULE_OF_PREFIX.get(words[0].split(".")[0])
                is_off = module is not None and self.level < MODULES[module]
                refusal = MODULE_IS_OFF if is_off else "not known to all nodes"
                expected = reply if is_known else refusal  # a str is an error
                check(isinstance(expected, str) and expected in str(error), f"{words} answers {error}")

    def turn_modules_on(self):
        before = [name for name, since in MODULES.items() if since <= self.level]
        for node in self.nodes:
            listed = [module[1] for module in node.do("MODULE", "LIST")]
            check(listed == before, f"the upgrade turns no module on: {listed}")
        self.nodes[0].do("CONFIG", "SET", "enabled-modules", "all")

    def upgrade_first(self):
        """One new among old ones: it follows, leads, and is set back with a snapshot of its own."""
        first = self.nodes[0]
        self.restart(first, self.new)
        newest = int(first.do("CONFIG", "GET", "raft-peer-protocol")[1])
        if newest > self.level:
            self.raised = RAISED.format(newest)
        self.go_on("with one new node")
        self.lead(first)
        self.go_on("with a new leader of old nodes")
        self.restart_behind(self.nodes[2], self.old)
        self.verify("with one new node")
        self.try_newer(is_known=False)
        if 18 <= self.level < 22:
            first.do("ACL", "SETUSER", "stored", *WORKER_RULES)
        if 17 <= self.level < 22:
            for user, rules in SKETCH_RULES.items():
                first.do("ACL", "SETUSER", user, "~*", *rules.split())
            self.verify("after the new node has set rules for top-k")
        if 17 <= self.level < 24:
            for user, rules in VECTOR_RULES.items():
                first.do("ACL", "SETUSER", user, "~*", *rules.split())
            self.verify("after the new node has set rules for vector sets")
        first.do("RAFT", "SNAPSHOT")
        self.restart(first, self.old)
        self.go_on("with a node that was set back")
        self.verify("with a node that was set back")
        self.restart(first, self.new)

    def upgrade_others(self):
        self.lead(self.nodes[2])
        self.restart_behind(self.nodes[1], self.new)
        self.go_on("with an old leader of new nodes")
        check(not any(self.has_raised(node) for node in self.nodes), "an old node can stay")
        self.restart(self.nodes[2], self.new)
        for node in self.nodes if self.raised else ():
            stored.until(lambda at=node: self.has_raised(at), f"all are new:\n{node.log()}")
        self.go_on("with new nodes alone")
        version = self.nodes[0].do("EVAL", "return redis.REDIS_VERSION", 0)
        check(version == (b"7.0.15" if self.level < 22 else b"8.6.0"), f"the reported version stays: {version}")
        self.turn_modules_on()
        self.lead(self.nodes[0])  # A follower would refuse writes after REPLICAOF NO ONE.
        self.try_newer(is_known=True)
        self.find_newer()
        if 18 <= self.level < 22:
            self.nodes[0].do("ACL", "SETUSER", "added", *WORKER_RULES)
            verdicts = [self.nodes[0].do("ACL", "DRYRUN", user, "FT.ALIASDEL", "a") == b"OK"
                        for user in ("stored", "added")]
            check(verdicts == [True, False], f"only a stored user keeps the old categories of search: {verdicts}")
        if 17 <= self.level < 22:
            verdicts = [self.nodes[0].do("ACL", "DRYRUN", user, "TOPK.ADD", "k", "a") == b"OK" for user in SKETCH_RULES]
            check(verdicts == [True, False, False], f"the rules for top-k apply: {verdicts}")
        if 17 <= self.level < 24:
            verdicts = [self.nodes[0].do("ACL", "DRYRUN", user, "VREM", "k", "a") == b"OK" for user in VECTOR_RULES]
            check(verdicts == [True, False, False], f"the rules for vector sets apply: {verdicts}")

    def try_to_go_back(self):
        """Too late: the old server says so, and harms nothing."""
        node = self.nodes[0]
        node.end(signal.SIGTERM)
        node.command[0] = self.old
        node.start()
        status = node.process.wait(timeout=stored.PATIENCE_SECONDS)
        said = node.log().splitlines()[-1]
        check(status == 1 and "written by a newer" in said,
              f"the old server ends with {status}: {said}")
        node.command[0] = self.new
        node.start()
        node.await_serving()
        self.go_on("after an old server has tried")

    def finish(self):
        for client in self.clients:
            client.ends.set()
        for client in self.clients:
            client.join()
            check(client.failure is None, client.failure)
        self.verify("at the end")
        for node in self.nodes:
            node.do("RAFT", "BARRIER", stored.PATIENCE_SECONDS * 1000)
            for client in self.clients:
                counts = (int(node.do("GET", f"{client.name}:count")),
                          node.do("LLEN", f"{client.name}:list"))
                check(counts == (client.answered, client.answered),
                      f"{client.name}: {client.answered} answered, {counts} done")
            check(node.do("EXPIRETIME", "until") == FAR_S, "a date stays")
            check(node.info("raft_unknown_replies") == "0", "every outcome was known")
            check("differs" not in node.log(), f"no state differs:\n{node.log()}")

    def run(self):
        self.begin()
        self.upgrade_first()
        self.upgrade_others()
        if self.raised:
            self.try_to_go_back()
        self.finish()


def marks_of(release):
    """Under sanitizers, the shortest and the longest way are enough."""
    if release == RELEASES[-1]:
        return [pytest.mark.full, pytest.mark.heavy]
    return [pytest.mark.long] if release == RELEASES[0] else [pytest.mark.long, pytest.mark.no_sanitizers]


@pytest.mark.parametrize("release", [pytest.param(name, marks=marks_of(name)) for name in RELEASES])
def test_upgrade(release):
    Upgrade(old_releases.server(release), build.SERVER, release, scope.directory()).run()
