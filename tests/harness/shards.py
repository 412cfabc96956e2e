"""Several Raft groups in cluster mode, as real processes.

    with shards.Shards(server, [3, 3, 1]) as (a, b, c):  # b and c have met a, which owns all slots
        shards.migrate(a, b, (8192, 16383))
        shards.await_agreement([a, b, c])
        with shards.Client(a) as client:                 # follows MOVED
            client.do("SET", "key", "value")
        dead = b.kill_leader()
        b.restart(dead)

Replies have the form that Connection gives them."""
import binascii
import contextlib
import itertools
import threading
import time

from harness import nodes
from harness.connection import Connection
from harness.sentinels import fields
from harness.waits import PATIENCE_SECONDS, wait_until

SLOTS = 16384
SECRET = "a-secret-for-the-tests-of-shards"
FINAL_STATES = ("success", "failed", "cancelled")
# After these errors, the command has certainly not been executed.
RETRY_ERRORS = ("-TRYAGAIN", "-CLUSTERDOWN", "-LOADING")


def key_slot(key):
    tag = key.partition("{")[2].partition("}")
    return binascii.crc_hqx((tag[0] if tag[0] and tag[1] else key).encode(), 0) % SLOTS


def tag_in(first, last=None):
    """A hash tag, with its braces, of a slot in this range."""
    tags = (f"{{{number}}}" for number in itertools.count())
    return next(tag for tag in tags if first <= key_slot(tag) <= (first if last is None else last))


def even_ranges(count):
    return [(SLOTS * i // count, SLOTS * (i + 1) // count - 1) for i in range(count)]


def do(node, *words):
    """Sends one command on a new connection."""
    with contextlib.closing(Connection(node)) as connection:
        return connection.do(*words)


def is_error(reply, prefixes="-"):
    return isinstance(reply, str) and reply.startswith(prefixes)


class Group(nodes.Members):
    """The data nodes of one Raft group."""

    def __init__(self, members):
        super().__init__(node for node in members if not getattr(node, "is_witness", False))
        self.witnesses = [node for node in members if node not in self]

    def do(self, *words):
        """Sends a command to the leader."""
        return do(self.leader(), *words)

    def node_id(self):
        return self.do("CLUSTER", "MYID")

    def kill_leader(self):
        """Returns the killed node, without waiting for an election."""
        node = self.leader()
        node.kill()
        return node

    def restart(self, *stopped):
        """Starts these nodes, or all that are stopped, and waits until they serve."""
        stopped = stopped or [node for node in self if node.process is None]
        for node in stopped:
            node.start()
        for node in stopped:
            wait_until(lambda node=node: node.ask("DBSIZE").startswith(b":"), f"{node.address} serves again", self)

    def jobs(self):
        """CLUSTER GETSLOTMIGRATIONS, as dictionaries. Waits for a leader."""
        def ask():
            with contextlib.suppress(OSError):
                reply = self.do("CLUSTER", "GETSLOTMIGRATIONS")
                return None if is_error(reply, RETRY_ERRORS) else [reply]
            return None

        (reply,) = wait_until(ask, "a reply to CLUSTER GETSLOTMIGRATIONS")
        assert not is_error(reply), reply
        return [fields(job) for job in reply]


class Shards:
    """`with Shards(program, [3, 1]) as groups:` starts groups of these sizes. Unless `meet` is false, the others join
    the first, which keeps all slots. With `spread`, the slots are divided as even_ranges() does. Each size
    includes that many `witnesses`. With `standalone`, Connection(node.standalone) reaches a standalone port,
    which splits commands unless `split` is false."""

    def __init__(self, program, sizes, arguments=(), meet=True, spread=False, witnesses=0, standalone=False,
                 split=True):
        splitting = ["--standalone-split", "yes"] if standalone and split else []
        arguments = ["--cluster-enabled", "yes", "--raft-secret", SECRET, *splitting, *arguments]
        self.clusters = [nodes.Cluster(program, size, arguments, witnesses, standalone) for size in sizes]
        self.groups = [Group(cluster.nodes) for cluster in self.clusters]
        self.should_meet, self.should_spread = meet, spread

    def __enter__(self):
        try:
            for node in itertools.chain(*(cluster.nodes for cluster in self.clusters)):
                node.start()
            for cluster in self.clusters:
                cluster.wait_until_served()
            if self.should_meet and len(self.groups) > 1:
                for group in self.groups[1:]:
                    meet(group, self.groups[0])
                await_agreement(self.groups)
            if self.should_spread:
                spread_slots(self.groups)
        except BaseException:
            self.__exit__()
            raise
        return self.groups

    def __exit__(self, *_):
        for cluster in self.clusters:
            cluster.__exit__()


def meet(new, known):
    reply = new.do("CLUSTER", "MEET", *known.leader().address)
    assert reply == "+OK", f"CLUSTER MEET: {reply}"


def start_migration(source, target, *ranges):
    """Returns the reply of CLUSTER MIGRATESLOTS. A range is a pair of its first and last slot."""
    return source.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *itertools.chain(*ranges), "NODE", target.node_id())


def await_jobs(source):
    """Waits until no job of this group is open, and returns all its jobs."""
    def finished():
        jobs = source.jobs()
        return all(job["state"] in FINAL_STATES for job in jobs) and [jobs]

    return wait_until(finished, "the end of all migrations")[0]


def migrate(source, target, *ranges):
    """Moves the slots, and returns the successful job."""
    earlier = {job["name"] for job in source.jobs()}
    reply = start_migration(source, target, *ranges)
    assert reply == "+OK", f"CLUSTER MIGRATESLOTS: {reply}"
    (job,) = (job for job in await_jobs(source) if job["name"] not in earlier)
    assert job["state"] == "success", job
    return job


def spread_slots(groups):
    """The first group must own all slots."""
    for group, slots in list(zip(groups, even_ranges(len(groups))))[1:]:
        migrate(groups[0], group, slots)
    await_agreement(groups)


def slot_map(node):
    """A node's view, from CLUSTER SHARDS: {the ports of a shard's nodes: its ranges}. None if it has no view."""
    try:
        reply = do(node, "CLUSTER", "SHARDS")
    except OSError:
        return None
    if is_error(reply):
        return None
    return {frozenset(fields(member)["port"] for member in shard["nodes"]):
            list(zip(shard["slots"][::2], shard["slots"][1::2])) for shard in map(fields, reply)}


def await_agreement(groups):
    """Waits until all running nodes list exactly these groups, and the same owner for every slot. Returns each group's
    ranges."""
    ports = [frozenset(node.address[1] for node in group) for group in groups]
    views = []

    def agree():
        views[:] = [slot_map(node) for group in groups for node in group.running()]
        return (views[0] is not None and set(views[0]) == set(ports) and all(view == views[0] for view in views)
                and sum(last - first + 1 for ranges in views[0].values() for first, last in ranges) == SLOTS)

    try:
        wait_until(agree, "agreement")
    except TimeoutError:
        raise TimeoutError(f"the slot maps differ: {views}") from None
    return [views[0][each] for each in ports]


class Client:
    """Follows MOVED, and repeats a command that has certainly not been executed. If a connection breaks, the outcome is
    unknown: do() raises OSError, and the next command uses a new connection."""

    def __init__(self, *groups):
        self.seeds = itertools.cycle([node.address for group in groups for node in group])
        self.connections, self.owners = {}, {}
        self.last = next(self.seeds)
        self.redirections = 0

    def do(self, *words, key=None):
        """`key` selects the node that is tried first. It defaults to the first argument."""
        slot = key_slot(str(words[1 if len(words) > 1 else 0] if key is None else key))
        address = self.owners.get(slot, self.last)
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            reply = self.send(address, words)
            if is_error(reply, "-MOVED "):
                host, _, port = reply.split()[2].rpartition(":")
                address = host or address[0], int(port)
                self.redirections += 1
            elif is_error(reply, RETRY_ERRORS):
                address = next(self.seeds)
                time.sleep(0.01)
            else:
                self.owners[slot] = self.last = address
                return reply
        raise TimeoutError(f"{words[:2]}: {reply}")

    def send(self, address, words):
        if address not in self.connections:
            try:
                self.connections[address] = Connection(address)
            except OSError as error:
                return f"-CLUSTERDOWN {address}: {error}"
        try:
            return self.connections[address].do(*words)
        except OSError:
            self.connections.pop(address).close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for connection in self.connections.values():
            connection.close()


@contextlib.contextmanager
def writing(address, replies):
    """Increments a key in each half of the slots."""
    is_over = threading.Event()

    def write():
        with Connection(address) as client:
            while not is_over.wait(0.005):
                replies.extend(client.do("INCR", tag_in(*slots)) for slots in even_ranges(2))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        is_over.set()
        writer.join()
