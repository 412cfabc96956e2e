"""Records directories with shards, a followed Redis, change feeds, maxmemory and a history.

The release is held at each level at which the feature is stored differently. A kind that begins with "saved-" ends
with a snapshot, and the other replays its whole log. An observer returns what clients see of a copy, as
{what: value}. The recorder calls it with the release, and test_stored.py with this build."""
import dataclasses
import os
import shutil
import signal
import subprocess
from collections.abc import Callable

from harness import balancer, nodes, shards
from harness.connection import Connection
from versions import stored
from versions.recording import data
from versions.recording.basic import fill_segment, serving

SOURCE = (stored.CLUSTER_HOSTS[3], stored.CLUSTER_PORT)
STANDALONE_PORT = stored.CLUSTER_PORT + 2
SHARD_ARGUMENTS = ("--cluster-enabled", "yes", "--raft-secret", shards.SECRET)
MOVED_SLOTS, MOVING_SLOTS, VISITED_SLOTS = (12000, 16383), (6000, 11999), (3000, 3999)


def held_at(level):
    return "--raft-peer-protocol", str(level)


def attempt(node, *families):
    """Ignores errors: a lower level refuses some commands, and so does cluster mode."""
    with Connection(node) as client:
        for family in families:
            for words in family():
                client.do(*words)


def classic_types():
    yield from data.every_encoding()
    yield from data.deadlines()


def module_types():
    yield "CONFIG", "SET", "enabled-modules", "all"
    for family in (data.documents, data.filters, data.suggestions, data.sketches, data.series, data.vector_sets):
        yield from family()


def save(node):
    node.do("RAFT", "SNAPSHOT")


def finish(node, is_saved):
    """The last entry is not known to be committed, so it changes nothing."""
    if is_saved:
        save(node)
    attempt(node, lambda: [("DEL", "no such key")])
    node.end(signal.SIGTERM)


def observe_data(node, level, databases=stored.DATABASES):
    return {**stored.catalog_picture(node, level), **stored.keys_picture(node, databases)}


def observe_node(copy, level):
    copy.start()
    return observe_data(copy.nodes[0], level)


# --- shards --------------------------------------------------------------------------------------

class Shard(shards.Group):
    """A group of one node."""

    def __init__(self, node):
        super().__init__([node])
        self.node = node

    def leader(self):
        return self.node


def await_slots(cluster):
    """Waits until all shards have the same complete slot map."""
    def agree():
        first, *others = (shard.do("CLUSTER", "SLOTS") for shard in cluster)
        return (isinstance(first, list) and all(sorted(other) == sorted(first) for other in others)
                and sum(last - begin + 1 for begin, last, *_ in first) == shards.SLOTS)
    stored.until(agree, "the shards agree")


def use_gateway(node):
    """Writes through the standalone port reach both shards, and the databases above 0."""
    with Connection((node.address[0], STANDALONE_PORT)) as client:
        stored.until(lambda: client.do("MGET", *"abcd") == [None] * 4, "the standalone port reaches all shards")
        for line in ("SET a gone", "SET b gone", "FLUSHALL", "MSET a 1 b 2 c 3 d 4", "RPUSH a:list 1 2 3",
                     "BLPOP a:list 0", "RPUSH b:list 1 2 3", "BLPOP b:list 0", "INFO keyspace", "SELECT 2", "SET whole 1"):
            client.ask(line)
        for key in "abcd":
            client.do("EVAL", "redis.call('SET', KEYS[1], cjson.encode{redis.pcall('KEYS', '*')})", 1, key)


def visit(cluster, visitor, level):
    """A third shard joins, gets slots, gives them back and is forgotten."""
    home = cluster[0]
    shards.meet(visitor, home)
    await_slots([*cluster, visitor])
    shards.migrate(home, visitor, VISITED_SLOTS)
    await_slots([*cluster, visitor])
    if level >= 19:
        with Connection(home.node) as operator:
            balancer.ask(operator, "DRAIN", visitor.node_id())
            assert balancer.await_end(operator)["state"] == "done"
    else:
        shards.migrate(visitor, home, VISITED_SLOTS)
        stored.until(lambda: home.do("CLUSTER", "FORGET", visitor.node_id()) == "+OK", "CLUSTER FORGET")
    await_slots(cluster)
    visitor.node.end(signal.SIGTERM)
    shutil.rmtree(visitor.node.directory)


def interrupt_migration(source, target, is_saved):
    """Both nodes are killed while a job has moved some of its slots, and a step is open."""
    source.do("CONFIG", "SET", "cluster-migration-pace", 1)
    assert shards.start_migration(source, target, MOVING_SLOTS) == "+OK"
    stored.until(lambda: source.jobs()[0]["moved_slots"] > 0, "slots move")
    target.node.process.send_signal(signal.SIGSTOP)
    stored.until(lambda: any(source.node.info(f"cluster_slots_{state}", "cluster") != "0"
                             for state in ("frozen", "unconfirmed")), "a step is open")
    if is_saved:
        save(source.node)
    source.node.end(signal.SIGKILL)
    target.node.process.send_signal(signal.SIGCONT)
    if is_saved:
        save(target.node)
    target.node.end(signal.SIGKILL)


def start_shards(program, directory, level, count):
    os.mkdir(directory)
    stored.reserve_cluster_port()
    gateway = ("--standalone-port", str(STANDALONE_PORT), "--standalone-split", "yes") if level >= 20 else ()
    cluster = [Shard(stored.member(program, directory, place, *SHARD_ARGUMENTS, *held_at(level), *gateway))
               for place in range(count)]
    for shard in cluster:
        shard.node.start()
        shard.node.await_serving()
    return cluster


def record_shards(program, directory, level, is_saved):
    first, second, third = start_shards(program, directory, level, 3)
    attempt(first.node, data.scripts, data.users, data.settings, lambda: [("CONFIG", "SET", "enabled-modules", "all")])
    shards.meet(second, first)
    await_slots([first, second])
    if level >= 20:
        shards.migrate(first, second, (15000, 16383))
        use_gateway(first.node)
        shards.migrate(second, first, (15000, 16383))
        await_slots([first, second])
    attempt(first.node, classic_types, module_types, lambda: (("SET", f"n{n}", n) for n in range(2000)))
    shards.migrate(first, second, MOVED_SLOTS)
    visit([first, second], third, level)
    for shard in (first, second):
        name = shard.node.address[0]
        attempt(shard.node, data.changes, lambda name=name: [
            ("ACL", "SETUSER", f"of-{name}", "on", "nopass", "~*", "+cluster|slots"), ("PUBLISH", "news", name),
            ("CONFIG", "SET", "set-max-intset-entries", 300), ("CLIENT", "KILL", "USER", "idle"),
            ("CLUSTER", "BACKUP", "NOFILES")])
    interrupt_migration(first, second, is_saved)


def observe_shards(copy, level):
    """The interrupted job completes first."""
    copy.start()
    cluster = [Shard(node) for node in copy.nodes]
    stored.until(lambda: cluster[0].do("CONFIG", "SET", "cluster-migration-pace", 100) == "+OK", "the shards connect")
    seen = {"jobs": " ".join(job["state"] for job in shards.await_jobs(cluster[0]))}
    await_slots(cluster)
    seen["slots"] = " ".join(f"{first}-{last}@{owner[0]}" for first, last, owner in cluster[0].do("CLUSTER", "SLOTS"))
    for node in copy.nodes:
        numbers = sorted(node.do("KEYS", "n[0-9]*"))
        shown = {what: value for what, value in observe_data(node, level, 1).items() if not is_number(what)}
        shown["numbers"] = stored.value_text([*numbers, *node.do_all([("GET", key) for key in numbers])])
        seen.update({f"{node.address[0]} {what}": value for what, value in shown.items()})
    return seen


def is_number(what):
    return what.removeprefix("key 0 n").isdigit()


# --- a followed Redis ----------------------------------------------------------------------------

def record_source(program, directory, level, is_saved):
    """A full sync replaces the node's data, and commands follow. The node ends while it follows."""
    stored.reserve_cluster_port()
    source = stored.Node("redis-server", SOURCE[1], directory + "-redis", ["--save", "", "--repl-diskless-sync-delay", "0"],
                         SOURCE[0])
    source.start()
    stored.until(source.accepts, "redis-server does not start")
    attempt(source, classic_types)
    node = serving(program, directory, *held_at(level))
    node.do("SET", "replaced", 1)
    node.do("REPLICAOF", *SOURCE, "DISCARD")
    stored.until(lambda: node.info("master_link_status", "replication") == "up", "the full sync")
    attempt(source, data.changes, data.databases, lambda: [
        ("XADD", "stream", "6-1", "a", 1), ("XREADGROUP", "GROUP", "group", "three", "STREAMS", "stream", ">"),
        ("XGROUP", "SETID", "stream", "late", "2-2", "ENTRIESREAD", 100), ("LSET", "list", 2**32, "truncated"),
        ("SET", "until:soon", 1, "PX", 1), ("PUBLISH", "news", "text"), ("SET", "last", 1)])
    stored.until(lambda: source.do("EXISTS", "until:soon") == 0, "a key expires")
    source.do("SET", "last", 2)
    stored.until(lambda: node.do("GET", "last") == b"2", "the node has all writes")
    finish(node, is_saved)
    source.end(signal.SIGKILL)


def observe_source(copy, level):
    stored.reserve_cluster_port()  # No other test may listen at the source's address.
    seen = observe_node(copy, level)
    for field in ("role", "master_host", "master_port", "slave_repl_offset"):
        seen[field] = copy.nodes[0].info(field, "replication")
    return seen


# --- change feeds --------------------------------------------------------------------------------

def feeds():
    yield from [("RAFT", "FEED", "CREATE", "feed:all", "MATCH", "*", "MAXLEN", 300),
                ("RAFT", "FEED", "CREATE", "feed:names", "MATCH", "[hz]*", "MAXLEN", 100000, "NOVALUES"),
                ("RAFT", "FEED", "CREATE", "feed:dropped", "MATCH", "int*", "MAXLEN", 5),
                ("SELECT", 7), ("RAFT", "FEED", "CREATE", "feed:flushed", "MATCH", "*", "MAXLEN", 5), ("SELECT", 0)]


def feed_permissions():
    """From level 13, a feed needs permissions for the keys that it follows, and for XADD."""
    for number, rules in enumerate((("~feed:*", "+@all"), ("~*", "+@all", "-xadd"), ("%R~feed:*", "+@all"))):
        yield from [("ACL", "SETUSER", f"feeder{number}", "on", "nopass", *rules), ("AUTH", f"feeder{number}", "any"),
                    ("RAFT", "FEED", "CREATE", f"feed:{number}", "MATCH", "embstr", "MAXLEN", 5),
                    ("RAFT", "FEED", "DROP", "feed:dropped"), ("AUTH", "default", "any")]


def record_feeds(program, directory, level, is_saved):
    node = serving(program, directory, *held_at(level))
    attempt(node, feeds, classic_types, module_types, feed_permissions, data.databases, data.changes)
    data.expire(node)
    finish(node, is_saved)


def observe_feeds(copy, level):
    return {**observe_node(copy, level), "feeds": stored.reply_text(copy.nodes[0].do("RAFT", "FEED", "LIST"))}


# --- maxmemory -----------------------------------------------------------------------------------

def overflow(prefix):
    """Writes far beyond maxmemory: directly, in a transaction and in scripts that store their errors."""
    script = ("redis.call('SET', KEYS[1], '') for i = 1, 12 do "
              "local reply = redis.pcall(ARGV[1], KEYS[1] .. i, ARGV[2], string.rep('x', 90000)) "
              "redis.pcall('APPEND', KEYS[1], cjson.encode(reply)) end")
    for number in range(24):
        yield "SET", f"{prefix}:{number}", data.blob(70000), *(("PXAT", data.FAR_MS + number) if number % 2 else ())
    yield from [("MULTI",), ("DEL", f"{prefix}:0"), ("SETRANGE", f"{prefix}:range", 500000, "x"), ("EXEC",)]
    for command, argument in (("SETRANGE", 0), ("HSET", "field")):
        yield "DEL", *(f"{prefix}:{number}" for number in range(5))
        yield "EVAL", script, 1, f"{prefix}:{command}", command, argument
    yield from [("COPY", f"{prefix}:23", f"{prefix}:copy"), ("COPY", "json:large", f"{prefix}:json"),
                ("JSON.SET", "json:large", "$.rows[*].name", '"' + "x" * 20000 + '"'),
                ("BF.RESERVE", f"{prefix}:bloom", "0.001", 5000000), ("SETBIT", f"{prefix}:bits", 80000000, 1)]


def record_maxmemory(program, directory, level, is_saved):
    node = serving(program, directory, *held_at(level))
    attempt(node, data.lists, data.sets, data.hashes, module_types)
    for policy in ("noeviction", "volatile-ttl", "allkeys-lru", "allkeys-lfu", "allkeys-lrm"):
        with Connection(node) as client:
            client.do("CONFIG", "SET", "maxmemory", 0)
            client.do("CONFIG", "SET", "maxmemory", client.counted_memory() + (1 << 20))
            client.do("CONFIG", "SET", "maxmemory-policy", policy)
        attempt(node, lambda policy=policy: overflow(policy))
    assert int(node.info("evicted_keys", "stats")) > 0 and node.info("errorstat_OOM", "errorstats")
    node.do("CONFIG", "SET", "maxmemory", "1gb")  # A copy must not evict.
    finish(node, is_saved)


# --- a history -----------------------------------------------------------------------------------

def record_history(program, directory, level, is_saved):
    """The data before a FLUSHALL is only in the history, in a snapshot and the log after it."""
    assert not is_saved
    node = serving(program, directory, *held_at(level), "--raft-history", "24h", "--raft-log-retain", "0")
    for writes in (classic_types, data.databases, lambda: [("FLUSHALL",), ("SET", "after", 1)], data.lists):
        attempt(node, writes)
        fill_segment(node)
        save(node)
    stored.until(lambda: int(node.info("raft_first_index")) > 1, "the log is compacted")
    finish(node, is_saved)


def observe_history(copy, level):
    """Restores the moment before each command that --list shows."""
    node = copy.nodes[0]
    offline = [node.command[0], "--dir", node.directory]
    lines = [line for line in subprocess.check_output([*offline, "--list"], text=True).splitlines() if "  " in line]
    seen = {f"list {number}": line for number, line in enumerate(lines)}
    for option, position in (line.split("  ")[1].split() for line in lines if "--before" in line):
        restored = stored.Node(node.command[0], nodes.free_port([]), f"{copy.root}/before-{position}")
        os.mkdir(restored.directory)
        subprocess.run([*offline, "--export", f"{restored.directory}/dump.rdb", option, position], check=True,
                       capture_output=True)
        restored.start()
        restored.await_serving()
        seen.update({f"before {position} {what}": value for what, value in stored.keys_picture(restored).items()})
        restored.kill()
    return {**seen, **observe_node(copy, level)}


@dataclasses.dataclass(frozen=True)
class Feature:
    record: Callable
    observe: Callable
    levels: tuple
    saved_levels: tuple
    arguments: tuple = ()  # of a copy's nodes


FEATURES = {
    "shards": Feature(record_shards, observe_shards, (12, 13, 15, 19, 20, 21, 22, 24), (12, 13, 19, 21, 24),
                      SHARD_ARGUMENTS),
    "source": Feature(record_source, observe_source, (10, 16, 24), (10, 24)),
    "feeds": Feature(record_feeds, observe_feeds, (10, 13, 24), (10, 24)),
    "maxmemory": Feature(record_maxmemory, observe_node, (6, 7, 13, 19, 21, 23, 24), (21, 24)),
    "history": Feature(record_history, observe_history, (8, 24), ()),
}


def kinds():
    for kind, feature in FEATURES.items():
        yield from (f"{kind}-{level}" for level in feature.levels)
        yield from (f"saved-{kind}-{level}" for level in feature.saved_levels)


def feature_of(name):
    """None for any other recording."""
    return FEATURES.get(stored.kind_of(name).removeprefix("saved-"))
