"""What a person without our scripts does: git clone, meson setup, meson install. The installed server must
need nothing of the clone, which is gone when it starts."""
import os
import shutil
import subprocess
import time

import pytest

from harness import build, nodes, scope
from harness.checks import check
from harness.waits import PATIENCE_SECONDS

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, pytest.mark.starts_first]


def run(*command, **options):
    """Quiet, unless it fails."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                          stderr=subprocess.STDOUT, check=False, **options)
    check(done.returncode == 0, f"{done.stdout}\n{' '.join(command)}: status {done.returncode}")
    return done.stdout


def install(checkout, work):
    """Returns where it went."""
    clone, destination = os.path.join(work, "hamok"), os.path.join(work, "installed")
    run("git", "clone", "--quiet", f"file://{os.path.realpath(checkout)}", clone)
    run("meson", "setup", "build", "-Doptimization=0", cwd=clone)  # in a third of the time
    run("meson", "install", "-C", "build", "--destdir", destination, cwd=clone)
    shutil.rmtree(clone)
    return os.path.join(destination, "usr", "local")


def answers(node, command, reply):
    """Asked again while another leader is elected."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        if node.ask(command) == reply:
            return True
        time.sleep(0.05)
    return False


def test_install():
    if not (build.ROOT / ".git").exists():
        pytest.skip("this checkout has no history to clone")
    work = scope.directory(on_disk=True)
    place = install(build.ROOT, work)
    for page in ("man1/hamok.1", "man1/hamok-server.1", "man1/hamok-backup.1", "man5/hamok.conf.5"):
        check(os.path.getsize(os.path.join(place, "share", "man", page)) > 0, page)
    check(os.path.getsize(os.path.join(place, "share", "doc", "hamok-server", "NOTICE")) > 0, "the notices")
    run(os.path.join(place, "bin", "hamok-certificates"), "tls", cwd=work)
    check(os.path.exists(os.path.join(work, "tls", "server.crt")), "the certificate helper works")
    for name in ("hamok", "hamok-backup", "hamok-init", "hamok-move-in", "hamok-rebalance"):
        check(os.access(os.path.join(place, "bin", name), os.X_OK), name)
    with nodes.Cluster(os.path.join(place, "bin", "hamok-server"), 3) as cluster:
        check(answers(cluster[0], "SET greeting hello", b"+OK\r\n"), "a write through one node")
        leader, *others = sorted(cluster, key=lambda node: b"slave" in node.ask("ROLE"))
        leader.kill()
        check(all(answers(node, "GET greeting", b"$5\r\nhello\r\n") for node in others),
              "it outlives the leader")
        check(answers(others[0], "SET greeting again", b"+OK\r\n"), "the others go on")
        leader.start()
        check(answers(leader, "GET greeting", b"$5\r\nagain\r\n"), "it comes back")
