"""hamok set, password, rotate-secret, add and remove destroy nothing without a question: no edit that awaits a restart,
no setting of a new member, no keys and no history."""
import pathlib
import re
import subprocess

import pytest

from harness import build, nodes
from harness.admin import Admin, SetUp
from harness.admin_steps import accepted, adding, refuse, start, start_from_file, succeed, values
from harness.checks import check, expect
from harness.config_files import use_file, with_files
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

SECRET = ["--raft-secret", "0123456789abcdef"]


def edit(path, old, new):
    text = path.read_text()
    check(old in text, text)
    path.write_text(text.replace(old, new))


def name_of(node):
    return f"127.0.0.1:{node.address[1]}"


def test_edits_survive_every_command(directory):
    cluster, included = with_files(2, SECRET), directory / "more.conf"
    included.write_text("user intern on >old\nset-max-intset-entries 7\ntimeout 3\n")
    for node in cluster.nodes:
        with node.config.open("a") as file:
            file.write("hz 20\nslowlog-max-len 9\nlfu-log-factor 3\nlfu-decay-time 5\ntimeout 4\n"
                       f"user app on >old +@all\nuser gone on >old\nuser moved on >old\ninclude {included}\n")
    with cluster as members:
        admin = Admin.of(members)
        edit(included, "user intern on >old\nset-max-intset-entries 7", "set-max-listpack-value 8")
        for node in members:
            edit(node.config, "hz 20\nslowlog-max-len 9\nlfu-log-factor 3\nlfu-decay-time 5\n",
                 "hz 30\ntcp-keepalive 7\nlfu-log-factor 4\nmaxmemory-samples 9\n")
            edit(node.config, "user gone on >old\nuser moved on >old\n", "user moved on >new\nuser fresh on >new\n")
        succeed(admin, "set", "timeout", "99", "hash-max-ziplist-entries", "11")
        succeed(admin, "password", "app", "--stdin", stdin="new")
        succeed(admin, "password", "app", "--stdin", "--finish", stdin="new")
        succeed(admin, "rotate-secret")
        for _ in range(2):
            port = nodes.free_port([])
            with adding(admin, f"127.0.0.1:{port}"):
                members.append(start_from_file(admin, port))
        succeed(admin, "remove", name_of(members.pop()), "--yes")
        start(members[:2])
        for user in ("gone", "intern"):
            await_fact(lambda user=user: not accepted(members[0], user, "old"), f"{user} is deleted")
        for user in ("app", "moved", "fresh"):
            expect(accepted(members[1], user, "old", "new"), ["new"], user)
        wanted = {"hz": "30", "slowlog-max-len": "128", "tcp-keepalive": "7", "timeout": "99", "lfu-log-factor": "4",
                  "lfu-decay-time": "1", "maxmemory-samples": "9", "set-max-intset-entries": "512",
                  "set-max-listpack-value": "8", "hash-max-listpack-entries": "11"}
        await_fact(lambda: all(values(members[:2], name) == [value] * 2 for name, value in wanted.items()), wanted)


@pytest.mark.smoke
def test_edit_of_the_same_item(directory):
    included = directory / "more.conf"
    included.write_text("hz 20\n")
    with with_files(1, SECRET, ["timeout 5", "user app on >old +@all", f"include {included}"]) as (node,):
        admin, text = Admin.of([node]), node.config.read_text()
        for path, old, new, *words in (
                (node.config, "timeout 5", "timeout 6", "set", "maxclients", "50", "timeout", "7"),
                (node.config, "timeout 5", "", "set", "timeout", "7"),
                (node.config, "timeout 5", "timeout 5\nslave-priority 3", "set", "replica-priority", "7"),
                (included, "hz 20", "hz 21", "set", "hz", "22"),
                (node.config, ">old", ">other", "password", "app"),
                (node.config, "user app on >old +@all", "#", "password", "app"),
                (node.config, "timeout 5", "timeout 5\nrequirepass hidden", "password", "default", "--yes"),
                (node.config, SECRET[1], "hidden", "rotate-secret"),
                (node.config, "timeout 5", "timeout 5\ncluster a:1,b:1", "add", "127.0.0.1:1", "--timeout=0")):
            before = path.read_text()
            edit(path, old, new)
            edited = path.read_text()
            done = admin.run(*words)
            check(done.returncode == 1 and "hidden" not in done.stderr, done)
            check(re.search(f"on 127.0.0.1, an edit .*{path}.*\nNext: restart 127.0.0.1 or undo", done.stderr), done)
            expect(path.read_text(), edited, "the file")
            path.write_text(before)
        expect([values([node], name)[0] for name in ("timeout", "hz", "raft-secret")], ["5", "20", SECRET[1]], "values")
        expect((len(node.do("ACL", "GETUSER", "app")[3]), node.config.read_text()), (1, text), "nothing has changed")

        edit(node.config, "timeout 5", "timeout 6\nmaxclients 60\ntimeot 1")
        refuse(admin, "did you mean 'timeout'", "set", "hz", "22")
        edit(node.config, "timeot 1", f"cluster {name_of(node)}")
        node.do("CONFIG", "SET", "maxclients", "60", "tcp-keepalive", "1")
        succeed(admin, "set", "timeout", "6", "maxclients", "70", "tcp-keepalive", "2")
        edit(node.config, ">old +@all", ">old +@all ~*")
        node.do("ACL", "SETUSER", "app", "~*")
        succeed(admin, "password", "app")
        succeed(admin, "add", name_of(node))
        node.do("CONFIG", "SET", "timeout", "8")
        node.do("CONFIG", "REWRITE")
        node.do("CONFIG", "SET", "timeout", "9")
        succeed(admin, "set", "timeout", "10")


@pytest.mark.parametrize("arguments, added", [([], ""), (["--save", "70 7"], " 70 7")])
def test_save_points_from_outside_the_file(monkeypatch, arguments, added):
    monkeypatch.setenv("HAMOK_DEFAULTS", "save 60 6")
    with with_files(1, arguments) as (node,):
        admin = Admin.of([node])
        succeed(admin, "set", "save", "100 1")
        succeed(admin, "set", "save", "200 2")
        node.do("CONFIG", "SET", "save", "300 3")
        node.do("CONFIG", "REWRITE")
        succeed(admin, "set", "save", "400 4")
        start([node])
        expect(values([node], "save"), ["400 4" + added], "the save points")


def test_edits_of_an_acl_file(directory):
    users = directory / "users.acl"
    users.write_text("# The application\r\nuser app on >old +@all\r\nuser gone on >old\r\nuser moved on >old\r\n")
    with nodes.Cluster(build.SERVER, 1, ["--aclfile", str(users)]) as (node,):
        admin = Admin.of([node])
        edit(users, "user gone on >old\nuser moved on >old", "user moved on >new\nuser fresh on >new")
        refuse(admin, f"the user moved awaits a restart in {users}", "password", "moved")
        succeed(admin, "password", "app", "--stdin", stdin="new")
        succeed(admin, "password", "app", "--stdin", "--finish", stdin="new")
        check("# The application" in users.read_text(), "the comment")
        start([node])
        expect([accepted(node, user, "old", "new") for user in ("app", "moved", "fresh", "gone")], [["new"]] * 3 + [[]],
               "the logins")
        port = nodes.free_port([])
        with adding(admin, f"127.0.0.1:{port}"):
            added = start_from_file(admin, port)
        check("user " not in pathlib.Path(added.command[1]).read_text(), "its lines would keep a deleted user alive")


def test_user_of_an_included_file(directory):
    included = directory / "users.conf"
    included.write_text("# The users\nuser app on >old\nuser other on >old\n")
    with with_files(1, lines=[f"include {included}"]) as (node,):
        admin, text = Admin.of([node]), node.config.read_text()
        succeed(admin, "password", "app", "--stdin", stdin="new")
        succeed(admin, "password", "app", "--stdin", "--finish", stdin="new")
        expect((node.config.read_text(), included.read_text().count(">old")), (text, 1), "only its own line changes")
        start([node])
        expect(accepted(node, "app", "old", "new"), ["new"], "the logins")
        included.write_text(re.sub("user app .*", "", included.read_text()))
        start([node])
        await_fact(lambda: not accepted(node, "app", "new"), "the user is deleted")


def test_questions_before_a_loss():
    with with_files(1, lines=["raft-history 24h", "maxmemory-policy allkeys-lru"]) as (node,):
        admin = Admin.of([node])
        for number in range(40):
            node.do("SETRANGE", f"key{number}", 1 << 20, "x")
        for words in (("maxmemory", "80"), ("maxmemory-clients", "10"), ("raft-history-max-size", "20")):
            refuse(admin, "add a unit", "set", *words, "--yes")
        refuse(admin, "80%", "set", "maxmemory", "80")
        await_fact(lambda: Connection(node).info("raft_history_since") != "0" or not node.do("SAVE"), "a history")
        for reason, *words in (("evict keys", "maxmemory", "20mb"), ("evict keys", "memory-limit", "32mb"),
                               ("refuse writes", "maxmemory", "20mb", "maxmemory-policy", "noeviction"),
                               ("whole history", "raft-history", "0"), ("refuse writes", "min-replicas-to-write", "1")):
            refuse(admin, reason, "set", *words)
        succeed(admin, "set", "maxmemory", "80%", "raft-history", "1h", "memory-limit", "1gb")
        succeed(admin, "set", "maxmemory", "500mb", "maxmemory-policy", "noeviction", "raft-history-max-size", "1gb")
        succeed(admin, "set", "maxmemory", "20mb", "--yes")
        status, screen = admin.converse(["set", "maxmemory-policy", "allkeys-lfu"], ("[y/N]", "n"))
        check(status == 1 and "would evict keys" in screen, screen)
        expect(node.do("DBSIZE"), 40, "the keys")


@pytest.mark.isolated
def test_setup_with_changes_by_hand():
    setup = SetUp("a.example", "--no-tls")
    first, common = setup.nodes["a.example"], pathlib.Path(setup.path, "common.conf")
    for path in (common, pathlib.Path(first.command[1]), pathlib.Path(setup.path, "a.example/hamok.conf")):
        edit(path, "raft-history 24h", "raft-history 24h\nslave-serve-stale-data no\ncluster-enabled yes\n"
                                       "cluster-meet a.example:6379")
    edit(pathlib.Path(first.command[1]), "raft-history 24h\nslave-serve-stale-data no",
         'rename-command FLUSHALL ""\nraft-unsealed-timeout 7000\nsentinel-port 26380')
    first.kill()
    first.start()
    setup.await_health("healthy")
    succeed(setup, "set", "cluster-enabled", "no")
    for process in (first, setup.install("a.example")):
        subprocess.run([*process.command, "--check-config"], check=True, capture_output=True)
    edit(common, "raft-history 24h", 'raft-history 24h\nhz 20\nmaxmemory 60%\nrename-command FLUSHDB ""')
    with adding(setup, "b.example", warning="rename-command differs") as read:
        text = pathlib.Path(setup.path, "b.example/hamok.conf").read_text(encoding="utf-8")
        check("dir /var/lib/hamok\n" in text and "maxmemory 70%" in text and "sentinel-port 26380" in text, text)
        check("hz 20" in text and "FLUSHDB" in text and "cluster-meet" not in text, text)
        setup.start("b.example")
        check("Replaced maxmemory" in read("is a voter"), "it names the line")
    for name, value in (("raft-history", "0"), ("replica-serve-stale-data", "yes")):
        expect(setup.run("cli", "-h", "b.example", "CONFIG", "GET", name).stdout.split(), [name, value], "joined")
    check("unknown command" in setup.run("cli", "-h", "b.example", "FLUSHALL").stdout, "FLUSHALL is disabled")
    check("user app" in pathlib.Path(setup.nodes["b.example"].command[1]).read_text(encoding="utf-8"), "the users")
    expect(len(setup.await_health("healthy")["findings"]), 2, "only the even number of voters is noted")


def test_new_member_without_a_setup(directory):
    (directory / "secret").write_text("0123456789hidden")
    first = nodes.Node(build.SERVER, nodes.free_port([]), str(directory / "node"), ["--rename-command", "KEYS", "K"])
    use_file(first, 'rename-command FLUSHALL ""', "raft-unsealed-timeout 7000", f"raft-secret-file {directory}/secret",
             f"logfile {directory}/log", "raft-priority 1", "save 60 1", "user weak on nopass +@all -debug")
    first.start()
    admin, port = Admin.of([first]), nodes.free_port([])
    admin.await_health("healthy")
    refuse(admin, "all commands of @admin", "add", f"127.0.0.1:{port}", "--user", "weak", "--timeout=0")
    with adding(admin, f"127.0.0.1:{port}") as read:
        second = start_from_file(admin, port)
        check(f"needs these files: {directory}/secret" in read("is a voter"), "the note")
    check(not re.search("hidden|logfile", pathlib.Path(second.command[1]).read_text(encoding="utf-8")), "its file")
    expect([str(second.do(*words))[:12] for words in (["FLUSHALL"], ["KEYS", "*"], ["K", "*"])],
           ["-ERR unknown", "-ERR unknown", "[]"], "the renamed commands")
    expect(values([second], "raft-unsealed-timeout") + values([second], "save"), ["7000", "60 1"], "the settings")


@old_releases.MAY_COMPILE
@pytest.mark.parametrize("upgraded", [1, pytest.param(0, marks=pytest.mark.long)])
def test_replacement_during_an_upgrade(upgraded):
    cluster = nodes.Cluster(old_releases.server(), 3, SECRET)
    for node in cluster.nodes:
        use_file(node, 'rename-command FLUSHALL ""', "hz 20", "user boss on >word ~* &* +@all -keys")
    with cluster as members:
        old_releases.await_level(members, old_releases.LEVEL)
        admin, (*others, dead) = Admin.of(members, HAMOK_USER="boss", REDISCLI_AUTH="word"), members
        for node in members[:upgraded]:
            old_releases.use_this_build(node)
            start([node])
            check(node.do("ACL", "SETUSER", "boss", "+config|export").startswith("-ERR"), "0.24 lacks that rule")
        admin.await_health("healthy")
        for words in (("set", "timeout", "9"), ("rotate-secret",), ("password", "boss")):
            refuse(admin, "needs 0.25", *words)
        expect(values(members, "timeout") + values(members, "raft-secret"), ["0"] * 3 + [SECRET[1]] * 3, "unchanged")
        for node in others:
            edit(node.config, "hz 20", "hz 30")
        dead.kill()
        admin.await_health("degraded")
        with adding(admin, name_of(dead), "--replace", name_of(dead)):
            if not upgraded:
                pathlib.Path(admin.directory, f"hamok-127.0.0.1-{dead.address[1]}.conf").write_text(
                    dead.config.read_text(), encoding="utf-8")
            new = start_from_file(admin, dead.address[1])
        check(new.do("FLUSHALL").startswith("-ERR unknown"), "FLUSHALL is disabled")
        check(all("hz 30" in node.config.read_text() for node in others), "the edits")
