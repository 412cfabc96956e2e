"""Each task with shards as one command, with the package and TLS, while an application writes and a leader dies."""
import subprocess

import pytest

from harness import scope
from harness.checks import check, expect
from harness.waits import wait_until
from package.sites import ENVIRONMENT, Site
from package.test_move_from_redis import find_leader, read_steps, restart_all, run_printed
from package.writer import Writer, as_app

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, pytest.mark.isolated("installed")]

KEYS = 50000
# A pipeline waits whenever it turns to another shard, so neighbouring keys share a hash tag.
FILL = f"seq {KEYS} | " + r"""awk '{ printf "SET {%d}%d %0200d\r\n", $1 / 100, $1, $1 }' | hamok cli --pipe"""


def start(site, name):
    site.systemctl(site.machines[name], ["start", "--no-block", "hamok-server"])


def await_health(site):
    site.expect("a", "hamok status --wait healthy", "...")


def run_without_leader(site, command, shard, moment):
    """Kills the leader of that shard when the command prints `moment`. It stays down until the command has
    ended, unless it is the shard's only node."""
    leader, is_killed = wait_until(lambda: find_leader(site, shard), "a leader"), False
    with subprocess.Popen(site.arguments(site.machines["a"], f"exec {command}"), text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=ENVIRONMENT) as process:
        scope.on_exit(process.kill)
        for line in process.stdout:
            print(line, end="")
            run_printed(site, [line])
            if moment in line and not is_killed:
                site.kill(leader)
                is_killed = True
                if len(shard) == 1:
                    start(site, leader)
    expect((process.returncode, is_killed), (0, True), command)
    if len(shard) > 1:
        start(site, leader)
    await_health(site)


def set_up(site):
    """Returns the writer. The first leader dies before the second shard has started."""
    site.expect("a", "hamok-init --shard a.example,b.example,c.example --shard d.example", "...")
    writer = Writer(site, *(as_app(site, name) for name in "abcd"))
    run_printed(site, [line for line in read_steps(site) if "d.example" not in line])
    leader = wait_until(lambda: find_leader(site, "abc"), "a leader")
    site.kill(leader)
    run_printed(site, [line for line in read_steps(site) if "d.example" in line])
    writer.await_writes()
    start(site, leader)
    await_health(site)
    site.expect("a", FILL, f"...\nerrors: 0, replies: {KEYS}")
    return writer


def expect_all_data(site, writer):
    writer.await_writes()
    writer.expect_no_loss(as_app(site, "a"))
    site.expect("a", "hamok cli DBSIZE", f"(integer) {KEYS + 100}")


def test_add_replace_and_remove(prepared):
    site = Site(prepared, "abcdgh")
    writer = set_up(site)
    for command, shard, moment in (("hamok shard add g.example", "abc", "Moving slots"),
                                    ("hamok add h.example --replace g.example", "g", "h.example is a voter"),
                                    ("hamok shard remove h.example --yes", "abc", "Moving slots")):
        run_without_leader(site, command, shard, moment)
        expect_all_data(site, writer)
    for name in "gh":
        site.kill(name)
    restart_all(site, "abcd")
    expect_all_data(site, writer)


def test_restore(prepared):
    site = Site(prepared, "abcd")
    writer = set_up(site)
    saved = writer.acknowledged()[-1]
    site.expect("a", "hamok backup /backup", "...")
    unsaved = len(writer.acknowledged()) + 1  # One write may be on its way.
    site.expect("a", "hamok cli DEL {0}1 {0}2 {0}3", "(integer) 3")
    writer.await_writes()
    discarded = writer.acknowledged()[unsaved:]
    run_without_leader(site, "hamok restore /backup/backup-* --yes", "abc", "Sending")
    writer.await_writes()
    restart_all(site, "abcd")
    site.expect("a", "hamok cli DBSIZE", f"(integer) {KEYS + 100}")
    lost = writer.lost(as_app(site, "a"))
    check(set(discarded) <= set(lost) and lost[0] > saved, "the restore goes back to the backup")
    expect([number for number in writer.acknowledged() if lost[0] <= number <= lost[-1]], lost, "a single gap")
    site.expect("a", "hamok restore hamok-restore/backup-* --yes", "...")
    expect(set(lost) & set(writer.lost(as_app(site, "a"))), set(), "the lost writes that the safety backup lacks")
