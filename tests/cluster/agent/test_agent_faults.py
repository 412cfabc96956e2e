"""Clients of `hamok agent` while nodes fail, and while the members change."""
import concurrent.futures
import contextlib
import os
import re
import subprocess
import threading

import pytest

from harness import admin, build, isolation, nodes, scope, sentinels
from harness.admin_steps import adding
from harness.agent import Agent, url_of
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact, wait_until

PASSWORD = "hidden-word"


def count(client, number):
    expect(client.do("INCR", "counter"), number, "INCR")


def pipeline(client, number):
    client.socket.sendall(request("INCR", "piped") + request("GET", "piped") + request("PING") + request("INCR", "too"))
    expect([client.read() for _ in range(4)], [number, str(number), "+PONG", number], "the pipeline")


def transaction(client, number):
    expect([client.ask(line) for line in ("MULTI", "INCR in-multi", "EXEC")], ["+OK", "+QUEUED", [number]], "MULTI")


class Subscriber(Connection):
    """Returns the pushes and maps of RESP3 as lists."""

    def __init__(self, agent, protocol):
        super().__init__(agent)
        check("server" in self.do("HELLO", protocol), "HELLO")
        for command in ("SUBSCRIBE news", "SSUBSCRIBE news", "PSUBSCRIBE __keyevent@3__:s?t"):
            expect(self.ask(command)[0], command.split()[0].lower(), command)

    def read(self):
        width = {b">": 1, b"%": 2}.get(self.file.peek(1)[:1])
        return [self.read() for _ in range(width * int(self.file.readline()[1:]))] if width else super().read()


def announce(client, number):
    client.socket.sendall(request("PUBLISH", "news", number) + request("SPUBLISH", "news", number) +
                          request("SET", number, ""))
    expect([client.read() for _ in range(3)], [2, 2, "+OK"], "the counts of the receivers")


def announced(number):
    return [["message", "news", str(number)], ["smessage", "news", str(number)],
            ["pmessage", "__keyevent@3__:s?t", "__keyevent@3__:set", str(number)]]


class Load:
    """Clients that check each reply. Their database and their login must survive every move."""

    def __init__(self, agent, password=None):
        self.agent, self.password = agent, password
        self.has_ended, self.pool = threading.Event(), concurrent.futures.ThreadPoolExecutor()
        self.jobs = threading.Semaphore(0)
        steps = [count, pipeline, transaction, self.push, self.pop]
        self.progress = [0] * len(steps)
        self.futures = [self.pool.submit(self.run, index, step) for index, step in enumerate(steps)]

    def push(self, client, number):
        """Waits for the worker, so that the worker is often blocked."""
        expect(client.do("RPUSH", "jobs", number), 1, "RPUSH")
        while not self.jobs.acquire(timeout=0.1) and not self.has_ended.is_set():
            pass

    def pop(self, client, number):
        while (job := client.do("BLPOP", "jobs", 0.3)) is None and not self.has_ended.is_set():
            pass
        check(job in (["jobs", str(number)], None), f"job {number} is popped once: {job}")
        self.jobs.release()

    def run(self, index, step):
        with Connection(self.agent) as client:
            if self.password:
                expect(client.do("AUTH", self.password), "+OK", "AUTH")
            expect(client.do("SELECT", 3), "+OK", "SELECT")
            while not self.has_ended.wait(0.002):
                step(client, self.progress[index] + 1)
                self.progress[index] += 1

    def await_progress(self):
        goals = [done + 5 for done in self.progress]

        def is_reached():
            for future in self.futures:
                if future.done():
                    future.result()
            return all(done >= goal for done, goal in zip(self.progress, goals))
        wait_until(is_reached, "every client makes progress")

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        self.has_ended.set()
        if kind is not None:
            self.agent.kill()
        self.pool.shutdown()
        for future in self.futures if kind is None else ():
            future.result()


def survive(load, fault):
    load.await_progress()
    with fault:
        load.await_progress()


@pytest.mark.parametrize("fault", [pytest.param("kill", marks=pytest.mark.smoke), "freeze", "partition"])
def test_the_agents_node_fails(fault):
    with sentinels.Cluster(build.SERVER, network=fault == "partition") as cluster:
        agent = Agent(cluster.nodes)
        with Load(agent) as load:
            load.await_progress()
            node = agent.node(cluster.nodes)
            survive(load, getattr(cluster, fault)(node))
            await_fact(lambda: agent.node(cluster.nodes) is not node, "the log names another node")
            nodes.wait_until_served(cluster.nodes)
            load.await_progress()
        with Connection(agent) as client:
            check(int(client.info("agent_moves")) >= 1, "INFO counts the move")
            client.ask("SELECT 3")
            expect(client.ask("GET counter"), str(load.progress[0]), "the counter after the node is back")
        check(nodes.equal_states(cluster.nodes), "the nodes agree")


@pytest.mark.parametrize("fault", ["kill", "freeze"])
def test_subscribers_get_every_message_once(fault):
    """One subscriber is idle, and the other is blocked."""
    with sentinels.Cluster(build.SERVER) as cluster:
        agent = Agent(cluster.nodes)
        node = agent.node(cluster.nodes)
        with Subscriber(agent, 2) as idle, Subscriber(agent, 3) as blocked, Connection(agent) as publisher:
            expect([publisher.ask("CONFIG SET notify-keyspace-events E$"), publisher.ask("SELECT 3")], ["+OK"] * 2,
                   "the set-up")
            blocked.socket.sendall(request("BLPOP", "jobs", 0))
            announce(publisher, 0)
            with getattr(cluster, fault)(node):
                for number in range(1, 10):
                    announce(publisher, number)
                messages = [message for number in range(10) for message in announced(number)]
                for client in (idle, blocked):
                    expect([client.read() for _ in messages], messages, "the messages")
                expect([publisher.ask("SELECT 0"), publisher.ask("RPUSH jobs x")], ["+OK", 1], "RPUSH")
                expect([idle.ask("PING"), blocked.read()], [["pong", ""], ["jobs", "x"]], "the next replies")
        wait_until(lambda: agent.do("PUBLISH", "news", "x") == 0, "the subscriptions end with their clients")
        check(nodes.equal_states(cluster.nodes), "the nodes agree")


def test_rolling_restart_with_tls_and_a_password():
    """The agent has one address, and learns the others after a client's login."""
    with sentinels.Cluster(build.SERVER, tls=True) as cluster:
        expect(cluster.nodes[0].do("CONFIG", "SET", "requirepass", PASSWORD), "+OK", "CONFIG SET")
        agent = Agent(None, "--url", url_of([("127.0.0.1", cluster.nodes[0].tls_port)], "rediss"), "--cacert",
                      f"{cluster.tls}/ca.crt", "--cert", f"{cluster.tls}/client.crt", "--key",
                      f"{cluster.tls}/client.key")
        with Load(agent, PASSWORD) as load:
            for node in cluster.nodes:
                survive(load, cluster.restart(node))
                wait_until(node.has_logged_ready, "the node is back", [node])
        check(PASSWORD not in agent.log() + "".join(node.log() for node in cluster.nodes), "no log has the password")


@pytest.mark.cluster(nodes=3, witnesses=1)
def test_witness_in_the_list(cluster):
    agent = Agent(cluster[::-1])
    with Load(agent) as load:
        load.await_progress()
        agent.node(cluster).kill()
        load.await_progress()
    await_fact(lambda: "it is a witness" in agent.log(), "the log says why the witness is not used")


@pytest.mark.cluster(nodes=1)
def test_the_only_known_member_is_replaced(cluster):
    (old,), port = cluster, nodes.free_port([])
    agent = Agent(cluster)
    new = nodes.Node(build.SERVER, port, os.path.join(scope.directory(), "new"), ["--join", "%s:%d" % old.address])
    with Load(agent) as load:
        load.await_progress()
        new.start()
        wait_until(lambda: old.do("RAFT", "ADD", f"127.0.0.1:{port}") == 2, "RAFT ADD", [old, new])
        load.await_progress()
        wait_until(lambda: old.do("RAFT", "REMOVE", 1) == "+OK", "RAFT REMOVE", [new])
        agent.await_log(f"Using node 127.0.0.1:{port}")
        old.kill()
        load.await_progress()


@pytest.mark.isolated("growing")
def test_agent_conf_follows_the_members():
    setup = admin.SetUp("a.example", "--client-name", "all.example", "--no-tls")
    with adding(setup, "b.example", "--replace", "a.example") as read:
        setup.start("b.example")
        read("agent.conf. Copy it")
    with open(f"{setup.path}/agent.conf", encoding="ascii") as file:
        expect(file.read().splitlines()[1:], ["HAMOK_URL=redis://b.example:6379,all.example:6379"], "agent.conf")


@pytest.mark.isolated("protected")
def test_protected_mode_of_a_node_on_another_machine():
    """The agent is on loopback, but that must not make its clients local to the node."""
    isolation.enter()
    for line in ("netns add far", "link add near type veth peer name far netns far",
                 "address add 10.9.0.1/24 dev near", "link set near up", "-n far address add 10.9.0.2/24 dev far",
                 "-n far link set far up", "-n far link set lo up"):
        subprocess.run(["ip", *line.split()], check=True)
    far = ["ip", "netns", "exec", "far"]
    node = nodes.Node(build.SERVER, 6379, os.path.join(scope.directory(), "far"), ["--bind", "*"])
    node.command = far + node.command
    node.start()
    agent = Agent([("10.9.0.2", 6379)])
    agent.await_log("DENIED")
    check("protected mode" in agent.do("SET", "k", 1), "the error has the reason")
    subprocess.run([*far, "redis-cli", "CONFIG", "SET", "requirepass", PASSWORD], check=True)
    agent.await_log("Using node")
    with Connection(agent) as client:
        expect([client.ask("GET k")[:7], client.do("AUTH", PASSWORD), client.ask("GET k")], ["-NOAUTH", "+OK", None],
               "the replies once the node has a password")


@pytest.mark.isolated
def test_set_up_behind_one_name():
    """all.example has three addresses. The agent reads no password of the set-up."""
    setup = admin.SetUp("a.example", "b.example", "c.example", "--client-name", "all.example")
    with open(f"{setup.path}/app-password", encoding="ascii") as file:
        login = ("AUTH", "app", file.read().strip())
    os.remove(f"{setup.path}/admin-password")
    agents = [Agent(None, "--url", "rediss://all.example", "--cacert", f"{setup.path}/ca.crt"),
              Agent(None, "--setup", setup.path)]
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Connection(agent)) for agent in agents]
        for number, client in enumerate(clients, 1):
            check(client.ask("INCR n").startswith("-NOAUTH"), "a client needs its own login")
            expect([client.do(*login), client.ask("INCR n")], ["+OK", number], "the replies")
        address = re.findall(r"Using node \S+ \((\S+)\)", agents[0].log())[-1]
        next(node for host, node in setup.nodes.items() if admin.HOSTS[host] == address).kill()
        expect([client.ask("INCR n") for client in clients], [3, 4], "INCR after the crash")
