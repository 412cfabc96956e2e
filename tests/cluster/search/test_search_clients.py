"""Programs that rely on FT.SEARCH, unchanged and with their defaults, on three nodes while the leader is killed.

usage: tests/cluster/search/test_search_clients.py SERVER PACKAGES_DIRECTORY [--long] [--case NAME]
  --long  instead of node-redis and LangGraph: LangGraph's validation suite and the manual's guide, LangChain, redis-om
Ends with "N passed, N failed", or exits with 77 (skipped) if npm can't be reached."""
import json
import os
import pathlib
import re
import subprocess
import sys

import cases
from harness import nodes, packages
from harness.checks import check, expect
from harness.connection import Connection
from harness.examples import Section, check_step, run_in_terminal
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, wait_until

FRAMEWORKS = pathlib.Path(packages.CLIENTS, "frameworks")
ROUNDS = 3  # before the kill, after it, and after the restart


def url_of(node):
    return "redis://{}:{}".format(*node.address)


def start(command, **options):
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                            preexec_fn=die_with_parent, **options)


def restart(node):
    node.start()
    nodes.await_ok(node, "SET back yes")


def install_frameworks(directory, with_dev):
    directory += "-frameworks-long" if with_dev else "-frameworks"
    packages.install(directory, FRAMEWORKS, with_dev)
    return directory


def leader_and_follower(cluster):
    leader = nodes.leader(cluster)
    return leader, next(node for node in cluster if node is not leader)


def run_rounds(server, directory, name):
    """The program runs on a follower. The former leader then answers the same queries from the index that it builds."""
    with nodes.Cluster(server, 3) as cluster:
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


def node_redis(server, directory):
    packages.install(directory)
    run_rounds(server, directory, "search.mjs")


def framework(server, directory, name, with_dev):
    run_rounds(server, install_frameworks(directory, with_dev), name)


def validation_suite(server, directory):
    directory = install_frameworks(directory, with_dev=True)
    command = ["node", "node_modules/vitest/vitest.mjs", "run", "--globals", "--reporter=json",
               "--testTimeout=60000", "--hookTimeout=60000"]
    with nodes.Cluster(server, 3) as cluster:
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


def guide(server, directory):
    """docs/start/langgraph.md, on the test's own nodes and packages."""
    directory = install_frameworks(directory, with_dev=True)
    page = "docs/start/langgraph.md"
    (install,) = Section(page, "Set up").sessions()[-1]
    pinned = json.loads((FRAMEWORKS / "package.json").read_text())["dependencies"]
    check(set(install.command.split()[2:]) <= set(pinned), f"the test has the packages of: {install.command}")
    (program,) = Section(page, "Write the agent").blocks("js")
    pathlib.Path(directory, "agent.mjs").write_text(program)
    with nodes.Cluster(server, 3) as cluster:
        def execute(command):
            command = re.sub(r"\b700(\d)\b", lambda port: str(cluster[int(port[1]) - 1].address[1]), command)
            return run_in_terminal(["bash", "-ec", command], cwd=directory)

        for step in Section(page, "Resume after a node failure").steps():
            check_step(step, execute)


def main(server, directory, *options):
    short = [node_redis, cases.named("langgraph", framework, "langgraph.mjs", False)]
    long = [validation_suite, guide, cases.named("langchain", framework, "langchain.mjs", True),
            cases.named("redis_om", framework, "redis-om.mjs", True)]
    return cases.run(long if "--long" in options else short,
                     os.path.abspath(os.environ.get("HAMOK_SERVER") or server), os.path.abspath(directory))


if __name__ == "__main__":
    sys.exit(main(*cases.ARGUMENTS) if len(cases.ARGUMENTS) >= 2 else __doc__)
