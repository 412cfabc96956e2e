"""Ledgers in real nodes: INFO, restarts, files, and scripts that run again."""
import os
import subprocess

import pytest

from harness import build, nodes
from harness.admin import Admin
from harness.agent_link import DONE, NO_LEDGER, NOT_KEPT, Link
from harness.checks import check, expect
from harness.connection import request
from harness.waits import wait_until


def clients_field(node, name):
    return int(dict(line.split(":", 1) for line in node.do("INFO", "clients").splitlines() if ":" in line)[name])


@pytest.mark.smoke
def test_info_and_a_script_that_runs_again(cluster):
    link = Link(cluster.follower())
    expect(link.do("SET k v"), b"+OK\r\n", "SET")
    script = "return type(redis.call('OBJECT', 'IDLETIME', KEYS[1]))"
    expect(link.do(("EVAL", script, "1", "k"), "INCR n"), b"$6\r\nnumber\r\n:1\r\n", "a script that polls the nodes")
    node = cluster.leader()
    expect((clients_field(node, "ledgers"), clients_field(node, "ledgers_detached")), (1, 0), "the ledgers")
    check(clients_field(node, "ledgers_kept_bytes") > 0, "the reply is kept")
    link.write(request("AGENT", "END", link.ledger, 0))
    link.connection.close()
    wait_until(lambda: clients_field(node, "ledgers") == 0, "the ledger ends", cluster)
    expect(clients_field(node, "ledgers_kept_bytes"), 0, "the kept replies")


def test_ledger_survives_a_restart_but_no_export_or_restore(directory):
    with nodes.Cluster(build.SERVER, 1) as (node,), nodes.Cluster(build.SERVER, 1) as (other,):
        link = Link(node)
        expect(link.do("SET n 0"), b"+OK\r\n", "SET")
        expect(node.do("SAVE"), "+OK", "SAVE")
        link.send("INCR n")
        expect(link.trailer(notes_state=False).replies, b":1\r\n", "INCR")
        node.kill()
        exported = os.path.join(directory, "exported.rdb")
        subprocess.run([build.SERVER, "--dir", node.directory, "--export", exported], capture_output=True, check=True)
        with open(exported, "rb") as file:
            check(b"hamok-ledgers" not in file.read(), "an export has no ledgers")
        node.start()
        nodes.wait_until_served([node])
        link.move(node)
        link.resend()
        frame = link.trailer(notes_state=False)
        expect((frame.flags & (DONE | NOT_KEPT), frame.replies), (DONE, b":1\r\n"), "the reply from the replayed log")

        expect(Admin.of([other]).run("restore", os.path.join(node.directory, "dump.rdb"), "--yes").returncode, 0,
               "the restore")
        link.move(other)
        link.resend()
        check(link.trailer().flags & NO_LEDGER, "a restored cluster does not know the ledger")
        expect(other.do("GET", "n"), "0", "the restored value")
