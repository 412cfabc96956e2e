"""A pytest plugin that runs the cases marked `isolated` in a child pytest, as root in namespaces of its own.

The child has its own mounts and processes, which end with it, and gets its own network from enter(). It may change its
environment. Consecutive cases of one group share a child and its fixtures, and different groups can run side by side.
A group is a file, or the cases of a folder that are marked `isolated("NAME")`. The parent logs the child's reports."""
import ctypes
import functools
import multiprocessing.connection
import os
import pathlib
import subprocess
import sys
import tempfile

import pytest

from harness import build
from harness.process import die_with_parent

UNSHARE = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
# Process 1 must reap orphans, because Podman takes a zombie for a live process.
INIT = ["bash", "-c", '"$@"; exit', "init"]
CLONE_NEWNET = 0x40000000
DESCRIPTOR = "HAMOK_ISOLATION_FD"

parent = multiprocessing.connection.Connection(int(os.environ.pop(DESCRIPTOR))) if DESCRIPTOR in os.environ else None
children = {}  # in the parent, by group
unsent = []  # in the child, the reports of the running case


def enter():
    """Gives the child a network with only loopback, and an empty /run. Call it once, after all downloads and before
    any thread starts. Returns a directory that disappears with the child."""
    assert parent is not None, "the case needs the marker `isolated`"
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)  # "ip netns" has its names there
    work = pathlib.Path(tempfile.mkdtemp(dir="/run"))
    work.chmod(0o755)
    return work


@functools.cache
def obstacle():
    """The reason why there can be no child, if any."""
    if os.geteuid() != 0:
        return "needs root"
    done = subprocess.run([*UNSHARE, "--net", "true"], capture_output=True, text=True, check=False)
    return f"namespaces can't be made: {done.stderr.strip()}" if done.returncode != 0 else None


def group_of(item):
    marker = item and item.get_closest_marker("isolated")
    return marker and os.path.relpath(item.path.with_name(*marker.args or [item.path.name]), build.TESTS)


def name_of(item):
    """Unique in its folder."""
    return item and f"{item.path.name}::{item.name}"


def is_for_child(item):
    return parent is None and group_of(item) and not obstacle()


class Child:
    def __init__(self, folder):
        self.connection, theirs = multiprocessing.Pipe()
        self.output = tempfile.TemporaryFile("w+", errors="replace")
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
        with theirs:
            self.process = subprocess.Popen(
                [*UNSHARE, *INIT, sys.executable, "-m", "pytest", "-m", "long or not long", folder],
                env={**environment, DESCRIPTOR: str(theirs.fileno())}, pass_fds=[theirs.fileno()],
                stdin=subprocess.DEVNULL, stdout=self.output, stderr=self.output, preexec_fn=die_with_parent)

    def run(self, item, following):
        """The reports of the case. Without a following case, its teardown includes all fixtures."""
        self.connection.send((name_of(item), name_of(following)))
        return [item.config.hook.pytest_report_from_serializable(config=item.config, data=data)
                for data in self.connection.recv()]

    def end(self):
        """Returns the child's own output."""
        self.connection.close()
        self.process.wait()
        with self.output:
            self.output.seek(0)
            return self.output.read()


def run_in_child(item, nextitem):
    group = group_of(item)
    following = nextitem if group_of(nextitem) == group else None
    if group not in children:
        children[group] = Child(item.path.parent)
    try:
        reports = children[group].run(item, following)
    except (EOFError, ConnectionError):
        text = f"the child pytest has ended:\n{children.pop(group).end()}"
        return [pytest.TestReport(item.nodeid, item.location, {}, *outcome, user_properties=item.user_properties)
                for outcome in (("failed", text, "call"), ("passed", None, "teardown"))]
    if following is None:
        children.pop(group).end()
    return reports


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    for item in filter(group_of, items):
        item.add_marker(pytest.mark.xdist_group(group_of(item)), append=False)


def pytest_runtest_setup(item):
    if parent is None and group_of(item):
        pytest.skip(obstacle())


@pytest.hookimpl(tryfirst=True)
def pytest_timeout_set_timer(item):
    """The child applies the timeout."""
    return True if is_for_child(item) else None


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    if not is_for_child(item):
        return None
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    for report in run_in_child(item, nextitem):
        report.nodeid = item.nodeid  # xdist has appended the group.
        item.ihook.pytest_runtest_logreport(report=report)
    item.session._setupstate.teardown_exact(nextitem)  # The previous case has left this one's folder set up.
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


def pytest_sessionfinish():
    while children:
        children.popitem()[1].end()


def pytest_runtest_logreport(report):
    if parent is not None:
        unsent.append(report)


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    """The child runs the cases that the parent names."""
    if parent is None:
        return None
    config, items = session.config, {name_of(item): item for item in session.items}
    while True:
        try:
            name, following = parent.recv()
        except EOFError:
            return True
        config.hook.pytest_runtest_protocol(item=items[name], nextitem=items.get(following))
        parent.send([config.hook.pytest_report_to_serializable(config=config, report=each) for each in unsent])
        unsent.clear()
