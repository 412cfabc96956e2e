"""The copies of the data outside the cluster, which a real Redis reads: a replica, and exports from the history."""
import asyncio
import itertools
import os
import re

from client import MAIN, PASSWORD, Error, Workload, as_map, await_none, has_failed, require, until
from node import run_tool

NOT_KEPT = "outside this node's history|in a gap of this node's history|history has no restore point"


class Replica(Workload):
    """It follows one node of the first shard after the other, and ends with the same data."""

    def __init__(self, installation):
        self.installation, self.redis = installation, None

    async def follow(self):
        nodes = [node for node in self.installation.shards[0] if not node.is_witness]
        self.node = self.installation.random.choice(nodes)
        await self.redis.do("REPLICAOF", self.node.host, MAIN)

    async def run(self):
        self.redis = await self.installation.start_redis("replica", "--masterauth", PASSWORD, "--hz", 50)
        for second in itertools.takewhile(lambda _: self.installation.is_loaded, itertools.count()):
            if second % 15 == 0:
                await self.follow()
            await asyncio.sleep(1)
            if b"master_link_status:up" in await self.redis.do("INFO", "replication"):
                self.installation.note("seconds with a replica", "replica")

    async def differences(self):
        """In cluster mode, the node's port has only database 0. The keys of the others are counted."""
        here, there = [re.findall(rb"db(\d+):keys=(\d+)", await server.do("INFO", "keyspace"))
                       for server in (self.node, self.redis)]
        found = [] if here == there else [(here, there)]
        databases = [int(number) for number, _ in there if number == b"0" or not self.installation.is_in_cluster_mode]
        for database in databases:
            await self.redis.do("SELECT", database)
            keys = await self.redis.do("KEYS", "*")
            digests = zip(keys, await self.node.do("DEBUG", "DIGEST-VALUE", *keys, database=database),
                          await self.redis.do("DEBUG", "DIGEST-VALUE", *keys))
            found += [(key, await self.node.do("DUMP", key, database=database), await self.redis.do("DUMP", key))
                      for key, ours, theirs in digests if ours != theirs]
        return found

    async def finish(self):
        await await_none(self.differences, f"the replica of {self.node} has its data")
        errors = re.findall(rb"errorstat_(?!LOADING)\S+", await self.redis.do("INFO", "errorstats"))
        require(not errors, f"the replica has got commands that fail: {errors}")


class History(Workload):
    """Writes numbered marks. An export up to the moment between two marks has the earlier ones, and no later one."""

    def __init__(self, installation, new_client):
        self.installation, self.client = installation, new_client()
        self.acknowledged, self.moments = set(), []  # A moment is the number of its mark, and the export's option.
        self.numbers = itertools.count()

    async def mark(self):
        number, node = next(self.numbers), self.installation.random.choice(self.installation.data_nodes)
        if await self.client.do("SET", f"mark:{number}", 1) == "OK":
            self.acknowledged.add(number)
        reply = await node.do(*("CLUSTER BACKUP NOFILES" if self.installation.has_shards else "RAFT BARRIER").split())
        if isinstance(reply, Error):
            require(has_failed(reply) or self.installation.has_shards, f"RAFT BARRIER gets {reply}")
            return False
        is_index = isinstance(reply, int)
        option = ("--until-index", reply) if is_index else ("--restore-point", as_map(reply)["id"].decode())
        self.moments.append((number, option))
        return True

    async def run(self):
        while self.installation.is_loaded:
            await self.mark()
            await asyncio.sleep(1)

    async def exported_marks(self, shard, option):
        """None if no node of the shard has that moment, as after a lost volume or a full disk."""
        run, name = self.installation.run, f"export{next(self.numbers)}"
        export = f"{run.root}/export.rdb"
        for node in (node for node in shard if not node.is_witness):
            status, output = await run_tool(run.server, "--dir", node.directory, "--export", export, *option)
            if status == 0:
                break
            require(status == 1 and re.search(NOT_KEPT, output), f"an export of {node}: {output}")
        else:
            return None
        status, output = await run_tool(run.server, "--convert-dump", export, f"{run.root}/{name}.rdb", "--for",
                                        "redis-7.0", "--drop-modules")
        require(status == 0, f"the conversion of an export of {node}: {output}")
        keys = await (await self.installation.start_redis(name)).do("KEYS", "mark:*")
        os.unlink(f"{run.root}/{name}.rdb")
        return [int(key.removeprefix(b"mark:")) for key in keys]

    async def check(self, last, option):
        """False if the moment is no longer in the history."""
        exports = [await self.exported_marks(shard, option) for shard in self.installation.shards]
        if None in exports:
            return False
        marks = [mark for export in exports for mark in export]
        wanted = {mark for mark in self.acknowledged if mark <= last}
        require(wanted <= set(marks) and max(marks, default=0) <= last and len(set(marks)) == len(marks),
                f"the export with {option} after mark {last} has {sorted(marks)}, and lacks {wanted - set(marks)}")
        self.installation.note("exports")
        return True

    async def check_new_moment(self):
        return await self.mark() and await self.check(*self.moments[-1])

    async def finish(self):
        for moment in self.installation.random.sample(self.moments, min(3, len(self.moments))):
            await self.check(*moment)
        await until(self.check_new_moment, "a new moment can be exported")
