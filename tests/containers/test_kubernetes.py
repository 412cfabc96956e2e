"""Installs the Helm chart and follows the manual's Kubernetes pages, with real controllers and kubelet.py."""
import base64
import contextlib
import functools
import re
import ssl

import pytest

from containers import runtime
from containers.control_plane import PROGRAMS, ControlPlane, old_chart
from containers.kubelet import CORE, DOMAIN, Kubelet
from containers.terminal import Terminal
from containers.writers import Writers
from harness import scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.examples import Section, check_recovery, run_in_terminal
from harness.waits import await_fact
from versions import old_releases

# The cases mostly wait, so they form three groups that can run side by side, each with its own control plane.
pytestmark = runtime.MARKS
WITH_SHARDS = pytest.mark.isolated("shards")
WITH_OPTIONS = pytest.mark.isolated("options")

INSTALL = "docs/start/kubernetes.md"
OPERATE = "docs/operate/kubernetes.md"
HELM_INSTALL = "helm install hamok scripts/helm/hamok --set image.repository=localhost/hamok"
HELM_UPGRADE = "helm upgrade hamok scripts/helm/hamok --reset-then-reuse-values"


class Site:
    def __init__(self, image, work):
        self.work = work
        self.api = ControlPlane(work)
        self.api.start_controllers()
        self.kubelet = Kubelet(self.api, image, work)
        (work / "scripts").symlink_to(runtime.ROOT / "scripts")
        self.terminal = Terminal(work, "REGISTRY=localhost VERSION=next", self.kubelet.kubectl_function)
        self.run, self.follow = self.terminal.run, self.terminal.follow

    def pods(self, count=3):
        return [self.kubelet.pods.get(f"hamok-{number}") for number in range(count)]

    def await_running(self, count=3, old=()):
        await_fact(lambda: self.are_new(self.pods(count), old), "the pods run")

    def are_new(self, pods, old):
        """Whether they run, and are neither old nor about to be replaced again."""
        staying = {pod["metadata"]["uid"] for pod in self.api.get(f"{CORE}/pods")["items"]
                   if "deletionTimestamp" not in pod["metadata"]}
        return all(pod and pod not in old and pod.container and pod.uid in staying for pod in pods)

    def await_ready(self, count=3):
        await_fact(lambda: len(self.addresses()) == count, f"the Service has {count} ready pods")

    def addresses(self):
        return self.kubelet.network.records.get(f"hamok.{DOMAIN}", [])

    def secret(self):
        return self.api.get(f"{CORE}/secrets/hamok")["data"]

    def writers(self, context=None):
        return Writers(self.addresses, base64.b64decode(self.secret()["password"]).decode(), context)

    def cli(self, pod, words):
        return self.run(f"kubectl exec {pod} -- /etc/hamok/cli {words}").strip()

    def await_voters(self, count):
        await_fact(lambda: f"raft_num_voting_nodes:{count}" in self.cli("hamok-0", "INFO raft"), f"{count} voters")

    def shard_names(self):
        return self.run("kubectl get statefulsets --output 'jsonpath={.items[*].metadata.name}'").split()

    def fill(self):
        """Writes 1,000 keys."""
        self.run("seq 1000 | sed 's/.*/SET key:& &/' | kubectl exec -i hamok-0 -- /etc/hamok/cli -c")

    def expect_spread(self, count, moment):
        """The keys of fill() are in this many shards, and there is no other shard."""
        names = ["hamok", *(f"hamok-s{number}" for number in range(1, count))]
        expect([name for name in self.shard_names() if not name.endswith("-witness")], names, f"the shards {moment}")
        for name in names:
            await_fact(lambda name=name: "cluster_state:ok" in self.cli(f"{name}-0", "CLUSTER INFO || true"),
                       f"{name} serves {moment}")
        counts = [int(self.cli(f"{name}-0", "DBSIZE")) for name in names]
        check(sum(counts) == 1000 and min(counts) > 750 / count, f"the keys are spread {moment}: {counts}")

    def back_up(self):
        """Returns the names of all backups."""
        self.run("kubectl create job now --from=cronjob/hamok-backup\n"
                 "kubectl wait job now --for=condition=complete --timeout=2m; kubectl delete job now")
        return sorted(path.name for path in self.kubelet.volume("hamok-backups").glob("[bh]*"))

    def await_new_pods(self, old):
        await_fact(lambda: self.are_new([self.kubelet.pods[pod.name] for pod in old], old), "the new pods run")

    def check_kubelet(self):
        problems, self.kubelet.problems = self.kubelet.problems, []
        check(not problems, "\n".join(problems))

    def clean_up(self):
        self.kubelet.network.is_silent, self.kubelet.publishes_names = False, True
        self.run("kubectl delete jobs --all; rm -rf tls backup")
        self.follow(OPERATE, "Uninstall")
        self.run("kubectl delete secret hamok-tls --ignore-not-found")
        await_fact(lambda: not any(self.api.get(f"{CORE}/{kind}")["items"]
                                   for kind in ("pods", "persistentvolumeclaims", "secrets")), "nothing is left")
        self.kubelet.pods.clear()


@pytest.fixture(scope="module")
def site():
    return Site(*runtime.prepare("kube-controller-manager", *PROGRAMS))


@pytest.fixture
def old_release(site):
    """The server and the chart."""
    return old_releases.server(), old_chart(site.work)


def cleaning_up(scenario):
    """Reports the kubelet's problems, and uninstalls the release."""
    @functools.wraps(scenario)
    def run(site, **fixtures):
        scope.on_exit(runtime.remove_containers)
        with contextlib.ExitStack() as afterwards:
            for step in (site.check_kubelet, site.clean_up, site.check_kubelet):
                afterwards.callback(step)
            scenario(site, **fixtures)
    return run


@cleaning_up
def test_bootstrap_with_late_dns(site):
    """First the name server is silent, then it does not know the pods, and then it does."""
    network = site.kubelet.network
    network.is_silent, site.kubelet.publishes_names = True, False
    site.run(HELM_INSTALL)
    site.await_running()
    for pod in site.pods():
        await_fact(lambda pod=pod: "LOADING" in pod.container.execute("/etc/hamok/cli", "GET", "key").stdout,
                   f"{pod.name} answers while the name server is silent")
    network.is_silent, network.unanswered = False, 0
    await_fact(lambda: network.unanswered > 100, "the nodes keep asking for the names")
    check(not any(pod.is_ready for pod in site.pods()), "no pod is ready without its peers")
    site.kubelet.publishes_names = True
    site.await_ready()
    expect(site.cli("hamok-1", "SET key value"), "OK", "the cluster serves")


@cleaning_up
def test_upgrade_and_partition(site):
    site.follow(INSTALL, "Install")
    secret = site.secret()
    with site.writers() as writers:
        for session in Section(OPERATE, "Upgrade or restart").sessions():
            before = site.pods()
            site.terminal.run_steps(session)
            check(all(pod.is_ready and pod not in before for pod in site.pods()), "every pod has a new address")
            writers.await_progress("after a rolling restart")
        expect(site.secret(), secret, "an upgrade keeps the generated secrets")

        leader = next(pod for pod in site.pods() if "raft_role:leader" in site.cli(pod.name, "INFO raft"))
        leader.host.set_connected(False)
        site.await_ready(2)
        writers.await_progress("without the partitioned leader")
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "deleteOptions": {"dryRun": ["All"]},
                    "metadata": {"name": next(pod.name for pod in site.pods() if pod is not leader)}}
        path = f"{CORE}/pods/{eviction['metadata']['name']}/eviction"
        await_fact(lambda: site.api.request("POST", path, eviction)[0] == 429, "the budget protects the quorum")
        leader.host.set_connected(True)
        site.await_ready()
        await_fact(lambda: site.api.request("POST", path, eviction)[0] == 201, "the budget allows one eviction")

    site.follow(OPERATE, "Change the password")
    expect(Connection((site.addresses()[0], 6379)).do("AUTH", "NEW_PASSWORD"), "+OK", "the new password")
    site.run("helm uninstall hamok --wait --cascade foreground")
    site.run(f"{HELM_INSTALL} --wait")
    expect(site.cli("hamok-0", "GET greeting"), "hello", "a new installation finds the data and the password")


@cleaning_up
def test_edited_values(site):
    def expect_state(policy, users, moment):
        for pod in site.pods():
            expect([site.cli(pod.name, words).split() for words in
                    ("CONFIG GET maxmemory-policy", "CONFIG GET maxmemory-samples", "ACL USERS")],
                   [["maxmemory-policy", policy], ["maxmemory-samples", "7"], users], f"{pod.name} {moment}")

    def replies(*words):
        return {str(Connection((pod.host.address, 6379)).do(*words)).split()[0] for pod in site.pods()}

    site.run(f"{HELM_INSTALL} --wait --set shutdownDelaySeconds=0,auth.enabled=false")
    expect(site.cli("hamok-0", "CONFIG SET maxmemory-samples 7") + site.cli("hamok-0", "ACL SETUSER manual"), "OKOK",
           "changes that no file has")
    site.run(f"{HELM_UPGRADE} --wait --set auth.enabled=true,auth.password=OLD_PASSWORD")
    expect(replies("DBSIZE"), {"-NOAUTH"}, "the cluster needs a password")
    site.follow(OPERATE, "Change settings or users")
    expect(replies("AUTH", "reports", "REPORTS_PASSWORD"), {"+OK"}, "the new user")
    expect_state("allkeys-lru", ["default", "manual", "reports"], "with added lines")
    expect(site.cli("hamok-0", "CONFIG SET maxmemory-policy volatile-lru"), "OK", "a value that differs from the file")
    site.follow(OPERATE, "Change the password")
    expect([replies("AUTH", f"{age}_PASSWORD") for age in ("OLD", "NEW")], [{"-WRONGPASS"}, {"+OK"}], "the passwords")
    expect_state("volatile-lru", ["default", "manual", "reports"], "with unchanged lines")
    site.run("helm rollback hamok 1 --wait")
    expect(replies("DBSIZE"), {"0"}, "the cluster needs no password")
    expect_state("noeviction", ["default", "manual"], "with removed lines")


@cleaning_up
def test_rollback_to_one_shard(site):
    """The older revision lacks cluster-enabled, which the kept shard still needs."""
    site.run(f"{HELM_INSTALL} --wait --set replicas=1,shutdownDelaySeconds=0")
    site.fill()
    site.run(f"{HELM_UPGRADE} --wait --set shards=2")
    site.run("helm rollback hamok 1 --wait --timeout=1m")
    site.expect_spread(2, "after the rollback")
    site.run(f"{HELM_UPGRADE} --wait")
    site.expect_spread(1, "after the next upgrade")


@cleaning_up
def test_lost_volume(site):
    site.follow(INSTALL, "Install")
    with site.writers() as writers:
        (lose,) = Section(OPERATE, "Replace a lost volume").sessions()
        old = site.pods()[2]
        site.terminal.run_steps(lose)
        site.await_running(old=[old])
        await_fact(lambda: "this is node 4 of" in site.pods()[2].container.log(), "the empty pod rejoins")
        writers.await_progress("after the loss of a volume")
        site.await_ready()

        old = site.pods()[0]
        site.run("kubectl delete pvc data-hamok-0 --wait=false; kubectl delete pod hamok-0")
        site.await_running(old=[old])
        await_fact(lambda: "this is node 5 of" in site.pods()[0].container.log(), "pod 0 starts no second cluster")
        site.await_ready()


@cleaning_up
def test_scale(site):
    site.run(f"{HELM_INSTALL} --wait --set replicas=1,podSecurityContext.runAsUser=1001")
    with site.writers() as writers:
        site.run(f"{HELM_UPGRADE} --wait --set replicas=3")
        site.await_voters(3)
        before = site.pods()
        for _ in range(2):
            site.follow(OPERATE, "Scale up")
            site.await_voters(5)
            site.await_ready(5)
            writers.await_progress("with five nodes")
            site.follow(OPERATE, "Scale down")
            site.await_voters(3)
            site.await_ready(3)
        check(site.pods() == before, "scaling restarts no pod")


@WITH_SHARDS
@cleaning_up
def test_shards(site):
    """A release without shards grows to three in place, and shrinks again."""
    site.run(f"{HELM_INSTALL} --wait --set shutdownDelaySeconds=0")
    site.fill()
    expect(site.cli("hamok-0", "ACL SETUSER reports on nopass"), "OK", "a user")
    site.follow(OPERATE, "Add shards")
    check("cluster_shards:3" in site.cli("hamok-0", "INFO cluster"), "the shards have joined")
    site.expect_spread(3, "after adding")
    expect(site.cli("hamok-s1-2", "-c GET key:1"), "1", "a redirection to a pod's name")
    check("reports" in site.cli("hamok-s2-1", "ACL USERS"), "a new shard has the users")
    job = site.run("kubectl get job hamok-reshard --output 'jsonpath={.metadata.uid}'")
    site.run(f"{HELM_UPGRADE} --wait")
    expect(site.run("kubectl get job hamok-reshard --output 'jsonpath={.metadata.uid}'"), job, "no other Job runs")
    expect(site.run("kubectl exec hamok-s2-1 -- /etc/hamok/reshard 3"), "The cluster has 3 shards\n", "a repetition")
    site.follow(OPERATE, "Remove shards")
    check("cluster_shards:1" in site.cli("hamok-0", "INFO cluster"), "the drained shards are forgotten")
    site.expect_spread(1, "after removing")
    expect(site.run("kubectl get pvc,configmaps --output name").count("hamok"), 4, "three claims and a ConfigMap")


@WITH_SHARDS
@cleaning_up
def test_restored_shards(site):
    """The first shard loses its volumes, and then all shards are restored."""
    site.run(f"{HELM_INSTALL} --wait --set shards=3,shutdownDelaySeconds=0")
    site.fill()
    site.run(f"{HELM_UPGRADE} --set backup.enabled=true,backup.keep=1")
    first, second = site.back_up(), site.back_up()
    check(len(second) == 1 and first != second and second[0].startswith("backup-"), f"one is kept: {first}, {second}")
    *_, (open_shell, _, close_shell) = Section(OPERATE, "Back up").sessions()
    site.terminal.run_steps([open_shell, *Section(OPERATE, "Back up several shards").steps(), close_shell])

    old = site.pods()
    site.run("kubectl delete pvc data-hamok-{0,1,2} --wait=false; kubectl delete pod hamok-{0,1,2}")
    site.await_new_pods(old)
    await_fact(lambda: "cluster_claim_problem" in site.cli("hamok-0", "CLUSTER INFO || true"), "it does not join")
    check(site.cli("hamok-0", "SET key:1 wrong").startswith("CLUSTERDOWN"), "the empty shard serves nothing")
    await_fact(lambda: "master,fail" in site.cli("hamok-s1-0", "CLUSTER NODES"), "the others miss the lost shard")
    forget, start_shard = Section(OPERATE, "Restore one shard").sessions()
    stop, (move_aside,), (copy,), start = Section(OPERATE, "Restore").sessions()
    old = site.pods()
    site.terminal.run_steps(forget)
    site.await_new_pods(old)
    site.run(move_aside.command)
    site.run(copy.command.replace("< dump.rdb", "< backup/shard-0.rdb"))
    site.terminal.run_steps(start_shard)
    site.expect_spread(3, "after the restore of one")
    site.run("for pod in hamok-{0,1,2}; do kubectl exec $pod -- rm -r /data/old; done")

    expect(site.cli("hamok-s1-0", "FLUSHALL"), "OK", "the mistake")
    old = [site.kubelet.pods[f"{name}-{number}"] for name in site.shard_names() for number in range(3)]
    site.terminal.run_steps(stop)
    site.await_new_pods(old)
    site.run(move_aside.command.replace("hamok-0 hamok-1 hamok-2", " ".join(pod.name for pod in old)))
    site.follow(OPERATE, "Restore all shards")
    old = [site.kubelet.pods[pod.name] for pod in old]
    site.terminal.run_steps(start)
    site.await_new_pods(old)
    site.expect_spread(3, "after the restore of all")


@WITH_SHARDS
@cleaning_up
def test_rollbacks_with_tls(site):
    """Single-node shards outlive a rollback, a refused drain and an interrupted one."""
    site.follow(INSTALL, "TLS")
    site.run(f"{HELM_INSTALL} --wait --set replicas=1,shards=2,shutdownDelaySeconds=0 "
             "--set tls.enabled=true,tls.existingSecret=hamok-tls")
    site.fill()
    site.run(f"{HELM_UPGRADE} --set shards=3")
    site.expect_spread(3, "after an upgrade without --wait")
    rollback, upgrade = Section(OPERATE, "Roll back with several shards").steps()
    site.terminal.run_steps([rollback])
    old = site.kubelet.pods["hamok-s2-0"]
    site.run("kubectl delete pod hamok-s2-0")
    site.await_new_pods([old])
    site.expect_spread(3, "after a rollback and a restart")
    site.terminal.run_steps([upgrade])

    expect(site.cli("hamok-0", "CONFIG SET maxmemory 1") + site.cli("hamok-s1-0", "CONFIG SET maxmemory 1"), "OKOK",
           "the remaining shards have no room")
    site.run(f"! {HELM_UPGRADE} --set shards=2")
    site.expect_spread(3, "after a refused drain")
    site.cli("hamok-0", "CONFIG SET maxmemory 0")
    site.cli("hamok-s1-0", "CONFIG SET maxmemory 0")

    site.kubelet.pods["hamok-s2-0"].host.set_connected(False)
    site.run(f"! {HELM_UPGRADE} --set shards=2 --timeout=15s")
    site.kubelet.pods["hamok-s2-0"].host.set_connected(True)
    site.run(f"{HELM_UPGRADE} --set shards=3")
    site.expect_spread(3, "after an interrupted drain")

    site.run(f"{HELM_UPGRADE} --set shards=2")
    site.expect_spread(2, "after a drain")
    site.run(f"{HELM_UPGRADE} --set shards=3")
    site.expect_spread(3, "with the volume of the drained shard")


@WITH_SHARDS
@cleaning_up
def test_drain_of_a_cache(site):
    site.run(f"{HELM_INSTALL} --wait --set replicas=1,shards=2,shutdownDelaySeconds=0,maxmemory=16mb "
             "--set config='maxmemory-policy allkeys-lru'")
    site.run("seq 1000 | sed 's/.*/SETRANGE key:& 20000 x/' | kubectl exec -i hamok-0 -- /etc/hamok/cli -c")
    site.run(f"! {HELM_UPGRADE} --set shards=1")
    site.expect_spread(2, "after a refused drain")
    site.run(f"{HELM_UPGRADE} --set shards=1,evictOnDrain=true")
    expect(site.shard_names(), ["hamok"], "the shards after a drain that may evict")
    check(500 < int(site.cli("hamok-0", "DBSIZE")) < 1000, "only some keys have been evicted")


@WITH_SHARDS
@cleaning_up
def test_upgrade_from_the_last_release(site, old_release):
    """Two shards get this chart first, and then this image."""
    def versions():
        return {re.search(r"hamok_version:(\S+)", site.cli(f"{name}-{number}", "INFO server"))[1]
                for name in site.shard_names() for number in range(3)}

    site.kubelet.servers["localhost/hamok:0.24.0"], chart = old_release
    site.run(f"helm install hamok {chart} --wait "
             "--set image.repository=localhost/hamok,image.tag=0.24.0,shards=2,shutdownDelaySeconds=0")
    site.fill()
    expect(site.cli("hamok-0", "ACL SETUSER reports on nopass"), "OK", "a user")
    site.run(f"helm upgrade hamok {chart} --reuse-values --set backup.enabled=true,backup.keep=2\n"
             "kubectl create job late --from=cronjob/hamok-backup --dry-run=client -o json > late.json")
    (oldest,) = site.back_up()
    site.run(f"{HELM_UPGRADE} --wait")
    site.expect_spread(2, "with the new chart and the old image")
    expect(versions(), {"0.24.0"}, "the servers")
    # A job of the old chart whose pod starts after the upgrade.
    site.run("kubectl create -f late.json; kubectl wait job late --for=condition=complete --timeout=2m")
    names = site.back_up()
    check(len(names) == 2 and oldest not in names and all(name.startswith("backup-") for name in names),
          f"the backups of the old servers are of one moment, and are pruned: {names}")
    site.run(f"{HELM_UPGRADE} --set image.tag=next\n"
             "for name in hamok hamok-s1; do kubectl rollout status statefulset $name; done")
    site.expect_spread(2, "with the new image")
    check("0.24.0" not in versions(), "every server is upgraded")
    site.run(f"{HELM_UPGRADE} --set shards=3")
    site.expect_spread(3, "with a new shard")
    check("reports" in site.cli("hamok-s2-0", "ACL USERS"), "the new shard has the users")


@WITH_OPTIONS
@cleaning_up
def test_backup_and_restore(site):
    site.follow(INSTALL, "Install")
    site.run(f"{HELM_UPGRADE} --set backup.enabled=true,backup.keep=2")
    backups = site.kubelet.volume("hamok-backups")
    with site.writers() as writers:
        writers.await_progress("before the backups")
    for name in ("first", "second"):
        site.run(f"kubectl create job {name} --from=cronjob/hamok-backup\n"
                 f"kubectl wait job {name} --for=condition=complete --timeout=2m")
    older = sorted(backups.glob("hamok-*"))
    expect(site.cli("hamok-0", "ACL SETUSER reports on nopass"), "OK", "a user for the backup")
    site.follow(OPERATE, "Back up")
    kept = sorted(backups.glob("hamok-*"))
    check(len(kept) == 2 and kept[0] == older[1], f"the newest two backups are kept: {older}, {kept}")
    stop, move_aside, copy, start = Section(OPERATE, "Restore").sessions()

    def restore(*first_steps):
        before = site.pods()
        site.terminal.run_steps(stop)
        site.await_running(old=before)
        site.terminal.run_steps([*first_steps, *move_aside, *copy, *start])
        site.await_ready()
        expect(site.cli("hamok-2", "GET greeting"), "hello", "a key of the restored file")
        writers.verify()
        check("reports" in site.cli("hamok-1", "ACL USERS"), "the users are restored")

    expect(site.cli("hamok-0", "FLUSHALL"), "OK", "the mistake")
    restore()
    expect(site.cli("hamok-1", "SET later 1"), "OK", "a write that no backup has")
    for pod in site.pods():
        site.run(f"kubectl exec {pod.name} -- rm -r /data/old")
    restore(*Section(OPERATE, "Export a volume").steps())
    expect(site.cli("hamok-0", "GET later"), "1", "the export has the last write")

    expect(site.cli("hamok-1", "GET later"), "1", "the survivor has all writes")
    lose, (inspect, confirm) = Section(OPERATE, "Recover from a lost quorum").sessions()
    before = site.pods()
    site.terminal.run_steps(lose)
    site.await_running(old=before)
    check_recovery(inspect, confirm, lambda command: run_in_terminal(site.terminal.script(command)))
    site.terminal.run_steps(start)
    site.await_ready()
    expect(site.cli("hamok-2", "GET greeting"), "hello", "an empty pod has joined the survivor")
    writers.verify()


@WITH_OPTIONS
@cleaning_up
def test_tls_and_sentinel(site):
    site.run(f"{HELM_INSTALL} --wait --set sentinel.enabled=true,sentinel.masterName=main,shutdownDelaySeconds=0")

    def check_discovery():
        host, port = site.cli("hamok-0", "-h hamok -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME main").split()
        check(site.cli("hamok-0", f"-h {host} -p {port} ROLE").startswith("master"), f"{host} is the leader")

    site.await_ready()
    check_discovery()
    site.follow(INSTALL, "TLS")
    site.follow(INSTALL, "Enable TLS on a running cluster")
    site.await_ready()
    check_discovery()
    site.run(f"{HELM_UPGRADE} --set backup.enabled=true")
    site.run("kubectl create job now --from=cronjob/hamok-backup\n"
             "kubectl wait job now --for=condition=complete --timeout=2m")

    site.follow(OPERATE, "Uninstall")
    site.run(f"{HELM_INSTALL} --wait --set tls.enabled=true,tls.existingSecret=hamok-tls")
    context = ssl.create_default_context(cafile=site.work / "tls/ca.crt")
    context.check_hostname = False
    context.load_cert_chain(site.work / "tls/client.crt", site.work / "tls/client.key")
    with site.writers(context):
        site.run("kubectl rollout restart statefulset hamok; kubectl rollout status statefulset hamok")
    expect(site.cli("hamok-0", "INFO raft").count("tls=yes"), 2, "encrypted peer links")


@WITH_OPTIONS
@cleaning_up
def test_witness(site):
    def pod(name):
        return site.kubelet.pods[name]

    def await_all_ready():
        await_fact(lambda: len(site.kubelet.network.records.get(f"hamok-sentinel.{DOMAIN}", [])) == 3,
                   "the Sentinel Service has all three pods")

    def restart_witness():
        old = pod("hamok-witness-0")
        site.follow(OPERATE, "Restart the witnesses after an upgrade")
        await_fact(lambda: pod("hamok-witness-0") is not old and pod("hamok-witness-0").is_ready, "the witness is back")

    site.follow(OPERATE, "Witnesses")
    with site.writers() as writers:
        before = pod("hamok-witness-0")
        site.run(f"{HELM_UPGRADE} --wait --set sentinel.enabled=true")
        check(pod("hamok-witness-0") is before, "an upgrade does not restart the witness")
        restart_witness()
        await_all_ready()
        expect(sorted(site.addresses()), sorted(each.host.address for each in site.pods(2)), "the client Service")
        host, _ = site.cli("hamok-witness-0", "-p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster").split()
        check(site.cli("hamok-0", f"-h {host} ROLE").startswith("master"), f"the witness names the leader: {host}")

        for lost, other in (("hamok-0", "hamok-witness-0"), ("hamok-witness-0", "hamok-1")):
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "deleteOptions": {"dryRun": ["All"]},
                        "metadata": {"name": other}}
            for is_connected, status in ((False, 429), (True, 201)):
                pod(lost).host.set_connected(is_connected)
                await_fact(lambda: site.api.request("POST", f"{CORE}/pods/{other}/eviction", eviction)[0] == status,
                           f"the eviction of {other} gets status {status}")
                writers.await_progress(f"while {lost} is partitioned or has returned")
            await_all_ready()

    site.run(f"{HELM_UPGRADE} --set backup.enabled=true")
    site.run("kubectl create job now --from=cronjob/hamok-backup\n"
             "kubectl wait job now --for=condition=complete --timeout=2m")


@WITH_OPTIONS
@cleaning_up
def test_shards_with_witnesses(site):
    site.run(f"{HELM_INSTALL} --wait --set witness.enabled=true,shards=2,shutdownDelaySeconds=0")
    site.fill()
    site.expect_spread(2, "after the installation")
    site.run(f"{HELM_UPGRADE} --wait --set shards=1")
    expect(site.shard_names(), ["hamok", "hamok-witness"], "both StatefulSets of the drained shard are deleted")
    site.expect_spread(1, "after the drain")
