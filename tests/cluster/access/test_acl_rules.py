"""How ACL rules for commands are listed under each redis-compatibility, and the users of redis_exporter."""
import random

import pytest

from harness import programs, seeds
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.sentinels import fields
from harness.waits import await_fact
from versions import old_releases

# The rules, and how they are listed after "-@all" under 7.0 and under 8. The last column is from Redis 8.8.
LISTINGS = (
    ("+@set -@geo", "+@set", "+@set -@geo"),
    ("-get", "", "-get"),
    ("+get +get +set +GET", "+get +set", "+set +get"),
    ("+get +getex -get", "+getex", "+getex -get"),
    ("+config|get -config", "", "-config"),
    ("+@read +get -@read", "", "+get -@read"),
    ("+select +select|0", "+select", "+select +select|0"),
    ("+select|0 +select|1 +select|0", "+select|0 +select|1", "+select|1 +select|0"),
    ("+select|0 -@connection +select|1", "+select|1", "+select|0 -@connection +select|1"),
    ("+get -set nocommands +del", "+del", "+del"),
)
# From redis_exporter's README: for a server, and for a Sentinel.
EXPORTER = ("-@all +@connection +memory -readonly +strlen +config|get +xinfo +pfcount -quit +zcard +type +xlen "
            "-readwrite -command +client -wait +scard +llen +hlen +arcount +get +eval +slowlog +cluster|info "
            "+cluster|slots +cluster|nodes -hello -echo +info +latency +scan -reset -auth -asking")
SENTINEL_EXPORTER = ("-@all +@connection -command +client -hello +info -auth +sentinel|masters +sentinel|replicas "
                     "+sentinel|slaves +sentinel|sentinels +sentinel|ckquorum")
NAMES = ("@all @read @write @set @geo @fast @admin @connection get getex set sadd select config config|get config|set "
         "client client|list cluster cluster|info").split()
RULES = [sign + name for name in NAMES for sign in "+-"] + ["+select|0", "+select|1", "+get|a", "+GET", "-@SET"]
PROBES = ("get a", "get b", "set a 1", "sadd a 1", "select 0", "select 1", "config get a", "client list")


def listed(client, name):
    return fields(client.do("ACL", "GETUSER", name))["commands"]


def restart(node):
    node.kill()
    node.start()
    await_fact(lambda: node.ask("SET key value") == b"+OK\r\n", "the node serves again")
    return Connection(node)


def expect_listings(client, when):
    for column, value in ((1, "7.0"), (2, "8")):
        client.do("CONFIG", "SET", "redis-compatibility", value)
        for number, row in enumerate(LISTINGS):
            wanted = f"-@all {row[column]}".strip()
            expect(listed(client, f"u{number}"), wanted, f"{row[0]} under {value}, {when}")
            check(any(line.startswith(f"user u{number} ") and line.endswith(f" {wanted} (resetchannels {wanted})")
                      for line in client.ask("ACL LIST")), f"ACL LIST of {row[0]} under {value}, {when}")


@pytest.mark.smoke
@pytest.mark.cluster(nodes=1)
def test_listings(cluster):
    (node,) = cluster
    client = Connection(node)
    for number, (rules, _, _) in enumerate(LISTINGS):
        for rule in (*rules.split(), f"({rules})"):
            expect(client.do("ACL", "SETUSER", f"u{number}", rule), "+OK", rule)
    expect_listings(client, "at first")
    expect(client.ask("SAVE"), "+OK", "SAVE")
    client = restart(node)
    expect_listings(client, "from a snapshot")
    expect(client.do("ACL", "SETUSER", "long", "+get", *(f"+get|{i:0100}" for i in range(400))), "+OK", "many rules")
    check(len(listed(client, "long")) < 17000, "rules without effect take limited space")
    expect(client.ask("ACL DRYRUN long PING") == "+OK", False, "and allow nothing")


@pytest.mark.cluster(nodes=1, arguments=["--redis-compatibility", "8"])
def test_exporter(cluster):
    (node,) = cluster
    client = Connection(node)
    for rules in (EXPORTER, SENTINEL_EXPORTER):
        expect(client.do("ACL", "SETUSER", "exporter", "reset", "on", ">secret", *rules.split()), "+OK", rules)
        expect(listed(client, "exporter"), rules, "the exporter's rules")
        expect(client.ask("ACL DRYRUN exporter INFO"), "+OK", "INFO")
        check(client.ask("ACL DRYRUN exporter FAILOVER") != "+OK", "FAILOVER")
    for rule in ("+sentinel|typo", "-sentinel|failover"):
        check("Unknown command" in client.do("ACL", "SETUSER", "exporter", rule), f"{rule} is refused")


@old_releases.MAY_COMPILE
def test_upgrade():
    arguments = ["--redis-compatibility", "8", "--user", "u", "+@set", "-@geo"]
    with old_releases.cluster(13, 1, arguments) as (node,):
        expect(listed(Connection(node), "u"), "-@all +@set", "below level 14")
        old_releases.upgrade(node)
        client = restart(node)
        check("users take precedence" not in node.log(), "the configuration still matches the cluster's users")
        expect(client.ask("ACL SETUSER u -get +sentinel|masters"), "+OK", "after the upgrade")
        expect(listed(client, "u"), "-@all +@set -get +sentinel|masters", "after the upgrade")
        restart(node)
        await_fact(lambda: "users take precedence" in node.log(), "and now it differs")


@programs.with_reference("redis_8")
@pytest.mark.cluster(nodes=1, arguments=["--redis-compatibility", "8"])
def test_compare_random_rules(cluster, reference):
    (node,) = cluster
    with RedisServer(program=reference) as redis:
        own, other = Connection(node), Connection(redis)
        for seed in seeds.for_seconds(20):
            chance = random.Random(seed)
            rules = ["reset", "~*", *chance.choices(RULES, k=chance.randint(1, 12))]
            cut = chance.randrange(len(rules))
            for client in (own, other):
                client.do("ACL", "SETUSER", "u", *rules[:cut])
                client.do("ACL", "SETUSER", "u", *rules[cut:])
            expect(listed(own, "u"), listed(other, "u"), f"HAMOK_SEED={seed}: {rules}")
            own.do("ACL", "SETUSER", "copy", "reset", "~*", *listed(own, "u").split())
            verdicts = [[client.ask(f"ACL DRYRUN {user} {probe}") == "+OK" for probe in PROBES]
                        for client, user in ((own, "u"), (own, "copy"), (other, "u"))]
            check(verdicts[0] == verdicts[1] == verdicts[2], f"HAMOK_SEED={seed}: {rules} allow {verdicts}")
