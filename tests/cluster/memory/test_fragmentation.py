"""After deletions have left its slabs sparse, a node with default settings frees them."""
import pytest

from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.cluster(nodes=1)]

MB = 1 << 20
COUNT = 20000
VALUE = "x" * 600
STATISTICS = ("active_defrag_hits", "active_defrag_misses", "active_defrag_key_hits", "active_defrag_key_misses",
              "total_active_defrag_time", "current_active_defrag_time")
# The commands that add and delete element n.
LOADS = {
    "strings": (lambda n: ["SET", n, VALUE], lambda n: ["DEL", n]),
    "hash": (lambda n: ["HSET", "key", n, VALUE], lambda n: ["HDEL", "key", n]),
    "hash_in_slabs": (lambda n: ["HSET", "key", n, VALUE[:380]], lambda n: ["HDEL", "key", n]),
    "packed_sets": (lambda n: ["SADD", n, *(f"{m:058}" for m in range(10))], lambda n: ["DEL", n]),
    "set": (lambda n: ["SADD", "key", f"{n}{VALUE}"], lambda n: ["SREM", "key", f"{n}{VALUE}"]),
    "set_in_slabs": (lambda n: ["SADD", "key", f"{n:0390}"], lambda n: ["SREM", "key", f"{n:0390}"]),
    "sorted_set": (lambda n: ["ZADD", "key", n, f"{n}{VALUE}"], lambda n: ["ZREM", "key", f"{n}{VALUE}"]),
    "lists": (lambda n: ["RPUSH", n, VALUE], lambda n: ["DEL", n]),
    "streams": (lambda n: ["XADD", n, "1-1", "field", VALUE], lambda n: ["DEL", n]),
    "json": (lambda n: ["JSON.SET", n, "$", f'"{VALUE}"'], lambda n: ["DEL", n]),
}


def run_all(client, commands):
    for start in range(0, len(commands), 1000):
        batch = commands[start:start + 1000]
        client.socket.sendall(b"".join(request(*command) for command in batch))
        expect([reply for reply in (client.read() for _ in batch) if str(reply).startswith("-")], [], "errors")


def fragment(client, load):
    add, delete = LOADS[load]
    run_all(client, [add(n) for n in range(COUNT)])
    run_all(client, [delete(n) for n in range(COUNT) if n % 5 != 0])


def await_defragmented(client):
    """The deletions leave 10 MB of free blocks, and a pass begins at 2 MB."""
    def is_done():
        waste, running = client.info_fields("allocator_frag_bytes", "active_defrag_running")
        return int(waste) < 4 * MB and running == "0"

    await_fact(is_done, "the free blocks are released")


@pytest.mark.smoke
@pytest.mark.parametrize("load", LOADS)
def test_sparse_slabs_are_freed(cluster, load):
    with Connection(cluster[0]) as client:
        await_fact(lambda: client.ask("JSON.GET none") is None, "the feature level is set")
        fragment(client, load)
        digest = client.ask("DEBUG DIGEST")
        await_defragmented(client)
        expect(client.ask("DEBUG DIGEST"), digest, "the data")


@pytest.mark.parametrize("command, most", [
    (["SADD", "m" * 16], 88),
    (["SADD", *(f"m{n:015}" for n in range(10))], 260),
    (["SADD", *(f"m{n:015}" for n in range(100))], 2150),
    (["SADD", 7], 76),
    (["RPUSH", "m" * 16], 108),
    (["ZADD", 1, "m" * 16], 104)])
def test_small_keys_take_little_memory(cluster, command, most):
    with Connection(cluster[0]) as client:
        client.do(command[0], "k" * 16, *command[1:])
        usage = client.do("MEMORY", "USAGE", "k" * 16)
        check(usage <= most, f"MEMORY USAGE is {usage}")


@pytest.mark.parametrize("size", [16, 130, 396, 1024, 1025])
def test_set_members_are_counted_and_released(cluster, size):
    """A member takes 4 more bytes, and about 20 in the table. Up to 400 bytes, slabs add little rounding."""
    count = min(2 * COUNT, 4 * MB // size)
    most = count * (size + 33 if size < 400 else size * 5 // 4 + 33)
    with Connection(cluster[0]) as client:
        def data_bytes():
            used, others = client.info_fields("used_memory", "mem_not_counted_for_evict")
            return int(used) - int(others)

        run_all(client, [["SADD", "key", *(f"{n:0{size}}" for n in range(first, count, 50))] for first in range(50)])
        usage = client.ask("MEMORY USAGE key")
        check(count * (size + 20) < usage < most, f"MEMORY USAGE is {usage} for {count} members")
        full = data_bytes()
        expect(client.ask("UNLINK key"), 1, "the deletion")
        await_fact(lambda: full - data_bytes() > usage * 3 // 4, "the members are released")


def test_used_memory_includes_a_write_at_once(cluster):
    """Most of these fall between two refreshes of the allocator's statistics. A freed buffer may hide a few."""
    with Connection(cluster[0]) as client:
        used = []
        for n in range(41):
            client.do("SETRANGE", n, 50_000, "x")
            used.append(int(client.info("used_memory")))
        seen = sum(after - before > 25_000 for before, after in zip(used, used[1:]))
        check(seen > 20, f"only {seen} of 40 writes show in {used}")


def test_statistics(cluster):
    with Connection(cluster[0]) as client:
        expect(client.info_fields(*STATISTICS), ["0"] * len(STATISTICS), "the statistics of a new node")
        run_all(client, [["SET", f"large:{n}", "x" * 5000] for n in range(100)])
        fragment(client, "strings")
        await_defragmented(client)
        hits, misses, key_hits, key_misses, _, current = map(int, client.info_fields(*STATISTICS))
        check(hits >= key_hits > COUNT // 10, "many keys have moved")
        check(misses >= key_misses > 0, "keys in full slabs have stayed")
        expect(current, 0, "the duration of the current pass")
        await_fact(lambda: client.ask("CONFIG RESETSTAT") == "+OK" and set(client.info_fields(*STATISTICS)) == {"0"},
                   "a reset clears the statistics, unless another pass begins")


@pytest.mark.cluster(nodes=1, arguments=["--activedefrag", "yes", "--active-defrag-cycle-max", "50"])
def test_directives_are_accepted_and_logged(cluster):
    (node,) = cluster
    check("activedefrag" in node.log() and "a node always defragments" in node.log(), "the log explains them")
    with Connection(node) as client:
        expect(client.ask("CONFIG GET activedefrag"), ["activedefrag", "yes"], "the value from the file")
        for value in ("no", "yes"):
            expect(client.ask(f"CONFIG SET activedefrag {value}"), "+OK", "CONFIG SET")
