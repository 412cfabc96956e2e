"""Unchanged Sentinel clients write while leadership is transferred, all nodes restart and the leader is killed.

Planned changes must cause no error, and nothing may lose an acknowledged write. The pauses are only
printed; `scripts/bench --parts sentinel` measures them."""
import shutil

import pytest

from harness import build, nodes, packages, sentinels
from harness.checks import check, expect
from harness.connection import Connection

pytestmark = [pytest.mark.libraries, pytest.mark.no_sanitizers]

PATIENT_SECONDS = 30  # a timeout that a loaded machine does not reach
IMPATIENT_SECONDS = 2


def run_fault(cluster, writers, fault, node):
    outcome = sentinels.survive(cluster, writers, fault, node)
    print(fault.__name__, {library: (round(pause, 2), errors[:2]) for library, (pause, errors) in outcome.items()},
          flush=True)
    return outcome


def check_data(cluster, writers):
    """A library may resend the one write that was unanswered when its connection broke, which happens at most twice."""
    writers.stop()
    connection = Connection(cluster.settled_leader())
    for writer in writers:
        stored = writer.stored(connection)
        expect([number for number in writer.acknowledged if number not in stored], [], f"{writer.library} loses")
        repeated = [number for number, count in stored.items() if count > 1]
        check(len(repeated) <= 2, f"{writer.library} repeats {repeated}")
    expect(connection.ask("FLUSHALL"), "+OK", "FLUSHALL")


def planned_changes(cluster, writers):
    """After the transfer, some clients stay on the former leader, which then restarts as a follower. If node-redis
    loses its Sentinel first, it drops that connection of its own accord and resends an unanswered write."""
    first = cluster.settled_leader()
    outcomes = [run_fault(cluster, writers, cluster.transfer, first)]
    second = cluster.settled_leader()
    (third,) = set(cluster.nodes) - {first, second}
    outcomes += [run_fault(cluster, writers, cluster.restart, node) for node in (third, first, second)]
    connection = Connection(cluster.settled_leader())
    for writer in writers:
        expect([error for outcome in outcomes for error in outcome[writer.library][1]], [], f"{writer.library} errors")
        repeats = sum(count - 1 for count in writer.stored(connection).values())
        check(repeats <= (1 if writer.library in ("redis", "redis-6") else 0), f"{writer.library} repeats {repeats}")


@pytest.fixture(autouse=True)
def installed():
    if shutil.which("sidekiq") is None:
        packages.skip("there is no ruby-sidekiq")
    packages.install(build.NPM)


@pytest.mark.parametrize("is_thorough, tls", [pytest.param(False, False, id="plain", marks=pytest.mark.full),
                                              pytest.param(True, False, id="thorough", marks=pytest.mark.long),
                                              pytest.param(True, True, id="thorough_tls", marks=pytest.mark.long)])
def test_planned_changes_and_kill(is_thorough, tls):
    """A thorough run adds the newer versions of the Node.js libraries, and a password."""
    libraries = sentinels.LIBRARIES + (sentinels.NEWER_LIBRARIES if is_thorough else ())
    with sentinels.Cluster(build.SERVER, arguments=nodes.CALM, tls=tls, network=is_thorough,
                           sentinel_password="secret" if is_thorough else None) as cluster:
        cluster.settled_leader()
        interval = 0.01 if is_thorough else 0.04
        with sentinels.Writers(cluster, libraries, build.NPM, PATIENT_SECONDS, interval=interval) as writers:
            planned_changes(cluster, writers)
            run_fault(cluster, writers, cluster.kill, cluster.settled_leader())
            check_data(cluster, writers)


@pytest.mark.long
@pytest.mark.parametrize("tls", [False, True], ids=["plain", "tls"])
@pytest.mark.parametrize("fault", ["partition", "freeze"])
def test_unreachable_leader(fault, tls):
    libraries = sentinels.LIBRARIES + sentinels.NEWER_LIBRARIES
    with sentinels.Cluster(build.SERVER, tls=tls, network=True, sentinel_password="secret") as cluster:
        cluster.settled_leader()
        with sentinels.Writers(cluster, libraries, build.NPM, IMPATIENT_SECONDS) as writers:
            run_fault(cluster, writers, getattr(cluster, fault), cluster.settled_leader())
            check_data(cluster, writers)
