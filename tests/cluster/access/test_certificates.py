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

from harness import build, nodes, scope
from harness.checks import expect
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


def test_renewals():
    folder = scope.directory()
    run(CERTIFICATES, folder)
    reissue(folder, "client", -DAY, 10 * DAY)
    cluster = nodes.Cluster(build.SERVER, 1, ["--tls-port", str(nodes.free_port([])), *directives(folder),
                                              *directives(folder, "client", "tls-client")])
    if os.geteuid() == 0:  # root would read a file of mode 0
        cluster.nodes[0].command[:0] = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
    with cluster as (node,):
        client = Connection(node)

        def expiry():
            return int(client.info("tls_certificate_expires"))

        await_line(node, f"{folder}/client.crt expires in 10 days")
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

        early = reissue(folder, "server", 3, 40 * DAY)
        node.process.send_signal(signal.SIGHUP)
        await_fact(lambda: expiry() == early, "it is loaded when it becomes valid")

        reissue(folder, "client", -2 * DAY, -DAY)
        node.process.send_signal(signal.SIGHUP)
        await_line(node, f"tls-client-cert-file {folder}/client.crt: the certificate has expired")

        expired = reissue(folder, "server", -2 * DAY, -DAY)
        expect(client.do("CONFIG", "SET", "tls-cert-file", f"{folder}/server.crt"), "+OK", "CONFIG SET")
        expect(expiry(), expired, "CONFIG SET loads what it is told to")
        await_line(node, f"{folder}/client.crt has expired: renew it")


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
