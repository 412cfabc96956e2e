"""A node that is loading its data has no log, members or slot map yet. It must answer every command, and survive."""
import contextlib
import pathlib

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

FAULTY_DISK = build.preload("faulty_disk")
LARGE = bytes(5 << 20)  # Larger requests are compared with the memory of the smallest member.
ENDS_THE_NODE = {"shutdown"}
VALID_CALLS = ["INFO everything", "CONFIG GET *", "CLIENT TRACKING ON BCAST", "CLIENT KILL TYPE pubsub", "HELLO 2",
               "CLIENT PAUSE 0", "CLIENT NO-EVICT ON", "ACL SETUSER x on", "ACL DRYRUN default GET k",
               "CONFIG SET maxmemory 1gb", "CONFIG SET raft-priority 1", "COMMAND GETKEYS MSET a 1 b 2"]


def calls(client):
    """Each command with numbers and words for its arguments, and whether it is allowed while loading. Those that
    are also get a large argument."""
    for command in client.do("COMMAND"):
        for name, arity, flags, *_ in command[9] or [command]:
            words = name.split("|")
            count = abs(arity) - len(words)
            counts = {count, count + (arity < 0)} if name not in ENDS_THE_NODE else ()
            variants = {(*words, *[filler] * size) for size in counts for filler in ("1", "x")}
            if "+loading" in flags and any(counts):
                variants.add((*words, *["1"] * (max(counts) - 1), LARGE))
            yield from ((variant, "+loading" in flags) for variant in variants)
    yield from ((line.split(), True) for line in VALID_CALLS)


def is_loading(node):
    return b"loading:1" in node.ask("INFO persistence")


def restart_and_hold(node):
    """The node loads until the returned file is removed."""
    node.kill()
    held = pathlib.Path(node.directory + ".held")
    held.touch()
    node.command = ["env", f"LD_PRELOAD={FAULTY_DISK}", f"HAMOK_FAULTY_DISK={node.directory}", *node.command]
    node.start()
    wait_until(lambda: is_loading(node), "the node responds while it loads", [node])
    return held


def send_alone(node, address, words):
    """Returns the connection once the node has read the command. Its reply may have to wait for the data."""
    def received():
        with contextlib.closing(Connection(node)) as probe:
            return next(int(line[22:]) for line in probe.do("INFO", "stats").split()
                        if line.startswith("total_net_input_bytes:"))

    text, before = request(*words), received()
    client = Connection(address)
    client.socket.sendall(text + (b"" if LARGE in words else request("MULTI") + text + request("EXEC")) + b"QUIT\r\n")
    # CONFIG RESETSTAT makes the counter fall.
    wait_until(lambda: not 0 <= received() - before <= len(text), f"the node reads {text[:100]}")
    return client


@pytest.mark.long
@pytest.mark.parametrize("count, arguments, is_standalone", [
    pytest.param(1, [], False, id="single_node"),
    pytest.param(3, [], False, id="member", marks=pytest.mark.full),
    pytest.param(3, ["--cluster-enabled", "yes"], True, id="standalone_port", marks=pytest.mark.full)])
def test_every_command(count, arguments, is_standalone):
    with nodes.Cluster(build.SERVER, count, arguments, standalone=True) as cluster:
        node = cluster[0]
        address = node.standalone if is_standalone else node.address
        client = Connection(node)
        expect(client.ask("SET kept 1"), "+OK", "a write")
        all_calls = list(calls(client))
        held = restart_and_hold(node)
        client = Connection(address)
        for words in (words for words, is_allowed in all_calls if not is_allowed):
            check(str(reply := client.do(*words)).startswith("-"), f"{words} is refused: {reply}")
        waiting = [send_alone(node, address, words) for words, is_allowed in all_calls if is_allowed]
        check(is_loading(node), "it is still loading")
        held.unlink()
        for client in waiting:
            with contextlib.closing(client), contextlib.suppress(ConnectionResetError):
                client.file.read()  # until QUIT has run
        await_fact(lambda: node.ask("GET kept") == b"$1\r\n1\r\n", "it serves its data")


@pytest.mark.smoke
def test_shard_of_one_node():
    """It must not accept a message that the subscribers on other shards would miss."""
    with shards.Shards(build.SERVER, [1, 1]) as ((node,), (other,)):
        subscriber = Connection(other)
        expect(subscriber.ask("SUBSCRIBE news"), ["subscribe", "news", 1], "the subscription")
        held = restart_and_hold(node)
        reply = shards.do(node, "PUBLISH", "news", "early")
        check(shards.is_error(reply, "-LOADING"), f"PUBLISH while it loads: {reply}")
        held.unlink()
        await_fact(lambda: not shards.is_error(shards.do(node, "PUBLISH", "news", "late")), "PUBLISH afterwards")
        expect(subscriber.read(), ["message", "news", "late"], "the first message")


def test_shard_of_one_node_without_the_directive():
    """It cannot know that it is a shard before it has read its log."""
    with shards.Shards(build.SERVER, [1, 1]) as ((node,), (other,)):
        subscriber = Connection(other)
        expect(subscriber.ask("SUBSCRIBE news"), ["subscribe", "news", 1], "the subscription")
        at = node.command.index("--cluster-enabled")
        del node.command[at:at + 2]
        held = restart_and_hold(node)
        expect(shards.do(node, "PUBLISH", "news", "early"), 0, "PUBLISH while it loads")
        held.unlink()
        check(subscriber.ends(), "the subscriber that has missed it is disconnected")
