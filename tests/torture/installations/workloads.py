"""Chooses the workloads of an installation, and the ports through which their clients connect."""
import itertools

import copies
import models
import owners
import shared_keys
import users
from client import MAIN, SENTINEL, STANDALONE, Client, Connection
from faults import Migrations, Operator

PORT_FEATURES = {MAIN: "main port", STANDALONE: "standalone port", SENTINEL: "sentinel"}


class Workloads:
    def __init__(self, installation):
        self.installation, self.has = installation, installation.features.__contains__
        self.names = (f"owner{number}" for number in itertools.count())
        self.reference = None  # the socket of the Redis server that predicts replies
        self.counter = shared_keys.Counter(installation, self.new_client)

    def ports(self):
        is_current = self.installation.is_current.is_set()
        return [port for port, feature in PORT_FEATURES.items()
                if self.has(feature) and (is_current or port != STANDALONE)]

    def new_client(self, **options):
        return Client(self.installation, self.installation.random.choice(self.ports()), **options)

    def owner(self, port, new_model, setup=()):
        client = Client(self.installation, port, setup=setup)
        return owners.Owner(self.installation, client, new_model, [PORT_FEATURES[port]])

    async def redis_owner(self, port, setup=(), is_split=False):
        redis = await Connection.open_unix(self.reference)
        self.installation.remember(redis)
        return self.owner(port, lambda: models.RedisModel(redis, self.installation.random, next(self.names), is_split,
                                                          has_ttls=not self.has("eviction")), setup)

    def python_owner(self, model):
        return self.owner(self.installation.random.choice(self.ports()),
                          lambda: model(self.installation.random, next(self.names)))

    async def for_any_release(self):
        installation, new_client = self.installation, self.new_client
        self.reference = (await installation.start_redis("reference")).name
        chosen = [self.counter, shared_keys.Cache(installation, new_client, self.counter),
                  shared_keys.Queue(installation, new_client), shared_keys.Channel(installation, new_client)]
        chosen += [await self.redis_owner(port) for port in self.ports() if port != STANDALONE]
        if self.has("feeds"):
            for key, pattern in ((shared_keys.Feed.KEY, self.counter.KEY), (users.SECRET_FEED, "secret:*")):
                await installation.ask(installation.nodes, "RAFT", "FEED", "CREATE", key, "MATCH", pattern, "MAXLEN",
                                       100000 if pattern == self.counter.KEY else 10)
            chosen.append(shared_keys.Feed(installation, new_client))
        for feature, create in (("eviction", lambda: shared_keys.Filler(installation, new_client)),
                                ("replica", lambda: copies.Replica(installation)),
                                ("migration", lambda: Migrations(installation, installation.random))):
            chosen += [create()] if self.has(feature) else []
        return chosen

    async def for_this_release(self):
        """These need features or corrections that the old release lacks."""
        installation, new_client = self.installation, self.new_client
        chosen = [kind(installation, new_client) for kind in (users.Secrets, users.Guest, users.Generated)]
        chosen += [Operator(installation)]
        # The port on which all keys and databases can be used together.
        whole = STANDALONE if self.has("standalone port") else None if installation.is_in_cluster_mode else MAIN
        if whole is not None:
            chosen += [await self.redis_owner(whole), await self.redis_owner(whole, is_split=True)]
            if installation.random.random() < 0.6:  # Its keys keep slot 0 from moving.
                chosen.append(await self.redis_owner(whole, setup=[("SELECT", 1)]))
        if whole is not None or not installation.has_shards:
            chosen += [shared_keys.Scanner(installation, Client(installation, whole or MAIN)),
                       shared_keys.Events(installation, lambda: Client(installation, whole or MAIN))]
        if self.has("modules"):
            chosen.append(self.python_owner(models.ModulesModel))
        if self.has("indexes"):
            for definition in (models.SearchModel.DEFINITION, users.SECRET_INDEX):
                await installation.ask(installation.nodes, *definition)
            chosen += [self.python_owner(models.SearchModel) for _ in range(2)]
        if self.has("history"):
            chosen.append(copies.History(installation, new_client))
        return chosen
