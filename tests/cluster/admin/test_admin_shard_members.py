"""hamok-init --shard, and the commands for members, settings and secrets on several shards."""
import os
import pathlib
import re
import shutil

import pytest
import redis

from harness import build, nodes, scope
from harness.admin import Admin, SetUp
from harness.admin_steps import adding, refuse, start, start_from_file, succeed
from harness.checks import check, expect
from harness.config_files import use_file
from harness.waits import await_fact, wait_until

KEYS = {f"key:{number}": str(number) for number in range(20)}


def listed(path, name):
    """The first letters or the ports of the directive's addresses."""
    lines = re.findall(f'^{name} "?([^"\n]*)', pathlib.Path(path).read_text(encoding="utf-8"), re.M)
    return sorted(each[0] if ".example" in each else each.split(":")[1] for each in re.split("[, ]", lines[-1]))


def await_two_shards(admin):
    wait_until(lambda: [each["text"][:8] for each in admin.status()["findings"]] == ["2 shards"], "nothing is wrong")


def expect_shards(setup, *shards):
    """A shard is a text of first letters, with a capital for a witness."""
    await_two_shards(setup)
    meet = sorted(letter for letter in "".join(shards) if letter.islower())
    expect(sorted(path.parent.name[0] for path in pathlib.Path(setup.path).glob("*/hamok.conf")),
           sorted("".join(shards).lower()), "the folders")
    for shard in shards:
        for letter in shard:
            host = f"{letter.lower()}.example"
            for path in (f"{setup.path}/{host}/hamok.conf", setup.nodes[host].command[1]):
                expect(listed(path, "cluster"), sorted(shard.lower()), path)
                check(letter.isupper() or listed(path, "cluster-meet") == meet, path)


def printed_url(setup, name):
    return re.findall(f"export {name}='(.*)'", pathlib.Path(setup.path, "steps.txt").read_text(encoding="utf-8"))[-1]


def expect_keys(admin):
    expect(admin.run("cli", stdin="".join(f"GET {key}\n" for key in KEYS).encode()).stdout.split(),
           list(KEYS.values()), "the values")


def use_printed_urls(setup):
    with redis.RedisCluster.from_url(printed_url(setup, "REDIS_CLUSTER_URL"), ssl_ca_certs=setup.path + "/ca.crt",
                                     ssl_check_hostname=True) as client:
        for key, value in KEYS.items():
            client.set(key, value)
        expect(len(client.get_primaries()), 2, "the shards")
    with redis.from_url(printed_url(setup, "REDIS_URL"), decode_responses=True) as client:
        expect({key: client.get(key) for key in client.scan_iter()}, KEYS, "what a standalone client reads")
    expect(succeed(setup, "cli", "ACL", "LOG").strip(), "", "what the clients were refused")


def lose(setup, *hosts):
    for host in hosts:
        setup.nodes[host].kill()
        for entry in pathlib.Path(setup.nodes[host].command[1]).with_name("data").iterdir():
            (shutil.rmtree if entry.is_dir() else os.remove)(entry)


@pytest.mark.isolated
def test_two_shards_from_scratch():
    setup = SetUp("--shard", "a.example", "--shard", "b.example")
    await_two_shards(setup)
    use_printed_urls(setup)
    refuse(setup, "hamok add c.example --shard-of a.example", "add", "c.example")
    refuse(setup, "different shards", "add", "a.example", "--replace", "b.example")
    refuse(setup, "typo is not a member", "add", "c.example", "--shard-of", "typo")
    refuse(setup, "hamok shard remove b.example", "remove", "b.example", "--yes")
    expect_shards(setup, "a", "b")
    with adding(setup, "c.example", "--replace", "b.example"):
        setup.start("c.example")
    setup.nodes["b.example"].kill()
    expect_shards(setup, "a", "c")
    expect_keys(setup)

    # The first shard's file has its cluster-slots, and at first named only a node that is gone by now.
    lose(setup, "a.example")
    setup.nodes["a.example"].start()
    await_fact(lambda: "belongs to a shard that has lost its data" in setup.nodes["a.example"].log(), "it waits")
    check("CLUSTERDOWN" in setup.run("cli", "-h", "a.example", "SET", "key:0", "new").stdout, "it serves nothing")
    check("the group of a.example has not joined" in setup.run("cli", "-h", "a.example", "RAFT", "HEALTH").stdout,
          "a single node knows its name")


@pytest.mark.isolated
@pytest.mark.long
def test_life_of_a_sharded_setup():
    setup = SetUp("--sentinel", "--client-name", "all.example", "--shard", "a.example", "--shard",
                  "b.example,c.example", "--witness", "d.example")
    await_two_shards(setup)
    use_printed_urls(setup)
    for words in (("password", "admin"), ("password", "admin", "--finish"), ("password", "app"),
                  ("password", "app", "--finish"), ("set", "timeout", "77", "maxmemory-policy", "volatile-lru"),
                  ("rotate-secret",)):
        succeed(setup, *words)
    expect_shards(setup, "a", "bcD")

    setup.nodes["c.example"].kill()
    advice = f"hamok add NEW --replace c.example --setup {setup.path}\n"
    await_fact(lambda: advice in setup.run("status").stdout, "the advice")
    for host, role in (("c.example", "data"), ("d.example", "witness")):
        setup.nodes[host].kill()
        await_fact(lambda host=host: f"{host} is down" in setup.run("status").stdout, "it is down")
        with adding(setup, host, "--replace", host):
            setup.start(host)
        check(f"raft_node_role:{role}" in succeed(setup, "cli", "-h", host, "INFO", "raft"), "its role")
    with adding(setup, "e.example", "--shard-of", "a.example") as read:
        setup.start("e.example")
        read("hamok add HOST --shard-of")
    expect(succeed(setup, "cli", "-h", "e.example", "CONFIG", "GET", "timeout"), "timeout\n77\n", "a setting")
    expect_shards(setup, "ae", "bcD")
    succeed(setup, "remove", "a.example", "--yes")
    setup.nodes["a.example"].kill()
    expect_shards(setup, "e", "bcD")
    expect_keys(setup)

    path = pathlib.Path(setup.path, "b.example/hamok.conf")
    path.write_text(path.read_text(encoding="utf-8") + "cluster-meet a.example:6379 b.example:6379\n", encoding="utf-8")
    check("of b.example has no other shard in cluster-meet" in succeed(setup, "status"), "an outdated copy")
    succeed(setup, "add", "b.example")
    expect_shards(setup, "e", "bcD")


@pytest.mark.isolated
@pytest.mark.long
def test_a_shard_is_down():
    setup = SetUp("--shard", "a.example", "--shard", "b.example,c.example", "--witness", "d.example")
    await_two_shards(setup)
    with redis.from_url(printed_url(setup, "REDIS_URL")) as old:
        check(old.ping() and "user=app" in succeed(setup, "cli", "-h", "a.example", "CLIENT", "LIST"), "a client")
        succeed(setup, "password", "app")
        for letter in "bcd":
            setup.nodes[f"{letter}.example"].kill()
        await_fact(lambda: "there is no quorum" in setup.run("status").stdout, "the shard is down")
        advice = setup.run("status").stdout
        check(re.search("hamok shard remove [bc].example --lost --from BACKUP --setup ", advice), advice)
        for letter in "bd":
            refuse(setup, "there is no quorum", "remove", f"{letter}.example", "--yes")
            refuse(setup, "there is no quorum", "add", "e.example", "--replace", f"{letter}.example")
        check("not stored on" in succeed(setup, "add", "a.example"), "the other shard's members can change")
        expect(listed(setup.nodes["a.example"].command[1], "cluster-meet"), list("abc"), "the list stays complete")
        refuse(setup, "will follow only when they catch up", "password", "app", "--finish")
        check("user=app" not in succeed(setup, "cli", "-h", "a.example", "CLIENT", "LIST"), "the client is closed")
    for letter in "bcd":
        setup.nodes[f"{letter}.example"].start()
    setup.await_health("healthy")
    succeed(setup, "password", "app", "--finish")
    expect_shards(setup, "a", "bcD")


@pytest.mark.isolated
@pytest.mark.long
@pytest.mark.no_sanitizers
def test_interruptions():
    """Each run gets one request further, and starts from the state that the previous one has left."""
    setup = SetUp("--no-tls", "--shard", "a.example", "--shard", "b.example,c.example,d.example")
    await_two_shards(setup)
    for _ in setup.interruptions("add", "e.example", "--replace", "c.example", "--yes"):
        if "e.example" not in setup.nodes and os.path.exists(setup.path + "/e.example"):
            setup.start("e.example")
    setup.nodes["c.example"].kill()
    expect_shards(setup, "a", "bde")
    check(list(setup.interruptions("remove", "d.example", "--yes")), "remove is interrupted")
    setup.nodes["d.example"].kill()
    expect_shards(setup, "a", "be")


@pytest.mark.smoke
def test_shards_that_have_met_by_hand():
    """Their files have neither cluster-enabled nor cluster-meet."""
    first, second = (nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/node", []) for _ in range(2))
    for node in (first, second):
        use_file(node)
        start([node])
        expect(node.do("CONFIG", "SET", "cluster-enabled", "yes"), "+OK", "cluster mode")
    await_fact(lambda: second.do("CLUSTER", "MEET", *first.address) == "+OK", "MEET")
    admin, port = Admin.of([first]), nodes.free_port([])
    await_two_shards(admin)
    with adding(admin, f"127.0.0.1:{port}", "--replace", f"127.0.0.1:{second.address[1]}"):
        third = start_from_file(admin, port)
    for node in (first, third):
        expect(listed(node.command[1], "cluster-meet"), sorted(map(str, (first.address[1], port))), "cluster-meet")
    second.kill()
    start([first])
    await_two_shards(admin)
