"""An edit of a node's files takes effect on the cluster at the next start, and only once."""
import contextlib
import os
import pathlib
import re
import shutil

import pytest

from harness import build, nodes, shards, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import pipeline
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

APPLIED, REPEATED, OUTDATED, REFUSED, PENDING = (
    f"Configuration edit {outcome}"
    for outcome in ("applied", "was already applied", "skipped", "refused", "is pending"))
ALL = "~* allchannels +@all"


def path(node, name):
    return pathlib.Path(node.directory, name)


def write(node, *lines, name="redis.conf"):
    os.makedirs(node.directory, exist_ok=True)
    path(node, name).write_text("".join(line + "\n" for line in lines))


def configure(node, *lines):
    write(node, *lines)
    node.command.insert(1, str(path(node, "redis.conf")))
    node.command += ["--admin-socket", "yes"]


def await_ready(*members):
    for node in members:
        wait_until(lambda node=node: node.process.poll() is not None or node.has_logged_ready(), "a start", members)
        assert node.process.poll() is None, node.log()


@contextlib.contextmanager
def cluster(count, *lines, users=(), arguments=(), witnesses=0):
    group = (web.cluster if build.has_http() else nodes.Cluster)(build.SERVER, count, arguments, witnesses)
    try:
        for node in group.nodes:
            configure(node, *lines)
            write(node, *users, name="users.acl")
            node.start()
        await_ready(*group.nodes)
        for node in group.nodes[:count - witnesses]:
            do(node, "DBSIZE")
        yield group.nodes
    finally:
        group.__exit__()


def do(node, line):
    with Connection(str(path(node, "admin.sock"))) as admin:
        return admin.ask(line)


def setting(node, name="maxmemory-samples"):
    do(node, "RAFT BARRIER")
    return do(node, f"CONFIG GET {name}")[1]


def log(node):
    """Since the last start."""
    return node.log().rpartition(", PID: ")[2]


def restart(node):
    node.kill()
    node.start()
    await_ready(node)
    return log(node)


def edit(node, *lines, name="redis.conf"):
    write(node, *lines, name=name)
    return restart(node)


def failed_start(node):
    node.kill()
    before = len(node.log())
    node.start()
    expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status")
    check("Ready to accept" not in node.log()[before:], "it never served")
    return node.log()[before:]


def positions(node):
    """In the history of edits: at its start, and now."""
    return re.search(r'"position" (\d+) (\d+)', path(node, "configured").read_text()).groups()


def logins(node, *candidates):
    return [login for login in candidates if shards.do(node, "AUTH", *login.split()) == "+OK"]


def run_all(node, *commands):
    for command in commands:
        check(not shards.is_error(do(node, command)), command)


def is_open(node):
    return shards.do(node, "SET", "anonymous", "1") == "+OK"


# --- settings ---------------------------------------------------------------------------------------------------------


@pytest.mark.smoke
def test_nothing_is_evicted_under_the_old_policy():
    with cluster(1, "maxmemory-policy allkeys-lru") as (node,):
        for number in range(300):
            do(node, f"SETRANGE key{number} 100000 x")
        check(f"{APPLIED} to the cluster: maxmemory-policy noeviction" in
              edit(node, "maxmemory-policy noeviction", "maxmemory 16mb"), "the edit is logged")
        await_fact(lambda: str(do(node, "SETRANGE key0 0 x")).startswith("-OOM"), "writes are refused")
        expect(do(node, "DBSIZE"), 300, "the keys")
        check("Configuration edit" not in restart(node), "it is applied once")


def test_lines_are_added_changed_and_removed():
    steps = [{"hash-max-listpack-entries": "7", "notify-keyspace-events": "gK", "bf-error-rate": "0.25",
              "databases": "32", "enabled-modules": "json", "redis-compatibility": "8",
              "raft-heartbeat-interval": "900", "raft-election-timeout": "1800"},
             {"databases": "4", "cluster-enabled": "yes", "raft-heartbeat-interval": "20",
              "raft-election-timeout": "60"},
             {}]
    with cluster(1) as (node,):
        defaults = {name: setting(node, name) for step in steps for name in step}
        for step in steps:
            edit(node, *(f"{name} {value}" for name, value in step.items()))
            expect({name: setting(node, name) for name in defaults}, defaults | step, "the settings")
        node.command += ["--maxmemory-samples", "9"]
        restart(node)
        expect(setting(node), "9", "an argument")
        check("Without effect" not in node.log(), "no difference remains")


@pytest.mark.http
def test_unchanged_line_undoes_nothing():
    with cluster(1, "maxmemory-samples 6", "user a on >1") as (node,):
        do(node, "CONFIG SET maxmemory-samples 7 lfu-log-factor 3")
        do(node, "ACL SETUSER a resetpass >2")
        edit(node, "# a comment", "user a  on >1", f"user b on >1 {ALL}", "MAXMEMORY-SAMPLES 6",
             "lfu-log-factor 10", "acl-pubsub-default allchannels")
        expect((setting(node), logins(node, "a 1", "a 2", "b 1")), ("7", ["a 2", "b 1"]), "the changes stay")
        expect(setting(node, "lfu-log-factor"), "10", "a new line with the default value is an edit")
        for what in ("maxmemory-samples 6", "user directives"):
            await_fact(lambda what=what: f"# Without effect: {what} (" in log(node), f"a warning about {what}")
        web.await_finding(node, "config-differs", "note", text="maxmemory-samples")
        do(node, "CONFIG SET maxmemory-samples 6")
        do(node, "ACL SETUSER a resetpass >1 allchannels")
        await_fact(lambda: "config-differs" not in web.codes(node), "until they agree")


def test_unsafe_edit_stops_the_start():
    with cluster(1) as (node,):
        do(node, "SET key value")
        do(node, "MOVE key 9")
        do(node, "CONFIG SET requirepass p")
        for line, remedy in (("databases 4", "databases 16"), ("cluster-enabled yes", "cluster-enabled no")):
            write(node, "maxmemory-samples 6", "requirepass p", line)
            for _ in range(2):
                text = failed_start(node)
                check(REFUSED in text and f"the cluster has {remedy}" in text and APPLIED not in text, text)
            check(APPLIED not in edit(node) and not is_open(node), "what was not applied is not reverted")
            check("db9:keys=1" in do(node, "INFO keyspace"), "it starts after the edit is undone")


# --- users ------------------------------------------------------------------------------------------------------------


def test_users_are_added_changed_and_removed():
    candidates = ("a 1", "a 2", "b 1", "default p", "default q")
    with cluster(1, users=("user default off", f"user a on >1 {ALL}", "user b on >1 (~b +get) (~c +set)")) as (node,):
        for name, lines, wanted in (
                ("redis.conf", ("user default off", f"user a on >2 {ALL}"), ["a 2"]),
                ("redis.conf", ("aclfile users.acl",), ["a 1", "b 1"]),
                ("users.acl", ("user default off", f"user a on >2 {ALL}"), ["a 2"]),
                ("redis.conf", ("requirepass p",), ["default p"]),
                ("redis.conf", ("requirepass q",), ["default q"]),
                ("redis.conf", ("requirepass p", "user default on >q -@all"), ["default q"]),
                ("redis.conf", ("requirepass p",), ["default p"])):
            edit(node, *lines, name=name)
            expect((logins(node, *candidates), is_open(node)), (wanted, False), f"{lines}")
        edit(node)
        check(is_open(node), "as in Redis, the password can be removed")
        expect(set(re.findall(r"Without effect: (\S+)", node.log())) - {"requirepass"}, set(), "other differences")


def test_overridden_password_is_a_warning():
    with cluster(1, "requirepass p", f"user default on >q {ALL}") as (node,):
        await_fact(lambda: "Without effect: requirepass" in log(node), "beside a line for the default user")


def test_acl_load_keeps_an_unnamed_default_user():
    with cluster(1, "requirepass p") as (node,):
        edit(node, "requirepass p", "aclfile users.acl")
        for line, wanted in ((f"user a on >1 {ALL}", (["p"], False)),
                             (f"user default on >q {ALL}", (["q"], False)),
                             ("", (["q"], False)),
                             (f"user default on nopass {ALL}", ([], True)),
                             ("", ([], True))):
            write(node, line, name="users.acl")
            expect(do(node, "ACL LOAD"), "+OK", "ACL LOAD")
            expect((logins(node, "p", "q"), is_open(node)), wanted, f"after loading {line!r}")


@pytest.mark.parametrize("count", [1, pytest.param(3, marks=pytest.mark.long)])
def test_acl_file_without_default_leaves_requirepass(count):
    with cluster(count, "requirepass p", "aclfile users.acl") as members:
        for node in members:
            expect((logins(node, "p", "q"), is_open(node)), (["p"], False), "in a new cluster")
            check("Without effect" not in log(node), "there is no warning")
        expect(do(members[0], "CONFIG SET requirepass q"), "+OK", "a new password")
        write(members[-1], "user a on >1", name="users.acl")
        expect(do(members[-1], "ACL LOAD"), "+OK", "ACL LOAD on a node whose file has the old one")
        expect(logins(members[0], "p", "q"), ["q"], "the old one stays revoked")
        for lines, wanted in ((["requirepass q"], (["q"], False)), ([], ([], True)),
                              (["requirepass p"], (["p"], False))):
            for node in members:
                edit(node, *lines, "aclfile users.acl")
            await_fact(lambda: all((logins(node, "p", "q"), is_open(node)) == wanted for node in members), str(lines))


def test_password_applies_when_the_acl_file_goes():
    with cluster(1, "requirepass p", "aclfile users.acl") as (node,):
        expect(do(node, "ACL SETUSER default nopass"), "+OK", "as a cluster of the last release was created")
        edit(node, "requirepass p")
        expect((logins(node, "p", "q"), is_open(node)), (["p"], False), "the password")


def test_old_rights_do_not_apply_in_between():
    """Without a quorum, the edit stays pending."""
    kept = f"user kept on >1 {ALL}"
    with cluster(3, kept, f"user removed on >1 {ALL}", f"user changed on >1 {ALL}") as members:
        node = members[0]
        await_fact(lambda: "kept" in path(node, "access").read_text(), "the node remembers its users")
        for member in members:
            member.kill()
        write(node, kept, "requirepass p", f"user changed on >2 {ALL}")
        node.start()
        await_fact(lambda: node.ask("PING").startswith(b"-LOADING"), "an anonymous client is refused")
        expect(logins(node, "kept 1", "removed 1", "changed 1"), ["kept 1", "removed 1"],
               "the logins: the other nodes still have the removed line")
        with Connection(node) as early:
            for command in ("CONFIG GET requirepass", "SHUTDOWN"):
                check(shards.is_error(early.ask(command)), f"{command} is refused")
            check(shards.is_error(do(node, "CONFIG REWRITE"), "-LOADING"), "the edit cannot be overwritten")
            early.send("SET", "anonymous", "1")
            members[1].start()
            await_ready(node, members[1])
            check(shards.is_error(early.read()), "a write that has waited is refused")
            check(shards.is_error(early.ask("GET anonymous"), "-NOAUTH"), "its connection needs the password")
        expect(logins(members[1], "p", "removed 1", "changed 1", "changed 2"), ["p", "removed 1", "changed 2"],
               "on another node")


def test_logins_wait_for_the_users():
    """Redis never answers a login with -LOADING, and client libraries treat that error as fatal."""
    users = [f"user kept on >1 {ALL}", "user reader on >1 ~* +@read"]
    with cluster(3, *users, "requirepass old", arguments=["--raft-unsealed-timeout", "600000"]) as members:
        node = members[0]
        await_fact(lambda: "kept" in path(node, "access").read_text(), "the node remembers its users")
        for member in members:
            member.kill()
        write(node, *users, "requirepass new")
        node.start()
        await_fact(lambda: node.ask("PING").startswith(b"-LOADING"), "the node listens")
        await_fact(lambda: "pre-candidate" in node.log().split("PID: ")[-1], "it has loaded its log")
        expect(logins(node, "kept 1"), ["kept 1"], "a login that is certain needs no quorum")
        lines = {"AUTH new": "+OK", "AUTH reader 1": "+OK", "HELLO 2 SETNAME auth AUTH default new": "server",
                 "AUTH old": "-WRONGPASS"}
        clients = {line: Connection(node) for line in lines}
        for line, client in clients.items():
            client.send(*line.split())
        members[1].start()
        for line, client in clients.items():
            reply = client.read()
            check(lines[line] in reply, f"{line}: {reply}")


# --- files that the server writes or loads ----------------------------------------------------------------------------


def test_config_rewrite_is_no_edit():
    with cluster(1, "maxmemory-samples 6", arguments=("--lfu-log-factor", "1")) as (node,):
        write(node, "lfu-decay-time 2", name="more.conf")
        lines = ("maxmemory-samples 6", f"include {os.path.relpath(path(node, 'more.conf'))}")
        edit(node, *lines)
        for command in ("CONFIG SET maxmemory-samples 7 lfu-log-factor 2 lfu-decay-time 1", "ACL SETUSER a on >1",
                        "CONFIG REWRITE", "CONFIG SET maxmemory-samples 8", "ACL SETUSER a >2"):
            expect(do(node, command), "+OK", command)
        check("Configuration edit" not in restart(node), log(node))
        expect((setting(node), setting(node, "lfu-log-factor"), logins(node, "a 2")), ("8", "2", ["a 2"]), "all stays")
        do(node, "ACL SETUSER b on >1")
        do(node, "CONFIG REWRITE")
        edit(node, *lines)
        expect((setting(node), do(node, "ACL USERS")), ("6", ["default"]), "but undoing it is one")
        write(node, "maxmemory-samples 3", name="more.conf")
        do(node, "CONFIG REWRITE")
        restart(node)
        expect(setting(node), "3", "and so is an included file that was edited before the rewrite")


@pytest.mark.parametrize("lines", [("requirepass p", "user a on >1"), ("user a on >1",)])
def test_undone_config_rewrite_restores_no_login(lines):
    """A chart writes the same file before every start."""
    with cluster(1, *lines) as (node,):
        for command in ("CONFIG SET requirepass q", "ACL DELUSER a"):
            check(not shards.is_error(do(node, command)), command)
        restart(node)
        for _ in range(2):
            expect(do(node, "CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
            expect(edit(node, *lines).count(OUTDATED), 2, "the warnings that name the commands")
            expect((logins(node, "p", "q", "a 1"), is_open(node)), (["q"], False), "the logins")
        expect(do(node, "CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
        edit(node, "requirepass r", "user a on >2")
        expect(logins(node, "q", "r", "a 2"), ["r", "a 2"], "other lines are edits")


def test_undoing_only_the_last_config_rewrite_restores_no_login():
    with cluster(1, "requirepass p", "user a on >1") as (node,):
        run_all(node, "CONFIG SET requirepass q", "ACL SETUSER a resetpass >2", "CONFIG REWRITE")
        copy = path(node, "redis.conf").read_text().splitlines()
        run_all(node, "CONFIG SET requirepass r", "ACL DELUSER a", "CONFIG REWRITE")
        edit(node, *copy)
        expect(logins(node, "q", "r", "a 2"), ["r"], "the logins")


@pytest.mark.parametrize("is_repeated", [False, True])
def test_config_rewrite_after_an_omission_restores_no_login(is_repeated):
    with cluster(2, "requirepass p") as (first, second):
        expect(do(first, "CONFIG SET requirepass q"), "+OK", "CONFIG SET")
        edit(second)
        expect(do(second, "CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
        if is_repeated:
            edit(second)
        edit(second, "requirepass p")
        expect(logins(second, "p", "q"), ["q"], "the logins")


def test_line_returns_after_config_rewrite_and_a_completed_removal():
    with cluster(2, "requirepass p") as (first, second):
        expect(do(first, "CONFIG SET requirepass q"), "+OK", "CONFIG SET")
        edit(second)
        expect(do(second, "CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
        expect(do(first, "CONFIG REWRITE"), "+OK", "both files have the present password")
        edit(second)
        edit(first)
        await_fact(lambda: is_open(second), "the removal is complete")
        edit(second, "requirepass p")
        expect((logins(second, "p"), is_open(second)), (["p"], False), "the line is an edit again")


def test_config_rewrite_leaves_the_password_editable():
    for lines in (["requirepass p"], ["user a on"]):
        with cluster(1, *lines) as (node,):
            expect(do(node, "CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
            rewritten = path(node, "redis.conf").read_text().splitlines()
            check(not any(line.startswith("user default") for line in rewritten), f"{rewritten}")
            edit(node, *rewritten, "requirepass q")
            expect((logins(node, "p", "q"), is_open(node)), (["q"], False), f"the new password after {lines}")


def test_config_rewrite_keeps_edits_of_included_files():
    with cluster(1) as (node,):
        write(node, f"user b on >1 {ALL}", name="more.conf")
        edit(node, f"include {path(node, 'more.conf')}")
        do(node, "ACL SETUSER b resetpass >2")
        write(node, f"user b on >1 {ALL}", f"user c on >1 {ALL}", "requirepass p", name="more.conf")
        expect(do(node, "CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
        restart(node)
        check(f"{APPLIED} to the cluster: requirepass" in log(node) and not is_open(node), log(node))
        expect(logins(node, "b 1", "b 2", "c 1"), ["b 2", "c 1"], "the users")


def test_acl_save_and_load_are_no_edits():
    with cluster(1, "aclfile users.acl") as (node,):
        for command in ("ACL SETUSER a on >1", "ACL SETUSER b on >1", "ACL SAVE", "ACL SETUSER a >2"):
            expect(do(node, command), "+OK", command)
        saved = path(node, "users.acl").read_text().splitlines()
        edit(node, *(line for line in saved if not line.startswith("user b")), name="users.acl")
        expect(logins(node, "a 2", "b 1"), ["a 2"], "only the removed line applies")
        write(node, "user c on >1", "user d on >1", name="users.acl")
        for command in ("ACL LOAD", "ACL SETUSER c >2"):
            expect(do(node, command), "+OK", command)
        await_fact(lambda: '"user:d"' in path(node, "configured").read_text(), "the load is recorded")
        edit(node, "user c on >1", name="users.acl")
        expect(logins(node, "c 2", "d 1"), ["c 2"], "the same after ACL LOAD")


@pytest.mark.parametrize("head, tail", [((), ()), (("MULTI",), ("EXEC",))])
def test_command_right_behind_acl_load_is_not_undone(head, tail):
    with cluster(1, "aclfile users.acl") as (node,):
        write(node, "user a on >1", "user b on >1", name="users.acl")
        lines = (*head, "ACL LOAD", "ACL DELUSER a", *tail)
        with Connection(str(path(node, "admin.sock"))) as admin:
            replies = pipeline(admin, [line.split() for line in lines])
        expect(logins(node, "a 1", "b 1"), ["b 1"], f"the logins after {replies}")
        await_fact(lambda: '"user:a"' in path(node, "configured").read_text(), "the load is recorded")
        restart(node)
        expect(logins(node, "a 1", "b 1"), ["b 1"], "the logins after a restart")


# --- the record -------------------------------------------------------------------------------------------------------


def test_crash_between_applying_and_recording():
    with cluster(1, "maxmemory-samples 6") as (node,):
        record = path(node, "configured")
        # What is on disk while the edit is in flight.
        in_flight = record.read_text().splitlines()
        in_flight = [line[:-1] + "1" if "maxmemory-samples" in line else line for line in in_flight]
        edit(node, "maxmemory-samples 7")
        do(node, "CONFIG SET maxmemory-samples 8")
        do(node, "SAVE")
        for value, wanted in (("7", "8"), ("6", "6")):
            node.kill()
            write(node, *in_flight, name=record.name)
            edit(node, f"maxmemory-samples {value}")
            expect(setting(node), wanted, f"with {value} in the file")


def test_start_without_a_record_only_records():
    with cluster(1, "maxmemory-samples 6", "requirepass p") as (node,):
        await_fact(lambda: "default" in path(node, "access").read_text(), "the node remembers its users")
        node.kill()
        path(node, "configured").unlink()
        edit(node, "maxmemory-samples 7", "requirepass q")
        expect((setting(node), logins(node, "p", "q")), ("6", ["q"]), "only requirepass applies, as in older releases")
        await_fact(lambda: "Without effect: maxmemory-samples 7" in log(node), "the difference is logged")
        node.kill()
        path(node, "configured").write_text(path(node, "configured").read_text()[:-10])
        check("configured is corrupt" in restart(node), "a truncated record is reported")
        edit(node, "maxmemory-samples 8", "requirepass q")
        expect(setting(node), "8", "the next edit")


# --- several nodes ----------------------------------------------------------------------------------------------------


def test_rolling_restart_applies_once():
    with cluster(3, "maxmemory-samples 6", "requirepass p", witnesses=1) as (first, second, witness):
        for samples, password in (("7", "q"), ("6", "p"), ("7", "q")):
            lines = (f"maxmemory-samples {samples}", f"requirepass {password}")
            check("Configuration edit" not in edit(witness, *lines), "a witness applies nothing")
            expect(logins(witness, "p", "q"), [password], "but has its own password")
            expect(edit(first, *lines).count(APPLIED), 2, "the first data node applies the edits")
            expect((setting(second), logins(second, "p", "q")), (samples, [password]), "to all nodes")
            do(first, "CONFIG SET maxmemory-samples 9")
            text = edit(second, *lines)
            expect((text.count(REPEATED), text.count(OUTDATED)), (1, 1), "the second finds them applied or replaced")
            expect(setting(second), "9", "and does not undo CONFIG SET")
            first, second = second, first
        check(nodes.equal_states([first, second]), "the nodes agree")


@pytest.mark.http
def test_outdated_edit_is_skipped():
    with cluster(3) as (first, second, late):
        late.kill()
        edit(first, "user a on >1", "maxmemory-samples 7")
        edit(first, "user a on >2", "maxmemory-samples 7")
        text = edit(late, "user a on >1", "maxmemory-samples 6", "lfu-log-factor 2")
        expect((text.count(OUTDATED), text.count(APPLIED)), (2, 1), "the outcomes")
        expect((setting(second), logins(second, "a 1")), ("7", []), "the newer edits stay")
        web.await_finding(late, "config-differs")
        await_fact(lambda: positions(second)[1] == positions(late)[1], "a running node has seen them")
        edit(second, "maxmemory-samples 8")
        expect(setting(first), "8", "so its edit is newer")


def test_old_password_does_not_return():
    with cluster(3, "requirepass p") as (first, second, late):
        do(second, "ACL SETUSER default -flushall")
        do(second, "CONFIG REWRITE")
        edit(first, "requirepass q")
        await_fact(lambda: "Without effect: requirepass" in log(late), "a running node warns of its old file")
        edit(second, "requirepass p")
        expect(logins(first, "p", "q"), ["q"], "when the line from CONFIG REWRITE is removed")
        late.kill()
        edit(first, f"user default on >x {ALL}")
        edit(late, "requirepass r")
        expect(logins(first, "r", "x"), ["x"], "when requirepass is older than the user's line")


def test_joining_node_only_records():
    with cluster(3, "maxmemory-samples 6") as (first, _, new):
        with Connection(new) as client:
            old_id = client.info("raft_node_id")
        new.kill()
        shutil.rmtree(new.directory)
        write(new, "maxmemory-samples 7")
        new.start()
        wait_until(lambda: do(first, "RAFT ADD %s:%d REPLACE %s" % (*new.address, old_id)) == 4, "RAFT ADD")
        await_fact(lambda: "Without effect: maxmemory-samples 7" in log(new), "the difference is logged")
        expect(setting(first), "6", "the cluster's value")
        edit(new, "maxmemory-samples 8")
        expect(setting(first), "8", "its next edit")


def test_start_without_the_file_is_refused():
    with cluster(3, "requirepass p") as (node, other, _):
        file = node.command.pop(1)
        check("would remove requirepass from the whole cluster" in failed_start(node), "the reason")
        node.command.insert(1, file)
        check("Configuration edit" not in restart(node) and not is_open(other), "nothing has changed")


def test_shards_share_the_history():
    groups = shards.Shards(build.SERVER, [1, 1])
    for (node,) in groups.groups:
        configure(node)
    with groups as ((home,), (other,)):
        for number, (first, second) in enumerate(((other, home), (home, other))):
            lines = (f"maxmemory-samples 1{number}", f"user a on >{number}", f"raft-election-timeout 90{number}")
            edit(first, *lines)
            await_fact(lambda: logins(second, "a 0", "a 1") == [f"a {number}"], "the other shard has the user")
            expect(setting(second), f"1{number}", "and the setting")
            expect(do(first, "CONFIG SET maxmemory-samples 9"), "+OK", "CONFIG SET")
            edit(second, *lines)
            expect(setting(second), "9", "a shared setting is applied once")
            expect(setting(second, "raft-election-timeout"), f"90{number}", "and a group's own in each group")
        other.command += ["--cluster-enabled", "no"]
        check("while there are other shards" in failed_start(other), "cluster mode cannot end")


# --- removed lines ----------------------------------------------------------------------------------------------------


def address(node):
    return "%s:%d" % node.address


def await_pending(node, what, *members):
    """The latest report names exactly these members."""
    def is_reported():
        reports = re.findall(f"{PENDING}: removal of {what} waits for (.*?)\\. Restore", log(node))
        return reports and set(reports[-1].split(", ")) == {m if isinstance(m, str) else address(m) for m in members}
    wait_until(is_reported, f"the removal of {what} is pending", [node])


@pytest.mark.http
def test_removal_needs_all_data_members():
    lines = ("requirepass p", f"user a on >1 {ALL}", "maxmemory-policy allkeys-lru")
    with cluster(4, *lines, witnesses=1) as (first, second, third, _):
        edit(first)
        for what, command in (("requirepass", 'CONFIG SET requirepass ""'), ("user a", "ACL DELUSER a"),
                              ("maxmemory-policy", "CONFIG SET maxmemory-policy noeviction")):
            await_pending(first, what, second, third)
            await_pending(third, what, second, third)
            check(f"To apply it now, run {command}\n" in log(first), f"the command for {what}")
        web.await_finding(second, "removal-pending", "degraded", password="p")
        named = web.status(second)["health"]["removal"]
        check(address(second) in named and address(third) in named and address(first) not in named, named)
        edit(second, 'requirepass ""')
        first.kill()
        edit(third)
        await_pending(third, "requirepass", first)
        expect((is_open(third), logins(third, "p", "a 1"), setting(third, "maxmemory-policy")),
               (False, ["p", "a 1"], "allkeys-lru"), "a member that is down still has the lines")
        restart(first)
        await_fact(lambda: is_open(third) and not logins(third, "a 1")
                   and setting(third, "maxmemory-policy") == "noeviction", "the removals are complete")
        await_fact(lambda: web.status(second)["health"]["removal"] == "", "nothing is pending")
        edit(second, *lines)
        expect((is_open(third), logins(third, "p", "a 1")), (False, ["p", "a 1"]), "the lines may return")


@pytest.mark.smoke
def test_no_omission_opens_the_cluster():
    """Each is the mistake of one node, which is corrected before the next node makes it."""
    with cluster(3, "aclfile users.acl", users=(f"user default on >p {ALL}", f"user a on >1 {ALL}")) as members:
        mistakes = (("redis.conf", ()), ("users.acl", ()), ("users.acl", (f"user default on nopass {ALL}",)),
                    ("users.acl", (f"user default on > {ALL}", f"user a on > {ALL}")))
        for node, (name, lines) in zip((*members, members[0]), mistakes):
            right = path(node, name).read_text().splitlines()
            edit(node, *lines, name=name)
            await_fact(lambda node=node: PENDING in log(node), "a warning")
            for member in members:
                expect((is_open(member), logins(member, "p", "a 1")), (False, ["p", "a 1"]), f"{name} with {lines}")
                check(shards.is_error(shards.do(member, "AUTH", "a", "")), "an empty password")
            check(APPLIED not in edit(node, *right, name=name), "the corrected file is no edit")


def test_uncovered_value_is_a_removal():
    """The files have values that flags or an ACL file override."""
    flags = ["--requirepass", "p", "--maxmemory-samples", "6", "--user", "a", "on", ">1"]
    for lines, users, arguments in ((("requirepass old", "maxmemory-samples 7", "user a on >old"), (), flags),
                                    (("requirepass old", "maxmemory-samples 6"),
                                     (f"user default on >p {ALL}", "user a on >1"), ["--aclfile", "users.acl"])):
        with cluster(3, *lines, users=users, arguments=arguments) as members:
            for node in members:
                expect((logins(members[0], "p", "old", "a 1", "a old"), setting(members[0])), (["p", "a 1"], "6"),
                       f"before all nodes lack {arguments}")
                at = node.command.index(arguments[0])
                del node.command[at:at + len(arguments)]
                check('requirepass ""' not in restart(node) and "nopass" not in log(node), "no advice opens it")
            await_fact(lambda node=node: logins(node, "p", "old", "a 1") == ["old"], "the files' values")


def test_last_login_is_not_removed():
    with cluster(3) as (first, second, _):
        edit(first, "user default off", f"user a on >1 {ALL}")
        edit(first)
        await_pending(first, "user a", "that of user default")
        expect(logins(second, "a 1"), ["a 1"], "no other member has the line")


def test_slip_does_not_block_a_later_edit():
    with cluster(3, "user default off", f"user a on >1 {ALL}") as members:
        edit(members[0])
        for node in members:
            edit(node, "requirepass p")
        await_fact(lambda: logins(members[0], "p", "a 1") == ["p"], "the files' values")


def test_default_is_loosened_only_if_all_had_the_line():
    with cluster(3) as (first, second, third):
        edit(first, "requirepass p", "user a on >1")
        edit(first)
        await_fact(lambda: not logins(second, "a 1"), "no other member has the user's line")
        await_pending(first, "requirepass", second, third)
        check(not is_open(first), "but none has dropped the password")


def test_leaving_completes_no_removal_and_a_command_cancels_it():
    with cluster(3, "requirepass p", "maxmemory-samples 6") as (first, second, third):
        edit(first, "requirepass p")
        expect(do(second, "CONFIG SET maxmemory-samples 6"), "+OK", "CONFIG SET")
        edit(first)
        check(f"{OUTDATED}, because it may undo a later command or edit: removal of maxmemory-samples" in edit(second),
              "the removal was cancelled")
        with Connection(str(path(third, "admin.sock"))) as admin:
            third_id = admin.info("raft_node_id")
        wait_until(lambda: do(first, f"RAFT REMOVE {third_id}") == "+OK", "RAFT REMOVE")
        restart(first)
        await_pending(first, "requirepass", "a member that has left")
        expect((is_open(first), setting(first)), (False, "6"), "nothing was removed")


def test_own_password_outlasts_a_forgotten_flag():
    """The log has no password, as after an upgrade from a release without users."""
    with cluster(3) as members:
        node = members[0]
        node.kill()
        for name in ("access", "configured"):
            path(node, name).unlink()
        edit(node, "requirepass own")
        for _ in range(2):
            edit(node)
            expect((is_open(node), logins(node, "own")), (False, ["own"]), "the node keeps its password")


def test_source_is_followed_until_all_drop_it():
    with nodes.RedisServer() as source, cluster(3, "replicaof %s %d" % source.address) as members:
        await_fact(lambda: "master_link_status:up" in do(members[0], "INFO replication"), "the cluster follows")
        for number, node in enumerate(members[:2]):
            edit(node)
            await_pending(node, "replicaof", *members[number + 1:])
        check("To apply it now, run REPLICAOF NO ONE" in log(members[0]) and not is_open(members[0]), "it is read-only")
        edit(members[2])
        await_fact(lambda: is_open(members[0]), "the cut-over")
        await_fact(lambda: "No removal of a configured line is pending" in log(members[0]), "the votes lapse")
        check(not any("edit cancelled" in log(node) for node in members), "no node reports a refusal")


@pytest.mark.parametrize("count, removal", [(1, "CONFIG STORE replicaof"), (1, None),
                                            pytest.param(3, "CONFIG REWRITE", marks=pytest.mark.long)])
def test_removed_source_does_not_undo_a_later_command(count, removal):
    with nodes.RedisServer("repl-diskless-sync-delay 0") as source, \
            cluster(count, "replicaof %s %d" % source.address) as members:
        await_fact(lambda: "master_link_status:up" in do(members[0], "INFO replication"), "the cluster follows")
        expect(do(members[0], "REPLICAOF NO ONE"), "+OK", "the cut-over")
        for node in members:
            do(node, "RAFT BARRIER")
            if removal is None:
                write(node)
            else:
                expect(do(node, removal), "+OK", "the line is removed")
        expect(do(members[0], "REPLICAOF %s %d DISCARD" % source.address), "+OK", "the cluster follows again")
        await_fact(lambda: "master_link_status:up" in do(members[0], "INFO replication"), "it is in sync")
        for node in members:
            restart(node)
            check(not is_open(node) and "Configuration edit" not in log(node), log(node))


def test_removal_waits_for_all_shards():
    groups = shards.Shards(build.SERVER, [1, 1])
    for (node,) in groups.groups:
        configure(node, "user a on >1", "raft-election-timeout 900")
    with groups as ((home,), (other,)):
        edit(other)
        await_pending(other, "user a", home)
        await_pending(home, "user a", home)
        expect((logins(other, "a 1"), setting(other, "raft-election-timeout") == "900"), (["a 1"], False),
               "only the group's own setting is removed")
        edit(home)
        await_fact(lambda: not logins(home, "a 1") and not logins(other, "a 1"), "the user is removed")


# --- replaced values --------------------------------------------------------------------------------------------------


def test_revoked_login_stays_revoked():
    with cluster(3, "requirepass p") as (first, second, third):
        for node in (first, second, third):
            write(node, "requirepass q", f"user a on >1 {ALL}", "maxmemory-samples 6")
        for command in ("CONFIG SET requirepass q", "ACL SETUSER a on >1 allkeys +@all",
                        "CONFIG SET maxmemory-samples 6", "CONFIG SET requirepass r", "ACL DELUSER a",
                        "CONFIG SET maxmemory-samples 7"):
            check(not shards.is_error(do(first, command)), command)
        text = restart(second)
        for command in ("CONFIG SET requirepass", "ACL SETUSER a", "CONFIG SET maxmemory-samples 6"):
            check(f"To apply it, run {command}" in text, f"the warning names {command}: {text}")
        lines = path(second, "redis.conf").read_text().splitlines()
        edit(second)
        edit(second, *lines)
        expect((logins(first, "p", "q", "r", "a 1"), setting(first)), (["r"], "7"), "even after a forgotten file")


def test_forgotten_file_hides_no_deletion():
    with cluster(3, "aclfile users.acl", users=("user a on >1",)) as (first, second, _):
        for node in (first, second):
            write(node, "user a on >1", "user b on >1", name="users.acl")
        expect([do(first, command) for command in ("ACL LOAD", "ACL DELUSER a b")], ["+OK", 2], "the commands")
        for lines in ((), ("aclfile users.acl",)):
            edit(second, *lines)
        expect(logins(first, "a 1", "b 1"), [], "the users stay deleted")
        for lines in ((), ("user a on >2",)):
            edit(second, *lines, name="users.acl")
        expect(logins(first, "a 2"), ["a 2"], "until a new line creates one")


@pytest.mark.long
def test_more_edits_than_the_history_holds():
    with cluster(1, "aclfile users.acl", users=[f"user u{number} on >1" for number in range(1500)]) as (node,):
        text = edit(node, *(f"user u{number} on >2" for number in range(1500)), name="users.acl")
        expect((text.count(APPLIED), text.count(OUTDATED)), (1500, 0), "the outcomes")


def test_passwords_and_rules_are_decided_separately():
    with cluster(2, f"user a on >1 {ALL}", f"user b on >1 {ALL}", f"user c on >1 {ALL}") as (node, _):
        for command in ("ACL SETUSER a -set", "ACL SETUSER b resetpass >2", "ACL SETUSER c off resetpass nopass"):
            expect(do(node, command), "+OK", command)
        edit(node, f"user a on >2 {ALL}", f"user b on >1 {ALL} -set", f"user c on >1 {ALL} -set")
        expect(logins(node, "a 1", "a 2", "b 1", "b 2", "c any"), ["a 2", "b 2"], "the passwords")
        for user in "ab":
            check("no permissions" in do(node, f"ACL DRYRUN {user} SET k v"), f"the rules of {user}")


@pytest.mark.parametrize("channels", ["resetchannels", "allchannels"])
def test_edit_of_only_the_rules_replaces_all_of_them(channels):
    rules = "on +set ~b nopass reset on >1 >2 <2 ~c +get"
    before = "user a on >1 ~a resetchannels &a db=0 +@all (~* +ping)"
    with cluster(1, before, arguments=["--acl-pubsub-default", channels]) as (node,):
        edit(node, f"user a {rules}")
        expect(do(node, f"ACL SETUSER model {rules}"), "+OK", "the same rules for a new user")
        expect(do(node, "ACL GETUSER a"), do(node, "ACL GETUSER model"), "the edited user")


# --- deliberate edits -------------------------------------------------------------------------------------------------


def edit_counts(node):
    """The skipped and the pending ones."""
    with Connection(str(path(node, "admin.sock"))) as admin:
        return tuple(int(admin.info(f"raft_config_edits_{state}")) for state in ("skipped", "pending"))


def fill_history(node):
    """As a secrets manager does with short-lived users."""
    with Connection(str(path(node, "admin.sock"))) as admin:
        for number in range(1100):
            admin.send("ACL", "SETUSER", f"lease{number}", "on", ">secret")
        check(all(admin.read() == "+OK" for _ in range(1100)), "the users are created")
        expect(admin.do("ACL", "DELUSER", *(f"lease{number}" for number in range(1100))), 1100, "and deleted")


@pytest.mark.parametrize("count", [1, 2])
def test_policy_that_was_tried_before(count):
    with cluster(count, "maxmemory-policy allkeys-lru") as members:
        node = members[0]
        run_all(node, "CONFIG SET maxmemory-policy noeviction", "CONFIG SET maxmemory-policy allkeys-lru",
                *(f"SETRANGE key{number} 400000 x" for number in range(60)))
        for member in members:
            edit(member, "maxmemory-policy noeviction", "maxmemory 16mb")
        expect((setting(node, "maxmemory-policy"), do(node, "DBSIZE")), ("noeviction", 60), "the policy and the keys")


@pytest.mark.parametrize("count, policy", [(1, "allkeys-lru"), (2, "volatile-lru")])
def test_wider_policy_that_was_taken_back(count, policy):
    with cluster(count, "maxmemory-policy volatile-lru") as (node, *_):
        run_all(node, "CONFIG SET maxmemory-policy allkeys-lru maxmemory-samples 7",
                "CONFIG SET maxmemory-policy volatile-lru maxmemory-samples 5")
        edit(node, "maxmemory-policy allkeys-lru", "maxmemory-samples 7")
        expect((setting(node, "maxmemory-policy"), setting(node)), (policy, "7"), "only a cluster skips the policy")


@pytest.mark.parametrize("count", [1, 2])
def test_user_that_was_disabled_for_a_while(count):
    with cluster(count, "user app on >1 ~* +@read +@write") as (node, *_):
        run_all(node, "ACL SETUSER app off", "ACL SETUSER app on")
        edit(node, "user app on >1 ~app:* +@read +@write +info")
        expect([do(node, f"ACL DRYRUN app {command}") == "+OK" for command in ("SET other 1", "SET app:1 1", "INFO")],
               [False, True, True], "the rules of the line")


@pytest.mark.parametrize("count, wanted", [(1, ["a 2", "b 2", "c 2"]), (2, ["a 2", "b 3", "c 2"])])
def test_new_password_after_a_full_history(count, wanted):
    with cluster(count, "user a on >1", "user b on >1") as (node, *_):
        run_all(node, "ACL SETUSER c on >1")
        restart(node)
        run_all(node, "ACL SETUSER b resetpass >2", "ACL SETUSER b resetpass >3")
        fill_history(node)
        edit(node, *(f"user {name} on >2" for name in "abc"))
        expect(logins(node, *(f"{name} {password}" for name in "abc" for password in "123")), wanted, "the logins")


def test_cluster_skips_a_password_and_rules_that_were_taken_back():
    with cluster(2, "user a on >1 ~* +get") as (node, _):
        run_all(node, "ACL SETUSER a resetpass >2 +set", "ACL SETUSER a reset on >1 ~* +get")
        check(OUTDATED in edit(node, "user a on >2 ~* +get +set"), log(node))
        expect((logins(node, "a 1", "a 2"), do(node, "ACL DRYRUN a SET k v") == "+OK"), (["a 1"], False), "the user")


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("before, after", [
    ("requirepass old", ""),
    ("requirepass old", 'requirepass ""'),
    (f"user default on >old {ALL}", ""),
    (f"user default on >old {ALL}", f"user default on > {ALL}"),
    (f"user default on nopass {ALL}", f"user default on nopass {ALL} -flushall"),
    (f"requirepass old\nuser default on >old {ALL}", "requirepass old")])
def test_outdated_line_takes_no_password_along(count, before, after):
    with cluster(count, before) as members:
        node = members[0]
        run_all(node, "CONFIG SET requirepass new")
        restart(node)
        for member in members:
            check(OUTDATED in edit(member, after), log(member))
        expect(edit_counts(node), (1, 0), "the skipped and the pending edits")
        restart(node)
        expect((is_open(node), logins(node, "old", "new")), (False, ["new"]), "the logins")


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("line", [f"user default on >old {ALL}", f"user default on nopass {ALL}"])
def test_removed_line_does_not_open_a_disabled_default(count, line):
    with cluster(count, line) as members:
        run_all(members[0], "ACL SETUSER default off")
        restart(members[0])
        for member in members:
            check(OUTDATED in edit(member), log(member))
        expect((is_open(members[0]), logins(members[0], "old")), (False, []), "the logins")


def test_single_node_removes_lines():
    with cluster(1, "requirepass old", "user a on >1") as (node,):
        run_all(node, "ACL SETUSER default >new", "ACL SETUSER a resetpass >2")
        check('run CONFIG SET requirepass "", which lets clients in without a password' in edit(node), log(node))
        expect((is_open(node), do(node, "ACL USERS")), (False, ["default"]), "only the other user is removed")
        with Connection(str(path(node, "admin.sock"))) as admin:
            expect(admin.do("CONFIG", "SET", "requirepass", ""), "+OK", "CONFIG SET")
        await_fact(lambda: is_open(node) and edit_counts(node) == (0, 0), "the command that the log names")
        for lines in (["requirepass p"], [f"user default on >p >q {ALL}"], ["user default off"]):
            edit(node, *lines)
            check(not is_open(node) and OUTDATED not in edit(node) and is_open(node), f"the removal of {lines}")
        run_all(node, "CONFIG SET requirepass new")
        edit(node, f"user default on nopass {ALL}")
        check(is_open(node), "a new nopass is deliberate")


def test_single_node_applies_a_line_that_returns():
    with cluster(1, "aclfile users.acl", users=("user a on >1",)) as (node,):
        run_all(node, "ACL DELUSER a")
        for lines in ((), ("user a on >1",)):
            edit(node, *lines, name="users.acl")
        expect(logins(node, "a 1"), ["a 1"], "after a start without it")
        for password, command, wanted in (("2", "ACL LOAD", "a 1"), ("3", "ACL SAVE", "a 3")):
            write(node, f"user a on >{password}", name="users.acl")
            recorded = path(node, "configured").read_text()
            run_all(node, f"ACL SETUSER a resetpass >{password}", command)
            await_fact(lambda recorded=recorded: path(node, "configured").read_text() != recorded, "it is recorded")
            edit(node, "user a on >1", name="users.acl")
            expect(logins(node, "a 1", "a 2", "a 3"), [wanted], f"after {command}")


@pytest.mark.http
def test_skipped_and_pending_edits_are_reported():
    def await_counts(node, *counts):
        await_fact(lambda: edit_counts(node) == counts, f"INFO shows {counts}")
        await_fact(lambda: counts == tuple(web.metrics(node)[f"hamok_config_edits_{state}"]
                                           for state in ("skipped", "pending")), "and so do the metrics")

    with cluster(2, "lfu-log-factor 2", "user a on >1") as (first, second):
        await_counts(first, 0, 0)
        run_all(first, "CONFIG SET maxmemory-samples 7", "CONFIG SET maxmemory-samples 8",
                "ACL SETUSER a resetpass >2", "ACL SETUSER a resetpass >3")
        edit(first, "maxmemory-samples 7", "user a on >2")
        await_counts(first, 2, 1)
        await_counts(second, 0, 1)
        restart(first)
        await_fact(lambda: log(first).count(OUTDATED) == 2, "a restart repeats the warnings")
        await_counts(first, 2, 1)
        run_all(second, "CONFIG SET maxmemory-samples 7 lfu-log-factor 10")
        await_counts(first, 1, 0)
        run_all(first, "CONFIG REWRITE")
        await_counts(first, 0, 0)
        run_all(second, "CONFIG SET maxmemory-samples 8")
        check(OUTDATED not in restart(first), "a later command is no skipped edit")
        await_counts(first, 0, 0)
        for node in (first, second):
            edit(node, "requirepass p")
        run_all(first, "CONFIG SET requirepass q")
        edit(first)
        web.await_finding(first, "edit-skipped", "degraded", password="q")
        restart(first)
        await_counts(first, 0, 0)
