"""Nodes that see mock files of /proc and of their control group, in a private mount namespace."""
import contextlib
import pathlib
import subprocess

import pytest

from harness import build, nodes, scope, web
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection, request
from harness.memory_limits import fill, restart
from harness.replicas import await_log
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

MOUNTS = """mount --bind "$0" /sys/fs/cgroup; mount --bind "$0/cgroup" /proc/$$/cgroup
            mount --bind "$0/meminfo" /proc/meminfo; exec "$@" """
WARNING = "The data do not fit this node's memory limit"


def describe(files, total=1024, available=900, swap=0, **group):
    """Sizes are in MB."""
    lines = {"MemTotal": total, "MemAvailable": available, "SwapTotal": swap, "SwapFree": swap}
    (files / "meminfo").write_text("".join(f"{name}: {size << 10} kB\n" for name, size in lines.items()))
    (files / "cgroup").write_text("0::/\n")
    for name, size in group.items():
        (files / f"memory.{name}").write_text(f"{size * MB}\n")


def mocked_cluster(*options, count=1, **sizes):
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this user can't create namespaces")
    files = pathlib.Path(scope.directory())
    describe(files, **sizes)
    cluster = web.cluster(build.SERVER, count, options)
    for node in cluster.nodes:
        node.command = ["unshare", "--mount", "sh", "-ec", MOUNTS, str(files), *node.command]
    return cluster, files


@contextlib.contextmanager
def mocked(*options, **sizes):
    cluster, files = mocked_cluster(*options, **sizes)
    with cluster as members:
        yield members, files


def add_megabyte(number):
    return ["SETRANGE", f"key{number}", MB - 1000, "x"]


def add_megabytes(node, numbers):
    for number in numbers:
        expect(node.do(*add_megabyte(number)), MB - 999, "a write")


def await_limit(node, megabytes):
    with Connection(node) as client:
        await_fact(lambda: client.info("raft_memory_limit_bytes") == str(megabytes * MB), "the limit in the log")


def test_swap_admits_no_data():
    with mocked(max=64, swap=64) as ((node,), _):
        count = 0
        for _ in range(2):
            count += len(fill(Connection(node), add_megabyte, 1, count))
            check(20 < count < 64, f"{count} MB were admitted")
            restart([node])
        check(WARNING not in node.log(), "a full node keeps the real limit")


@pytest.mark.parametrize("count, options, sizes", [
    (1, [], {"max": 64, "swap": 512}), (1, ["--maxmemory", "25%"], {"total": 200}),
    pytest.param(3, [], {"high": 64}, marks=pytest.mark.long)])
def test_larger_data_keep_the_legacy_limit(count, options, sizes):
    with mocked(*options, count=count) as (members, files):
        add_megabytes(members[0], range(60))
        for first in 60, 65:
            for node in members:
                node.kill()
            describe(files, **sizes)
            restart(members)
            add_megabytes(members[0], range(first, first + 5))
            expect(members[0].do("SAVE"), "+OK", "the next start loads a snapshot")
        for node in members:
            await_log(node, "or set memory-limit")
            web.await_finding(node, "memory-limit-exceeded", "degraded")
        nodes.await_ok(members[0], "FLUSHALL")
        await_limit(members[0], min(sizes.values()))
        await_fact(lambda: "memory-limit-exceeded" not in web.codes(members[0]), "the warning ends")


def test_large_value_counts_with_its_reserve():
    with mocked() as ((node,), files):
        expect(node.do("SETRANGE", "large", 15 * MB - 1, "x"), 15 * MB, "a large value")
        add_megabytes(node, range(70))
        node.kill()
        describe(files, max=128, swap=512)
        restart([node])
        await_log(node, WARNING)
        add_megabytes(node, range(70, 75))


def test_joining_node_stops_no_writes():
    with mocked(count=2) as ((first, _), _):
        add_megabytes(first, range(70))
        (second,) = mocked_cluster("--join", "{}:{}".format(*first.address), max=64, swap=512)[0].nodes
        second.start()
        await_log(second, WARNING)
        add_megabytes(second, range(70, 75))
        second.kill()


@pytest.mark.parametrize("sizes", [{"max": 64, "swap": 512}, {"total": 64}])
def test_import_obeys_the_real_limit(sizes):
    (node,) = mocked_cluster("--appendonly", "yes", **sizes)[0].nodes
    pathlib.Path(node.directory).mkdir()
    commands = b"".join(request(*add_megabyte(number)) for number in range(100))
    pathlib.Path(node.directory, "appendonly.aof").write_bytes(commands)
    node.start()
    await_fact(lambda: node.process.poll() == 1, "the import ends")
    check("do not fit in this node's 64 MB" in node.log(), node.log())


def test_cache_evicts_down_to_the_real_limit():
    with mocked("--maxmemory", "40%", "--maxmemory-policy", "allkeys-lru") as ((node,), files):
        add_megabytes(node, range(60))
        node.kill()
        describe(files, total=64)
        restart([node])
        await_limit(node, 64)
        await_fact(lambda: 0 < node.do("DBSIZE") < 26, "keys are evicted")


@pytest.mark.parametrize("options", [[], ["--memory-limit", "2gb"]])
def test_status_page_shows_what_the_machine_has(options):
    with mocked(*options, available=300, swap=512) as ((node,), _):
        expect(web.status(node)["node"]["free_memory_bytes"], 300 * MB, "the free memory")
