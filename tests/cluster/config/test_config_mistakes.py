"""Mistakes in a configuration are named: a comment after a directive, and a host that cannot be announced."""
import pathlib
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS

HINT = "a comment must be on a line of its own"
COMMENTED = ("maxmemory 100mb # enough", "maxmemory 100mb\t#enough", "appendonly yes # it's safer", "save 900 1 # a b",
             'logfile "a #b" # c', "requirepass hidden # note", "include other.conf # more", "replicaof h 1 # source",
             'rename-command KEYS "" # slow', "user alice on >hidden # admin", f"user bob #{'a' * 64} #note",
             "client-output-buffer-limit normal 0 0 0 # no limit")
WRONG = ("maxmemory 100mb 200mb", "maxmemory 1#2", 'logfile "a #b" c', "requirepass #hidden twice",
         "user alice on #abc")
VALID = ("requirepass #hidden", 'logfile "a #b"', "rename-command KEYS #keys", f"user bob on #{'a' * 64}")
HOSTS = ("cluster-announce-hostname", "cluster-announce-ip", "cluster-announce-client-ipv4", "replica-announce-ip")
INVALID_HOSTS = ("a b", "a,b", "a/b", "[::1]", "node.example:6379", "é", "x" * 256)


@pytest.mark.smoke
def test_comments(directory):
    path = directory / "redis.conf"
    for line in COMMENTED + WRONG + VALID:
        path.write_text(f"dir {path.parent}\n{line}\n")
        result = subprocess.run([build.SERVER, path, "--check-config"], capture_output=True, text=True, check=False,
                                timeout=PATIENCE_SECONDS)
        expect((result.returncode, HINT in result.stderr), (int(line not in VALID), line in COMMENTED),
               f"{line}: {result.stderr}")
        check("hidden" not in result.stderr, f"{line}: the password is not shown")


def try_hosts(node):
    client = Connection(node)
    expect(client.ask("CLUSTER SLOTS")[0][2][::3], ["127.0.0.1", []], "invalid hosts are not announced")
    for name in HOSTS:
        check(f"{name} is invalid and is not announced" in node.log(), f"the warning about {name}")
        expect(client.do("CONFIG", "SET", name, "no/host"), "+OK", f"{name} keeps its value")
        for host in ("node_1.example", "10.0.0.1", "::1", "x" * 255, ""):
            expect(client.do("CONFIG", "SET", name, host), "+OK", f"{name} {host}")
        for host in INVALID_HOSTS:
            reply = client.do("CONFIG", "SET", "timeout", 7, name, host)
            check(f"'{name}') - it must be a host name" in reply, f"{name} {host}: {reply}")
        expect(client.do("CONFIG", "GET", name)[1] + client.ask("CONFIG GET timeout")[1], "0", "nothing has changed")


def test_hosts():
    cluster = nodes.Cluster(build.SERVER, 1, ["--cluster-enabled", "yes", f"--{HOSTS[0]}", "no/host"])
    path = pathlib.Path(cluster.root, "redis.conf")
    path.write_text("".join(f"{name} no/host\n" for name in HOSTS[1:]) + "sentinel-master-name main # ours\n")
    cluster.nodes[0].command.insert(1, str(path))
    with cluster as (node,):
        check(f"value of sentinel-master-name: {HINT}" in node.log(), "the warning about a comment in a list")
        try_hosts(node)
