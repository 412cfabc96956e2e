"""raft-log no: a single node that writes no file unless it is asked to save."""
import os
import pathlib
import re
import shlex
import struct
import subprocess

import pytest

from harness import build, memory_limits, nodes, replicas, scope, web
from harness.admin import Admin
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.process import Process
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import stored

MEMORY = ["--raft-log", "no"]
FLAGS = ["--save", "", "--appendonly", "no"]
DEBUG = ["--enable-debug-command", "yes"]
# Root would ignore the mode of a directory.
OBEYING_MODES = ["setpriv", "--bounding-set=-dac_override", "--inh-caps=-dac_override"] if os.geteuid() == 0 else []


def in_directory(directory, *arguments, program=build.SERVER, environment=()):
    """A server without a `dir` directive. It is not started yet."""
    node = nodes.Node(program, nodes.free_port([]), os.path.join(scope.directory(), "unused"), [])
    node.command = [*OBEYING_MODES, "env", "-C", str(directory), *environment, program, *arguments,
                    "--port", str(node.address[1])]
    return node


def start(node):
    Process.start(node)
    nodes.wait_until_served([node])
    return Connection(node)


def serve(directory, *arguments, **options):
    node = in_directory(directory, *arguments, **options)
    return node, start(node)


def restart(node):
    node.kill()
    return start(node)


def refusal(directory, *arguments, **options):
    done = subprocess.run(in_directory(directory, *arguments, **options).command, capture_output=True, text=True,
                          stdin=subprocess.DEVNULL, timeout=PATIENCE_SECONDS, check=False)
    expect(done.returncode, 1, f"the status with {arguments}: {done.stdout}")
    return done.stderr


def make_read_only(directory):
    directory.chmod(0o555)
    scope.on_exit(directory.chmod, 0o755)


def contents(directory):
    return {str(path.relative_to(directory)): path.is_file() and path.read_bytes() for path in directory.rglob("*")}


def outside(text):
    path = pathlib.Path(scope.directory(), "hamok.conf")
    path.write_text(text, encoding="utf-8")
    return str(path)


def files_in_memory(node):
    links = [os.path.realpath(path) for path in pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir()]
    return [link for link in links if "memfd:" in link]


def await_save(client):
    await_fact(lambda: client.info("rdb_bgsave_in_progress") == "0", "the save ends")


def fetch_dump(node):
    with replicas.Stream(node) as stream:
        stream.do("REPLCONF", "rdb-only", 1)
        stream.send("SYNC")
        return stream.rdb()


# --- selection ---

@pytest.mark.smoke
def test_directive(directory):
    node, client = serve(directory, *MEMORY)
    expect([client.ask("INCR n"), client.info("memory_only")], [1, "1"], "it serves from memory")
    expect(restart(node).ask("INCR n"), 1, "a restart forgets the data")
    node.process.terminate()
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
    expect(contents(directory), {}, "the directory")
    check("Memory only, because of raft-log no" in node.log(), "the log names the mode")


def test_read_only_directory(directory):
    make_read_only(directory)
    for arguments in (MEMORY, FLAGS, [outside("raft-log no\n"), "--dir", "."]):
        node, client = serve(directory, *arguments)
        expect(client.info("memory_only"), "1", f"the mode with {arguments}")
        expect("implied by" in node.log(), arguments is FLAGS, "the log has the reason")
    for arguments in ([], FLAGS[:2], FLAGS[2:], [*FLAGS, "--raft-log", "yes"], [*FLAGS, "--save", "60 1"]):
        check("set raft-log no" in refusal(directory, *arguments), f"{arguments} is refused, and the mode is named")


@pytest.mark.parametrize("text, arguments, environment", [
    ("", FLAGS, []), ("", [*FLAGS, "--dir", "."], []), ('save ""\nappendonly no\n', [], []),
    ("save 60 1\nappendonly no\n", FLAGS[:2], []), ("", [], ['HAMOK_DEFAULTS=save ""\nappendonly no'])])
def test_flags_select_the_mode(directory, text, arguments, environment):
    for _ in range(2):
        node, client = serve(directory, outside(text), *arguments, environment=environment)
        expect([client.ask("INCR n"), client.info("memory_only")], [1, "1"], "each server has its own data")
        check(re.search(r" # Memory only, .*implied by", node.log()), "the log has the reason")
    expect(contents(directory), {}, "the directory")


@pytest.mark.parametrize("arguments", [
    FLAGS[:2], FLAGS[2:], [*FLAGS, "--save", "3600 1"], [*FLAGS, "--appendonly", "yes"], [*FLAGS, "--raft-log", "yes"],
    [*FLAGS, "--raft-history", "1h"], [*FLAGS, "--raft-secret", "s" * 32], [*FLAGS, "--raft-replace-lost", "yes"]],
    ids=lambda arguments: arguments[-2])
def test_flags_stay_durable(directory, arguments):
    node, client = serve(directory, *arguments)
    expect([client.ask("INCR n"), client.info("memory_only")], [1, "0"], "the mode")
    is_hinted = arguments[-1] in ("no", "3600 1")
    expect(bool(re.search(r"despite appendonly no.* set raft-log no", node.log())), is_hinted, "the hint")
    node.kill()
    node, client = serve(directory, *FLAGS)
    expect([client.ask("INCR n"), client.info("memory_only")], [2, "0"], "a directory with a node's files")
    check(re.search(r" # Every write is stored .* set raft-log no", node.log()), "the warning")


def test_flags_in_a_cluster():
    with nodes.Cluster(build.SERVER, 2, FLAGS) as members:
        joiner = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/data",
                            [*FLAGS, "--join", "%s:%d" % members[0].address])
        joiner.start()
        nodes.wait_until_served([joiner])
        expect([Connection(node).info("memory_only") for node in (joiner, *members)], ["0"] * 3, "the mode")


def test_flags_with_a_restore(directory):
    node, client = serve(directory, *FLAGS)
    expect([client.ask("SET key saved"), client.ask("SAVE")], ["+OK"] * 2, "a backup")
    (directory / "dump.rdb").rename(directory / "restore.rdb")
    expect(restart(node).ask("GET key"), "saved", "the file is not ignored")


def test_growth_after_the_flags(directory):
    node, client = serve(directory, *FLAGS)
    client.ask("SET key value")
    check("SAVE and restart with raft-log yes" in client.ask("RAFT ADD 127.0.0.1:1"), "RAFT ADD names the remedy")
    expect(client.ask("SAVE"), "+OK", "SAVE")
    node.command += ["--raft-log", "yes"]
    client = restart(node)
    joiner = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/data",
                        ["--join", "%s:%d" % node.address])
    joiner.start()
    expect(client.do("RAFT", "ADD", "%s:%d" % joiner.address), 2, "the new member's id")
    nodes.wait_until_served([joiner])
    expect(joiner.do("GET", "key"), "value", "the remedy works")


def test_test_suite_in_one_directory(directory):
    first, client = serve(directory, "--save", "", "--dbfilename", "a.rdb")
    second = ["--save", "", "--dbfilename", "b.rdb"]
    for arguments in second, [*second, "--appendonly", "no"]:
        expect(refusal(directory, *arguments).count("set raft-log no"), 1, "beside the first server")
    check("durable node's files" in refusal(directory, *MEMORY), "the running node's directory is refused")
    expect([client.ask("SET key first"), client.ask("SAVE")], ["+OK"] * 2, "its data")
    first.kill()
    expect(refusal(directory, *second).count("set raft-log no"), 1, "after it")
    check("raft-log" not in refusal(directory, *second[2:]), "a server that may need its files gets no such advice")


@pytest.mark.parametrize("release", ["74968c4", "d04f3b0"])
def test_directory_of_a_release(directory, release):
    stored.unpack(f"{release}/log", directory)
    data = next(directory.rglob("node")).parent
    before = contents(data)
    check("durable node's files" in refusal(data, *MEMORY), "the directive is refused")
    data.chmod(0o555)
    check("can't use the data directory" in refusal(data, *FLAGS), "and so are the flags, where it cannot write")
    data.chmod(0o755)
    lost = [data / "node", *data.glob("vote*")]
    for path in lost:
        path.rename(f"{path}-moved")
        check("durable node's files" in refusal(data, *MEMORY), f"also without the file {path.name}")
    for path in lost:
        os.rename(f"{path}-moved", path)
    expect(contents(data), before, "the files")
    _, client = serve(data, *FLAGS)
    check(client.info("memory_only") == "0" and client.ask("DBSIZE") > 0, "with the flags, it serves its data")


def test_conflicting_directives(directory):
    make_read_only(directory)
    own, other = (f"127.0.0.1:{nodes.free_port([])}" for _ in range(2))
    for name, value in (("cluster", f"{own},{other}"), ("join", other), ("cluster-enabled", "yes"),
                        ("raft-history", "1h"), ("raft-role", "witness")):
        check(f"can't be combined with {name} " in refusal(directory, *MEMORY, f"--{name}", value), name)
        check("can't use the data directory" in refusal(directory, *FLAGS, f"--{name}", value),
              f"the flags leave a node with {name} durable")
    check("with appendonly yes" in refusal(directory, *MEMORY, "--appendonly", "yes"), "appendonly")
    check("can't use the data directory" in refusal(directory, *MEMORY, "--dir", "missing"), "dir is not created")
    serve(directory, *MEMORY, "--cluster-enabled", "no", "--raft-history", "0", "--appendfsync", "everysec")
    done = subprocess.run(in_directory(directory, *MEMORY, "--check-config").command, capture_output=True, check=False)
    expect(done.returncode, 0, f"--check-config: {done}")


def test_rewrite_keeps_a_durable_node(directory):
    node, client = serve(directory, outside(""))
    for command in ("SET key value", "CONFIG SET appendonly no", "CONFIG SET save ''", "CONFIG REWRITE"):
        expect(client.do(*shlex.split(command)), "+OK", command)
    client = restart(node)
    expect([client.info("memory_only"), client.ask("GET key")], ["0", "value"], "the next start")


def test_rewrite_does_not_change_the_mode():
    for text, arguments, mode in (("", MEMORY, "0"), ("", FLAGS, "0"), ("raft-log no\n", [], "1")):
        path, directory = outside(text), scope.directory()
        node, client = serve(directory, path, *arguments)
        expect([client.ask("CONFIG SET timeout 77"), client.ask("CONFIG REWRITE")], ["+OK"] * 2, "CONFIG REWRITE")
        node.kill()
        check("append" not in pathlib.Path(path).read_text(encoding="utf-8"), "the file promises what it did before")
        _, client = serve(directory, path)
        expect([client.info("memory_only"), client.ask("CONFIG GET timeout")[1]], [mode, "77"], "the next start")


# --- what it reports and refuses ---

def test_nothing_claims_durability():
    with web.cluster(build.SERVER, 1, [*MEMORY, "--raft-secret", "s" * 32]) as (node,):
        client = Connection(node)
        expect(client.info_fields("aof_enabled", "aof_fsync_policy", "raft_durable_index", "aof_current_size",
                                  "disk_free_bytes"), ["0", "no", "0", "0", None], "INFO")
        expect([client.do("CONFIG", "GET", name)[1] for name in ("appendonly", "raft-log")], ["no"] * 2, "CONFIG GET")
        expect(client.ask("WAITAOF 0 0 0"), [0, 0], "WAITAOF counts no sync")
        check("appendonly is disabled" in client.ask("WAITAOF 1 0 0"), "and cannot wait for one")
        for command in ("CONFIG SET appendonly yes", "CONFIG SET appendfsync always", "CONFIG SET raft-history 1h",
                        "CONFIG SET cluster-enabled yes", "RAFT SET cluster-enabled yes", "BGREWRITEAOF",
                        "RAFT SNAPSHOT", f"RAFT ADD 127.0.0.1:{nodes.free_port([])}"):
            check(re.match("-ERR .*raft-log no", str(reply := client.ask(command))), f"{command}: {reply}")
        check("immutable" in client.ask("CONFIG SET raft-log yes"), "the mode is fixed")
        for command in ("CONFIG SET appendonly no", "CONFIG SET raft-history 0", "CONFIG SET maxmemory 1gb"):
            expect(client.ask(command), "+OK", command)
        check(nodes.is_free(node.address[1] + nodes.PEER_PORT_DISTANCE), "no node can join, despite the secret")
        check("(memory only)" in client.ask("RAFT STATUS"), "RAFT STATUS")
        web.await_finding(node, "memory-only", "note")
        expect([web.status(node)["node"]["memory_only"], web.metrics(node)["hamok_memory_only"]], [True, 1], "HTTP")


def test_admin_command():
    with nodes.Cluster(build.SERVER, 1, MEMORY) as (node,):
        admin = Admin.of([node])
        node.do("SET", "key", "old")
        done = admin.run("status")
        check(done.returncode == 0 and "only in memory" in done.stdout, done)
        expect(admin.run("backup", "backups").returncode, 0, "backup")
        node.do("SET", "key", "new")
        done = admin.run("restore", "--yes", *pathlib.Path(admin.directory, "backups").glob("backup-*"))
        check(done.returncode == 0 and node.do("GET", "key") == "old", done)
        for words in (["add", f"127.0.0.1:{nodes.free_port([])}"], ["restore", "--yes", "--before-flush"]):
            done = admin.run(*words)
            check(done.returncode != 0 and "only in memory" in done.stderr, done)
        expect(os.listdir(node.directory), [], "the node's directory")


# --- files ---

@pytest.mark.no_sanitizers
def test_workload_creates_no_file(directory):
    node = in_directory(directory, *MEMORY, *DEBUG, "--requirepass", "", "--user", "app", "on", "nopass",
                        "--raft-snapshot-log-min", "1mb", "--raft-snapshot-memory", "1mb")
    trace = pathlib.Path(node.log_path + ".trace")
    node.command = ["strace", "-D", "-f", "--seccomp-bpf", "-q", "-o", trace, "-e", "trace=%file", *node.command]
    client = start(node)
    vectors = [f"HSET v:{i} v".split() + [struct.pack("2f", i, 1)] for i in range(3000)]
    commands = ["FT.CREATE i SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2", "DEBUG POPULATE 5000",
                "ACL SETUSER other on >secret", "CONFIG SET maxmemory 1gb", "JSON.SET j $ 1", "DEBUG RELOAD",
                "RAFT VERIFY"]
    replies = memory_limits.pipeline(client, [*map(str.split, commands), *vectors, ["EVAL", "return 1", 0],
                                              *[["SET", "large", "x" * 100_000]] * 30])
    expect([reply for reply in replies if str(reply).startswith("-")], [], "errors")
    expect(client.do("FT.SEARCH", "i", "*=>[KNN 1 @v $q]", "PARAMS", 2, "q", vectors[7][-1], "NOCONTENT",
                     "DIALECT", 2)[0], 1, "a vector search")
    check(fetch_dump(node).startswith(b"REDIS"), "a full sync")
    await_fact(lambda: int(client.info("uptime_in_seconds")) >= 2, "the periodic jobs have run")
    client.send("SHUTDOWN")
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
    await_fact(lambda: re.search(rf"^{node.process.pid} +\+\+\+ exited", trace.read_text(), re.M), "the trace ends")
    changes = r"O_CREAT|O_TMPFILE|O_WRONLY|O_RDWR|\b(mkdir|mknod|rename|unlink|link|symlink|truncate|statfs)\w*\("
    expect([line for line in trace.read_text().splitlines() if re.search(changes, line) and "/proc/self/" not in line],
           [], "calls that change a file or watch the disk")


def test_other_files_are_left_alone(directory):
    with nodes.RedisServer("appendonly yes") as redis:
        Connection(redis).ask("SET old 1")
        expect(Connection(redis).ask("SAVE"), "+OK", "a dump of Redis")
        subprocess.run(["cp", "-r", f"{redis.directory}/appendonlydir", directory], check=True)
        (directory / "restore.rdb").write_bytes(dump := pathlib.Path(redis.directory, "dump.rdb").read_bytes())
    for name in ("lock", "access", "bootstrap", "configured", "last-run", "unsynced", "unsynced-stream", "skips",
                 "snapshot.rdb", "snapshot-import.tmp", "restore.rdb.part", "node"):
        (directory / name).write_text("the user's\n")
    for keys in (0, 1):
        before = contents(directory)
        node, client = serve(directory, *MEMORY)
        expect([client.ask("DBSIZE"), client.ask("CONFIG GET save")[1]], [keys, ""], "only the dump is loaded")
        check("Ignoring restore.rdb" in node.log() and "Ignoring appendonlydir" in node.log(), "the warnings")
        client.send("SHUTDOWN")
        expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
        expect(contents(directory), before, "the files")
        (directory / "dump.rdb").write_bytes(dump)


# --- saving, compared with Redis ---

SERVERS = pytest.mark.parametrize("program, arguments", [("redis-server", FLAGS), (build.SERVER, MEMORY)],
                                  ids=["redis", "hamok"])


@SERVERS
def test_restart(directory, program, arguments):
    node, client = serve(directory, *arguments, program=program)
    for run in (1, 2, 3):
        expect(client.ask("INCR n"), run, "the saved value")
        expect([client.ask("CONFIG GET maxmemory-policy")[1], client.ask("ACL USERS")], ["noeviction", ["default"]],
               "settings and users come from the configuration")
        for command in ("CONFIG SET maxmemory-policy allkeys-lru", "ACL SETUSER app", "SAVE", "SET n 0"):
            expect(client.ask(command), "+OK", command)
        expect(os.listdir(directory), ["dump.rdb"], "the dump is replaced")
        client = restart(node)


@SERVERS
def test_flushall_saves(directory, program, arguments):
    node, client = serve(directory, *arguments, "--save", "3600 1000", program=program)
    for flush in (["FLUSHALL"], ["EVAL", "return redis.call('FLUSHALL')", 0]):
        expect([client.ask("SET secret 1"), client.ask("SAVE"), client.do(*flush)], ["+OK"] * 3, flush)
        await_fact(lambda: b"secret" not in (directory / "dump.rdb").read_bytes(), "the dump is replaced")
        expect((client := restart(node)).ask("DBSIZE"), 0, "the keys do not return")


@SERVERS
def test_two_instances(directory, program, arguments):
    (first, one), (_, two) = (serve(directory, *arguments, program=program) for _ in range(2))
    expect([one.ask("SET k one"), one.ask("SAVE"), two.ask("GET k")], ["+OK", "+OK", None], "they are separate")
    expect([two.ask("SET k two"), two.ask("SAVE")], ["+OK"] * 2, "the second one saves")
    expect([restart(first).ask("GET k"), os.listdir(directory)], ["two", ["dump.rdb"]], "the last save wins")


@SERVERS
def test_failed_saves(directory, program, arguments):
    make_read_only(directory)
    node, client = serve(directory, *arguments, program=program)
    check(client.ask("SAVE").startswith("-ERR") and client.ask("SHUTDOWN SAVE").startswith("-ERR"), "saves fail")
    client.ask("BGSAVE")
    await_fact(lambda: client.info_fields("rdb_bgsave_in_progress", "rdb_last_bgsave_status") == ["0", "err"], "INFO")
    expect(client.ask("INCR n"), 1, "without save points, writes go on")
    client.do("CONFIG", "SET", "save", "3600 1000")
    check(client.ask("INCR n").startswith("-MISCONF") and client.ask("GET n") == "1", "with them, only reads do")
    check(client.ask("SHUTDOWN").startswith("-ERR"), "and a shutdown would lose data")
    client.ask("CONFIG SET stop-writes-on-bgsave-error no")
    expect(client.ask("INCR n"), 2, "unless that is turned off")
    client.ask("CONFIG SET stop-writes-on-bgsave-error yes")
    directory.chmod(0o755)
    expect([client.ask("SAVE"), client.ask("INCR n")], ["+OK", 3], "a good save ends the refusal")
    node.process.terminate()
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
    expect(restart(node).ask("GET n"), "3", "the dump at shutdown")


@SERVERS
def test_scripts_after_a_failed_save(directory, program, arguments):
    make_read_only(directory)
    node, client = serve(directory, *arguments, "--save", "3600 1000", program=program)
    expect([client.ask(command) for command in ("SET k 1", "MULTI", "INCR k")], ["+OK", "+OK", "+QUEUED"], "before")
    other = Connection(node)
    other.ask("BGSAVE")
    await_fact(lambda: other.info("rdb_last_bgsave_status") == "err", "the save fails")
    check("MISCONF" in client.ask("EXEC"), "a transaction that was queued before is refused")
    read, write = "return redis.call('GET', 'k')", "return redis.call('INCR', 'k')"
    for script in (write, f"#!lua\n{read}"):
        check((reply := client.do("EVAL", script, 0)).startswith("-MISCONF"), f"{script}: {reply}")
    for script in (read, f"#!lua flags=no-writes\n{read}", f"redis.pcall('INCR', 'k') {read}"):
        expect(client.do("EVAL", script, 0), "1", script)


@SERVERS
@pytest.mark.parametrize("how", ["default", "now"])
def test_failed_dump_at_a_signal(directory, program, arguments, how):
    make_read_only(directory)
    node, client = serve(directory, *arguments, "--save", "3600 1000", "--shutdown-on-sigterm", how, program=program)
    client.ask("INCR n")
    node.process.terminate()
    await_fact(lambda: re.search("Not shutting down|Errors trying to shut down", node.log()), "the stop is cancelled")
    expect([client.ask("GET n"), Connection(node).ask("GET n")], ["1"] * 2, "old and new clients are served")
    directory.chmod(0o755)
    node.process.terminate()
    expect([node.process.wait(PATIENCE_SECONDS), restart(node).ask("GET n")], [0, "1"], "the next signal")


def test_failed_dump_that_cannot_cancel_the_stop(directory):
    make_read_only(directory)
    for arguments in (["--exit-with-stdin", "yes"], ["--shutdown-on-sigterm", "force"]):
        node = in_directory(directory, *MEMORY, "--save", "3600 1000", *arguments)
        with open(node.log_path, "w", encoding="utf-8") as log:
            process = subprocess.Popen(node.command, stdin=subprocess.PIPE, stdout=log)
        scope.on_exit(process.kill)
        await_fact(lambda node=node: node.ask("SET n 1") == b"+OK\r\n", "it serves")
        process.stdin.close()
        if "force" in arguments:
            process.terminate()
        expect(process.wait(PATIENCE_SECONDS), 1, f"the exit status with {arguments}")
        check("since the last save are lost" in node.log(), "the log")


def test_second_request_to_stop_keeps_the_dump(directory):
    node, client = serve(directory, *MEMORY, *DEBUG, "--save", "3600 1000000")
    client.ask("DEBUG POPULATE 100000")
    node.process.terminate()
    replicas.await_log(node, "Received SIGTERM")
    node.process.terminate()
    node.process.wait(PATIENCE_SECONDS)
    expect(restart(node).ask("DBSIZE"), 100000, "the data")


def test_dump_has_all_kinds_of_data(directory):
    node, client = serve(directory, *MEMORY, *DEBUG, "--save", "1 1", "--aclfile", acl := outside(""))
    library = "#!lua name=l\nredis.register_function('f', function() return 7 end)"
    commands = ["FT.CREATE i SCHEMA t TEXT", "HSET h t shoe", "JSON.SET j $ [1]", "XADD s 1-1 a b", "SET e 1 EX 9999",
                "XGROUP CREATE s g 0", "BF.ADD b 1", "TS.ADD t 1 1", "ACL SETUSER app", "ACL SAVE",
                "RAFT FEED CREATE feed MATCH fed MAXLEN 9", "INCR fed"]
    replies = memory_limits.pipeline(client, [*map(str.split, commands), ["FUNCTION", "LOAD", library]])
    expect([reply for reply in replies if str(reply).startswith("-")], [], "errors")
    await_fact(lambda: client.info("rdb_changes_since_last_save") == "0", "a save point has written the dump")
    check(int(client.info("rdb_saves")) > 0 and "user app" in pathlib.Path(acl).read_text(encoding="utf-8"), "saves")
    digests = client.ask(ask_digests := "DEBUG DIGEST-VALUE h j s e b t")
    node.kill()
    for arguments in (MEMORY, []):
        node, client = serve(directory, *arguments, *DEBUG)
        expect([client.ask(ask_digests), client.ask("FCALL f 0"), client.ask("FT.SEARCH i shoe NOCONTENT"),
                client.ask("DEBUG RELOAD")], [digests, 7, [1, "h"], "+OK"], f"the data with {arguments}")
        expect([client.ask("INCR fed"), client.ask("XLEN feed")], [2, 2], "the feed goes on")


@pytest.mark.no_sanitizers
def test_shutdown_during_a_script(directory):
    for start_of_script, words, files in (("redis.call('SET', 'k', 1)", "SHUTDOWN NOSAVE", []),
                                          ("#!lua flags=no-writes\n", "SCRIPT KILL", ["dump.rdb"])):
        node, client = serve(directory, *MEMORY, "--busy-reply-threshold", "10", "--shutdown-timeout", "0",
                             "--save", "3600 1000", "--lua-budget", str(2**62))
        client.send("EVALSHA", client.do("SCRIPT", "LOAD", f"{start_of_script} while true do end"), 0)
        replicas.await_log(node, "has exceeded busy-reply-threshold")
        check((other := Connection(node)).ask("SHUTDOWN").startswith("-BUSY"), "SHUTDOWN could not save")
        node.process.terminate()
        replicas.await_log(node, "waiting for it in order to save")
        other.send(*words.split())
        expect([node.process.wait(PATIENCE_SECONDS), os.listdir(directory)], [0, files], words)
        check("the next start" not in node.log(), "the log promises no replay")


def test_cancelled_save_leaves_no_file(directory):
    _, client = serve(directory, *MEMORY, *DEBUG)
    client.ask("DEBUG POPULATE 100000")
    for waits in (False, True):
        client.ask("BGSAVE")
        await_fact(lambda waits=waits: not waits or os.listdir(directory), "it has begun")
        client.ask("BGSAVE CANCEL")
        await_save(client)
        await_fact(lambda: os.listdir(directory) in ([], ["dump.rdb"]), "no temporary file is left")
    expect(client.ask("SAVE"), "+OK", "the next save")


# --- replication ---

def test_redis_replicas(directory):
    make_read_only(directory)
    node, client = serve(directory, *MEMORY, *DEBUG)
    client.ask("DEBUG POPULATE 20000")
    with replicas.Replica(node) as first, replicas.Replica(node) as second:
        for replica in (first, second):
            await_fact(lambda replica=replica: client.ask("INCR n") and replica.is_linked(), "a replica is linked")
        for replica in (first, second):
            await_fact(lambda replica=replica: replica.has_caught_up(client), "it catches up")
            expect([replica.connection.ask(command) for command in ("DBSIZE", "GET n")],
                   [20001, client.ask("GET n")], "its data")
        await_fact(lambda: not files_in_memory(node), "the copy is released")
        client = restart(node)
        await_fact(lambda: first.has_caught_up(client) and first.connection.ask("DBSIZE") == 0, "a new full sync")


def test_full_sync_under_writes(directory):
    """The old values of keys that change before the copy reaches them have no file to spill to."""
    make_read_only(directory)
    node, client = serve(directory, *MEMORY, "--raft-snapshot-memory", "1mb")
    values = [os.urandom(20_000) for _ in range(7)]

    def overwrite():
        values.append(values.pop(0))
        memory_limits.pipeline(client, [["SET", i, values[i % 7]] for i in reversed(range(500))])

    overwrite()
    with replicas.Replica(node) as replica:
        await_fact(lambda: overwrite() or client.info("sync_full") != "0", "the copy is made")
        await_fact(lambda: replica.has_caught_up(client), "the replica catches up")
        replicas.check_same_data(node, replica, "after the sync")


def test_replica_of_redis(directory):
    with nodes.RedisServer("repl-diskless-sync-delay 0") as redis:
        source = Connection(redis)
        node = in_directory(directory, *MEMORY, "--replicaof", *map(str, redis.address))
        for _ in range(2):  # The second start loads its own dump.
            reply = b"$1\r\n%d\r\n" % source.ask("INCR n")
            node.kill()
            Process.start(node)
            await_fact(lambda reply=reply: node.ask("GET n") == reply, "it follows Redis")
            expect(node.do("SAVE"), "+OK", "SAVE")
        nodes.await_ok(node, "REPLICAOF NO ONE")
        expect([node.do("INCR", "n"), os.listdir(directory)], [3, ["dump.rdb"]], "it accepts writes")


# --- memory ---

@pytest.mark.no_sanitizers
def test_copy_is_counted_and_released(directory):
    node, client = serve(directory, *MEMORY)
    memory_limits.pipeline(client, [["SET", i, os.urandom(100_000)] for i in range(200)])
    with replicas.Stream(node) as stalled:
        stalled.send("SYNC")
        size = int(stalled.first_line()[1:])
        await_fact(lambda: int(client.info("used_memory")) > 2 * size > 38 * MB, "used_memory has the copy")
        check(client.counted_memory() < 1.5 * size, "but it evicts no keys")
        expect(client.ask("SAVE"), "+OK", "a save meanwhile")
    await_fact(lambda: not files_in_memory(node) and int(client.info("used_memory")) < 1.5 * size, "it is released")


@pytest.mark.no_sanitizers
@pytest.mark.parametrize("kind", memory_limits.KINDS)
def test_full_node(kind):
    with memory_limits.limited(kind, [96], *MEMORY) as (node,):
        client, value = Connection(node), os.urandom(50_000)
        for _ in range(40):
            replies = memory_limits.pipeline(client, [["SET", i, value] for i in range(100)])
            expect(set(replies), {"+OK"}, "overwriting twice the limit in all needs no memory")
        check(len(fetch_dump(node)) > 5_000_000, "a full sync that fits")
        keys = len(memory_limits.fill(client, lambda i: ["SET", i, value], 20))
        with replicas.Stream(node) as stream:
            check("needs memory for a copy" in stream.psync(), "one that does not fit is refused")
        await_fact(lambda: not files_in_memory(node), "its copy is released")
        expect(client.ask("SAVE"), "+OK", "SAVE needs no copy")
        memory_limits.restart([node])
        check(node.do("DBSIZE") >= keys, "nor does the start")


@pytest.mark.parametrize("arguments", [MEMORY, []], ids=["memory_only", "durable"])
def test_verify_during_a_save(directory, arguments):
    """A save starts again for one RAFT VERIFY, but not for the next, which must not wait for its timeout."""
    _, client = serve(directory, *arguments, *DEBUG)
    client.ask("DEBUG POPULATE 30000")

    def is_refused():
        client.ask("BGSAVE")
        replies = [client.do("RAFT", "VERIFY", 2000 * PATIENCE_SECONDS) for _ in range(2)]
        errors = [reply for reply in replies if reply[0] != "index"]
        check(all(error.startswith("-TRYAGAIN") for error in errors), errors)
        return errors
    await_fact(is_refused, "RAFT VERIFY meets a save that has started again")
    await_fact(lambda: client.info("rdb_bgsave_in_progress") == "0", "the save ends")
    expect([client.info("rdb_last_bgsave_status"), client.ask("RAFT VERIFY")[0]], ["ok", "index"], "afterwards")


@pytest.mark.parametrize("write", ["SET a 1", "HSETEX a EX 1000 FIELDS 1 f 1", "VADD a VALUES 1 1 e"])
def test_restart_keeps_modules_and_replies(directory, write):
    """The node's own dump must not choose them as a dump of Redis does."""
    node, client = serve(directory, *MEMORY)
    get = "CONFIG GET enabled-modules redis-compatibility redis-version maxmemory-policy"
    before = client.ask(get)
    for command in (write, "CONFIG SET maxmemory-policy allkeys-lru", "SAVE"):
        client.ask(command)
    client = restart(node)
    expect([client.ask(get), client.ask("JSON.SET j $ 1"), client.ask("EXISTS a")], [before, "+OK", 1], "the restart")
    node.command += ["--redis-compatibility", "8"]
    expect(restart(node).ask("CONFIG GET redis-compatibility")[1], "8", "the configuration takes precedence")
