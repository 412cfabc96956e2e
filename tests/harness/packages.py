"""npm's packages for the tests, installed once for a build folder; and how a test says that it can't
be run."""
import fcntl
import json
import os
import pathlib
import shutil
import subprocess

import pytest

HERE = os.path.dirname(os.path.abspath(__file__))
CLIENTS = os.path.join(HERE, "clients")


def skip(reason):
    if os.environ.get("HAMOK_REQUIRE_CLIENTS"):
        pytest.fail(f"a client library is missing: {reason}")
    pytest.skip(reason)


def install(directory, source=CLIENTS, with_dev=False):
    """Installs the package.json of `source`. Its programs are copied too: Node looks for packages beside them."""
    if shutil.which("node") is None or shutil.which("npm") is None:
        skip("there is no node or no npm")
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, "lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Two tests may share the directory.
        install_locked(directory, source, with_dev)


def install_locked(directory, source, with_dev):
    manifest = pathlib.Path(source, "package.json")
    for path in {manifest, pathlib.Path(CLIENTS, "rounds.mjs"), *manifest.parent.glob("*.mjs")}:
        shutil.copy(path, os.path.join(directory, "new"))
        os.replace(os.path.join(directory, "new"), os.path.join(directory, path.name))
    listed = json.loads(manifest.read_text(encoding="utf-8"))
    names = [*listed["dependencies"], *(listed["devDependencies"] if with_dev else ())]
    if all(os.path.isdir(os.path.join(directory, "node_modules", name)) for name in names):
        return
    try:
        done = subprocess.run(["npm", "install", "--no-audit", "--no-fund", "--no-package-lock",
                               "--fetch-timeout=15000", "--fetch-retries=1",
                               "--include=dev" if with_dev else "--omit=dev"],
                              cwd=directory, capture_output=True, text=True, timeout=120)
    except subprocess.TimeoutExpired:
        shutil.rmtree(os.path.join(directory, "node_modules"), ignore_errors=True)  # It would count as installed.
        skip("npm did not answer in time")
    if done.returncode != 0:
        skip(f"npm: {done.stderr.strip().splitlines()[-1:]}")
