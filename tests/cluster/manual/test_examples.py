"""Runs the manual's examples that need neither root nor the package, as they are written except for
the port numbers. tests/package/test_examples.py runs the others."""
import concurrent.futures
import contextlib
import dataclasses
import itertools
import os
import random
import re
import select
import shutil
import signal
import subprocess
import threading

import pytest

from harness import admin, build, nodes
from harness.checks import check
from harness.connection import Connection
from harness.examples import Section, Step, check_step, parse_session, run_in_terminal
from harness.nodes import RedisServer
from harness.sentinels import ask
from harness.waits import PATIENCE_SECONDS, await_fact

HTTP_PORT_DISTANCE = 1000
STANDALONE_PORT_DISTANCE = 2000
SENTINEL_PORT_DISTANCE = 20000  # in scripts/run
# Depending on the kernel's settings, Redis 8 prints this before it becomes a daemon.
OVERCOMMIT_WARNING = re.compile(r"^\d+:C .* # WARNING Memory overcommit must be enabled!.*\n", re.M)


def with_ports(text, ports):
    return re.sub(r"\b\d{4}\b|\b2700\d\b", lambda number: str(ports[int(number[0])]), text)


class Shell:
    """An empty working directory, with the programs under their installed names."""

    def __init__(self, server, directory):
        self.server, self.directory = server, directory
        programs = directory / "bin"
        programs.mkdir()
        (programs / "hamok-server").symlink_to(server)
        for name in ("backup", "certificates", "rebalance"):
            (programs / f"hamok-{name}").symlink_to(build.ROOT / "src/tools" / name)
        self.environment = {**os.environ, "PATH": f"{programs}:{os.environ['PATH']}"}
        self.environment.pop("REDISCLI_AUTH", None)

    def execute(self, command):
        status, output = run_in_terminal(["bash", "-ec", command], cwd=self.directory, env=self.environment)
        return status, OVERCOMMIT_WARNING.sub("", output)

    def run(self, step, ports):
        """`ports` maps the manual's port numbers to free ones."""
        check_step(dataclasses.replace(step, command=with_ports(step.command, ports)), self.execute)

    @contextlib.contextmanager
    def ending_daemon(self):
        """The body ends the daemon; this waits until it is gone. Yields a pidfd."""
        daemon = os.pidfd_open(int((self.directory / "data/hamok.pid").read_text()))
        yield daemon
        check(select.select([daemon], [], [], PATIENCE_SECONDS)[0], "the daemon exits")
        os.close(daemon)

    def stop_daemon(self):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), self.ending_daemon() as daemon:
            signal.pidfd_send_signal(daemon, signal.SIGTERM)


@pytest.fixture
def shell(directory):
    shell = Shell(build.SERVER, directory)
    yield shell
    shell.stop_daemon()


def free_ports(count):
    """The first of so many consecutive ports. Their peer and Sentinel ports are a pair from nodes.PORTS."""
    while True:
        first = random.randrange(6400, 6990)
        if all(nodes.reserve(port + nodes.PEER_PORT_DISTANCE)
               and all(nodes.is_free(port + more)
                       for more in (0, HTTP_PORT_DISTANCE, STANDALONE_PORT_DISTANCE, nodes.PEER_PORT_DISTANCE,
                                    SENTINEL_PORT_DISTANCE))
               for port in range(first, first + count)):
            return first


def make_built_checkout(shell):
    """Has the real scripts/run, and nothing left to install or build."""
    scripts, built = shell.directory / "scripts", shell.directory / "build/src/server"
    scripts.mkdir()
    for name in ("check-system", "run", "rebalance"):
        shutil.copy(build.ROOT / "scripts" / name, scripts)
    for name in ("install", "build"):
        (scripts / name).symlink_to(shutil.which("true"))
    built.mkdir(parents=True)
    (built / "hamok-server").symlink_to(shell.server)
    (built.parent / "admin").mkdir()
    (built.parent / "admin/hamok").symlink_to(admin.PROGRAM)


@contextlib.contextmanager
def local_cluster(shell, start):
    """Runs the step `scripts/run ...` in the background. Yields the ports for Shell.run()."""
    make_built_checkout(shell)
    first = free_ports(3)
    program, *arguments = start.command.split()
    with subprocess.Popen([program, "--port", str(first), *arguments], cwd=shell.directory,
                          stdout=subprocess.PIPE, text=True) as script:
        try:
            shown = list(itertools.takewhile(lambda line: "Restart" not in line, script.stdout))
            check(f"Status page: http://127.0.0.1:{first + HTTP_PORT_DISTANCE}/\n" in shown,
                  f"the page's address: {shown}")
            check(any("Ctrl-C" in line for line in script.stdout), "scripts/run starts the nodes")
            yield {7001 + i + distance: first + i + distance
                   for i in range(3) for distance in (0, SENTINEL_PORT_DISTANCE)}
        finally:
            script.terminate()
            script.communicate()
    check(script.returncode == 0, "scripts/run stops the nodes")


@pytest.mark.smoke
@pytest.mark.heavy
def test_readme(shell):
    (start, _), other_terminal, _ = Section("README.md", "Hamok").sessions()
    start.command = start.command.partition("#")[0]
    with local_cluster(shell, start) as ports:
        for step in other_terminal:
            shell.run(step, ports)


@pytest.mark.heavy
@pytest.mark.full
def test_hamok_library(shell):
    """tests/cluster/embedding runs the examples that embed a node."""
    page = "docs/start/hamok-library.md"
    (start,), steps = Section(page, "The library's methods as commands").steps(), []
    programs = {"room.py": "Emitter", "events.py": "Events of maps, queues and records"}
    for heading in ("Map", "Queue", "Record", *programs.values()):
        steps += Section(page, heading).steps()
    (shell.directory / "bin/python3").symlink_to("/usr/bin/python3")  # which has redis-py
    with local_cluster(shell, start) as ports:
        for name, heading in programs.items():
            (program,) = Section(page, heading).blocks("python")
            (shell.directory / name).write_text(with_ports(program, ports))
        for step in steps:
            shell.run(step, ports)


@pytest.mark.heavy
@pytest.mark.full
def test_sentinel_clients(shell):
    page = "docs/start/sentinel-clients.md"
    section = Section(page, "Try a failover")
    (start,), steps = section.sessions()
    (program,) = section.blocks("python")
    (shell.directory / "bin/python3").symlink_to("/usr/bin/python3")
    with local_cluster(shell, start) as ports:
        (shell.directory / "count.py").write_text(with_ports(program, ports))
        for step in steps + Section(page, "Require a password").steps():
            shell.run(dataclasses.replace(step, output=with_ports(step.output, ports)), ports)


@contextlib.contextmanager
def redis_cluster(keys):
    """Two masters with so many keys in all. Yields the port of one."""
    with RedisServer("cluster-enabled yes") as first, RedisServer("cluster-enabled yes") as second:
        ask(first, "CLUSTER ADDSLOTSRANGE 0 8191")
        ask(second, "CLUSTER ADDSLOTSRANGE 8192 16383")
        ask(first, "CLUSTER MEET %s %d" % second.address)
        for master, tag in ((first, "b"), (second, "a")):
            await_fact(lambda master=master: "cluster_state:ok" in ask(master, "CLUSTER INFO"), "Redis Cluster is up")
            with contextlib.closing(Connection(master)) as connection:
                connection.do("EVAL", "for i = 1, ARGV[1] do redis.call('SADD', KEYS[1] .. i, i) end", 1,
                              f"{{{tag}}}", keys // 2)
        ask(second, "EXPIRE {a}1 1000")
        yield first.address[1]


@pytest.mark.heavy
@pytest.mark.full
def test_cluster_mode(shell):
    page = "docs/start/cluster-mode.md"
    trial = Section(page, "Try it")
    move = Section("docs/start/migrate-from-redis-cluster.md", "Managed services without PSYNC")
    (start,), steps = trial.sessions()
    (shell.directory / "bin/python3").symlink_to("/usr/bin/python3")
    with redis_cluster(2000) as redis_port, local_cluster(shell, start) as ports:
        ports.update({6379: redis_port, 1000: 1000})
        for name, section in (("count.py", trial), ("copy_keys.py", move)):
            (program,) = section.blocks("python")
            (shell.directory / name).write_text(with_ports(program, ports))
        for step in [*steps, Step(None, "redis-cli -p 7001 FLUSHALL", "OK"), *move.steps()]:
            shell.run(step, ports)
        check(0 < ask(("127.0.0.1", ports[7001]), "TTL {a}1") <= 1000, "the copy keeps a TTL")


@contextlib.contextmanager
def background_clusters(shell, port_count):
    """For steps with `scripts/run start`. Yields a function that runs a step, and one that replaces ports in a text."""
    make_built_checkout(shell)
    first = free_ports(port_count)

    def with_free_ports(text):
        text = re.sub("run start (?=--shards|--witness)", "run start --port 7001 ", text)
        return re.sub(r"\b[79]0[01]\d\b", lambda number: str(int(number[0]) - 7001 + first), text)

    def execute(command):
        status, output = shell.execute(command)
        # Any node of the second shard may be its leader. The manual shows the middle one.
        return status, re.sub(rf":({first + 3}|{first + 5})\b", f":{first + 4}", output)

    def run(step):
        output = re.sub(r":700[46]\b", ":7005", step.output)
        check_step(Step(None, with_free_ports(step.command), with_free_ports(output)), execute)

    try:
        yield run, with_free_ports
    finally:
        for shape in shell.directory.glob("*/cluster"):
            shell.execute(f"scripts/run stop --dir {shape.parent}")


def shard_runbooks(first_heading):
    """The steps from this heading to the end of the page."""
    text = (build.ROOT / "docs/operate/shards.md").read_text(encoding="utf-8").split(f"\n## {first_heading}\n")[1]
    blocks = re.findall(r"^```console\n(.*?)^```$", text, re.M | re.S)
    return [step for block in blocks for step in parse_session(block)]


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_shards(shell):
    with background_clusters(shell, 10) as (run, _):
        for step in shard_runbooks("Set up"):
            run(step)


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_shards_on_standalone_ports(shell):
    """The runbooks after "Grow to shards", with no port for cluster clients on any node."""
    def guide(*headings):
        return [step for heading in headings for step in Section("docs/start/grow-to-shards.md", heading).steps()]

    steps = [*guide("Start with one group", "Move the keys at once")[:-1],
             *guide("Make the port a standalone port"), guide("Turn cluster mode on")[0], *guide("Add shards")[:2],
             *shard_runbooks("Add a shard")]
    with background_clusters(shell, 10) as (run, _):
        for step in steps:
            command = step.command.replace("-- --cluster-enabled", "-- --port-mode standalone --cluster-enabled")
            run(dataclasses.replace(step, command=command))


@contextlib.contextmanager
def application(address):
    """A producer and a worker with a queue in database 1, and counters in database 0. None may get an error."""
    is_stopped = threading.Event()

    def produce():
        sent = 0
        with Connection(address) as counters, Connection(address) as queue:
            assert queue.do("SELECT", 1) == "+OK"
            while not is_stopped.wait(0.002):
                reply = counters.do("INCR", f"counter:{sent % 50}")
                assert reply == sent // 50 + 1, reply
                replies = [queue.ask(line) for line in ("MULTI", f"LPUSH app:low {sent}", "INCR app:sent", "EXEC")]
                sent += 1
                assert replies[-1][1] == sent, replies
        return [str(job) for job in range(sent)]

    def work():
        with Connection(address) as queue:
            assert queue.do("SELECT", 1) == "+OK"
            return [reply[1] for reply in iter(lambda: queue.do("BRPOP", "app:high", "app:low", 0), ["app:low", "end"])]

    with concurrent.futures.ThreadPoolExecutor() as threads:
        sent, done = threads.submit(produce), threads.submit(work)
        try:
            yield
        finally:
            is_stopped.set()
            concurrent.futures.wait([sent])
            with Connection(address) as queue:  # The worker must also end if the producer has failed.
                queue.do("SELECT", 1)
                queue.do("LPUSH", "app:low", "end")
        check(sent.result() and sent.result() == done.result(), "each job is done once, and in order")


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_grow_to_shards(shell):
    page = "docs/start/grow-to-shards.md"
    with background_clusters(shell, 9) as (run, with_free_ports):
        def run_sections(*headings):
            for step in (step for heading in headings for step in Section(page, heading).steps()):
                run(step)

        run_sections("Start with one group", "Find what would break", "Move the keys at once")
        with application(("127.0.0.1", int(with_free_ports("7002")))):
            run_sections("Make the port a standalone port", "Turn cluster mode on", "Add shards", "Rebalance",
                         "Go back to one group")


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_restart_shards(shell):
    """A restart keeps the keys, and does not undo a migration."""
    session = """$ scripts/run start --shards 3 --nodes 1 -- --requirepass secret
...
Shard 3: 127.0.0.1:7003
...
$ for port in 7001 7002 7003; do cli -p $port CLUSTER NODES | grep myself | cut -d ' ' -f 9-; done
0-5460
5461-10921
10922-16383
$ for key in a b c; do cli -c -p 7001 SET $key $key; done | grep -c OK
3
$ cli -p 7003 CLUSTER MIGRATESLOTS SLOTSRANGE 15000 16383 NODE "$(cli -p 7001 CLUSTER MYID)"
OK
$ cli -p 7003 CLUSTER GETSLOTMIGRATIONS | grep success
success
$ scripts/run stop
$ scripts/run start --shards 2 2>&1 | grep -o 'was created with --shards 3;'
was created with --shards 3;
$ scripts/run start --witness 2>&1 | grep -o 'was created without --witness;'
was created without --witness;
$ scripts/run start | grep -c Moving || true
0
$ for port in 7001 7002 7003; do cli -p $port DBSIZE; done
(integer) 2
(integer) 1
(integer) 0
$ REDIS_CLI=cli scripts/rebalance 127.0.0.1:7001 127.0.0.1:7002 || echo $?
rebalance: the cluster also has the shard of 127.0.0.1:7003: list it, or add --remove-others
1
$ REDIS_CLI=cli scripts/rebalance 127.0.0.1:7001 127.0.0.1:7001 || echo $?
rebalance: 127.0.0.1:7001 and 127.0.0.1:7001 are in the same group: list one node of each
1
$ cli -p 7003 CONFIG SET maxmemory 1
OK
$ REDIS_CLI=cli scripts/rebalance --skip-checks 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003 || echo $?
Moving 1384 slots from 127.0.0.1:7001 to 127.0.0.1:7003
rebalance: the migration did not finish: the target would exceed 90% of its maxmemory
1
$ cli -p 7001 GET a
"a"
"""
    cli = shell.directory / "bin/cli"
    cli.write_text('#!/bin/sh\nREDISCLI_AUTH=secret exec redis-cli "$@"\n')
    cli.chmod(0o755)
    with background_clusters(shell, 3) as (run, _):
        for step in parse_session(session):
            run(step)


@pytest.mark.no_sanitizers
def test_remembered_directives(shell):
    session = r"""$ scripts/run start --port 7001 --nodes 1 -- --requirepas x 2>&1 | tail -n 1
run: no node was started, and nothing new is remembered
$ scripts/run start --port 7001 --nodes 1 -- --requirepass "$AWKWARD" --save '' --hz 20 --user a on --user b on
...
$ stat -c %a data/directives
600
$ read -r pid _ <data/7001.pid && kill -KILL $pid && tail --pid $pid -s 0.01 -f /dev/null
$ scripts/run start >shown && head -n 1 shown && ! grep -q hidden shown
Using the remembered directives: requirepass save hz user (--forget NAME drops one)
$ redis-cli -p 7001 GET greeting
(error) NOAUTH Authentication required.
$ source <(grep '^    ' shown | sed 's/ -q / -n 1 -c 1 -q /') >replies && head -n 2 replies && ! grep AUTH replies
OK
hello
$ scripts/run start -- --requirepass '' || true
run: the new password is empty; to remove the remembered one, use --forget requirepass
$ scripts/run start --forget save -- '--HZ 30' --user b off >shown && head -n 1 shown
run: these nodes are already running, and get the changed directives at their next start: 7001
Using the remembered directives: requirepass user (--forget NAME drops one)
$ scripts/run stop && scripts/run start -- --hz 40 --unixsocket /run/no/such/socket 2>&1 | grep remembered$
run: the changed directives are not remembered
$ scripts/run start >shown && export REDISCLI_AUTH=$AWKWARD && redis-cli -p 7001 --raw CONFIG GET hz
hz
30
$ tr '\0' '|' <data/directives | tail -n 1 | cut -d '|' -f 2-
--user|a|on|--HZ 30|--user|b|off|
$ scripts/run stop && rm data/directives && scripts/run start 2>&1 | grep -o 'give them once more'
give them once more
$ scripts/run start --forget requirepass >shown && redis-cli -p 7001 GET greeting
"hello"
"""
    shell.environment["AWKWARD"] = "--hidden 'a' \"b\" $c *\n--hz\\"
    with background_clusters(shell, 1) as (run, _):
        for step in parse_session(session):
            run(step)


@pytest.mark.heavy
def test_witness(shell):
    *steps, stop = Section("docs/operate/witness.md", "Try it").steps()
    after_restart = """$ scripts/run status | cut -d ' ' -f 1,3
127.0.0.1:7001 running
127.0.0.1:7002 running
127.0.0.1:7003 witness,
$ scripts/run status --dir other --nodes 2 --witness || true
run: --witness needs at least three nodes
$ scripts/run status --dir other --nodes 5 --witness | grep -c witness
2
"""
    with background_clusters(shell, 3) as (run, _):
        for step in [*steps, *parse_session(after_restart), stop]:
            run(step)


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_shards_with_witnesses(shell):
    session = """$ scripts/run start --shards 2 --witness
...
Shard 1: 127.0.0.1:7001, 127.0.0.1:7002, 127.0.0.1:7003 (witness)
...
$ for key in a b; do redis-cli -c -p 7002 SET $key $key; done | grep -c OK
2
$ redis-cli -p 7001 CLUSTER INFO | grep known_nodes
cluster_known_nodes:4
$ scripts/rebalance 127.0.0.1:7001 127.0.0.1:7006 2>&1 | grep -c witness
1
$ scripts/rebalance --remove-others 127.0.0.1:7001
...
The slots are spread evenly over 1 shard
$ redis-cli -p 7002 DBSIZE
(integer) 2
"""
    with background_clusters(shell, 6) as (run, _):
        for step in parse_session(session):
            run(step)


@pytest.mark.heavy
def test_go_back_to_redis(shell):
    page = "docs/start/go-back-to-redis.md"
    steps = Section(page, "Attach the new server as a replica").steps() + Section(page, "Switch roles").steps()
    with local_cluster(shell, Step(None, "scripts/run", "")) as ports:
        ports[6380] = nodes.free_port([])
        try:
            for step in steps:
                shell.run(dataclasses.replace(step, output=with_ports(step.output, ports)), ports)
        finally:
            shell.execute(f"redis-cli -p {ports[6380]} SHUTDOWN NOSAVE")


@pytest.mark.heavy
def test_migrate_without_downtime(shell):
    page = "docs/start/migrate-without-downtime.md"
    for cut_over in ("Cut over", "Cut over without FAILOVER"):
        steps = [step for heading in ("Prepare", "Start replicating", cut_over)
                 for step in Section(page, heading).steps()]
        with RedisServer("repl-diskless-sync-delay 0") as redis, nodes.Cluster(shell.server, 3) as cluster:
            ports = {6379: redis.address[1], 5000: 5000,
                     **{7001 + i: node.address[1] for i, node in enumerate(cluster)}}
            for step in steps:
                shell.run(step, ports)


@pytest.mark.heavy
def test_managed_service(shell):
    section = Section("docs/start/migrate-without-downtime.md", "Managed services without PSYNC")
    (program,) = section.blocks("python")
    with RedisServer('rename-command PSYNC ""', 'rename-command SYNC ""') as redis, \
            nodes.Cluster(shell.server, 1) as (node,):
        ask(redis, "SET lasting 1")
        ask(redis, "SET expiring 1 EX 1000")
        ask(node, "REPLICAOF %s %d" % redis.address)
        await_fact(lambda: "the source refused PSYNC" in ask(node, "INFO replication"), "the documented error")
        nodes.await_ok(node, "REPLICAOF NO ONE FORCE")
        ports = {6379: redis.address[1], 7001: node.address[1], 1000: 1000}
        (shell.directory / "copy_database.py").write_text(with_ports(program, ports))
        shell.run(Step(None, "/usr/bin/python3 copy_database.py", "2 keys in Hamok"), {})
        check(0 < ask(node, "TTL expiring") <= 1000, "the copy keeps a TTL")


@pytest.mark.heavy
def test_single_node(shell):
    port = nodes.free_port([])
    for step in Section("docs/start/cluster.md", "Run a single node").steps():
        ends_daemon = re.search("^kill |SHUTDOWN", step.command)
        with shell.ending_daemon() if ends_daemon else contextlib.nullcontext():
            shell.run(step, {6379: port})


@pytest.mark.heavy
def test_client_library(shell):
    section = Section("docs/start/client-libraries.md", "Connect with a client library")
    (program,) = section.blocks("python")
    with nodes.Cluster(shell.server, 1) as (node,):
        nodes.await_ok(node, "CONFIG SET requirepass PASSWORD")
        host, port = node.address
        program = program.replace("hamok.example", host).replace("6379", str(port))
        (shell.directory / "client.py").write_text(program + 'print(client.get("greeting"))\n')
        shell.run(Step(None, "/usr/bin/python3 client.py", "b'hello'"), {})


@pytest.mark.heavy
def test_client_tls(shell):
    port = nodes.free_port([])
    for step in Section("docs/operate/acl-and-tls.md", "Encrypt client connections").steps():
        shell.run(step, {6380: port})


@pytest.mark.heavy
def test_check_config(shell):
    for step in Section("docs/operate/configuration.md", "Check a configuration").steps():
        shell.run(step, {})


@pytest.mark.heavy
def test_lost_volume(shell):
    section = Section("docs/operate/membership.md", "Replace a lost volume")
    (logged,), (step,) = section.blocks("text"), section.steps()
    with nodes.Cluster(shell.server, 3) as cluster:
        first, _, lost = sorted(cluster, key=lambda node: node.address)
        address = "%s:%d" % lost.address
        lost.kill()
        shutil.rmtree(lost.directory)
        lost.start()
        line = " ".join(logged.split()).replace("c.example:6379", address)
        await_fact(lambda: line in lost.log(), "the node logs the command")
        command = step.command.replace("c.example:6379", address)
        command = command.replace("redis-cli", f"redis-cli -p {first.address[1]}")
        shell.run(Step(None, command, step.output), {})
        nodes.await_ok(lost, "SET key value")


@pytest.mark.heavy
def test_search(shell):
    with nodes.Cluster(shell.server, 1) as (node,):
        for step in (*Section("docs/reference/search.md", "Search and aggregation").steps(),
                     *Section("docs/reference/search.md", "Aggregation").steps()):
            command = step.command.replace("redis-cli", f"redis-cli -p {node.address[1]}")
            check_step(dataclasses.replace(step, command=command), shell.execute)
