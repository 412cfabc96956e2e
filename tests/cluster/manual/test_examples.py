"""Runs the manual's examples for the first steps, which need neither root nor the package. tests/package runs the
procedures for machines."""
import contextlib
import dataclasses
import re
import shutil

import pytest

from harness import nodes
from harness.example_shell import background_clusters, local_cluster, with_ports
from harness.examples import Section, Step, check_step, parse_session
from harness.waits import await_fact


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
    page = "docs/reference/library.md"
    (start,), steps = Section(page, "The Hamok library's methods as commands").steps(), []
    programs = {"room.py": "Emitter", "events.py": "Events of maps, queues and records"}
    for heading in programs.values():
        steps += Section(page, heading).steps()
    (shell.directory / "bin/python3").symlink_to("/usr/bin/python3")  # which has redis-py
    with local_cluster(shell, start) as ports:
        for name, heading in programs.items():
            (program,) = Section(page, heading).blocks("python")
            (shell.directory / name).write_text(with_ports(program, ports))
        for step in steps:
            shell.run(step, ports)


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


@pytest.mark.heavy
def test_single_node(shell):
    port = nodes.free_port([])
    for step in Section("docs/start/cluster.md", "Run a single node").steps():
        ends_daemon = re.search("^kill |SHUTDOWN", step.command)
        with shell.ending_daemon() if ends_daemon else contextlib.nullcontext():
            shell.run(step, {6379: port})


@pytest.mark.heavy
def test_lost_volume(shell):
    """The logged command works. tests/package runs the one of `hamok`."""
    (logged,) = Section("docs/operate/membership.md", "Replace a lost volume").blocks("text")
    with nodes.Cluster(shell.server, 3) as cluster:
        first, _, lost = sorted(cluster, key=lambda node: node.address)
        address = "%s:%d" % lost.address
        lost.kill()
        shutil.rmtree(lost.directory)
        lost.start()
        line = " ".join(logged.split()).replace("c.example:6379", address)
        await_fact(lambda: line in lost.log(), "the node logs the command")
        command = line.rpartition("run on a member: ")[2]
        shell.run(Step(None, f"redis-cli -p {first.address[1]} {command}", "(integer) 4"), {})
        nodes.await_ok(lost, "SET key value")


@pytest.mark.heavy
def test_search(shell):
    with nodes.Cluster(shell.server, 1) as (node,):
        for step in (*Section("docs/reference/search.md", "Search and aggregation").steps(),
                     *Section("docs/reference/search.md", "Aggregation").steps()):
            command = step.command.replace("redis-cli", f"redis-cli -p {node.address[1]}")
            check_step(dataclasses.replace(step, command=command), shell.execute)
