"""`hamok agent`: its throughput beside a direct connection, its pauses when a node fails, and its memory."""
import contextlib
import os
import pathlib
import resource
import tempfile
import threading
import time
import types

import applications
import contenders
import servers
from figures import Summary, Void, expect
from harness import sentinels

IDLE_CONNECTIONS = 2000
FAULTS = [("kill -9", "kill"), ("restart", "restart"), ("frozen", "freeze"), ("partition", "partition")]


@contextlib.contextmanager
def agent_for(options, ports, tls=None):
    program = pathlib.Path(options.server).parent / "../admin/hamok"
    url = ("rediss://" if tls else "redis://") + ",".join(f"127.0.0.1:{port}" for port in ports)
    files = ["--cacert", f"{tls}/ca.crt", "--cert", f"{tls}/client.crt", "--key", f"{tls}/client.key"] if tls else []
    (port,) = servers.free_ports(1)
    with tempfile.TemporaryDirectory(prefix="bench-agent-") as directory:
        agent = servers.Node([program, "agent", "--url", url, *files, "--listen", str(port)], port,
                             os.path.join(directory, "data"))
        try:
            deadline_s = time.monotonic() + 30
            while not servers.answers(agent):
                if time.monotonic() > deadline_s:
                    raise Void(f"the agent does not answer: {agent.log()}")
                time.sleep(0.01)
            yield agent
        finally:
            agent.kill()


def through(agent, program, cpu_us):
    """The program, with its load sent to the agent. Appends the agent's CPU time per request to `cpu_us`."""
    def load(_node, requests):
        before_s = agent.cpu_s()
        rate = program.load(agent, requests)
        cpu_us.append((agent.cpu_s() - before_s) * 1e6 / requests)
        return rate
    return types.SimpleNamespace(load=load, check=program.check)


def compare(options, cluster, agent, program):
    cpu_us, rates = [], dict.fromkeys(("direct", "agent"), program.warm_up_rate)

    def run(way):
        step = contenders.CLIENTS * program.pipeline
        load = program if way == "direct" else through(agent, program, cpu_us)
        requests = max(1, round(rates[way] * options.run_seconds / step)) * step
        result = applications.run_once(options, cluster, load, requests)
        rates[way] = result.rate
        return result

    direct, proxied = contenders.alternate(options, list(rates), run).values()
    return [program.name, contenders.thousands(direct), contenders.ratio(proxied, direct).text(),
            f"{contenders.median(direct, 'cpu_us'):.1f}", f"{contenders.median(proxied, 'cpu_us'):.1f}",
            f"{Summary(cpu_us[1:]).median:.1f}"]


def measure_agent(options, report):
    with contextlib.ExitStack() as stack:
        programs = applications.chosen(options, stack)
        cluster = contenders.hamok(options, 3, applications.MAXMEMORY).start()
        stack.callback(cluster.stop)
        agent = stack.enter_context(agent_for(options, [node.port for node in cluster.nodes]))
        rows = [compare(options, cluster, agent, program) for program in programs]
        peak_mb = agent.rss_bytes("VmHWM") / 1e6
    report.block("agent", "Throughput through the agent, with three nodes",
                 ["Workload", "Direct, per second", "Agent, relative", "Nodes' CPU µs, direct",
                  "Nodes' CPU µs, agent", "Agent's CPU µs"], rows,
                 f"The agent's resident memory peaked at {peak_mb:.1f} MB.")


def longest_pause_s(agent, fault):
    """Of a client that counts, until it has had 200 more replies during the fault."""
    times_s, replies, has_ended = [], [], threading.Event()

    def count():
        with agent.connect() as connection:
            connection.call("DEL", "n")
            while not has_ended.is_set():
                replies.append(connection.call("INCR", "n"))
                times_s.append(time.monotonic())

    def await_replies():
        goal = len(replies) + 200
        while len(replies) < goal:
            if not thread.is_alive():
                raise Void("the client got an error")
            time.sleep(0.01)

    thread = threading.Thread(target=count, daemon=True)
    thread.start()
    await_replies()
    with fault:
        await_replies()
        has_ended.set()
        thread.join()
    expect("the last value of the counter", replies[-1], len(replies))
    return max(later - earlier for earlier, later in zip(times_s, times_s[1:]))


def measure_agent_pauses(options, report):
    """Each fault gets a new agent, which starts on the leader."""
    rows = []
    for title, method in FAULTS:
        with sentinels.Cluster(options.server, arguments=options.directive, network=method == "partition") as cluster:
            pauses_s = []
            for _ in range(options.pairs):
                cluster.wait_until_served()
                leader = cluster.settled_leader()
                with agent_for(options, [node.address[1] for node in cluster.nodes]) as agent:
                    pauses_s.append(longest_pause_s(agent, getattr(cluster, method)(leader)))
        rows.append([title, f"{Summary(pauses_s).median:.2f}", f"{max(pauses_s):.2f}"])
    report.block("agent-pauses", "The pause of the agent's clients",
                 ["Fault of the leader", "Median pause, s", "Longest pause, s"], rows)


def measure_agent_memory(options, report):
    """Each connection has written once, so it has a link and a ledger."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    rows = []
    with sentinels.Cluster(options.server, arguments=options.directive, tls=True) as cluster:
        for tls in (None, cluster.tls):
            ports = [node.tls_port if tls else node.address[1] for node in cluster.nodes]
            with agent_for(options, ports, tls) as agent, contextlib.ExitStack() as stack:
                before = agent.rss_bytes()
                for _ in range(IDLE_CONNECTIONS):
                    stack.enter_context(agent.connect()).call("SET", "key", applications.VALUE)
                rows.append(["TLS" if tls else "TCP", f"{before / 1e6:.1f}",
                             f"{(agent.rss_bytes() - before) / IDLE_CONNECTIONS / 1000:.1f}"])
    report.block("agent-memory", "The agent's resident memory",
                 ["To the cluster", "Without clients, MB", "For each idle connection, KB"], rows)
