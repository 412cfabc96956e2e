"""Records the logs of two shards, with commands whose results depend on the feature level only if there are several."""
from harness import shards
from harness.connection import Connection
from versions import stored
from versions.recording import commands, features

LEVELS = (12, 18, 19, 20, 21, 22)
LINES = ("> KEYS *", "> INFO keyspace", "> DBSIZE", "> FT.CONFIG SET MINPREFIX 3", "FT.CONFIG SET MINPREFIX 4",
         "> PUBLISH news text", "PUBLISH news text", "> FLUSHALL", "FLUSHALL")


def send_lines(node):
    """On the standalone port too, where scripts have other rules."""
    requests = [("SCRIPT", "LOAD", commands.CALL_ALL), *(words for line in LINES for words in commands.rule_requests(line))]
    commands.send(node, requests)
    if "--standalone-port" in node.command:
        commands.send((node.address[0], features.STANDALONE_PORT), requests)


def evict(node):
    with Connection(node) as client:
        client.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        client.do("CONFIG", "SET", "maxmemory", client.counted_memory() + (1 << 20))
        for number in range(30):
            client.do("SETRANGE", f"{{replies}}{number}", 100000, "x")
        client.do("CONFIG", "SET", "maxmemory", 0)


def record(program, directory, level):
    """The first shard keeps the slot of `replies`. The second is forgotten at the end, and goes on."""
    first, second = features.start_shards(program, directory, level, 2)
    first.do("CONFIG", "SET", "enabled-modules", "all")
    shards.meet(second, first)
    features.await_slots([first, second])
    slots = (shards.key_slot("replies") + 1,) * 2
    shards.migrate(first, second, slots)
    for shard in (first, second):
        send_lines(shard.node)
    evict(first.node)
    shards.migrate(second, first, slots)
    stored.until(lambda: first.do("CLUSTER", "FORGET", second.node_id()) == "+OK", "CLUSTER FORGET")
    stored.until(lambda: "cluster_state:fail" in second.do("CLUSTER", "INFO"), "the shard is removed")
    commands.send(second.node, [("EVAL", "redis.call('PUBLISH', 'news', 1) redis.call('FLUSHALL')", 0)])
    for shard in (first, second):
        features.finish(shard.node, is_saved=False)
