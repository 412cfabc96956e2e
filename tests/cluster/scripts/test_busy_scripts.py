"""A node stays reachable while a script or a pipeline takes long."""
import hashlib
import select
import signal
import ssl

import pytest

from harness import build, nodes, sentinels
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact

# No budget ends a script within a test's time.
PATIENT = ["--busy-reply-threshold", "50", "--lua-budget", str(1 << 50)]
BUSY = "-BUSY Redis is busy running a script. You can only call {} KILL or SHUTDOWN NOSAVE."
LOOP = "while true do end"
WRITING_LOOP = "redis.call('SET', KEYS[1], 1) while true do end"
LIBRARY = ("#!lua name=l\nredis.register_function{function_name = 'spin', flags = {'no-writes'}, "
           "callback = function() while true do end end}")


def busy_count(node):
    return node.log().count("has exceeded busy-reply-threshold")


def begin(node, client, *words):
    before = busy_count(node)
    client.send(*words)
    await_fact(lambda: busy_count(node) > before, "the node is busy")


def begin_read(node, client, script=LOOP):
    begin(node, client, "EVALSHA_RO", client.do("SCRIPT", "LOAD", script), 0)


def has_reply(client):
    return bool(select.select([client.socket], [], [], 0)[0])


def await_exit(node):
    await_fact(lambda: node.process.poll() is not None, "the node exits")
    expect(node.process.returncode, 0, "its exit status")


@pytest.mark.smoke
@pytest.mark.parametrize("script", [LOOP, "while true do pcall(function() while true do end end) end",
                                    "while true do redis.call('GET', 'k') end",
                                    "while true do string.rep('x', 5000000) end"],
                         ids=["loop", "pcall", "calls", "library"])
def test_read_is_killed(script):
    with nodes.Cluster(build.SERVER, 1, PATIENT) as (node,), Connection(node) as runner, Connection(node) as old:
        expect(old.do("SET", "k", 1, "PX", 3600000), "+OK", "SET")
        begin_read(node, runner, script)
        with Connection(node) as waiting:
            waiting.send("INCR", "n")
            waiting.send("PING")
            expect(node.do("PING"), BUSY.format("SCRIPT"), "PING on a new connection")
            expect(node.do("FUNCTION", "KILL"), BUSY.format("SCRIPT"), "the wrong kind of KILL")
            expect(node.do("SHUTDOWN", "SAVE"), BUSY.format("SCRIPT"), "a shutdown that has to save")
            check(not has_reply(waiting), "another command waits, and so does a PING behind it")
            expect(node.do("SCRIPT", "KILL"), "+OK", "SCRIPT KILL")
            name = hashlib.sha1(script.encode()).hexdigest()
            expect(runner.read(), f"-ERR Script killed by user with SCRIPT KILL... script: {name}", "its reply")
            expect([waiting.read(), waiting.read()], [1, "+PONG"], "the commands that have waited")
        expect(runner.do("SCRIPT", "KILL"), "-NOTBUSY No scripts in execution right now.", "afterwards")


@pytest.mark.parametrize("count", [1, 3])
def test_first_run_is_killed(count):
    with nodes.Cluster(build.SERVER, count, PATIENT) as cluster:
        node = cluster[0] if count == 1 else nodes.follower(cluster)
        library = f"#!lua name=l\nredis.register_function('spin', function() {LOOP} end)"
        expect(node.do("FUNCTION", "LOAD", library), "l", "FUNCTION LOAD")
        loaded = node.do("SCRIPT", "LOAD", "repeat until false")
        with Connection(node) as runner:
            for words in (["EVAL", LOOP, 0], ["EVAL_RO", LOOP, 0], ["EVALSHA", loaded, 0], ["FCALL", "spin", 0]) * 2:
                begin(node, runner, *words)
                if words[0] == "FCALL":
                    expect(node.do("FUNCTION", "STATS")[1][:4], ["name", "spin", "command", ["FCALL", "spin", "0"]],
                           "FUNCTION STATS")
                expect(node.do("FUNCTION" if words[0] == "FCALL" else "SCRIPT", "KILL"), "+OK", f"KILL of {words}")
                check(runner.read().startswith("-ERR Script killed"), "its reply")
                expect(runner.do("SET", "k", 1), "+OK", "the log has no such script")


def test_probe_leaves_no_trace():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        for body, reply in (("return redis.call('INCR', 'n')", 1), ("return redis.call('GET', 'n')", "1")):
            script = "while false do end " + body
            expect(client.do("EVAL", script, 0), reply, body)
            expect(client.do("SCRIPT", "EXISTS", hashlib.sha1(script.encode()).hexdigest()), [1], "it is cached")
        counts = [line.split(",")[0] for line in client.info_fields("cmdstat_eval", "cmdstat_incr", "cmdstat_get")]
        expect(counts, ["calls=2", "calls=1", "calls=1"], "each command is counted once")
        client.do("EVAL", "while false do end return redis.call('LLEN', 'n')", 0)
        expect(client.info("errorstat_WRONGTYPE"), "count=1", "and so is an error")


def test_established_connection_kills_a_function():
    with nodes.Cluster(build.SERVER, 1, [*PATIENT, "--io-threads", "1"]) as (node,), \
            Connection(node) as runner, Connection(node) as operator:
        expect(operator.do("FUNCTION", "LOAD", LIBRARY), "l", "FUNCTION LOAD")
        begin(node, runner, "FCALL", "spin", 0)
        operator.socket.sendall(request("PING") + request("SCRIPT", "KILL") + request("FUNCTION", "KILL") +
                                request("PING"))
        expect([operator.read() for _ in range(4)], [BUSY.format("FUNCTION")] * 2 + ["+OK", "+PONG"], "a pipeline")
        expect(runner.read(), "-ERR Script killed by user with SCRIPT KILL... script: spin", "its reply")


@pytest.mark.parametrize("threads", [1, 2])
def test_login_and_permissions(threads):
    with nodes.Cluster(build.SERVER, 1, [*PATIENT, "--io-threads", str(threads)]) as (node,), \
            Connection(node) as runner:
        expect(runner.ask("ACL SETUSER app on >secret ~* +@all -script -shutdown"), "+OK", "a restricted user")
        expect(runner.ask("CONFIG SET requirepass root"), "+OK", "a password")
        begin_read(node, runner)
        with Connection(node) as app, Connection(node) as operator:
            for words in (["PING"], ["SCRIPT", "KILL"], ["SHUTDOWN", "NOSAVE"]):
                expect(app.do(*words), "-NOAUTH Authentication required.", f"{words} without a login")
            check(app.ask("AUTH app wrong").startswith("-WRONGPASS"), "a wrong password")
            check("version" in app.ask("HELLO 2 AUTH app secret SETNAME worker"), "HELLO")
            expect([app.ask("CLIENT SETINFO LIB-NAME x"), app.ask("SELECT 3")], ["+OK"] * 2, "the rest of a handshake")
            for words in (["SCRIPT", "KILL"], ["SHUTDOWN", "NOSAVE"]):
                check(app.do(*words).startswith("-NOPERM"), f"{words} without the permission")
            app.send("CLIENT", "INFO")
            expect([operator.ask("AUTH root"), operator.ask("SCRIPT KILL")], ["+OK"] * 2, "the operator")
            fields = app.read().split()
            check({"name=worker", "db=3", "user=app", "lib-name=x"} <= set(fields), f"its state stays: {fields}")


def test_tls():
    with sentinels.Cluster(build.SERVER, 1, PATIENT, tls=True) as cluster, Connection(cluster.nodes[0]) as runner:
        node = cluster.nodes[0]
        context = ssl.create_default_context(cafile=f"{cluster.tls}/ca.crt")
        context.check_hostname = False
        context.load_cert_chain(f"{cluster.tls}/server.crt", f"{cluster.tls}/server.key")
        begin_read(node, runner)
        address = ("127.0.0.1", node.tls_port)
        with Connection(address, context) as waiting, Connection(address, context) as operator:
            waiting.socket.sendall(request("PING") + request("INCR", "n"))
            expect(waiting.read(), BUSY.format("SCRIPT"), "PING")
            expect(operator.ask("SCRIPT KILL"), "+OK", "SCRIPT KILL")
            expect(waiting.read(), 1, "a command that TLS has read ahead")


@pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
def test_shutdown_nosave_discards_a_script(count):
    with nodes.Cluster(build.SERVER, count, PATIENT) as cluster, Connection(cluster[0]) as runner:
        expect(runner.ask("SET precious 1"), "+OK", "an acknowledged write")
        runner.send("EVAL", WRITING_LOOP, 1, "partial")
        # A follower runs it only when it has heard of the commit, which may take an election or a restart.
        waiting = list(cluster)
        while waiting:
            await_fact(lambda: any(map(busy_count, waiting)), "another node runs it")
            node = next(filter(busy_count, waiting))
            waiting.remove(node)
            check(node.do("SCRIPT", "KILL").startswith("-UNKILLABLE Sorry the script already"), "SCRIPT KILL")
            with Connection(node) as operator:
                operator.send("SHUTDOWN", "NOSAVE")
                await_exit(node)
            node.start()
        check(runner.ends(), "the script has no reply")
        nodes.wait_until_served(cluster)
        for node in cluster:
            expect(node.do("MGET", "precious", "partial"), ["1", None], "the script has left nothing")


def test_script_in_the_log_is_not_killed():
    with nodes.Cluster(build.SERVER, 1, PATIENT) as (node,), Connection(node) as runner:
        begin(node, runner, "EVAL", "for i = 1, math.huge do end", 0)  # It gets no probe.
        check(node.do("SCRIPT", "KILL").startswith("-UNKILLABLE The script runs from the Raft log"), "SCRIPT KILL")
        node.kill()


@pytest.mark.parametrize("how", ["SIGTERM", "SHUTDOWN"])
def test_orderly_shutdown_keeps_the_script(how):
    """No number of them counts as a crash, so the script runs again at each start."""
    with nodes.Cluster(build.SERVER, 1, [*PATIENT, "--shutdown-timeout", "0"]) as (node,), Connection(node) as runner:
        runner.send("EVAL", WRITING_LOOP, 1, "k")
        for runs in range(1, 4):
            await_fact(lambda runs=runs: busy_count(node) == runs, "the script runs")
            with Connection(node) as operator:
                if how == "SIGTERM":
                    node.process.send_signal(signal.SIGTERM)
                else:
                    operator.send("SHUTDOWN")
                await_exit(node)
            node.start()
        node.kill()
        check("Halted" not in node.log(), "it has not halted")


def test_shutdown_waits_for_a_script_that_ends():
    with nodes.Cluster(build.SERVER, 1, [*PATIENT, "--shutdown-timeout", "600"]) as (node,), Connection(node) as runner:
        begin_read(node, runner)
        node.process.send_signal(signal.SIGTERM)
        await_fact(lambda: "Shutdown requested while a script runs" in node.log(), "the signal is seen")
        expect(node.do("SCRIPT", "KILL"), "+OK", "SCRIPT KILL")
        await_exit(node)
        check("ready to exit" in node.log(), "the shutdown is the usual one")


@pytest.mark.long
def test_replay_resumes_after_two_kills():
    with nodes.Cluster(build.SERVER, 1, ["--busy-reply-threshold", "1", "--save", ""]) as (node,):
        script = "redis.call('SET', 'k', 1) for i = 1, 1.5e8 do end return 1"
        expect(node.do("EVAL", script, 0), 1, "acknowledged")
        for _ in range(2):
            node.kill()
            runs = busy_count(node)
            node.start()
            await_fact(lambda runs=runs: busy_count(node) > runs, "it replays the script")
        node.kill()
        node.start()
        await_fact(lambda: "tries it again by itself" in node.log(), "it halts")
        await_fact(lambda: node.do("GET", "k") == "1", "it resumes")


@pytest.mark.long
@pytest.mark.parametrize("place", ["single", "leader", "follower"])
def test_pipeline_of_slow_reads_lets_others_in(place):
    """The order of the replies shows it, whatever the speed of the machine."""
    count = 60
    with nodes.Cluster(build.SERVER, 1 if place == "single" else 3) as cluster:
        node = cluster.follower() if place == "follower" else cluster.leader()
        with Connection(node) as slow, Connection(node) as other:
            name = slow.do("SCRIPT", "LOAD", "for i = 1, 5e6 do end return redis.call('GET', 'mark')")
            slow.socket.sendall(request("EVALSHA_RO", name, 0) * count)
            replies = [slow.read()]
            expect(other.ask("SET mark 1"), "+OK", "another client writes")
            expect(other.ask("GET mark"), "1", "and reads")
            replies += [slow.read() for _ in range(count - 1)]
        expect(set(replies), {None, "1"}, "no read fails, and the write runs between two of them")


def test_busy_leader_causes_no_error(cluster):
    leader, follower = cluster.leader(), cluster.follower()
    expect(leader.do("CONFIG", "SET", "lua-budget", 1 << 50), "+OK", "no budget ends the script")
    expect(leader.do("CONFIG", "SET", "busy-reply-threshold", 50), "+OK", "CONFIG SET")
    with Connection(leader) as runner, Connection(follower) as reader, Connection(follower) as writer:
        name = runner.do("SCRIPT", "LOAD", LOOP)
        expect([reader.ask("SET k 1"), writer.ask("PING")], ["+OK", "+PONG"], "both are connected")
        runner.send("EVALSHA_RO", name, 0)
        await_fact(lambda: reader.info("raft_busy_heard") != "0", "the leader says that it is busy")
        reader.send("GET", "k")
        writer.send("INCR", "n")
        with Connection(follower) as newcomer:
            expect(newcomer.ask("GET k"), "1", "a new connection")
        expect([reader.read(), writer.read()], ["1", 1], "established connections")
        expect(leader.do("SCRIPT", "KILL"), "+OK", "the former leader is still busy")
