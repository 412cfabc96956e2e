"""On the standalone port of two shards, each command without keys does what the `scope` of its row says.

With HAMOK_WRITE=yes, test_reference_page updates the lists in docs/reference/standalone-port.md."""
import collections
import os
import pathlib
import re
import textwrap

import pytest

from harness import build, shards
from harness.checks import check, expect
from harness.connection import Connection

PAGE = pathlib.Path(__file__).resolve().parents[3] / "docs/reference/standalone-port.md"
TITLES = {"all": "All shards", "shard": "The node's shard", "refused": "Refused"}
THERE = shards.tag_in(16000, 16383)
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
SHA = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"  # of "return 1"

# Steps of (node, command, part of the reply). Node 0 is on the first shard, node 1 on the second.
ALL_SHARDS = {
    "dbsize keys scan randomkey": [(1, f"SET {THERE} 1", "OK"), (0, "DBSIZE", "1"), (0, "KEYS *", THERE),
                                   (0, "RANDOMKEY", THERE), (0, "SCAN 0 COUNT 100000", "")],
    "flushdb flushall": [(1, f"SET {THERE} 1", "OK"), (0, "FLUSHDB", "OK"), (1, f"EXISTS {THERE}", "0"),
                         (1, f"SET {THERE} 1", "OK"), (0, "FLUSHALL", "OK"), (1, f"EXISTS {THERE}", "0")],
    "swapdb": [(0, "SELECT 2", "OK"), (0, "SET a swapped", "OK"), (1, "SELECT 1", "OK"), (1, "SWAPDB 1 2", "OK"),
               (1, "GET a", "swapped")],
    "acl|setuser acl|users acl|list acl|getuser acl|dryrun acl|deluser": [
        (1, "ACL SETUSER ann on +ping", "OK"), (0, "ACL USERS", "ann"), (0, "ACL LIST", "user ann"),
        (0, "ACL GETUSER ann", "+ping"), (0, "ACL DRYRUN ann ping", "OK"), (0, "ACL DELUSER ann", "1"),
        (1, "ACL GETUSER ann", "None")],
    "acl|load": [(1, "ACL SETUSER bob on", "OK"), (1, "ACL SAVE", "OK"), (0, "ACL DELUSER bob", "1"),
                 (1, "ACL LOAD", "OK"), (0, "ACL USERS", "bob")],
    "config|set config|get raft|set": [
        (1, "CONFIG SET maxmemory-policy volatile-ttl", "OK"), (0, "CONFIG GET maxmemory-policy", "volatile-ttl"),
        (0, "RAFT SET hash-max-listpack-entries 77", "OK"), (1, "CONFIG GET hash-max-listpack-entries", "77")],
    "function|load function|list function|dump function|delete function|flush": [
        (1, ["FUNCTION", "LOAD", LIBRARY], "lib"), (0, "FUNCTION LIST", "one"), (0, "FUNCTION DUMP", "lib"),
        (0, "FUNCTION DELETE lib", "OK"), (1, "FUNCTION LIST", "[]"), (1, ["FUNCTION", "LOAD", LIBRARY], "lib"),
        (0, "FUNCTION FLUSH", "OK"), (1, "FUNCTION LIST", "[]")],
    "script|load script|exists script|show script|flush": [
        (1, ["SCRIPT", "LOAD", "return 1"], SHA), (0, f"SCRIPT EXISTS {SHA}", "[1]"),
        (0, f"SCRIPT SHOW {SHA}", "return 1"), (0, "SCRIPT FLUSH", "OK"), (1, f"SCRIPT EXISTS {SHA}", "[0]")],
    "subscribe pubsub|channels pubsub|numsub": [
        (1, "SUBSCRIBE news", "news"), (0, "PUBSUB CHANNELS", "news"), (0, "PUBSUB NUMSUB news", "['news', 1]")],
    "psubscribe pubsub|numpat publish": [
        (1, "PSUBSCRIBE p*", "p*"), (0, "PUBSUB NUMPAT", "1"), (0, "PUBLISH post hello", ""), (1, None, "hello")],
    "pubsub|shardchannels pubsub|shardnumsub": [
        (1, f"SSUBSCRIBE {THERE}", THERE), (0, "PUBSUB SHARDCHANNELS", THERE),
        (0, f"PUBSUB SHARDNUMSUB {THERE}", f"['{THERE}', 1]")],
    "wait waitaof": [(0, f"SET {THERE} 1", "OK"), (0, "WAIT 0 0", "0"), (0, "WAITAOF 0 0 0", ", 0]")],
    "ft._list": [(0, "FT._LIST", "[]")],
}
# These need more than two connections. The paths are relative to tests/cluster.
TESTED_ELSEWHERE = {
    "function|restore": "shards/test_shard_catalog.py",
    "client|tracking": "gateway/test_gateway_listeners.py",
    "cluster|backup": "cluster_mode/test_cluster_backup.py",
    "cluster|drain": "shards/test_shard_balancing.py",
    "cluster|rebalance": "shards/test_shard_balancing.py",
    "cluster|unify": "shards/test_shard_catalog.py",
    "cluster|forget": "shards/test_shard_commands.py",
    "cluster|meet": "shards/test_shard_links.py",
}
# Valid arguments, for those that need any.
ARGUMENTS = {
    "cluster|count-failure-reports": "0" * 40, "cluster|countkeysinslot": "0", "cluster|getkeysinslot": "0 1",
    "cluster|keyslot": "a", "cluster|replicas": "0" * 40, "cluster|slaves": "0" * 40, "psync": "? -1",
    "replicaof": "127.0.0.1 1", "slaveof": "127.0.0.1 1", "raft|feed": "CREATE f", "ft.config": "SET TIMEOUT 100",
    "create": "i SCHEMA t TEXT", "alter": "i SCHEMA ADD u TEXT", "drop": "i", "aliasadd": "a i", "aliasupdate": "a i",
    "aliasdel": "a", "ft.aggregate": "i *", "ft.search": "i *", "ft.info": "i", "ft.tagvals": "i t",
    "ft.cursor": "READ i 1", "ft.explain": "i *", "ft.explaincli": "i *", "ft.profile": "i SEARCH QUERY *",
    "ft.get": "i k", "ft.mget": "i k", "ft.del": "i k", "ft.hybrid": "i SEARCH * VSIM @v $v",
    "synupdate": "i g t", "ft.syndump": "i", "ts.queryindex": "a=b", "ts.mget": "FILTER a=b",
    "ts.mrange": "- + FILTER a=b", "ts.mrevrange": "- + FILTER a=b", "raft|restore": "BEGIN 1",
}


@pytest.fixture(scope="module")
def groups(tmp_path_factory):
    users = tmp_path_factory.mktemp("scopes") / "users.acl"
    users.touch()
    arguments = ["--enable-debug-command", "local", "--aclfile", str(users)]
    with shards.Shards(build.SERVER, [1, 1], arguments, spread=True, standalone=True) as both:
        yield both


@pytest.fixture(scope="module")
def scopes(groups):
    """{scope: [name, ...]}"""
    reply, names = groups[0][0].do("DEBUG", "SCOPES"), collections.defaultdict(list)
    for name, scope in sorted(zip(reply[::2], reply[1::2])):
        names[scope].append(name)
    return names


@pytest.mark.smoke
def test_each_command_for_all_shards_has_a_test(scopes):
    expect(sorted([*" ".join(ALL_SHARDS).split(), *TESTED_ELSEWHERE]), scopes["all"], "the tested commands")
    for name, path in TESTED_ELSEWHERE.items():
        text = (pathlib.Path(__file__).parents[1] / path).read_text()
        check(re.search(name.upper().replace("|", r"\W+"), text), f"{path} sends {name}")


@pytest.mark.parametrize("names", ALL_SHARDS)
def test_all_shards(groups, names):
    with Connection(groups[0][0].standalone) as first, Connection(groups[1][0].standalone) as second:
        expect(first.ask("FLUSHALL"), "+OK", "FLUSHALL")
        for node, command, wanted in ALL_SHARDS[names]:
            client = (first, second)[node]
            words = command.split() if isinstance(command, str) else command
            reply = str(client.read() if words is None else client.do(*words))
            check(wanted in reply and not reply.startswith("-"), f"{command}: {reply}")


def test_refused(groups, scopes):
    for name in scopes["refused"]:
        if name.endswith(("ifx", "._temporary")):  # "If it exists": no index can, so there is nothing to do.
            continue
        arguments = ARGUMENTS.get(name) or next((text for word, text in ARGUMENTS.items() if word in name), "")
        with Connection(groups[0][0].standalone) as client:
            reply = client.ask(f"{name.replace('|', ' ')} {arguments}")
        check(shards.is_error(reply) and not re.search("wrong number|syntax|unknown", reply), f"{name}: {reply}")


def render(names):
    """Subcommands follow their container, as in "ACL LIST, USERS; DBSIZE"."""
    containers = collections.defaultdict(list)
    for name in names:
        container, _, subcommand = name.upper().partition("|")
        if subcommand != "HELP" and not re.match(r"_FT|FT\._(?!LIST)", container):
            containers[container].append(subcommand)
    return "; ".join(f"{name} {', '.join(subcommands)}".strip() for name, subcommands in containers.items())


def test_reference_page(scopes):
    lists = "".join(textwrap.fill(f"* **{title}:** {render(scopes[scope])}.", 120, subsequent_indent="  ",
                                  break_on_hyphens=False) + "\n" for scope, title in TITLES.items())
    wanted = re.sub(r"(?s)(?<=<!-- SCOPES -->\n).*(?=<!-- END -->)", lists, PAGE.read_text())
    if os.environ.get("HAMOK_WRITE") == "yes":
        PAGE.write_text(wanted)
    check(lists in PAGE.read_text(), f"{PAGE.name} is current; otherwise run this test with HAMOK_WRITE=yes")


def test_hotkeys_counts_the_keys_of_all_shards(groups):
    with Connection(groups[0][0].standalone) as client:
        expect(client.ask("HOTKEYS START METRICS 1 NET SLOTS 1 1"),
               "-ERR SLOTS parameter cannot be used in non-cluster mode", "SLOTS")
        lines = ("HOTKEYS START METRICS 1 NET", "SET a 1", "SET b 12", "HOTKEYS STOP")
        expect([client.ask(line) for line in lines], ["+OK"] * 4, "a write for each shard")
        found = client.ask("HOTKEYS GET")[0]
        expect([found[5], found[-1]], [[[0, 16383]], ["b", 33, "a", 32]], "the slots and the bytes")
        expect(client.ask("HOTKEYS RESET"), "+OK", "RESET")
