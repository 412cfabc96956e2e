"""Workloads that fill the memory, and those whose keys may disappear."""
import asyncio
import collections
import itertools
import time

from client import Workload, has_failed, is_open, require


class Filler(Workload):
    """Keeps the memory full of keys that may be evicted. All other workloads notice if theirs are."""

    def __init__(self, installation, new_client, feature):
        self.installation, self.new_client, self.feature = installation, new_client, feature

    async def write(self, client, count):
        draw = self.installation.random
        tag = draw.randrange(200)
        expiry = ("EX", 10000) * (self.feature == "volatile eviction")
        await client.pipeline([("SET", f"cached:{{{tag}}}:{draw.randrange(50)}", bytes(64 << 10), *expiry)
                               for _ in range(count)])

    async def run(self):
        """It hurries until it sees evictions, also after a restart or after slots have moved to an emptier shard."""
        client, is_full = self.new_client(), False
        while self.installation.is_loaded:
            await self.write(client, 1 if is_full else 16)
            node = self.installation.random.choice(self.installation.data_nodes)
            if stats := await node.info("stats"):
                is_full = int(stats["evicted_keys"]) > 0
            if stats and is_full:
                self.installation.note("writes to a full cache", self.feature)
            await asyncio.sleep(0.1 if is_full else 0)

    async def finish(self):
        await self.new_client().insist("SET", "cached:last", 1)


class Ballast(Workload):
    """Writes until a node is full. It then deletes a part, so that the other workloads get results, and starts over."""
    SIZE = 60 << 10

    def __init__(self, installation, new_client):
        self.installation, self.client = installation, new_client()
        self.groups = collections.deque()  # of keys that share a slot, with those that were acknowledged

    async def delete_oldest(self):
        keys, acknowledged = self.groups.popleft()
        if acknowledged:
            count = await self.client.insist("EXISTS", *acknowledged)
            require(count == len(acknowledged), f"only {count} of {acknowledged} exist")
        await self.client.insist("DEL", *keys)

    async def run(self):
        was_full = False
        for number in itertools.takewhile(lambda _: self.installation.is_loaded, itertools.count()):
            keys = [f"ballast:{{{number}}}:{part}" for part in range(16 if was_full else 64)]
            writes = [("SET", key, bytes(self.SIZE)) if was_full else ("SETRANGE", key, self.SIZE - 1, "x")
                      for key in keys]
            replies = await self.client.pipeline(writes)
            require(all(reply in ("OK", self.SIZE) or has_failed(reply) for reply in replies), f"writes get {replies}")
            self.groups.append((keys, [key for key, reply in zip(keys, replies) if not has_failed(reply)]))
            if any(str(reply).startswith("OOM") for reply in replies):
                was_full = True
                self.installation.note("full nodes")
                await asyncio.sleep(self.installation.random.random())
                for _ in range(len(self.groups) // 10 + 1):
                    await self.delete_oldest()
            if was_full:
                self.installation.note("writes to a nearly full node", "limited defaults")
                await asyncio.sleep(0.1)

    async def finish(self):
        while self.groups:
            await self.delete_oldest()


class CachedValues(Workload):
    """A cache takes every write. A key has its last value or none, and an evicted key does not return."""
    serials = itertools.count()

    def __init__(self, installation, client):
        self.installation, self.client = installation, client

    async def run(self):
        draw, serials = self.installation.random, self.serials
        values = dict.fromkeys(f"value:{next(serials)}" for _ in range(200))
        while self.installation.is_loaded:
            key = draw.choice(list(values))
            if draw.random() < 0.3:
                value = b"%d" % next(serials)
                reply = await self.client.do("SET", key, value)
                require(reply == "OK" or has_failed(reply), f"a cache answers {reply}")
                require(not reply.startswith("OOM"), f"the cache on {self.client.connection.name} answers {reply}")
                if reply == "OK":
                    values[key] = value
                elif is_open(reply):
                    del values[key]
                    values[f"value:{next(serials)}"] = None
            elif not has_failed(reply := await self.client.do("GET", key)):
                require(reply in (None, values[key]), f"{key} is {reply}, not {values[key]}")
                self.installation.note("evicted values" if reply != values[key] else "cached values",
                                       *self.client.features)
                values[key] = reply
            await self.client.pause()


class Expiry(Workload):
    """A key or field lasts for its TTL and no longer, and never returns. All nodes have the test's clocks."""
    TOLERANCE_SECONDS = 0.25
    Lease = collections.namedtuple("Lease", "read earliest latest")

    def __init__(self, installation, new_client):
        self.installation, self.client = installation, new_client()
        self.leases = collections.deque(maxlen=30)  # Some are dropped unread, and are left to active expiry.
        self.ended = set()

    async def acquire(self, key):
        draw = self.installation.random
        ttl, began = draw.choice((1, 50, 500, 3000, 10000)), time.time()
        forms = [(("SET", key, 1, "PX", ttl), ("GET", key)),
                 (("SET", key, 1, "PXAT", int(began * 1000) + ttl), ("GET", key))]
        if "replica" not in self.installation.features:  # Redis 7.0 has no field expiry.
            forms.append((("HSETEX", key, "PX", ttl, "FIELDS", 1, "field", 1), ("HGET", key, "field")))
        write, read = draw.choice(forms)
        reply = await self.client.do(*write)
        require(reply in ("OK", 1) or has_failed(reply), f"{write} gets {reply}")
        if not has_failed(reply):
            latest = began if "PXAT" in write else time.time()
            self.leases.append(self.Lease(read, began + ttl / 1000, latest + ttl / 1000))

    async def observe(self, lease):
        began = time.time()
        reply = await self.client.do(*lease.read)
        if has_failed(reply):
            return
        where = f"{self.client.connection.name}: {lease.read}"
        if reply is None:
            early = lease.earliest - time.time()
            require(self.installation.evicts or early < self.TOLERANCE_SECONDS, f"{where} is gone {early} s early")
            self.ended.add(lease)
        else:
            require(reply == b"1" and lease not in self.ended, f"{where} gets {reply} after it has expired")
            require(began - lease.latest < self.TOLERANCE_SECONDS, f"{where} exists {began - lease.latest} s late")
        self.installation.note("reads of expiring keys", "expiry")

    async def run(self):
        for number in itertools.takewhile(lambda _: self.installation.is_loaded, itertools.count()):
            await self.acquire(f"lease:{number}")
            for _ in range(3 if self.leases else 0):
                await self.observe(self.installation.random.choice(self.leases))
                await self.client.pause()
