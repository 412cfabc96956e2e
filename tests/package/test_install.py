"""What a person without our scripts does: git clone, meson setup, meson install. The installed server must
need nothing of the clone, which is gone when it starts.

usage: tests/package/test_install.py CHECKOUT WORK

Ends with "N passed, N failed", or exits with 77 (skipped) if CHECKOUT has no history."""
import os
import shutil
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))

from harness import nodes

SKIPPED = 77
PATIENCE_SECONDS = 60


def run(*command, **options):
    """Quiet, unless it fails."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                          stderr=subprocess.STDOUT, check=False, **options)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}\n{' '.join(command)}: status {done.returncode}")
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


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    checkout, work = sys.argv[1:]
    if not os.path.exists(os.path.join(checkout, ".git")):
        print("*** SKIPPED, NOT TESTED: this checkout has no history to clone ***")
        sys.exit(SKIPPED)
    shutil.rmtree(work, ignore_errors=True)
    os.makedirs(work)
    place = install(checkout, work)
    results = []

    def check(fact, text):
        results.append(bool(fact))
        if not fact:
            print(f"FAILED {text}")

    for page in ("man1/hamok-server.1", "man5/hamok.conf.5"):
        check(os.path.getsize(os.path.join(place, "share", "man", page)) > 0, page)
    run(os.path.join(place, "bin", "hamok-certificates"), "tls", cwd=work)
    check(os.path.exists(os.path.join(work, "tls", "server.crt")), "the certificate helper works")
    check(os.access(os.path.join(place, "bin", "hamok-move-in"), os.X_OK), "the program that moves a Redis Cluster in")
    with nodes.Cluster(os.path.join(place, "bin", "hamok-server"), 3) as cluster:
        check(answers(cluster[0], "SET greeting hello", b"+OK\r\n"), "a write through one node")
        leader, *others = sorted(cluster, key=lambda node: b"slave" in node.ask("ROLE"))
        leader.kill()
        check(all(answers(node, "GET greeting", b"$5\r\nhello\r\n") for node in others),
              "it outlives the leader")
        check(answers(others[0], "SET greeting again", b"+OK\r\n"), "the others go on")
        leader.start()
        check(answers(leader, "GET greeting", b"$5\r\nagain\r\n"), "it comes back")
    shutil.rmtree(work)

    print(f"{results.count(True)} passed, {results.count(False)} failed")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
