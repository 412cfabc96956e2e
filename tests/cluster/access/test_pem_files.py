"""Each reader of a certificate or key names the file that it cannot load, and the cause."""
import os
import pathlib
import shutil
import signal
import subprocess

import pytest

from harness import build, nodes, scope
from harness.admin import PROGRAM, Admin
from harness.checks import check, expect
from harness.waits import await_fact

CERTIFICATES = build.ROOT / "scripts/certificates"
GOOD = {"cert": "server.crt", "key": "server.key", "cacert": "ca.crt"}
DIRECTIVES = {"cert": "tls-cert-file", "key": "tls-key-file", "cacert": "tls-ca-cert-file"}
# The option, its file, and a word of the cause.
MISTAKES = [
    ("cert", "empty", "is empty"), ("key", "empty", "is empty"), ("cacert", "empty", "is empty"),
    ("cert", "crt.der", "DER"), ("key", "key.der", "DER"), ("cacert", "crt.der", "DER"),
    ("cert", "server.key", "swapped"), ("key", "server.crt", "swapped"), ("cacert", "ca.key", "swapped"),
    ("key", "locked.key", "encrypted"), ("key", "old-locked.key", "encrypted"),
]


def run(*command, **options):
    return subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, check=False, start_new_session=True, **options)


@pytest.fixture(scope="module")
def folder():
    path = pathlib.Path(scope.directory())
    subprocess.run([CERTIFICATES, path], check=True)
    (path / "empty").touch()
    for command in ("x509 -in server.crt -outform DER -out crt.der", "pkey -in server.key -outform DER -out key.der",
                    "pkey -in server.key -aes256 -passout pass:right -out locked.key",
                    "pkey -in server.key -traditional -aes256 -passout pass:right -out old-locked.key"):
        subprocess.run(["openssl", *command.split()], cwd=path, check=True)
    return path


def options(folder, names=None, **files):
    return [word for option, name in {**GOOD, **files}.items()
            for word in (f"--{(names or {}).get(option, option)}", f"{folder}/{name}")]


def expect_cause(text, path, cause):
    check(any(cause in line.partition(str(path))[2] for line in text.splitlines()), f"{path} and {cause!r} in: {text}")


def check_config(folder, *more, **files):
    return run(build.SERVER, "--check-config", "--dir", scope.directory(), "--tls-port", "1",
               *options(folder, DIRECTIVES, **files), *more)


def test_start(folder):
    for option, name, cause in [*MISTAKES, ("key", "client.key", "does not match"), ("cert", "none", "No such file")]:
        expect_cause(check_config(folder, **{option: name}).stdout, folder / name, cause)
    for more, name, cause in (
            (["--tls-key-file-pass", "wrong", "--tls-key-file"], "locked.key", "tls-key-file-pass is wrong"),
            (["--tls-dh-params-file"], "server.crt", "contains a certificate"),
            (["--tls-cluster", "yes", "--tls-client-cert-file", folder / "server.crt", "--tls-client-key-file"],
             "locked.key", "tls-client-key-file-pass is not set")):
        expect_cause(check_config(folder, *more, folder / name).stdout, folder / name, cause)
    expect(check_config(folder, "--tls-key-file-pass", "right", key="locked.key").returncode, 0, "the right passphrase")


@pytest.mark.smoke
def test_running_node(folder):
    copy = pathlib.Path(shutil.copytree(folder, scope.directory() + "/tls"))
    arguments = ["--tls-port", str(nodes.free_port([])), *options(copy, DIRECTIVES)]
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
        for option, name, cause in MISTAKES:
            expect_cause(node.do("CONFIG", "SET", DIRECTIVES[option], copy / name), copy / name, cause)
        shutil.copy(copy / "key.der", copy / "server.key")
        node.process.send_signal(signal.SIGHUP)
        await_fact(lambda: f"certificates: tls-key-file {copy}/server.key: the file is in the binary" in node.log(),
                   "a reload names the cause")


def test_hamok(folder):
    admin = Admin("--url", f"rediss://127.0.0.1:{nodes.free_port([])}")
    for option, name, cause in [*MISTAKES, ("key", "client.key", "does not match")]:
        expect_cause(admin.run("status", *options(folder, **{option: name})).stderr, folder / name, cause)


@pytest.mark.no_sanitizers
def test_move_in(folder):
    address = f"127.0.0.1:{nodes.free_port([])}"
    for option, name, cause in MISTAKES[1::2] + MISTAKES[2:3]:
        done = run(build.ROOT / "scripts/move-in", "follow", "--from", address, address,
                   *options(folder, **{option: name}), cwd=scope.directory())
        expect_cause(done.stdout, folder / name, cause)


@pytest.mark.no_sanitizers
def test_certificate_tools(folder):
    setup = pathlib.Path(scope.directory(), "setup")
    init = [PROGRAM + "-init", "--dir", setup]
    expect(run(*init, "a").returncode, 0, "a set-up")
    for command, target, name, cause in (
            ([CERTIFICATES, setup, "new"], "ca.crt", "empty", "is empty"),
            ([CERTIFICATES, setup, "new"], "ca.key", "server.crt", "swapped"),
            ([CERTIFICATES, setup, "new"], "ca.key", "locked.key", "encrypted"),
            ([*init, "--renew"], "ca.crt", "ca.key", "swapped"), ([*init, "--add", "b"], "ca.crt", "crt.der", "DER"),
            ([*init, "--renew"], "ca.key", "empty", "is empty"),
            ([*init, "--renew"], "a/node.key", "empty", "is empty")):
        os.rename(setup / target, setup / "kept")
        shutil.copy(folder / name, setup / target)
        done = run(*command)
        expect(done.returncode, 1, done)
        expect_cause(done.stdout, setup / target, cause)
        os.rename(setup / "kept", setup / target)
    expect(run(*init, "--renew").returncode, 0, "the intact files")
