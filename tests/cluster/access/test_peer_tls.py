"""With port 0 and a TLS port, the links between nodes are encrypted by default."""
import pathlib
import shutil
import signal
import ssl
import subprocess

import pytest

from harness import build, nodes, scope
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import old_releases

SECRET = ["--raft-secret", "a-secret-for-this-test"]
SHARD = ["--cluster-enabled", "yes"]
REMEDY = "tls-cluster no"
# A node's certificate and CA, further directives, and why it cannot have peers.
UNSUITABLE = {
    "no_ca": ("server", None, [], "tls-ca-cert-file is missing"),
    "server_only": ("server-only", "ca", [], "server-only.crt is not valid for a TLS client"),
    "another_ca": ("server", "other/ca", [], "server.crt is not valid for a TLS server"),
    "another_host": ("elsewhere", "ca", [], "elsewhere.crt does not name this node's host 127.0.0.1"),
    "client_of_another_host": ("server", "ca", ["elsewhere"], "tls-client-cert-file"),
}


@pytest.fixture(scope="module")
def folder():
    path = pathlib.Path(scope.directory())
    tool = build.ROOT / "scripts/certificates"
    subprocess.run([tool, path, "server", "elsewhere=other.example"], check=True)
    subprocess.run([tool, path / "other", "server"], check=True)
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=server "
                   "-keyout server-only.key -out server-only.crt -CA ca.crt -CAkey ca.key "
                   "-addext basicConstraints=CA:false -addext extendedKeyUsage=serverAuth "
                   "-addext subjectAltName=DNS:localhost,IP:127.0.0.1".split(),
                   cwd=path, check=True, capture_output=True)
    return path


def files(folder, name="server", ca="ca", client=()):
    words = ["--tls-cert-file", f"{folder}/{name}.crt", "--tls-key-file", f"{folder}/{name}.key"]
    for each in client:
        words += ["--tls-client-cert-file", f"{folder}/{each}.crt", "--tls-client-key-file", f"{folder}/{each}.key"]
    return words + ["--tls-ca-cert-file", f"{folder}/{ca}.crt" if ca else ""]


def tls_only(count, arguments, program=build.SERVER):
    """Nodes that have not started."""
    members = nodes.Cluster(program, count, arguments).nodes
    for node in members:
        node.command += ["--port", "0", "--tls-port", str(node.address[1]), "--tls-auth-clients", "no"]
    return members


def do(node, *words):
    """None if the node does not listen."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with Connection(node, context) as connection:
            return connection.do(*words)
    except OSError:
        return None


def await_service(members):
    for node in members:
        await_fact(lambda node=node: do(node, "SET", "served", 1) == "+OK", "the node serves")


def start(members):
    for node in members:
        node.kill()
        node.start()
    await_service(members)
    return members


def await_links(members, state):
    for node in members:
        await_fact(lambda node=node: (do(node, "INFO", "raft") or "").count(f"tls={state}") >= len(members) - 1
                   and (state == "yes" or "tls=yes" not in do(node, "INFO", "raft")), f"the links have tls={state}")


def expect_refusal(node, cause):
    node.kill()
    known = len(node.log()) if pathlib.Path(node.log_path).exists() else 0
    node.start()
    expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status")
    check(cause in node.log()[known:] and REMEDY in node.log()[known:], node.log()[known:])


@pytest.mark.parametrize("more, state, shown", [pytest.param([], "yes", "auto", marks=pytest.mark.smoke),
                                                (SECRET, "yes", "auto"), (["--tls-cluster", "no"], "no", "no")])
def test_default(folder, more, state, shown):
    members = start(tls_only(2, files(folder) + more))
    await_links(members, state)
    expect(do(members[0], "CONFIG", "GET", "tls-cluster")[1], shown, "CONFIG GET")


def test_separate_client_certificate(folder):
    await_links(start(tls_only(2, files(folder, "server-only", client=["server"]))), "yes")


@pytest.mark.parametrize("case", UNSUITABLE)
def test_unsuitable_certificate(folder, case):
    *names, cause = UNSUITABLE[case]
    members = tls_only(2, files(folder, *names))
    expect_refusal(members[0], cause)
    check(not pathlib.Path(members[0].directory, "node").exists(), "nothing was bootstrapped")
    for node in members:
        node.command += ["--tls-cluster", "no"]
    node = start(members)[0]
    reply = do(node, "CONFIG", "SET", "tls-cluster", "auto")
    check("host" in case or REMEDY in reply, f"CONFIG SET: {reply}")
    at = node.command.index("--cluster")
    node.command = node.command[:at] + node.command[at + 2:-2]
    expect_refusal(node, cause)  # Only its directory has the members.


@pytest.mark.parametrize("more", [[], SECRET, SHARD], ids=["plain", "secret", "cluster_mode"])
@pytest.mark.parametrize("case", ["no_ca", "server_only"])
def test_single_node_starts_but_does_not_grow(folder, case, more):
    *names, cause = UNSUITABLE[case]
    (node,) = start(start(tls_only(1, files(folder, *names) + more)))
    port = nodes.free_port([])
    command = f"CLUSTER MEET 127.0.0.1 {port}" if more == SHARD else f"RAFT ADD 127.0.0.1:{port}"
    reply = do(node, *command.split())
    check(cause in reply and REMEDY in reply, reply)
    if more == SECRET:
        joining = nodes.Cluster(build.SERVER, 1, [*SECRET, "--join", "%s:%d" % node.address]).nodes[0]
        joining.start()
        await_fact(lambda: REMEDY in joining.log(), "a node that joins by itself is refused")
        expect(do(node, "CONFIG", "SET", "tls-cluster", "no"), "+OK", "the remedy")
        nodes.wait_until_served([joining])


def test_single_node_grows(folder):
    (first,) = start(tls_only(1, files(folder)))
    admin = Admin("--url", "rediss://%s:%d" % first.address, "--cacert", folder / "ca.crt")
    port = nodes.free_port([])
    done = admin.run("add", f"127.0.0.1:{port}", "--timeout", 1)
    path = pathlib.Path(admin.directory, f"hamok-127.0.0.1-{port}.conf")
    check(path.exists() and "tls-cluster" not in path.read_text(encoding="utf-8"), done)
    second = nodes.Node(build.SERVER, port, scope.directory() + "/node", [])
    second.command = [build.SERVER, path, "--dir", second.directory]
    second.start()
    done = admin.run("add", f"127.0.0.1:{port}")
    expect(done.returncode, 0, done)
    await_links([first, second], "yes")


def test_shards(folder):
    first, second = (start(tls_only(1, files(folder) + SHARD))[0] for _ in range(2))
    plain = nodes.Cluster(build.SERVER, 1, SHARD).__enter__()[0]
    check(do(second, "FLUSHALL") == "+OK" and do(second, "CLUSTER", "MEET", *plain.address).startswith("-ERR"),
          "a shard without a certificate is not reached")
    check("uses TLS, but this node has no certificate" in plain.log(), "the link began with TLS")
    expect(do(second, "CLUSTER", "MEET", *first.address), "+OK", "CLUSTER MEET")
    await_fact(lambda: do(first, "CLUSTER", "NODES").count("master") == 2, "the shards know each other")
    first.command += files(folder, "server-only")
    expect_refusal(first, "server-only.crt")


def test_changes_at_run_time(folder):
    copy = shutil.copytree(folder, scope.directory() + "/tls")
    with nodes.Cluster(build.SERVER, 2, [*files(copy), "--tls-auth-clients", "no"]) as members:
        expect(members[0].do("CONFIG", "GET", "tls-cluster")[1], "no", "with a plain port, as in Redis")
        for node in members:
            expect(node.do("CONFIG", "SET", "port", 0, "tls-port", node.address[1]), "+OK", "only TLS")
        await_links(members, "yes")
        (single,) = start(tls_only(1, files(copy)))
        for kind in ("key", "crt"):
            shutil.copy(f"{copy}/server-only.{kind}", f"{copy}/server.{kind}")
        for node, line in ((members[0], REMEDY), (single, "use the reloaded certificate")):
            node.process.send_signal(signal.SIGHUP)
            await_fact(lambda node=node, line=line: line in node.log(), "only a node with peers keeps its certificate")


@pytest.mark.long
@pytest.mark.no_sanitizers
@old_releases.MAY_COMPILE
@pytest.mark.parametrize("secret", [[], SECRET], ids=["no_secret", "secret"])
@pytest.mark.parametrize("prepares", [True, False], ids=["as_in_the_changelog", "directly"])
def test_upgrade(folder, secret, prepares):
    def roll(arguments, program=None, stays_connected=True):
        for node in members:
            node.kill()
            node.command = [program or node.command[0], *node.command[1:], *arguments]
            node.start()
            if stays_connected:
                await_service(members)
        await_service(members)

    first = files(folder, "server-only", None) if prepares else files(folder)
    members = start(tls_only(3, first + secret, old_releases.server()))
    expect(do(members[0], "SET", "key", "kept"), "+OK", "SET")
    if prepares:
        roll(files(folder))
        roll(["--tls-cluster", "yes"], stays_connected=bool(secret))
    roll([], build.SERVER)
    await_links(members, "yes")
    expect(do(members[2], "GET", "key"), "kept", "the data")
