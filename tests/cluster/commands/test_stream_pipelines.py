"""Stream reads without BLOCK share batches, and therefore syncs, with the rest of their pipeline."""

import pytest

from harness import nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

ROUNDS = 200


def pipeline(client, lines):
    client.socket.sendall("".join(line + "\r\n" for line in lines).encode())
    return [client.read() for _ in lines]


@pytest.mark.smoke
@pytest.mark.parametrize("read", ["XREADGROUP GROUP g c COUNT 1 STREAMS s >", "XREAD COUNT 1 STREAMS s {}"],
                         ids=["xreadgroup", "xread"])
@pytest.mark.parametrize("role", [nodes.leader, nodes.follower])
def test_batching(cluster, role, read):
    client = Connection(role(cluster))
    pipeline(client, ["DEL s", "XGROUP CREATE s g $ MKSTREAM"])
    before = int(client.info("raft_batches_sealed"))
    lines = [line for n in range(1, ROUNDS + 1) for line in (f"XADD s {n}-0 f v", read.format(n - 1))]
    expect(pipeline(client, lines)[1::2],
           [[["s", [[f"{n}-0", ["f", "v"]]]]] for n in range(1, ROUNDS + 1)], read)
    batches = int(client.info("raft_batches_sealed")) - before
    check(batches < ROUNDS // 4, f"{read}: {batches} batches for {ROUNDS} reads")


def test_blocking(cluster):
    client, other = Connection(cluster[0]), Connection(cluster[0])
    pipeline(client, ["XGROUP CREATE s g $ MKSTREAM", "XADD s 1-0 f v"])
    client.socket.sendall(b"XREADGROUP GROUP g c STREAMS s 999\r\nXGROUP SETID s g $\r\n"
                          b"XREADGROUP GROUP g c bLoCk 0 STREAMS s >\r\nSET behind 1\r\n")
    await_fact(lambda: other.info("blocked_clients") == "1", "XREADGROUP with BLOCK blocks")
    expect(other.ask("EXISTS behind"), 0, "a later write does not overtake it")
    other.ask("XADD s 1000-0 f v")
    expect([client.read() for _ in range(4)][2:], [[["s", [["1000-0", ["f", "v"]]]]], "+OK"], "served")
