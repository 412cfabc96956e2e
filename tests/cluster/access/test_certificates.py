"""Operating TLS: renewals that go wrong, expiry warnings, and the log lines of failed peer
handshakes."""
import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time

import pytest

from harness import build, nodes, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

CERTIFICATES = build.ROOT / "scripts/certificates"
DAY = 24 * 60 * 60
CA_SETTINGS = """[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = any
[any]
commonName = supplied
"""
# Name: subject, key, issuer, and the day on which it expires. The leaves are server and client.
CHAIN_CERTIFICATES = {
    "root": ("root", "root", "root", 300),
    "old-root": ("root", "root", "old-root", 2),
    "expired-root": ("root", "root", "expired-root", -1),
    "rekeyed-root": ("root", "other", "rekeyed-root", 400),
    "other": ("other", "other", "other", 5),
    "expired-other": ("other", "other", "expired-other", -2),
    "cross-signed-root": ("root", "root", "other", -3),
    "middle": ("middle", "middle", "root", 200),
    "old-middle": ("middle", "middle", "root", 3),
    "server": ("server", "server", "middle", 364),
    "client": ("client", "server", "root", 364),
    "old-client": ("client", "server", "root", 4),
    "other-client": ("client", "server", "other", 364),
}
# The server's file, the CAs, the client's file, and the certificate whose expiry must be reported.
CHAINS = [
    ("server middle", "root", "client", "middle"),
    ("server middle", "old-root", "client", "old-root"),
    ("server middle", "expired-root", "client", "expired-root"),
    ("server old-middle", "root", "client", "old-middle"),
    ("server", "root old-middle", "client", "old-middle"),
    ("server old-middle", "root middle", "client", "old-middle"),
    ("server old-middle middle", "root", "client", "middle"),
    ("server middle", "expired-other other root", "client", "middle"),
    ("server middle", "expired-root old-root root", "client", "middle"),
    ("server middle", "root old-root", "client", "middle"),
    ("server middle", "old-root rekeyed-root", "client", "old-root"),
    ("server middle old-root", "root", "client", "middle"),
    ("server middle cross-signed-root", "root other", "client", "middle"),
    ("server middle", "root", "old-client", "old-client"),
    ("server middle", "root other", "other-client", "other"),
    ("server old-middle", "other", "client", "old-middle"),
    ("server middle", "expired-other other", "client", "other"),
]


def run(*command, **options):
    return subprocess.run(command, check=True, capture_output=True, **options).stdout


def reissue(folder, name, begins, ends, key=None):
    """Replaces NAME.crt by one for the same key, valid between these offsets from now, in seconds.
    Returns its expiry. `key` is the path of a copy of NAME.key."""
    now = int(time.time())
    dates = [time.strftime("%y%m%d%H%M%SZ", time.gmtime(now + offset)) for offset in (begins, ends)]
    with tempfile.TemporaryDirectory() as work:
        for file_name, text in (("settings", CA_SETTINGS), ("index", "")):
            with open(os.path.join(work, file_name), "w", encoding="ascii") as file:
                file.write(text)
        run("openssl", "req", "-new", "-key", key or f"{folder}/{name}.key", "-subj", f"/CN={name}",
            "-out", "request", cwd=work)
        run("openssl", "ca", "-batch", "-config", "settings", "-cert", f"{folder}/ca.crt",
            "-keyfile", f"{folder}/ca.key", "-startdate", dates[0], "-enddate", dates[1],
            "-in", "request", "-out", f"{folder}/new", cwd=work)
    os.rename(f"{folder}/new", f"{folder}/{name}.crt")
    return now + ends


def directives(folder, name="server", prefix="tls"):
    return [f"--{prefix}-cert-file", f"{folder}/{name}.crt", f"--{prefix}-key-file",
            f"{folder}/{name}.key", "--tls-ca-cert-file", f"{folder}/ca.crt", "--tls-cluster", "yes"]


def await_line(node, text):
    await_fact(lambda: text in node.log(), f"the log has {text!r}")


def test_the_tool_overwrites_no_key(directory):
    def contents():
        return {path.name: path.read_bytes() for path in directory.iterdir()}

    run(CERTIFICATES, directory)
    first = contents()
    (directory / "server.crt").unlink()
    (directory / "ca.key").rename(directory / "away")
    before = contents()
    done = subprocess.run([CERTIFICATES, directory], capture_output=True, check=False)
    expect((done.returncode, contents()), (1, before), "a renewal without the CA's key changes nothing")

    (directory / "away").rename(directory / "ca.key")
    (directory / "server.key").chmod(0o400)
    before = contents()
    as_user = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
    done = subprocess.run([*as_user, CERTIFICATES, directory], capture_output=True, check=False)
    expect((done.returncode, contents()), (1, before), "nor does one with a read-only key")

    (directory / "server.key").rename(directory / "target")
    (directory / "server.key").symlink_to("target")
    (directory / "target").chmod(0o640)
    for name in ("server", "ca"):
        (directory / f"{name}.crt").unlink(missing_ok=True)
        check(f"{name}.key.1".encode() in run(CERTIFICATES, directory), "the output names the old key")
        expect(contents()[f"{name}.key.1"], first[f"{name}.key"], "the old key")
        expect(run("openssl", "pkey", "-pubout", "-in", directory / f"{name}.key"),
               run("openssl", "x509", "-noout", "-pubkey", "-in", directory / f"{name}.crt"), "the new pair")
        check(contents()[f"{name}.key"] != first[f"{name}.key"], "a renewal still rotates the key")
    expect((directory / "target").read_bytes(), contents()["server.key"], "the file stays, and so does its owner")
    modes = {path.name: path.stat().st_mode & 0o777 for path in directory.glob("*.key*")}
    expect(modes, {"server.key": 0o640, "client.key": 0o600, "ca.key": 0o600, "server.key.1": 0o600,
                   "ca.key.1": 0o600}, "the modes")


def test_renewals():
    folder = scope.directory()
    run(CERTIFICATES, folder)
    reissue(folder, "client", -DAY, 25 * DAY)
    cluster = nodes.Cluster(build.SERVER, 1, ["--tls-port", str(nodes.free_port([])), *directives(folder),
                                              *directives(folder, "client", "tls-client")])
    if os.geteuid() == 0:  # root would read a file of mode 0
        cluster.nodes[0].command[:0] = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
    with cluster as (node,):
        client = Connection(node)

        def expiry():
            return int(client.info("tls_certificate_expires"))

        await_line(node, f"{folder}/client.crt expires in 25 days")
        old = expiry()

        readable = shutil.copy(f"{folder}/server.key", f"{folder}/copy.key")
        os.chmod(f"{folder}/server.key", 0)
        renewed = reissue(folder, "server", -DAY, 20 * DAY, readable)
        await_line(node, f"tls-key-file {folder}/server.key: Permission denied")
        expect(expiry(), old, "an unreadable key leaves the old certificate in use")
        os.chmod(f"{folder}/server.key", 0o600)
        await_fact(lambda: expiry() == renewed, "chmod alone causes a reload")
        await_line(node, f"{folder}/server.crt expires in 20 days")

        reissue(folder, "server", -2 * DAY, -DAY)
        await_line(node, f"tls-cert-file {folder}/server.crt: the certificate has expired")
        expect(expiry(), renewed, "an expired certificate does not replace a valid one")

        reissue(folder, "server", DAY, 2 * DAY)
        node.process.send_signal(signal.SIGHUP)
        await_line(node, f"tls-cert-file {folder}/server.crt: the certificate is not valid yet")
        expect(expiry(), renewed, "nor does one that is not valid yet")

        early = reissue(folder, "server", 3, 22 * DAY)
        node.process.send_signal(signal.SIGHUP)
        await_fact(lambda: expiry() == early, "it is loaded when it becomes valid")

        reissue(folder, "client", -2 * DAY, -DAY)
        node.process.send_signal(signal.SIGHUP)
        await_line(node, f"tls-client-cert-file {folder}/client.crt: the certificate has expired")

        expired = reissue(folder, "server", -3 * DAY, -2 * DAY)
        expect(client.do("CONFIG", "SET", "tls-cert-file", f"{folder}/server.crt"), "+OK", "CONFIG SET")
        expect(expiry(), expired, "CONFIG SET loads what it is told to")
        await_line(node, f"{folder}/client.crt has expired: renew it")


def issue_chain_certificates(folder):
    """Returns the expiry of each."""
    now = int(time.time())
    (folder / "settings").write_text(f"{CA_SETTINGS}[authority]\nbasicConstraints = critical, CA:true\n[leaf]\n")
    for key in {row[1] for row in CHAIN_CERTIFICATES.values()}:
        run("openssl", "genpkey", "-algorithm", "ed25519", "-out", f"{key}.key", cwd=folder)
    for name, (subject, key, issuer, day) in CHAIN_CERTIFICATES.items():
        dates = [time.strftime("%y%m%d%H%M%SZ", time.gmtime(now + days * DAY)) for days in (-10, day)]
        (folder / "index").write_text("")
        run("openssl", "req", "-new", "-key", f"{key}.key", "-subj", f"/CN={subject}", "-out", "request", cwd=folder)
        run("openssl", "ca", "-batch", "-notext", "-config", "settings", "-in", "request", "-out", name,
            *(["-selfsign"] if issuer == name else ["-cert", issuer]),
            "-keyfile", f"{CHAIN_CERTIFICATES[issuer][1]}.key", "-startdate", dates[0], "-enddate", dates[1],
            "-extensions", "leaf" if key == "server" else "authority", cwd=folder)
    return {name: now + row[3] * DAY for name, row in CHAIN_CERTIFICATES.items()}


def test_expiry_of_chains(directory):
    expiries = issue_chain_certificates(directory)
    hashes = {name: run("openssl", "x509", "-noout", "-hash", "-in", directory / name).decode().strip()
              for name in ("root", "middle", "other")}

    def join(names):
        path = directory / f"{names}.pem"
        path.write_text("".join((directory / name).read_text() for name in names.split()))
        return str(path)

    def hashed(names):
        path = tempfile.mkdtemp(dir=directory)
        for name in names.split():
            prefix = hashes[CHAIN_CERTIFICATES[name][0]]
            number = sum(taken.startswith(prefix) for taken in os.listdir(path))
            os.symlink(directory / name, f"{path}/{prefix}.{number}")
        return path

    key = str(directory / "server.key")
    with nodes.Cluster(build.SERVER, 1, ["--tls-port", str(nodes.free_port([])), "--tls-auth-clients", "no",
                                         "--tls-cert-file", join("server middle"), "--tls-key-file", key,
                                         "--tls-ca-cert-file", join("expired-other")]) as (node,):
        connection = Connection(node)

        def expect_expiry(name, case):
            reported = int(connection.info("tls_certificate_expires"))
            expect([other for other, at in expiries.items() if at == reported], [name], case)

        expect_expiry("middle", "a CA that verifies nobody does not count")
        for server, authorities, client, first in CHAINS:
            for file, folder in ((join(authorities), ""), ("", hashed(authorities))):
                expect(connection.do("CONFIG", "SET", "tls-replication", "yes", "tls-cert-file", join(server),
                                     "tls-ca-cert-file", file, "tls-ca-cert-dir", folder,
                                     "tls-client-cert-file", join(client), "tls-client-key-file", key),
                       "+OK", "CONFIG SET")
                expect_expiry(first, f"{server} and {client} with {authorities} in {file or folder}")
        await_line(node, f"The CA certificate /CN=other, which is used with {join('server middle')}, expires in ")


@contextlib.contextmanager
def two_nodes(*arguments):
    """Started with these arguments, one list each. They need not come to serve."""
    cluster = nodes.Cluster(build.SERVER, 2)
    try:
        for node, more in zip(cluster.nodes, arguments):
            node.command += more
            node.start()
        yield cluster.nodes
    finally:
        cluster.__exit__()


@pytest.mark.smoke
def test_failed_handshakes():
    folder = scope.directory()
    other = os.path.join(folder, "other")
    run(CERTIFICATES, folder, "server", "wrong=other.example,192.0.2.7")
    run(CERTIFICATES, other, "foreign")
    names = "DNS:other.example, IP:192.0.2.7, CN:wrong"
    good = directives(folder)

    with two_nodes(good, directives(folder, "wrong")) as (first, second):
        await_line(first, f"127.0.0.1:{second.address[1]} failed the TLS handshake: certificate verify "
                   f"failed: IP address mismatch; expected name 127.0.0.1; its certificate names {names}")
        await_line(second, "a node at 127.0.0.1 failed the TLS handshake: ")
        await_line(second, f"no certificate received; this node's certificate names {names}")

    with two_nodes(good, [*directives(other, "foreign", "tls-client"), *good]) as (first, _):
        await_fact(lambda: re.search("a node at 127.0.0.1 failed the TLS handshake: certificate verify "
                                     "failed: .*; its certificate names DNS:localhost, IP:127.0.0.1, "
                                     "IP:::1, CN:foreign", first.log()), "a certificate of another CA")

    with two_nodes(good, [*good, *directives(folder, "wrong", "tls-client")]) as (first, _):
        await_line(first, "a node at 127.0.0.1 presented a certificate that does not match its "
                   f"address (expected name 127.0.0.1; its certificate names {names})")
