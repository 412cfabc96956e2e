"""TIME, MEMORY USAGE, OBJECT and INFO in scripts, on three nodes: what a script stores of them is
equal on all nodes, also on one that loaded a snapshot or replayed its log."""
import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

LIMITER = "local t=redis.call('time') redis.call('zadd',KEYS[1],t[1],t[1]..t[2])"
CALL = "return redis.call(unpack(ARGV))"
# The write keeps it from being tried as a read.
STORE = "local r = redis.call(unpack(ARGV)) redis.call('set', 'stored', r) return r"
IN_WRITER = "ERR OBJECT IDLETIME and OBJECT FREQ are not allowed in a script that writes"


def fields(text):
    return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)


def try_time(members):
    clients = [Connection(members[number % 3]) for number in range(20)]
    for client in clients:
        for _ in range(15):
            client.send("EVAL", LIMITER, 1, "many")
    for client in clients:
        for _ in range(15):
            client.read()
    expect(clients[0].ask("ZCARD many"), 300, "a limiter with 20 clients")

    client = Connection(nodes.leader(members))
    client.ask("MULTI")
    for _ in range(300):
        client.do("EVAL", LIMITER, 1, "multi")
    client.ask("EXEC")
    expect(client.ask("ZCARD multi"), 300, "a limiter in a transaction")

    times = [tuple(map(int, client.do("EVAL", CALL, 0, "TIME"))) for _ in range(20)]
    for _ in range(300):
        client.send("EVAL", CALL, 0, "TIME")
    times += [tuple(map(int, client.read())) for _ in range(300)]
    check(times == sorted(set(times)), "a script that writes nothing sees increasing times too")
    check(tuple(map(int, client.do("EVAL_RO", CALL, 0, "TIME"))) >= times[-1], "a read is no earlier")
    first, second = client.do("EVAL", "return {redis.call('time'), redis.call('time')}", 0)
    expect(first, second, "time stands still within a run")


def fill(client):
    client.do("SET", "string", "x" * 10000)
    client.do("RPUSH", "list", *(f"job:{number:096}" for number in range(1000)))
    client.do("LTRIM", "list", 100, -1)
    client.do("HSET", "hash", *range(2000))
    client.do("MSET", *(word for number in range(3000) for word in (f"key:{number}", "v" * 1000)))
    client.ask("SELECT 3")
    client.ask("SET expiring 1 EX 100000")
    client.ask("SELECT 0")


def try_logged(client):
    for key in ("string", "list", "hash"):
        logged, real = client.do("EVAL", STORE, 0, "MEMORY", "USAGE", key), client.ask(f"MEMORY USAGE {key}")
        check(isinstance(logged, int) and real / 2 < logged < real * 2, f"{key}: {logged}, really {real}")
    check(IN_WRITER in client.do("EVAL", STORE, 0, "OBJECT", "IDLETIME", "list"), "an error")
    client.ask("CONFIG SET maxmemory-policy allkeys-lfu")
    check(IN_WRITER in client.do("EVAL", STORE, 0, "OBJECT", "FREQ", "list"), "an error")
    info = fields(client.do("EVAL", STORE, 0, "INFO"))
    for name, value in (("redis_version", "8.6.0"), ("role", "master"), ("loading", "0"),
                        ("maxmemory_policy", "allkeys-lfu")):
        expect(info.get(name), value, name)
    expect(sorted(info), ["arch_bits", "cluster_enabled", "db0", "db3", "loading", "maxmemory_policy", "redis_mode",
                          "redis_version", "role", "server_name"], "the fields that all nodes know")
    client.ask("CONFIG SET maxmemory 1gb")
    expect(fields(client.do("EVAL", STORE, 0, "INFO", "memory")).get("maxmemory"), str(1 << 30), "maxmemory")
    expect(info["db0"], f"keys={client.ask('DBSIZE')},expires=0,avg_ttl=0,subexpiry=0", "db0")
    check(info["db3"].startswith("keys=1,expires=1,avg_ttl=9"), info["db3"])
    expect(client.do("EVAL", STORE, 0, "INFO", "CLUSTER", "none"), "# Cluster\r\ncluster_enabled:0\r\n",
           "one section")
    client.ask("CONFIG SET maxmemory-policy noeviction")
    client.do("EVAL", "for i = 0, 2999, 3 do redis.call('del', 'key:' .. i) end "
              "redis.call('set', 'stored', redis.call('info'))", 0)
    check("db0:" in client.ask("GET stored"), "INFO after deletions in the same run")


def try_reads(node):
    client = Connection(node)
    expect(client.do("EVAL_RO", CALL, 0, "MEMORY", "USAGE", "list"), client.ask("MEMORY USAGE list"),
           "MEMORY USAGE in a read")
    expect(client.do("EVAL_RO", CALL, 0, "OBJECT", "HELP"), client.ask("OBJECT HELP"), "OBJECT HELP")
    # After a restart INFO compiles the libraries, which it must not do under a running script.
    info = fields(client.do("EVAL_RO", CALL, 0, "INFO"))
    expect(info.get("tcp_port"), str(node.address[1]), "INFO in a read describes the node")
    for command in ("EVAL", "EVAL_RO"):
        info = fields(client.do(command, f"return redis.call('INFO') -- new for {command}", 0))
        expect(info.get("tcp_port"), str(node.address[1]), f"in the first run of {command}")
    expect(fields(client.ask("FCALL_RO info 0")).get("tcp_port"), str(node.address[1]), "in a function")


def restart(node):
    node.kill()
    node.start()
    await_fact(lambda: node.ask("EXISTS list") == b":1\r\n", "the node serves again")


@pytest.mark.smoke
def test_values_are_equal():
    with nodes.Cluster(build.SERVER, 3) as members:
        try_time(members)
        client, follower = Connection(nodes.leader(members)), nodes.follower(members)
        fill(client)
        client.do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function{function_name='info', "
                  "callback=function() return redis.call('info') end, flags={'no-writes'}}")
        check(nodes.equal_states(members), "equal states")
        expect(Connection(follower).ask("SAVE"), "+OK", "a snapshot")
        restart(follower)
        try_reads(follower)
        client = Connection(nodes.leader(members))
        try_logged(client)
        client.do("EVAL", LIMITER, 1, "many")
        check(nodes.equal_states(members), "equal states, one of them from a snapshot")
        restart(follower)
        check(nodes.equal_states(members), "equal states after a replay")
        client = Connection(nodes.leader(members))
        client.ask("ACL SETUSER app on nopass ~* +@all -info")
        client.ask("AUTH app x")
        check("no permissions to run" in client.do("EVAL", CALL, 0, "INFO"), "permissions apply")


def test_older_log_keeps_its_constants():
    with nodes.Cluster(build.SERVER, 1, ["--raft-peer-protocol", "24"]) as (node,), Connection(node) as client:
        await_fact(lambda: "peer protocol version 24: its features are enabled" in node.log(), "the level is raised")
        client.ask("SET list 1")
        expect(client.do("EVAL", STORE, 0, "OBJECT", "IDLETIME", "list"), 0, "IDLETIME")
        expect(client.do("EVAL", STORE, 0, "INFO", "server", "clients", "memory", "replication").split("arch_bits")[1],
               ":64\r\nuptime_in_seconds:0\r\nuptime_in_days:0\r\n\r\n# Clients\r\nconnected_clients:1\r\n"
               "blocked_clients:0\r\n\r\n# Memory\r\n"
               + "".join(f"used_memory{kind}:1048930\r\nused_memory{kind}_human:1.00M\r\n"
                         for kind in ("", "_rss", "_peak"))
               + "maxmemory:0\r\nmaxmemory_human:0B\r\nmaxmemory_policy:noeviction\r\n"
               "mem_fragmentation_ratio:1.00\r\n\r\n# Replication\r\nrole:master\r\nconnected_slaves:0\r\n", "INFO")


@pytest.mark.no_sanitizers
def test_info_in_a_read_on_another_shard():
    """That shard has no connection of the client for the node's INFO to describe."""
    with (shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as groups,
          Connection(groups[0][0].standalone) as client):
        key = shards.tag_in(*shards.even_ranges(2)[1])
        sha = client.do("SCRIPT", "LOAD", CALL)
        expect(fields(client.do("EVALSHA_RO", sha, 1, key, "INFO", "replication")), {"role": "master"}, "INFO")
