"""Every directive that a reference server lists: CONFIG GET returns what CONFIG SET has accepted, in that server's
form, and that server starts on the file that CONFIG REWRITE leaves."""
import pathlib
import re

import pytest

from harness import build, nodes, programs, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import Process
from harness.waits import await_fact, wait_until

with_references = programs.with_reference("debian", "redis_8", "valkey")

OPEN = "enable-protected-configs yes"
# Values for the directives whose form does not show in their default or in an error.
SAMPLES = {
    "bind": ["127.0.0.1"],
    "bind-source-addr": ["127.0.0.1"],
    "client-output-buffer-limit": ["replica 1gb 512MB 30", "normal 1mb 0 0 pubsub 0 0 0"],
    "cluster-announce-client-ipv4": ["127.0.0.1"],
    "cluster-announce-client-ipv6": ["::1"],
    "cluster-announce-ip": ["127.0.0.1"],
    "latency-tracking-info-percentiles": ["50.0 99.90", ""],
    "locale-collate": ["C"],
    "notify-keyspace-events": ["KEA", "xE", "Kg$lshzxetd"],
    "oom-score-adj-values": ["1 300 900"],
    "save": ["100 5 10 1000", ""],
    "shutdown-on-sigint": ["NOW nosave"],
    "shutdown-on-sigterm": ["force save"],
    "tls-protocols": ["TLSv1.2 TLSv1.3"],
}
# The reference accepts these, and Hamok replies with an error: a pattern for "name value", and the reason.
REFUSED = {
    r"dir .*": "the Raft log is open in that directory",
    r"port .*": "the other members know a node by its port",
    r"import-mode yes": "expiry and eviction cannot be suspended",
    r"tls-auth-clients-user URI": "only a certificate's common name can select a user",
    r"cluster-blacklist-ttl -1": "Valkey takes it for the largest unsigned number",
}
# Hamok accepts these, and CONFIG GET returns neither the value nor what the reference returns.
READ_DIFFERENTLY = {
    r"hz -1": "Redis refuses it; like every other value outside 1 to 500, it is clamped",
    r"notify-keyspace-events Kg.lshzxetd": "as in Redis 7.0, these classes are all of A; Redis 8 has one more",
    r"slot-migration-max-failover-repl-bytes \d+(mb|G)": "it has no effect, and is kept as text because it may be -1",
}


def is_named(table, name, value):
    return any(re.fullmatch(pattern, f"{name} {value}", re.I) for pattern in table)


def directives(client):
    words = client.ask("CONFIG GET *")
    return dict(sorted(zip(words[::2], words[1::2])))


def read(client, name):
    return client.do("CONFIG", "GET", name)[1]


def candidates(redis, name, default):
    if name in SAMPLES:
        return SAMPLES[name]
    if name == "dir":
        return [scope.directory()]
    if name.endswith("port"):
        return [str(nodes.free_port([]))]
    if default in ("yes", "no"):
        values = ["yes", "no"]
    elif re.fullmatch(r"-?\d+", default):
        values = [str(int(default) + 1), str(int(default) * 2 + 1000), "0", "-1", "64mb", "1G", "40%"]
    else:
        values = ["word"]
    choices = re.search("one of the following: (.*)", redis.do("CONFIG", "SET", name, "word"))
    if choices:
        values = choices[1].split(", ")
    return values + [value.upper() for value in values[:2] if value.isalpha()]


def compare_value(redis, hamok, name, value):
    """The difference, or None."""
    theirs, ours = (client.do("CONFIG", "SET", name, value) for client in (redis, hamok))
    if ours != "+OK":
        return f"{name} {value}: {ours}" if theirs == "+OK" and not is_named(REFUSED, name, value) else None
    got = read(hamok, name)
    if theirs == "+OK":
        is_right = got == read(redis, name)
    else:  # Only the reference could say what a unit or a percentage becomes.
        is_right = got.lower() == value.lower() or bool(re.fullmatch(r"\d+(mb|G|%)", value) and got.isdigit())
    if is_right or is_named(READ_DIFFERENTLY, name, value):
        return None
    return f"{name} {value}: reads {got!r}, and on the reference {read(redis, name)!r} after {theirs}"


def use_file(node, *lines):
    path = pathlib.Path(node.directory).with_suffix(".conf")
    path.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")
    node.command.insert(1, str(path))
    return path


def start(count, *lines):
    """The nodes, and the configuration file of the first."""
    cluster = nodes.Cluster(build.SERVER, count)
    paths = [use_file(node, "bind 127.0.0.1", *lines) for node in cluster.nodes]
    scope.on_exit(cluster.__exit__)
    return cluster.__enter__(), paths[0]


@with_references
@pytest.mark.smoke
@pytest.mark.parametrize("count", [1, 3])
def test_values_read_back(reference, count):
    members, _ = start(count, OPEN)
    if count > 1:
        nodes.avoid_elections(members)
    with nodes.RedisServer(OPEN, program=reference) as server:
        redis, hamok = Connection(server), Connection(members.follower() if count > 1 else members[0])
        defaults, differences = directives(redis), []
        check(len(defaults) > 150, f"the reference lists {len(defaults)} directives")
        for name, default in defaults.items():
            own_default = read(hamok, name)
            differences += [compare_value(redis, hamok, name, value) for value in candidates(redis, name, default)]
            redis.do("CONFIG", "SET", name, default)
            hamok.do("CONFIG", "SET", name, own_default)
    check(not any(differences), "\n".join(filter(None, differences)))


def start_reference(reference, path, node):
    """On the file of a stopped node. The `cluster` line is one that the operator has given."""
    lines = [line for line in path.read_text(encoding="utf-8").splitlines() if not line.startswith("cluster ")]
    copy = path.with_suffix(".copy")
    copy.write_text("\n".join(lines) + "\n", encoding="utf-8")
    server = Process([reference, str(copy), "--dir", scope.directory()], f"{copy}.log")
    server.start()
    wait_until(lambda: server.process.poll() is not None or node.ask("PING"), "the reference starts", [server])
    check(server.process.poll() is None, f"the reference refuses the file: {server.log()}")
    return Connection(node)


@with_references
@pytest.mark.parametrize("count, lines, commands", [
    (1, [], []),
    (3, [], []),
    (1, ['rename-command FLUSHALL ""', "rename-command KEYS hidden"], []),
    (1, ["cluster-enabled yes"], []),
    (1, [], ["ACL SETUSER app on >secret ~app:* &* +@all -@dangerous", "ACL SETUSER default -debug"]),
], ids=["one", "three", "renamed", "cluster-mode", "users"])
def test_rewrite_adds_nothing_of_hamok(reference, count, lines, commands):
    members, path = start(count, *lines)
    for command in [*commands, "CONFIG REWRITE"]:
        nodes.await_ok(members[0], command)
    users = members[0].do("ACL", "USERS")
    for node in members:
        node.kill()
    expect(start_reference(reference, path, members[0]).ask("ACL USERS"), users, "the users")


# With another value, these would keep the test from reaching the server.
UNCHANGED = re.compile(r"dir|port|tls-.*|requirepass|maxmemory.*|maxclients|timeout")


@with_references
def test_rewrite_keeps_every_value(reference):
    (node,), path = start(1, OPEN)
    with nodes.RedisServer(OPEN, program=reference) as server:
        redis, hamok, changed = Connection(server), Connection(node), []
        for name, default in directives(redis).items():
            for value in [] if UNCHANGED.fullmatch(name) else candidates(redis, name, default):
                if value.lower() not in (default, read(hamok, name)) and \
                        all(client.do("CONFIG", "SET", name, value) == "+OK" for client in (redis, hamok)):
                    changed.append(name)
                    break
    check(len(changed) > 100, f"{len(changed)} directives were changed")
    wanted = {name: read(hamok, name) for name in changed}
    expect(hamok.ask("CONFIG REWRITE"), "+OK", "CONFIG REWRITE")

    def differences(client):
        return {name: (read(client, name), value) for name, value in wanted.items() if read(client, name) != value}
    node.kill()
    node.start()
    await_fact(lambda: node.ask("EXISTS key") == b":0\r\n", "it serves, though min-replicas-to-write refuses writes")
    expect(differences(Connection(node)), {}, "after a restart")
    node.kill()
    expect(differences(start_reference(reference, path, node)), {}, "on the reference")


def test_restrictions_that_are_not_enforced_cause_warnings():
    (node,), _ = start(1, "replica-read-only yes", "cluster-replica-no-failover no")
    for line in ("replica-read-only no", "slave-read-only yes", "hide-user-data-from-log yes", "lookahead 8"):
        nodes.await_ok(node, f"CONFIG SET {line}")
    await_fact(lambda: "CONFIG SET lookahead" in node.log(), "the last line is logged")
    expect(re.findall(r" # Without effect: ([^(]*) ", node.log()),
           ["replica-read-only", "CONFIG SET replica-read-only yes", "CONFIG SET hide-user-data-from-log yes"],
           "the warnings")


def test_rewrite_overrides_an_included_file(monkeypatch, tmp_path):
    """Also with a value that equals the environment's or the built-in default, unless it is the environment's secret."""
    monkeypatch.setenv("HAMOK_DEFAULTS", "appendfsync always\nmasterauth hidden\nhz 11")
    included = tmp_path / "included.conf"
    included.write_text("appendfsync everysec\ntimeout 5\nmasterauth other\n")
    (node,), path = start(1, f"include {included}")
    for command in ("CONFIG SET appendfsync always timeout 0 masterauth hidden hz 11", "CONFIG REWRITE"):
        nodes.await_ok(node, command)
    added = path.read_text(encoding="utf-8").splitlines()[3:]
    expect(sorted(line for line in added if not line.startswith(("port", "dir"))), ["appendfsync always", "timeout 0"],
           "the added lines")


def test_rewrite_overrides_the_environment(monkeypatch):
    """As in the container image. A value that returns to the built-in default needs a line."""
    monkeypatch.setenv("HAMOK_DEFAULTS", "protected-mode no\nadmin-socket yes")
    (node,), path = start(1)
    for command in ("CONFIG SET protected-mode yes", "CONFIG SET lua-memory 64mb", "CONFIG REWRITE"):
        nodes.await_ok(node, command)
    expect([line for line in path.read_text(encoding="utf-8").splitlines()[2:] if not line.startswith(("port", "dir"))],
           ["protected-mode yes", "lua-memory 67108864"], "the added lines")
