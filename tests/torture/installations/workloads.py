"""Chooses the workloads of an installation, and the ports through which their clients connect."""
import itertools

import copies
import memory
import models
import owners
import shared_keys
import users
from client import MAIN, PORT_FEATURES, STANDALONE, Client, Connection
from faults import BusyScripts, Migrations, Operator


class Workloads:
    def __init__(self, installation):
        self.installation, self.has = installation, installation.features.__contains__
        self.names = (f"owner{number}" for number in itertools.count())
        self.protocols = (2, 3) if self.has("resp3") else (2,)
        self.reference = None  # the socket of the Redis server that predicts replies

    def ports(self):
        return [port for port, feature in PORT_FEATURES.items() if self.has(feature)]

    def new_client(self, port=None, **options):
        draw = self.installation.random
        options.setdefault("protocol", draw.choice(self.protocols))
        return Client(self.installation, port or draw.choice(self.ports()), **options)

    async def redis_owners(self, port, setup=(), is_split=False):
        """One for each protocol."""
        installation, chosen = self.installation, []
        for protocol in self.protocols if self.has("core types") else ():
            redis = await Connection.open_unix(self.reference)
            await redis.do("HELLO", protocol)
            installation.remember(redis)
            chosen.append(owners.Owner(
                installation, self.new_client(port, setup=setup, protocol=protocol),
                lambda redis=redis: models.RedisModel(redis, installation.random, next(self.names), is_split,
                                                      has_ttls=not installation.evicts)))
        return chosen

    def python_owner(self, model):
        return owners.Owner(self.installation, self.new_client(protocol=2),
                            lambda: model(self.installation.random, next(self.names)))

    async def for_any_release(self):
        installation, new_client = self.installation, self.new_client
        self.reference = (await installation.start_redis("reference")).name
        chosen = [shared_keys.Channel(installation, new_client)]
        if self.has("allkeys eviction"):
            chosen += [memory.CachedValues(installation, new_client(port, protocol=protocol))
                       for port in self.ports() for protocol in self.protocols]
        else:
            counter = shared_keys.Counter(installation, new_client)
            chosen += [counter, shared_keys.Cache(installation, new_client, counter),
                       shared_keys.Queue(installation, new_client)]
        for port in self.ports():
            chosen += await self.redis_owners(port)
        if self.has("feeds"):
            for key, pattern in ((shared_keys.Feed.KEY, counter.KEY), (users.SECRET_FEED, "secret:*")):
                await installation.ask(installation.nodes, "RAFT", "FEED", "CREATE", key, "MATCH", pattern, "MAXLEN",
                                       100000 if pattern == counter.KEY else 10)
            chosen.append(shared_keys.Feed(installation, new_client))
        chosen += [memory.Filler(installation, new_client, feature)
                   for feature in ("volatile eviction", "allkeys eviction") if self.has(feature)]
        for feature, create in (("limited defaults", lambda: memory.Ballast(installation, new_client)),
                                ("replica", lambda: copies.Replica(installation)),
                                ("migration", lambda: Migrations(installation, installation.random))):
            chosen += [create()] if self.has(feature) else []
        return chosen

    async def for_this_release(self):
        """These begin after an upgrade, because they may rely on corrections that the last release lacks."""
        installation, new_client = self.installation, self.new_client
        chosen = [kind(installation, new_client) for kind in
                  (users.Secrets, users.Guest, users.Library, users.Generated, memory.Expiry)]
        chosen += [Operator(installation)]
        if self.has("limited defaults"):  # Otherwise, the budget ends a script at once.
            chosen.append(BusyScripts(installation))
        # The port on which all keys and databases can be used together.
        whole = STANDALONE if self.has("standalone port") else None if installation.is_in_cluster_mode else MAIN
        if whole is not None:
            chosen += await self.redis_owners(whole, is_split=True)
            if installation.random.random() < 0.6:  # Its keys keep slot 0 from moving.
                chosen += await self.redis_owners(whole, setup=[("SELECT", 1)])
        if whole is not None or not installation.has_shards:
            chosen.append(shared_keys.Events(installation, lambda: new_client(whole or MAIN)))
            if self.has("allkeys eviction"):
                chosen.append(memory.CachedValues(installation, new_client(whole or MAIN)))
            else:
                chosen.append(shared_keys.Scanner(installation, new_client(whole or MAIN)))
        if self.has("modules"):
            chosen.append(self.python_owner(models.ModulesModel))
        if self.has("indexes"):
            for definition in (models.SearchModel.DEFINITION, users.SECRET_INDEX):
                await installation.ask(installation.nodes, *definition)
            chosen += [self.python_owner(models.SearchModel) for _ in range(2)]
        if self.has("history"):
            chosen.append(copies.History(installation, new_client))
        return chosen
