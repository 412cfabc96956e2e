"""hamok set, password and rotate-secret on real nodes, and the ways to name and reach a cluster."""
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest

from harness import build, nodes, scope, shards
from harness.admin import PROGRAM, Admin, SetUp, enter_network
from harness.admin_steps import accepted, refuse, start, succeed, values
from harness.checks import check, expect
from harness.config_files import use_file, with_files
from harness.connection import Connection, is_listening
from harness.process import suspend
from harness.waits import await_fact, wait_until


def findings(admin):
    return str(admin.status()["findings"])


@pytest.mark.smoke
def test_set_on_a_single_node(directory):
    (directory / "secret").write_text("hidden")
    with with_files(1, lines=[f"sentinel-requirepass-file {directory}/secret",
                              "user weak on nopass +@all -config|rewrite"]) as (node,):
        admin = Admin.of([node])
        for reason, *words in (("hamok password default", "requirepass", "hidden"), ("disconnect", "port", "1"),
                               ("hamok rotate-secret", "RAFT-SECRET", "hidden"), ("quote", "save", "60", "1"),
                               ("standard input", "masterauth", "hidden"), ("is empty", "masterauth"),
                               ("no setting", "nonsense", "1"), ("RAFT SET databases", "databases", "3"),
                               ("restart the nodes one by one", "http-bind", "127.0.0.2"),
                               ("previous settings", "timeout", "9", "hz", "x"),
                               ("locks this program out", "timeout", "9", "maxclients", "1"),
                               ("may not run CONFIG REWRITE", "timeout", "9", "--user", "weak")):
            refuse(admin, reason, "set", *words)
        refuse(admin, "sentinel-requirepass-file", "set", "sentinel-requirepass", stdin="hidden")
        refuse(admin, "has no raft-secret", "rotate-secret")
        expect(values([node], "timeout"), ["0"], "after the refusals")
        check("hidden" not in succeed(admin, "set", "masterauth", "-", "save", "60 1", stdin="hidden\n"), "the output")
        start([node])
        expect(values([node], "masterauth") + values([node], "save"), ["hidden", "60 1"], "after a restart")


def test_set_on_several_nodes():
    cluster = nodes.Cluster(build.SERVER, 3, ["--admin-socket", "yes"], witnesses=1)
    first, second, witness = cluster.nodes
    use_file(first)
    use_file(second, "raft-fsync no")
    with cluster as members:
        admin = Admin.of(members)
        first.do("CONFIG", "SET", "timeout", "77")
        check("Settings differ: timeout is" in findings(admin), "the note")
        refuse(admin, "previous settings", "set", "timeout", "88", "lfu-log-factor", "3", "appendfsync", "always")
        expect(values(members, "timeout") + values([first], "lfu-log-factor"), ["77", "0", "0", "10"], "the undo")
        output = succeed(admin, "set", "timeout", "99", "lfu-log-factor", "3", "maxmemory", "1gb")
        check(f"{witness.address[1]} has no configuration file" in output, output)
        expect(values(members, "timeout") + values([witness], "maxmemory"), ["99", "99", "99", "0"], "the values")
        check(all("lfu-log-factor 3" in node.config.read_text() for node in (first, second)), "the files")
        check("timeout" not in findings(admin), "the note is gone")
        refuse(admin, "no configuration file", "rotate-secret")
        refuse(Admin("--socket", first.directory + "/admin.sock"), "does not reach", "set", "timeout", "1")
        witness.kill()
        refuse(admin, "needs every node", "set", "timeout", "1")


def test_command_line_overrides_the_file():
    (node,) = with_files(1, ["--requirepass", "old", "--slave-priority", "5"]).nodes
    start([node])
    admin = Admin.of([node], REDISCLI_AUTH="old")
    for name, warns in (("replica-priority", True), ("SLAVE-PRIORITY", True), ("timeout", False)):
        expect("on the command line of 127.0.0.1" in succeed(admin, "set", name, "7"), warns, name)
    succeed(admin, "password", "default", "--stdin", stdin="new")
    output = succeed(admin, "password", "default", "--stdin", "--finish", stdin="new")
    check("--requirepass on the command line" in output, output)


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_interrupted_set():
    with with_files(2) as members:
        admin = Admin.of(members)
        for request in range(1, 100):
            words = ("set", "timeout", str(100 + request), "lfu-log-factor", str(100 + request))
            if not admin.run_killed(request, *words):
                break
            succeed(admin, *words)
            for node in members:
                expect(re.findall(r"^(?:timeout|lfu-log-factor) (\d+)", node.config.read_text(), re.M), [words[2]] * 2,
                       f"the file, before request {request}")


def test_password_of_users_in_an_acl_file(directory):
    users = directory / "users.acl"
    users.write_text("user app on >old +@all\nuser gone off >old\n")
    with with_files(1, lines=[f"aclfile {users}"]) as (node,):
        admin = Admin.of([node])
        for reason, *words in (("no user", "nobody"), ("disabled", "gone"), ("not known here", "app", "--finish"),
                               ("no terminal", "default")):
            refuse(admin, reason, "password", *words)
        new = re.search("[0-9a-f]{64}", succeed(admin, "password", "app"))[0]
        refuse(admin, "several passwords", "password", "app")
        refuse(admin, "not been added", "password", "app", "--finish", "--stdin", stdin="hidden")
        status, screen = admin.converse(["password", "app", "--finish"], ("Enter", "old"), ("[y/N]", ""))
        check(status == 1 and "cancelled" in screen, screen)
        expect(accepted(node, "app", "old", new), ["old", new], "before --finish")
        status, screen = admin.converse(["password", "app", "--finish"], ("Enter", new))
        check(status == 0 and new not in screen, screen)
        expect(node.do("ACL", "LOAD"), "+OK", "ACL LOAD")
        expect(accepted(node, "app", "old", new), [new], "after --finish")
        status, screen = admin.converse(["password", "default", "--stdin"], ("Enter", "first"), ("[y/N]", "y"))
        expect(status, 0, screen)
        start([node])
        expect(accepted(node, "default", "first", "other"), ["first"], "the first password")


@pytest.mark.parametrize("is_killed", [False, pytest.param(True, marks=[pytest.mark.long, pytest.mark.no_sanitizers])])
def test_requirepass_with_a_witness(is_killed):
    members = nodes.Cluster(build.SERVER, 3, witnesses=1).nodes
    for node in members:
        use_file(node, "requirepass hidden-0")
    start(members)
    old_files = [node.config.read_text() for node in members[:2]]
    for request in range(1, 100):
        old, new = f"hidden-{request - 1}", f"hidden-{request}"
        admin, was_killed = Admin.of(members, REDISCLI_AUTH=old), False
        for *options, passwords in (([old, new],), ("--finish", [new])):
            words = ("password", "default", "--stdin", *options)
            was_killed |= is_killed and admin.run_killed(request, *words, stdin=new.encode())
            check("hidden" not in succeed(admin, *words, stdin=new), "the output")
            expect(accepted(members[1], "default", old, new), passwords, f"{words} before request {request}")
        for node in members:
            lines = re.findall("^(?:requirepass|user) .*", node.config.read_text(), re.M)
            expect(lines, [f"requirepass {new}"], "file")
        if not was_killed:
            break
    for node, text in zip(members, old_files):
        node.config.write_text(text)
    start(members)
    expect([accepted(node, "default", "hidden-0", old, new) for node in members], [[new]] * 3, "with the old files")


@pytest.mark.parametrize("has_log", ["yes", "no"])
def test_added_password_and_a_restart(has_log):
    members = with_files(1, lines=[f"raft-log {has_log}", "requirepass old"]).nodes
    start(members)
    output = succeed(Admin.of(members, REDISCLI_AUTH="old"), "password", "default", "--stdin", stdin="new")
    start(members)
    expect("a restart before --finish" in output, accepted(members[0], "default", "new") == [], "the warning")


def test_first_password_and_users_of_a_witness():
    cluster = nodes.Cluster(build.SERVER, 3, witnesses=1)
    for node in cluster.nodes:
        use_file(node, "user app on >old +@all")
    with cluster as members:
        admin = Admin.of(members)
        succeed(admin, "password", "app", "--stdin", stdin="hidden")
        refuse(admin, "would still accept", "password", "app", "--stdin", "--finish", stdin="hidden")
        expect(accepted(members[0], "app", "old"), ["old"], "after the refusal")
        new = re.search("[0-9a-f]{64}", succeed(admin, "password", "default", "--yes"))[0]
        start(members)
        expect([accepted(node, "default", "other", new) for node in members], [[new]] * 3, "after a restart")


def test_two_shards():
    both = shards.Shards(build.SERVER, [2, 2], nodes.CALM, spread=True, standalone=True)
    members = [node for cluster in both.clusters for node in cluster.nodes]
    for node in members:
        use_file(node, "user app on >old +@all")
    with both as groups:
        admin, replies = Admin.of(members[:1]), []
        with shards.writing(groups[0].leader().standalone, replies):
            await_fact(lambda: replies, "writes before the changes")
            output = succeed(admin, "rotate-secret")
            succeed(admin, "set", "timeout", "99", "lfu-log-factor", "3")
            succeed(admin, "password", "app", "--stdin", stdin="new")
            succeed(admin, "password", "app", "--stdin", "--finish", stdin="new")
            count = len(replies)
            await_fact(lambda: len(replies) > count + 4, "writes after the changes")
        expect(replies, [1 + i // 2 for i in range(len(replies))], "the replies")
        (secret,) = set(values(members, "raft-secret"))
        check(secret != shards.SECRET and secret not in output and not os.listdir(admin.directory), "the new secret")
        expect(len({re.search("^user app .*", node.config.read_text(), re.M)[0] for node in members}), 1, "user lines")
        check(all("lfu-log-factor 3" in node.config.read_text() for node in members), "the files")
        start(members)
        expect([values(members, name) for name in ("raft-secret", "timeout")], [[secret] * 4, ["99"] * 4], "restarted")
        expect([accepted(node, "app", "old", "new") for node in members], [["new"]] * 4, "the passwords")
        members[3].kill()
        members[3].command += ["--raft-secret", shards.SECRET]
        members[3].start()
        await_fact(lambda: "has a different raft-secret" in members[3].log(), "the old secret is refused")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_interrupted_rotation():
    """It logs in, because a node without a leader shows no secret to an anonymous client."""
    with with_files(2, ["--raft-secret", "hidden"], ["user boss on >word ~* &* +@all"]) as members:
        admin, secrets = Admin.of(members, HAMOK_USER="boss", REDISCLI_AUTH="word"), {"hidden"}
        for request in admin.interruptions("rotate-secret"):
            stored = [path.read_text().strip() for path in pathlib.Path(admin.directory).iterdir()]
            check(set(values(members, "raft-secret")) <= secrets | set(stored), "it is stored before it is used")
            if len(set(values(members, "raft-secret"))) > 1:
                is_together = values(members[:1], "raft-secret")[0] in members[1].config.read_text()
                members[1].kill()
                members[1].start()
                wait_until(lambda: b"raft_num_nodes:2" in members[1].ask("INFO raft"), "the node answers", members)
                wait_until(lambda: is_together or b"master" not in members[0].ask("ROLE"), "no quorum", members)
            succeed(admin, "rotate-secret")
            admin.await_health("healthy")
            (secret,) = set(values(members, "raft-secret"))
            check(secret not in secrets and stored in ([], [secret]), f"the secret, before request {request}")
            check(all(secret in node.config.read_text() for node in members), "the files")
            secrets.add(secret)


@pytest.mark.no_sanitizers
def test_restart_during_a_rotation():
    """The node returns with the old secret, so it has no leader, and shows no secret to an anonymous client."""
    with with_files(3, ["--raft-secret", "hidden"]) as members:
        admin, (*others, last) = Admin.of(members), sorted(members, key=lambda node: node.address)
        admin.await_health("healthy")
        check(admin.run_killed(("STORE", 1), "rotate-secret"), "it is interrupted")
        last.kill()
        last.start()
        wait_until(lambda: b"raft_num_nodes:3" in last.ask("INFO raft"), "the node answers", members)
        nodes.wait_until_served(others)
        refuse(admin, f"except 127.0.0.1:{last.address[1]}", "rotate-secret")
        (secret,) = set(values(others, "raft-secret"))
        check(all(secret in node.config.read_text() for node in others), "the files")


@pytest.mark.isolated
def test_setup():
    setup = SetUp("a.example", "b.example", "--witness", "c.example")
    path = pathlib.Path(setup.path)
    old_password, old_common = (path / "admin-password").read_text(), (path / "common.conf").read_text()
    old_copy = (path / "a.example/hamok.conf").read_text()
    machine = pathlib.Path(setup.nodes["a.example"].command[1])
    old_file = machine.read_text()
    refuse(setup, "locks this program out", "set", "tls-auth-clients", "yes")
    subprocess.run(["mount", "--bind", machine, machine], check=True)
    wait_until(lambda: "config_file_writable:0" in succeed(setup, "cli", "-h", "a.example", "INFO"), "it is mounted")
    refuse(setup, "a.example cannot write", "password", "app")
    subprocess.run(["umount", machine], check=True)
    wait_until(lambda: "config_file_writable:1" in succeed(setup, "cli", "-h", "a.example", "INFO"), "it is writable")
    succeed(setup, "set", "raft-history", "1h", "save", "3600 1", "client-output-buffer-limit", "pubsub 9mb 8mb 7")
    succeed(setup, "rotate-secret")
    succeed(setup, "password", "admin")
    check("of a.example has an old password" in findings(setup), "the note before --finish")
    succeed(setup, "password", "admin", "--finish")
    expect(len(setup.status()["findings"]), 1, findings(setup))

    subprocess.run([PROGRAM + "-init", "--dir", path, "--add", "d.example"], check=True, capture_output=True)
    secret = succeed(setup, "cli", "CONFIG", "GET", "raft-secret").split()[1]
    for name in ("common.conf", "a.example/hamok.conf", "c.example/hamok.conf", "d.example/hamok.conf"):
        text = (path / name).read_text()
        check(f"raft-secret {secret}\n" in text and secret not in old_common, name)
        expect("raft-history 1h" in text, not name.startswith("c."), name)
    subprocess.run([*setup.install("d.example").command, "--check-config"], check=True, capture_output=True)
    subprocess.run(["rm", "-r", path / "d.example"], check=True)

    machine.write_text(re.sub("raft-secret .*", f"raft-secret {secret}", old_file))
    for node in setup.nodes.values():
        node.kill()
        node.start()
    succeed(setup, "status", "--wait", "healthy")
    check("a.example has skipped an edit" in findings(setup), "the warning about the old password")
    (path / "old").write_text(old_password)
    for host in ("a.example", "b.example"):
        refuse(setup, "WRONGPASS", "cli", "--password-file", path / "old", "-h", host, "PING")
    (path / "a.example/hamok.conf").write_text(old_copy)
    check("of a.example has an old password" in findings(setup), "the note on an old copy")
    (path / "common.conf").write_text(old_common)
    check("of b.example has an old raft-secret" in findings(setup), "the note on the secret")


@pytest.mark.long
@pytest.mark.isolated
@pytest.mark.no_sanitizers
def test_interrupted_change_of_our_own_password():
    setup = SetUp("a.example", "--no-tls")
    path = pathlib.Path(setup.path)
    for request in range(1, 100):
        old = (path / "admin-password").read_text()
        was_killed = setup.run_killed(request, "password", "admin")
        pending = [each.read_text() for each in path.glob("*.next")]
        succeed(setup, "password", "admin")
        new = (path / "admin-password").read_text()
        check(new != old and pending in ([], [new]), f"the password, before request {request}")
        expect(len(re.findall("^[0-9a-f]{64}$", succeed(setup, "cli", "ACL", "GETUSER", "admin"), re.M)), 2, "hashes")
        was_killed |= setup.run_killed(request, "password", "admin", "--finish")
        succeed(setup, "password", "admin", "--finish")
        with Connection(("a.example", 6379)) as client:
            expect([client.do("AUTH", "admin", each.strip())[0] for each in (old, new)], ["-", "+"], "the logins")
        if not was_killed:
            break


@pytest.mark.isolated
def test_default_targets():
    """The case has its own mounts, so the package's directory is one that it has made."""
    enter_network()
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/var/lib"], check=True)
    scope.on_exit(subprocess.run, ["umount", "-l", "/var/lib"])
    node = nodes.Node(build.SERVER, nodes.free_port([]), "/var/lib/hamok", ["--admin-socket", "yes"])
    start([node])
    wait_until(lambda: is_listening("/var/lib/hamok/admin.sock"), "the socket", [node])
    setup = SetUp("a.example", "--no-tls")
    setup.target, url = (), f"redis://127.0.0.1:{node.address[1]}"

    def user(*words, **environment):
        return setup.run("cli", *words, "ACL", "WHOAMI", **environment).stdout.strip()

    expect(user(), "(admin-socket)", "the local socket")
    setup.directory = os.path.dirname(setup.path)
    expect(user(), "admin", "./hamok-setup comes first")
    expect(user(HAMOK_URL=url), "default", "a variable comes before that")
    expect(user("--setup", setup.path, HAMOK_URL=url), "admin", "an option comes before that")
    refuse(setup, "more than one cluster", "status", "--setup", setup.path, "--url", url)
    setup.nodes["a.example"].kill()
    expect(user(), "", "no other source after a failure")


@pytest.mark.isolated
def test_localhost():
    """The case has its own network, and hides the directories of any real node."""
    enter_network()
    for path in filter(os.path.isdir, ("/var/lib/hamok", "/data")):
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", path], check=True)
        scope.on_exit(subprocess.run, ["umount", "-l", path])
    start([nodes.Node(build.SERVER, 6379, scope.directory() + "/node", ["--requirepass", "hidden"])])
    admin = Admin("-", REDISCLI_AUTH="hidden")
    admin.target = ()
    for words in (("status",), ("cli", "PING"), ("backup", "copies")):
        done = admin.run(*words)
        expect((done.returncode, done.stderr.count("default is redis://localhost:6379")), (0, 1), done)
    refuse(admin, "no cluster is named", "set", "timeout", "1")


def test_client_certificate(directory):
    subprocess.run([PROGRAM + "-certificates", directory / "tls"], check=True, capture_output=True)
    port, tls = nodes.free_port([]), directory / "tls"
    with with_files(1, lines=[f"tls-port {port}", f"tls-cert-file {tls}/server.crt", f"tls-key-file {tls}/server.key",
                              f"tls-ca-cert-file {tls}/ca.crt"]) as members:
        admin = Admin("--url", f"rediss://localhost:{port}", "--cacert", tls / "ca.crt")
        refuse(admin, "--cert", "set", "timeout", "9")
        refuse(admin, "belong together", "set", "timeout", "9", "--cert", tls / "client.crt")
        succeed(admin, "set", "timeout", "9", "--cert", tls / "client.crt", "--key", tls / "client.key")
        expect(values(members, "timeout"), ["9"], "the setting")


@pytest.mark.no_sanitizers
@pytest.mark.parametrize("is_started", [False, pytest.param(True, marks=pytest.mark.long)])
def test_volume_is_lost_during_a_rotation(is_started):
    """No node can join members with different secrets, so the rotation must end without the lost one."""
    with with_files(3, ["--raft-secret", "hidden"], ["raft-replace-lost yes"]) as members:
        admin = Admin.of(members)
        admin.await_health("healthy")
        members[0].do("SET", "key", 1)
        next(_ for _ in admin.interruptions("rotate-secret") if os.listdir(admin.directory))
        (pending,) = pathlib.Path(admin.directory).iterdir()
        for node, secret in zip(members, (pending.read_text().strip(), "hidden", "hidden")):
            expect(node.do("CONFIG", "SET", "raft-secret", secret), "+OK", "the rotation has reached one node")
        *others, lost = members
        lost.kill()
        shutil.rmtree(lost.directory)
        suspend(others[1])
        refuse(admin, "needs every node", "rotate-secret")
        check(os.listdir(admin.directory), "without a majority, the rotation stays unfinished")
        others[1].process.send_signal(signal.SIGCONT)
        if is_started:
            lost.start()
            await_fact(lambda: "has a different raft-secret" in lost.log(), "it meets both secrets")
        refuse(admin, f"except 127.0.0.1:{lost.address[1]}", "rotate-secret")
        (secret,) = set(values(others, "raft-secret"))
        check(all(secret in node.config.read_text() for node in others), "the files")
        expect(os.listdir(admin.directory), [], "the pending secret")
        lost.kill()
        refuse(admin, "needs every node", "rotate-secret")
        lost.config.write_text(lost.config.read_text().replace("hidden", secret))
        lost.start()
        await_fact(lambda: lost.ask("GET key") == b"$1\r\n1\r\n", "it rejoins")
        expect(len(admin.await_health("healthy")["nodes"]), 3, "the members")
