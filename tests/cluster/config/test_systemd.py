"""What the server tells systemd: its status text, and whether a restart can help."""
import grp
import os
import socket
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.waits import PATIENCE_SECONDS


def fail(directory, arguments, wrapper=(), **environment):
    return subprocess.run([*wrapper, build.SERVER, "--dir", directory, "--port", str(nodes.free_port([])), *arguments],
                          env={**os.environ, **environment}, capture_output=True, text=True, check=False,
                          timeout=PATIENCE_SECONDS)


@pytest.mark.smoke
@pytest.mark.parametrize("arguments, status", [
    ("--maxmemroy 1gb", 78),
    ("--raft-election-timeout 60", 78),
    ("--rename-command nosuch other", 78),
    ("--port 16001 --http-port 16001", 78),
    ("--include not-mounted-yet.conf", 1),
    ("--requirepass-file not-mounted-yet", 1),
    ("--dir /dev/null/not-mounted-yet", 1),
    ("--bind 192.0.2.1", 1),
])
def test_only_a_wrong_directive_prevents_a_restart(directory, arguments, status):
    expect(fail(directory, arguments.split(), HAMOK_EX_CONFIG="yes").returncode, status, "the status for the unit")
    expect(fail(directory, arguments.split()).returncode, 1, "the status otherwise")


def test_advice_for_unixsocketgroup(directory):
    """As with PrivateUsers, the group does not exist in the server's namespace."""
    wrapper = ["unshare", "--map-root-user"]
    if subprocess.run([*wrapper, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this user can't create namespaces")
    group = grp.getgrgid(1).gr_name
    done = fail(directory, ["--unixsocket", "socket", "--unixsocketgroup", group], wrapper, HAMOK_EX_CONFIG="yes")
    check(f"SupplementaryGroups={group}" in done.stderr and "another path" not in done.stderr, done.stderr)
    expect(done.returncode, 78, "the status")


def test_status_text(directory, monkeypatch):
    def await_status(text):
        """Returns the notifications up to that one."""
        seen = []
        while not seen or text not in seen[-1]:
            seen.append(systemd.recv(4096).decode())
        return "\n".join(seen)

    first, second = nodes.Cluster(build.SERVER, 2).nodes
    first.command += ["--supervised", "systemd"]
    monkeypatch.setenv("NOTIFY_SOCKET", str(directory / "notify"))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(directory / "notify"))
        systemd.settimeout(PATIENCE_SECONDS)
        first.start()
        check("READY" not in await_status("STATUS=bootstrap is waiting for %s:%d" % second.address), "not ready")
        second.start()
        await_status("READY=1")
        second.kill()
        await_status("STATUS=No quorum: node")
        second.start()
        await_status("STATUS=Ready to accept connections")
