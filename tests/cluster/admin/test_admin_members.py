"""hamok add and remove on real nodes."""
import glob
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import threading

import pytest

from harness import build, nodes, scope, web
from harness.admin import PROGRAM, Admin, SetUp, enter_network
from harness.admin_steps import adding, start_from_file
from harness.checks import check, expect
from harness.config_files import use_file, with_files
from harness.process import Process
from harness.waits import await_fact


def expect_run(admin, status, text, *words):
    done = admin.run(*words)
    check(done.returncode == status and text in done.stdout + done.stderr, done)


def listed(path):
    (line,) = re.findall('^cluster "?([^"\n]*)', pathlib.Path(path).read_text(encoding="utf-8"), re.M)
    return sorted(line.split(","))


def expect_members(setup, letters):
    hosts = [f"{letter}.example" for letter in letters]
    status = setup.await_health("healthy")
    expect((len(status["nodes"]), len(status["findings"])), (len(hosts), 1), status)
    copies = sorted(glob.glob(setup.path + "/*/hamok.conf"))
    expect([pathlib.Path(path).parent.name for path in copies], hosts, "the folders")
    for path in copies + [setup.nodes[host].command[1] for host in hosts]:
        expect(listed(path), [f"{host}:6379" for host in hosts], path)
    seeds = re.search("^HAMOK_URL=rediss?://(.*)", pathlib.Path(setup.path, "agent.conf").read_text("utf-8"), re.M)[1]
    expect(sorted(seeds.split(",")),
           [f"{host}:6379" for host, path in zip(hosts, copies) if "raft-role witness" not in
            pathlib.Path(path).read_text(encoding="utf-8")], "the nodes in agent.conf")


@pytest.mark.smoke
def test_without_a_setup():
    first = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/node",
                       ["--requirepass", "pass word", "--raft-secret", "the \"cluster's\" secret", "--timeout", "77"])
    first.start()
    admin, port = Admin.of([first], REDISCLI_AUTH="pass word"), nodes.free_port([])
    name = f"127.0.0.1:{first.address[1]}"
    admin.await_health("healthy")
    expect_run(admin, 1, "last data node", "remove", name, "--yes")
    expect_run(admin, 1, "last data node", "add", f"127.0.0.1:{port}", "--witness", "--replace", name)
    expect_run(admin, 1, "is not a member", "add", f"127.0.0.1:{port}", "--replace", "typo")
    expect(os.listdir(admin.directory), [], "files after refusals")
    with adding(admin, f"127.0.0.1:{port}", "--replace", name) as read:
        second = start_from_file(admin, port)
        output = read("no longer a member")
    check("pass word" not in output and "cluster's\\" not in output, output)
    text = pathlib.Path(second.command[1]).read_text(encoding="utf-8")
    check("\ntimeout 77\n" in text and listed(second.command[1]) == [f"127.0.0.1:{port}"], text)
    check(str(second.do("GET", "key")).startswith("-NOAUTH"), "the new node has the password")
    admin, path = Admin.of([second], REDISCLI_AUTH="pass word"), pathlib.Path(second.command[1])
    path.write_text(text + "hz 20\n", encoding="utf-8")
    expect_run(admin, 1, "is not a member", "remove", "typo", "--yes")
    check("hz 20" in path.read_text(encoding="utf-8"), "an edit that waits for a restart")
    expect_run(admin, 0, "Stored the configuration", "add", "127.0.0.1")


def test_witness_with_named_users():
    first = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/node", [])
    use_file(first, "user default off", "user boss on >hidden ~* &* +@all", "raft-secret 0123456789abcdef")
    first.start()
    admin, port = Admin.of([first], HAMOK_USER="boss", REDISCLI_AUTH="hidden"), nodes.free_port([])
    admin.await_health("healthy")
    with adding(admin, f"127.0.0.1:{port}", "--witness"):
        witness = start_from_file(admin, port)
    check(str(witness.do("CONFIG", "GET", "raft-secret")).startswith("-NOAUTH"), "it needs a login")
    expect_run(admin, 0, "All nodes have the new secret", "rotate-secret")
    expect_run(admin, 0, "accepts the new password too", "password", "boss")


def test_list_on_the_command_line():
    cluster = with_files(2)
    names = [f"127.0.0.1:{node.address[1]}" for node in cluster.nodes]
    cluster.nodes[0].command += ["--cluster", ",".join(names)]
    with cluster as members:
        expect_run(Admin.of(members), 0, f"not stored on {names[0]} (", "add", names[1])


@pytest.mark.cluster(nodes=3)
def test_nodes_without_files(cluster):
    admin, lost = Admin.of(cluster), cluster.follower()
    name = f"127.0.0.1:{lost.address[1]}"
    expect_run(admin, 2, "needs a port", "remove", "127.0.0.1")
    expect_run(admin, 1, "--yes", "remove", name)
    lost.kill()
    expect_run(admin, 1, "quorum", "remove", f"127.0.0.1:{cluster.leader().address[1]}", "--yes")
    expect_run(admin, 1, f"--replace {name}", "add", name)
    shutil.rmtree(lost.directory)
    lost.start()
    advice = f"hamok add {name} --replace {name} --url {admin.target[1]}\n"
    await_fact(lambda: advice in admin.run("status").stdout, "the advice")
    expect_run(admin, 0, "not stored on", "add", name)
    expect_run(admin, 0, "2 voters are no safer", "remove", f"127.0.0.1:{cluster.leader().address[1]}", "--yes")
    first, second = (node["machine"] for node in admin.await_health("healthy")["nodes"])
    expect_run(admin, 1, "a member already", "add", first.replace("127.0.0.1", "localhost"), "--replace", second)
    expect(len(admin.await_health("healthy")["nodes"]), 2, "the members")


@pytest.mark.isolated
@pytest.mark.long
def test_life_of_a_setup():
    setup = SetUp("a.example")
    revoked = pathlib.Path(setup.path, "app-password").read_text(encoding="utf-8").strip()
    for words in (("ACL", "DELUSER", "app"), ("CONFIG", "SET", "raft-secret", "0123456789 changed", "timeout", "77")):
        setup.run("cli", *words)
    for host, *options in (("b.example",), ("c.example", "--witness")):
        with adding(setup, host, *options):
            setup.start(host)
    expect(setup.run("cli", "-h", "b.example", "CONFIG", "GET", "timeout").stdout, "timeout\n77\n", "a copied setting")

    setup.nodes["a.example"].kill()
    setup.await_health("degraded")
    key = pathlib.Path(setup.path, "a.example/node.key").read_bytes()
    with adding(setup, "a.example", "--replace", "a.example"):
        expect(pathlib.Path(setup.path, "a.example/node.key").read_bytes(), key, "the key that --renew signs")
        check("user app" not in pathlib.Path(setup.path, "a.example/hamok.conf").read_text(encoding="utf-8"), "users")
        setup.start("a.example")
    check("WRONGPASS" in setup.run("cli", "-h", "a.example", "AUTH", "app", revoked).stdout, "the revoked password")
    check("user app" in pathlib.Path(setup.path, "removed_machines/a.example.conf.1").read_text(encoding="utf-8"),
          "the old copy is kept")

    setup.nodes["c.example"].kill()
    expect_run(setup, 1, "timed out waiting for d.example to join", "add", "d.example", "--witness", "--timeout=0")
    with adding(setup, "d.example", "--replace", "c.example"):
        setup.start("d.example")
    check("witness" in setup.run("cli", "-h", "d.example", "INFO", "raft").stdout, "the folder decides the role")
    expect([listed(setup.nodes[f"{each}.example"].command[1]) for each in "abd"],
           [[f"{each}.example:6379" for each in "abd"]] * 3, "the lists")
    expect_run(setup, 0, "no longer a member", "remove", "d.example", "--yes")
    renewed = subprocess.check_output([PROGRAM + "-init", "--dir", setup.path, "--renew"], text=True)
    expect(re.findall(r"root@(\w)", renewed), ["a", "b"], "the machines of the set-up")


@pytest.mark.isolated
@pytest.mark.long
def test_leader_dies_under_writes():
    setup = SetUp("a.example", "b.example", "--witness", "c.example")
    acknowledged, stop = [], threading.Event()

    def write():
        for number in itertools.takewhile(lambda _: not stop.wait(0.05), range(2000)):
            if setup.run("cli", "SADD", "numbers", number).stdout == "1\n":
                acknowledged.append(str(number))
    writer = threading.Thread(target=write)
    writer.start()
    try:
        await_fact(lambda: acknowledged, "a write")
        leader = next(node["machine"] for node in setup.status()["nodes"] if node["role"] == "leader")
        with adding(setup, "d.example", "--replace", leader):
            setup.start("d.example")
            setup.nodes[leader].kill()
        count = len(acknowledged)
        await_fact(lambda: len(acknowledged) > count, "a later write")
    finally:
        stop.set()
        writer.join()
    expect(set(acknowledged) - set(setup.run("cli", "-h", "d.example", "SMEMBERS", "numbers").stdout.split()), set(),
           "lost writes")
    expect_members(setup, "abcd".replace(leader[0], ""))


@pytest.mark.isolated
@pytest.mark.long
@pytest.mark.no_sanitizers
def test_interruptions():
    """Each run gets one request further, and starts from the state that the previous one has left."""
    setup = SetUp("a.example", "b.example", "c.example", "--no-tls")
    setup.nodes["c.example"].kill()
    setup.await_health("degraded")
    for _ in setup.interruptions("add", "d.example", "--replace", "c.example", "--yes"):
        if "d.example" not in setup.nodes and os.path.exists(setup.path + "/d.example"):
            setup.start("d.example")
    expect_members(setup, "abd")
    check(list(setup.interruptions("remove", "a.example", "--yes")), "remove is interrupted")
    expect_members(setup, "bd")


@pytest.mark.isolated
@pytest.mark.long
def test_url_with_tls():
    setup = SetUp("a.example")
    url = ("--url", "rediss://a.example", "--cacert", setup.path + "/ca.crt", "--user")
    setup.run("cli", "ACL", "SETUSER", "viewer", "on", ">word", "+@all", "-config|set")
    expect_run(Admin(*url, "viewer", REDISCLI_AUTH="word"), 1, "name an administrator", "add", "b.example")
    admin = Admin(*url, "admin", "--password-file", setup.path + "/admin-password")
    expect_run(admin, 1, "does not resolve", "add", "typo.example", "--timeout=3")
    subprocess.run([PROGRAM + "-init", "--dir", setup.path, "--add", "--quiet", "b.example"], check=True)
    with adding(admin, "b.example") as read:
        text = pathlib.Path(admin.directory, "hamok-b.example-6379.conf").read_text(encoding="utf-8")
        text = text.replace(os.path.dirname(setup.nodes["a.example"].command[1]), "/etc/hamok")
        path = pathlib.Path(setup.path, "b.example/hamok.conf")
        path.write_text(text.replace("raft-secret ", "raft-secret wrong"), encoding="utf-8")
        setup.start("b.example")
        read("does not know our raft-secret")
        setup.nodes["b.example"].kill()
        path.write_text(text, encoding="utf-8")
        setup.start("b.example")
    expect(listed(setup.nodes["a.example"].command[1]), ["a.example:6379", "b.example:6379"], "the list")


@pytest.mark.isolated
def test_page_links():
    """The page links to the members that report an HTTP port."""
    enter_network()
    members = []
    for number, bind in ((1, "10.9.0.1"), (2, "127.0.0.1 -::1")):
        directory = scope.directory()
        members.append(Process([build.SERVER, "--dir", directory, "--bind", f"10.9.0.{number}", "--announce",
                                f"10.9.0.{number}:6379", "--cluster", "10.9.0.1:6379,10.9.0.2:6379", "--raft-secret",
                                "0123456789abcdef", "--http-port", "8379", "--http-bind", *bind.split()],
                               directory + "/log"))
        members[-1].http_port = 8379
        members[-1].start()
    await_fact(lambda: web.get(members[1], "/readyz").status == 200, "the cluster serves")
    await_fact(lambda: [("version" in member, "http_port" in member) for member in web.status(members[1])["members"]]
               == [(True, True), (True, False)], "only the first member has a page for others")
