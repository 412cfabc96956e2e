"""npm's packages for the tests, installed once for a build folder; and how a test says that it can't
be run."""
import fcntl
import os
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
SKIPPED = 77
NAMES = ("redis", "ioredis", "bullmq", "bull", "redlock", "rate-limiter-flexible", "redis-6", "ioredis-6")


def skip(reason):
    if os.environ.get("HAMOK_REQUIRE_CLIENTS"):
        sys.exit(f"FAILED: a client library is missing: {reason}")
    print(f"*** SKIPPED, NOT TESTED: {reason} ***")
    sys.exit(SKIPPED)


def install(directory):
    """The programs of clients/ go there too: Node looks for packages beside them."""
    if shutil.which("node") is None or shutil.which("npm") is None:
        skip("there is no node or no npm")
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, "lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Two tests may share the directory.
        install_locked(directory)


def install_locked(directory):
    for name in ("package.json", "client.mjs", "sessions.mjs", "expiry.mjs", "bullmq.mjs", "locks.mjs",
                 "sentinel.mjs", "cluster.mjs"):
        shutil.copy(os.path.join(HERE, "clients", name), os.path.join(directory, "new"))
        os.replace(os.path.join(directory, "new"), os.path.join(directory, name))
    if all(os.path.isdir(os.path.join(directory, "node_modules", name)) for name in NAMES):
        return
    try:
        done = subprocess.run(["npm", "install", "--no-audit", "--no-fund", "--no-package-lock",
                               "--fetch-timeout=15000", "--fetch-retries=1"],
                              cwd=directory, capture_output=True, text=True, timeout=120)
    except subprocess.TimeoutExpired:
        skip("npm did not answer in time")
    if done.returncode != 0:
        skip(f"npm: {done.stderr.strip().splitlines()[-1:]}")
