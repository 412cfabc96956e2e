"""MONITOR and SLOWLOG show a command's name as its client typed it, as Debian's redis-server does,
also if the command has waited for the log or in a transaction."""

import pytest

from harness import nodes
from harness.checks import expect
from harness.connection import Connection
from harness.nodes import RedisServer

RENAMED = "A-Name_Longer-Than-32-Bytes-For-DECR"
PIPELINE = f"""
SET a 1
set a 2
GeT a
sEt a 3
PiNg
{RENAMED} a
RPUSH list x
BLpop list 0
XGroup CREATE s g $ MKSTREAM
Multi
IncR a
gET a
EcHo in-group
DEL a
eXec
WATCH a
MULTI
Set a 4
ECho guarded
Get a
EXEC
EVal return(redis.call('InCr','a')) 0
BitField_RO a GET u8 0
""".strip().split("\n")


def shown(server):
    """Sorted, because node-local commands are shown before the writes that still wait for the log."""
    monitor, client = Connection(server), Connection(server)
    client.ask("SLOWLOG RESET")  # On a busy machine, an earlier command may have been slow.
    client.ask("CONFIG SET slowlog-log-slower-than 0")
    monitor.ask("MONITOR")
    client.socket.sendall("".join(f'"{line}"\r\n'.replace(" ", '" "') for line in PIPELINE).encode())
    for _ in PIPELINE:
        client.read()
    client.ask("ECHO end")
    lines = []
    while not lines or '"end"' not in lines[-1]:
        lines.append(monitor.read().split("] ", 1)[1])
    slow = {entry[3][0] for entry in client.ask("SLOWLOG GET 100")}
    return sorted(lines), sorted(slow - {"SLOWLOG", "CONFIG", "MONITOR", "InCr"})


@pytest.mark.smoke
@pytest.mark.cluster(arguments=["--rename-command", "DECR", RENAMED.lower()])
@pytest.mark.parametrize("role", [nodes.leader, nodes.follower])
def test_shown(cluster, role):
    with RedisServer(f"rename-command DECR {RENAMED.lower()}") as redis:
        wanted_lines, wanted_slow = shown(redis)
    lines, slow = shown(role(cluster))
    expect(lines, wanted_lines, f"MONITOR ({set(lines) ^ set(wanted_lines)})")
    expect(slow, wanted_slow, f"SLOWLOG ({set(slow) ^ set(wanted_slow)})")
