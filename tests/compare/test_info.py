"""Every INFO field of a reference server is in Hamok's INFO, in the same section and form, and with the same value
after the same commands. docs/reference/info.md lists those that are omitted."""
import os
import re

import pytest

from harness import build, nodes, programs
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact, poll

with_references = programs.with_reference("debian", "redis_8", "valkey")

SETTINGS = ["appendonly yes", "maxmemory 1gb", "maxmemory-policy allkeys-lru", "maxclients 500", "hz 20",
            "repl-backlog-size 32mb", "replica-priority 7"]
# Patterns of the fields that only need the same form, and the reason.
OTHER_VALUES = {
    r"redis_(version|git_sha1|git_dirty|build_id)|gcc_version|monotonic_clock|mem_allocator": "another build",
    r"server_name|module": "another server, with other modules",
    r"process_id|run_id|tcp_port|executable|config_file|master_(port|replid)": "another process",
    r".*_time|.*_sec|.*_usec|.*_seconds(_ago)?|lru_clock|used_cpu_.*|instantaneous_.*|eventloop_cycles": "timing",
    r"(used_memory|allocator|mem|rss_overhead|total_system_memory|client_recent_max)(_.*)?|.*_cow_size": "memory use",
    r"total_(net_\w+_bytes|reads_processed|writes_processed)": "they include INFO's own requests and replies",
    r"total_commands_processed|total_forks": "Redis counts its replica's commands, and forks for each save",
    r"aof_(current_size|base_size|buffer_length|pending_bio_fsync)": "they describe the Raft log and its snapshot",
    r"rdb_saves|aof_rewrites": "every snapshot is both a save and a rewrite",
    r"rdb_changes_since_last_save": "each write counts as one change, and an expiry as none",
    r"\w+_repl_offset|repl_backlog_(active|first_byte_offset|histlen)": "members replicate by the Raft log",
    r"connected_slaves": "three nodes have two followers",
    r"slave_read_only": "every node accepts writes",
    r"expired_stale_perc": "Redis shows a moving average",
}
if build.is_sanitized():
    OTHER_VALUES[r"active_defrag_\w+"] = "this build moves all blocks twice a second, to find stale pointers"
# Lines whose names depend on the commands that ran. test_command_statistics compares them.
PER_COMMAND = re.compile(r"(cmdstat|latency_percentiles_usec)_.*")


def info(client):
    """{name: (section, value)}"""
    fields, section = {}, None
    for line in filter(None, client.ask("INFO everything").split("\r\n")):
        if line.startswith("#"):
            section = line
        else:
            name, value = line.split(":", 1)
            fields[name] = section, value
    return fields


def omitted_fields():
    """A pattern. In the manual, … stands for any part of a name."""
    with open(os.path.join(build.ROOT, "docs", "reference", "info.md"), encoding="utf-8") as file:
        rows = re.findall(r"^\| (`.*?) \|", file.read().split("### Omitted fields")[1], re.M)
    return re.compile("|".join(name.replace("…", ".*") for name in re.findall(r"`(.*?)`", " ".join(rows))))


def form(value):
    for pattern in (r"-?\d{1,20}", r"-?\d+\.\d+", r"\d+\.\d+%", r"\d+B|\d+\.\d\d[KMGT]", r"[0-9a-f]{40}"):
        if re.fullmatch(pattern, value):
            return pattern
    return "text"


def parts(value):
    """Of a line such as db0, without the values that vary and the parts that Redis 7.0 lacks."""
    value = re.sub(r",(subexpiry|keys_with_volatile_items|type|io-thread)=\w+", "", value)
    return re.sub(r"\b(avg_ttl|port|offset|lag)=\d+", r"\1", value)


def difference(name, theirs, ours):
    if ours is None:
        return f"{name} is missing"
    if theirs[0] != ours[0]:
        return f"{name} is in {ours[0]}, not in {theirs[0]}"
    if any(re.fullmatch(pattern, name) for pattern in OTHER_VALUES):
        wrong = form(theirs[1]) != form(ours[1]) and name not in ("redis_git_sha1", "redis_build_id")
    elif "=" in theirs[1]:
        wrong = parts(theirs[1]) != parts(ours[1])
    else:
        wrong = theirs[1] != ours[1]
    return f"{name} is {ours[1]}, not {theirs[1]}" if wrong else None


def differences(redis, hamok):
    theirs, ours, omitted = info(redis), info(hamok), omitted_fields()
    check(len(theirs) > 150, f"the reference has {len(theirs)} fields")
    found = [f"{name} is shown, but listed as omitted" for name in ours if omitted.fullmatch(name) and name in theirs]
    found += [difference(name, value, ours.get(name)) for name, value in theirs.items()
              if not omitted.fullmatch(name) and not PER_COMMAND.fullmatch(name)]
    return list(filter(None, found))


def expect_same_fields(redis, hamok):
    """Some fields follow their cause by a moment."""
    poll(lambda: not differences(redis, hamok))
    check(not (found := differences(redis, hamok)), "\n".join(found))


def work(server):
    """Moves the counters. Returns the connections, which must stay open."""
    client = Connection(server)
    client.ask("CONFIG RESETSTAT")
    others = [Connection(server) for _ in range(5)]
    for line in ("SET a 1", "SET b 2 EX 100000", "GET a", "GET missing", "LPUSH a x", "NOSUCH", "GET", "SET c 3 PX 1",
                 "AUTH nobody wrong", "SAVE", "EVAL return(1) 0", "SELECT 2", "HSET h f v", "SELECT 0"):
        client.ask(line)
    client.do("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 1 end)")
    for other, lines in zip(others, (["SUBSCRIBE one"], ["PSUBSCRIBE two*"], ["WATCH a b"],
                                     ["CLIENT TRACKING on", "GET a"])):
        for line in lines:
            other.ask(line)
    others[-1].send("BLPOP", "empty", 0)
    return client, others


def hamok_cluster(count):
    return nodes.Cluster(build.SERVER, count, ["--bind", "127.0.0.1", *(f"--{line}" for line in SETTINGS)])


@with_references
@pytest.mark.smoke
def test_one_node(reference):
    with hamok_cluster(1) as (node,), nodes.RedisServer(*SETTINGS, program=reference) as server:
        (redis, _), (hamok, _) = kept = work(server), work(node)
        expect_same_fields(redis, hamok)
        del kept


@with_references
def test_leader_and_follower(reference):
    with hamok_cluster(3) as members, \
            nodes.RedisServer(*SETTINGS, "repl-diskless-sync-delay 0", program=reference) as primary, \
            nodes.RedisServer(*SETTINGS, "replicaof %s %d" % primary.address, program=reference) as replica:
        nodes.avoid_elections(members)
        leader, follower = members.leader(), members.follower()
        with Connection(replica) as client:
            await_fact(lambda: client.info("master_link_status") == "up", "the replica is attached")
        with Connection(follower) as like_the_primary:  # which Redis counts as a client
            like_the_primary.ask("PING")
            followers = Connection(replica), Connection(follower)
            for client in followers:
                client.ask("CONFIG RESETSTAT")
            expect_same_fields(*followers)
        (redis, _), (hamok, _) = kept = work(primary), work(leader)
        expect_same_fields(redis, hamok)
        del kept


@with_references
def test_command_statistics(reference):
    def counts(client):
        fields = info(client)
        return {name: re.findall(r"\w*calls=\d+|p[\d.]+=", value) for name, (_, value) in fields.items()
                if PER_COMMAND.fullmatch(name) and not name.endswith(("_info", "_blpop"))}
    with hamok_cluster(1) as (node,), nodes.RedisServer(*SETTINGS, program=reference) as server:
        (redis, _), (hamok, _) = work(server), work(node)
        theirs, ours = counts(redis), counts(hamok)
    expect({name: (ours.get(name), value) for name, value in theirs.items() if ours.get(name) != value}, {}, "counts")


def numbers(client, *names):
    return [float(value) for value in client.info_fields(*names)]


def test_fields_of_the_log():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        names = "aof_current_size", "aof_base_size", "aof_rewrites", "aof_last_rewrite_time_sec"
        size, *rest = numbers(client, *names)
        expect(rest, [0, 0, -1], "before the first snapshot")
        client.do("SET", "a", os.urandom(50000))
        check(50000 < numbers(client, *names)[0] - size < 60000, "a write adds its size")
        client.ask("SET b 1")
        client.ask("BGREWRITEAOF")
        await_fact(lambda: numbers(client, "aof_rewrites", "aof_rewrite_in_progress") == [1, 0], "the rewrite ends")
        size, base, _, seconds = numbers(client, *names)
        check(50000 < base <= size < 60000 and seconds >= 0, f"the snapshot is the base: {base}, {size}, {seconds}")
        client.ask("SET c 1")
        node.kill()
        node.start()
        nodes.wait_until_served([node])
        expect(Connection(node).info("rdb_last_load_keys_loaded"), "2", "the keys of the snapshot")


def test_fields_of_expiry_and_eviction():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        fill = "for i = 1, 20000 do redis.call('set', i, 1, 'px', i % 4 == 0 and 1e9 or 1) end"
        for words in (["MULTI"], ["EVAL", fill, 0], ["CLIENT", "PAUSE", 600000, "WRITE"], ["EXEC"]):
            client.do(*words)
        await_fact(lambda: 60 < numbers(client, "expired_stale_perc")[0] < 90, "three of four keys are overdue")
        client.ask("CLIENT UNPAUSE")
        await_fact(lambda: numbers(client, "expired_keys", "expired_stale_perc") == [15000, 0], "they are removed")
        check(numbers(client, "expired_time_cap_reached_count")[0] > 0, "that takes several entries")
        clock = client.info("lru_clock")
        await_fact(lambda: client.ask("SET a 1") and client.info("lru_clock") != clock, "the LRU clock advances")
        for number in range(510):
            client.do("EVAL", f"return redis.call('set', 'a', {number})", 0)
        expect(sum(numbers(client, "evicted_scripts", "number_of_cached_scripts")), 511, "each script is counted")
        check(numbers(client, "evicted_scripts")[0] > 0, "some are evicted")


def test_maxmemory_right_after_a_transaction():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        lines = "MULTI", "CONFIG SET maxmemory 500mb", "EXEC", "INFO memory"
        client.socket.sendall(b"".join(request(*line.split()) for line in lines))
        check(f"maxmemory:{500 << 20}\r\n" in [client.read() for _ in lines][-1], "INFO shows the new limit")


def test_fields_of_a_lost_leader(cluster):
    follower = cluster.follower()
    client = Connection(follower)
    for node in cluster:
        if node is not follower:
            node.kill()
    await_fact(lambda: client.info_fields("master_link_status", "master_last_io_seconds_ago",
                                          "master_link_down_since_seconds") in
               (["down", "-1", str(seconds)] for seconds in range(1, 100)), "the link has been down for a second")


def test_bytes_from_a_source():
    with nodes.Cluster(build.SERVER, 1) as (node,), nodes.RedisServer("repl-diskless-sync-delay 0") as source:
        client, redis = Connection(node), Connection(source)
        expect(client.do("REPLICAOF", *source.address), "+OK", "REPLICAOF")
        await_fact(lambda: client.info("source_state") == "streaming", "the node follows")
        redis.do("SET", "a", "x" * 50000)
        await_fact(lambda: 50000 < numbers(client, "total_net_repl_input_bytes")[0] < 60000, "the bytes are counted")
        await_fact(lambda: redis.ask("SET a 1") and numbers(client, "instantaneous_input_repl_kbps")[0] > 0, "a rate")
