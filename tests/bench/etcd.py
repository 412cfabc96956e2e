"""An etcd cluster in its default configuration, with the interface of servers.Cluster."""
import base64
import http.client
import json
import os
import tempfile

import servers
from harness.nodes import PEER_PORT_DISTANCE


class Node(servers.Node):
    def post(self, path, request):
        """Calls etcd's JSON gateway. The measured load uses gRPC instead."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            connection.request("POST", "/v3/" + path, json.dumps(request))
            response = connection.getresponse()
            body = response.read()
        finally:
            connection.close()
        if response.status != 200:
            raise servers.ReplyError(f"etcd: {body[:200]!r}")
        return json.loads(body)

    def status(self):
        return self.post("maintenance/status", {})

    def revision(self):
        """Increases by one with each write."""
        return int(self.status()["header"]["revision"])

    def key_count(self):
        first, end = (base64.b64encode(key).decode() for key in (b"key:", b"key;"))
        return int(self.post("kv/range", {"key": first, "range_end": end, "count_only": True}).get("count", 0))

    def is_leader(self):
        status = self.status()
        return status.get("leader") == status["header"]["member_id"]

    def answers(self):
        try:
            return self.key_count() == 0
        except (OSError, servers.ReplyError):
            return False

    def stop(self):
        """A graceful stop would wait for a leadership transfer."""
        self.kill()


class Cluster(servers.Cluster):
    def await_ready(self, timeout_s=30):
        for node in self.nodes:
            self.await_true(node.answers, timeout_s, f"the node on port {node.port} does not answer")

    def await_equal(self, timeout_s=60):
        self.await_true(lambda: len({node.revision() for node in self.nodes}) == 1, timeout_s,
                        "the nodes do not reach the same revision")


def start(program, ports, peer_host):
    """The nodes listen on 127.0.0.1 and reach each other at `peer_host`."""
    def peer_url(host, port):
        return f"http://{host}:{port + PEER_PORT_DISTANCE}"

    directory = tempfile.mkdtemp(prefix="bench-etcd-", dir=servers.DISK)
    members = []
    for port in ports:
        data, client_url = os.path.join(directory, str(port)), f"http://127.0.0.1:{port}"
        members.append(Node([program, "--name", str(port), "--data-dir", data,
                             "--listen-client-urls", client_url, "--advertise-client-urls", client_url,
                             "--listen-peer-urls", peer_url("127.0.0.1", port),
                             "--initial-advertise-peer-urls", peer_url(peer_host, port),
                             "--initial-cluster", ",".join(f"{one}={peer_url(peer_host, one)}" for one in ports),
                             "--logger", "zap", "--log-level", "error"], port, data))
    return Cluster("etcd", members, directory)
