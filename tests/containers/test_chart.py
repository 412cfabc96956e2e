"""Checks the Helm chart with helm lint and a real kube-apiserver, with each of its options."""
import copy
import itertools
import json
import re
import subprocess

import pytest

from containers import runtime
from containers.control_plane import CHART, PROGRAMS, ControlPlane, old_chart
from containers.kubelet import CORE
from harness import isolation
from harness.checks import check, expect
from harness.waits import await_fact

pytestmark = runtime.MARKS

IMAGE = {"image": {"repository": "localhost/hamok"}}
EVERYTHING = {
    "replicas": 5, "maxmemory": 1000000000, "config": "loglevel verbose\nlua-memory 64mb\n",
    "fullnameOverride": "x" * 43,
    "image": {"repository": "localhost/hamok", "digest": "sha256:" + "0" * 64, "pullSecrets": [{"name": "pull"}]},
    "auth": {"existingSecret": "mine"}, "persistence": {"size": "1Ti", "storageClass": "fast"},
    "service": {"type": "LoadBalancer", "annotations": {"a": "1"}}, "tls": {"enabled": True, "existingSecret": "tls"},
    "sentinel": {"enabled": True}, "podAntiAffinity": "preferred", "networkPolicy": {"enabled": True, "clients": []},
    "monitoring": {"serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
                   "prometheusRule": {"enabled": True}},
    "backup": {"enabled": True, "shell": True, "storageClass": "slow"}, "priorityClassName": "system-cluster-critical",
    "podAnnotations": {"a": "true"}, "podLabels": {"b": "2", "app.kubernetes.io/name": "other"},
    "nodeSelector": {"disk": "ssd"}, "tolerations": [{"operator": "Exists"}],
    "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
                                   "labelSelector": {}}]}
SHARDED = {**EVERYTHING, "shards": 3, "sentinel": {"enabled": False}}
WITNESS = {"witness": {"enabled": True}, "sentinel": {"enabled": True}, "networkPolicy": {"enabled": True},
           "backup": {"enabled": True}}
SHARDED_WITNESSES = {**SHARDED, "fullnameOverride": "x" * 40, "witness": {
    "enabled": True, "persistence": {"size": "2Ti"}, "nodeSelector": {"size": "small"}}}
STANDALONE = {**SHARDED_WITNESSES, "standalone": {"enabled": True}}
MAIN_PORT = {"shards": 2, "standalone": {"enabled": True, "mainPort": True}, "sentinel": {"enabled": True},
             "networkPolicy": {"enabled": True}}
BASIC = ["ConfigMap", "Service", "Service", "StatefulSet"]
# Values, and the kinds of objects that they add to BASIC.
ACCEPTED = [
    ({}, ["PodDisruptionBudget", "Secret"]),
    ({"replicas": 1, "auth": {"enabled": False}, "shutdownDelaySeconds": 0, "affinity": {"nodeAffinity": {}},
      "backup": {"enabled": True, "existingClaim": "mine"}}, ["CronJob", "Secret"]),
    ({"maintenance": True, "podDisruptionBudget": {"enabled": False}, "networkPolicy": {"enabled": True},
      "podSecurityContext": {"runAsUser": None, "runAsGroup": None, "fsGroup": None}}, ["NetworkPolicy", "Secret"]),
    (EVERYTHING, ["CronJob", "NetworkPolicy", "PersistentVolumeClaim", "Pod", "PodDisruptionBudget", "PrometheusRule",
                  "ServiceMonitor"]),
    (SHARDED, ["CronJob", "NetworkPolicy", "PersistentVolumeClaim", "Pod", "PrometheusRule", "ServiceMonitor",
               "Job", *["PodDisruptionBudget"] * 3, *["ConfigMap", "Service", "StatefulSet"] * 2]),
    (WITNESS, ["CronJob", "NetworkPolicy", "PersistentVolumeClaim", "PodDisruptionBudget", "Secret", "Service",
               "StatefulSet"]),
    (SHARDED_WITNESSES, ["CronJob", "NetworkPolicy", "PersistentVolumeClaim", "Pod", "PrometheusRule", "ServiceMonitor",
                         "Job", *["PodDisruptionBudget"] * 3, *["ConfigMap", "Service"] * 2, *["StatefulSet"] * 5]),
    (STANDALONE, ["CronJob", "NetworkPolicy", "PersistentVolumeClaim", "Pod", "PrometheusRule", "ServiceMonitor", "Job",
                  "Service", *["PodDisruptionBudget"] * 3, *["ConfigMap", "Service"] * 2, *["StatefulSet"] * 5]),
    (MAIN_PORT, ["ConfigMap", "Job", "NetworkPolicy", "Secret", "StatefulSet",
                 *["PodDisruptionBudget", "Service"] * 2]),
    ({"shards": 2, "maintenanceShards": [1]}, ["ConfigMap", "Secret", "Service", "StatefulSet",
                                               *["PodDisruptionBudget"] * 2]),
]
# Values, and a part of the error.
REJECTED = [
    ({"replicas": 2}, "replicas"),
    ({"shards": 0}, "shards"),
    ({"shards": 65}, "shards"),
    ({"shards": 2, "sentinel": {"enabled": True}}, "cannot be combined with several shards"),
    ({"standalone": {"mainPort": True}}, "requires standalone.enabled"),
    ({"replicas": 1, "witness": {"enabled": True}}, "needs 3 or 5 replicas"),
    ({"shards": 2, "fullnameOverride": "x" * 43, "witness": {"enabled": True}}, "more than 52 characters"),
    ({"replicaCount": 3}, "replicaCount"),
    ({"image": {"repository": ""}}, "image.repository is required"),
    ({"tls": {"enabled": True}}, "requires tls.existingSecret"),
    ({"auth": {"password": "a", "existingSecret": "b"}}, "both set"),
    ({"maxmemory": "1Gi"}, "maxmemory"),
    ({"maintenanceShards": ["hamok-s1"]}, "maintenanceShards"),
    ({"backup": {"keep": 0}}, "keep"),
    ({"fullnameOverride": "x" * 44}, "more than 43 characters"),
]
SETS = "/apis/apps/v1/namespaces/default/statefulsets"
RESTART = {"config": "loglevel verbose"}
# A release's name and values. For each case: the pods that are down, the changed values, and whether they are refused.
QUORUMS = [
    ("three", {}, [
        ("", RESTART, False), ("0", RESTART, True), ("1", RESTART, True), ("2", RESTART, False),
        ("0 1 2", RESTART, False), ("0", {}, False), ("0", {"backup": {"enabled": True}}, False),
        ("0", {"nodeSelector": {"disk": "ssd"}}, True), ("0", {"maintenance": True}, False),
        ("0", {"replicas": 5}, False), ("0", {**RESTART, "allowQuorumLoss": True}, False),
        ("0", {**RESTART, "allowQuorumLoss": 2}, False), ("0", {**RESTART, "allowQuorumLoss": 1}, True)]),
    ("one", {"replicas": 1}, [("", RESTART, False), ("0", RESTART, False)]),
    ("five", {"replicas": 5}, [("0", RESTART, False), ("0 3", RESTART, True), ("0 4", RESTART, False)]),
    ("witnessed", {"witness": {"enabled": True}}, [
        ("", RESTART, False), ("0", RESTART, True), ("1", RESTART, False), ("witness-0", RESTART, True),
        ("witness-0", {"witness": {"enabled": True, "nodeSelector": {"size": "small"}}}, False)]),
    ("sharded", {"shards": 2}, [
        ("s1-0", RESTART, True), ("s1-0", {**RESTART, "maintenanceShards": [1]}, False),
        ("0", {"maintenanceShards": [1]}, False), ("0", {"shards": 3}, False)]),
]


def run(*command, text=None):
    return subprocess.run(command, input=text, capture_output=True, text=True, check=False)


def helm(*arguments, values):
    return run("helm", *arguments, "--values", "-", text=json.dumps({**IMAGE, **values}))


def define_operator_kinds(api):
    """Without the Prometheus Operator's schemas, the server checks only the metadata of these kinds."""
    for kind in ("PrometheusRule", "ServiceMonitor"):
        plural = kind.lower() + "s"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
            "metadata": {"name": f"{plural}.monitoring.coreos.com"},
            "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}})
        await_fact(lambda plural=plural: run("kubectl", "get", plural).returncode == 0, f"{kind} is defined")


@pytest.fixture(scope="module")
def work():
    runtime.require(*PROGRAMS)
    return isolation.enter()


@pytest.fixture(scope="module", autouse=True)
def api(work):
    control_plane = ControlPlane(work)
    define_operator_kinds(control_plane)
    return control_plane


@pytest.fixture(scope="module")
def archive(work):
    packaged = run("helm", "package", CHART, "--destination", work)
    check(packaged.returncode == 0, f"helm package: {packaged.stderr}")
    (path,) = work.glob("hamok-*.tgz")
    return path


def validate(manifests):
    return run("kubectl", "create", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--output=json",
               "--filename=-", text=manifests)


def objects_in(text):
    decoder = json.JSONDecoder()
    while text := text.lstrip():
        each, end = decoder.raw_decode(text)
        text = text[end:]
        yield each


def check_everything(objects):
    by_kind = {each["kind"]: each for each in objects}
    check("\nmaxmemory 1000000000\n" in by_kind["ConfigMap"]["data"]["hamok.conf"], "a number is not printed as 1e+09")
    rules = by_kind["NetworkPolicy"]["spec"]["ingress"]
    check(all(rule.get("from") for rule in rules), "no rule of the NetworkPolicy admits every source")
    monitor = by_kind["ServiceMonitor"]["spec"]
    (service,) = (each for each in objects if each["kind"] == "Service"
                  and monitor["selector"]["matchLabels"].items() <= each["metadata"]["labels"].items())
    check(monitor["endpoints"][0]["port"] in [port["name"] for port in service["spec"]["ports"]], "the scraped port")
    alerts = [rule["alert"] for group in by_kind["PrometheusRule"]["spec"]["groups"] for rule in group["rules"]]
    shipped = (runtime.ROOT / "scripts/monitoring/alerts.yml").read_text().count("- alert:")
    check(len(alerts) == shipped > 0, "the PrometheusRule has every shipped alert")
    backup_labels = by_kind["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["metadata"]["labels"]
    check(not service["spec"]["selector"].items() <= backup_labels.items(), "no Service selects a backup pod")


def selects(selector, labels):
    return (selector["matchLabels"].items() <= labels.items()
            and all(labels.get(each["key"]) in each["values"] for each in selector.get("matchExpressions", [])))


def specs_of(objects, kind):
    return {each["metadata"]["name"]: each["spec"] for each in objects if each["kind"] == kind}


def check_selectors(objects):
    def specs(kind):
        return specs_of(objects, kind)

    def selected(selector):
        return sorted(name for name, labels in pods.items() if selects(selector, labels))

    def shard_of(name):
        return [each for each in names if each.removesuffix("-witness") == name.removesuffix("-witness")]

    pods = {name: spec["template"]["metadata"]["labels"] for name, spec in specs("StatefulSet").items()}
    names = sorted(pods)
    (backup,) = (spec["jobTemplate"]["spec"]["template"] for spec in specs("CronJob").values())
    pods["backup"] = backup["metadata"]["labels"]
    pods.update({"reshard": spec["template"]["metadata"]["labels"] for spec in specs("Job").values()})
    for name, spec in specs("StatefulSet").items():
        expect(selected(spec["selector"]), [name], f"the pods of the StatefulSet {name}")
        ((term,),) = spec["template"]["spec"]["affinity"]["podAntiAffinity"].values()
        expect(selected(term.get("podAffinityTerm", term)["labelSelector"]), shard_of(name), f"what {name} avoids")
    for name, spec in specs("PodDisruptionBudget").items():
        expect(selected(spec["selector"]), shard_of(name), f"the pods of the PodDisruptionBudget {name}")
    for name, spec in specs("Service").items():
        wanted = names if name.endswith(("-headless", "-sentinel")) else [name]
        expect(selected({"matchLabels": spec["selector"]}), wanted, f"the pods of the Service {name}")
    (policy,) = specs("NetworkPolicy").values()
    (peers,) = (rule for rule in policy["ingress"] if 16379 in [port["port"] for port in rule["ports"]])
    expect(selected(policy["podSelector"]), names, "the pods that the NetworkPolicy protects")
    expect([selected(source["podSelector"]) for source in peers["from"]], [names], "the pods that reach the peer port")
    clients = {name for rule in policy["ingress"] if rule["ports"] == [{"port": 6379, "protocol": "TCP"}]
               for source in rule["from"] for name in selected(source["podSelector"])}
    expect(clients, set(pods) - set(names), "the jobs reach the client port")
    expect(sorted(set(names) & set(backup["spec"]["containers"][0]["args"])),
           [name for name in names if not name.endswith("-witness")], "every shard is backed up from a data node")


def check_witnesses(objects):
    """For SHARDED_WITNESSES."""
    def describe(spec):
        pod, claim = spec["template"]["spec"], spec["volumeClaimTemplates"][0]["spec"]
        (container,) = pod["containers"]
        return (spec["replicas"], spec["updateStrategy"]["type"], "witness" in container["args"],
                container["resources"]["limits"]["memory"], claim["resources"]["requests"]["storage"],
                claim["storageClassName"], pod["nodeSelector"], pod["tolerations"])

    sets = specs_of(objects, "StatefulSet")
    for name, spec in sets.items():
        wanted = ((2, "OnDelete", True, "256Mi", "2Ti", "fast", {"size": "small"}) if name.endswith("-witness")
                  else (3, "RollingUpdate", False, "1Gi", "1Ti", "fast", {"disk": "ssd"}))
        expect(describe(spec), (*wanted, EVERYTHING["tolerations"]), f"the StatefulSet {name}")
    lines = [dict(line.split(" ", 1) for line in each["data"]["bootstrap.conf"].splitlines())
             for each in objects if each["kind"] == "ConfigMap"]
    members = [address.partition(".")[0] for each in lines for address in each["cluster"].split(",")]
    first_pods = sorted(f"{name}-0" for name in sets if not name.endswith("-witness"))
    expect([[address.partition(".")[0] for address in each["cluster-meet"].split()] for each in lines],
           [first_pods] * 3, "every shard meets all shards")
    expect([each.get("cluster-slots") for each in lines], ["0-16383", None, None], "only the first claims slots")
    expect(sorted(members), sorted(f"{name}-{i}" for name, spec in sets.items() for i in range(spec["replicas"])),
           "every pod is in one cluster list")
    expect({spec["minAvailable"] for spec in specs_of(objects, "PodDisruptionBudget").values()}, {4}, "the budgets")


def check_standalone(objects, port, directives):
    sets, services = specs_of(objects, "StatefulSet"), specs_of(objects, "Service")
    (service,) = (spec for name, spec in services.items() if name.endswith("-standalone"))
    expect([name for name, spec in sets.items()
            if service["selector"].items() <= spec["template"]["metadata"]["labels"].items()],
           [name for name in sets if not name.endswith("-witness")], "the Service has the data nodes of all shards")
    expect([(each["port"], each["targetPort"]) for each in service["ports"]], [(6379, port)], "its port")
    named = {each["name"]: each["containerPort"]
             for each in next(iter(sets.values()))["template"]["spec"]["containers"][0]["ports"]}
    for name, spec in services.items():
        if spec is not service:
            check({6379, 6380} <= {named[each["targetPort"]] for each in spec["ports"]}, f"both ports in {name}")
    for data in (each["data"] for each in objects if each["kind"] == "ConfigMap"):
        check(set(directives) <= set(data["hamok.conf"].splitlines()), f"{directives} in {data['hamok.conf']}")
        check(f" PORT={6380 if port == 6379 else 6379} " in data["reshard"], "the Job uses the cluster port")
    (policy,) = specs_of(objects, "NetworkPolicy").values()
    for ports in ({each["port"] for each in rule["ports"]} for rule in policy["ingress"]):
        expect(6380 in ports, 6379 in ports, "the NetworkPolicy treats both ports alike")


def test_witness_is_fixed():
    for name, enabled in (("hamok-with", True), ("hamok-without", False)):
        for verb in ("install", "upgrade"):
            done = helm(verb, name, CHART, values={"witness": {"enabled": enabled}})
            check(done.returncode == 0, f"helm {verb} {name}: {done.stderr}")
        done = helm("upgrade", name, CHART, values={"witness": {"enabled": not enabled}})
        check(done.returncode != 0 and "witness.enabled cannot change" in done.stderr, f"{name}: {done.stderr}")


def test_announce_as_master():
    def is_set(text):
        return "announce-as-master yes" in text

    def release(verb, name, values):
        done = helm(verb, name, CHART, values=values)
        check(done.returncode == 0, f"helm {verb} with {values}: {done.stderr}")
        return is_set(run("kubectl", "get", "configmap", name, "--output", "jsonpath={.data}").stdout)

    own_secret = {"auth": {"existingSecret": "mine"}}
    for values, wanted in [({}, True), ({"sentinel": {"enabled": True}}, False), ({"shards": 2}, False),
                           ({"config": "hz 10\ncluster-enabled yes"}, False), ({"config": "sentinel-port 1"}, False),
                           ({"config": "# cluster-enabled yes"}, True), (own_secret, False),
                           ({"shards": 2, "standalone": MAIN_PORT["standalone"]}, True), (MAIN_PORT, False)]:
        expect(is_set(helm("template", "hamok", CHART, values=values).stdout), wanted, f"helm template with {values}")
    check(release("install", "hamok-own", own_secret), "a new installation with its own Secret")
    check(release("install", "hamok-new", {}), "a new installation")
    check(not release("upgrade", "hamok-new", {"sentinel": {"enabled": True}}), "an upgrade that enables Sentinel")
    check(release("upgrade", "hamok-new", {}), "an upgrade keeps the default")
    run("kubectl", "annotate", "configmap", "hamok-new", "hamok/announce-as-master-")
    for _ in range(2):
        check(not release("upgrade", "hamok-new", {}), "a release that was installed without it does not get it")


def test_variables_of_the_program():
    for values, wanted in (({}, "URL PASSWORD_FILE"), ({"auth": {"enabled": False}}, "URL"),
                           (EVERYTHING, "URL PASSWORD_FILE CACERT CERT KEY")):
        done = helm("template", "--show-only", "templates/statefulset.yaml", CHART, values=values)
        expect((done.returncode, re.findall(r"name: HAMOK_(\w+)", done.stdout)), (0, wanted.split()), done.stderr)


def test_replacing_lost_members():
    """Both StatefulSets get the argument, unless the user has decided."""
    for values, count in (({}, 2), ({"image": {**IMAGE["image"], "tag": "latest"}}, 2),
                          ({"image": EVERYTHING["image"]}, 2), ({"config": "hz 20\nraft-replace-lost no"}, 0),
                          ({"config": "# raft-replace-lost no"}, 2)):
        done = helm("template", CHART, values={**WITNESS, **values})
        expect((done.returncode, done.stdout.count('"--raft-replace-lost", "yes"]')), (0, count), (values, done.stderr))


def test_pods_of_the_last_release_find_their_files(work):
    """They mount the new ConfigMaps until the upgrade has replaced them."""
    def render(chart):
        values = {"shards": 2, "witness": {"enabled": True}, "backup": {"enabled": True}}
        return list(objects_in(validate(helm("template", "hamok", chart, values=values).stdout).stdout))

    keys = {(each["metadata"]["name"], key) for each in render(CHART) if each["kind"] == "ConfigMap"
            for key in each["data"]}
    old = render(old_chart(work))
    owners = [*specs_of(old, "StatefulSet").values(), *specs_of(old, "Job").values(),
              *(spec["jobTemplate"]["spec"] for spec in specs_of(old, "CronJob").values())]
    sources = [source["configMap"] for owner in owners for volume in owner["template"]["spec"]["volumes"]
               for source in volume.get("projected", {}).get("sources", []) if "configMap" in source]
    expect(len(sources), 6, "the ConfigMap of four StatefulSets and two jobs")
    expect({(source["name"], item["key"]) for source in sources for item in source["items"]} - keys, set(),
           "the missing keys")


def test_unsupported_versions(api):
    def is_refused(**image):
        done = helm("upgrade", "--install", "hamok-outdated", CHART, values={"image": {**IMAGE["image"], **image}})
        check(done.returncode == 0 or "first upgrade the chart and the image" in done.stderr, done.stderr)
        return done.returncode != 0

    for tag, wanted in (("0.23.0", True), ("0.24.0", False), ("v0.10.1-mine", True), ("latest", False)):
        expect(is_refused(tag=tag), wanted, f"whether the tag {tag} is refused")
    check(not is_refused(tag="0.23.0", digest=EVERYTHING["image"]["digest"]), "a digest replaces the tag")
    api.patch(f"{SETS}/hamok-outdated", {"metadata": {"labels": {"app.kubernetes.io/version": "0.23.0"}}})
    check(is_refused(), "the release has an outdated chart")
    pods = {"spec": {"containers": [{"name": "hamok", "image": "localhost:5000/hamok:0.23.0"}]}}
    api.patch(f"{SETS}/hamok-outdated",
              {"metadata": {"labels": {"app.kubernetes.io/version": "0.24.0"}}, "spec": {"template": pods}})
    check(is_refused(), "its pods have an outdated image")


def test_restarts():
    """An upgrade restarts the pods if it changes their template."""
    def release(values):
        done = helm("upgrade", "--install", "--no-hooks", "hamok-edited", CHART, values=values)
        check(done.returncode == 0, f"helm upgrade with {values}: {done.stderr}")
        return run("kubectl", "get", "statefulset", "hamok-edited", "--output", "jsonpath={.spec.template}").stdout

    own_secret = {"auth": {"existingSecret": "edited"}}
    run("kubectl", "create", "secret", "generic", "edited", "--from-literal=password=first")
    before = release({})
    for values, restarts in [({}, False), ({"config": "user a"}, True), ({"auth": {"password": "a"}}, True),
                             ({"auth": {"password": "a"}}, False), ({"auth": {"password": "b"}}, True),
                             ({"shards": 2}, True), ({}, False), ({}, False), (own_secret, True), (own_secret, False)]:
        after = release(values)
        expect(after != before, restarts, f"whether {values} restarts the pods")
        before = after
    run("kubectl", "patch", "secret", "edited", "--patch", '{"stringData": {"password": "second"}}')
    check(release(own_secret) != before, "a new password in the user's Secret restarts the pods")


def test_warning_of_unready_pods(api):
    def warns():
        done = helm("upgrade", "--install", "hamok-unready", CHART, values={})
        check(done.returncode == 0, f"helm upgrade: {done.stderr}")
        return "WARNING: Some pods were not ready" in done.stdout

    check(not warns(), "an installation does not warn")
    check(warns(), "an upgrade without a ready pod warns")
    for count in (2, 3):
        api.patch("/apis/apps/v1/namespaces/default/statefulsets/hamok-unready/status",
                  {"status": {"replicas": 3, "readyReplicas": count}})
        expect(warns(), count < 3, f"whether an upgrade with {count} ready pods warns")


class Degraded:
    """A release whose pods and status the test writes, because no controller runs."""

    def __init__(self, api, name, values):
        self.api, self.name, self.values = api, name, values
        done = helm("install", "--no-hooks", name, CHART, values=values)
        check(done.returncode == 0, f"helm install: {done.stderr}")
        found = api.get(f"{SETS}?labelSelector=app.kubernetes.io/instance={name}")["items"]
        self.pods = {}
        for owner, spec in specs_of(({**each, "kind": "Set"} for each in found), "Set").items():
            self.pods[owner] = [f"{owner}-{number}" for number in range(spec["replicas"])]
            for pod in self.pods[owner]:
                volumes = [*spec["template"]["spec"]["volumes"], {"name": "data", "emptyDir": {}}]
                api.call("POST", f"{CORE}/pods", {"metadata": {"name": pod},
                                                  "spec": {**spec["template"]["spec"], "volumes": volumes}})

    def set_down(self, suffixes, revision="old"):
        down = {f"{self.name}-{suffix}" for suffix in suffixes.split()}
        for owner, pods in self.pods.items():
            for pod in pods:
                self.api.patch(f"{CORE}/pods/{pod}/status",
                               {"status": {"conditions": [{"type": "Ready", "status": str(pod not in down)}]}})
            self.api.patch(f"{SETS}/{owner}/status", {"status": {
                "replicas": len(pods), "readyReplicas": len(set(pods) - down), "currentRevision": "old",
                "updateRevision": revision}})

    def upgrade(self, change, *options):
        return helm("upgrade", "--dry-run=server", self.name, CHART, *options, values={**self.values, **change})

    def expect(self, change, is_refused, case, *options):
        done = self.upgrade(change, *options)
        expect((done.returncode, "would lose its quorum" in done.stderr), (int(is_refused), is_refused),
               f"{self.name}, {case}, {change}: {done.stderr}")


@pytest.mark.parametrize("name, values, cases", QUORUMS, ids=[row[0] for row in QUORUMS])
def test_upgrade_keeps_the_quorum(api, name, values, cases):
    release = Degraded(api, f"hamok-{name}", values)
    for down, change, is_refused in cases:
        release.set_down(down)
        release.expect(change, is_refused, f"without {down!r}")


def test_upgrade_of_unusual_releases(api):
    release = Degraded(api, "hamok-unusual", {})
    release.set_down("1", revision="new")
    release.expect(RESTART, False, "a stuck rollout")
    release.set_down("0")
    check("--set allowQuorumLoss=2" in release.upgrade(RESTART).stderr, "the error names the next revision")
    (container,) = api.get(f"{SETS}/hamok-unusual")["spec"]["template"]["spec"]["containers"]
    for image, is_refused in (("localhost/other", True), (container["image"], False)):
        expect(run("kubectl", "set", "image", "statefulset/hamok-unusual", f"hamok={image}").returncode, 0, image)
        release.expect({}, is_refused, f"after kubectl has set the image {image}")

    for command in ("role deploy --verb=* --resource=secrets,configmaps,services,statefulsets,poddisruptionbudgets",
                    "rolebinding deploy --role=deploy --user=deploy"):
        expect(run("kubectl", "create", *command.split()).returncode, 0, command)
    error = release.upgrade(RESTART, "--kube-as-user=deploy").stderr
    check("forbidden" in error and "allowQuorumLoss" in error, f"a user who cannot get pods is told the way: {error}")
    for down, revision, change in (("", "old", RESTART), ("0", "old", {}), ("2", "new", RESTART),
                                   ("0 1 2", "old", RESTART), ("0", "old", {"maintenance": True}),
                                   ("0", "old", {**RESTART, "allowQuorumLoss": True})):
        release.set_down(down, revision)
        release.expect(change, False, f"a user who cannot get pods, without {down!r}", "--kube-as-user=deploy")
    release.set_down("0")
    api.call("DELETE", f"{CORE}/pods/hamok-unusual-2")
    release.expect(RESTART, False, "a highest pod that is gone")


def test_one_architecture(api):
    """The real scheduler places pods of the chart's templates on hosts of two architectures."""
    def architectures(release, first_host=None, **values):
        """`first_host` gets the first pod, which decides the architecture of the others."""
        rendered = helm("template", release, CHART, values={"shards": 2, "witness": {"enabled": True}, **values})
        for name, spec in specs_of(objects_in(validate(rendered.stdout).stdout), "StatefulSet").items():
            for number in range(spec["replicas"]):
                pod = copy.deepcopy(spec["template"])
                pod["metadata"]["name"] = f"{name}-{number}"
                pod["spec"]["volumes"].append({"name": "data", "emptyDir": {}})
                if first_host and pod["metadata"]["name"] == f"{release}-0":
                    pod["spec"].update(nodeName=first_host, affinity=None)
                api.call("POST", f"{CORE}/pods", pod)

        def hosts():
            pods = api.get(f"{CORE}/pods?labelSelector=app.kubernetes.io/instance={release}")["items"]
            return [pod["spec"].get("nodeName") for pod in pods]

        await_fact(lambda: all(hosts()), f"the pods of {release} are scheduled")
        expect(len(hosts()), 6, f"the pods of {release}")
        return {host.partition("-")[0] for host in hosts()}

    runtime.require("kube-scheduler")
    for architecture, number in itertools.product(("amd64", "arm64"), range(3)):
        host = f"{architecture}-{number}"
        api.call("POST", "/api/v1/nodes", {
            "metadata": {"name": host, "labels": {"kubernetes.io/hostname": host, "kubernetes.io/arch": architecture}},
            "status": {"allocatable": {"cpu": "64", "memory": "256Gi", "pods": "100"}}})
        api.patch(f"/api/v1/nodes/{host}", {"spec": {"taints": None}})
    api.start_scheduler()
    expect(len(architectures("hamok-fresh")), 1, "the architectures of a new release")
    for name in ("amd64", "arm64"):
        expect(architectures(f"hamok-{name}", f"{name}-0"), {name}, "a release stays where it is")
    expect(architectures("hamok-custom", "arm64-0", affinity={"nodeAffinity": {}}), {"arm64"}, "with another affinity")
    near = {"topologyKey": "kubernetes.io/hostname",
            "labelSelector": {"matchLabels": {"app.kubernetes.io/instance": "hamok-amd64"}}}
    own = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [near]}}
    expect(architectures("hamok-near", affinity=own), {"amd64"}, "a required podAffinity can still be met")


def test_a_chosen_architecture_needs_no_affinity(archive):
    for selector, has_affinity in (({}, True), ({"kubernetes.io/arch": "arm64"}, False)):
        rendered = helm("template", "hamok", archive, values={"nodeSelector": selector})
        expect((rendered.returncode, "topologyKey: kubernetes.io/arch" in rendered.stdout), (0, has_affinity), selector)


def test_shards_are_kept(work):
    """No controller runs, so the Job never succeeds."""
    name = "hamok-kept"

    def release(verb, chart, shards, *options, **values):
        return helm(verb, name, chart, *options, values={"shards": shards, "witness": {"enabled": True}, **values})

    def expect_shards(done, count, moment, succeeds=True):
        check((done.returncode == 0) == succeeds, f"{moment}: {done.stderr}")
        found = run("kubectl", "get", "statefulsets", "--selector", f"app.kubernetes.io/instance={name}", "--output",
                    "jsonpath={.items[*].spec.replicas}").stdout.split()
        expect(sorted(found), ["1"] * count + ["2"] * count, f"the StatefulSets after {moment}")

    def hooks(*options, **values):
        done = release("upgrade", CHART, *options, "--dry-run=server", "--output=json", **values)
        return sorted((hook["kind"], hook["name"]) for hook in json.loads(done.stdout).get("hooks", [])
                      if "post-upgrade" in hook["events"])

    expect_shards(release("install", old_chart(work), 2, "--no-hooks"), 2, "the installation of the old chart")
    expect_shards(release("upgrade", CHART, 1, "--no-hooks"), 2, "fewer shards than the old chart had")
    expect_shards(release("upgrade", CHART, 2, "--no-hooks"), 2, "the upgrade of the chart")
    expect_shards(release("upgrade", CHART, 3, "--no-hooks"), 3, "a third shard")
    expect(hooks(2), [("ConfigMap", f"{name}-s2"), ("Job", f"{name}-reshard"), ("StatefulSet", f"{name}-s2"),
                      ("StatefulSet", f"{name}-s2-witness")], "the hooks that remove a shard")
    expect(hooks(2, maintenance=True), [], "the hooks in maintenance mode")
    for revision, options in ((3, []), (3, ["--no-hooks"]), (1, []), (1, ["--no-hooks"])):
        expect_shards(run("helm", "rollback", name, str(revision), *options), 3, f"a rollback to {revision} {options}")
        expect(run("kubectl", "get", "configmap", f"{name}-s2").returncode, 0, "the kept shard's ConfigMap")
        expect_shards(release("upgrade", CHART, 3, "--no-hooks"), 3, "the upgrade that adopts it")
    expect_shards(release("upgrade", CHART, 1, "--timeout=1s"), 3, "a drain that has not finished", succeeds=False)
    expect_shards(release("upgrade", CHART, 1, "--no-hooks"), 3, "fewer shards without hooks")
    expect_shards(run("helm", "uninstall", name), 0, "helm uninstall")


@pytest.mark.parametrize("values, kinds", ACCEPTED, ids=[
    "defaults", "one_replica", "maintenance", "everything", "sharded", "witness", "sharded_witnesses", "standalone",
    "main_port", "maintenance_shards"])
def test_accepted(archive, values, kinds):
    linted = helm("lint", "--strict", CHART, values=values)
    check(linted.returncode == 0, f"helm lint with {values}: {linted.stdout}{linted.stderr}")
    rendered = helm("template", "hamok", archive, values=values)
    validated = validate(rendered.stdout)
    check(rendered.returncode == validated.returncode == 0, f"{values}: {rendered.stderr}{validated.stderr}")
    objects = list(objects_in(validated.stdout))
    expect(sorted(each["kind"] for each in objects), sorted(BASIC + kinds), f"the objects for {values}")
    if values in (EVERYTHING, SHARDED, SHARDED_WITNESSES):
        check_everything(objects)
    if values in (SHARDED, WITNESS, SHARDED_WITNESSES):
        check_selectors(objects)
    if values is SHARDED_WITNESSES:
        check_witnesses(objects)
    if values is STANDALONE:
        check_standalone(objects, 6380, ["standalone-tls-port 6380"])
    if values is MAIN_PORT:
        check_standalone(objects, 6379, ["port-mode standalone", "cluster-client-port 6380"])


def test_validation():
    manifests = helm("template", "hamok", CHART, values={}).stdout
    for right, wrong in (("periodSeconds", "periodSecond"), ("runAsNonRoot: true", "runAsNonRoot: false")):
        check(validate(manifests.replace(right, wrong)).returncode != 0, f"the validation notices {wrong}")


def test_rejected():
    for values, error in REJECTED:
        rendered = helm("template", "hamok", CHART, values=values)
        check(rendered.returncode != 0 and error in rendered.stderr, f"{values} is rejected: {rendered.stderr}")


@pytest.mark.parametrize("has_sentinel, path", [(False, "/readyz"), (True, "/readyz?exclude=full_sync")])
def test_probes(has_sentinel, path):
    """Sentinel clients use the main Service, so it must keep its pods during a full sync."""
    text = helm("template", "hamok", CHART, values={"sentinel": {"enabled": has_sentinel}}).stdout
    check(f'httpGet: {{path: "{path}", port: http}}' in text, "the readiness probe")
    check("http-bind * -::*" in text, "the kubelet reaches the HTTP port")
