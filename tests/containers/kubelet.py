"""Takes the place of the scheduler, the kubelet and cluster DNS for the namespace "default".

It runs pods of one container under Podman, with their volumes, user, probes, preStop hook and grace period. It does
not apply resource limits. There is no kube-proxy: a Service's name resolves to its ready pods."""
import base64
import http.client
import math
import os
import re
import threading
import time
import traceback

from containers.network import Host, Network
from containers.runtime import NO_PRIVILEGES, Container
from harness import scope

CORE = "/api/v1/namespaces/default"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
DOMAIN = "default.svc.cluster.local"
NODE = "test-node"
POLL_SECONDS = 0.3
# For bash: "kubectl exec" needs a kubelet's API, so it uses the container id that each pod leaves in this directory.
KUBECTL_FUNCTION = """kubectl() {{
    [ "$1" = exec ] || {{ command kubectl "$@"; return; }}
    shift
    local options=()
    [ "$1" != -i ] || {{ options+=(--interactive); shift; }}
    podman exec "${{options[@]}}" "$(cat "{}/$1")" "${{@:3}}"
}}"""


class Probe:
    """An HTTP probe. `verdict` is True after a success, and False after enough failures in a row.

    Until its first success, it also runs between its periods. Such a run counts only if it succeeds."""

    def __init__(self, spec, ports, address):
        self.spec, self.address = spec, address
        self.port = ports[spec["httpGet"]["port"]]
        self.verdict = None
        self.has_ever_passed = False
        self.failures = 0
        self.due = 0

    def run_if_due(self):
        is_due = time.monotonic() >= self.due
        if self.has_ever_passed and not is_due:
            return
        if is_due:
            self.due = time.monotonic() + self.spec["periodSeconds"]
        connection = http.client.HTTPConnection(self.address, self.port, timeout=self.spec["timeoutSeconds"])
        try:
            connection.request("GET", self.spec["httpGet"]["path"])
            has_passed = 200 <= connection.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            has_passed = False
        connection.close()
        self.has_ever_passed |= has_passed
        self.failures = 0 if has_passed else self.failures + is_due
        if has_passed or self.failures >= self.spec["failureThreshold"]:
            self.verdict = has_passed


class Pod(threading.Thread):
    def __init__(self, kubelet, manifest):
        super().__init__(daemon=True)
        self.kubelet, self.api = kubelet, kubelet.api
        self.name, self.uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
        self.spec = manifest["spec"]
        (self.container_spec,) = self.spec["containers"]
        self.directory = kubelet.work / "pods" / self.uid
        self.directory.mkdir(parents=True)
        aliases = [f"{self.name}.{self.spec['subdomain']}.{DOMAIN}"] if "subdomain" in self.spec else []
        self.host = Host(kubelet.network, self.name, aliases)
        self.deleted = threading.Event()
        self.container = None
        self.is_ready = False

    def claimed_volume(self, name):
        """A new claim is a new file system, which the kubelet opens to fsGroup. Its first pod binds it."""
        path = self.kubelet.volume(name)
        if not path.exists():
            (path / "lost+found").mkdir(0o700, parents=True)
            os.chown(path, 0, self.spec["securityContext"]["fsGroup"])
            path.chmod(0o2775)
            self.api.patch(f"{CORE}/persistentvolumeclaims/{name}/status", {"status": {"phase": "Bound"}})
        return path

    def projected_volume(self, name, projection):
        path = self.directory / name
        (path / "..data").mkdir(parents=True)
        for source in projection["sources"]:
            ((kind, reference),) = source.items()
            data = self.api.get(f"{CORE}/{kind.lower()}s/{reference['name']}")["data"]
            for item in reference["items"]:
                text = data[item["key"]]
                file = path / "..data" / item["path"]
                file.write_bytes(base64.b64decode(text) if kind == "secret" else text.encode())
                os.chown(file, 0, self.spec["securityContext"]["fsGroup"])
                file.chmod(item.get("mode", projection["defaultMode"]))
                (path / item["path"]).symlink_to(f"..data/{item['path']}")
        return path

    def container_options(self):
        sources = {volume["name"]: self.projected_volume(volume["name"], volume["projected"]) if "projected" in volume
                   else self.claimed_volume(volume["persistentVolumeClaim"]["claimName"])
                   for volume in self.spec["volumes"]}
        options = {"volumes": {}, "files": {}}
        for mount in self.container_spec["volumeMounts"]:
            options["files" if mount.get("readOnly") else "volumes"][mount["mountPath"]] = sources[mount["name"]]
        environment = {"KUBERNETES_SERVICE_HOST": "198.19.0.1"}

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda match: environment[match[1]], text)
        for variable in self.container_spec.get("env", []):
            assert "value" in variable or variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.name"
            environment[variable["name"]] = expand(variable.get("value", self.name))
        arguments = list(map(expand, self.container_spec["args"]))
        security = self.spec["securityContext"]
        server = self.kubelet.servers.get(self.container_spec["image"])
        if server:
            options["files"]["/usr/local/bin/hamok-server"] = server
        return dict(options, arguments=arguments, entrypoint=self.container_spec.get("command"),
                    environment=environment, user=(security["runAsUser"], security["runAsGroup"]),
                    options=NO_PRIVILEGES)

    def report(self, phase, is_ready=False, exit_status=None):
        self.is_ready = is_ready
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        conditions = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]
        containers = [] if exit_status is None else [{
            "name": self.container_spec["name"], "image": self.container_spec["image"], "imageID": "", "ready": False,
            "restartCount": 0, "state": {"terminated": {"exitCode": exit_status}}}]
        self.api.patch(f"{CORE}/pods/{self.name}/status", {"status": {
            "phase": phase, "podIP": self.host.address, "podIPs": [{"ip": self.host.address}],
            "conditions": conditions, "containerStatuses": containers}})

    def supervise(self):
        """Returns when the container has ended or the pod is deleted."""
        ports = {port["name"]: port["containerPort"] for port in self.container_spec.get("ports", [])}
        startup, liveness, readiness = (
            Probe(self.container_spec[name], ports, self.host.address) if name in self.container_spec else None
            for name in ("startupProbe", "livenessProbe", "readinessProbe"))
        self.report("Running")
        while self.container.is_running() and not self.deleted.wait(0.1):
            is_starting = startup is not None and not startup.verdict
            for probe in filter(None, [startup] if is_starting else [liveness, readiness]):
                probe.run_if_due()
                if probe is not readiness and probe.verdict is False:
                    self.kubelet.problems.append(f"{self.name} fails {probe.spec}")
                    self.container.kill()
            is_ready = readiness is None or bool(readiness.verdict)
            if is_ready != self.is_ready:
                self.report("Running", is_ready)

    def terminate(self):
        deadline = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        hook = self.container_spec.get("lifecycle", {}).get("preStop")
        if hook and self.container.execute(*hook["exec"]["command"]).returncode != 0:
            self.kubelet.problems.append(f"the preStop hook of {self.name} fails")
        status = self.container.stop(max(0, math.ceil(deadline - time.monotonic())))
        if status != 0 and self.spec["restartPolicy"] != "Never":
            self.kubelet.problems.append(f"{self.name} stops with status {status}")

    def live(self):
        options = self.container_options()
        while not self.deleted.is_set():
            self.container = Container(self.kubelet.image, self.host, **options)
            (self.kubelet.container_ids / self.name).write_text(self.container.id)
            self.supervise()
            if self.container.is_running():
                self.terminate()
            elif self.spec["restartPolicy"] == "Never":
                status = self.container.wait()
                self.report("Failed" if status else "Succeeded", exit_status=status)
                self.deleted.wait()
            else:
                self.kubelet.problems.append(f"{self.name} exits with status {self.container.wait()}")
                self.report("Running")
                self.deleted.wait(10)
        self.is_ready = False
        self.host.remove()
        self.api.request("DELETE", f"{CORE}/pods/{self.name}",
                         {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def run(self):
        try:
            self.live()
        except Exception:
            self.kubelet.problems.append(traceback.format_exc())


class Kubelet(threading.Thread):
    """`pods` has the latest pod of each name. `problems` lists crashes, failed probes and unclean stops. All pods run
    the same image, but `servers` maps the name of an image to a program that replaces its server."""

    def __init__(self, api, image, work):
        super().__init__(daemon=True)
        self.api, self.image, self.work = api, image, work
        self.network = Network(work, f"search {DOMAIN} svc.cluster.local cluster.local\noptions ndots:5\n")
        self.container_ids = work / "container-ids"
        self.container_ids.mkdir()
        self.kubectl_function = KUBECTL_FUNCTION.format(self.container_ids)
        self.pods = {}
        self.problems = []
        self.servers = {}
        self.publishes_names = True
        api.call("POST", "/api/v1/nodes", {"metadata": {"name": NODE}})
        self.stopping = threading.Event()
        self.start()
        scope.on_exit(self.stop)

    def stop(self):
        self.stopping.set()
        self.join()

    def volume(self, claim):
        return self.work / "volumes" / self.api.get(f"{CORE}/persistentvolumeclaims/{claim}")["metadata"]["uid"]

    def sync_pods(self):
        manifests = self.api.get(f"{CORE}/pods")["items"]
        listed = {manifest["metadata"]["uid"] for manifest in manifests}
        for pod in list(self.pods.values()):
            if pod.uid not in listed:  # A deletion that races with the binding takes effect at once.
                pod.deleted.set()
        for manifest in manifests:
            metadata = manifest["metadata"]
            pod = self.pods.get(metadata["name"])
            if pod is not None and pod.uid == metadata["uid"]:
                if "deletionTimestamp" in metadata:
                    pod.deleted.set()
            elif "deletionTimestamp" not in metadata and self.has_claims(manifest) and self.bind(metadata):
                self.pods[metadata["name"]] = pod = Pod(self, manifest)
                pod.start()

    def bind(self, metadata):
        """Fails if the pod has been deleted meanwhile, which takes effect at once while it has no node."""
        binding = {"metadata": {"name": metadata["name"], "uid": metadata["uid"]}, "target": {"name": NODE}}
        return self.api.request("POST", f"{CORE}/pods/{metadata['name']}/binding", binding)[0] < 300

    def has_claims(self, manifest):
        """The scheduler holds a pod back while one of its claims is missing or being deleted."""
        claims = {claim["metadata"]["name"] for claim in self.api.get(f"{CORE}/persistentvolumeclaims")["items"]
                  if "deletionTimestamp" not in claim["metadata"]}
        return all(volume["persistentVolumeClaim"]["claimName"] in claims
                   for volume in manifest["spec"]["volumes"] if "persistentVolumeClaim" in volume)

    def sync_names(self):
        records = {}
        for each in self.api.get(SLICES)["items"] if self.publishes_names else []:
            service = f"{each['metadata']['labels']['kubernetes.io/service-name']}.{DOMAIN}"
            for endpoint in each["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    records.setdefault(service, []).extend(endpoint["addresses"])
                    if "hostname" in endpoint:
                        records[f"{endpoint['hostname']}.{service}"] = endpoint["addresses"]
        self.network.records = records

    def run(self):
        while not self.stopping.wait(POLL_SECONDS):
            self.sync_pods()
            self.sync_names()
