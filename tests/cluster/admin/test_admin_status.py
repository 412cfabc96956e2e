"""hamok status, cli and backup on real nodes."""
import contextlib
import glob
import json
import os
import shutil
import subprocess
import threading
import time

import pytest

from harness import build, nodes, process, scope, shards
from harness.admin import Admin, SetUp
from harness.checks import check, expect
from harness.waits import wait_until
from versions import old_releases


def await_text(admin, status, *parts):
    last = []

    def is_shown():
        last[:] = [admin.run("status")]
        return last[0].returncode == status and all(part in last[0].stdout for part in parts)
    try:
        check(wait_until(is_shown, f"status shows {parts}"), parts)
    finally:
        print(last[0].stdout, last[0].stderr)


def expect_backup(admin, files, *options):
    done = admin.run("backup", "copies", "--keep=1", *options)
    expect((done.returncode, len(glob.glob(admin.directory + "/copies/*/*.rdb"))), (0, files), done)


@pytest.mark.smoke
def test_single_node():
    node = nodes.Node(build.SERVER, nodes.free_port([]), Admin("-").directory + "/node",
                      ["--requirepass", "secret", "--admin-socket", "yes"])
    node.start()
    admin, local = Admin.of([node], REDISCLI_AUTH="secret"), Admin("--socket", node.directory + "/admin.sock")
    for each in (admin, local):
        await_text(each, 0, "Healthy: a single node")
        expect(each.run("cli", "ECHO", "-h").stdout, "-h\n", "cli")
        expect_backup(each, 1)
    expect(local.run("cli", "ACL", "WHOAMI", HAMOK_PASSWORD_FILE=__file__).stdout, "(admin-socket)\n", "no login")
    await_text(Admin.of([node], REDISCLI_AUTH="wrong"), 2, "WRONGPASS", "Next: check the user")
    done = Admin("--url", f"redis://:secret@127.0.0.1:{node.address[1]}").run("status")
    check(done.returncode == 2 and "REDISCLI_AUTH" in done.stderr and "secret" not in done.stderr, done)
    for words in (["--wait", "up"], ["--timeout", "1"], ["--wait", "healthy", "--timeout", "soon"]):
        done = admin.run("status", *words)
        check(done.returncode == 2 and "--wait healthy --timeout 60" in done.stderr and not done.stdout, done)
    expect(Admin.of([node], REDISCLI_AUTH="wrong").run("status", "--wait", "healthy").returncode, 2, "no wait")

    admin.run("cli", "MSET", "a", "1", "b", "2")
    admin.run("cli", "-n", "3", "SET", "c", "3")
    expect([(each["id"], each["keys"]) for each in admin.status()["nodes"]], [(1, 3)], "the ID and the keys")
    admin.run("cli", "ACL", "SETUSER", "old", "on", ">secret", "+info", "+raft|status")
    old = Admin.of([node], REDISCLI_AUTH="secret", HAMOK_USER="old")
    await_text(old, 0, "Healthy")
    admin.run("cli", "CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", "1")
    for each in (admin, old):
        await_text(each, 2, "Refusing writes: the memory of 127.0.0.1 is full")


@pytest.mark.no_sanitizers
@pytest.mark.cluster(nodes=3, arguments=["--admin-socket", "yes"])
def test_failures(cluster):
    admin = Admin.of(cluster)
    await_text(Admin.of(cluster[:1]), 0, "Healthy: 3 nodes, and any 1 may fail")
    expect(list(admin.interruptions("status")), [1], "a survey counts as one request")
    await_text(Admin("--socket", cluster.follower().directory + "/admin.sock"), 0, "as the others see them")
    leader = cluster.leader()
    with nodes.RedisServer(f"replicaof 127.0.0.1 {leader.address[1]}") as replica:
        await_text(admin, 0, f"feeds the Redis replica 127.0.0.1:{replica.address[1]} (")
        expect(sum(len(node["redis_replicas"]) for node in admin.status()["nodes"]), 1, "followers are no replicas")
    process.suspend(cluster.follower())
    began = time.monotonic()
    done = admin.run("status")
    check(done.returncode != 0 and time.monotonic() - began < 4, done)
    await_text(admin, 1, "one more failure stops it", "hamok add NEW --replace 127.0.0.1:")
    process.suspend(leader)
    await_text(admin, 2, "there is no quorum, because")


def restart_and_wait(admin, cluster, node):
    node.kill()
    done = admin.run("status", "--wait", "healthy", "--timeout", "0")
    check(done.returncode != 0 and "gave up waiting for" in done.stderr, done)
    await_text(admin, 1, f"127.0.0.1:{node.address[1]} is down")
    wait_until(lambda: admin.run("cli", "SET", "missed", "1").stdout == "OK\n", "a write without that node")
    committed = int(nodes.state(cluster.leader())[0])
    node.start()
    done = admin.run("status", "--wait", "healthy", "--json")
    check(done.returncode == 0 and json.loads(done.stdout)["health"] == "healthy", done)
    check(int(nodes.state(node)[0]) >= committed, "the node has caught up")


@old_releases.MAY_COMPILE
def test_last_release():
    """Its nodes are refused while they work at an older feature level, and then accepted in a mixed cluster."""
    with old_releases.cluster(23, 3) as cluster:
        admin = Admin.of(cluster)
        wait_until(lambda: "upgrade all nodes to 0.24" in admin.run("status").stderr, "status is refused")
        for words in (["status"], ["set", "timeout", "7"], ["remove", "--yes", f"127.0.0.1:{cluster[2].address[1]}"]):
            done = admin.run(*words)
            check(done.returncode == 2 and "feature level below 24" in done.stderr and not done.stdout, done)
        expect(admin.run("cli", "CONFIG", "GET", "timeout").stdout.split(), ["timeout", "0"], "nothing has changed")
        expect_backup(admin, 1)

        for node in cluster:
            node.kill()
            old_releases.remove_hold(node)
        old_releases.use_this_build(cluster[0])
        for node in cluster:
            node.start()
        await_text(admin, 0, "Healthy: 3 nodes", "0.24.0")
        done = admin.run("set", "timeout", "7")
        check(done.returncode == 1 and "finish the upgrade first" in done.stderr, done)
        expect_backup(admin, 1)
        restart_and_wait(admin, cluster, cluster[1])
        restart_and_wait(admin, cluster, cluster[0])


@pytest.mark.cluster(nodes=3)
def test_removed_node(cluster):
    leader, removed = cluster.leader(), cluster.follower()
    leader.do("ACL", "SETUSER", "admin", "on", ">secret", "+@all")
    admin = Admin.of([removed], REDISCLI_AUTH="secret", HAMOK_USER="admin")
    members = admin.await_health("healthy")["nodes"]
    number = next(node["id"] for node in members if node["address"].endswith(f":{removed.address[1]}"))
    expect(leader.do("RAFT", "REMOVE", number), "+OK", "RAFT REMOVE")
    await_text(admin, 0, "Removed from the cluster, but still running")


def test_shards():
    with shards.Shards(build.SERVER, [1, 1], spread=True) as (first, second):
        admin = Admin.of(first)
        await_text(admin, 0, "Healthy: 2 shards", "has 8192 slots: 8192-16383")
        expect([shard["slot_ranges"] for shard in admin.status()["shards"]], ["0-8191", "8192-16383"], "the slots")
        expect_backup(admin, 3, "--merge")
        second[0].kill()
        expect(admin.run("status").returncode, 2, "a shard that has just been killed")
        second[0].start()
        done = admin.run("status", "--wait", "healthy")
        expect(done.returncode, 0, done)
        process.suspend(second[0])
        expect(admin.run("status").returncode, 2, "a shard that has just hung")
        second[0].kill()
        await_text(admin, 2, "Not serving some keys")


@pytest.mark.isolated
@pytest.mark.parametrize("options", [(), ("--no-tls",)])
def test_setup(options):
    setup = SetUp("a.example", "fd09::5", "--witness", "c.example", *options)
    status = setup.status()
    check(len(status["findings"]) == 1 and all(node["answered"] for node in status["nodes"]), status)
    expect(setup.run("cli", "-h", "c.example", "PING").stdout, "PONG\n", "the witness's password")
    if not options:
        await_text(Admin("--url", "rediss://10.9.0.1", "--cacert", setup.path + "/ca.crt"), 2, "mismatch")
    setup.nodes["a.example"].kill()
    await_text(setup, 1, "a.example is down")
    expect_backup(setup, 1)
    setup.nodes["c.example"].kill()
    await_text(setup, 2, "no quorum, because a.example and c.example are down")


def data_directory(machine):
    return os.path.dirname(machine.command[1]) + "/data"


def start_empty(machine):
    machine.kill()
    os.rename(data_directory(machine), data_directory(machine) + ".old")
    os.mkdir(data_directory(machine))
    machine.start()


def expect_refusal(admin, text, *commands):
    for words in commands:
        done = admin.run(*words)
        check(done.returncode == 1 and text in done.stderr and "with -h" in done.stderr and not done.stdout, done)


@pytest.mark.isolated
def test_lost_volumes_and_recovery():
    setup = SetUp("a.example", "b.example", "c.example", "--client-name", "all.example")
    a, b, c = setup.nodes.values()

    def through(host, user="admin"):
        return Admin("--url", f"rediss://{user}@{host}", "--cacert", setup.path + "/ca.crt",
                     "--password-file", f"{setup.path}/{user}-password")
    for admin in (through("all.example"), through("all.example", "app"), through("b.example")):
        expect(admin.run("cli", "SET", "key", "old").stdout, "OK\n", "ordinary use")
    nearby = Admin("-h", "all.example", REDISCLI_AUTH="of another server")
    nearby.directory = os.path.dirname(setup.path)
    expect(nearby.run("cli", "GET", "key").stdout, "old\n", "the client name belongs to ./hamok-setup, with its TLS")
    expect(setup.run("cli", "-h", "b.example", "ACL", "LOG").stdout.strip(), "", "the denials of the user app")
    setup.run("cli", "-h", "c.example", "CONFIG", "SET", "tls-auth-clients", "yes")
    await_text(setup, 1, "Serving, but degraded: c.example works in the cluster, but we cannot ask it: TLS")

    start_empty(c)
    await_text(setup, 1, "c.example runs with an empty data directory", "hamok add c.example --replace c.example")
    wait_until(lambda: setup.run("cli", "GET", "key").stdout == "old\n", "an empty node is no obstacle")
    start_empty(b)
    await_text(setup, 2, "too many members have lost their data directories", "hamok recover")
    done = setup.run("add", "c.example", "--replace", "c.example")
    expect(done.returncode, 1, done)
    check("hamok add" not in done.stderr + setup.run("status").stdout, "advice that cannot work")

    for machine in (a, b, c):
        machine.kill()
    start_empty(a)
    await_text(setup, 2, "Not serving: a.example: it waits for the bootstrap", "b.example: Connection refused")
    for machine in (a, b, c):
        machine.kill()
        shutil.rmtree(data_directory(machine))
        os.rename(data_directory(machine) + ".old", data_directory(machine))
    recover = [build.SERVER, "--dir", data_directory(a), "--recover"]
    index = subprocess.run(recover, capture_output=True, text=True, check=False).stderr.split()[-1]
    subprocess.run([*recover, "--confirm", index], capture_output=True, check=True)
    a.start()
    b.start()
    wait_until(lambda: setup.run("cli", "SET", "key", "new").stdout == "OK\n", "one old node is no obstacle")

    c.start()
    await_text(setup, 2, "Split brain: two clusters serve", "b.example, c.example")
    await_text(through("all.example"), 2, "Split brain")
    expect_refusal(setup, "two clusters serve", ["backup", "copies"], ["set", "timeout", "7"])
    for admin in (setup, through("all.example"), through("all.example", "app"), through("b.example")):
        expect_refusal(admin, "two clusters serve", ["cli", "INCR", "counter"])
    expect(setup.run("cli", "-h", "a.example", "GET", "key").stdout, "new\n", "-h chooses a side")
    expect_refusal(setup, "two clusters serve", ["set", "timeout", "7", "-h", "all.example"])
    expect(setup.run("status", "-h", "b.example").returncode, 2, "status always names both")
    expect(setup.run("cli", "-h", "b.example", "--leader", "GET", "key").stdout, "old\n", "the old leader")
    expect_backup(setup, 1, "-h", "b.example")


@contextlib.contextmanager
def never_refused(admin):
    """Runs `hamok cli` all the time."""
    is_over, errors = threading.Event(), []

    def run():
        while not is_over.wait(0.1):
            errors.append(admin.run("cli", "PING").stderr)
    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
    check(errors and not any("-h" in error for error in errors), errors)


def test_shards_that_join_and_leave():
    with shards.Shards(build.SERVER, [1, 1], meet=False) as (first, drained):
        waiting = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/node",
                             ["--cluster-enabled", "yes", "--cluster-meet", f"127.0.0.1:{nodes.free_port([])}",
                              "--cluster-slots", "0-5"])
        waiting.start()
        with never_refused(Admin.of(first)):
            shards.meet(drained, first)
            shards.await_agreement([first, drained])
            shards.migrate(first, drained, (100, 199))
            await_text(Admin.of(first), 0, "has 100 slots: 100-199")
            drained.do("CLIENT", "PAUSE", 600000, "WRITE")
            expect(first.do("CLUSTER", "DRAIN", drained.node_id()), "+OK", "DRAIN")
            await_text(Admin.of(first), 0, "A drain is ")
            check(Admin.of(first).status()["rebalance"]["drains"], "the drain in JSON")
            drained.do("CLIENT", "UNPAUSE")
            await_text(Admin.of(first), 0, "Healthy: a single node")
        await_text(Admin.of(drained), 2, "removed from")
        await_text(Admin.of([waiting]), 2, "has not joined")
        for node, text in ((drained[0], "removed from"), (waiting, "has not joined")):
            expect_refusal(Admin.of([node]), text, ["backup", "copies"], ["set", "timeout", "7"])
            expect(Admin.of([node]).run("cli", "PING").stdout, "PONG\n", "cli uses the URL's only node")
        expect(Admin.of(first).run("set", "-p", drained[0].address[1], "maxclients", "77").returncode, 0, "-p")
        expect([node.do("CONFIG", "GET", "maxclients")[1] == "77" for node in (first[0], drained[0])], [False, True],
               "only the chosen group has changed")
        admin = Admin.of([waiting, drained[0], first[0]])
        await_text(admin, 0, "Healthy: a single node", "Not joined to the cluster yet", "Removed from the cluster")
        expect([node["state"] for node in admin.status()["other_nodes"]], ["not joined", "removed"], "the states")
        expect(admin.run("cli", "CLUSTER", "MYID").stdout.strip(), first.node_id(), "cli uses the cluster")
