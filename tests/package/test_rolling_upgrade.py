"""Runs the procedures of docs/operate/upgrade.md on a cluster that hamok-init has set up."""
import shutil

import pytest

from harness.checks import check, expect
from harness.examples import Section
from harness.waits import await_fact
from package.machines import CONF, UNIT
from package.sites import Site
from package.test_package import changed_package

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, pytest.mark.isolated("installed"), pytest.mark.starts_first]

PAGE = "docs/operate/upgrade.md"
# The machines see the packages of the test's own machine, which apt would take seconds to read.
APT_OPTIONS = """Dir::Etc::SourceList /dev/null; Dir::Etc::SourceParts /dev/null;
DPkg::Options { --force-unsafe-io; };
"""


def await_health(site):
    await_fact(lambda: site.execute(site.machines["a"], "hamok status")[0] == 0, "the cluster is healthy")


def upgrade(site, name, package):
    machine = site.machines[name]
    install, status = Section(PAGE, "Rolling upgrade").steps()
    shutil.copy(package, machine.system.path(f"session/{install.command.split()[-1]}"))
    machine.system.write("etc/apt/apt.conf.d/99test", APT_OPTIONS)
    machine.system.replace_program("usr/bin/mandb", "exit 0")  # It would index all man pages of the machine.
    configuration = machine.system.read(CONF)
    exit_status, output = site.execute(machine, install.command)
    expect(exit_status, 0, output)
    expect(machine.system.read(CONF), configuration, "the package keeps hamok.conf")
    check(f"try-restart {UNIT}" in machine.system.asked(), "the package asks for a restart")
    site.expect(name, "systemctl restart hamok-server", "")
    site.run([status])


def move_snapshots(site):
    """The machines stay the same. tests/arm64 changes the architecture."""
    pause, save, unpause = Section("docs/reference/platforms.md", "Move the snapshots").sessions()
    site.run(pause + save)
    for name in "abc":
        site.expect(name, "systemctl stop hamok-server", "")
    for name in "abc":
        site.expect(name, f"systemctl start {'' if name == 'c' else '--no-block'} hamok-server", "")
    site.run(unpause)


def test_upgrade(prepared):
    package, work, _ = prepared
    site = Site(prepared, "abc")
    hold, finish = Section(PAGE, "Roll back").sessions()
    # Held from its first start, the cluster has the feature level of the previous release.
    set_up = Section("docs/start/cluster.md", "Set up a cluster with one command").steps()
    first_start = next(index for index, step in enumerate(set_up) if "systemctl" in step.command)
    site.run(set_up[:first_start] + hold + set_up[first_start:])
    site.expect("a", "hamok cli SET upgraded no", "OK")

    def is_raised(machine):
        return "All members support peer protocol version 25" in machine.log()

    newer = changed_package(package, work, "next", "")
    for name in sorted("abc", key=lambda name: "raft_role:leader" in
                       site.execute(site.machines["a"], f"hamok cli -h {name}.example INFO raft")[1]):
        upgrade(site, name, newer)
    check(not any(map(is_raised, site.machines.values())), "one node holds the feature level")
    site.run(finish)
    await_fact(lambda: all(map(is_raised, site.machines.values())), "all nodes log the new feature level")

    await_health(site)
    move_snapshots(site)
    site.expect("a", "hamok cli SET upgraded yes GET", '"no"')
