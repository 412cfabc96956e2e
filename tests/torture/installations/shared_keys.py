"""Workloads in which several clients use one key or channel. The clients' own records are the oracle."""
import asyncio
import collections
import contextlib
import itertools
import time

from client import (PATIENCE_SECONDS, Error, Push, Workload, as_map, has_failed, is_open, is_refused, require, run_all,
                    until)


class Counter(Workload):
    """Increments happen once, and no client sees a value below one that was seen before it asked."""
    KEY = "counter"

    def __init__(self, installation, new_client):
        self.installation, self.new_client = installation, new_client
        self.acknowledged, self.highest, self.open_count = set(), 0, 0
        installation.hot_keys.add(self.KEY)

    async def use(self, client):
        while self.installation.is_loaded:
            floor, name = self.highest, self.installation.random.choice(("INCR", "GET"))
            reply = await client.do(name, self.KEY)
            self.open_count += name == "INCR" and is_open(reply)
            if not has_failed(reply):
                require(not isinstance(reply, Error), f"{name} gets {reply}")
                value = int(reply or 0)
                require(value >= floor + (name == "INCR"),
                        f"{client.connection.name}: {name} gets {value} after {floor}")
                if name == "INCR":
                    require(value not in self.acknowledged, f"two increments get {value}")
                    self.acknowledged.add(value)
                self.highest = max(self.highest, value)
                self.installation.note("counter operations")
            await client.pause()

    async def run(self):
        await run_all(*(self.use(self.new_client()) for _ in range(3)))

    async def finish(self):
        value = int(await self.new_client().insist("GET", self.KEY))
        require(self.highest <= value <= len(self.acknowledged) + self.open_count,
                f"the counter is {value} after {len(self.acknowledged)} increments and {self.open_count} open ones")


class Cache(Workload):
    """A client that has read the counter gets an invalidation when it changes, or loses its connection."""

    def __init__(self, installation, new_client, counter):
        self.installation, self.counter = installation, counter
        self.client = new_client(protocol=3, setup=[("CLIENT", "TRACKING", "ON")])

    async def read_once(self):
        """Returns whether the connection can be used again."""
        value = await self.client.do("GET", Counter.KEY)
        if isinstance(value, Push) or has_failed(value):  # An invalidation of all keys can come at any time.
            return False
        message = asyncio.ensure_future(self.client.connection.next_message())

        async def is_settled():
            return message.done() or (not self.installation.is_loaded and self.counter.highest <= int(value or 0))

        with contextlib.ExitStack() as stack:
            stack.callback(message.cancel)
            await until(is_settled, f"{self.client.connection.name} invalidates the value {value}")
            if not message.done() or message.result() is None:
                return False
        require(message.result()[0] == b"invalidate", f"a caching client gets {message.result()}")
        self.installation.note("invalidations")
        return True

    async def run(self):
        while self.installation.is_loaded:
            if not await self.read_once():
                self.client.close()
            await self.client.pause()


class Feed(Workload):
    """A consumer sees every increment of the counter once and in order."""
    KEY = "feed:counter"

    def __init__(self, installation, new_client):
        self.installation, self.client = installation, new_client(protocol=2)
        self.last_id, self.count = "0", 0

    async def consume(self):
        reply = await self.client.do("XREAD", "COUNT", 200, "BLOCK", 100, "STREAMS", self.KEY, self.last_id)
        for self.last_id, fields in [] if reply is None or has_failed(reply) else reply[0][1]:
            entry = as_map(fields)
            wanted = {"new": self.count + 1} | ({"old": self.count} if self.count > 0 else {})
            if "limited defaults" in self.installation.features and "new-size" in entry:  # The cluster was full.
                wanted = {f"{name}-size": len(str(value)) for name, value in wanted.items()}
            wanted["n"] = self.count + 1
            found = {name: int(entry[name]) for name in ("n", "old", "new", "old-size", "new-size") if name in entry}
            require(found == wanted, f"the feed has {entry} after {self.count} entries")
            self.count += 1
            self.installation.note("feed entries", "feeds")

    async def run(self):
        while self.installation.is_loaded:
            await self.consume()
            await self.client.pause()

    async def finish(self):
        async def has_caught_up():
            await self.consume()
            return self.count == int(await self.client.insist("GET", Counter.KEY))

        await until(has_caught_up, "the feed has all increments")


class Queue(Workload):
    """Blocked consumers move each pushed token once."""
    WAITING, DONE = "{queue}:waiting", "{queue}:done"

    def __init__(self, installation, new_client):
        self.installation, self.new_client = installation, new_client
        self.pushed, self.refused, self.delivered = set(), set(), set()
        installation.hot_keys.add(self.WAITING)

    async def produce(self, client):
        for token in itertools.takewhile(lambda _: self.installation.is_loaded, itertools.count()):
            reply = await client.do("LPUSH", self.WAITING, token)
            if not is_open(reply):
                require(is_refused(reply) or isinstance(reply, int), f"LPUSH gets {reply}")
                (self.refused if is_refused(reply) else self.pushed).add(token)
            await asyncio.sleep(0.02)
            await client.pause()

    async def consume(self, client):
        while self.installation.is_loaded:
            reply = await client.do("BLMOVE", self.WAITING, self.DONE, "RIGHT", "LEFT", 0.5)
            if reply is not None and not has_failed(reply):
                require(isinstance(reply, bytes) and int(reply) not in self.delivered, f"BLMOVE gets {reply}")
                self.delivered.add(int(reply))
                self.installation.note("tokens delivered")
            await client.pause()

    async def run(self):
        await run_all(self.produce(self.new_client()), *(self.consume(self.new_client()) for _ in range(2)))

    async def finish(self):
        script = "return {redis.call('LRANGE', KEYS[1], 0, -1), redis.call('LRANGE', KEYS[2], 0, -1)}"
        lists = await self.new_client().insist("EVAL_RO", script, 2, self.WAITING, self.DONE)
        waiting, done = (collections.Counter(map(int, tokens)) for tokens in lists)
        for problem, tokens in (("lost", self.pushed - set(waiting + done)),
                                ("stored twice", [token for token, count in (waiting + done).items() if count > 1]),
                                ("stored although refused", self.refused & set(waiting + done)),
                                ("delivered but not moved", self.delivered - set(done))):
            require(not tokens, f"tokens are {problem}: {sorted(tokens)}")


class Channel(Workload):
    """While a subscription lasts, it gets every acknowledged message once and in order."""
    NAME = "news"
    SUBSCRIPTION, MESSAGE = ("SSUBSCRIBE", NAME), b"smessage"
    lag_seconds = 0  # by which a message may be overtaken

    def __init__(self, installation, new_client):
        self.installation, self.new_client = installation, new_client
        self.published, self.subscriptions = {}, []  # The first has the time of each acknowledged number.
        self.listener_count = 2
        installation.hot_keys.add(self.NAME)

    def publication(self, number):
        return "SPUBLISH", self.NAME, number

    def number_in(self, message):
        return int(message[2])

    async def publish(self, client):
        for number in itertools.takewhile(lambda _: self.listener_count > 0, itertools.count()):
            if not has_failed(await client.do(*self.publication(number))):
                self.published[number] = time.monotonic()
            await asyncio.sleep(0.02)
            await client.pause()

    async def listen_once(self, client):
        if has_failed(await client.do(*self.SUBSCRIPTION)):
            return
        self.subscriptions.append(heard := [])
        with contextlib.closing(client):
            while self.installation.is_loaded and len(heard) < 2000:
                waiting = asyncio.ensure_future(client.connection.next_message())
                await asyncio.wait([waiting], timeout=PATIENCE_SECONDS)
                require(not waiting.cancel(), f"a subscriber of {client.connection.name} gets no more messages")
                if waiting.result() is None or waiting.result()[0] != self.MESSAGE:
                    return
                heard.append(self.number_in(waiting.result()))
                self.installation.note("messages")

    async def listen(self, client):
        while self.installation.is_loaded:
            await self.listen_once(client)
        self.listener_count -= 1

    async def run(self):
        await run_all(self.publish(self.new_client()), *(self.listen(self.new_client()) for _ in range(2)))

    async def finish(self):
        for heard in self.subscriptions:
            require(len(set(heard)) == len(heard), f"a subscriber has got a message twice: {heard}")
            certain = [number for number in heard if number in self.published]
            require(certain == sorted(certain) or self.lag_seconds, f"a subscriber has got another order: {certain}")
            times = [self.published[number] for number in certain] or [0]
            missed = {number for number, moment in self.published.items()
                      if min(times) + self.lag_seconds < moment < max(times) - self.lag_seconds} - set(heard)
            require(not missed, f"a subscriber of {self.SUBSCRIPTION} has missed {missed}: {heard}")


class Events(Channel):
    """The same for keyspace events, which keep their order only within a shard."""
    NAME = "{events}"
    SUBSCRIPTION, MESSAGE = ("PSUBSCRIBE", "__keyspace@0__:{events}:*"), b"pmessage"

    def __init__(self, installation, new_client):
        super().__init__(installation, new_client)
        # A subscriber lives for 10 s with a shard that does not answer, and may be confirmed without it.
        self.lag_seconds = 15 * installation.has_shards

    def publication(self, number):
        return "SET", f"{self.NAME}:{number}", 1

    def number_in(self, message):
        return int(message[2].rpartition(b":")[2])


class Scanner(Workload):
    """SCAN and KEYS list all keys that never change."""
    KEYS = [f"fixed:{number}".encode() for number in range(100)]

    def __init__(self, installation, client):
        self.installation, self.client = installation, client

    async def scan(self):
        """None if the iteration has failed."""
        found, cursor = [], 0
        while cursor != b"0":
            reply = await self.client.do("SCAN", cursor, "MATCH", "fixed:*", "COUNT", 200)
            if has_failed(reply):
                return None
            cursor = reply[0]
            found += reply[1]
        return set(found)

    async def run(self):
        for key in self.KEYS:
            await self.client.insist("SET", key, 1)
        while self.installation.is_loaded:
            for name, found in (("SCAN", await self.scan()), ("KEYS", await self.client.do("KEYS", "fixed:*"))):
                if found is not None and not has_failed(found):
                    require(sorted(found) == sorted(self.KEYS), f"{name} on {self.client.connection.name} lists "
                            f"{len(found)} keys, without {set(self.KEYS) - set(found)}")
                    self.installation.note("listings")
            await asyncio.sleep(0.1)
