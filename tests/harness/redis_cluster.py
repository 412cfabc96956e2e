"""A Redis Cluster of real servers. Its replicas are promoted only on request, so a busy machine causes no failover."""
import contextlib
import itertools
import time

from harness import shards
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.replicas import info
from harness.waits import wait_until

MANUAL_FAILOVER_SECONDS = 5  # after which Redis abandons one


class RedisCluster(contextlib.ExitStack):
    """`with RedisCluster(3, replicas=1) as source:` has `masters`, with shards.even_ranges(), and `replicas` in the
    same order. `lines_of` returns more lines of redis.conf for each server."""

    def __init__(self, count, replicas=0, program="redis-server", password=None, lines_of=lambda: ()):
        super().__init__()
        self.count, self.password = count, password
        lines = ["cluster-enabled yes", "cluster-node-timeout 1000", "cluster-replica-no-failover yes", "hz 50",
                 "repl-diskless-sync-delay 0", "repl-backlog-size 16mb"]
        if password:
            lines += [f"requirepass {password}", f"masterauth {password}"]
        self.servers = [RedisServer(*lines, *lines_of(), program=program) for _ in range(count * (1 + replicas))]
        self.masters, self.replicas = self.servers[:count], self.servers[count:]

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            for server in self.servers:
                stack.enter_context(server)
            self.form()
            self.push(stack.pop_all())
        return self

    def connect(self, server):
        connection = Connection(server)
        if self.password:
            connection.do("AUTH", self.password)
        return connection

    def do(self, server, *words):
        with self.connect(server) as connection:
            return connection.do(*words)

    def replication(self, server):
        with self.connect(server) as connection:
            return info(connection)

    def running(self):
        return [server for server in self.servers if server.process.poll() is None]

    def form(self):
        for epoch, (master, slots) in enumerate(zip(self.masters, shards.even_ranges(self.count)), 1):
            self.do(master, "CLUSTER", "SET-CONFIG-EPOCH", epoch)
            self.do(master, "CLUSTER", "ADDSLOTSRANGE", *slots)
        for one, other in itertools.combinations(self.servers, 2):
            own = next(line for line in self.do(other, "CLUSTER", "NODES").splitlines() if "myself" in line)
            self.do(one, "CLUSTER", "MEET", *other.address, own.split()[1].partition("@")[2].partition(",")[0])
        for master, replica in zip(itertools.cycle(self.masters), self.replicas):
            wait_until(lambda: self.do(replica, "CLUSTER", "REPLICATE", self.id_of(master)) == "+OK", "REPLICATE")
        for replica in self.replicas:
            wait_until(lambda: self.replication(replica)["master_link_status"] == "up", "a replica syncs")
        self.await_ok()

    def await_ok(self):
        wait_until(lambda: all("cluster_state:ok" in self.do(server, "CLUSTER", "INFO") for server in self.running()),
                   "the Redis Cluster is up")

    def id_of(self, server):
        return self.do(server, "CLUSTER", "MYID")

    def fail_over(self, index, kills=False):
        """Promotes the replica of this master, which dies or becomes a replica."""
        master, replica = self.masters[index], self.replicas[index]
        if kills:
            master.process.kill()
            master.process.wait()
        requested = -MANUAL_FAILOVER_SECONDS

        def is_promoted():
            nonlocal requested
            if time.monotonic() - requested > MANUAL_FAILOVER_SECONDS:
                requested = time.monotonic()
                self.do(replica, "CLUSTER", "FAILOVER", *(["TAKEOVER"] if kills else []))
            return self.replication(replica)["role"] == "master"

        wait_until(is_promoted, "the replica is promoted")
        self.masters[index], self.replicas[index] = replica, master
