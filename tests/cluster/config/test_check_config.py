"""--check-config refuses what a start refuses, and warns of what a start warns of, in the same words. The cases have a
network of their own, in which no name resolves and OWN is the only address apart from loopback."""
import os
import re
import shlex
import subprocess

import pytest

from harness import build, isolation, nodes, scope
from harness.checks import check, expect
from harness.process import Process
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import old_releases

pytestmark = pytest.mark.isolated

OWN = "198.18.0.1"
ACROSS = f"--cluster {OWN}:6379,198.18.0.2:6379,198.18.0.3:6379"
BIND_WARNING = "bind has only loopback addresses"

# Arguments, and a part of the error.
REFUSALS = [
    ("--cluster localhost:6379,b.example:6379,c.example:6379", "requires raft-secret"),
    (ACROSS, "requires raft-secret"),
    ("--join b.example:6379", "requires raft-secret"),
    (f"--cluster localhost:1,localhost:2 --announce {OWN}:6379", "requires raft-secret"),
    ("--cluster 198.18.0.2:6379,198.18.0.3:6379 --raft-secret s", "no address in --cluster belongs to this node"),
    (f"--cluster {OWN}:6379,localhost:6379 --raft-secret s", "more than one address"),
    ("--join 198.18.0.2:6379 --raft-secret s --bind 127.0.0.1", "add a reachable address to bind"),
    ("--join localhost:7000 --announce localhost:7001 --port 0 --unixsocket s", "port of 1 to 55535"),
    ("--raft-role witness", "a witness needs a cluster"),
    ("--port 0 --admin-socket no", "nothing to listen on"),
    ("--bind 198.18.0.2", "can't listen on 198.18.0.2 port 6379"),
    ("--bind a.example", "can't listen on 'a.example'"),
    ("--bind 127.0.0.1 *", "overlaps"),
    ("--http-port 9121 --http-bind 198.18.0.2", "correct the http-bind"),
    ("--http-port 6379 --http-bind 127.0.0.1 --bind 127.0.0.1", "port and http-port are both 6379"),
    ("--sentinel-port 16379 --raft-secret s", "the peer port and sentinel-port are both 16379"),
    ("--unixsocket missing/socket", "can't listen on unixsocket"),
    (f"--unixsocket {'s' * 200}", "too long"),
    ("--unixsocket ../password", "is not a socket"),
    ("--unixsocket s --unixsocketgroup no-such-group", "there is no group"),
    ("--dir missing", "mount its volume"),
    ("--requirepass-file password", "No such file"),  # It is in the working directory, and not in `dir`.
    ("--logfile logs/server.log", "can't open the log file"),
]
# Arguments, and a part of each warning.
WARNINGS = [
    ("--requirepass-file ../password --unixsocket s --http-port 9121 --sentinel-port 26379", []),
    ("--unixsocket ../data/s", []),
    ("--requirepass PASSWORD --raft-secret SECRET", ["requirepass is a", "raft-secret is a"]),
    ("--user app on >APP_PASSWORD --user safe on >other", ["these users: app."]),
    ("--rename-command config ''", ["rename RAFT too"]),
    ("--announce no-port", ["must be a single host:port"]),
    ("--cluster-announce-hostname no/host", ["is not announced"]),
    ("--tls-port 6380 --tls-cert-file ../short.crt --tls-key-file ../short.key --tls-auth-clients no", ["expires in"]),
    (f"{ACROSS} --raft-secret s --bind 127.0.0.1 -::1", [BIND_WARNING]),
    ("--cluster localhost:6379,b.example:6379 --raft-secret s --bind localhost", [BIND_WARNING]),
    (f"--join 198.18.0.2:6379 --announce {OWN}:6379 --raft-secret s --bind 127.0.0.1", [BIND_WARNING]),
    (f"{ACROSS} --raft-secret s --bind 127.0.0.1 {OWN}", []),
    (f"{ACROSS} --raft-secret s", []),
    ("--cluster localhost:6379,127.0.0.1:6380 --raft-secret s --bind 127.0.0.1", []),
    ("--cluster a.example:6379,b.example:6379 --raft-secret s", ["Waiting for DNS"]),
]


@pytest.fixture(scope="module", autouse=True)
def network():
    isolation.enter()
    subprocess.run(["ip", "link", "add", "near", "up", "type", "veth", "peer", "far"], check=True)
    subprocess.run(["ip", "link", "set", "far", "up"], check=True)
    subprocess.run(["ip", "address", "add", f"{OWN}/24", "dev", "near"], check=True)


@pytest.fixture(autouse=True)
def data(directory):
    (directory / "data").mkdir()


def run(directory, arguments, *more):
    return subprocess.run([build.SERVER, "--dir", directory / "data", *shlex.split(arguments), *more], cwd=directory,
                          capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS)


def run_check(directory, arguments):
    before = sorted(directory.rglob("*"))
    done = run(directory, arguments, "--check-config")
    expect(sorted(directory.rglob("*")), before, f"{arguments}: the files after the check")
    return done


def expect_same_refusal(directory, arguments, text):
    checked, started = run_check(directory, arguments), run(directory, arguments)
    check(started.returncode == 1 and text in started.stderr, f"{arguments}: {started}")
    expect((checked.returncode, checked.stdout, checked.stderr.splitlines()[-1:]), (1, "", started.stderr.splitlines()),
           arguments)


def expect_same_warnings(directory, arguments, texts):
    checked = run_check(directory, arguments)
    expect((checked.returncode, checked.stdout), (0, "The configuration is valid\n"), f"{arguments}: {checked.stderr}")
    warnings = re.findall(r"^hamok-server: warning: (.*)", checked.stderr, re.M)
    check(len(warnings) == len(texts) and all(text in checked.stderr for text in texts), f"{arguments}: {warnings}")
    node = Process([build.SERVER, "--dir", str(directory / "data"), *shlex.split(arguments)],
                   os.path.join(scope.directory(), "log"))
    node.start()
    await_fact(lambda: re.search("Ready to accept|Bootstrapping|Joining|Waiting for DNS", node.log()), "the start")
    await_fact(lambda: all(f"# {warning}\n" in node.log() for warning in warnings), f"the start logs {warnings}")
    expect(BIND_WARNING in node.log(), BIND_WARNING in texts, f"{arguments}: the warning about bind")
    node.kill()


@pytest.mark.parametrize(("arguments", "text"), REFUSALS, ids=range(len(REFUSALS)))
def test_refusals(directory, arguments, text):
    (directory / "password").write_text("sesame\n")
    expect_same_refusal(directory, arguments, text)


@pytest.mark.parametrize(("arguments", "texts"), WARNINGS, ids=range(len(WARNINGS)))
def test_warnings(directory, arguments, texts):
    (directory / "password").write_text("sesame\n")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-days", "2", "-subj", "/CN=short",
                    "-keyout", "short.key", "-out", "short.crt"], cwd=directory, capture_output=True, check=True)
    expect_same_warnings(directory, arguments, texts)


def test_members(directory):
    """The membership in the data directory counts, whatever the directives list."""
    arguments = ["--cluster", f"{OWN}:6379,{OWN}:6380", "--raft-secret", "s"]
    members = nodes.Members([nodes.Node(build.SERVER, 6379, str(directory / "data"), arguments),
                             nodes.Node(build.SERVER, 6380, str(directory / "other"), arguments)])
    for node in members:
        node.start()
    nodes.wait_until_served(members)
    old_releases.await_level(members, old_releases.NEXT_LEVEL)
    expect(run(directory, shlex.join(arguments), "--check-config").stderr, "", "beside the running node")
    for node in members:
        node.kill()
    for more, text in (("", "requires raft-secret"), ("--raft-secret s --port 7000", "belongs to node 1"),
                       ("--raft-secret s --raft-peer-protocol 24", "a downgrade is not possible")):
        expect_same_refusal(directory, more, text)
    for more, texts in (("--bind 127.0.0.1", [BIND_WARNING]), (f"{ACROSS} --join b.example:1", ["--cluster differs"])):
        checked = run_check(directory, f"--raft-secret s {more}")
        check(checked.returncode == 0 and all(text in checked.stderr for text in texts), checked)


def test_other_nodes_name_bind(directory):
    """They see only a refused connection."""
    for port, option, text in ((6379, ["--cluster", f"{OWN}:6379,{OWN}:7000"], "bootstrap is waiting"),
                               (6380, ["--join", f"{OWN}:7000"], "waiting for admission")):
        node = nodes.Node(build.SERVER, port, str(directory / str(port)), [*option, "--raft-secret", "s"])
        node.start()
        await_fact(lambda: re.search(f"{text}.*refused.*bind", node.log()), f"'{text}' names bind")
        node.kill()


def test_examples_of_help(directory):
    text = subprocess.check_output([build.SERVER, "--help"], text=True)
    check("man hamok-server" in text and "man hamok.conf" in text, "--help names the man pages")
    examples = re.findall(r"^  hamok-server (.*--(?:cluster|join) .*)", re.sub(r"\\\n *", "", text), re.M)
    expect(len(examples), 2, "examples of --cluster and --join")
    for example in examples:
        done = run_check(directory, re.sub(r"\bh(\d):", r"198.18.0.\1:", example))
        expect((done.returncode, done.stderr), (0, ""), example)
