"""The faults. Where one node is lost, they wait until it and the others report that, and until the others serve.

A shard has one fault at a time, except in `overlapping_faults`. The shards have theirs side by side, while slots
move."""
import asyncio
import binascii
import contextlib
import itertools
import re
import signal

from client import MAIN, Error, Workload, as_map, await_none, has_failed, is_refused, require, run_all, until
from harness.process import suspend
from installation import SLOTS
from plan import FAULTS

FINAL_STATES = (b"success", b"failed", b"cancelled")
WITHOUT_EFFECT = "without effect"  # A fault returns this if it must not count for the pairs of features.


def key_slot(key):
    tag = key.partition("{")[2].partition("}")[0]
    return binascii.crc_hqx((tag or key).encode(), 0) % SLOTS


class ShardFaults:
    def __init__(self, installation, shard, draw):
        self.installation, self.lab, self.shard, self.draw = installation, installation.lab, shard, draw

    async def linger(self):
        await asyncio.sleep(self.draw.choice((0, 0.5, 2, 6)))

    @property
    def logged_publish(self):
        """A command that needs the log, but no key. Outside cluster mode, PUBLISH may skip the log."""
        return "PUBLISH" if self.installation.is_in_cluster_mode else "SPUBLISH"

    async def others_go_on(self, victim):
        """They take writes, one of them leads, and their status pages name the victim."""
        others = [node for node in self.shard if node is not victim and not node.is_witness]

        async def untrue_reports():
            found = []
            for node in others:
                status = await node.status()
                conditions = [member["condition"] for member in status.get("members", ())
                              if member["host"] == victim.host]
                if not conditions or {"up", "lagging"} & set(conditions) or status["health"]["level"] == "ok":
                    found.append((node, conditions))
            return found or [(await node.get("/leader"))[0] for node in others].count(200) != 1

        if others:
            await self.installation.order(others, self.logged_publish, "probe", 1)
            await await_none(untrue_reports, f"{others} have a leader and report the failure of {victim}")

    async def fails_its_probe(self, node):
        async def is_not_ready():
            return not await node.is_ready()

        await until(is_not_ready, f"{node} fails its readiness probe")

    async def kill(self, node):
        await node.end()
        if self.draw.random() < 0.7:
            await self.others_go_on(node)
            await self.linger()
        self.installation.start(node)

    async def restart(self, node):
        """The first restart on this release follows an edit of all configurations, which must reach every node."""
        installation = self.installation
        await node.stop()
        is_edited = installation.is_current.is_set() and not installation.edits and not node.is_witness
        if is_edited:
            installation.edits = ["--set-max-intset-entries", 7]
        installation.start(node)
        for other in installation.data_nodes if is_edited else ():
            await until(lambda other=other: other.do("CONFIG", "GET", "set-max-intset-entries"),
                        f"{other} has the setting that {node} has started with", lambda reply: reply[1:] == [b"7"])

    async def power_loss(self, _):
        if "unsynced" in self.installation.features:
            await self.kill(self.shard[0])  # The oracles allow no lost write.
            return
        for node in self.shard:
            suspend(node)
        for node in self.shard:
            await self.lab.ask("lose-power", node.place)
        for node in self.shard:
            await node.end()
            await self.lab.ask("unmount", node.place)
            await self.lab.ask("mount", node.place)
        await self.linger()
        for node in self.shard:
            self.installation.start(node)

    async def pause(self, node):
        node.process.send_signal(signal.SIGSTOP)
        if self.draw.random() < 0.7:
            await self.others_go_on(node)
        await self.linger()
        node.process.send_signal(signal.SIGCONT)

    async def partition(self, node):
        """Of one node, of its whole shard, or of a lone node from its clients."""
        inside = self.shard if self.installation.has_shards and self.draw.random() < 0.4 else [node]
        outside = [other.place for other in self.installation.nodes if other not in inside]
        links = [(near.place, far) for near in inside for far in outside or [len(self.installation.run.places)]]
        await self.installation.set_links(links, 1)
        if len(inside) < len(self.shard):
            await self.fails_its_probe(node)
            await self.others_go_on(node)
        await asyncio.sleep(0.5)
        await self.linger()
        await self.installation.set_links(links, -1)

    async def hung_disk(self, node):
        await self.lab.ask(self.draw.choice(("hang", "freeze")), node.place)
        write = asyncio.ensure_future(self.draw.choice(self.shard[:2]).do(self.logged_publish, "probe", 1))
        await self.fails_its_probe(node)
        await self.others_go_on(node)
        write.cancel()
        await self.linger()
        await self.lab.ask("thaw", node.place)

    async def full_disk(self, node):
        """The log has spare files, so it takes some writes until the node lacks space. A node may also get by with
        compaction. The fault therefore counts only if the node has reported a full disk."""
        async def is_full():
            return (await node.await_info("raft"))["raft_disk_state"] == "full"

        writer = next(each for each in reversed(self.shard) if not each.is_witness)
        was_reported = False
        for _ in range(100):
            await self.lab.ask("fill", node.place)  # This also takes the space that the node has freed.
            reply = await writer.do(self.logged_publish, "ballast", bytes(512 << 10))
            was_reported |= await is_full()
            if isinstance(reply, Error) or not await node.is_ready():
                break
        await self.linger()
        was_reported |= await is_full()
        await self.lab.ask("free", node.place)
        await await_none(is_full, f"{node} notices the free space")
        self.installation.note("full disks that were reported" if was_reported else "full disks without a report")
        return None if was_reported else WITHOUT_EFFECT

    async def lost_volume(self, node):
        others = [other for other in self.shard if other is not node]
        member = (await node.await_info("raft"))["raft_node_id"]
        await node.end()
        await self.lab.ask("format", node.place)
        self.installation.start(node)

        async def refusal():
            reply = await self.installation.ask(others, "RAFT", "ADD", f"{node.host}:{MAIN}", "REPLACE", member,
                                                "TIMEOUT", 5000)
            return not await node.is_ready() and str(reply)

        await await_none(refusal, f"{node} replaces member {member}")

    @contextlib.asynccontextmanager
    async def failed_process(self, node):
        if self.draw.random() < 0.6:
            await node.end()
            yield
            self.installation.start(node)
        else:
            node.process.send_signal(signal.SIGSTOP)
            yield
            node.process.send_signal(signal.SIGCONT)

    @contextlib.asynccontextmanager
    async def failed_network(self, node):
        """It loses the links to some of the other nodes and the clients."""
        places = [*(other.place for other in self.installation.nodes if other is not node),
                  len(self.installation.run.places)]
        links = [(node.place, far) for far in self.draw.sample(places, self.draw.randint(1, len(places)))]
        await self.installation.set_links(links, 1)
        yield
        await self.installation.set_links(links, -1)

    @contextlib.asynccontextmanager
    async def failed_disk(self, node):
        begin, end = self.draw.choice((("hang", "thaw"), ("freeze", "thaw"), ("fill", "free")))
        await self.lab.ask(begin, node.place)
        yield
        await self.lab.ask(end, node.place)

    async def overlapping_faults(self, _):
        """Three faults of any nodes, which may take the majority. The next three begin while the shard recovers."""
        async def endure(fault, node):
            await asyncio.sleep(self.draw.uniform(0, 1))
            self.installation.trace(f"{fault.__name__} of {node}")
            async with fault(node):
                await asyncio.sleep(self.draw.uniform(1.5, 4))

        choices = list(itertools.product((self.failed_process, self.failed_network, self.failed_disk), self.shard))
        for _ in range(3):
            await run_all(*(endure(*choice) for choice in self.draw.sample(choices, 3)))

    async def upgrade(self, node):
        await node.stop()
        node.is_old = False
        self.installation.start(node)

    async def inject(self, name, node=None):
        if node is None:
            hits_leader = self.draw.random() < 0.5
            node = await self.installation.leader(self.shard) if hits_leader else self.draw.choice(self.shard)
        self.installation.trace(f"{name} of {node}")
        earlier_results = self.installation.results.copy()
        outcome = await getattr(self, name.replace(" ", "_"))(node)
        for each in self.shard:
            await each.await_ready()
        self.installation.trace(f"{name} of {node} is over")
        await self.installation.conclude_fault(name, earlier_results, outcome != WITHOUT_EFFECT)

    async def run(self):
        names = [name for name in FAULTS if name in self.installation.features]
        if self.installation.has_upgrade:
            for name in self.draw.sample(names, 2):
                await self.inject(name)
            for node in self.draw.sample(self.shard, len(self.shard)):
                await self.inject("upgrade", node)
                if self.draw.random() < 0.5:
                    await self.inject(self.draw.choice(names))
            await self.installation.has_been_upgraded()
        await self.installation.await_all_features()
        for name in self.draw.sample(names, len(names)):
            await asyncio.sleep(self.draw.random() * 2)
            await self.inject(name)


class Migrations(Workload):
    """Moves the slots around keys that are in use, and sometimes rebalances."""

    def __init__(self, installation, draw):
        self.installation, self.draw = installation, draw
        self.balancer = None  # the node that has accepted the last CLUSTER REBALANCE

    async def jobs(self, shard):
        return [as_map(job) for job in await self.installation.order(shard, "CLUSTER", "GETSLOTMIGRATIONS")]

    async def is_idle(self, shard):
        return all(job["state"] in FINAL_STATES for job in await self.jobs(shard))

    async def move(self, source, first, last):
        """Returns whether the job has succeeded. While faults last, it may take any time."""
        installation = self.installation
        target = self.draw.choice([shard for shard in installation.shards if shard != source])
        reply = await installation.ask(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE",
                                       await installation.order(target, "CLUSTER", "MYID"))
        while installation.is_loaded and not await self.is_idle(source):
            await asyncio.sleep(0.1)
        await until(lambda: self.is_idle(source), f"the migrations of {source} end")
        return reply == "OK" and (await self.jobs(source))[0]["state"] == b"success"

    async def ranges(self):
        """Of slots: their shard, and the first and last one."""
        installation = self.installation
        shards = {node.host.encode(): installation.shard_of(node) for node in installation.nodes}
        return [(shards[host], first, last)
                for first, last, (host, *_), *_ in await installation.order(installation.nodes, "CLUSTER", "SLOTS")]

    async def move_hot_slots(self):
        slot = 0 if self.draw.random() < 0.1 else key_slot(self.draw.choice(sorted(self.installation.hot_keys)))
        reach = self.draw.choice((0, 20, 1000))
        for source, first, last in await self.ranges():
            if first <= slot <= last and await self.move(source, max(first, slot - reach), min(last, slot + reach)):
                self.installation.note("migrations", "migration")

    async def rebalance(self):
        node = self.draw.choice(self.installation.data_nodes)
        reply = await node.do("CLUSTER", "REBALANCE")
        self.installation.counts["rebalances"] += reply == "OK"
        if not is_refused(reply):
            self.balancer = node

    async def run(self):
        while self.installation.is_loaded:
            is_rebalance = self.draw.random() < 0.05
            await (self.rebalance() if is_rebalance else self.move_hot_slots())
            await asyncio.sleep(self.draw.random())

    async def open_goal(self):
        """A goal that a fault has ended is set again."""
        status = as_map(await self.installation.order([self.balancer], "CLUSTER", "REBALANCE", "STATUS"))
        if status["state"] == b"failed":
            await self.rebalance()
        return status["state"] in (b"running", b"waiting", b"failed") and status

    async def failed_job(self, shard):
        """A shard warns of its last job's failure, so it gets another job."""
        jobs = await self.jobs(shard)
        if jobs and jobs[0]["state"] == b"failed":
            for last in [last for owner, _, last in await self.ranges() if owner == shard][-1:]:
                await self.move(shard, last, last)
        return [job for job in jobs[:1] if job["state"] == b"failed"] or not await self.is_idle(shard)

    async def finish(self):
        if self.balancer is not None:
            await await_none(self.open_goal, "the rebalance ends")
        for shard in self.installation.shards:
            await await_none(lambda shard=shard: self.failed_job(shard), f"the last migration of {shard} succeeds")


class Operator(Workload):
    """Administrative commands that may be sent at any time. The other workloads check what they do to clients."""
    COMMANDS = ("BGSAVE", "RAFT SNAPSHOT", "RAFT TRANSFER", "RAFT VERIFY 2000", "CLIENT PAUSE 300 WRITE",
                "CLIENT PAUSE 100", "CLUSTER BACKUP", "SCRIPT FLUSH", "CLIENT KILL USER generated",
                "CLIENT KILL TYPE pubsub", "MEMORY PURGE", "CONFIG SET hash-max-listpack-entries 4",
                "CONFIG SET hash-max-listpack-entries 128", "CONFIG SET activedefrag yes")

    def __init__(self, installation):
        self.installation = installation

    async def run(self):
        draw = self.installation.random
        while self.installation.is_loaded:
            node, command = draw.choice(self.installation.nodes), draw.choice(self.COMMANDS)
            reply = await node.do(*command.split())
            require("differs" not in str(reply), f"{command} on {node} gets {reply}")
            self.installation.counts["administrative commands"] += not isinstance(reply, Error)
            await node.get("/metrics")
            await asyncio.sleep(draw.random() * 2)

    async def finish(self):
        """As in Redis, a BGSAVE that has failed on a full disk is reported until the next one."""
        for node in self.installation.data_nodes:
            await until(lambda node=node: node.do("SAVE"), f"{node} saves", lambda reply: reply == "OK")


class BusyScripts(Workload):
    """FUNCTION KILL ends an endless function, and the node serves its clients again."""

    def __init__(self, installation):
        self.installation = installation

    async def run(self):
        draw = self.installation.random
        while self.installation.is_loaded:
            node = draw.choice(self.installation.data_nodes)
            script = asyncio.ensure_future(node.do("FCALL_RO", "spin", 0))
            await asyncio.wait([script], timeout=draw.choice((1, 6)))

            async def has_ended(node=node, script=script):
                self.installation.counts["killed scripts"] += await node.do("FUNCTION", "KILL") == "OK"
                return script.done()

            await until(has_ended, f"FUNCTION KILL ends the script of {node}")
            require(has_failed(script.result()) or re.search("killed|budget", script.result()),
                    f"an endless script gets {script.result()}")
            await asyncio.sleep(15)
