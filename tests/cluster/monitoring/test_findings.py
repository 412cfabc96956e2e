"""Bad states in which the status page, the gauge and `hamok status` must agree, and whose advice must work.
Other states have such a check, web.await_finding(), in the tests of their subjects."""
import os
import pathlib
import shlex
import shutil
import subprocess

import pytest

from harness import build, nodes, scope, web
from harness.admin import SetUp
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

VALUE = "v" * 100_000


def health(client):
    return [dict(zip(finding[::2], finding[1::2])) for finding in client.do("RAFT", "HEALTH")]


@pytest.mark.smoke
def test_command():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        await_fact(lambda: health(client)[0]["code"] == "healthy", "it is healthy without an HTTP port")
        expect(health(client), [{"code": "healthy", "severity": "healthy", "node": 0, "state": "", "advice": "",
                                 "text": "a single node, and no node may fail", "manual": "", "purpose": "",
                                 "command": []}], "RAFT HEALTH")
        expect([client.ask(line) for line in ("MULTI", "SET a 1", "RAFT HEALTH", "EXEC")][-1],
               ["+OK", client.ask("RAFT HEALTH")], "in a transaction")
        check("not allowed from script" in client.do("EVAL", "return redis.call('RAFT', 'HEALTH')", 0), "in a script")
        for line in ("ACL SETUSER app on >pw ~* +@all -@admin", "CONFIG SET requirepass pw2", "AUTH app pw"):
            expect(client.ask(line), "+OK", line)
        check(client.ask("RAFT HEALTH").startswith("-NOPERM"), "as an application's user")
        check(node.do("RAFT", "HEALTH").startswith("-NOAUTH"), "without a login")


@pytest.mark.http
def test_cache():
    with web.cluster(build.SERVER, 1, ["--maxmemory", "16mb", "--maxmemory-policy", "volatile-lru"]) as (node,), \
            Connection(node) as client:
        for number in range(300):
            expect(client.do("SET", f"cached{number}", VALUE, "EX", 1000), "+OK", "a cache evicts")
            if number % 20 == 0:
                expect([finding["code"] for finding in health(client)], ["healthy"], "and is healthy")
        check(int(client.info("evicted_keys")) > 0, "it has reached maxmemory")
        web.await_finding(node, "healthy")

        number = 0
        while client.do("SET", f"kept{number}", VALUE) == "+OK":
            number += 1
        expect(client.ask("CONFIG SET maxmemory 15mb"), "+OK", "no released buffer makes room again")
        check(client.ask("SET small 1").startswith("-OOM"), "every write is refused")
        web.await_finding(node, "maxmemory-reached", "no-writes", "no key to evict")
        expect(client.ask("CONFIG SET maxmemory-policy allkeys-lru"), "+OK", "the advice")
        web.await_finding(node, "healthy")
        expect(client.ask("SET small 1"), "+OK", "a write")


@pytest.mark.http
def test_failed_save_without_a_log():
    with web.cluster(build.SERVER, 1, ["--raft-log", "no", "--save", "3600 1"]) as (node,):
        obstacle = pathlib.Path(node.directory, "dump.rdb", "file")
        obstacle.mkdir(parents=True)
        node.do("BGSAVE")
        web.await_finding(node, "save-stops-writes", "no-writes")
        check(node.do("SET", "key", 1).startswith("-MISCONF"), "writes are refused")
        shutil.rmtree(obstacle.parent)
        node.do("BGSAVE")
        web.await_finding(node, "healthy")


@pytest.mark.isolated
@pytest.mark.http
def test_disk_is_almost_full():
    cluster = web.cluster(build.SERVER, 1)
    volume = cluster.nodes[0].directory
    os.mkdir(volume)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m", "tmpfs", volume], check=True)
    scope.on_exit(lambda: subprocess.run(["umount", "--lazy", volume], check=True))
    with cluster as (node,):
        web.await_finding(node, "healthy")
        with open(volume + "/other", "wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(volume).free - (9 << 20))
        web.await_finding(node, "disk-low", "degraded")
        os.remove(volume + "/other")
        web.await_finding(node, "healthy")


@pytest.mark.http
def test_source_and_restore():
    with web.cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        with nodes.RedisServer("repl-diskless-sync-delay 0") as redis:
            expect(client.do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
            expect(Connection(redis).do("SET", "cached", VALUE * 10), "+OK", "a key that could be evicted")
            expect(client.ask("CONFIG SET maxmemory 1mb maxmemory-policy allkeys-lru"), "+OK", "a full cache")
            web.await_finding(node, "following", "following")
            expect(client.ask("CONFIG SET maxmemory 0"), "+OK", "no limit")
        web.await_finding(node, "source-down", "no-writes")
        expect(client.ask("REPLICAOF NO ONE"), "+OK", "the end of following")

        restore = client.ask("RAFT RESTORE BEGIN 1000")
        web.await_finding(node, "restore-starting", "no-writes")
        client.do("RAFT", "RESTORE", "DATA", restore, 0, "REDIS0009")
        web.await_finding(node, "restore-loading", "stopped")
        client.close()
        web.await_finding(node, "restore-unfinished", "stopped")


@pytest.mark.http
def test_members():
    with web.cluster(build.SERVER, 3, ["--raft-secret", "one" * 11]) as members:
        leader, odd = members.leader(), members.follower()
        odd.kill()
        odd.command += ["--raft-secret", "two" * 11]
        odd.start()
        web.await_finding(leader, "peer-refused", "at-risk", web.name(odd))
        odd.kill()
        del odd.command[-2:]
        odd.start()
        web.await_finding(odd, "healthy")
        nodes.await_ok(leader, f"RAFT REMOVE {Connection(odd).info('raft_node_id')}")
        web.await_finding(odd, "removed", by_status=False)


class WatchedSetUp(SetUp):
    def install(self, host):
        machine = super().install(host)
        machine.admin, machine.etc = self, pathlib.Path(machine.command[1]).parent
        machine.command += ["--http-bind", "127.0.0.1"]
        web.add_port(machine)
        return machine


def lose_volume(machine):
    machine.kill()
    shutil.rmtree(machine.etc / "lost", ignore_errors=True)
    (machine.etc / "data").rename(machine.etc / "lost")
    (machine.etc / "data").mkdir()


def expire_certificate(setup, a, c):
    certificate = c.etc / "node.crt"
    valid = certificate.read_bytes()
    c.kill()
    key, names = c.etc / "public.pem", c.etc / "names"
    subprocess.run(["openssl", "x509", "-in", certificate, "-pubkey", "-noout", "-out", key], check=True)
    names.write_text("subjectAltName=DNS:c.example\n")
    subprocess.run(["openssl", "x509", "-new", "-subj", "/CN=node", "-force_pubkey", key, "-extfile", names, "-days",
                    "-1", "-CA", setup.path + "/ca.crt", "-CAkey", setup.path + "/ca.key", "-out", certificate],
                   check=True)
    c.start()
    web.await_finding(a, "peer-tls-failed", "at-risk", "c.example")
    await_fact(lambda: "certificate-expired" in web.codes(c), "the node knows it too")
    certificate.write_bytes(valid)
    web.await_finding(a, "healthy")


def lose_one_volume(setup, a, c):
    lose_volume(c)
    c.start()
    finding = web.await_finding(a, "volume-lost", "at-risk", "c.example")
    done = setup.run(*shlex.split(finding["command"])[1:])
    expect(done.returncode, 0, done)
    web.await_finding(a, "healthy", text="3 nodes")


def lose_two_volumes(setup, a, b, c):
    expect(setup.run("cli", "-h", "a.example", "SET", "key", "kept").stdout, "OK\n", "a write that the survivor has")
    for machine in (b, c):
        lose_volume(machine)
    for machine in (b, c):
        machine.start()
    finding = web.await_finding(a, "quorum-lost", "stopped")
    expect(finding["command"], "hamok recover", "the page's advice")
    advice = setup.run("status").stdout
    check("hamok add" not in advice and f"hamok recover --setup {setup.path}" in advice, advice)
    a.kill()
    recover = [build.SERVER, "--dir", a.etc / "data", "--recover"]
    index = subprocess.run(recover, capture_output=True, text=True, check=False).stderr.split()[-1]
    subprocess.run([*recover, "--confirm", index], capture_output=True, check=True)
    a.start()
    web.await_finding(a, "healthy", text="3 nodes")
    expect(setup.run("cli", "-h", "c.example", "GET", "key").stdout, "kept\n", "the recovered data")


def find_lost_volumes(a, b, c):
    for machine in (b, c):
        machine.kill()
        shutil.rmtree(machine.etc / "data")
        (machine.etc / "lost").rename(machine.etc / "data")
    for machine in (b, c):
        machine.start()
    web.await_finding(b, "two-clusters", "at-risk", "a.example", by_status=False)
    web.await_finding(a, "old-cluster-runs", "degraded", by_status=False)


def wait_for_bootstrap(a, b, c):
    for machine in (a, b, c):
        lose_volume(machine)
    a.start()
    web.await_finding(a, "bootstrapping", "stopped")
    check("firewall" not in a.admin.run("status").stdout, "the advice")


@pytest.mark.isolated
@pytest.mark.http
def test_set_up():
    """With the users and certificates of hamok-init."""
    setup = WatchedSetUp("a.example", "b.example", "c.example")
    a, b, c = setup.nodes.values()
    expire_certificate(setup, a, c)
    lose_one_volume(setup, a, c)
    lose_two_volumes(setup, a, b, c)
    find_lost_volumes(a, b, c)
    wait_for_bootstrap(a, b, c)


def test_no_details_without_a_login():
    cluster = nodes.Cluster(build.SERVER, 2, ["--user", "default", "on", ">secret", "~*", "+@all"])
    joining = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/new",
                         ["--join", "%s:%d" % cluster.nodes[1].address, "--user", "default", "off"])
    for node, state in ((cluster.nodes[0], "bootstrapping"), (joining, "joining")):
        node.start()
        await_fact(lambda node=node: node.ask("RAFT HEALTH"), "it listens")
        expect(node.do("RAFT", "HEALTH"), f"-LOADING {state}: this node has no users yet", "RAFT HEALTH")
