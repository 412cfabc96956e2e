"""What must hold after the faults and the load: true reports, equal nodes, nothing stuck, and no memory kept."""
import re

from client import SENTINEL, Client, Error, as_map, await_none, has_failed, require, until

# Of a data node without clients. A field that the node does not report counts as 0.
IDLE_FIELDS = ("blocked_clients", "tracking_clients", "pubsub_channels", "pubsub_patterns", "pubsubshard_channels",
               "raft_inflight_batches", "raft_snapshot_in_progress", "cluster_slots_unconfirmed",
               "gateway_unreachable_shards", "gateway_reply_bytes", "lazyfree_pending_objects")
# What may stay after FLUSHALL: users, the log's index, and buffers that are reused.
MEMORY_REST = 2560 << 10
# The tables of slots and the links between shards, which a node does not have at first.
MEMORY_OF_SHARDS = 1 << 20


async def cached_memory(node):
    """Freed blocks in jemalloc's thread caches, which it reports as allocated. A sanitizer build has none."""
    report = await until(lambda: node.do("MEMORY", "MALLOC-STATS"), f"{node} answers MEMORY MALLOC-STATS",
                         lambda reply: not has_failed(reply))
    if b"jemalloc" not in report:
        return 0
    return int(re.search(rb"^tcache_bytes: +(\d+)", report, re.MULTILINE)[1])  # The first is the sum of all arenas.


async def counted_memory(node):
    fields = await node.await_info("memory")
    return int(fields["used_memory"]) - int(fields["mem_not_counted_for_evict"]) - await cached_memory(node)


async def check_reports(installation):
    for node in installation.nodes:
        async def complaint(node=node):
            health = (await node.status()).get("health", {"level": "unknown"})
            return health["level"] != "ok" and health

        await await_none(complaint, f"{node} reports good health")
    await installation.await_all_slots()
    if "sentinel" in installation.features:
        async def wrong_master():
            client = Client(installation, SENTINEL)
            if not await client.try_to_connect():
                return "none"
            client.close()
            node = next(node for node in installation.nodes if client.connection.name.startswith(node.host + ":"))
            return (await node.info("raft")).get("raft_role") != "leader" and node

        for _ in installation.data_nodes:
            await await_none(wrong_master, "a Sentinel port names the leader")


async def check_equal_states(installation):
    for shard in installation.shards:
        async def disagreement(shard=shard):
            reply = await installation.ask(shard, "RAFT", "VERIFY")
            require("differ" not in str(reply), f"RAFT VERIFY on {shard}: {reply}")
            data_count = sum(not node.is_witness for node in shard)
            return (isinstance(reply, Error) or len(as_map(reply)["agree"]) != data_count) and reply

        await await_none(disagreement, f"the nodes of {shard} have equal states")


async def check_nothing_is_stuck(installation):
    installation.close_connections()
    for node in installation.data_nodes:
        async def leftovers(node=node):
            fields = await node.info()
            return {name: fields[name] for name in IDLE_FIELDS if fields.get(name, "0") != "0"} if fields else "no INFO"

        await await_none(leftovers, f"{node} is idle")


async def check_memory(installation, baselines):
    for shard in installation.shards:
        for feed in await installation.order(shard, "RAFT", "FEED", "LIST"):
            await installation.order(shard, "RAFT", "FEED", "DROP", as_map(feed)["key"])
        for words in (("FLUSHALL",), ("SCRIPT", "FLUSH"), ("FUNCTION", "FLUSH")):
            await installation.order(shard, *words)
    kept = {}
    for node in installation.data_nodes:
        for log in ("slow", "large-request", "large-reply"):
            await installation.order([node], "COMMANDLOG", "RESET", log)

        async def excess(node=node):
            used = await counted_memory(node)
            kept[node] = used - baselines[node]
            allowed = baselines[node] + MEMORY_REST + MEMORY_OF_SHARDS * installation.has_shards
            return used > allowed and f"{used} bytes, and at first {baselines[node]}"

        await await_none(excess, f"the memory of {node} returns to its baseline")
    installation.counts["most KB kept"] = max(kept.values()) >> 10
