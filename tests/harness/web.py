"""Nodes with an HTTP port, and requests to it."""
import collections
import http.client
import json
import re

from harness import nodes
from harness.admin import Admin
from harness.checks import check
from harness.waits import PATIENCE_SECONDS, poll

Response = collections.namedtuple("Response", "status headers text")
NO_RESPONSE = Response(0, {}, "")
EXIT_STATUSES = {"note": 0, "healthy": 0, "following": 0, "degraded": 1, "at-risk": 1, "no-writes": 2, "some-keys": 2,
                 "stopped": 2}


def add_port(node):
    """For the next start."""
    node.http_port = nodes.free_port([])
    node.command += ["--http-port", str(node.http_port)]


def cluster(program, count, arguments=(), witnesses=0):
    """A nodes.Cluster whose nodes have an `http_port`."""
    result = nodes.Cluster(program, count, ["--bind", "127.0.0.1", *arguments], witnesses)
    for node in result.nodes:
        add_port(node)
    return result


def get(node, path, method="GET", host="127.0.0.1"):
    """NO_RESPONSE if the connection fails."""
    connection = http.client.HTTPConnection(host, node.http_port, timeout=PATIENCE_SECONDS)
    try:
        connection.request(method, path)
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read().decode())
    except ConnectionError:
        return NO_RESPONSE
    finally:
        connection.close()


def status(node):
    """Empty if the node does not provide it yet."""
    response = get(node, "/status.json")
    return json.loads(response.text) if response.status == 200 else {}


def summary(node):
    return status(node).get("health", {}).get("summary", "")


def findings(node):
    return status(node).get("health", {}).get("findings", [])


def codes(node):
    return [finding["code"] for finding in findings(node)]


def await_finding(node, code, severity=None, text="", by_status=True, password=""):
    """Returns the finding once status.json, the gauge and `hamok status` all have it with the same severity. The
    program is `node.admin` if there is one. Turn `by_status` off if the other nodes know better than this one."""
    admin = getattr(node, "admin", None) or Admin.of([node], **({"REDISCLI_AUTH": password} if password else {}))
    seen = {}

    def is_in_status(finding):
        done = admin.run("status", "--json")
        seen["status"] = json.loads(done.stdout)["findings"] if done.stdout else [{"error": done.stderr}]
        worst = max(EXIT_STATUSES[each["severity"]] for each in seen["page"])
        return done.returncode >= worst and any(
            (each.get("code"), each.get("severity")) == (code, finding["severity"]) for each in seen["status"])

    def find():
        seen["page"] = findings(node)
        for finding in seen["page"]:
            if finding["code"] == code and severity in (None, finding["severity"]) and text in finding["text"]:
                seen["gauge"] = metrics(node).get(
                    f'hamok_health_findings{{code="{code}",severity="{finding["severity"]}"}}')
                return seen["gauge"] and (not by_status or is_in_status(finding)) and finding
        return None

    found = poll(find)
    check(found, f"all show the finding {code} {severity or ''} {text}: {seen}")
    return found


def name(node):
    """How the verdict names a node that shares its host with others."""
    return f"127.0.0.1:{node.address[1]}"


def metrics(node):
    """{'name{labels}': value}"""
    response = get(node, "/metrics")
    samples = re.findall(r"^([^#].*) (\S+)$", response.text, re.M) if response.status == 200 else []
    return {name: float(value) for name, value in samples}
