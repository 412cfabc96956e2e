"""Users in files: one node's become the first ones of three nodes, all at once; afterwards the
log counts, and ACL LOAD, ACL SAVE and CONFIG REWRITE are the ways between the two."""
import hashlib
import os
import re
import subprocess
import time

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import is_listening
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.heavy

SECRET = "a-secret-that-nobody-may-see"
DIGEST = "#2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b"  # of "secret"
OPEN = "user default on nopass sanitize-payload ~* &* +@all"
# Without these options, newer versions of redis-py repeat a failed command and send CLIENT SETINFO before it.
PLAIN = {"retry": Retry(NoBackoff(), 0), **({"lib_name": None, "lib_version": None} if redis.VERSION >= (5,) else {})}


def connect(node, user=None, password=None):
    return redis.Redis(*node.address, username=user, password=password, decode_responses=True,
                       socket_timeout=PATIENCE_SECONDS, **PLAIN)


def ask(node, *words, user=None, password=None):
    """The reply or the error's text; None while nobody answers."""
    client = connect(node, user, password)
    try:
        return client.execute_command(*words)
    except (redis.AuthenticationError, redis.BusyLoadingError) as error:
        return str(error)
    except redis.ConnectionError:
        return None
    except redis.ResponseError as error:
        return str(error)
    finally:
        client.close()


def write(path, *lines):
    with open(path, "w", encoding="utf-8") as file:
        file.writelines(line + "\n" for line in lines)


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read().splitlines()


def restart(node, **who):
    node.process.terminate()
    node.process.wait()
    node.start()
    await_fact(lambda: ask(node, "EXISTS", "a", **who) in (0, 1), "it serves again")


def access_of(node):
    return os.path.join(node.directory, "access")


class Files(nodes.Cluster):
    """Nodes, each with its own redis.conf, and perhaps an ACL file."""

    def __init__(self, program, confs, files=None):
        super().__init__(program, len(confs))
        for number, node in enumerate(self.nodes):
            os.makedirs(node.directory)
            node.conf = node.directory + ".conf"
            node.acl = os.path.join(node.directory, "users.acl")
            write(node.conf, *confs[number])
            if files is not None:
                write(node.acl, *files[number])
            node.command.insert(1, node.conf)

    def wait_until_served(self):
        for node in self.nodes:
            await_fact(lambda node=node: "Ready to accept" in node.log(), "it serves")


# --- ACL files ------------------------------------------------------------------------------------


def try_founding(members):
    """All nodes have the users of one file; who brought others says so. Gives what is listed."""
    listed = ask(members[0], "ACL", "LIST")
    expect(len(listed), 3, "who is ready has the users")
    brought = [f"user only{number} off sanitize-payload resetchannels -@all" for number in range(3)]
    number = brought.index(listed[2])
    expect(listed[:2], [f"user all on sanitize-payload {DIGEST} ~* resetchannels +@all", OPEN], "the others")
    for other, node in enumerate(members):
        expect(ask(node, "ACL", "LIST"), listed, "each node has them")
        expect(ask(node, "ACL", "WHOAMI", user="all", password="secret"), "all", "it logs in")
        if other != number:
            await_fact(lambda node=node: "Without effect: users.acl" in node.log(), "it says so")
    check("Without effect: users.acl" not in members[number].log(), "its own file counted")
    return listed


def try_saving(node, others, listed):
    """What the log has is written; an unchanged file does not undo it."""
    expect(ask(others[0], "ACL", "SETUSER", "new", "on", f">{SECRET}", "+get"), "OK", "SETUSER")
    listed = ask(node, "ACL", "LIST")
    check(len(listed) == 4, "one more")
    restart(node)
    expect(ask(node, "ACL", "LIST"), listed, "an unchanged file has no effect on a restart")
    await_fact(lambda: "Without effect: users.acl" in node.log(), "which is said")
    expect(ask(node, "ACL", "SAVE"), "OK", "SAVE")
    expect(read(node.acl), listed, "the file")


def try_loading(node, other):
    """All users at once; who stays keeps its connections."""
    staying = redis.Connection(*other.address, username="all", password="secret")
    leaving = redis.Connection(*other.address, username="new", password=SECRET)
    for client in (staying, leaving):
        client.connect()
    before = ask(other, "ACL", "LIST")
    write(node.acl, "user all on +nosuch", "users")
    expect(ask(node, "ACL", "LOAD"),
           "users.acl:1: Error in applying operation '+nosuch': Unknown command or category name "
           "in ACL. users.acl:2 should start with user keyword followed by the username. WARNING: "
           "ACL errors detected, no change to the previously active ACL rules was performed", "errors")
    expect(ask(other, "ACL", "LIST"), before, "nothing has changed")
    write(node.acl, "user all on nopass ~* +@all", "user third off")
    expect(ask(node, "ACL", "LOAD"), "OK", "LOAD")
    after = ["user all on nopass sanitize-payload ~* resetchannels +@all", OPEN,
             "user third off sanitize-payload resetchannels -@all"]
    expect(ask(other, "ACL", "LIST"), after, "the users are those of the file")
    staying.send_command("ACL", "WHOAMI")
    expect(staying.read_response(), b"all", "who stays is connected")
    try:
        leaving.send_command("PING")
        leaving.read_response()
        check(False, "who is gone is connected")
    except redis.ConnectionError:
        check(True, "who is gone is not connected")
    staying.disconnect()
    os.remove(node.acl)
    expect(ask(node, "ACL", "LOAD"),
           "Error loading ACLs, opening file 'users.acl': No such file or directory", "no file")
    expect(ask(node, "ACL", "SAVE"), "OK", "SAVE makes one")
    expect(read(node.acl), after, "the file")


def try_needless(node, other, *lines):
    """Where nobody needs a password, one edited file does not lock out everybody."""
    write(node.conf, *lines, "requirepass new")
    restart(node)
    await_fact(lambda: "Without effect: requirepass (" in node.log(), "it says so")
    for member in (node, other):
        expect(ask(member, "PING"), True, "no password is needed")
    expect(ask(other, "CONFIG", "SET", "requirepass", "later"), "OK", "CONFIG SET")
    restart(node, user="default", password="later")
    expect(lets_in(other, "new", "later"), ["later"], "nor does it count later")


@pytest.mark.smoke
def test_files():
    files = [("user all on >secret ~* +@all", f"user only{number}") for number in range(3)]
    with Files(build.SERVER, [("aclfile users.acl",)] * 3, files) as members:
        listed = try_founding(members)
        try_saving(members[0], members[1:], listed)
        try_loading(members[1], members[2])
        check(nodes.equal_states(members), "all nodes come to one state")
        check(not any(SECRET in node.log() for node in members), "no log has a password")
        try_needless(members[0], members[1], "aclfile users.acl")


# --- lines of redis.conf --------------------------------------------------------------------------

NO_FILE = ("This Redis instance is not configured to use an ACL file. You may want to specify "
           "users via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a "
           "Redis configuration file set) in order to store users in the Redis configuration.")


def test_lines():
    """Nobody comes in without the password that they tell of, not even in the first moment, nor if
    all nodes die before they have told each other."""
    lines = (f"user default on >{SECRET} ~* &* +@all", 'user reader on nopass "(+get ~a)"')
    operator = {"user": "default", "password": SECRET}
    cluster = Files(build.SERVER, [lines] * 3)
    seen = set()

    def try_all():
        seen.update(str(ask(node, "INFO", "server"))[:16] for node in cluster.nodes)
        check(all(node.process.poll() is None for node in cluster.nodes), "they run")
        time.sleep(0.005)

    for node in cluster.nodes:
        node.start()
    while not all(os.path.exists(access_of(node)) for node in cluster.nodes):
        try_all()
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    while not all("Ready to accept" in node.log() for node in cluster.nodes):
        try_all()
    refusals = {"None", "Redis is loading", "Authentication r"}
    check(seen <= refusals, f"who has no password is let in: {seen}")
    members = cluster.nodes
    for node in members:
        await_fact(lambda at=node: ask(at, "PING", **operator) is True, "the password lets in")
    listed = ask(members[0], "ACL", "LIST", **operator)
    check(len(listed) == 2 and "user reader on nopass" in listed[1], f"users: {listed}")
    expect(ask(members[1], "ACL", "LOAD", **operator), NO_FILE, "LOAD")
    expect(ask(members[1], "ACL", "SAVE", **operator), NO_FILE, "SAVE")
    ask(members[2], "ACL", "SETUSER", "reader", "~b*", **operator)
    expect(ask(members[1], "CONFIG", "REWRITE", **operator), "OK", "REWRITE")
    expect(read(members[1].conf)[:2], ask(members[2], "ACL", "LIST", **operator), "the file")
    restart(members[1], **operator)
    check("Without effect" not in members[1].log(), "it says what is so")
    cluster.__exit__()


def test_one_founders():
    """Users that one founder alone has in its file are the first, whoever leads."""
    with Files(build.SERVER, [(), (), (OPEN, "user alice on nopass ~* +@all")]) as members:
        await_fact(lambda: ask(members[0], "ACL", "USERS") == ["alice", "default"], "its users are everybody's")
        await_fact(lambda: "Ready to accept" in members[2].log(), "it is ready")
        expect(ask(members[2], "ACL", "WHOAMI", user="alice", password="any"), "alice", "WHOAMI")


def test_unfounded():
    """A node that waits for its cluster knows no users, and writes none over those of its files."""
    cases = [("user keeps on", "CONFIG REWRITE", "OK"),
             ("aclfile users.acl", "ACL SAVE", "loading")]
    for line, command, wanted in cases:
        cluster = Files(build.SERVER, [(line, "admin-socket yes")] * 3, [("user keeps on",)] * 3)
        node = cluster.nodes[0]
        node.start()
        path = os.path.join(node.directory, "admin.sock")
        await_fact(lambda at=path: is_listening(at), "the operator may come")
        client = redis.Redis(unix_socket_path=path, socket_timeout=PATIENCE_SECONDS, **PLAIN)
        try:
            answer = str(client.execute_command(command))
        except redis.RedisError as error:
            answer = str(error)
        check(wanted in answer, f"{command}: {answer}")
        expect(read(node.acl), ["user keeps on"], "the ACL file stays")
        users = [text for text in read(node.conf) if text.startswith(("user ", "aclfile "))]
        expect(users, [line], "the lines stay")
        client.close()
        cluster.__exit__()


# --- requirepass ----------------------------------------------------------------------------------


def lets_in(node, *passwords):
    """Which of these passwords the default user has."""
    return [password for password in passwords
            if ask(node, "PING", user="default", password=password) is True]


def test_edited():
    """The file counts when it has changed, and only then: what came later stays."""
    cluster = Files(build.SERVER, [("requirepass first",)] * 3)
    with cluster as members:
        node, other = members[:2]
        known = ("first", "second", "third", "fourth", SECRET)
        await_fact(lambda: lets_in(other, *known) == ["first"], "the founder's")
        expect(ask(other, "ACL", "SETUSER", "default", "resetpass", ">second", user="default",
                   password="first"), "OK", "SETUSER")
        restart(node, user="default", password="second")
        expect(lets_in(node, *known), ["second"], "an unchanged file does not undo SETUSER")
        write(node.conf, "requirepass third")
        restart(node, user="default", password="third")
        expect(lets_in(other, *known), ["third"], "a changed one counts everywhere")
        expect(ask(node, "CONFIG", "SET", "requirepass", SECRET, user="default",
                   password="third"), "OK", "CONFIG SET")
        expect(ask(node, "CONFIG", "REWRITE", user="default", password=SECRET), "OK", "REWRITE")
        expect(ask(other, "ACL", "SETUSER", "default", "resetpass", ">fourth", user="default",
                   password=SECRET), "OK", "SETUSER")
        restart(node, user="default", password="fourth")
        expect(lets_in(other, *known), ["fourth"], "nor does a rewritten one")
        try_loading_node(node, members[1:])


def test_away():
    """An edited password replaces what ACL SETUSER did while the node was down."""
    with Files(build.SERVER, [("requirepass first",)] * 3) as members:
        node, other = members[:2]
        known = ("first", "second", "third", "fourth")

        def start_again(edited, login, *rules):
            """With another password in its file; these rules come into the log meanwhile."""
            node.process.terminate()
            node.process.wait()
            write(node.conf, f"requirepass {edited}")
            expect(ask(other, "ACL", "SETUSER", "default", *rules, user="default",
                       password=login), "OK", f"{rules}")
            told = len(node.log())
            node.start()
            await_fact(lambda: "Ready to accept" in node.log()[told:], "it serves again")
            return lambda: re.findall(r"Without effect: requirepass|applied to the cluster: requirepass",
                                      node.log()[told:])

        outcome = start_again("second", "first", "nopass")
        expect(outcome(), ["applied to the cluster: requirepass"], "although no password was needed")
        expect(ask(other, "ACL", "SETUSER", "default", "resetpass", ">third", user="default",
                   password="second"), "OK", "SETUSER")
        expect(lets_in(other, *known), ["third"], "the file does not count again")
        outcome = start_again("fourth", "third", "resetpass", ">first")
        await_fact(outcome, "it says what became of its file")
        expect(lets_in(other, *known), ["fourth"], "a changed file takes a password's place")


def try_loading_node(node, others):
    """What it knew last judges a node that has read nothing yet, and hears of no leader."""
    digest = hashlib.sha256(b"fourth").hexdigest()
    await_fact(lambda: any(digest in line for line in read(access_of(node))), "it is written down")
    for member in (node, *others):
        member.kill()
    node.start()
    await_fact(lambda: ask(node, "PING") is not None, "it listens")
    check("Authentication required" in str(ask(node, "CONFIG", "GET", "port")), "nobody comes in")
    text = str(ask(node, "CONFIG", "GET", "port", user="default", password="third"))
    check("loading" in text.lower() or "invalid username-password pair" in text, f"a wrong password: {text}")
    text = str(ask(node, "CONFIG", "GET", "port", user="default", password="fourth"))
    check(str(node.address[1]) in text, f"the right one: {text}")
    right = {"user": "default", "password": "fourth"}
    shown = ask(node, "CONFIG", "GET", "requirepass", **right)
    text = str(ask(node, "CONFIG", "SET", "requirepass", "fifth", **right))
    check("loading" in text or "not executed" in text, f"none can be set: {text}")
    expect(ask(node, "CONFIG", "GET", "requirepass", **right), shown, "nothing has changed")
    text = str(ask(node, "CONFIG", "SET", "hz", "11", "requirepass", "fifth", **right))
    check("loading" in text or "not executed" in text, f"nor with another setting: {text}")
    expect(ask(node, "CONFIG", "GET", "hz", **right), ["hz", "10"], "which stays, too")


def try_removing(node):
    """The node's own password "own1" goes when the log has another one; then it can't go again."""
    known = hashlib.sha256(b"own1").hexdigest()
    await_fact(lambda: known in read(access_of(node)), "it has taken note of its file")
    client = connect(node, "default", "own1").pipeline(transaction=False)
    for rules in (["!own"], ["resetpass", ">own0"], ["<own1"]):
        client.execute_command("ACL", "SETUSER", "default", *rules)
    wrong, done, late = client.execute(raise_on_error=False)
    check("'!own': The password hash must be exactly 64 characters" in str(wrong), f"{wrong}")
    expect(done, "OK", "SETUSER")
    check(f"'!{known}': The password you are trying to remove" in str(late), f"{late}")


def test_own():
    """Nodes of an older version, each with its own password: while nobody sets one for all, each
    keeps it, and a changed file is that node's affair."""
    with Files(build.SERVER, [()] * 3) as members:
        for number, node in enumerate(members):
            await_fact(lambda node=node: os.path.exists(access_of(node)), "the file is there")
            node.kill()
            os.remove(access_of(node))
            os.remove(os.path.join(node.directory, "configured"))
            write(node.conf, f"requirepass own{number}")
        for node in members:
            node.start()
        known = ("own0", "own1", "own2", "all")
        for number, node in enumerate(members):
            await_fact(lambda node=node, number=number: ask(
                node, "EXISTS", "a", user="default", password=f"own{number}") == 0, "it serves")
            expect(lets_in(node, *known), [f"own{number}"], "each has its own")
        await_fact(lambda: os.path.exists(access_of(members[0])), "the file is there again")
        write(members[0].conf, "requirepass own1")
        restart(members[0], user="default", password="own1")
        expect([lets_in(node, *known) for node in members], [["own1"], ["own1"], ["own2"]], "still")
        try_removing(members[0])
        expect([lets_in(node, *known) for node in members], [["own0"]] * 3, "the log's alone")
        ask(members[0], "CONFIG", "SET", "requirepass", "all", user="default", password="own0")
        expect([lets_in(node, *known) for node in members], [["all"]] * 3, "one for all")


def test_open():
    """A line of redis.conf says that no password is needed."""
    line = "user default on nopass ~* &* +@all"
    with Files(build.SERVER, [(line,)]) as members:
        try_needless(members[0], members[0], line)


# --- files that the server writes -----------------------------------------------------------------


def bootstrap_again(node):
    """Starts the node from its files alone."""
    node.kill()
    for name in os.listdir(node.directory):
        if name != "users.acl":
            os.remove(os.path.join(node.directory, name))
    node.start()
    await_fact(lambda: node.process.poll() is not None or node.log().count("Ready to accept") == 2,
               "it starts")


def test_written():
    """CONFIG REWRITE and ACL SAVE write files from which a node starts with the same users."""
    users = {"many": [f"~key:{number}" for number in range(20000)],
             "star": ["%R~*", "%W~*", "~more"],
             "nested": ["(~a) &b) +select|0) +get)"],
             "quoted\"'": ["~\"", "~\\", "&\xe4"]}
    for line, command in (("", "CONFIG REWRITE"), ("aclfile users.acl", "ACL SAVE")):
        with Files(build.SERVER, [(line,)], [()]) as (node,):
            for name, rules in users.items():
                expect(ask(node, "ACL", "SETUSER", name, *rules), "OK", f"SETUSER {name}")
            listed = ask(node, "ACL", "LIST")[1:]
            expect(ask(node, *command.split()), "OK", command)
            bootstrap_again(node)
            expect((ask(node, "ACL", "LIST") or [])[1:], listed, f"the users after {command}")


def test_written_twice():
    """CONFIG REWRITE also writes the users of an included file and of the command line."""
    cluster = Files(build.SERVER, [("include users.acl",)], [("user included on",)])
    node = cluster.nodes[0]
    write(node.conf, f"include {node.acl}")
    node.command += ["--user", "argument", "on"]
    with cluster:
        expect(ask(node, "ACL", "SETUSER", "included", "~later"), "OK", "SETUSER")
        expect(ask(node, "CONFIG", "REWRITE"), "OK", "REWRITE")
        bootstrap_again(node)
        expect(ask(node, "ACL", "USERS"), ["argument", "default", "included"], "the users")
        check("~later" in str(ask(node, "ACL", "LIST")), "the later line wins")
        write(node.conf, "no-such-directive 1")
        check("left unchanged" in ask(node, "CONFIG", "REWRITE"), "a file that would not start")
        expect(read(node.conf), ["no-such-directive 1"], "is not written")


def test_edited_by_hand():
    lines = ("\ufeff# a comment\r", "user a on\r", "  # user b on")
    with Files(build.SERVER, [("aclfile users.acl",)], [lines]) as (node,):
        expect(ask(node, "ACL", "USERS"), ["a", "default"], "a BOM and comments at the start")
        write(node.acl, "\ufeffuser c on", "#")
        expect(ask(node, "ACL", "LOAD"), "OK", "and in ACL LOAD")
        expect(ask(node, "ACL", "USERS"), ["c", "default"], "the users")
        with open(node.acl, "w", encoding="utf-16") as file:
            file.write("user d on\n")
        check("saved as UTF-16" in ask(node, "ACL", "LOAD"), "UTF-16 is named")


# --- starts that end ------------------------------------------------------------------------------


def test_broken():
    cluster = nodes.Cluster(build.SERVER, 1)
    node = cluster.nodes[0]
    os.makedirs(node.directory)
    conf, acl = node.directory + ".conf", os.path.join(node.directory, "users.acl")
    write(acl, "user a on", "user b +nosuch")
    both = "please define either an ACL file or declare users directly in your redis.conf"
    cases = [
        (("port 1", f"user a >{SECRET} xx"),
         "at line 2 >>> 'user a' Error in user declaration 'a': Syntax error"),
        (("user a on", "user a off"), "at line 2 >>> 'user a' Duplicate user found."),
        (("user a on", "aclfile users.acl"), both),
        (("aclfile users.acl",), "users.acl:2: Error in applying operation '+nosuch': Unknown"),
        (("aclfile users.acl",), "remove the rule if it names a module's command"),
        (("aclfile none",), "opening file 'none': No such file or directory"),
    ]
    for lines, text in cases:
        write(conf, *lines)
        ended = subprocess.run([build.SERVER, conf, *node.command[1:]], capture_output=True, text=True,
                               timeout=PATIENCE_SECONDS, check=False)
        expect(ended.returncode, 1, f"{lines}")
        check(text in ended.stderr, f"{lines}: {ended.stderr}")
        check(SECRET not in ended.stderr + ended.stdout, "no password is shown")
        check(not os.path.exists(os.path.join(node.directory, "node")), "nothing was founded")
    cluster.__exit__()
