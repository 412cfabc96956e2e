"""exit-with-stdin: a node ends when the application that holds its standard input is killed."""
import contextlib
import os
import signal
import socket
import subprocess

import pytest

from harness import build, nodes, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

WATCH = ["--exit-with-stdin", "yes"]
ENDED = "Received the end of standard input"


def pipe_without_blocking():
    return os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)


def socket_pair():
    return [end.detach() for end in socket.socketpair()]


def start_with_application(node, channel=os.pipe, prepare=die_with_parent):
    """Returns a process that has written a line to the node's input, and holds its other end."""
    reader, writer = channel()
    os.write(writer, b"SHUTDOWN\n")
    application = subprocess.Popen(["sleep", "infinity"], stdout=writer, preexec_fn=die_with_parent)
    scope.on_exit(kill, application)
    os.makedirs(node.directory, exist_ok=True)
    with open(node.log_path, "ab") as log:
        node.process = subprocess.Popen([*node.command, *WATCH], stdin=reader, stdout=log, stderr=log,
                                        preexec_fn=prepare)
    os.close(reader)
    os.close(writer)
    return application


def kill(application):
    application.kill()
    application.wait()


def serving(count, *arguments, **options):
    """The nodes, and the application of each."""
    members = nodes.Cluster(build.SERVER, count, arguments).nodes
    applications = {node: start_with_application(node, **options) for node in members}
    nodes.wait_until_served(members)
    return members, applications


def expect_exit(node, status=0):
    expect(node.process.wait(PATIENCE_SECONDS), status, "the node's exit status")


@pytest.mark.smoke
@pytest.mark.parametrize("channel", [os.pipe, pipe_without_blocking, socket_pair])
def test_idle(channel):
    (node,), applications = serving(1, channel=channel)
    expect(node.do("SET", "key", "value"), "+OK", "the node serves while its input is open")
    kill(applications[node])
    expect_exit(node)
    check(ENDED in node.log() and "bye bye" in node.log(), "the shutdown is graceful, and names its cause")
    node.start()
    nodes.wait_until_served([node])
    expect(node.do("GET", "key"), "value", "without the directive, a node needs no input")


def test_inherited_signal_settings():
    def ignore_and_block():
        die_with_parent()
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    (node,), applications = serving(1, prepare=ignore_and_block)
    kill(applications[node])
    expect_exit(node)


def test_input_has_ended_before_the_start():
    (node,) = nodes.Cluster(build.SERVER, 1).nodes
    os.mkdir(node.directory)
    done = subprocess.run([*node.command, *WATCH], input=b"", capture_output=True, timeout=PATIENCE_SECONDS,
                          check=False)
    expect(done.returncode, 0, done.stderr)
    node.start()
    nodes.wait_until_served([node])


def test_during_bootstrap():
    node, _ = nodes.Cluster(build.SERVER, 2).nodes
    application = start_with_application(node)
    wait_until(lambda: "Bootstrapping the cluster" in node.log(), "the node waits for the other", [node])
    kill(application)
    expect_exit(node)


@pytest.mark.parametrize("command", ["EVAL", "EVAL_RO"])
def test_endless_script(command):
    (node,), applications = serving(1, "--shutdown-timeout", "0", "--busy-reply-threshold", "1",
                                    "--lua-budget", str(10 ** 12))
    with Connection(node) as client:
        client.send(command, "while true do end", 0)
        wait_until(lambda: "has exceeded busy-reply-threshold" in node.log(), "the script runs", [node])
        kill(applications[node])
        expect_exit(node)
    check("is still running. Exiting" in node.log(), "the node does not wait for the script")


@pytest.mark.long
def test_stuck_event_loop():
    (node,), applications = serving(1, "--enable-debug-command", "yes")
    with Connection(node) as client:
        client.send("DEBUG", "SLEEP", 1000)
        wait_until(lambda: node.ask("PING") == b"", "the node is stuck", [node])
        kill(applications[node])
        expect_exit(node, 1)


@pytest.mark.parametrize("is_interrupted", [False, True], ids=["killed", "signal first"])
def test_leader_transfers_leadership(is_interrupted):
    """After a signal, the end of the input must not count as a second signal."""
    members, applications = serving(3)
    nodes.avoid_elections(members)
    leader = members.leader()
    expect(leader.do("SET", "key", "value"), "+OK", "a write")
    if is_interrupted:
        leader.process.send_signal(signal.SIGINT)
    kill(applications[leader])
    expect_exit(leader)
    check("Transferring leadership to node" in leader.log(), "the leader transfers leadership")
    expect(leader.log().count(", shutting down..."), 1, "the requests that count")
    successor = nodes.leader([node for node in members if node is not leader])
    expect(successor.do("GET", "key"), "value", "the others go on")


@pytest.mark.parametrize("name", ["TERM", "INT"])
def test_only_the_parent_stops_it_with_a_signal(name):
    """systemctl stop and Ctrl-C signal the node together with its application."""
    (node,), _ = serving(1)
    subprocess.run(["sh", "-c", f"kill -{name} {node.process.pid}"], check=True)
    await_fact(lambda: f"Not shutting down on SIG{name}" in node.log(), "another process's signal is refused")
    expect(node.do("SET", "last", "write"), "+OK", "the application can still write")
    node.process.send_signal(signal.Signals["SIG" + name])
    expect_exit(node)


def test_shutdown_is_not_refused():
    (node, _), applications = serving(2, "--shutdown-on-sigterm", "safe")
    node.process.terminate()
    await_fact(lambda: "Not shutting down on SIGTERM" in node.log(), "a signal is refused, because the quorum needs it")
    kill(applications[node])
    expect_exit(node)


def run_server(directory, arguments, stdin=subprocess.PIPE, text=None):
    """Returns the status and the errors. Without `text`, a pipe stays open."""
    with subprocess.Popen([build.SERVER, *arguments], cwd=directory, stdin=stdin, stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True, preexec_fn=die_with_parent) as server:
        try:
            if text is not None:
                server.stdin.write(text)
                server.stdin.close()
            return server.wait(PATIENCE_SECONDS), server.stderr.read()
        finally:
            server.kill()


@pytest.mark.parametrize("arguments, stdin, text, reason", [
    ([*WATCH, "--daemonize", "yes"], "pipe", None, "cannot be combined with daemonize"),
    (["-", *WATCH], "pipe", None, "a configuration from standard input"),
    ([*WATCH, "-"], "pipe", None, "a configuration from standard input"),
    (["watch.conf", "-"], "pipe", None, "a configuration from standard input"),
    (["-"], "pipe", "exit-with-stdin yes\n", "a configuration from standard input"),
    (WATCH, "/dev/null", None, "needs a pipe or a socket"),
    (WATCH, "watch.conf", None, "needs a pipe or a socket"),
])
def test_refusals(directory, arguments, stdin, text, reason):
    (directory / "watch.conf").write_text("exit-with-stdin yes\n")
    with contextlib.nullcontext(subprocess.PIPE) if stdin == "pipe" else open(directory / stdin, "rb") as source:
        status, errors = run_server(directory, arguments, source, text)
    check(status == 1 and reason in errors, f"status {status}: {errors}")
    expect(os.listdir(directory), ["watch.conf"], "nothing is written")


def test_guards_let_ordinary_use_through(directory):
    checked = ["--port", str(nodes.free_port([])), "--check-config"]
    expect(run_server(directory, [*WATCH, *checked], subprocess.DEVNULL), (0, ""), "a check needs no pipe")
    expect(run_server(directory, ["-", "--exit-with-stdin", "no", *checked], text="hz 20\n"), (0, ""),
           "a configuration from standard input")
