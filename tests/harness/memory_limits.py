"""Clusters whose nodes the kernel limits: by RLIMIT_DATA, or each by a memory control group."""
import contextlib
import os
import pathlib
import tempfile

import pytest

from harness import build, nodes, scope, shards
from harness.checks import check
from harness.client_loads import MB
from harness.connection import Connection, request
from harness.waits import await_fact

KINDS = ["rlimit", "cgroup"]
# The marker in /proc/self/cgroup, the mount, the limit's file, and the files that turn swap off
VERSIONS = [(":memory:", "/sys/fs/cgroup/memory", "memory.limit_in_bytes", ["memory.swappiness"]),
            ("0::", "/sys/fs/cgroup", "memory.max", ["memory.swap.max"])]


def create_group(limit_mb):
    """A child of this process's group. Version 2 offers one only where the controller is delegated."""
    lines = pathlib.Path("/proc/self/cgroup").read_text(encoding="utf-8").splitlines()
    for marker, mount, limit_file, swap_files in VERSIONS:
        for own in (line.partition(marker)[2] for line in lines if marker in line):
            with contextlib.suppress(OSError):
                if not os.path.exists(f"{mount}{own}/cgroup.procs"):
                    continue
                group = pathlib.Path(tempfile.mkdtemp(prefix="hamok-test-", dir=mount + own))
                scope.on_exit(group.rmdir)
                (group / limit_file).write_text(str(limit_mb * MB))
                for name in swap_files:
                    with contextlib.suppress(OSError):
                        (group / name).write_text("0")
                return group
    return pytest.skip("no memory control group can be created here")


def prefix(kind, limit_mb):
    """The words in front of a command that limit it."""
    if kind == "rlimit":
        return ["prlimit", f"--data={limit_mb * MB}"]
    return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(create_group(limit_mb) / "cgroup.procs")]


def check_survival(members):
    check(all(node.process.poll() is None for node in members), "all nodes run")
    check(nodes.equal_states(members), "their states are equal")
    check(not any("crashed" in node.log() for node in members), "none has crashed")


def restart(members):
    """Kills all nodes, and waits until they have loaded their data again."""
    for node in members:
        node.kill()
        node.start()
    for node in members:
        await_fact(lambda node=node: node.process.poll() is not None or node.has_logged_ready(), "a node starts")
    check_survival(members)


@contextlib.contextmanager
def limited(kind, limits_mb, *options, witnesses=0):
    """One node for each limit; None is a node without one. Files in memory would count against a control group."""
    prefixes = [prefix(kind, mb) if mb else [] for mb in limits_mb]  # A group has to outlive its node.
    cluster = nodes.Cluster(build.SERVER, len(limits_mb), [*nodes.CALM, *options], witnesses, on_disk=kind == "cgroup")
    for node, words in zip(cluster.nodes, prefixes):
        node.command = [*words, *node.command]
    with cluster as members:
        smallest = str(min(filter(None, limits_mb[:len(limits_mb) - witnesses])) * MB)
        await_fact(lambda: Connection(members[0]).info("raft_memory_limit_bytes") == smallest, "the log has the limit")
        yield members
        check_survival(members)


@contextlib.contextmanager
def limited_shards(*limits_mb):
    """A shard for each list of limits. The second one owns the keys {a}…, and the first one all other slots."""
    options = [*nodes.CALM, "--enable-debug-command", "yes"]
    started = shards.Shards(build.SERVER, map(len, limits_mb), options, standalone=True)
    for group, limits in zip(started.groups, limits_mb):
        for node, limit_mb in zip(group, limits):
            node.command = [*prefix("rlimit", limit_mb), *node.command]
    with started as groups:
        slot = shards.key_slot("a")
        shards.migrate(*groups, (slot, slot))
        shards.await_agreement(groups)
        yield groups
        for group in groups:
            check_survival(group)


def pipeline(client, commands):
    client.socket.sendall(b"".join(request(*command) for command in commands))
    return [client.read() for _ in commands]


def is_refusal(reply):
    causes = ("of node", "recently stopped by the memory limit")
    return isinstance(reply, str) and reply.startswith("-") and "OOM" in reply and any(map(reply.count, causes))


def fill(client, command_of, step, first=0):
    """Sends command_of(first), command_of(first + 1) and so on in pipelines of `step`, until one is refused.
    Returns the numbers of those that ran."""
    accepted = []
    for start in range(first, first + 100_000_000, step):
        replies = pipeline(client, [command_of(number) for number in range(start, start + step)])
        errors = [reply for reply in replies if isinstance(reply, str) and reply.startswith("-")]
        check(all(map(is_refusal, errors)), f"only a lack of memory refuses a command: {errors[:1]}")
        accepted += [start + offset for offset, reply in enumerate(replies) if not errors or reply not in errors]
        if errors:
            break
    return accepted


def exhaust(client, name):
    """A script that has written goes on above the first threshold."""
    script = f"redis.call('DEL', 'none') return redis.call('RPUSH', '{name}', ARGV[1])"
    value = os.urandom(60000)
    fill(client, lambda _: ["EVAL", script, 0, value], 5)
