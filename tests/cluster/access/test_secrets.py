"""No password stands where others may read it: each way in which somebody gives one, on three nodes,
and then a look at all that the nodes tell and write."""
import hashlib
import os
import signal
import subprocess
import threading

import pytest

from harness import build, nodes, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import PATIENCE_SECONDS, await_fact

secrets = {}
NO_SECRET = "what-everybody-may-see"
THE_END = "the-end"


@pytest.fixture(autouse=True)
def own_secrets():
    yield
    secrets.clear()


def secret(name):
    """A password of its own for each way."""
    return secrets.setdefault(name, f"hidden-{name}-{len(secrets)}")


def ways(migrates_to):
    """Commands that hold passwords: right ones, wrong ones, and such as are refused."""
    return [
        ["ECHO", NO_SECRET],
        ["ACL", "SETUSER", "u", "on", ">" + secret("setuser"), "~*", "&*", "+@all"],
        ["acl", "setuser", "u", ">" + secret("second"), ">" + secret("third")],
        ["ACL", "SETUSER", "u", "<" + secret("second")],
        ["ACL", "SETUSER", "u", "<" + secret("not-there")],
        ["ACL", "SETUSER", "u", ">" + secret("half-right"), "+nosuch"],
        ["ACL", "SETUSER", "u", "(>" + secret("selector") + ")"],
        ["ACL", "SETUSER", "two words", ">" + secret("wrong-name")],
        ["AUTH", secret("auth")],
        ["AUTH", "u", secret("wrong")],
        ["AUTH", "nobody", secret("nobody")],
        ["AUTH", "u", secret("setuser"), secret("too-many")],
        ["AUTH", "u", secret("setuser")],
        ["HELLO", "2", "AUTH", "u", secret("hello")],
        ["HELLO", "2", "SETNAME", "x", "AUTH", "u", secret("third")],
        ["HELLO", "2", "AUTH", "u", secret("setuser"), "NOSUCH"],
        ["HELLO", "9", "AUTH", "u", secret("protocol")],
        ["MULTI"],
        ["AUTH", "u", secret("in-multi")],
        ["ACL", "SETUSER", "v", ">" + secret("setuser-in-multi")],
        ["CONFIG", "SET", "masterauth", secret("config-in-multi")],
        ["CONFIG", "SET", "raft-secret", secret("raft-secret-in-multi")],
        ["EXEC"],
        ["CONFIG", "SET", "raft-secret", secret("new-raft-secret")],
        ["SET", "k", "1"],
        ["MIGRATE", "127.0.0.1", migrates_to, "k", "0", "5000", "COPY", "AUTH", secret("migrate")],
        ["MIGRATE", "127.0.0.1", migrates_to, "", "0", "5000", "REPLACE", "AUTH2", "default",
         secret("migrate2"), "KEYS", "k"],
        ["MIGRATE", "127.0.0.1", migrates_to, "k", "0", "5000", "AUTH", secret("no-migrate")],
        ["CONFIG", "SET", "masterauth", secret("masterauth")],
        ["CONFIG", "SET", "maxmemory", "0", "tls-key-file-pass", secret("key-file")],
        ["CONFIG", "SET", "nosuch", "1", "requirepass", secret("refused")],
        ["CONFIG", "SET", "requirepass", secret("requirepass")],
        ["AUTH", secret("requirepass")],
        ["ACL", "DRYRUN", "u", "AUTH", secret("dryrun")],
    ]


@pytest.mark.smoke
def test_wrong_files(directory):
    """A line that ends the start is told, but not its password."""
    path = os.path.join(directory, "wrong.conf")
    for line in (f"requirepass {secret('two')} words", f'requirepass "{secret("quote")}',
                 f"  masterauth {secret('master')} x", f"user u on >{secret('user-line')} +nosuch"):
        with open(path, "w", encoding="utf-8") as file:
            file.write(line + "\n")
        result = subprocess.run([build.SERVER, path, "--dir", scope.directory()],
                                capture_output=True, text=True, check=False,
                                timeout=PATIENCE_SECONDS)
        expect(result.returncode, 1, f"{line} ends the start")
        check(line.split()[0] in result.stderr, "the directive is named")
        look_for(result.stdout + result.stderr, "a start that ends")


def watch(node, seen):
    connection = Connection(node)
    expect(connection.do("MONITOR"), "+OK", "MONITOR")
    seen.append("MONITOR has begun")
    try:
        while True:
            seen.append(connection.read())
    except (ConnectionError, OSError, ValueError):
        pass


def look_for(text, where):
    """Neither the passwords nor, where people look, what the log has in their place."""
    for name, password in secrets.items():
        check(password not in text, f"{where} has the password '{name}'")


def look_for_digests(text, where):
    for name, password in secrets.items():
        check(hashlib.sha256(password.encode()).hexdigest() not in text,
              f"{where} has the digest of '{name}'")


def files_of(node):
    texts = {"its log": node.log()}
    for folder, _, names in os.walk(node.directory):
        for name in names:
            with open(os.path.join(folder, name), "rb") as file:
                texts[name] = file.read().decode("latin-1")
    return texts


def ask_all(node, migrates_to):
    client = Connection(node)
    replies = []
    for words in ways(migrates_to):
        reply = client.do(*words)
        if isinstance(reply, str) and reply.startswith("-NOAUTH"):
            client.do("AUTH", secret("requirepass"))
            reply = client.do(*words)
        replies.append(str(reply))
    return "\n".join(replies)


def tell(node):
    """All that a node tells who asks."""
    client = Connection(node)
    expect(client.do("AUTH", secret("requirepass")), "+OK", "the password that was set")
    questions = (["SLOWLOG", "GET", "1000"], ["CLIENT", "LIST"], ["INFO", "everything"],
                 ["ACL", "LOG", "1000"], ["RAFT", "STATUS"], ["LATENCY", "LATEST"])
    told = {" ".join(words): str(client.do(*words)) for words in questions}
    client.do("ECHO", THE_END)
    return told


def crash(node):
    """While passwords are on their way."""
    client = Connection(node)
    client.do("AUTH", secret("requirepass"))
    client.send("AUTH", "u", secret("before-the-crash"))
    client.send("DEBUG", "SEGFAULT")
    client.send("AUTH", "u", secret("behind-the-crash"))
    status = node.process.wait(PATIENCE_SECONDS)
    check(status in (-signal.SIGSEGV, -signal.SIGABRT), f"it has crashed: {status}")
    check("crashed by signal" in node.log(), "and said so")


def leave_crashes_alone(monkeypatch):
    """A server built with a sanitizer is to crash as others do."""
    for name in ("ASAN_OPTIONS", "TSAN_OPTIONS"):
        if name in os.environ:
            monkeypatch.setenv(name, os.environ[name] + ":handle_segv=0:handle_abort=0")


def test_all_ways(monkeypatch):
    leave_crashes_alone(monkeypatch)
    options = ["--loglevel", "debug", "--slowlog-log-slower-than", "0", "--slowlog-max-len", "1000",
               "--acllog-max-len", "1000", "--enable-debug-command", "yes",
               "--raft-secret", secret("raft-secret")]
    with RedisServer("requirepass " + secret("migrate")) as other, \
            nodes.Cluster(build.SERVER, 3, options) as members:
        seen = [[] for _ in members]
        for node, lines in zip(members, seen):
            watcher = threading.Thread(target=watch, args=(node, lines), daemon=True)
            watcher.start()
            scope.on_exit(watcher.join)  # It ends with its node.
            await_fact(lambda lines=lines: lines, "MONITOR begins")
        for node in members:
            look_for(ask_all(node, other.address[1]), "a reply")
        for node, lines in zip(members, seen):
            told = tell(node)
            await_fact(lambda lines=lines: any(THE_END in line for line in lines), "MONITOR has shown all")
            told["MONITOR"] = "\n".join(lines)
            for where in ("MONITOR", "SLOWLOG GET 1000"):
                check(NO_SECRET in told[where] and "(redacted)" in told[where], f"{where} works")
            for where, text in told.items():
                look_for(text, where)
                look_for_digests(text, where)
        crash(members[0])
        for node in members:
            node.kill()  # A running node may replace a file while its directory is read.
            texts = files_of(node)
            check(any(name.startswith("log-") for name in texts), "the files are there")
            for where, text in texts.items():
                look_for(text, where)
            look_for_digests(texts["its log"], "its log")
