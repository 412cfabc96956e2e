"""hamok follow and hamok cut-over, from a real Redis."""
import concurrent.futures
import itertools
import pathlib
import signal
import subprocess

import pytest

from harness import nodes, programs, scope
from harness.admin import PROGRAM, Admin, SetUp, enter_network
from harness.checks import check, expect
from harness.moves import LOGIN, PASSWORD, Writer, ask, connect, restart, run, start_node, start_redis, url
from harness.nodes import RedisServer
from harness.process import Process
from harness.replicas import await_log, info
from harness.waits import await_fact, wait_until


@pytest.mark.smoke
def test_single_node():
    node, redis = start_node(), start_redis("min-replicas-to-write 1")
    admin = Admin.of([node])
    run(admin, 1, "follows no Redis", "cut-over")
    node.do("SET", "own", 1)
    run(admin, 1, "--yes", "follow", url(redis))
    expect((node.path.read_text(), node.do("INCR", "own")), ("", 2), "nothing has changed")
    run(admin, 0, "has all data", "follow", url(redis), "--yes")
    check(PASSWORD in node.path.read_text(), "the password is stored")
    await_fact(lambda: ask(redis, "DEL n") == 0, "Redis counts the cluster for min-replicas-to-write")
    writer, idle = Writer(redis), connect(redis)
    run(admin, 0, "has all data", "follow", url(redis))
    expect(node.do("CONFIG", "SET", "min-replicas-to-write", 1), "+OK", "as from a copy of Redis's file")
    run(admin, 1, "hamok set min-replicas-to-write 0", "cut-over")
    expect(node.do("CONFIG", "SET", "min-replicas-to-write", 0), "+OK", "the remedy")
    check("Warning" not in run(admin, 0, "Then stop 127.0.0.1", "cut-over", SOURCE_AUTH=""), "no write is in doubt")
    expect((node.do("INCR", "n"), node.do("GET", "own")), (writer.last() + 1, None), "the data")
    check(idle.ends(), "Redis's clients are disconnected")
    check(PASSWORD not in node.path.read_text() and "replicaof" not in node.path.read_text(), "the file is clean")
    run(admin, 0, "accepts writes", "cut-over", SOURCE_AUTH="")
    redis.kill()
    redis.start()
    check(ask(redis.__enter__(), "SET n 0").startswith("-NOREPLICAS"), "the fence survives a restart")
    run(admin, 1, "min-replicas-to-write 1", "follow", url(redis), "--yes")


@pytest.mark.parametrize("save", ['""', "3600 1"])
def test_memory_only_node_restarts(save):
    node, redis = start_node(f"raft-log no\nsave {save}\n"), start_redis()
    admin = Admin.of([node])
    ask(redis, "SET key 1")
    run(admin, 0, "has all data", "follow", url(redis))
    restart(node)
    ask(redis, "INCR key")
    run(admin, 0, "Stopping the writes", "cut-over")
    expect(node.do("INCR", "key"), 3, "the data of Redis")
    restart(node)
    expect(node.do("ROLE")[0], "master", "the role after the cut-over")


def test_memory_only_node_loses_its_redis():
    """The advice must also remove the replicaof line, or a restart would replace the data."""
    node = start_node("raft-log no\nsave 3600 1\n")
    admin = Admin.of([node])
    with start_redis() as redis:
        ask(redis, "SET key 1")
        run(admin, 0, "has all data", "follow", url(redis))
    run(admin, 1, ", and then: hamok cut-over --url", "cut-over")
    run(admin, 0, "OK", "cli", "REPLICAOF", "NO", "ONE")
    await_log(node, "a replicaof line makes every start follow")
    run(admin, 0, "no longer follows", "cut-over")
    restart(node)
    expect(node.do("INCR", "key"), 2, "a write after the restart")


def test_refusals():
    node, redis = start_node(), start_redis(f"user weak on >{PASSWORD} +info",
                                            f"user copier on >{PASSWORD} +info +ping +psync +replconf")
    admin = Admin.of([node])
    run(admin, 2, "SOURCE_AUTH", "follow", url(redis).replace("//", f"//:{PASSWORD}@"))
    run(admin, 1, "needs a password", "follow", url(redis), SOURCE_AUTH="")
    status, screen = admin.converse(["follow", url(redis)], ("assword of", "mistyped"))
    check(status == 1 and "WRONGPASS" in screen and "mistyped" not in screen, screen)
    run(admin, 1, "WRONGPASS", "follow", url(redis), SOURCE_AUTH="wrong")
    run(admin, 1, "+psync", "follow", url(redis), "--source-user", "weak")
    run(admin, 1, "Connection refused", "follow", f"redis://127.0.0.1:{nodes.free_port([])}")
    run(admin, 1, "is a Hamok node", "follow", url(node))
    run(admin, 1, "hamok-move-in", "follow", url(start_redis("cluster-enabled yes")))
    run(admin, 1, "is a replica", "follow", url(start_redis("replicaof %s %d" % redis.address)))
    run(admin, 1, "hamok restore", "follow", url(start_redis('rename-command PSYNC ""')))
    ask(redis, "SETRANGE large 30000000 x")
    node.do("CONFIG", "SET", "maxmemory", "20mb")
    run(admin, 1, "may use only 20 MB", "follow", url(redis))
    expect((node.path.read_text(), node.do("INCR", "n"), node.do("DEL", "n")), ("", 1, 1), "nothing has changed")

    ask(redis, "DEL large")
    run(admin, 0, "cannot stop the writes", "follow", url(redis).replace("//", "//copier@"))
    run(admin, 1, f"hamok cli --url {admin.target[1]} REPLICAOF NO ONE", "cut-over")
    expect(ask(redis, "INCR n"), 1, "Redis accepts writes")
    run(admin, 1, "lacks these users: weak\n", "cut-over", "--source-user", "default")
    run(admin, 0, "accepts writes", "cut-over", "--source-user", "default", "--skip-users")


def test_redis_without_password_or_config():
    node, redis = start_node(), start_redis('requirepass ""', 'rename-command CONFIG ""')
    admin = Admin.of([node])
    node.do("FUNCTION", "LOAD", "#!lua name=own\nredis.register_function('f', function() end)")
    run(admin, 1, "--yes", "follow", url(redis))
    run(admin, 0, "cannot stop the writes", "follow", url(redis), "--yes")
    run(admin, 1, "stop the applications that write", "cut-over")
    expect(node.do("REPLICAOF", "NO", "ONE"), "+OK", "the alternative")
    run(admin, 0, "the cluster lacks", "cut-over")
    expect(node.do("CONFIG", "GET", "replica-announced")[1], "yes", "the setting of follow")


def test_giving_up():
    node, redis = start_node(), start_redis()
    admin = Admin.of([node])
    run(admin, 0, "has all data", "follow", url(redis))
    node.do("ACL", "SETUSER", "default", "-replicaof")
    run(admin, 1, "Nothing was cut over", "cut-over")
    expect(ask(redis, "INCR n"), 1, "Redis accepts writes")
    check("1000000" not in pathlib.Path(redis.command[1]).read_text(), "also after a restart")
    node.do("ACL", "SETUSER", "default", "+@all")

    # Redis dies with the fence of an interrupted run, and comes back empty.
    await_fact(lambda: node.do("GET", "n") == "1", "the write has arrived")
    ask(redis, "CONFIG SET min-replicas-to-write 1000000")
    ask(redis, "CONFIG REWRITE")
    redis.kill()
    run(admin, 1, "start it and repeat", "cut-over")
    redis.start()
    redis.__enter__()
    output = run(admin, 1, "may have the only copy", "cut-over")
    check("min-replicas-to-write 0" in output and ask(redis, "INCR n").startswith("-NOREPLICAS"), output)
    expect(node.do("GET", "n"), "1", "the only copy")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_interruptions():
    node, redis = start_node(), start_redis()
    admin = Admin.of([node], SOURCE_AUTH=PASSWORD)
    check(list(admin.interruptions("follow", url(redis))), "follow is interrupted")
    for request in itertools.count(1):
        writer, idle = Writer(redis), connect(redis)
        was_killed = admin.run_killed(request, "cut-over")
        if node.do("SET", "probe", 1) == "+OK":
            expect(ask(redis, "CONFIG GET min-replicas-to-write")[1], "1000000", "only one side accepts writes")
        run(admin, 0, "password is removed", "cut-over", SOURCE_AUTH="")
        expect(node.do("INCR", "n"), writer.last() + 1, f"the counter after a kill before request {request}")
        check(idle.ends() and PASSWORD not in node.path.read_text(), "it is complete")
        if not was_killed:
            break
        ask(redis, "CONFIG SET min-replicas-to-write 0")
        run(admin, 0, "has all data", "follow", url(redis), "--yes")


@pytest.mark.long
def test_signal_lifts_the_fence():
    node, redis = start_node(), start_redis()
    admin = Admin.of([node])
    run(admin, 0, "has all data", "follow", url(redis))
    node.do("CONFIG", "SET", "masterauth", "wrong")
    ask(redis, "CLIENT KILL TYPE replica")
    ask(redis, "INCR n")
    ask(redis, "CONFIG SET min-replicas-to-write 1000000")
    with subprocess.Popen([PROGRAM, *admin.target, "cut-over"], env={**admin.environment, "SOURCE_AUTH": PASSWORD},
                          cwd=admin.directory, stdout=subprocess.PIPE, text=True) as program:
        check(any("authentication failed" in line for line in program.stdout), "it reports source_error")
        program.send_signal(signal.SIGINT)
        expect(program.wait(), 1, "the exit status")
    expect(ask(redis, "INCR n"), 2, "Redis accepts writes")


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_leader_dies_during_the_full_sync(cluster):
    redis = start_redis("rdb-key-save-delay 30000", "rdbcompression no")
    for number in range(200):
        ask(redis, f"SETRANGE key{number} 20000 x")
    admin = Admin.of(cluster)
    with subprocess.Popen([PROGRAM, *admin.target, "follow", url(redis)], stdout=subprocess.PIPE, text=True,
                          cwd=admin.directory, env={**admin.environment, "SOURCE_AUTH": PASSWORD}) as program:
        check(any("the full sync has loaded" in line for line in program.stdout), "it shows progress")
        next(node for node in cluster if b"raft_role:leader" in node.ask("INFO raft")).kill()
        ask(redis, "CONFIG SET rdb-key-save-delay 0")
        check("has all data" in program.stdout.read() and program.wait() == 0, "the new leader goes on")
    expect(cluster.running()[0].do("DBSIZE"), 200, "the keys")


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_dead_leader_is_no_former_replica(cluster):
    redis, admin = start_redis(), Admin.of(cluster)
    run(admin, 0, "has all data", "follow", url(redis))
    next(node for node in cluster if b"raft_role:leader" in node.ask("INFO raft")).kill()
    await_fact(lambda: any(b"raft_role:leader" in node.ask("INFO raft") for node in cluster.running()), "a new leader")
    check("could not be asked" not in run(admin, 1, "cut-over is complete", "cut-over"), "no write is in doubt")


def start_sentinel(master, program):
    path, port = pathlib.Path(scope.directory(), "sentinel.conf"), nodes.free_port([])
    path.write_text(f"bind 127.0.0.1\nport {port}\n" + "sentinel monitor old %s %d 1\n" % master.address
                    + f"sentinel auth-pass old {PASSWORD}\n")
    sentinel = Process([program, str(path), "--sentinel"], str(path) + ".log")
    sentinel.address = "127.0.0.1", port
    sentinel.start()
    wait_until(lambda: "+slave" in sentinel.log(), "the Sentinel knows a replica")
    return sentinel


@pytest.mark.long
def test_sentinel_does_not_promote_the_cluster():
    node, redis = start_node(), start_redis('requirepass ""')
    run(Admin.of([node]), 0, "has all data", "follow", url(redis))
    sentinel = start_sentinel(redis, "redis-server")
    await_fact(lambda: ask(sentinel, "SENTINEL REPLICAS old") == [], "the Sentinel hides the node from its clients")
    check(ask(sentinel, "SENTINEL FAILOVER old").startswith("-NOGOODSLAVE"), "no replica may be promoted")
    ask(sentinel, "SENTINEL REMOVE old")
    run(Admin.of([node]), 1, "--master", "follow", url(sentinel))


@pytest.mark.long
def test_failover_that_left_the_old_master_writable():
    node, first = start_node(), start_redis()
    second, admin = start_redis("replicaof %s %d" % first.address), Admin.of([node])
    await_fact(lambda: info(connect(second))["master_link_status"] == "up", "the replica has synced")
    sentinel = start_sentinel(first, "redis-server")
    await_fact(lambda: "sentinel-" in ask(first, "CLIENT LIST TYPE pubsub"), "the Sentinel has subscribed")
    run(admin, 0, "stop the old Sentinels", "follow", url(sentinel))
    sentinel.kill()
    ask(second, "REPLICAOF NO ONE")
    ask(second, "SET after failover")
    run(admin, 1, f"hamok follow {url(second)}", "cut-over")
    run(admin, 0, "has all data", "follow", url(second), "--yes")
    run(admin, 0, "password is removed", "cut-over")
    expect(node.do("GET", "after"), "failover", "the write on the new master")


@pytest.mark.long
@pytest.mark.parametrize("lacking", ["list", "replica"])
def test_former_replica_that_cannot_be_asked(lacking):
    node, first = start_node(), start_redis()
    second, admin = start_redis("replicaof %s %d" % first.address), Admin.of([node])
    await_fact(lambda: info(connect(second))["master_link_status"] == "up", "the replica has synced")
    run(admin, 0, "has all data", "follow", url(first))
    second.kill()
    await_fact(lambda: info(connect(first))["connected_slaves"] == "1", "Redis no longer lists the replica")
    if lacking == "list":
        run(Admin.of([node]), 0, "could not be asked: hamok follow left no list", "cut-over")
    else:
        run(admin, 0, "could not be asked: %s:%d." % second.address, "cut-over")


@pytest.mark.long
@pytest.mark.isolated
@programs.with_reference("debian", "redis_8", "valkey")
def test_from_sentinel_to_tls(reference):
    setup = SetUp("a.example", "b.example", "--witness", "c.example")
    first = start_redis("bind 127.0.0.1 10.9.0.4", "repl-backlog-size 16mb", program=reference)
    first.address = "10.9.0.4", first.address[1]
    second = start_redis("replicaof %s %d" % first.address, "bind 127.0.0.1 10.9.0.4", "replica-announce-ip 10.9.0.4",
                         "repl-backlog-size 16mb", program=reference)
    await_fact(lambda: info(connect(second))["master_link_status"] == "up", "the replica has synced")
    sentinel = start_sentinel(first, reference)
    ask(first, "SET before failover")
    await_fact(lambda: ask(second, "GET before") == "failover", "Redis's own failover will not lose that write")
    run(setup, 1, "another machine", "follow", f"redis://127.0.0.1:{first.address[1]}")
    run(setup, 0, "stop the old Sentinels", "follow", url(sentinel))

    await_fact(lambda: ask(sentinel, "SENTINEL FAILOVER old") == "+OK", "the failover begins")
    await_fact(lambda: "+switch-master" in sentinel.log(), "the failover ends")
    ask(first, f"REPLICAOF 10.9.0.4 {second.address[1]}")  # The Sentinel would do so after some seconds.
    await_fact(lambda: info(connect(first)).get("master_link_status") == "up", "the former master follows")
    writer = Writer(second)
    run(setup, 1, "is a replica", "cut-over")
    run(setup, 0, "has all data", "follow", url(sentinel), "--yes")  # The former master may have been ahead.
    run(setup, 1, "still monitored", "cut-over")
    sentinel.kill()

    leader = next(node["machine"] for node in setup.status()["nodes"] if node["role"] == "leader")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        moving = pool.submit(setup.run, "cut-over")
        with connect(second) as watcher:
            while not moving.done() and watcher.ask("CONFIG GET min-replicas-to-write")[1] == "0":
                pass
        setup.nodes[leader].kill()
        print(moving.result())
    run(setup, 1, f"password remains on {leader}", "cut-over", SOURCE_AUTH="")
    expect(setup.run("cli", "INCR", "n").stdout, f"{writer.last() + 1}\n", "no acknowledged write is lost")
    expect(setup.run("cli", "GET", "before").stdout, "failover\n", "the earlier data")
    expect(ask(first, "CONFIG GET min-replicas-to-write")[1], "1000000", "the replica's fence")
    setup.nodes[leader].start()
    setup.await_health("healthy")
    run(setup, 0, "password is removed", "cut-over", SOURCE_AUTH="")
    check(not any(PASSWORD in pathlib.Path(node.command[1]).read_text() for node in setup.nodes.values()), "the files")


@pytest.mark.long
@pytest.mark.isolated
def test_source_with_tls():
    setup = SetUp("a.example", "b.example", "--witness", "c.example")
    folder, port = f"{setup.path}/c.example", nodes.free_port([])
    lines = [line.replace("/etc/hamok", folder) for line in pathlib.Path(folder, "hamok.conf").read_text().splitlines()
             if line.startswith(("tls-ca", "tls-cert", "tls-key", "tls-auth"))]
    redis = start_redis(*lines, f"tls-port {port}", "bind 127.0.0.1 10.9.0.3")
    writer, trust = Writer(redis), ("--source-cacert", f"{folder}/ca.crt")
    run(setup, 1, "--source-cacert", "follow", f"rediss://c.example:{port}")
    run(Admin.of([start_node()]), 1, "hamok-certificates", "follow", f"rediss://c.example:{port}", *trust)
    run(setup, 0, "has all data", "follow", f"rediss://c.example:{port}", *trust)
    run(setup, 0, "password is removed", "cut-over", *trust)
    expect(setup.run("cli", "INCR", "n").stdout, f"{writer.last() + 1}\n", "no acknowledged write is lost")


@pytest.mark.long
def test_source_rejects_the_certificate_of_the_node():
    node, ours, theirs, port = start_node(), scope.directory(), scope.directory(), nodes.free_port([])
    for folder in ours, theirs:
        subprocess.run([PROGRAM + "-certificates", folder, "server"], check=True)
    trust, certificate, key = f"{theirs}/ca.crt", f"{theirs}/server.crt", f"{theirs}/server.key"
    start_redis(f"tls-port {port}", f"tls-ca-cert-file {trust}", f"tls-cert-file {certificate}", f"tls-key-file {key}")
    node.do("CONFIG", "SET", "tls-ca-cert-file", trust, "tls-cert-file", f"{ours}/server.crt",
            "tls-key-file", f"{ours}/server.key")
    run(Admin.of([node]), 1, "the nodes' CA to its own", "follow", f"rediss://127.0.0.1:{port}",
        "--source-cacert", trust, "--source-cert", certificate, "--source-key", key)


@pytest.mark.long
@pytest.mark.isolated
def test_replica_with_a_loopback_address_is_on_the_machine_of_redis():
    enter_network()
    node, redis = start_node(), start_redis("bind 127.0.0.1 10.9.0.4")
    replica = RedisServer(*LOGIN, "replicaof %s %d" % redis.address, "bind 10.9.0.4")
    replica.address = "10.9.0.4", replica.address[1]
    replica.__enter__()
    await_fact(lambda: info(connect(replica))["master_link_status"] == "up", "the replica has synced")
    check("ip=127.0.0.1" in ask(redis, "INFO replication"), "Redis lists it under a loopback address")
    run(Admin.of([node]), 0, "has all data", "follow", f"redis://10.9.0.4:{redis.address[1]}")
    run(Admin.of([node]), 0, "Disconnected the clients of %s:%d" % replica.address, "cut-over")
