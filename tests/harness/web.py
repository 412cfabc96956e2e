"""Nodes with an HTTP port, and requests to it."""
import collections
import http.client
import json
import re

from harness import nodes
from harness.checks import check
from harness.waits import PATIENCE_SECONDS, poll

Response = collections.namedtuple("Response", "status headers text")
NO_RESPONSE = Response(0, {}, "")


def cluster(program, count, arguments=(), witnesses=0):
    """A nodes.Cluster whose nodes have an `http_port`."""
    result = nodes.Cluster(program, count, ["--bind", "127.0.0.1", *arguments], witnesses)
    for node in result.nodes:
        node.http_port = nodes.free_port([])
        node.command += ["--http-port", str(node.http_port)]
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


def await_finding(node, code, severity=None, text=""):
    """Returns the finding once status.json and the gauge both have it."""
    def find():
        for finding in findings(node):
            if finding["code"] == code and severity in (None, finding["severity"]) and text in finding["text"]:
                gauge = f'hamok_health_findings{{code="{code}",severity="{finding["severity"]}"}}'
                return metrics(node).get(gauge, 0) >= 1 and finding
        return None
    found = poll(find)
    check(found, f"the finding {code} {severity or ''} {text} is among {found or findings(node)}")
    return found


def name(node):
    """How the verdict names a node that shares its host with others."""
    return f"127.0.0.1:{node.address[1]}"


def metrics(node):
    """{'name{labels}': value}"""
    response = get(node, "/metrics")
    samples = re.findall(r"^([^#].*) (\S+)$", response.text, re.M) if response.status == 200 else []
    return {name: float(value) for name, value in samples}
