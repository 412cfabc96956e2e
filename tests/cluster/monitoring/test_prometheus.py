"""promtool accepts the metrics and the rules' tests. A real Prometheus scrapes two data nodes and a witness,
evaluates the dashboard's queries, and fires HamokNoLeader after two nodes are killed. Takes about 90 s, because the
rules are used unchanged.

HAMOK_PROMETHEUS and HAMOK_PROMTOOL name the two programs if they are not in PATH."""
import json
import pathlib
import subprocess
import time
import types
import urllib.parse

import pytest

from harness import build, nodes, scope, shards, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import Process
from harness.programs import find_or_skip
from harness.waits import await_fact

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, pytest.mark.http]

MONITORING = build.ROOT / "scripts/monitoring"
FIRING_SECONDS = 180


def prometheus(program, members):
    """Starts it, and returns a function that returns the results of a query, or None if it fails."""
    server = types.SimpleNamespace(http_port=nodes.free_port([]))
    targets = [f"127.0.0.1:{node.http_port}" for node in members]
    config = {"global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
              "rule_files": [str(MONITORING / "alerts.yml")],
              "scrape_configs": [{"job_name": "test", "static_configs": [{"targets": targets}]}]}

    def query(expression):
        response = web.get(server, "/api/v1/query?" + urllib.parse.urlencode({"query": expression}))
        return json.loads(response.text)["data"]["result"] if response.status == 200 else None

    directory = scope.directory()
    pathlib.Path(directory, "config.yml").write_text(json.dumps(config))
    Process([program, f"--config.file={directory}/config.yml", f"--storage.tsdb.path={directory}/data",
             f"--web.listen-address=127.0.0.1:{server.http_port}", "--log.level=error"], f"{directory}/log").start()
    return query


def run_promtool(program, *arguments, text=None):
    done = subprocess.run([program, *arguments], input=text, capture_output=True, text=True)
    check(done.returncode == 0, f"promtool {' '.join(arguments)}: {done.stdout}{done.stderr}")


def dashboard_queries_have_results(query, client):
    def has_results(expression):
        client.ask("INCR counter")
        return query(expression)

    for panel in json.loads((MONITORING / "dashboard.json").read_text())["panels"]:
        for target in panel.get("targets", []):
            expression = target["expr"].replace("$job", "test").replace("$instance", ".*")
            expression = expression.replace("$__rate_interval", "30s")
            await_fact(lambda expression=expression: has_results(expression), f"{panel['title']}: {expression}")


def no_leader_fires(query, members):
    def firing():
        return [alert["metric"]["instance"] for alert in query('ALERTS{alertname="HamokNoLeader",alertstate="firing"}')]

    expect(query('ALERTS{severity="critical",alertstate="firing",alertname!="HamokDiskFull"}'), [], "alerts at first")
    for node in members[1:]:
        node.kill()
    deadline = time.monotonic() + FIRING_SECONDS
    while not firing() and time.monotonic() < deadline:
        time.sleep(1)
    expect(firing(), [f"127.0.0.1:{members[0].http_port}"], "HamokNoLeader fires for the survivor")
    members[1].start()
    await_fact(lambda: not firing(), "the alert is resolved when a majority is back")


def test_rules():
    run_promtool(find_or_skip("promtool"), "test", "rules", str(MONITORING / "alerts-test.yml"))


@pytest.mark.starts_first
def test_prometheus():
    program, promtool = find_or_skip("prometheus"), find_or_skip("promtool")
    arguments = ["--maxmemory", "1gb", "--cluster-enabled", "yes", "--raft-secret", shards.SECRET]
    with (web.cluster(build.SERVER, 3, arguments, witnesses=1) as members,
          nodes.Cluster(build.SERVER, 1, arguments) as other_shard):
        query = prometheus(program, members)
        shards.meet(shards.Group(other_shard), shards.Group(members))
        await_fact(lambda: len(query("hamok_participates == 1") or []) == 3, "Prometheus sees three nodes")
        await_fact(lambda: len(query("hamok_ready == 1") or []) == 2, "two of them are ready for clients")
        dashboard_queries_have_results(query, Connection(members[0]))
        for node in members:
            run_promtool(promtool, "check", "metrics", text=web.get(node, "/metrics").text)
        await_fact(lambda: query(f'ALERTS{{instance="127.0.0.1:{members[2].http_port}",alertname!~"HamokDiskF.*"}}')
                   == [], "no alert is pending for a healthy witness")
        no_leader_fires(query, members)
