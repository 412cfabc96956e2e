"""Runs the manual's examples for machines with the package as they are written, and compares their
output: installation, migration, bootstrap, backup, restore, node replacement and daily operations."""
import dataclasses
import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.checks import check
from harness.examples import Section, check_recovery, check_step, run_in_terminal
from harness.waits import await_fact
from package.machines import System, library_packages
from package.sites import Site

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, pytest.mark.isolated("installed"), pytest.mark.starts_first]

BACKUP = "docs/operate/backup-and-restore.md"
CLUSTER = "docs/start/cluster.md"
MEMBERSHIP = "docs/operate/membership.md"
WITNESS = "docs/operate/witness.md"
STATUS = "redis-cli --raw RAFT STATUS"
# With "greeting", the 20000 keys of the manual's examples.
FILL = """redis-cli EVAL "for i = 2, 20000 do redis.call('SET', i, i) end" 0"""


def on(name, steps):
    """The steps for machine a, as they are repeated on another machine."""
    return [dataclasses.replace(step, machine=name) for step in steps]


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


def test_libhamok(prepared):
    package, work, installed = prepared
    system = System(work, "library", installed.root)
    check(all(map(system.install, library_packages(package))), "the library's packages can be installed")
    check(system.run("man", "--where", "hamok_start"), "a function's name finds the man page")
    check(system.run("sh", "-c", "test $(pkg-config --variable=prefix hamok) = /usr"), "pkg-config has the prefix")
    section = Section("docs/start/hamok-library.md", "Quick start")
    system.write("map.c", *section.blocks("c"))
    for step in section.steps():
        check_step(step, lambda command: run_in_terminal(system.inside("bash", "-ec", command),
                                                         env={"PATH": "/usr/sbin:/usr/bin"}))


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


def test_hamok_init(prepared):
    site = Site(prepared, "abcd")
    site.follow(CLUSTER, "Set up a cluster with one command")
    add, start = Section(CLUSTER, "Add a machine").sessions()
    clients = "hamok cli CLIENT LIST"
    with ThreadPoolExecutor(1) as other_terminal:
        added = other_terminal.submit(site.run, add)
        await_fact(lambda: added.done() or "cmd=raft|add" in site.execute(site.machines["a"], clients)[1], "it waits")
        site.run(start)
        added.result()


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
    announce, start = section.sessions()
    site.expect("a", "redis-cli RAFT TRANSFER 2", "OK")
    site.kill("c")
    site.configure("d", section)
    with ThreadPoolExecutor(1) as other_terminal:
        announced = other_terminal.submit(site.run, announce)
        await_fact(lambda: announced.done()
                   or "cmd=raft|add" in site.execute(site.machines["a"], "redis-cli CLIENT LIST")[1],
                   "RAFT ADD waits")
        site.run(start)
        announced.result()
    await_fact(lambda: re.search(r"d.example:6379 +voter", site.execute(site.machines["a"], STATUS)[1]), "d votes")
    site.expect("d", "redis-cli GET greeting", '"hello"')


def test_life_of_a_cluster(prepared):
    site = Site(prepared, "abcd")
    bootstrap = Section(CLUSTER, "Write the configuration yourself")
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
