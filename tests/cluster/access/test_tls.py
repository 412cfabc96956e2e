"""Clients that speak TLS: on one node, with certificates that come and go; on three nodes without a
plain port, while the leader dies."""
import os
import selectors
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
import time

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness import build, nodes, scope
from harness.checks import check
from harness.waits import PATIENCE_SECONDS

pytestmark = pytest.mark.threaded

CERTIFICATES = build.ROOT / "scripts/certificates"
SILENT = 200


def make_certificates(directory, *names):
    subprocess.run([CERTIFICATES, directory, *names], check=True)


@pytest.fixture(autouse=True)
def no_system_certificates(monkeypatch):
    """redis-py would parse all of them for each connection."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)


@pytest.fixture
def folder():
    make_certificates(path := scope.directory())
    return path


@pytest.fixture
def others():
    """The certificates of another CA."""
    make_certificates(path := scope.directory())
    return path


def client(port, folder, name="client", **options):
    """Of that name's certificate; None: it has none."""
    options.setdefault("ssl_ca_certs", os.path.join(folder, "ca.crt"))
    if name is not None:
        options["ssl_certfile"] = os.path.join(folder, f"{name}.crt")
        options["ssl_keyfile"] = os.path.join(folder, f"{name}.key")
    # By default, redis-py 6 repeats a failed call.
    return redis.Redis(port=port, ssl=True, retry=Retry(NoBackoff(), 0), **options)


def is_served(wanted):
    try:
        return wanted.ping()
    except (redis.exceptions.RedisError, OSError):
        return False
    finally:
        wanted.close()


def comes_true(question):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        if question():
            return True
        time.sleep(0.05)
    return False


def refusal_of(call):
    try:
        call()
    except redis.exceptions.ResponseError as error:
        return str(error)
    return "nothing"


def serial_of(port, folder):
    """Of the certificate that the server shows."""
    context = ssl.create_default_context(cafile=os.path.join(folder, "ca.crt"))
    context.load_cert_chain(os.path.join(folder, "client.crt"), os.path.join(folder, "client.key"))
    with socket.create_connection(("127.0.0.1", port)) as plain:
        with context.wrap_socket(plain, server_hostname="localhost") as wrapped:
            return wrapped.getpeercert()["serialNumber"]


def directives(folder, port):
    return ["--tls-port", str(port), "--tls-cert-file", os.path.join(folder, "server.crt"),
            "--tls-key-file", os.path.join(folder, "server.key"),
            "--tls-ca-cert-file", os.path.join(folder, "ca.crt")]


def is_ended(connection):
    """The server has closed it, whatever it said before."""
    connection.settimeout(PATIENCE_SECONDS)
    try:
        while heard := connection.recv(100):
            if heard.startswith(b"+"):
                return False
        return True
    except ConnectionResetError:
        return True


def values_pass(port, folder):
    with client(port, folder) as connection:
        sizes = [0, 1, 16383, 16384, 16385, 300000, 9000000]
        values = {f"key:{size}": os.urandom(size) for size in sizes}
        pipeline = connection.pipeline(transaction=False)
        for key, value in values.items():
            pipeline.set(key, value)
        pipeline.mget(list(values))
        check(pipeline.execute()[-1] == list(values.values()), "values of all sizes")
        shown = connection.info("server")
        check(shown["tcp_port"] != port, "tcp_port is the plain one")
        days = (shown["tls_certificate_expires"] - time.time()) / 86400
        check(363 < days < 366, "when the certificate expires")


def strangers_are_refused(port, folder, others):
    check(not is_served(client(port, folder, None)), "who has no certificate is refused")
    with client(port, folder) as connection:
        connection.config_set("tls-auth-clients", "optional")
        check(is_served(client(port, folder, None)), "optional: no certificate is needed")
        stranger = client(port, others, ssl_ca_certs=os.path.join(folder, "ca.crt"))
        check(not is_served(stranger), "optional: one of another authority is refused")
        connection.config_set("tls-auth-clients", "yes")


def plain_text_is_refused(port):
    with socket.create_connection(("127.0.0.1", port)) as plain:
        plain.sendall(b"*1\r\n$4\r\nPING\r\n")
        check(is_ended(plain), "plain text is not served")


def certificates_are_renewed(node, port, folder):
    old = serial_of(port, folder)
    with client(port, folder) as connection:
        connection.client_setname("stays")  # redis-py connects again unasked, and then has no name
        for name in ("server.crt", "server.key"):
            os.unlink(os.path.join(folder, name))
        make_certificates(folder, "server")
        check(comes_true(lambda: serial_of(port, folder) != old), "changed files are noticed")
        check(connection.client_getname() == "stays", "who was connected stays")
        key = os.path.join(folder, "server.key")
        with open(key, encoding="ascii") as file:
            text = file.read()
        with open(key, "w", encoding="ascii") as file:
            file.write("nonsense")
        check("Unable to update TLS configuration. Check server logs. (tls-key-file" in
              refusal_of(lambda: connection.config_set("tls-key-file", key)), "a broken key")
        check(is_served(client(port, folder)), "what was in force stays")
        check(comes_true(lambda: "previous certificates: tls-key-file" in node.log()),
              "the log tells")
        with open(key, "w", encoding="ascii") as file:
            file.write(text)
        check(connection.config_set("tls-key-file", key), "the same name again")
        check(connection.config_get("tls-key-file") == {"tls-key-file": key}, "it is shown")


def connect_silently(port):
    connections = [socket.create_connection(("127.0.0.1", port)) for _ in range(SILENT)]
    for connection in connections:
        scope.on_exit(connection.close)
    return connections


def is_any_readable(connections):
    with selectors.DefaultSelector() as selector:
        for connection in connections:
            selector.register(connection, selectors.EVENT_READ)
        return bool(selector.select(0))


def test_one_node(folder, others):
    port = nodes.free_port([])
    with nodes.Cluster(build.SERVER, 1, directives(folder, port)) as cluster:
        silent = connect_silently(port)
        check(comes_true(lambda: is_served(client(port, folder))), "served behind the silent")
        check(not is_any_readable(silent), "without waiting for one of them to time out")
        values_pass(port, folder)
        strangers_are_refused(port, folder, others)
        plain_text_is_refused(port)
        certificates_are_renewed(cluster[0], port, folder)
        check(all([is_ended(connection) for connection in silent]), "their handshakes end")
        with client(port, folder) as connection:
            connection.config_set("tls-port", 0)
        check(not is_served(client(port, folder)), "the port is closed")


@pytest.mark.smoke
def test_few_descriptors(folder):
    """Silent connections cannot use up the descriptors that the node needs for its files."""
    port = nodes.free_port([])
    cluster = nodes.Cluster(build.SERVER, 1, [*directives(folder, port), "--maxclients", "10"])
    cluster.nodes[0].command[:0] = ["prlimit", "--nofile=138"]  # maxclients and the reserve
    with cluster as (node,):
        connect_silently(port)
        check(is_served(client(port, folder)), "served although the silent exceed maxclients")
        check(node.do("SET", "key", "value") == "+OK", "on the plain port, too")
        check("Too many open files" not in node.log(), "descriptors are left")


def test_a_broken_start(folder):
    with tempfile.TemporaryDirectory() as directory:
        port = nodes.free_port([])
        wrong = [*directives(folder, port), "--tls-key-file", os.path.join(folder, "client.key")]
        ended = subprocess.run([build.SERVER, "--port", "0", "--dir", directory, *wrong], text=True,
                               capture_output=True, timeout=PATIENCE_SECONDS, check=False)
        check(ended.returncode == 1 and "hamok-server: tls-key-file" in ended.stderr,
              f"a start with the wrong key: {ended.stderr}")
        check(not os.path.exists(os.path.join(directory, "node")), "nothing was founded")


def write(ports, folder, value):
    """Through whichever node takes it."""
    for port in ports:
        with client(port, folder, socket_timeout=5) as connection:
            try:
                return connection.set("key", value)
            except (redis.exceptions.RedisError, OSError):
                continue
    return False


def test_a_mended_certificate(folder):
    """Nothing needs it, so the node runs without. A mended one is noticed, one for dialling too."""
    with tempfile.TemporaryDirectory() as directory:
        bad = os.path.join(directory, "server.crt")
        own = os.path.join(directory, "client.crt")
        for path in (bad, own):
            with open(path, "w", encoding="ascii") as file:
                file.write("nonsense")
        options = [*directives(folder, 0), "--tls-cert-file", bad, "--tls-client-cert-file", own]
        with nodes.Cluster(build.SERVER, 1, options) as cluster:
            def renewals():
                return cluster[0].log().count("New connections from peers use the reloaded certificate")

            check(renewals() == 0, "a certificate that is none")
            shutil.copy(os.path.join(folder, "server.crt"), bad)
            check(comes_true(lambda: renewals() == 1), "the mended one is noticed")
            shutil.copy(os.path.join(folder, "client.crt"), own)
            check(comes_true(lambda: renewals() == 2), "a client certificate is noticed")


def test_an_unused_certificate(folder):
    """SIGHUP doesn't say that somebody gets it."""
    with nodes.Cluster(build.SERVER, 1, ["--tls-cert-file", os.path.join(folder, "server.crt"),
                                         "--tls-key-file", os.path.join(folder, "server.key")]) as cluster:
        cluster[0].process.send_signal(signal.SIGHUP)
        check(comes_true(lambda: "is unused: set tls-port" in cluster[0].log()), "it is said")
        check("New connections" not in cluster[0].log(), "and nothing else")


def encrypted_links(port, folder):
    """To how many nodes this one speaks by TLS."""
    with client(port, folder) as connection:
        try:
            shown = connection.info("raft")
        except (redis.exceptions.RedisError, OSError):
            return -1
    return sum(shown[f"raft_node{node}"].get("tls") == "yes" for node in (1, 2, 3))


@pytest.mark.full
def test_three_nodes(folder):
    """First only clients speak TLS, then the nodes too, one after the other."""
    cluster = nodes.Cluster(build.SERVER, 3, ("--raft-secret", "known"))
    ports = [node.address[1] for node in cluster.nodes]
    try:
        for node, port in zip(cluster.nodes, ports):
            at = node.command.index("--port")
            node.command[at:at + 2] = ["--port", "0", *directives(folder, port), "--tls-cluster", "no"]
            node.start()
        check(comes_true(lambda: write(ports, folder, "first")), "three nodes without a plain port")
        check(all(encrypted_links(port, folder) == 0 for port in ports), "plain between nodes")
        for node, port in zip(cluster.nodes, ports):
            node.kill()
            check(comes_true(lambda: write(ports, folder, "meanwhile")), "written by the others")
            node.command += ["--tls-cluster", "yes"]
            node.start()
            check(comes_true(lambda: encrypted_links(port, folder) == 2), "it dials both by TLS")
            check(comes_true(lambda: write([port], folder, "then")), "and serves")
        check(comes_true(lambda: all(encrypted_links(port, folder) == 2 for port in ports)), "all are encrypted")
        with client(ports[0], folder) as connection:
            value = os.urandom(20000000)
            check(connection.set("large", value), "a large value")
            with client(ports[1], folder) as other:
                check(other.get("large") == value, "comes to another node")
    finally:
        cluster.__exit__()


class Caller(threading.Thread):
    """One client of one node, which connects anew again and again."""

    def __init__(self, port, trusted):
        super().__init__(daemon=True)
        self.port, self.trusted = port, trusted
        self.folder = None  # of its certificate
        self.calls, self.failure, self.ends = 0, None, threading.Event()

    def run(self):
        while not self.ends.wait(0.02) and self.failure is None:
            try:
                with client(self.port, self.folder, ssl_ca_certs=self.trusted,
                            socket_timeout=PATIENCE_SECONDS) as connection:
                    for _ in range(5):
                        connection.incr("calls")
                        self.calls += 1
            except (redis.exceptions.RedisError, OSError) as error:
                self.failure = repr(error)


def join_files(target, *sources):
    """At once, as whoever reads it may come at any moment."""
    with open(target + ".new", "wb") as file:
        for source in sources:
            with open(source, "rb") as part:
                file.write(part.read())
    os.rename(target + ".new", target)


@pytest.mark.long
def test_a_new_authority(folder, others):
    """As docs/reference/access.md has it, node by node, under clients of whom no call fails."""
    old, new = folder, others
    with tempfile.TemporaryDirectory() as folder:
        trusted = os.path.join(folder, "both.crt")
        join_files(trusted, old + "/ca.crt", new + "/ca.crt")
        names = ("ca.crt", "server.crt", "server.key")
        for name in names:
            shutil.copy(os.path.join(old, name), folder)
        cluster = nodes.Cluster(build.SERVER, 3)
        ports = [node.address[1] for node in cluster.nodes]
        callers = [Caller(port, trusted) for port in ports]

        def all_go_on(step):
            wanted = [caller.calls + 10 for caller in callers]
            went = comes_true(lambda: all(caller.failure or caller.calls >= calls
                                          for caller, calls in zip(callers, wanted)))
            check(went and not any(caller.failure for caller in callers),
                  f"{step}: {[caller.failure for caller in callers]}")

        def change(step, sources, *settings):
            for name, parts in sources.items():
                join_files(os.path.join(folder, name), *parts)
            for port, caller in zip(ports, callers):
                words = [word for name, file in settings
                         for word in (name, os.path.join(folder, file))]
                with client(port, caller.folder, ssl_ca_certs=trusted) as connection:
                    check(connection.execute_command("CONFIG", "SET", *words) == b"OK", step)
                all_go_on(step)

        try:
            for node, port in zip(cluster.nodes, ports):
                at = node.command.index("--port")
                node.command[at:at + 2] = ["--port", "0", *directives(folder, port),
                                           "--tls-cluster", "yes"]
            for node, caller in zip(cluster.nodes, callers):
                node.start()
                caller.folder = old
            check(comes_true(lambda: write(ports, old, "first")), "TLS everywhere")
            check(comes_true(lambda: all(encrypted_links(port, old) == 2 for port in ports)),
                  "between the nodes too")
            for caller in callers:
                caller.start()
            all_go_on("the old authority")
            change("both authorities", {"ca.crt": [trusted]}, ("tls-ca-cert-file", "ca.crt"))
            change("new certificates", {name: [os.path.join(new, name)] for name in names[1:]},
                   ("tls-cert-file", "server.crt"), ("tls-key-file", "server.key"))
            for caller in callers:
                caller.folder = new
            all_go_on("clients with new certificates")
            change("the new authority alone", {"ca.crt": [new + "/ca.crt"]},
                   ("tls-ca-cert-file", "ca.crt"))
            for caller in callers:
                caller.ends.set()
                caller.join()
            cluster.nodes[0].kill()
            cluster.nodes[0].start()
            check(comes_true(lambda: encrypted_links(ports[0], new) == 2), "new links, too")
        finally:
            for caller in callers:
                caller.ends.set()
            cluster.__exit__()
            for caller in filter(Caller.is_alive, callers):
                caller.join()


def await_end(node):
    node.process.wait(PATIENCE_SECONDS)
    return node.process.returncode


def test_only_nodes_come_in(folder):
    """Without a secret: clients have certificates of the same authority, and are no nodes."""
    make_certificates(folder, "stranger=other.example")
    cluster = nodes.Cluster(build.SERVER, 4)
    first, second, stranger, plain = cluster.nodes
    ports = [node.address[1] for node in cluster.nodes]
    via = f"127.0.0.1:{ports[0]}"
    encrypted = [*directives(folder, 0), "--tls-cluster", "yes"]
    wrong = [*encrypted, "--tls-client-cert-file", os.path.join(folder, "stranger.crt"),
             "--tls-client-key-file", os.path.join(folder, "stranger.key")]
    try:
        founders = [*encrypted, "--cluster", f"{via},127.0.0.1:{ports[1]}"]
        for node, more in ((first, founders), (second, founders),
                           (stranger, [*wrong, "--join", via]), (plain, ["--join", via])):
            node.command = [build.SERVER, "--port", str(node.address[1]), "--dir", node.directory, *more]
        first.start()
        second.start()
        check(comes_true(lambda: first.ask("SET key value") == b"+OK\r\n"), "two found a cluster")
        stranger.start()
        check(await_end(stranger) == 1 and "does not match its address" in stranger.log(),
              "a client's certificate is no node's")
        check("expected name 127.0.0.1; its certificate names DNS:other.example" in first.log(),
              "the member logs the names")
        plain.start()
        check(comes_true(lambda: "does not use TLS" in plain.log()), "nor is who speaks no TLS")
        check(b"raft_num_nodes:2\r\n" in first.ask("INFO raft"), "two nodes")
    finally:
        cluster.__exit__()
