"""The servers of one seed: their configuration, their start, and their administration."""
import asyncio
import collections
import random
import ssl
import subprocess
import time

import plan
from client import (CLOSED, HTTP, MAIN, PASSWORD, SENTINEL, STANDALONE, TLS_OFFSET, Connection, Error, await_none,
                    has_failed, require, until)
from harness import build
from harness.process import Process
from models import LIBRARY
from node import Node

SLOTS = 16384
CERTIFICATES = build.ROOT / "scripts/certificates"
MAXMEMORY = 16 << 20
MEMORY_LIMIT = 160 << 20
# The keys of generated commands begin with k. A Redis 7.0 replica cannot take field expiry or new stream features.
USERS = {
    "app": "~* &* +@all -@admin",
    "spy": "~public:* %W~secret:* &public:* +@all -@admin -flushall -flushdb -swapdb",
    "generated": "~k* &c* +@all -@admin -flushall -flushdb -swapdb -migrate -function|flush -function|restore",
}
NOT_FOR_REPLICAS = "-hexpire -hpexpire -hexpireat -hpexpireat -hsetex -hgetex -xnack -xcfgset -xidmprecord"


class Installation:
    def __init__(self, run, seed):
        self.run, self.lab, self.seed = run, run.lab, seed
        self.features = plan.features_of(seed)
        self.random = random.Random(seed)
        self.is_in_cluster_mode = "no cluster mode" not in self.features
        self.has_shards = "shards" in self.features
        self.has_upgrade = "upgrade" in self.features
        self.evicts = bool({"volatile eviction", "allkeys eviction"} & set(self.features))
        self.shards, self.connections, self.redis_servers = [], [], []
        self.tls, self.upgraded_count = None, 0
        self.is_current = asyncio.Event()  # No server of the last release is left.
        self.is_loaded = True  # The workloads go on.
        self.results = collections.Counter()  # by feature
        # The features that need no workload of their own to take effect.
        self.settings = set(self.features) & {*plan.SHAPES, *plan.LAYOUTS, "io-threads", "tls", "history", "slow disk",
                                              "unsynced"}
        self.counts = collections.Counter()
        self.faults_done, self.combined = set(), set()  # The second has pairs of features.
        self.hot_keys = set()  # The migrations prefer their slots.
        self.cuts = collections.Counter()  # how many partitions cut each link
        self.started, self.events = time.monotonic(), []
        self.tuning = [] if "limited defaults" in self.features else self.draw_tuning()
        self.edits = []  # directives that are added to all nodes while they run
        self.prefix = []  # of each server's command line

    @property
    def nodes(self):
        return [node for shard in self.shards for node in shard]

    @property
    def data_nodes(self):
        return [node for node in self.nodes if not node.is_witness]

    def shard_of(self, node):
        return next(shard for shard in self.shards if node in shard)

    def remember(self, connection):
        self.connections = [each for each in self.connections if not each.is_closed] + [connection]

    def close_connections(self):
        for connection in self.connections:
            connection.close()

    # --- which features have met ----------------------------------------------------------------------------------

    def note(self, what, *features):
        """Counts a checked result of these features."""
        self.counts[what] += 1
        self.results.update(features)

    async def await_all_features(self):
        """Waits until every workload has results. Those that began after an upgrade count as combined with it."""
        async def unused():
            return set(self.features) - self.settings - set(self.results) - {*plan.FAULTS, "upgrade"}

        await await_none(unused, "all features are in use")
        self.combined |= plan.pairs_of({*self.settings, *self.results, *self.faults_done & {"upgrade"}})

    async def conclude_fault(self, name, earlier_results, had_effect):
        """Every workload must get results again. Migrations are left out, because one may take a minute."""
        async def idle():
            return set(earlier_results) - set(self.results - earlier_results) - {"migration"}

        await await_none(idle, f"all workloads go on after the fault '{name}'")
        if not had_effect:
            return
        self.counts["faults"] += 1
        self.faults_done.add(name)
        self.combined |= plan.pairs_of({*self.settings, *self.results - earlier_results, name})
        self.combined |= plan.pairs_of(self.faults_done)

    def trace(self, text):
        self.events.append(f"{time.strftime('%T')}.{int(time.time() * 1000) % 1000:03} {text}")
        if self.run.options.verbose:
            print(" ", self.events[-1])

    # --- the configuration ----------------------------------------------------------------------------------------

    def draw_tuning(self):
        draw = self.random
        policy = draw.choice(("lru", "lfu", "random", "lrm"))
        scope = "allkeys" if "allkeys eviction" in self.features else "volatile"
        return ["--proto-max-bulk-len", "1mb", "--lua-budget", 2000000,
                "--raft-read-mode", draw.choice(("lease", "index")),
                *draw.choice(((), ("--raft-log-memory", "1mb", "--raft-snapshot-log-min", "2mb",
                                   "--raft-log-retain", "0"))),
                *["--maxmemory", MAXMEMORY, "--maxmemory-policy", f"{scope}-{policy}"] * self.evicts]

    def port_arguments(self, name, port):
        prefix = f"--{name}-" if name else "--"
        return [f"{prefix}port", port, *([f"{prefix}tls-port", port + TLS_OFFSET] if self.tls else [])]

    def claim_arguments(self, shard):
        number, count = self.shards.index(shard), len(self.shards)
        return ["--cluster-meet", *(f"{each[0].host}:{MAIN}" for each in self.shards),
                "--cluster-slots", f"{SLOTS * number // count}-{SLOTS * (number + 1) // count - 1}"]

    def arguments(self, node):
        shard, has, files = self.shard_of(node), self.features.__contains__, self.run.root + "/tls"
        arguments = [*self.port_arguments("", MAIN), "--bind", node.host, "--dir", node.directory, "--http-port", HTTP,
                     "--announce", f"{node.host}:{MAIN}", "--raft-secret", "the-secret-of-the-torture-test",
                     "--requirepass", PASSWORD, "--enable-debug-command", "yes", "--notify-keyspace-events", "K$",
                     *self.tuning, *self.edits]
        for is_wanted, more in (
                (len(shard) > 1, ["--cluster", ",".join(f"{each.host}:{MAIN}" for each in shard)]),
                (node.is_witness, ["--raft-role", "witness"]),
                (self.is_in_cluster_mode, ["--cluster-enabled", "yes"]),
                (self.has_shards and not node.is_witness, self.claim_arguments(shard)),
                (has("standalone port"), [*self.port_arguments("standalone", STANDALONE), "--standalone-split", "yes"]),
                (has("sentinel"), self.port_arguments("sentinel", SENTINEL)),
                (has("unsynced"), ["--raft-fsync", "no"]),
                (has("io-threads"), ["--io-threads", 2]),
                (has("tls"), ["--tls-cluster", "yes", "--tls-ca-cert-file", f"{files}/ca.crt",
                              "--tls-cert-file", f"{files}/server.crt", "--tls-key-file", f"{files}/server.key"]),
                (has("history") and not node.is_witness, ["--raft-history", "1h"]),
                (has("replica"), ["--enabled-modules", "none"])):
            arguments += more if is_wanted else []
        return arguments

    def set_up_tls(self):
        files = self.run.root + "/tls"
        hosts = ",".join(description.decode().split()[0] for description in self.run.places)
        subprocess.run([CERTIFICATES, files, f"server={hosts}", "client"], check=True)
        self.tls = ssl.create_default_context(cafile=f"{files}/ca.crt")
        self.tls.load_cert_chain(f"{files}/client.crt", f"{files}/client.key")

    # --- administration -------------------------------------------------------------------------------------------

    def start(self, node):
        program = self.run.old_server() if node.is_old else self.run.server
        node.launch([*self.prefix, program, *self.arguments(node)])

    async def set_links(self, links, change):
        """Cuts (1) or restores (-1) both directions between these pairs of places."""
        for link in (*links, *(link[::-1] for link in links)):
            self.cuts[link] += change
            await self.lab.ask("cut" if self.cuts[link] > 0 else "connect", *link)

    async def ask(self, nodes, *words):
        """Repeats a command on any data nodes of these, until it has a result on all shards that it concerns."""
        return await until(lambda: self.random.choice([node for node in nodes if not node.is_witness]).do(*words),
                           f"{words} on {nodes}",
                           lambda reply: not has_failed(reply) and not str(reply).startswith("INCOMPLETE"))

    async def order(self, nodes, *words):
        reply = await self.ask(nodes, *words)
        require(not isinstance(reply, Error), f"{words} on {nodes} gets {reply}")
        return reply

    async def leader(self, shard):
        async def find():
            roles = [(await node.info("raft")).get("raft_role") for node in shard if not node.is_witness]
            return "leader" in roles and shard[roles.index("leader")]

        return await until(find, f"{shard} has a leader")

    async def await_all_slots(self):
        for node in self.data_nodes if self.is_in_cluster_mode else ():
            async def failure(node=node):
                reply = str(await node.do("CLUSTER", "INFO"))
                return "cluster_state:ok" not in reply and reply

            await await_none(failure, f"{node} reports that all slots are served")

    async def start_redis(self, name, *arguments):
        """Returns a connection to a new Redis server."""
        path = f"{self.run.root}/{name}"
        server = Process(
            ["redis-server", "--port", "0", "--unixsocket", f"{path}.sock", "--dir", self.run.root, "--save", "",
             "--dbfilename", f"{name}.rdb", "--enable-debug-command", "yes", *map(str, arguments)], f"{path}.log")
        self.redis_servers.append(server)
        server.start()

        async def connect():
            try:
                connection = await Connection.open_unix(f"{path}.sock")
            except CLOSED:
                return None
            if await connection.do("PING") == "PONG":
                return connection
            connection.close()
            return None

        return await until(connect, f"the Redis server '{name}' answers")

    # --- beginning and end ----------------------------------------------------------------------------------------

    async def start_nodes(self):
        data_count, witness_count = next(sizes for name, sizes in plan.SHAPES.items() if name in self.features)
        size = data_count + witness_count
        for first in range(0, size * (self.random.choice((2, 3)) if self.has_shards else 1), size):
            self.shards.append([Node(place, self.run.places[place], self.run.root, place - first >= data_count)
                                for place in range(first, first + size)])
        if "tls" in self.features:
            self.set_up_tls()
        if "limited defaults" in self.features:  # A control group would be charged for the lab's disks.
            self.prefix += ["prlimit", f"--data={MEMORY_LIMIT}"]
        if "slow disk" in self.features:
            variables = await self.lab.ask("slow-disk", 0, self.random.choice((0, 10, 50)))
            self.prefix += ["env", *variables.decode().split("\n")]
        await self.start_empty_nodes(is_old=False)

    async def start_empty_nodes(self, is_old):
        for node in self.nodes:
            node.is_old = is_old
            await self.lab.ask("format", node.place)
            self.start(node)

    async def await_ready(self):
        for node in self.nodes:
            await node.await_ready()

    async def set_up(self):
        await self.await_ready()
        await self.await_all_slots()  # A group that joins loses its own users.
        for shard in self.shards:
            for name, rules in USERS.items():
                await self.order(shard, "ACL", "SETUSER", name, "on", f">{PASSWORD}", *rules.split())
            await self.order(shard, "FUNCTION", "LOAD", "REPLACE", LIBRARY)
        await self.order(self.nodes, "ACL", "SETUSER", "generated", "db=0")
        if "replica" in self.features:
            await self.order(self.nodes, "ACL", "SETUSER", "generated", *NOT_FOR_REPLICAS.split())
        if not self.has_upgrade:
            self.is_current.set()

    async def has_been_upgraded(self):
        """Waits for the other shards."""
        self.upgraded_count += 1
        if self.upgraded_count == len(self.shards):
            self.is_current.set()
        await self.is_current.wait()

    async def destroy(self):
        self.close_connections()
        for node in self.nodes:
            await self.lab.ask("thaw", node.place)
        for server in (*self.nodes, *self.redis_servers):
            server.kill()
