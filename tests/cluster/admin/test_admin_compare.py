"""What Redis does not replicate: users, settings and some VADDs. And giving up a move."""
import pathlib
import signal

import pytest

from harness import nodes, programs
from harness.admin import Admin, SetUp
from harness.checks import check, expect
from harness.connection import Connection
from harness.moves import PASSWORD, Writer, ask, connect, restart, run, start_node, start_redis, url
from harness.slow_link import VaddProxy
from harness.waits import await_fact

OWN_USERS = "user admin on >own ~* &* +@all\nuser app on >own-app ~* +@all -@admin\n"


def as_user(server, user, password, line):
    with Connection(server) as connection:
        reply = connection.do("AUTH", user, password)
        return connection.ask(line) if reply == "+OK" else reply


def is_fenced(redis):
    return ask(redis, "CONFIG GET min-replicas-to-write")[1] != "0"


def files_with_password(*directories):
    """Repeats the search if a running node renames a file meanwhile."""
    try:
        return [path for directory in directories for path in pathlib.Path(directory).rglob("*")
                if path.is_file() and PASSWORD.encode() in path.read_bytes()]
    except FileNotFoundError:
        return files_with_password(*directories)


@pytest.mark.smoke
@programs.with_reference("debian", "redis_8", "valkey")
def test_users_and_settings(reference):
    node = start_node(OWN_USERS)
    node.do("ACL", "SETUSER", "default", "off")
    redis = start_redis("user open on nopass +get",
                        "user app on >old-app ~* +@all", "user copier on >c +psync +replconf +ping",
                        'rename-command FLUSHALL ""', "notify-keyspace-events Ex", "maxmemory-policy allkeys-lru",
                        "timeout 300", "databases 32", 'rename-command SPOP ""', 'rename-command LMPOP ""',
                        program=reference)
    with connect(redis) as connection:
        connection.do("ACL", "SETUSER", "worker", "on", ">w", "~job:*", "+@all", "-@admin",
                      "(%R~(a) ~b -@all +get +keys)")
    admin = Admin("--user", "admin", *Admin.of([node]).target, REDISCLI_AUTH="own")
    output = run(admin, 0, "lacks these users: worker;", "follow", url(redis))
    check("maxmemory-policy is allkeys-lru on Redis, but noeviction here" in output and "databases 32" in output
          and "worker" not in node.path.read_text() and "timeout" not in node.path.read_text(), output)
    check("notify-keyspace-events is xE" in run(admin, 1, "--skip-users", "cut-over"), "it names the settings too")
    check(not is_fenced(redis), "the refusal comes before the fence")

    output = run(admin, 0, "Copied the user worker", "follow", url(redis), "--copy-users", "--copy-settings")
    check("passwords of these users: app;" in output and "no copy of these users: open." in output, output)
    stored = node.path.read_text()
    check(all(line in stored for line in ("user worker", "timeout 300", "allkeys-lru", "keyspace-events xE")), stored)
    expect(as_user(node, "admin", "own", "ACL USERS"), ["admin", "app", "default", "worker"], "the users")
    expect([str(as_user(node, *case)).split()[0] for case in (
        ("worker", "w", "GET job:1"), ("worker", "w", "GET (a)"), ("worker", "w", "GET other"),
        ("worker", "w", "DEL b"), ("worker", "w", "FLUSHALL"), ("worker", "w", "PUBLISH a b"),
        ("worker", "w", "SPOP job:2"), ("worker", "w", "LMPOP 1 job:2 LEFT"),
        ("app", "own-app", "PING"), ("app", "old-app", "PING"), ("default", PASSWORD, "PING"))],
        ["None", "None", *["-NOPERM"] * 6, "+PONG", "-WRONGPASS", "-WRONGPASS"], "the permissions")

    ask(redis, "ACL DELUSER open app")
    output = run(admin, 0, "Nothing was changed", "cut-over", "--dry-run")
    check("worker" not in output and "policy" not in output and not is_fenced(redis), output)
    ask(redis, "ACL SETUSER worker >rotated")
    run(admin, 1, "passwords of these users: worker", "cut-over")
    run(admin, 1, "passwords of these users: worker", "compare", url(redis), "--copy-users")
    check(admin.run("password", "worker", "--stdin", stdin=b"rotated").returncode == 0, "the advice works")
    restart(node)
    run(admin, 0, "password is removed", "cut-over")
    expect(as_user(node, "worker", "rotated", "INCR job:1"), 1, "a write of the application")
    expect(files_with_password(node.path.parent, admin.directory), [], "the files with Redis's password")


def test_copied_users_that_redis_revokes():
    names = ("deleted", "disabled", "limited", "rotated", "same", "widened")
    node, redis = start_node(), start_redis(*(f"user {name} on >1 >2 ~* +@all -keys" for name in names))
    admin = Admin.of([node])
    run(admin, 0, "Copied the user same", "follow", url(redis), "--copy-users")
    changes = ("DELUSER deleted", "SETUSER disabled off", "SETUSER limited -del", "SETUSER rotated <1")
    for change in changes:
        ask(redis, f"ACL {change}")
    for line in ("SETUSER own on >3", "SETUSER widened +keys"):
        node.do("ACL", *line.split())
    run(admin, 0, "follows no Redis", "follow", "--abort")
    run(admin, 0, "has all data", "follow", url(redis), "--yes")
    run(admin, 1, "were copied: deleted disabled limited rotated\n", "cut-over")
    run(admin, 0, "can begin", "cut-over", "--dry-run", "--skip-users")
    for change in changes:
        node.do("ACL", *change.split())
    run(admin, 0, "password is removed", "cut-over")
    expect(list(pathlib.Path(admin.directory).glob("*.txt")), [], "the records of the move")


def test_cut_over_without_the_list_of_copied_users():
    node = start_node()
    redis = start_redis(*(f"user {name} on >1 >2 ~* +@all" for name in ("deleted", "rotated", "same")))
    admin, elsewhere = Admin.of([node]), Admin.of([node])
    node.do("ACL", "SETUSER", "own", "on", ">3")
    run(admin, 0, "Copied the user same", "follow", url(redis), "--copy-users")
    for change in ("DELUSER deleted", "SETUSER rotated <1"):
        ask(redis, f"ACL {change}")
    for _ in range(2):
        run(elsewhere, 1, "may be outdated copies: deleted own rotated\n", "cut-over")
        run(elsewhere, 0, "has all data", "follow", url(redis))
    ask(redis, "ACL SETUSER later on >4")
    run(elsewhere, 1, "where hamok follow ran", "compare", url(redis), "--copy-users")
    ask(redis, "ACL DELUSER later")
    # The list is the cluster's, so it also applies to another master.
    run(admin, 0, "has all data", "follow", url(redis).replace("127.0.0.1", "localhost"), "--yes")
    run(admin, 1, "were copied: deleted rotated\n", "cut-over")
    for change in ("DELUSER deleted", "SETUSER rotated <1", "SETUSER own off"):
        node.do("ACL", *change.split())
    run(elsewhere, 0, "password is removed", "cut-over")


def test_offers_and_missing_permissions():
    node = start_node()
    redis = start_redis("user worker on >w ~* +@all", "maxmemory-policy volatile-lru",
                        f"user mover on >{PASSWORD} +psync +replconf +ping +info +config +client")
    admin = Admin.of([node], SOURCE_AUTH=PASSWORD)
    weak = url(redis).replace("//", "//mover@")
    run(admin, 1, "+acl|list", "follow", weak, "--copy-users")
    expect(node.path.read_text(), "", "the file after a refusal")
    run(admin, 0, "cannot compare the users", "follow", weak)
    run(admin, 1, "cannot compare the users", "cut-over")
    run(admin, 0, "can begin", "cut-over", "--skip-users", "--dry-run")
    status, screen = admin.converse(["follow", url(redis)], ("the users worker?", "y"), ("these settings?", "n"))
    check(status == 0 and "the cluster needs no password" in screen, screen)
    expect((node.do("ACL", "USERS"), node.do("CONFIG", "GET", "maxmemory-policy")[1]),
           (["default", "worker"], "noeviction"), "what the user has agreed to")


@pytest.mark.long
@programs.with_reference("redis_6")
def test_rules_for_unknown_commands(reference):
    node = start_node("acl-pubsub-default allchannels\n")
    redis = start_redis("user worker on >w ~* resetchannels +@all -stralgo -post -keys", program=reference)
    run(Admin.of([node]), 0, "Copied the user worker", "compare", url(redis), "--copy-users")
    expect([str(as_user(node, "worker", "w", line)).split()[0] for line in ("INCR n", "KEYS *", "PUBLISH a b")],
           ["1", "-NOPERM", "-NOPERM"], "the permissions")


def test_abort():
    node, redis = start_node(f"sentinel-port {nodes.free_port([])}\n"), start_redis()
    admin = Admin.of([node])
    run(admin, 2, "needs URL", "follow")
    run(admin, 1, "follows no Redis", "follow", "--abort")
    run(admin, 0, "has all data", "follow", url(redis))
    ask(redis, "CONFIG SET min-replicas-to-write 1000000")  # as after a killed cut-over
    run(admin, 1, "Sentinel ports", "follow", "--abort")
    run(admin, 0, "accepts writes again", "follow", "--abort", "--yes")
    expect((ask(redis, "INCR n"), node.do("INCR", "own"), files_with_password(node.path.parent)), (1, 1, []),
           "the result")
    run(admin, 0, "has all data", "follow", url(redis), "--yes")
    run(admin, 0, "password is removed", "cut-over")
    run(admin, 0, "password is removed", "follow", "--abort")
    check(is_fenced(redis), "the fence of a finished cut-over stays")


def write_unreplicated(redis, database, *words):
    with connect(redis) as connection:
        connection.do("SELECT", database)
        return connection.do("EVAL", "redis.set_repl(redis.REPL_NONE) return redis.call(unpack(ARGV))", 0, *words)


def follow_with_lost_write():
    """Redis has a write that it has not replicated, and reports a VADD."""
    node, redis = start_node(), start_redis("databases 301")
    admin, proxy = Admin.of([node], SOURCE_AUTH=PASSWORD), VaddProxy(redis)
    run(admin, 0, "has all data", "follow", url(proxy))
    write_unreplicated(redis, 0, "SADD", "vectors", "new")
    return node, redis, admin


def test_resync():
    node, redis, admin = follow_with_lost_write()
    run(admin, 0, "refuses writes for about 1 s", "cut-over", "--dry-run")
    run(admin, 1, "--skip-resync", "cut-over")
    write_unreplicated(redis, 300, "SET", "unloadable", 1)
    run(admin, 1, "Nothing was cut over", "cut-over", "--yes")
    expect(write_unreplicated(redis, 300, "DEL", "unloadable"), 1, "a write after a failed sync")
    run(admin, 0, "has all data", "follow", url(VaddProxy(redis)), "--yes")
    write_unreplicated(redis, 0, "SADD", "vectors", "newer")
    writer = Writer(redis)
    run(admin, 0, "again", "cut-over", "--yes")
    expect((node.do("SCARD", "vectors"), node.do("INCR", "n")), (2, writer.last() + 1), "the data")


def test_skipped_resync():
    node, _, admin = follow_with_lost_write()
    run(admin, 0, "password is removed", "cut-over", "--skip-resync")
    expect(node.do("SCARD", "vectors"), 0, "the write that the user has given up")


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("event", ["kill", "restart of Redis"])
def test_interrupted_resync(event):
    node, redis, admin = follow_with_lost_write()

    def interrupt(program):
        if event == "kill":
            program.send_signal(signal.SIGKILL)
        else:
            redis.kill()
            redis.start()
            redis.__enter__()

    done = admin.run_paused(("DISCARD", 1), interrupt, "cut-over", "--yes")
    check(done.returncode != 0 and node.do("SET", "probe", 1).startswith("-"), done)
    if event == "kill":
        run(admin, 0, "password is removed", "cut-over", "--yes")
        expect(node.do("SCARD", "vectors"), 1, "the data")


@pytest.mark.long
@programs.with_reference("redis_8")
@pytest.mark.parametrize("option", ["--skip-resync", "--yes"])
def test_replaced_vector(reference, option):
    node, redis = start_node(), start_redis(program=reference)
    admin = Admin.of([node])
    run(admin, 0, "enabled-modules): vectorset", "follow", url(redis), "--copy-settings")
    ask(redis, "SET other 1")
    check("VADD" not in run(admin, 0, "can begin", "cut-over", "--dry-run"), "no vector set, no sync")
    with connect(redis) as connection:
        connection.do("SELECT", 3)
        for value in (1, 2):
            connection.do("EVAL", "redis.call('VADD', 'v', 'VALUES', 1, ARGV[1], 'element', 'NOQUANT')", 0, value)
        connection.do("CONFIG", "RESETSTAT")
    run(admin, 1, "--skip-resync", "cut-over")
    run(admin, 0, "password is removed", "cut-over", option)
    with Connection(node) as connection:
        connection.do("SELECT", 3)
        expect(connection.do("VEMB", "v", "element"), ["2" if option == "--yes" else "1"], "the vector")


@pytest.mark.long
@pytest.mark.isolated
def test_password_leaves_the_setup():
    """Machines that are added during a move get Redis's password."""
    setup = SetUp("a.example", "b.example", "c.example")
    redis = start_redis("bind 127.0.0.1 10.9.0.4", "user worker on >w ~* +@all", "timeout 300")
    run(setup, 0, "Copied the user", "follow", f"redis://10.9.0.4:{redis.address[1]}", "--copy-users",
        "--copy-settings")
    for host, *options in (("d.example",), ("e.example", "--witness")):
        setup.run("add", host, *options, "--timeout", 1)
        setup.start(host)
        run(setup, 0, "", "add", host, *options)
    run(setup, 0, "", "remove", "d.example", "--yes")
    check(files_with_password(setup.path), "the set-up has the password")
    await_fact(lambda: setup.run("cut-over", "--dry-run").returncode == 0, "the cut-over can begin")
    run(setup, 0, "password is removed", "cut-over")
    run(setup, 0, "", "backup", "backups")
    machines = [pathlib.Path(node.command[1]).parent for host, node in setup.nodes.items() if host != "d.example"]
    expect(files_with_password(setup.path, setup.directory, *machines), [], "the files with Redis's password")
