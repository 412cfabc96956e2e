"""`hamok agent` in front of one node: its command line, its start and stop, and who may use it."""
import os
import shutil
import signal
import socket
import stat
import subprocess

import pytest

from harness import admin, build, nodes, sentinels
from harness.agent import Agent, url_of
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.process import suspend
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until


@pytest.fixture(scope="module")
def shared():
    with sentinels.Cluster(build.SERVER, 1, tls=True) as cluster:
        cluster.agent = Agent(cluster.nodes)
        yield cluster


def tls_options(cluster, host="127.0.0.1"):
    return ["--url", url_of([(host, cluster.nodes[0].tls_port)], "rediss"), "--cacert", f"{cluster.tls}/ca.crt",
            "--cert", f"{cluster.tls}/client.crt", "--key", f"{cluster.tls}/client.key"]


def exchange(address, data):
    """All that comes back to a client that half-closes."""
    with Connection(address) as client:
        client.socket.sendall(data)
        client.socket.shutdown(socket.SHUT_WR)
        return client.file.read()


@pytest.mark.smoke
def test_input_is_treated_as_on_a_direct_connection(shared):
    for data in (b"SET n 0\r\n\r\nINCR n\nPING\r\nINCR n\r\nECHO 'a b'\r\n", b"*0\r\n*-1\r\nPING\r\n*1\r\n$4\r\nPI",
                 b"SET n 1\r\n*x\r\nPING\r\n", b"PING\r\n*1\r\n:1\r\n", b'ECHO "a\r\n', b"*1\r\n$536870913\r\n",
                 b"*" + b"1" * 65536, b"QUIT\r\nPING\r\n", b"BLPOP nothing 0\r\n"):
        expect(exchange(shared.agent, data), exchange(shared.nodes[0], data), f"the replies to {data[:40]}")


@pytest.mark.cluster(nodes=1, arguments=["--enabled-modules", "json,bloom,search,timeseries,vectorset"])
def test_every_command_between_two_writes(cluster):
    """A node decides from a command's row whether to log it. A wrong record would stop every node."""
    agent, write = Agent(cluster), request("INCR", "n")
    for container in cluster[0].do("COMMAND"):
        for name, arity, *_ in container[9] or [container]:
            words = name.split("|")
            command = request(*words, *["x"] * (abs(arity) - len(words)))
            for data in command, request("MULTI") + command + request("EXEC"):
                check(exchange(agent, write + data + write).startswith(b":"), f"{data} is answered")
    expect(agent.do("SET", "k", "v"), "+OK", "the node still serves")


def test_large_values_and_a_pipeline_that_is_read_late(shared):
    value = "x" * 3_000_000
    with Connection(Agent(None, *tls_options(shared))) as client:
        expect([client.do("SET", "large", value), client.do("GET", "large") == value], ["+OK", True], "3 MB")
        client.socket.sendall(request("ECHO", value[:10_000]) * 2000)
        check(all(len(client.read()) == 10_000 for _ in range(2000)), "all replies of 20 MB arrive")


def test_commands_of_a_client_that_closes_at_once_run(shared, directory):
    agent = Agent(shared.nodes, listen=str(directory / "agent.sock"))
    with Connection(agent.address) as client:
        client.socket.sendall(b"PING\r\nINCR unread\r\n" * 3)
    await_fact(lambda: shared.nodes[0].do("GET", "unread") == "3", "all three writes run")


def test_a_message_does_not_overtake_another_connections_write(shared):
    with Connection(shared.agent) as publisher, Connection(shared.nodes[0]) as reader:
        for number in range(30):
            with Connection(shared.agent) as writer:
                writer.ask("PING")
                writer.send("SET", "ordered", number)
                publisher.ask("PUBLISH channel message")
                expect(reader.ask("GET ordered"), str(number), "the value after the message")


def test_a_worker_that_leaves_takes_no_job(shared):
    with Connection(shared.nodes[0]) as direct:
        with Connection(shared.agent) as worker:
            worker.send("BLPOP", "work", 0)
            wait_until(lambda: direct.info("blocked_clients") == "1", "the worker waits")
        await_fact(lambda: direct.info("blocked_clients") == "0", "the wait ends with its client")
        direct.ask("RPUSH work job")
        await_fact(lambda: direct.ask("LLEN work") == 1, "the job stays")


@pytest.mark.parametrize("is_tcp, rest", [(True, b""), (False, b""), (True, b"PING\r\n")],
                         ids=["TCP", "Unix socket", "pipeline"])
def test_a_pop_is_put_back_after_a_close_but_not_after_a_half_close(shared, directory, is_tcp, rest):
    """Both look the same to the agent, which is suspended so that the input ends before the pop runs."""
    agent = Agent(shared.nodes, listen=None if is_tcp else str(directory / "agent.sock"))
    with Connection(shared.nodes[0]) as direct:
        for reads in False, True:
            direct.do("DEL", "tasks")
            direct.ask("RPUSH tasks first second")
            with Connection(agent.address) as worker:
                worker.ask("CLIENT SETNAME leaver")
                suspend(agent)
                worker.socket.sendall(request("BLPOP", "tasks", 0) + rest)
                worker.socket.shutdown(socket.SHUT_WR)
                if not reads:
                    worker.close()
                agent.process.send_signal(signal.SIGCONT)
                if reads:
                    expect(worker.read(), ["tasks", "first"], "the reply after a half-close")
            wait_until(lambda: "leaver" not in direct.ask("CLIENT LIST"), "the link ends")
            await_fact(lambda reads=reads: direct.ask("LLEN tasks") == 2 - reads, "only a job that was read is gone")


@pytest.mark.parametrize("words, text", [
    (["--listen", "0.0.0.0:7000"], "listens only on loopback"),
    (["--listen", "70000"], "needs a port"),
    (["-a", "word"], "does not log in"),
    (["--user", "app"], "does not log in"),
    (["-n", "1"], "select a database"),
    (["--exit-with-stdin"], None),
])
def test_command_line(shared, words, text):
    done = admin.Admin.of(shared.nodes).run("agent", *words, *[] if "--listen" in words else
                                            ["--listen", nodes.free_port([])])
    expect(done.returncode, 2 if text else 0, f"the exit status ({done})")
    check(text in done.stderr if text else "Standard input has ended" in done.stdout, done)


def test_refusals(shared, directory):
    def refusal(target, port=None):
        done = target.run("agent", "--listen", port or nodes.free_port([]))
        check(done.returncode != 0, done)
        return done.stderr
    check("reaches only one node" in refusal(admin.Admin("--socket", directory / "admin.sock")), "a socket")
    check("with --listen" in refusal(admin.Admin.of(shared.nodes), shared.agent.address[1]), "a port in use")
    with nodes.RedisServer() as redis:
        check("an older node" in refusal(admin.Admin.of([redis])), "a server without AGENT")
    with nodes.Cluster(build.SERVER, 1, ["--cluster-enabled", "yes"]) as sharded:
        check("NOAGENT" in refusal(admin.Admin.of(sharded)), "cluster mode")


def test_variables_give_no_login(shared):
    with Connection(shared.nodes[0]) as direct:
        direct.ask("ACL SETUSER app on >word +@all")
        agent = Agent(None, HAMOK_URL="redis://app:word@%s:%d/1" % shared.nodes[0].address, REDISCLI_AUTH="word")
        expect(agent.do("ACL", "WHOAMI"), "default", "the user")


def test_socket_is_private_unless_shared(shared, directory):
    for arguments, mode in (([], 0o600), (["--shared"], 0o666)):
        agent = Agent(shared.nodes, *arguments, listen=str(directory / "agent.sock"))
        expect((stat.S_IMODE(os.stat(agent.address).st_mode), agent.do("PING")), (mode, "+PONG"), "the socket")
        agent.process.terminate()
        expect((agent.process.wait(PATIENCE_SECONDS), os.listdir(directory)), (0, []), "the stop")


@pytest.mark.skipif(os.geteuid() != 0, reason="needs another user")
def test_client_certificate_serves_only_its_user_unless_shared(shared):
    for arguments, reply in ((tls_options(shared), "DENIED"), ([*tls_options(shared), "--shared"], "PONG"),
                             (["--url", url_of(shared.nodes)], "PONG")):
        agent = Agent(None, *arguments)
        done = subprocess.run(["redis-cli", "-p", str(agent.address[1]), "PING"], user=65534, capture_output=True,
                              text=True, check=False)
        check(reply in done.stdout + done.stderr, f"another user gets {reply}: {done}")
        expect(agent.do("PING"), "+PONG", "the reply to its own user")


def test_host_name_is_checked(shared):
    Agent(None, *tls_options(shared), "--sni", "other.example").await_log("expected name other.example")
    expect(Agent(None, *tls_options(shared, "localhost")).do("PING"), "+PONG", "PING with the right name")


def test_a_renewed_ca_needs_no_restart(shared, directory):
    ca = shutil.copy(f"{shared.tls}/client.crt", directory / "ca.crt")
    agent = Agent(None, *[ca if word.endswith("ca.crt") else word for word in tls_options(shared)])
    agent.await_log("certificate verify failed")
    shutil.copy(f"{shared.tls}/ca.crt", ca)
    agent.await_log("Using node")
    expect(agent.do("PING"), "+PONG", "PING")


@pytest.mark.cluster(nodes=1)
def test_starts_before_its_cluster_and_follows_its_replacement(cluster):
    (node,) = cluster
    node.kill()
    agent = Agent(cluster)
    agent.await_log("Connection refused")
    node.start()
    agent.await_log("Using node")
    expect(agent.do("INCR", "n"), 1, "INCR")
    node.kill()
    node.command[node.command.index("--dir") + 1] = node.directory = node.directory + "-other"
    node.start()
    agent.await_log("has replaced the former one")
    expect(agent.do("INCR", "n"), 1, "INCR in the new cluster")


@pytest.mark.cluster(nodes=1)
def test_sigterm_finishes_the_round_in_flight(cluster):
    agent = Agent(cluster)
    with Connection(agent) as client, Connection(agent) as idle, Connection(cluster[0]) as direct:
        expect([client.ask("INCR n"), idle.ask("PING")], [1, "+PONG"], "the first replies")
        suspend(agent)
        client.send("INCR", "n")
        agent.process.terminate()
        agent.process.send_signal(signal.SIGCONT)
        expect(client.read(), 2, "the reply after SIGTERM")
        check(client.ends() and idle.ends(), "the clients are closed")
        expect((agent.process.wait(PATIENCE_SECONDS), direct.ask("GET n")), (0, "2"), "the status and the counter")
