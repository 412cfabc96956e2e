"""Programs that rely on FT.SEARCH, unchanged and with their defaults, on three nodes while the leader is killed."""
import contextlib
import json
import os
import pathlib
import re
import subprocess

import pytest

from harness import build, nodes, packages
from harness.checks import check, expect
from harness.connection import Connection
from harness.examples import Section, check_step, run_in_terminal
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, wait_until

pytestmark = [pytest.mark.libraries, pytest.mark.full, pytest.mark.no_sanitizers]

FRAMEWORKS = pathlib.Path(packages.CLIENTS, "frameworks")
ROUNDS = 3  # before the kill, after it, and after the restart


def url_of(node):
    return "redis://{}:{}".format(*node.address)


@contextlib.contextmanager
def start(command, **options):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          preexec_fn=die_with_parent, **options) as process:
        try:
            yield process
        except BaseException:
            process.kill()
            raise


def restart(node):
    node.start()
    nodes.await_ok(node, "SET back yes")


def install_frameworks(with_dev):
    directory = build.NPM + ("-frameworks-long" if with_dev else "-frameworks")
    packages.install(directory, FRAMEWORKS, with_dev)
    return directory


def leader_and_follower(cluster):
    leader = nodes.leader(cluster)
    return leader, next(node for node in cluster if node is not leader)


def run_rounds(directory, name):
    """The program runs on a follower. The former leader then answers the same queries from the index that it builds."""
    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader, follower = leader_and_follower(cluster)
        command = ["node", os.path.join(directory, name)]
        with start([*command, url_of(follower)]) as process:
            rounds = []
            for action in (leader.kill, lambda: restart(leader), process.stdin.close):
                rounds += [process.stdout.readline() for _ in range(ROUNDS)]
                action()
            rounds += process.stdout.readlines()
        assert process.returncode == 0, f"{name} has failed after {rounds}"
        expect(rounds[-1], f"ok {len(rounds)}\n", "every round")
        verified = subprocess.run([*command, url_of(leader), str(len(rounds))], timeout=PATIENCE_SECONDS)
        expect(verified.returncode, 0, "on the restarted node")
        check(nodes.equal_states(cluster), "equal states")


def test_node_redis():
    packages.install(build.NPM)
    run_rounds(build.NPM, "search.mjs")


@pytest.mark.long
@pytest.mark.parametrize("name, with_dev", [
    pytest.param("langgraph.mjs", False, id="langgraph"),
    pytest.param("langchain.mjs", True, id="langchain", marks=pytest.mark.long),
    pytest.param("redis-om.mjs", True, id="redis_om", marks=pytest.mark.long)])
def test_framework(name, with_dev):
    run_rounds(install_frameworks(with_dev), name)


@pytest.mark.long
def test_validation_suite():
    directory = install_frameworks(with_dev=True)
    command = ["node", "node_modules/vitest/vitest.mjs", "run", "--globals", "--reporter=json",
               "--testTimeout=60000", "--hookTimeout=60000"]
    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader, follower = leader_and_follower(cluster)
        with start(command, cwd=directory, env={**os.environ, "URL": url_of(follower)}) as process, \
                Connection(follower) as client:
            wait_until(lambda: "cmdstat_ft.search" in client.ask("INFO commandstats"), "the first query")
            leader.kill()
            check(process.poll() is None, "the leader is killed during the suite")
            restart(leader)
            (results,) = json.loads(process.communicate()[0])["testResults"]
        check(results["assertionResults"], f"the suite has run: {results['message']}")
        for result in results["assertionResults"]:
            check(result["status"] == "passed", f"{result['fullName']}: {result['failureMessages']}")
        check(nodes.equal_states(cluster), "equal states")


@pytest.mark.long
def test_guide():
    """The LangGraph recipe of docs/start/recipes.md, on the test's own nodes and packages."""
    directory = install_frameworks(with_dev=True)
    section = Section("docs/start/recipes.md", "LangGraph checkpoints")
    (install,), steps = section.sessions()
    pinned = json.loads((FRAMEWORKS / "package.json").read_text())["dependencies"]
    check(set(install.command.split()[2:]) <= set(pinned), f"the test has the packages of: {install.command}")
    (program,) = section.blocks("js")
    pathlib.Path(directory, "agent.mjs").write_text(program)
    with nodes.Cluster(build.SERVER, 3) as cluster:
        def execute(command):
            command = re.sub(r"\b700(\d)\b", lambda port: str(cluster[int(port[1]) - 1].address[1]), command)
            return run_in_terminal(["bash", "-ec", command], cwd=directory)

        for step in steps:
            check_step(step, execute)
