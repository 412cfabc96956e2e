"""Stream reads without BLOCK share batches, and therefore syncs, with the rest of their pipeline.

usage: tests/cluster/commands/test_stream_pipelines.py SERVER
Ends with "N passed, N failed"."""
import os
import sys

from harness import nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

ROUNDS = 200


def pipeline(client, lines):
    client.socket.sendall("".join(line + "\r\n" for line in lines).encode())
    return [client.read() for _ in lines]


def try_batching(client, read):
    pipeline(client, ["DEL s", "XGROUP CREATE s g $ MKSTREAM"])
    before = int(client.info("raft_batches_sealed"))
    lines = [line for n in range(1, ROUNDS + 1) for line in (f"XADD s {n}-0 f v", read.format(n - 1))]
    expect(pipeline(client, lines)[1::2],
           [[["s", [[f"{n}-0", ["f", "v"]]]]] for n in range(1, ROUNDS + 1)], read)
    batches = int(client.info("raft_batches_sealed")) - before
    check(batches < ROUNDS // 4, f"{read}: {batches} batches for {ROUNDS} reads")


def try_blocking(node):
    client, other = Connection(node), Connection(node)
    client.socket.sendall(b"XREADGROUP GROUP g c STREAMS s 999\r\nXGROUP SETID s g $\r\n"
                          b"XREADGROUP GROUP g c bLoCk 0 STREAMS s >\r\nSET behind 1\r\n")
    await_fact(lambda: other.info("blocked_clients") == "1", "XREADGROUP with BLOCK blocks")
    expect(other.ask("EXISTS behind"), 0, "a later write does not overtake it")
    other.ask("XADD s 1000-0 f v")
    expect([client.read() for _ in range(4)][2:], [[["s", [["1000-0", ["f", "v"]]]]], "+OK"], "served")


def main():
    with nodes.Cluster(sys.argv[1], 3) as members:
        for node in (nodes.leader(members), nodes.follower(members)):
            try_batching(Connection(node), "XREADGROUP GROUP g c COUNT 1 STREAMS s >")
            try_batching(Connection(node), "XREAD COUNT 1 STREAMS s {}")
        try_blocking(members[0])
    return finish()


if __name__ == "__main__":
    sys.exit(main())
