"""Compares the replies of a Sentinel port with those of a real Sentinel, in RESP2 and RESP3.

Addresses, ids and times differ, so numbers in strings are masked. Types, field names and order must be equal."""
import contextlib
import re
import subprocess

import pytest

from harness import build, nodes, programs, scope
from harness.checks import expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import Process
from harness.sentinels import NAME, Cluster, ask
from harness.waits import wait_until

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]

LINES = [line.replace("$", NAME) for line in (
    "PING", "PING text", "PING a b", "ROLE", "ROLE a", "HELLO 4", "HELLO x", "HELLO 2 other", "HELLO 2 AUTH a b",
    "AUTH a", "AUTH a b", "AUTH default b", "AUTH a b c", "GET key", "SELECT 0", "INFO nothing",
    "CLIENT", "CLIENT other", "CLIENT ID", "CLIENT GETNAME", "CLIENT SETNAME a", "CLIENT GETNAME", "CLIENT SETNAME é",
    *(f"CLIENT {rest}" for rest in (
        "TRACKING ON OPTIN", "CACHING YES", "TRACKINGINFO", "GETREDIR", "CACHING NO", "CACHING x",
        "TRACKING ON OPTOUT", "TRACKING OFF", "CACHING YES", "TRACKING x", "TRACKING ON x", "TRACKING ON PREFIX a",
        "TRACKING ON REDIRECT 9999", "TRACKING ON REDIRECT x", "TRACKING ON BCAST PREFIX a PREFIX ab",
        "TRACKING ON BCAST PREFIX b PREFIX a NOLOOP", "TRACKING ON BCAST PREFIX a", "TRACKING ON BCAST",
        "TRACKINGINFO", "TRACKING OFF", "GETREDIR", "NO-EVICT on", "NO-EVICT x", "REPLY ON", "REPLY x",
        "LIST TYPE master", "LIST TYPE x", "LIST ID 9999", "LIST x", "KILL 192.0.2.1:1", "KILL ID 9999", "KILL ID 0",
        "KILL TYPE x", "KILL TYPE master", "KILL x y", "KILL SKIPME x", "KILL LADDR 192.0.2.1:1 SKIPME no",
        "UNBLOCK 9999", "UNBLOCK x", "UNBLOCK 1 x", "PAUSE x", "PAUSE -1", "PAUSE 1 x", "PAUSE 1 WRITE", "PAUSE 1",
        "UNPAUSE")),
    *(f"COMMAND {rest}" for rest in (
        "GETKEYS PING a", "GETKEYS x a", "GETKEYSANDFLAGS PING a", "LIST FILTERBY PATTERN pi*",
        "LIST FILTERBY MODULE a", "LIST x")),
    "SENTINEL", "SENTINEL other", "SENTINEL MASTERS", "SENTINEL MASTERS a", "SENTINEL MYID", "SENTINEL PENDING-SCRIPTS",
    "SENTINEL RESET other", "SENTINEL FAILOVER", "SENTINEL FAILOVER other",
    *(f"SENTINEL {subcommand}{argument}" for argument in (" $", " other", "")
      for subcommand in ("MASTER", "REPLICAS", "SLAVES", "SENTINELS", "CKQUORUM", "GET-MASTER-ADDR-BY-NAME")),
    "UNSUBSCRIBE", "PUNSUBSCRIBE a", "SUBSCRIBE +sdown", "SUBSCRIBE +sdown", "PSUBSCRIBE x*", "PING", "PING text",
    "ROLE", "SENTINEL MYID", "UNSUBSCRIBE", "PUNSUBSCRIBE", "ROLE")]
NEWER_LINES = ["CLIENT SETINFO lib-name a", "CLIENT SETINFO other a", "CLIENT SETINFO lib-ver é"]
VALKEY_LINES = ["SENTINEL PRIMARIES", f"SENTINEL PRIMARY {NAME}", f"SENTINEL GET-PRIMARY-ADDR-BY-NAME {NAME}"]


def read_masked(file):
    line = file.readline().decode().rstrip("\r\n")
    kind, rest = line[0], line[1:]
    if kind in "*%>~" and rest != "-1":
        return [kind, *(read_masked(file) for _ in range(int(rest) * (2 if kind == "%" else 1)))]
    if kind in "$=" and rest != "-1":
        return kind + re.sub(r"[0-9a-f]{40}|\d+", "N", file.read(int(rest) + 2)[:-2].decode())
    return line


def exchange(connection, line):
    connection.send(*line.split())
    reply = read_masked(connection.file)
    return reply[0] if line == "CLIENT ID" else reply


@contextlib.contextmanager
def real_sentinels(program):
    """Two Sentinels that know each other, a master and its replica. Yields the address of one."""
    with contextlib.ExitStack() as stack:
        master = stack.enter_context(RedisServer("repl-diskless-sync-delay 0", program=program))
        replica = stack.enter_context(RedisServer(f"replicaof 127.0.0.1 {master.address[1]}", program=program))
        wait_until(lambda: "master_link_status:up" in ask(replica, "INFO"), "the replica is in sync")
        directory = scope.directory()
        for _ in range(2):
            address = ("127.0.0.1", nodes.free_port([]))
            path = f"{directory}/{address[1]}.conf"
            with open(path, "w", encoding="ascii") as file:
                file.write(f"bind 127.0.0.1\nport {address[1]}\n"
                           f"sentinel monitor {NAME} 127.0.0.1 {master.address[1]} 2\n")
            Process([program, path, "--sentinel"], f"{path}.log").start()

        def is_complete():
            with contextlib.suppress(ConnectionError):
                known = str([ask(address, f"SENTINEL {kind} {NAME}") for kind in ("REPLICAS", "SENTINELS")])
                return "'master-link-status', 'ok'" in known and "'flags', 'sentinel'" in known
            return False
        wait_until(is_complete, "the Sentinels find each other")
        yield address


def compare(ours, theirs, lines):
    missing = set(ask(theirs, "COMMAND LIST FILTERBY ACLCAT connection")) - set(ask(ours, "COMMAND LIST"))
    expect(missing, set(), "connection commands that only the real Sentinel has")
    for protocol in (2, 3):
        pair = Connection(ours), Connection(theirs)
        hellos = [exchange(connection, f"HELLO {protocol}") for connection in pair]
        expect(*([hello[0], *hello[1::2], hello[6], hello[10]] for hello in hellos), f"HELLO {protocol}")
        for line in lines:
            expect(*(exchange(connection, line) for connection in pair), f"RESP{protocol} {line}")
        infos = [exchange(connection, "INFO sentinel").replace("sentinel_total_tilt:N\r\n", "") for connection in pair]
        expect(*infos, f"RESP{protocol} INFO")


@programs.with_reference("debian", "redis_8", "valkey")
def test_replies(reference):
    is_valkey = "Valkey" in subprocess.run([reference, "--version"], capture_output=True, text=True, check=True).stdout
    is_newer = programs.redis_version(reference) > (7, 0)
    with Cluster(build.SERVER, 2, nodes.CALM) as cluster, real_sentinels(reference) as theirs:
        compare(cluster.settled_leader().sentinel, theirs,
                LINES + (NEWER_LINES if is_newer else []) + (VALKEY_LINES if is_valkey else []))
