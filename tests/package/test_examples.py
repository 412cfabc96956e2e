"""Runs the manual's procedures for machines with the package as they are written, and compares their output:
installation, bootstrap, membership, backup, restore and disaster recovery."""
import dataclasses
import datetime
import glob
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.checks import check, expect
from harness.examples import Section, check_recovery, check_step, run_in_terminal
from harness.waits import await_fact
from package import rescue
from package.machines import CONF, System, library_packages
from package.sites import Site

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, pytest.mark.isolated("installed"), pytest.mark.starts_first]

ADMIN = "docs/operate/admin.md"
BACKUP = "docs/operate/backup-and-restore.md"
OFFLINE = "docs/reference/backups.md"
BY_HAND = "docs/reference/by-hand.md"
MEMBERSHIP = "docs/operate/membership.md"
RECOVERY = "docs/operate/disaster-recovery.md"
WITNESS = "docs/operate/witness.md"
SET_UP = "docs/start/cluster.md", "Set up a cluster with one command"
SAMPLE_TIME = "2023-11-14T22:13:20.250Z"
# With "greeting", the 20000 keys of the manual's examples.
FILL = """hamok cli EVAL "for i = 2, 20000 do redis.call('SET', i, i) end" 0"""
EMPTY = "find /var/lib/hamok -mindepth 1 -delete"


def on(name, steps):
    """The steps for one machine, as they are repeated on another."""
    return [dataclasses.replace(step, machine=name) for step in steps]


def replacing(old, new, steps):
    return [dataclasses.replace(step, command=step.command.replace(old, new), output=step.output.replace(old, new))
            for step in steps]


def run_while_it_waits(site, waiting, meanwhile, cli="hamok cli"):
    """`waiting` ends with a command that waits for a new node, which the steps in `meanwhile` start."""
    def waits():
        return any("cmd=raft|add" in site.execute(site.machines["a"], f"{cli} -h {name}.example CLIENT LIST")[1]
                   for name in "abc")

    site.run(waiting[:-1])
    with ThreadPoolExecutor(1) as other_terminal:
        added = other_terminal.submit(site.run, waiting[-1:])
        await_fact(lambda: added.done() or waits(), "RAFT ADD waits")
        site.run(meanwhile)
        added.result()


def add(site, name):
    run_while_it_waits(site, *(replacing("d.example", f"{name}.example", session)
                               for session in Section(MEMBERSHIP, "Add a node").sessions()))


def expect_healthy(site):
    healthy, _ = Section(ADMIN, "Check the cluster").steps()
    site.run([healthy])


def await_serving(site):
    site.expect("a", "hamok cli -h a.example INFO raft | grep raft_serves", "raft_serves:1")


def expect_data(site, name):
    site.expect("a", f"printf 'GET greeting\\nDBSIZE' | hamok cli -h {name}.example", '"hello"\n(integer) 20000')


def change_data(site):
    site.expect("a", "hamok cli SET greeting changed", "OK")


def lose(site, names):
    for name in names:
        site.kill(name)
    for name in names:
        site.expect(name, EMPTY, "")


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


def restore_online(site):
    site.follow(BACKUP, "Back up")
    site.expect("a", "hamok cli -h a.example FLUSHALL", "OK")
    site.follow(BACKUP, "Keep the writes after a FLUSHALL")
    site.follow(BACKUP, "Undo a FLUSHALL")
    expect_data(site, "c")
    change_data(site)
    before_flush = datetime.datetime.fromisoformat(site.samples[SAMPLE_TIME]) - datetime.timedelta(milliseconds=1)
    site.samples[SAMPLE_TIME] = before_flush.isoformat()
    site.follow(BACKUP, "Restore to a given time")
    expect_data(site, "c")
    change_data(site)
    site.follow(BACKUP, "Restore without a restart")
    expect_data(site, "c")
    site.follow(BACKUP, "Turn on the history")


def skip_crashing_command(site):
    """With one node down, the skip is not automatic. The test is the supervisor of the other two."""
    def have_halted():
        for machine in running:
            if machine.process.poll() is not None:
                machine.start()
        return all("Halted at index" in machine.log() for machine in running)

    running = [site.machines[name] for name in "ab"]
    site.kill("c")
    site.run(Section(ADMIN, "Check the cluster").steps()[1:])
    await_serving(site)
    with ThreadPoolExecutor(1) as client:
        client.submit(site.execute, site.machines["a"], "hamok cli -h a.example RAFT CRASH")
        await_fact(have_halted, "both nodes halt")
    site.follow(RECOVERY, "If a node stays halted")
    await_serving(site)


def recover_lost_quorum(site):
    site.expect("a", "hamok cli -h a.example RAFT BARRIER", "(integer) 5312")
    lose(site, "bc")
    site.follow(BACKUP, "Export a stopped node's data")
    site.machines["a"].start()
    site.expect("a", "hamok cli -h a.example INFO raft | grep raft_state:", "raft_state:up")
    rescue.recover(site)
    site.expect("a", "cd hamok-setup; echo *.example removed_machines/*",
                "a.example removed_machines/b.example.1 removed_machines/c.example.1")
    add(site, "b")
    expect_data(site, "b")


def test_backup_and_disaster_recovery(prepared):
    site = Site(prepared, "abc")
    init, *rest = Section(*SET_UP).steps()
    site.run([init])
    site.expect("a", "sed -i '$a enable-debug-command yes' hamok-setup/*/hamok.conf", "")  # for RAFT CRASH
    site.run(rest)
    expect_healthy(site)
    site.follow(ADMIN, "Run a Redis command")
    site.expect("a", FILL, "(nil)")
    restore_online(site)
    skip_crashing_command(site)
    recover_lost_quorum(site)


def repair_corrupt_node(site):
    site.expect("a", "hamok cli -h c.example SET greeting hello", "OK")
    site.expect("c", "systemctl stop hamok-server", "")
    site.expect("c", "sed -i 's/hello/jello/' /var/lib/hamok/log-*[0-9]", "")
    site.expect("c", "systemctl start hamok-server", "")
    site.follow(RECOVERY, "Corrupt log or snapshot")
    expect_healthy(site)


def move_node(site):
    copy, start = Section(MEMBERSHIP, "Move a node").sessions()
    site.run(copy)
    site.swap_names("c", "d")
    site.run(replacing("d.example", "c.example", start))
    site.expect("d", EMPTY, "")


def start_single_node(site):
    init, *rest = Section(*SET_UP).steps()
    site.run(replacing(" b.example c.example", "", [init]))
    site.run(replacing(" --no-block", "", [step for step in rest if not re.search("[bc].example", step.command)]))
    site.expect("a", FILL, "(nil)")


def restore_single_node_twice(site):
    site.follow(BACKUP, "Back up")
    site.expect("a", "cp /backup/*/dump.rdb /backup", "")
    for _ in range(2):
        change_data(site)
        site.follow(OFFLINE, "Restore a single node")
    site.expect("a", "cd /var/lib/hamok && echo before-restore-*/node", "before-restore-1/node before-restore-2/node")


def test_membership(prepared):
    site = Site(prepared, "abcd")
    start_single_node(site)
    restore_single_node_twice(site)
    for name in "bc":
        add(site, name)
    site.follow(MEMBERSHIP, "Keep a node from leading")
    site.follow(MEMBERSHIP, "Transfer leadership")
    for name in "ab":  # b is the leader.
        site.run(replacing("a.example", f"{name}.example", Section(MEMBERSHIP, "Rolling restart").steps()))
    repair_corrupt_node(site)
    move_node(site)
    expect_data(site, "c")

    lose(site, "c")
    site.follow(MEMBERSHIP, "Replace a lost volume")
    expect_data(site, "c")
    site.follow(MEMBERSHIP, "Replace lost volumes automatically")
    lose(site, "c")
    site.expect("c", "systemctl start hamok-server", "")
    expect_healthy(site)

    add(site, "d")
    expect_data(site, "d")
    site.follow(MEMBERSHIP, "Remove a node")
    site.expect("d", EMPTY, "")
    site.kill("c")
    _, start = Section(MEMBERSHIP, "Add a node").sessions()
    run_while_it_waits(site, Section(MEMBERSHIP, "Replace a dead node").steps(), start)
    expect_healthy(site)
    expect_data(site, "d")


def restore_cluster_twice(site):
    move_aside, put_backup, start = Section(OFFLINE, "Restore a cluster").sessions()
    system, identities = site.machines["c"].system, set()
    for _ in range(2):
        identities.add(system.read("var/lib/hamok/node"))
        for name in "abc":
            site.run(on(name, move_aside))
        site.run(put_backup + start)
        expect_data(site, "b")
        change_data(site)
    kept = [system.read(path) for path in glob.glob(system.path("var/lib/hamok.old-*/node"))]
    expect((len(kept), set(kept)), (2, identities), "each restore has set the directory aside")


def test_witness(prepared):
    site = Site(prepared, "abc")
    site.follow(WITNESS, "Set up a witness")
    site.run(Section(*SET_UP).steps()[1:])
    site.expect("a", FILL, "(nil)")
    to_witness, start = Section(WITNESS, "Change a node's role").sessions()
    run_while_it_waits(site, replacing(" --witness", "", to_witness), start)
    expect_data(site, "c")
    run_while_it_waits(site, to_witness, start)
    site.expect("a", "hamok cli -h c.example INFO raft | grep raft_node_role", "raft_node_role:witness")
    site.expect("a", "hamok cli -h c.example RAFT SNAPSHOT", "(integer) 5312")
    lose(site, "ab")
    site.follow(RECOVERY, "Recover from a witness")
    restore_cluster_twice(site)


def test_first_start(prepared):
    site = Site(prepared, "a")
    _, first_start = Section("docs/start/install.md", "Debian package").sessions()
    site.run(first_start)
    site.expect("a", "redis-cli SET greeting hello", "OK")
    site.follow("docs/reference/backups.md", "SAVE and `redis-cli --rdb`")
    site.expect("a", "hamok-server --check-dump /backup/dump.rdb | grep ^keys", "keys: 1")
    site.expect("a", FILL.replace("hamok cli", "redis-cli"), "(nil)")
    stop, inspect, confirm, start = Section(BY_HAND, "Recover from a lost quorum").steps()
    site.run([stop])
    check_recovery(inspect, confirm, lambda command: site.execute(site.machines["a"], command))
    site.run([start])
    site.expect("a", "redis-cli DBSIZE", "(integer) 20000")


def test_by_hand(prepared):
    site = Site(prepared, "abcd")
    bootstrap = Section(BY_HAND, "Write the configuration yourself")
    site.configure("abc", bootstrap)
    site.run(bootstrap.steps())
    site.follow(BY_HAND, "Leader priorities")
    to_witness = Section(BY_HAND, "Change a role with a restart").steps()
    site.run(to_witness)
    site.run(replacing("witness", "data", to_witness))
    site.expect("c", "redis-cli GET greeting", '"hello"')

    section = Section(BY_HAND, "Add, replace or remove a node")
    replace, remove = section.sessions()
    site.kill("c")
    join = re.search("`(join .*?)`", section.text)[1]
    site.machines["d"].system.write(CONF, re.sub("cluster .*", join, bootstrap.configuration()))
    run_while_it_waits(site, replace, on("d", bootstrap.steps()[2:3]), "redis-cli")
    await_fact(lambda: re.search(r"d.example:6379 +voter",
                                 site.execute(site.machines["a"], "redis-cli --raw RAFT STATUS")[1]), "d votes")
    site.expect("d", "redis-cli GET greeting", '"hello"')
    site.run(remove)
