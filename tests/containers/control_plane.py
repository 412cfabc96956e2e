"""A Kubernetes control plane on loopback. Call this only after isolation.enter()."""
import http.client
import json
import os
import secrets
import ssl
import subprocess
import time

from containers.runtime import ROOT
from harness.process import Process
from versions import old_releases

PROGRAMS = ["etcd", "helm", "kube-apiserver", "kubectl"]
CHART = ROOT / "scripts/helm/hamok"
PORT = 6443
START_SECONDS = 180
CONTROLLERS = "statefulset,endpointslice,job,disruption,garbagecollector,pvc-protection"


def old_chart(work):
    """Unpacks the chart of the last release, and returns its path."""
    sources = work / old_releases.NEWEST
    if not sources.exists():
        old_releases.unpack_sources(sources)
    return sources / CHART.relative_to(ROOT)


class ControlPlane:
    """Sets the environment so that kubectl and helm use this server."""

    def __init__(self, work):
        self.directory = work / "control-plane"
        self.token = secrets.token_hex(16)
        subprocess.run([ROOT / "scripts/certificates", self.directory, "server"], check=True)
        authority, certificate, key = (self.directory / name for name in ("ca.crt", "server.crt", "server.key"))
        self.context = ssl.create_default_context(cafile=authority)
        (self.directory / "tokens").write_text(f"{self.token},test,test,system:masters\n")
        self.kubeconfig = self.directory / "kubeconfig"
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://127.0.0.1:{PORT}",
                                                      "certificate-authority": str(authority)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        os.environ.update(KUBECONFIG=str(self.kubeconfig), HOME=str(self.directory))
        self.processes = []
        self.start("etcd", f"--data-dir={self.directory}/etcd")
        self.start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
                   "--advertise-address=198.18.0.1", "--endpoint-reconciler-type=none", f"--secure-port={PORT}",
                   f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}", "--authorization-mode=RBAC",
                   f"--token-auth-file={self.directory}/tokens", "--service-cluster-ip-range=198.19.0.0/24",
                   "--service-account-issuer=test", f"--service-account-key-file={certificate}",
                   f"--service-account-signing-key-file={key}", "--disable-admission-plugins=ServiceAccount")
        self.await_start()
        self.patch("/api/v1/namespaces/default", {"metadata": {"labels": {
            f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}}})

    def start(self, program, *arguments):
        server = Process([program, *arguments], self.directory / f"{program}.log")
        server.start()
        self.processes.append(server.process)

    def await_start(self):
        deadline = time.monotonic() + START_SECONDS
        while time.monotonic() < deadline and all(process.poll() is None for process in self.processes):
            try:
                if self.request("GET", "/readyz")[0] == self.request("GET", "/api/v1/namespaces/default")[0] == 200:
                    return
            except OSError:
                pass
            time.sleep(0.3)
        raise TimeoutError((self.directory / "kube-apiserver.log").read_text()[-4000:])

    def start_controllers(self):
        self.start("kube-controller-manager", f"--kubeconfig={self.kubeconfig}", f"--controllers={CONTROLLERS}",
                   "--leader-elect=false", "--secure-port=0")

    def start_scheduler(self):
        self.start("kube-scheduler", f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0")

    def request(self, method, path, body=None, content_type="application/json"):
        """Returns the status and the body."""
        connection = http.client.HTTPSConnection("127.0.0.1", PORT, context=self.context, timeout=60)
        try:
            connection.request(method, path, None if body is None else json.dumps(body),
                               {"Authorization": f"Bearer {self.token}", "Content-Type": content_type})
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def call(self, method, path, *arguments):
        status, body = self.request(method, path, *arguments)
        assert status < 300, f"{method} {path}: {body}"
        return json.loads(body)

    def get(self, path):
        return self.call("GET", path)

    def patch(self, path, body):
        return self.call("PATCH", path, body, "application/merge-patch+json")
