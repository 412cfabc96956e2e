"""How hamok connects: redis-cli's options and URLs, TLS, timeouts, and the commands that it prints."""
import contextlib
import os
import pathlib
import re
import shutil
import socket
import subprocess
import threading
import urllib.parse

import pytest

from harness import build, nodes, scope, shards
from harness.admin import PROGRAM, Admin, SetUp, enter_network
from harness.checks import check, expect
from harness.connection import Connection
from harness.router import Router
from harness.waits import wait_until

PASSWORD = "hidden-word"


def certificates(directory, names="localhost"):
    """Returns the CA's file. Its path needs quotes in a shell, and escapes in a URL."""
    path = directory / "it's a. b, c"
    subprocess.run([PROGRAM + "-certificates", path, f"server={names}"], check=True, capture_output=True)
    return path / "ca.crt"


def add_tls(node, ca):
    """`tls` is the address of its TLS port."""
    node.tls = ("127.0.0.1", nodes.free_port([node.address[1]]))
    node.command += ["--tls-port", str(node.tls[1]), "--tls-auth-clients", "no", "--tls-ca-cert-file", str(ca),
                     "--tls-cert-file", f"{ca.parent}/server.crt", "--tls-key-file", f"{ca.parent}/server.key"]


def start_node(ca, *arguments):
    port, configuration = nodes.free_port([]), pathlib.Path(scope.directory(), "hamok.conf")
    configuration.touch()
    node = nodes.Node(build.SERVER, port, f"{configuration.parent}/node", ["--requirepass", PASSWORD])
    node.command.insert(1, str(configuration))
    node.command += arguments
    add_tls(node, ca)
    node.start()
    wait_until(node.has_logged_ready, "the node serves", [node])
    return node


def do(node, *words):
    with Connection(node) as client:
        client.do("AUTH", PASSWORD)
        return client.do(*words)


def succeed(admin, *words, **options):
    done = admin.run(*words, **options)
    check(done.returncode == 0 and PASSWORD not in done.stdout + done.stderr, done)
    return done.stdout.strip()


def refuse(admin, reason, *words, **options):
    done = admin.run(*words, **options)
    output = done.stdout + done.stderr
    check(done.returncode in (1, 2) and reason in output and PASSWORD not in output, done)
    return output


def backups(admin):
    return [path.read_bytes() for path in pathlib.Path(admin.directory).glob("copies/*/dump.rdb")]


@pytest.mark.smoke
def test_options(directory):
    node = start_node(certificates(directory), "--unixsocket", str(directory / "socket"))
    admin, login = Admin("-p", node.address[1]), ("-a", PASSWORD)
    done = admin.run("backup", "copies", "-h", "127.0.0.1", *login)
    check(len(backups(admin)) == 1 and done.stderr.count("may not be safe") == 1, done)
    for words in (("backup", "copies", "-h"), ("status", "-h", ""), ("status", "-h", "-4"), ("-h", "status")):
        refuse(admin, "usage: hamok", *words)
    check(b"usage: hamok" in subprocess.check_output([PROGRAM, "-h"]), "-h alone")
    expect(admin.run("cli", f"--pass={PASSWORD}", "--no-auth-warning", "-4", "-t", "9.5", "PING").stderr, "", "quiet")
    expect(succeed(admin, "cli", "ECHO", "-a", VALKEYCLI_AUTH=PASSWORD), "-a", "a word of the Redis command")
    succeed(admin, "cli", "--askpass", "-n", "2", "-x", "SET", "k", stdin=f"{PASSWORD}\r\nrest".encode())
    expect(succeed(Admin("-s", directory / "socket"), "-n", "2", "cli", *login, "GET", "k"), "rest", "-s and -n")
    refuse(admin, "out of range", "cli", *login, "-n", "99", "SET", "stray", "1")
    expect(do(node, "EXISTS", "stray"), 0, "no write to another database")
    succeed(admin, "set", "-4", "list-max-listpack-size", "-4", *login)
    expect(do(node, "CONFIG", "GET", "list-max-listpack-size")[1], "-4", "a negative value")
    for reason, *words in (("-a needs", "-a" + PASSWORD), ("seconds", "-t", "soon"), ("from 1 to", "-p", "65536"),
                           ("host is invalid", "-h", f"redis://:{PASSWORD}@localhost"),
                           ("would not use TLS", "-u", "redis://127.0.0.1", "--insecure")):
        refuse(admin, reason, "status", *words)

    (directory / "redis-cli").write_text('#!/bin/sh\necho "$@"\n')
    (directory / "redis-cli").chmod(0o755)
    for words in (("--", *login, "PING"), ("--pattern", "-u", *login), ("--cluster", "info", "a:1", *login)):
        arguments = succeed(admin, "cli", "-3", *words, PATH=str(directory)).split()
        expect(arguments[5:], ["-3", *(word for word in words if word not in ("--", *login))], "the child's arguments")


def test_commands_of_two_words():
    admin = Admin("-h", "127.0.0.1")
    topics = [re.findall("^usage: (hamok [a-z ]*[a-z])", succeed(admin, *words), re.M)
              for words in (("help", "backup"), ("backup", "list", "--help"))]
    expect(topics, [["hamok backup", "hamok backup list", "hamok backup verify"], ["hamok backup list"]], "the help")
    refuse(admin, "backup list has no option --keep", "backup", "--keep", "1", "list", ".")
    completion = succeed(admin, "help", "completion")
    for line, completions in (("b", "backup"), ("backup -4 v", "verify"), ("help backup l", "list"), ("-u b", ""),
                              ("backup --me", "--merge"), ("backup list --me", ""), ("backup list v", "")):
        script = f"COMP_WORDS=(hamok {line}); COMP_CWORD={len(line.split())}; _hamok; echo ${{COMPREPLY[@]}}"
        found = subprocess.check_output(["bash", "-ec", f"{completion}\n{script}"], text=True)
        expect(found.strip(), completions, f"the completions of hamok {line}")


def test_password_is_wiped():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        with subprocess.Popen([PROGRAM, "status", "-p", str(silent.getsockname()[1]), "-a", PASSWORD, "-t", "60"],
                              cwd=scope.directory(), env={}) as program, silent.accept()[0]:
            arguments = pathlib.Path(f"/proc/{program.pid}/cmdline").read_text()
    check("-a" in arguments and PASSWORD not in arguments, arguments)


def test_urls_and_tls(directory):
    ca = certificates(directory)
    node = start_node(ca, "--user", "app", "on", ">other", "+@all", "~*")
    router = Router(("127.0.0.1", 0), node.address)
    plain, secure = f"127.0.0.1:{router.port}", f"localhost:{node.tls[1]}"
    for words in (("cli", "--tls", "PING"), ("cli", "--", "--tls", "PING"), ("cli", "PING", "--tls"),
                  ("status", "--tls")):
        refuse(Admin("-u", f"redis://{plain}", "-t", "0.2", REDISCLI_AUTH=PASSWORD), "TLS", *words)
    for login, variables in ((f":{PASSWORD}", {}), (PASSWORD, {}), (PASSWORD, {"REDISCLI_AUTH": PASSWORD})):
        refuse(Admin("-u", f"redis://{login}@{plain}", **variables), "URL has a password", "status")
        refuse(Admin.of([node], REDISCLI_AUTH=PASSWORD, SOURCE_AUTH=variables.get("REDISCLI_AUTH", "")),
               "URL has a password", "follow", f"redis://{login}@{plain}")
    refuse(Admin("-p", node.tls[1], "--cacert", ca, REDISCLI_AUTH=PASSWORD, SOURCE_AUTH=PASSWORD), "would not use TLS",
           "follow", f"redis://{plain}", "--tls")
    check(PASSWORD.encode() not in router.requests, router.requests)

    admin = Admin("-4", HAMOK_URL=f"valkey://{PASSWORD}@{plain}")
    expect(succeed(admin, "cli", "ACL", "WHOAMI"), "default", "a password in the variable")
    subprocess.run([PROGRAM + "-backup", plain, directory / "copies"], check=True, capture_output=True,
                   env={"REDIS_CLI": f"redis-cli -u redis://{PASSWORD}@{plain}", "REDISCLI_AUTH": "stale"})
    client = succeed(Admin("--url", f"redis://app@{plain}/3", REDISCLI_AUTH="other"), "cli", "CLIENT", "INFO")
    check(" db=3 " in client and " user=app " in client, client)
    parameters = f"?ssl_cert_reqs=required&ssl_ca_certs={urllib.parse.quote(str(ca))}"
    succeed(Admin("-4", HAMOK_URL=f"rediss://default:{PASSWORD}@{secure}/0{parameters}"), "status")
    admin = Admin("-u", f"valkeys://{secure}?ssl_cert_reqs=none", REDISCLI_AUTH=PASSWORD)
    check("is verified" in refuse(admin, "TLS: ", "cli", "PING"), "the note")
    expect(succeed(admin, "cli", "--insecure", "PING"), "PONG", "--insecure")

    admin = Admin("-p", node.tls[1], "--tls", REDISCLI_AUTH=PASSWORD)
    subprocess.run(["openssl", "rehash", ca.parent], check=True, capture_output=True)
    expect(succeed(admin, "cli", "--cacertdir", ca.parent, "--tls-ciphers", "HIGH", "--tls-ciphersuites",
                   "TLS_AES_128_GCM_SHA256", "PING"), "PONG", "the other options for TLS")
    refuse(admin, "the ciphers none", "status", "--tls-ciphers", "none")
    refuse(admin, "No such file", "status", "--cacertdir", "missing")


@pytest.mark.isolated
def test_router(directory):
    """Both nodes have the same certificate and password, so only the data tells them apart."""
    enter_network()
    ca = certificates(directory, "a.example,b.example")
    wanted, other = start_node(ca), start_node(ca)
    do(wanted, "SET", "name", "wanted")
    Router(("10.9.0.1", 6379), other.tls, {"a.example": wanted.tls})
    for target in (("-u", "rediss://a.example"), ("-h", "10.9.0.1", "--sni", "a.example")):
        admin = Admin(*target, "--cacert", ca, REDISCLI_AUTH=PASSWORD)
        expect(succeed(admin, "cli", "GET", "name"), "wanted", "cli")
        succeed(admin, "backup", "copies")
        check(b"wanted" in backups(admin)[0], "the backup")
    refuse(Admin("-h", "10.9.0.1", "--cacert", ca, REDISCLI_AUTH=PASSWORD), "mismatch", "cli", "PING")


@contextlib.contextmanager
def replaced(path, text):
    copy = pathlib.Path(scope.directory(), "copy")
    copy.write_text(text)
    subprocess.run(["mount", "--bind", copy, path], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", path], check=True)


@pytest.mark.isolated
def test_name_with_several_addresses(directory):
    """One address has a certificate of the same CA for another name, which redis-cli would accept."""
    enter_network()
    ca = certificates(directory, "b.example")
    other = start_node(ca)
    (ca.parent / "server.crt").unlink()
    wanted = start_node(certificates(directory, "two.example"))
    do(wanted, "SET", "name", "wanted")
    with replaced("/etc/hosts", "10.9.0.2 two.example\n10.9.0.3 two.example\n"):
        for port, order in ((7001, (wanted, other)), (7002, (other, wanted))):
            for host, node in zip(("10.9.0.2", "10.9.0.3"), order):
                Router((host, port), node.tls)
            admin = Admin("-h", "two.example", "-p", port, "--cacert", ca, REDISCLI_AUTH=PASSWORD)
            expect(succeed(admin, "cli", "GET", "name"), "wanted", "the verified address")


@pytest.mark.isolated
def test_redirects(directory):
    """The key a belongs to the second shard."""
    enter_network()
    ca, both = certificates(directory, "a.example,b.example"), shards.Shards(build.SERVER, [1, 1], spread=True)
    members = {host: cluster.nodes[0] for host, cluster in zip(("a.example", "b.example"), both.clusters)}
    for host, node in members.items():
        add_tls(node, ca)
        node.command += ["--cluster-announce-hostname", host, "--cluster-announce-tls-port", "7003",
                         "--cluster-preferred-endpoint-type", "hostname"]
    Router(("10.9.0.1", 7003), members["a.example"].tls, {"b.example": members["b.example"].tls})
    Router(("10.9.0.2", 7003), members["b.example"].tls)
    admin = Admin("-h", "a.example", "-p", 7003, "--cacert", ca)
    with both:
        wait_until(lambda: all(host in admin.run("cli", "CLUSTER", "SLOTS").stdout for host in members), "the names")
        expect(succeed(admin, "cli", "SET", "a", "1"), "OK", "each shard has its own address")
        with replaced("/etc/hosts", "10.9.0.1 a.example b.example\n"):
            refuse(admin, "MOVED 15495 b.example:7003", "cli", "GET", "a")
            expect(succeed(admin, "cli", "-h", "b.example", "GET", "a"), "1", "the node that it names")


@pytest.mark.isolated
def test_setup_and_printed_commands(directory):
    setup = SetUp("a.example", "b.example", "c.example", "--no-tls")
    scope.on_exit(lambda: [node.kill() for node in setup.nodes.values()])
    check("Using the node " in setup.converse(["cli", "PING"])[1], "on a terminal")
    expect(setup.run("cli", "PING").stderr, "", "without a terminal")
    for host in setup.nodes:
        wait_until(lambda at=host: "raft_role:leader" in setup.run("cli", "-h", at, "--leader", "INFO", "raft").stdout,
                   "--leader")
    check("Healthy: 3 nodes" in succeed(setup, "status", "-h", "b.example"), "-h keeps the login")

    router = Router(("10.9.0.4", 6379), ("10.9.0.1", 6379))
    nearby = Admin("-h", "d.example")
    nearby.directory = os.path.dirname(setup.path)
    refuse(nearby, "Not using ./hamok-setup", "cli", "-e", "PING")
    check(b"AUTH" not in router.requests, "the set-up's password stays with its machines")
    expect(succeed(nearby, "cli", "--setup", setup.path, "PING"), "PONG", "a set-up that is named")

    path = directory / "it's a. b, c (d) $HOME\n\\"
    shutil.copytree(setup.path, path)
    command = re.search("run: (hamok .*)", refuse(Admin("--setup", path), "own command", "set", "databases", "20"))[1]
    check("--setup" in command, command)
    subprocess.run(["bash", "-c", command.replace("NUMBER", "20")], check=True, cwd=directory,
                   env={**setup.environment, "PATH": os.path.dirname(PROGRAM) + ":" + os.environ["PATH"]})
    expect(succeed(setup, "cli", "CONFIG", "GET", "databases"), "databases\n20", command)


@pytest.mark.long
def test_slow_link(directory):
    ca = certificates(directory)
    router = Router(("127.0.0.1", 0), start_node(ca).tls, round_trip=0.4)
    admin = Admin("-u", f"rediss://localhost:{router.port}", "--cacert", ca, REDISCLI_AUTH=PASSWORD)
    succeed(admin, "status")
    succeed(admin, "backup", "copies")
    router.round_trip = 2
    refuse(admin, "in time", "status")
    succeed(admin, "status", "--connect-timeout", "9")


def answer_lookups(server):
    """Gives every name the one address 127.0.0.1."""
    while True:
        query, client = server.recvfrom(512)
        is_ipv4 = query[-4:-2] == b"\0\1"
        record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4\x7f\0\0\1" * is_ipv4
        server.sendto(query[:2] + b"\x81\x80\0\1\0" + bytes([is_ipv4]) + b"\0\0\0\0" + query[12:] + record, client)


@pytest.mark.long
@pytest.mark.isolated
def test_dead_name_server(directory):
    enter_network()
    node = start_node(certificates(directory))
    dead, alive = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
    dead.bind(("127.0.0.2", 53))
    alive.bind(("127.0.0.3", 53))
    threading.Thread(target=answer_lookups, args=[alive], daemon=True).start()
    with dead, replaced("/etc/resolv.conf", "nameserver 127.0.0.2\nnameserver 127.0.0.3\noptions timeout:2\n"):
        admin = Admin("--url", f"redis://far.example:{node.address[1]}", REDISCLI_AUTH=PASSWORD)
        succeed(admin, "status")
        succeed(admin, "backup", "copies")
        refuse(admin, "not resolved in time", "status", "-t", "0.5")
