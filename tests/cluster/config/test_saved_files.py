"""Secrets, ACL files and configuration files as editors save them."""
import pathlib
import subprocess

import pytest

from harness import build, nodes
from harness.admin import Admin
from harness.checks import check, expect
from harness.config_files import with_files
from harness.connection import Connection
from harness.waits import await_fact

MARK = b"\xef\xbb\xbf"
# The file, the secret, and the warning.
SECRETS = [
    (b"Gate7", "Gate7", ""),
    (b"Gate7\n\n", "Gate7", ""),
    (MARK + b"Gate7\r\n\r\n", "Gate7", ""),
    (b"Gate7\r", "Gate7", ""),
    ("Gate 7 voilà\n".encode(), "Gate 7 voilà", ""),
    (b"Gate7 \n", "Gate7 ", "with a space"),
    ("\u00a0Gate7\n".encode(), "\u00a0Gate7", "with a space"),
    (b"Gate7\nGate8\n", "Gate7\nGate8", "several lines"),
]
REFUSED_SECRETS = [("Gate7\r\n".encode(encoding), "UTF-16") for encoding in ("utf-16", "utf-16-le", "utf-16-be")] + [
    (b"\nGate7\n", "empty first line"), (MARK + b"\r\n", "is empty"), (b"", "is empty")]
# A configuration file, and the error or None.
CONFIGURATIONS = [
    ("user default\u00a0off\n", "byte 13 is a no-break space"),
    ("user default on >Gate7\u00a0~* +@all\n", "no-break space"),
    ("requirepass Gate7\u00a0\n", "no-break space"),
    ("requirepass\u202fGate7\n", "no-break space"),
    ("hz 10\n\ufeffrequirepass Gate7\n", "invisible character"),
    ("# one\rrequirepass Gate7\rhz 10\n", "carriage return"),
    ("user default on >Gate7 # the only user\n", "a comment must be on a line of its own"),
    ("\ufeffuser\tdefault  on\t>Gate7\t~*\r\n", None),
    ("# it's\u00a0fine\nrequirepass \"Gate\\\"\u00a07\"\nmasterauth 'Gate\u00a07'\n", None),
]
# The arguments of ACL SETUSER.
ODD_USERS = [("default\u00a0off",), ("a\u00a0", "on", ">a b", "~c\u3000d", "&e\u00a0", "+get"), ("", "on"),
             ("#", "on", "~#", "(~a\u00a0 +get)")]


def run(*arguments):
    return subprocess.run([build.SERVER, *map(str, arguments)], capture_output=True, text=True, check=False)


def check_config(directory, *arguments):
    return run(*arguments, "--dir", directory, "--port", nodes.free_port([]), "--check-config")


@pytest.mark.parametrize(("text", "secret", "warning"), SECRETS)
def test_all_readers_agree(directory, text, secret, warning):
    path = directory / "secret"
    path.write_bytes(text)
    (node,) = with_files(1, lines=[f"requirepass-file {path}", "user app on >old"]).nodes
    node.start()
    await_fact(node.has_logged_ready, "the node serves")
    printed = run("--print-secret", path)
    expect(printed.stdout, secret + "\n", "--print-secret")
    added = Admin.of([node]).run("password", "app", "--stdin", "--password-file", path, stdin=text)
    check(added.returncode == 0, added)
    expect([node.do("AUTH", user, secret) for user in ("default", "app")], ["+OK"] * 2, "the logins")
    for output, count in ((printed.stderr, 1), (node.log(), 1), (added.stderr, 2)):
        expect(output.count(warning or "the secret"), count if warning else 0, output)
        check("Gate" not in output, output)


def test_restart_below_the_newest_level(directory):
    """A node that joins an upgraded cluster replays older levels too. Its secret has not changed."""
    (directory / "secret").write_text("Gate7\n\n")
    with nodes.Cluster(build.SERVER, 3, ["--raft-secret-file", f"{directory}/secret", "--raft-peer-protocol", "24"],
                       witnesses=1) as members:
        for node in members:
            await_fact(lambda: "\nlevel 24\n" in pathlib.Path(node.directory, "node").read_text(), "the level")
            node.kill()
            expect(run(*node.command[1:], "--check-config").returncode, 0, "--check-config")
            node.start()
            nodes.wait_until_served(members)


@pytest.mark.smoke
def test_all_readers_refuse(directory):
    path = directory / "secret"
    with with_files(1) as members:
        for text, cause in REFUSED_SECRETS:
            path.write_bytes(text)
            for done in (run("--print-secret", path), check_config(directory, "--raft-secret-file", path),
                         Admin.of(members).run("status", "--password-file", path),
                         Admin.of(members).run("password", "default", "--stdin", "--yes", stdin=text)):
                check(done.returncode in (1, 2) and cause in done.stderr and "Gate" not in done.stderr, done)


def test_configuration_files(directory):
    for text, cause in CONFIGURATIONS:
        (directory / "redis.conf").write_bytes(text.encode())
        done = check_config(directory, directory / "redis.conf")
        check(done.returncode == 0 if cause is None else done.returncode == 1 and cause in done.stderr, done)
        check("Gate" not in done.stderr, done)


def test_acl_file(directory):
    path = directory / "users.acl"
    path.write_bytes("user default\u00a0off\n".encode())
    done = check_config(directory, "--aclfile", path)
    check(done.returncode == 1 and "users.acl:1: byte 13 is a no-break space" in done.stderr, done)
    path.write_bytes(MARK + b"user  app\ton\t>Gate7\t~*  +@all\r\n")
    with nodes.Cluster(build.SERVER, 1, ["--aclfile", str(path)]) as (node,), Connection(node) as client:
        expect([client.ask("AUTH app Gate7"), client.ask("SET key 1")], ["+OK"] * 2, "the user as shown")


@pytest.mark.parametrize("has_acl_file", [True, False])
def test_users_that_redis_has_saved(directory, has_acl_file):
    path = directory / "users.acl"
    path.touch()
    with nodes.RedisServer(*[f"aclfile {path}"] * has_acl_file) as redis, Connection(redis) as client:
        # A user line cannot have the empty name.
        for rules in (each for each in ODD_USERS if each[0] or has_acl_file):
            expect(client.do("ACL", "SETUSER", *rules), "+OK", rules)
        expect(client.ask("ACL SAVE" if has_acl_file else "CONFIG REWRITE"), "+OK", "saving")
        names = client.ask("ACL USERS")
        lines = [line for line in pathlib.Path(redis.command[1]).read_text(encoding="utf-8").split("\n")
                 if line.startswith(("user ", "aclfile "))]
    with with_files(1, lines=lines) as (node,):
        expect(node.do("ACL", "USERS"), names, "the users")
        expect(node.do("AUTH", "a\u00a0", "a b"), "+OK", "the login")
        expect(node.do(*("ACL SAVE" if has_acl_file else "CONFIG REWRITE").split()), "+OK", "saving again")
        expect(check_config(directory, node.config).returncode, 0, "the saved file")
