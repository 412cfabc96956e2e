"""Redis Cluster clients work while one shard grows to three and shrinks again, and leaders are killed as slots move.

No acknowledged write may be lost, and every key must be in exactly one shard, unchanged."""
import concurrent.futures
import contextlib
import re
import subprocess
import time

import pytest

from harness import admin, build, corpus, dataset, nodes, packages, programs, shards
from harness.checks import check, expect
from harness.cluster_clients import LIBRARIES, MORE_LIBRARIES, Client, await_progress, check_data
from harness.waits import PATIENCE_SECONDS

pytestmark = [pytest.mark.libraries, pytest.mark.no_sanitizers, pytest.mark.starts_first]

FAR_MS = 4102444800000  # the year 2100
MANY = range(200)  # more elements than the compact encodings hold
# For each kind of key: the commands that create it, and those whose replies must not change. K stands for the key.
KINDS = {
    "string": (["SET K text"], ["GET K"]),
    "expiring": ([f"SET K 7 PXAT {FAR_MS}"], ["GET K"]),
    "list": (["RPUSH K " + " ".join(map(str, MANY)), f"PEXPIREAT K {FAR_MS + 1}"], ["LRANGE K 0 -1"]),
    "set": (["SADD K " + " ".join(f"m{i}" for i in MANY)], ["SORT_RO K ALPHA"]),
    "integers": (["SADD K 3 1 2"], ["SORT_RO K"]),
    "zset": (["ZADD K -inf low " + " ".join(f"{i / 7} m{i}" for i in MANY)], ["ZRANGE K 0 -1 WITHSCORES"]),
    "hash": (["HSET K a 1 b 2 c 3", f"HPEXPIREAT K {FAR_MS + 2} FIELDS 2 a c"],
             ["HLEN K", "HMGET K a b c", "HPEXPIRETIME K FIELDS 3 a b c"]),
    "stream": (["XADD K 1-1 f a", "XADD K 2-1 f b", "XADD K 3-1 f c", "XADD K 4-1 f d", "XGROUP CREATE K readers 0",
                "XGROUP CREATE K idle $", "XREADGROUP GROUP readers ann COUNT 3 STREAMS K >", "XACK K readers 1-1",
                "XCLAIM K readers bob 0 3-1", "XDEL K 2-1"], ["XINFO STREAM K FULL COUNT 0"]),
    "hyperloglog": (["PFADD K a b c"], ["PFCOUNT K"]),
    "bitmap": (["SETBIT K 9000 1"], ["GET K"]),
    "geo": (["GEOADD K 13.36 38.11 palermo"], ["GEOPOS K palermo"]),
}
KEYS_OF_A_KIND = 30
TTL_SECONDS = 100_000
# A TTL and the idle time of a delivery stand still during a handover, which may include an election. So their
# timestamps become later. Two shards' clocks may also differ slightly.
TIMESTAMP = re.compile(rb"(?<=:)\d{13}(?=\r)")
SHIFTS_MS = range(-1000, PATIENCE_SECONDS * 1000)
# Whose leaders are killed at once, each time that a migration has made progress.
VICTIMS = [("source",), ("target",)]
MORE_VICTIMS = [("source", "target"), ("source",), ("target",), ("source", "target")]


def words(line, key):
    return [key if word == "K" else word.encode() for word in line.split()]


def pipeline(node, commands):
    """The raw replies."""
    with contextlib.closing(corpus.Client(node.address, 2, PATIENCE_SECONDS)) as client:
        return [reply for start in range(0, len(commands), 2000)
                for reply in dataset.raw_replies(client, commands[start:start + 2000])]


def create_data(group, filler_count):
    """Keys of every kind in all parts of the slot range, and enough small ones for a migration of many steps."""
    commands = [words(line, f"data:{kind}:{i}".encode()) for kind, (lines, _) in KINDS.items()
                for i in range(KEYS_OF_A_KIND) for line in lines]
    commands += [words(line, b"ttl:%d" % i) for i in range(KEYS_OF_A_KIND)
                 for line in ("HSET K f v", f"HEXPIRE K {TTL_SECONDS} FIELDS 1 f", f"EXPIRE K {TTL_SECONDS}")]
    commands += [words(f"SET K {i}", b"data:filler:%d" % i) for i in range(filler_count)]
    expect([reply for reply in pipeline(group.leader(), commands) if reply.startswith(b"-")], [], "set-up errors")


def read_data(groups):
    """The values and expiry times of the keys of create_data(). Checks that each shard has only keys of its slots."""
    values = {}
    for group, ranges in zip(groups, shards.await_agreement(groups)):
        keys = group.do("KEYS", "*")
        slots = {slot for first, last in ranges for slot in range(first, last + 1)}
        expect([key for key in keys if shards.key_slot(key) not in slots], [], "keys in another shard's slots")
        reads = []
        for key in keys:
            if key.startswith("data:filler:"):
                reads.append((key, "GET K"))
            elif key.startswith("data:"):
                reads += [(key, line) for line in ("TYPE K", "PEXPIRETIME K", *KINDS[key.split(":")[1]][1])]
            elif key.startswith("ttl:"):
                reads += [(key, "PEXPIRETIME K"), (key, "HPEXPIRETIME K FIELDS 1 f")]
        values.update(zip(reads, pipeline(group.leader(), [words(line, key.encode()) for key, line in reads]),
                          strict=True))
    return values


def compare_data(before, groups, when):
    def is_same(read):
        if read not in before or read not in after:
            return False
        if not read[0].startswith(("ttl:", "data:stream:")):
            return before[read] == after[read]
        old, new = before[read], after[read]
        return TIMESTAMP.split(old) == TIMESTAMP.split(new) and all(
            int(b) - int(a) in SHIFTS_MS for a, b in zip(TIMESTAMP.findall(old), TIMESTAMP.findall(new)))

    after = read_data(groups)
    changed = [(read, before.get(read), after.get(read)) for read in before.keys() | after.keys() if not is_same(read)]
    check(not changed, f"{len(changed)} values differ {when}: {changed[:2]}")


def address(group):
    return "%s:%d" % group.leader().address


def run(*command):
    done = subprocess.run([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=3 * PATIENCE_SECONDS, check=False)
    return done.returncode, re.sub(r"\x1b\[[0-9;]*m", "", done.stdout)


def hamok_command(groups, wanted):
    if wanted == groups:
        return [admin.PROGRAM, "--url", f"redis://{address(groups[0])}", "rebalance", "--by", "slots"]
    return [admin.HAMOK_REBALANCE, "--remove-others", *map(address, wanted)]


def valkey_command(groups, wanted):
    cli = programs.find_or_skip("valkey").removesuffix("-server") + "-cli"
    weights = [f"{group.node_id()}=0" for group in groups[len(wanted):]]
    return [cli, "--cluster", "rebalance", address(groups[0]), "--cluster-use-empty-primaries",
            "--cluster-use-atomic-slot-migration", *(["--cluster-weight", *weights] if weights else [])]


def slot_counts(node, groups):
    """How many slots this node believes each group to have."""
    view = shards.slot_map(node) or {}
    return [sum(last - first + 1 for first, last in view.get(frozenset(each.address[1] for each in group), []))
            for group in groups]


def await_moving_slots(groups, balancer):
    """Returns the source and target of an open migration that has just moved slots, or None if the balancer ends."""
    seen = {}
    while not balancer.done():
        for number, source in enumerate(groups):
            if all(job["state"] in shards.FINAL_STATES for job in source.jobs()):
                continue
            counts = slot_counts(source.leader(), groups)
            before = seen.setdefault(number, counts)
            gains = [now - earlier for now, earlier in zip(counts, before)]
            if gains[number] < 0 < max(gains):
                return {"source": source, "target": groups[gains.index(max(gains))]}
        time.sleep(0.02)
    return None


def set_pace(groups, percent):
    for group in groups:
        nodes.await_ok(group.leader(), f"CONFIG SET cluster-migration-pace {percent}")


def rebalance(groups, wanted, command, victims, pace):
    """Returns the number of killed leaders. valkey-cli fails when its node dies, so it is repeated. It also fails
    while its former migration goes on, which may take any time as long as slots move. `pace` applies until the last
    kill."""
    kills = 0
    victims = list(victims)
    counts = deadline = None
    set_pace(groups, pace)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        while True:
            balancer, kills_before = pool.submit(run, *command(groups, wanted)), kills
            while victims and (roles := await_moving_slots(groups, balancer)):
                hit = [roles[role] for role in victims.pop(0)]
                for group in hit:
                    group.kill_leader()
                for group in hit:
                    group.leader()
                    group.restart()
                kills += len(hit)
            set_pace(groups, pace if victims else 100)
            status, output = balancer.result()
            if command is hamok_command:
                check(status == 0, f"hamok outlasts the failures:\n{output}")
                break
            # valkey-cli exits with 0 even if a migration was refused.
            if status == 0 and "failed" not in output and kills == kills_before:
                break
            if (now := slot_counts(groups[0].leader(), groups)) != counts:
                counts, deadline = now, time.monotonic() + PATIENCE_SECONDS
            assert time.monotonic() < deadline, output
            assert kills > 0, f"the balancer fails without a fault:\n{output}"
            time.sleep(0.1)
    failed = [job for group in groups for job in shards.await_jobs(group) if job["state"] != "success"]
    expect(failed, [], "migrations that did not succeed")
    return kills


def check_tools(tools, groups):
    """--cluster-search-multiple-owners takes minutes under load. read_data() checks the same, and
    test_shard_commands.py runs that option."""
    status, output = run(f"{tools}-cli", "--cluster", "check", address(groups[1]))
    check(status == 0 and output.count("2 additional replica(s)") == 3 and "All 16384 slots covered" in output
          and "All nodes agree" in output, f"--cluster check:\n{output}")
    status, output = run(f"{tools}-benchmark", "--cluster", "-p", groups[2].leader().address[1], "-q", "-c", 6,
                         "-n", 300, "-t", "set,get,mset")
    check(status == 0 and "Cluster has 3 " in output and output.count("requests per second") == 3
          and "rror" not in output, f"benchmark --cluster:\n{output}")


def remove(groups):
    """Forgets all groups but the first, if the balancer has not done that, and stops them."""
    for group in groups[1:]:
        expect(group.do("DBSIZE"), 0, "keys of a shard without slots")
        check(nodes.equal_states(group), "equal digests in a removed shard")
        if (node_id := group.node_id()) in groups[0].do("CLUSTER", "NODES"):
            expect(groups[0].do("CLUSTER", "FORGET", node_id), "+OK", "CLUSTER FORGET")
        for node in group:
            node.kill()


@pytest.mark.parametrize("is_thorough, uses_valkey", [
    pytest.param(False, False, id="hamok", marks=pytest.mark.full),
    pytest.param(True, False, id="thorough", marks=pytest.mark.long),
    pytest.param(True, True, id="valkey", marks=[pytest.mark.long, pytest.mark.valkey])])
def test_rebalance(is_thorough, uses_valkey):
    """`is_thorough`: more keys, more kills, and the newer Node.js libraries. `uses_valkey`: balance with the valkey-cli
    next to HAMOK_VALKEY instead of hamok."""
    tools = programs.find_or_skip("valkey").removesuffix("-server") if uses_valkey else "redis"
    command = valkey_command if uses_valkey else hamok_command
    victims = VICTIMS + (MORE_VICTIMS if is_thorough else [])
    pace = 15 if is_thorough else 5  # With few keys, only a slow migration lasts until the kills.
    names = ["redis-py", "ioredis", "bullmq", *(["ioredis-6", "redis-6"] if is_thorough else [])]
    packages.install(build.NPM)
    with shards.Shards(build.SERVER, [3, 3, 3]) as groups:
        first = groups[0]
        create_data(first, 150_000 if is_thorough else 5000)
        before = read_data(groups)
        clients = [Client(name, {**LIBRARIES, **MORE_LIBRARIES}[name], first, build.NPM, SHARDS_ARE_REMOVED="yes",
                          PAUSE_MS="50" if is_thorough else "200") for name in names]
        try:
            await_progress(clients, "with one shard")
            growing_kills = rebalance(groups, groups, command, victims, pace)
            await_progress(clients, "with three shards")
            compare_data(before, groups, "with three shards")
            counts = slot_counts(first.leader(), groups)
            check(max(counts) - min(counts) <= 2, f"the slots are spread evenly: {counts}")
            check_tools(tools, groups)

            shrinking_kills = rebalance(groups, [first], command, victims, pace)
            remove(groups)
            await_progress(clients, "with one shard again")
            compare_data(before, [first], "with one shard again")
            print(f"killed {growing_kills} leaders while growing, and {shrinking_kills} while shrinking")
            check(growing_kills > 0 and shrinking_kills > 0, "leaders were killed while slots moved")
            with shards.Client(first) as reader:
                for client in clients:
                    check_data(reader, client, growing_kills + shrinking_kills)
        finally:
            for client in clients:
                client.stop()
        check(nodes.equal_states(first), "equal digests on all nodes")
