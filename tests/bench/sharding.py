"""Several shards: the CPU time per command, and what a slot migration or a backup costs the clients."""
import collections
import concurrent.futures
import contextlib
import itertools
import random
import selectors
import statistics
import time

import contenders
import servers
from figures import Void, expect
from harness import shards

MODE = ["--cluster-enabled", "yes", "--raft-secret", shards.SECRET]
VALUE = b"v" * contenders.VALUE_SIZE
REPLIES = {"SET": b"+OK\r\n", "GET": b"$%d\r\n%s\r\n" % (len(VALUE), VALUE)}
# The load on each shard, as if each had its own machines and clients. Other layouts get the same number of commands.
CONNECTIONS, PIPELINE = 16, 16
MOVING_RANGE = (0, 8191)
IN_FLIGHT_MAX = 400  # select() takes descriptors below 1024
QUIET_SECONDS = 3
PACES = {"default": [], "100": ["--cluster-migration-pace", "100"]}
BACKUPS = 20


class Group(shards.Group):
    """A cluster of the benchmark, for the functions of shards.py."""

    def __init__(self, cluster):
        super().__init__(cluster.nodes)
        self.cluster = cluster
        for node in self:
            node.address = "127.0.0.1", node.port

    def leader(self):
        return self.cluster.leader()


@contextlib.contextmanager
def started(options, count, size, directives):
    """Yields groups that have met. The first has all slots."""
    with contextlib.ExitStack() as stack:
        groups = []
        for _ in range(count):
            cluster = servers.start_hamok(options.server, size, options.directive + directives)
            stack.callback(cluster.stop)
            groups.append(Group(cluster))
        for group in groups[1:]:
            shards.meet(group, groups[0])
        if count > 1:
            shards.await_agreement(groups)
        yield groups


def key(number):
    return f"key:{number:012d}"


def write_pipelines(options):
    """For each third of the slots, pipelines with a SET for all its keys, in random order."""
    thirds = [[] for _ in range(3)]
    ends = [last for _, last in shards.even_ranges(3)]
    for number in random.Random(1).sample(range(options.keys), options.keys):
        slot = shards.key_slot(key(number))
        thirds[sum(slot > end for end in ends)].append(servers.encode(["SET", key(number), VALUE]))
    return [[b"".join(commands[start:start + PIPELINE]) for start in range(0, len(commands) - PIPELINE + 1, PIPELINE)]
            for commands in thirds]


def send_pipelines(node, batches, reply):
    """One pipeline on each connection at a time."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(node.connect()) for _ in range(CONNECTIONS)]
        for start in range(0, len(batches), CONNECTIONS):
            sent = list(zip(connections, batches[start:start + CONNECTIONS]))
            for connection, batch in sent:
                connection.socket.sendall(batch)
            for connection, _ in sent:
                if connection.file.read(PIPELINE * len(reply)) != reply * PIPELINE:
                    raise Void("a reply is wrong")


def cpu_per_command(groups, thirds, reply):
    """In µs, of all processes. The shards are loaded in turn, so that they do not compete for this machine's cores."""
    def cpu_s():
        return sum(group.cluster.cpu_s() for group in groups)

    leaders = [group.leader() for group in groups]
    before_s = cpu_s()
    for leader, batches in zip(itertools.cycle(leaders), thirds):
        send_pipelines(leader, batches, reply)
    # Followers and snapshots may still be at work. Asking the servers would add CPU time of its own.
    after_s, deadline_s = 0, time.monotonic() + contenders.IDLE_TIMEOUT_S
    while cpu_s() - after_s > contenders.IDLE_CPU_SHARE * contenders.IDLE_CHECK_S and time.monotonic() < deadline_s:
        after_s = cpu_s()
        time.sleep(contenders.IDLE_CHECK_S)
    after_s = cpu_s()
    for group in groups:
        group.cluster.await_equal()
    return (after_s - before_s) * 1e6 / (sum(map(len, thirds)) * PIPELINE)


def compare_layouts(options, size, loads):
    """Returns each command's CPU time with the mode off, one shard, and three shards. It is the mean of the rounds,
    because the layouts write their snapshots in different rounds, which a median would include or omit."""
    with (started(options, 1, size, []) as off, started(options, 1, size, MODE) as one,
          started(options, 3, size, MODE) as three):
        shards.spread_slots(three)
        layouts = [off, one, three]
        runs = contenders.alternate(options, range(3), lambda layout: {
            command: cpu_per_command(layouts[layout], thirds, REPLIES[command]) for command, thirds in loads.items()})
        for groups in layouts:
            expect("the number of keys", sum(group.do("DBSIZE") for group in groups),
                   sum(map(len, loads["SET"])) * PIPELINE)
    return {command: [statistics.mean(run[command] for run in runs[layout]) for layout in range(3)]
            for command in loads}


def measure_shards(options, report):
    writes = write_pipelines(options)
    reads = [[batch.replace(b"*3\r\n$3\r\nSET", b"*2\r\n$3\r\nGET").replace(REPLIES["GET"], b"") for batch in batches]
             for batches in writes]
    rows = []
    for size in options.nodes:
        for command, (off, one, three) in compare_layouts(options, size, {"SET": writes, "GET": reads}).items():
            figures = off, one, three, three / one
            rows.append([str(size), command, *(f"{figure:.2f}" for figure in figures)])
            print("shards: " + "  ".join(rows[-1]), flush=True)
    report.block("shards", "Shards: µs of CPU time per command, all processes",
                 ["Nodes per shard", "Command", "Cluster mode off", "One shard", "Three shards", "Three against one"],
                 rows)


class SteadyLoad:
    """Sends commands at random times, at the same average rate whatever the servers do, and follows MOVED. Latency
    counts from the time at which a command was due. Each has its own connection, so none waits behind another."""

    def __init__(self, options, group, kinds):
        """`kinds` maps a name to a command and its keys. Each kind is sent `--rate` times per second."""
        self.kinds, self.rate = kinds, options.rate * len(kinds)
        self.first_port = group.leader().port
        self.ports = {}  # of the slots that were redirected
        self.idle = collections.defaultdict(list)
        self.selector = selectors.SelectSelector()  # unlike epoll, it waits for less than a millisecond
        self.random = random.Random(1)

    def send(self, kind, name, due):
        port = self.ports.get(shards.key_slot(name), self.first_port)
        connection = self.idle[port].pop() if self.idle[port] else servers.Connection(port)
        command = self.kinds[kind][0]
        connection.send([[command, name, *([VALUE] if command == "SET" else [])]])
        self.selector.register(connection.socket, selectors.EVENT_READ, (connection, port, kind, name, due))

    def receive(self, latencies_ms, connection, port, kind, name, due):
        reply = connection.receive()
        self.selector.unregister(connection.socket)
        self.idle[port].append(connection)
        if isinstance(reply, servers.ReplyError) and str(reply).startswith("MOVED "):
            self.ports[shards.key_slot(name)] = int(str(reply).rpartition(":")[2])
            self.send(kind, name, due)
        elif reply in ("OK", VALUE):
            latencies_ms[kind].append((time.monotonic() - due) * 1000)
        else:
            raise Void(f"{kind}: {reply!r}")

    def run(self, is_over):
        """Returns the latencies of each kind."""
        latencies_ms, names, due = {kind: [] for kind in self.kinds}, list(self.kinds), time.monotonic()
        while (is_sending := not is_over()) or self.selector.get_map():
            while is_sending and due <= time.monotonic() and len(self.selector.get_map()) < IN_FLIGHT_MAX:
                kind = self.random.choice(names)
                self.send(kind, self.random.choice(self.kinds[kind][1]), due)
                due += self.random.expovariate(self.rate)
            for ready, _ in self.selector.select(max(0, due - time.monotonic()) if is_sending else 1):
                self.receive(latencies_ms, *ready.data)
        return latencies_ms

    def close(self):
        for connection in itertools.chain(*self.idle.values()):
            connection.close()


def p99(latencies):
    return sorted(latencies)[len(latencies) * 99 // 100]


def poll_jobs(source, seconds=0):
    """Until no job is open, and at least for that time. It disturbs the load a little, so the baseline has it too."""
    end_s = time.monotonic() + seconds
    while any(job["state"] not in shards.FINAL_STATES for job in source.jobs()) or time.monotonic() < end_s:
        time.sleep(0.1)


def move_slots(source, target):
    """Returns the seconds that it took."""
    began_s = time.monotonic()
    expect("CLUSTER MIGRATESLOTS", shards.start_migration(source, target, MOVING_RANGE), "+OK")
    poll_jobs(source)
    expect("the states of the migrations", {job["state"] for job in source.jobs()}, {"success"})
    return time.monotonic() - began_s


def migrate_under_load(options, size, directives, kinds):
    """Returns the latencies without and during a migration, and its duration."""
    with (started(options, 2, size, MODE + directives) as (source, target),
          concurrent.futures.ThreadPoolExecutor(1) as pool):
        with source.leader().connect() as connection:
            connection.load(("SET", key(number), VALUE) for number in range(options.keys))
        contenders.await_idle(source.cluster)
        with contextlib.closing(SteadyLoad(options, source, kinds)) as load:
            # A warm-up: after the bulk load, the disk is still busy with new log segments.
            load.run(pool.submit(poll_jobs, source, QUIET_SECONDS).done)
            quiet = load.run(pool.submit(poll_jobs, source, QUIET_SECONDS).done)
            migration = pool.submit(move_slots, source, target)
            busy = load.run(migration.done)
        seconds = migration.result()
        moved = len(kinds["moving"][1])
        expect("the keys of both shards", [source.do("DBSIZE"), target.do("DBSIZE")], [options.keys - moved, moved])
    return quiet, busy, seconds


def measure_migration(options, report):
    moving, staying = [], []
    for name in map(key, range(options.keys)):
        (moving if MOVING_RANGE[0] <= shards.key_slot(name) <= MOVING_RANGE[1] else staying).append(name)
    kinds = {"GET": ("GET", staying), "SET": ("SET", staying), "moving": ("SET", moving)}
    rows = []
    for (pace, directives), size in itertools.product(PACES.items(), options.nodes):
        runs = [migrate_under_load(options, size, directives, kinds) for _ in range(options.pairs)]
        latencies = []
        for command in ("GET", "SET"):
            quiet, busy = ([p99(run[phase][command]) for run in runs] for phase in (0, 1))
            latencies.append(f"{statistics.median(quiet):.1f} / {statistics.median(busy):.1f}")
        longest_ms = max(max(busy["moving"]) for _, busy, _ in runs)
        rate = len(moving) / statistics.median(seconds for _, _, seconds in runs)
        rows.append([str(size), pace, f"{rate:,.0f}", *latencies, f"{longest_ms:.0f} ms"])
        print("migration: " + "  ".join(rows[-1]), flush=True)
    report.block("migration", "Moving half of the slots; p99 on other slots without / during it",
                 ["Nodes per shard", "`cluster-migration-pace`", "Keys per second", "GET p99, ms", "SET p99, ms",
                  "Longest write"], rows,
                 f"Half of {options.keys:,} keys moved, under {options.rate * len(kinds):,} commands per second.")


def take_backups(node, words):
    """Returns the pause that each one reports, in ms."""
    pauses_ms = []
    for _ in range(BACKUPS):
        reply = shards.do(node, "CLUSTER", "BACKUP", *words)
        if shards.is_error(reply):
            raise Void(f"CLUSTER BACKUP: {reply}")
        pauses_ms.append(shards.fields(reply)["pause_ms"])
        time.sleep(0.1)
    return pauses_ms


def measure_backup(options, report):
    """Three shards. A restore point has only the pause, and a backup with files also a snapshot on every node."""
    names, rows = list(map(key, range(options.keys))), []
    for size in options.nodes:
        with (started(options, 3, size, [*MODE, "--raft-history", "1h"]) as groups,
              concurrent.futures.ThreadPoolExecutor(1) as pool):
            with groups[0].leader().connect() as connection:
                connection.load(("SET", name, VALUE) for name in names)
            shards.spread_slots(groups)
            with contextlib.closing(SteadyLoad(options, groups[0], {"SET": ("SET", names)})) as load:
                quiet = load.run(pool.submit(time.sleep, QUIET_SECONDS).done)["SET"]
                for kind, words in (("restore point", ["NOFILES"]), ("with files", [])):
                    backups = pool.submit(take_backups, groups[0].leader(), words)
                    busy, pauses_ms = load.run(backups.done)["SET"], backups.result()
                    figures = statistics.median(pauses_ms), max(pauses_ms), max(quiet), max(busy)
                    rows.append([str(size), kind, *(f"{figure:.0f}" for figure in figures)])
                    print("backup: " + "  ".join(rows[-1]), flush=True)
    report.table(f"{BACKUPS} times CLUSTER BACKUP of three shards under load, in ms",
                 ["nodes per shard", "kind", "median pause", "longest pause", "longest write before",
                  "longest write meanwhile"], rows)
