"""Runs the manual's examples for machines with the package as they are written, and compares their
output: installation, migration, bootstrap, backup, restore, node replacement and daily operations.

There is no systemd here, so the test carries out the systemctl commands itself, with start-unit."""
import dataclasses
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import scope
from harness.examples import Section, Step, check_recovery, check_step, run_in_terminal
from harness.waits import await_fact
from package.machines import CONF, Machine

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, pytest.mark.isolated("installed"), pytest.mark.starts_first]

BACKUP = "docs/operate/backup-and-restore.md"
CLUSTER = "docs/start/cluster.md"
MEMBERSHIP = "docs/operate/membership.md"
WITNESS = "docs/operate/witness.md"
# With "greeting", the 20000 keys of the manual's examples.
FILL = """redis-cli EVAL "for i = 2, 20000 do redis.call('SET', i, i) end" 0"""


class Site:
    """The machines a.example, b.example and so on, with the package installed."""

    def __init__(self, prepared, names):
        _, work, installed = prepared
        self.machines = {name: Machine(work, installed) for name in names}
        hosts = "".join(f"{machine.address} {name}.example\n" for name, machine in self.machines.items())
        for machine in self.machines.values():
            machine.system.write("etc/hosts", "127.0.0.1 localhost\n" + hosts)
            os.makedirs(machine.system.path("backup"), exist_ok=True)
            os.makedirs(machine.system.path("session"))
        self.exports = []  # the "export" commands so far; they apply to all shells
        self.starting = []  # machines started with --no-block
        self.redis = {}  # the processes of Redis, by machine and unit
        scope.on_exit(self.kill_redis)

    def kill_redis(self):
        for process in self.redis.values():
            process.kill()
            process.wait()

    def kill(self, name):
        self.machines[name].kill()

    def start_redis(self, name, unit, *arguments, **options):
        machine = self.machines[name]
        self.redis[machine, unit] = subprocess.Popen(["ip", "netns", "exec", machine.name, "redis-server", *arguments],
                                                     stdout=subprocess.DEVNULL, **options)

    def configure(self, names, section):
        for name in names:
            self.machines[name].system.write(CONF, section.configuration())

    def systemctl(self, machine, words):
        if words[:2] == ["disable", "--now"]:
            process = self.redis.pop((machine, words[2]))
            process.terminate()
            process.wait()
            return
        *action, unit = (word for word in words if word != "--no-block")
        assert unit == "hamok-server" and action in (["start"], ["stop"], ["restart"], ["enable", "--now"])
        if action in (["stop"], ["restart"]) and machine.process.poll() is None:
            assert machine.stop() == 0, f"{machine.name} does not stop cleanly"
        if action != ["stop"]:
            machine.start()
            self.starting.append(machine)
        while self.starting and "--no-block" not in words:
            assert self.starting.pop().await_ready(), "a node does not become ready"

    def execute(self, machine, command):
        script = "\n".join(["cd /session", *self.exports, command])
        return run_in_terminal(["ip", "netns", "exec", machine.name,
                                *machine.system.inside("bash", "-ec", script)],
                               env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"})

    def run(self, steps):
        """The workstation with the prompt "$" is machine a."""
        for step in steps:
            machine = self.machines[step.machine or "a"]
            program, *words = step.command.split()
            if program == "systemctl":
                self.systemctl(machine, words)
            elif program == "export":
                self.exports.append(step.command)
            else:
                check_step(step, lambda command, machine=machine: self.execute(machine, command))

    def follow(self, page, heading):
        self.run(Section(page, heading).steps())

    def expect(self, name, command, output):
        """A step of the test's own, between those of the manual."""
        self.run([Step(name, command, output)])


def on(name, steps):
    """The steps for machine a, as they are repeated on another machine."""
    return [dataclasses.replace(step, machine=name, command=step.command.replace("tls/a.", f"tls/{name}."))
            for step in steps]


def test_single_node(prepared):
    site = Site(prepared, "a")
    _, first_start = Section("docs/start/install.md", "Debian package").sessions()
    site.run(first_start)
    site.expect("a", "redis-cli SET greeting hello", "OK")
    site.follow(BACKUP, "Back up")
    site.expect("a", "redis-cli SET greeting changed", "OK")
    site.follow(BACKUP, "Restore a single node")
    site.expect("a", FILL, "(nil)")
    site.follow(BACKUP, "Export a stopped node's data")


def test_migration(prepared):
    site = Site(prepared, "a")
    machine = site.machines["a"]
    directory = machine.system.path("var/lib/redis")
    shutil.rmtree(directory, ignore_errors=True)
    os.makedirs(directory)
    # With the umask of Debian's unit, so that the user hamok cannot read the dump.
    site.start_redis("a", "redis-server", "--dir", directory, umask=0o007)
    await_fact(lambda: machine.ask("SET", "greeting", "hello") == "OK", "Redis starts")
    site.expect("a", FILL, "(nil)")
    site.follow("docs/start/migrate-from-redis.md", "Replace a Redis on the same machine")


def test_tls_cluster(prepared):
    site = Site(prepared, "abc")
    section = Section(CLUSTER, "Bootstrap three nodes with TLS and users")
    create_certificates, install_certificates, start, verify = section.sessions()
    site.run(create_certificates)
    for name in "bc":
        shutil.copytree(site.machines["a"].system.path("session/tls"),
                        site.machines[name].system.path("session/tls"))
    for name in "abc":
        site.run(on(name, install_certificates))
    site.configure("abc", section)
    site.run(start + verify)


def daily_operations(site):
    for page, heading in (("monitoring", "Health check"),
                          ("monitoring", "Verify the replicas"),
                          ("acl-and-tls", "Access control (ACL)"),
                          ("disks", "Log compaction"),
                          ("configuration", "Add databases"),
                          ("membership", "Rolling restart"),
                          ("membership", "Keep a node from leading"),
                          ("membership", "Transfer leadership")):
        site.follow(f"docs/operate/{page}.md", heading)


def restore_cluster(site):
    move_aside, put_backup, start = Section(BACKUP, "Restore a cluster").sessions()
    for name in "abc":
        shutil.rmtree(site.machines[name].system.path("var/lib/hamok.old"), ignore_errors=True)
        site.run(on(name, move_aside))
    site.run(put_backup + start)


def recover_lost_quorum(site):
    site.expect("a", FILL, "(nil)")
    for name in "bc":
        site.kill(name)
    for name in "bc":
        site.expect(name, "find /var/lib/hamok -mindepth 1 -delete", "")
    stop, inspect, confirm, *rest = Section("docs/operate/disaster-recovery.md", "Recover from one survivor").steps()
    site.run([stop])
    check_recovery(inspect, confirm, lambda command: site.execute(site.machines["a"], command))
    site.run(rest)
    site.expect("b", "redis-cli DBSIZE", "(integer) 20000")


def replace_dead_node(site):
    section = Section(MEMBERSHIP, "Replace a dead node")
    find_id, announce, start, verify = section.sessions()
    site.expect("a", "redis-cli RAFT TRANSFER 2", "OK")
    site.kill("c")
    site.run(find_id)
    site.configure("d", section)
    with ThreadPoolExecutor(1) as other_terminal:
        announced = other_terminal.submit(site.run, announce)
        await_fact(lambda: announced.done()
                   or "cmd=raft|add" in site.execute(site.machines["a"], "redis-cli CLIENT LIST")[1],
                   "RAFT ADD waits")
        site.run(start)
        announced.result()
    site.run(verify)
    site.expect("d", "redis-cli GET greeting", '"hello"')


def test_life_of_a_cluster(prepared):
    site = Site(prepared, "abcd")
    bootstrap = Section(CLUSTER, "Bootstrap three nodes with a password")
    site.configure("abc", bootstrap)
    site.run(bootstrap.steps())
    daily_operations(site)
    site.follow(BACKUP, "Back up")
    site.expect("a", "redis-cli SET greeting changed", "OK")
    restore_cluster(site)
    recover_lost_quorum(site)
    replace_dead_node(site)
    site.follow(MEMBERSHIP, "Remove a node")
    site.follow("docs/operate/tuning.md", "Election timeout")


def start_redis_with_sentinels(site):
    """A primary on machine a, its replica on b, and a Sentinel on each of the three."""
    primary = site.machines["a"].address
    for name, machine in site.machines.items():
        directory = machine.system.path("session")
        if name != "c":
            site.start_redis(name, "redis-server", "--dir", directory, "--save", "", "--requirepass", "PASSWORD",
                             "--masterauth", "PASSWORD", "--repl-diskless-sync-delay", "0",
                             *(["--replicaof", primary, "6379"] if name == "b" else []))
        machine.system.write("session/sentinel.conf", f"dir {directory}\nsentinel monitor mymaster {primary} 6379 2\n"
                                                      "sentinel auth-pass mymaster PASSWORD\n")
        site.start_redis(name, "redis-sentinel", f"{directory}/sentinel.conf", "--sentinel")
    await_fact(lambda: "master_link_status:up" in site.machines["b"].ask("-a", "PASSWORD", "INFO"), "Redis replicates")


def restore_from_witness(site):
    """The steps of disaster-recovery.md, with machine a as the full-size machine."""
    site.expect("c", "redis-cli RAFT SNAPSHOT", "(integer) 5312")
    for name in "ab":
        site.kill(name)
    site.expect("a", "find /var/lib/hamok -mindepth 1 -delete", "")
    site.expect("c", "systemctl stop hamok-server", "")
    subprocess.run(["cp", "-aT", *(site.machines[name].system.path("var/lib/hamok") for name in "ca")], check=True)
    site.follow(BACKUP, "Export a stopped node's data")
    restore_cluster(site)


def test_life_with_a_witness(prepared):
    site = Site(prepared, "abc")
    start_redis_with_sentinels(site)
    section = Section(WITNESS, "Move from Redis Sentinel on the same three machines")
    prepare_redis, *rest = section.sessions()
    site.run(prepare_redis)
    site.expect("a", FILL, "(nil)")
    site.configure("abc", section)
    for session in rest:
        site.run(session)
    site.expect("a", "redis-cli DBSIZE", "(integer) 20000")
    site.follow(WITNESS, "Change a node's role")
    restore_from_witness(site)
