"""How well maxmemory evicts: the hit rate of a cache beside that of Debian's redis-server.

usage: hit_rate.py --server PROGRAM [--policy P] [--nodes N] [--seconds S] [--keys K] [--megabytes M]

One client asks both for the same keys at the same time, by Zipf's law, and stores what was missing. On three
nodes all is asked of followers. Each server has so many megabytes besides what it takes when it is empty. The first
half of the time fills the caches and does not count."""
import argparse
import bisect
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import servers

BATCH = 250
VALUE = b"x" * 200
EXPONENT = 0.9
ALLOWED_LOSS = 0.01
PATIENCE_SECONDS = 20


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", required=True)
    parser.add_argument("--policy", default="allkeys-lru")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=80)
    parser.add_argument("--keys", type=int, default=200_000)
    parser.add_argument("--megabytes", type=int, default=12)
    parser.add_argument("--rate", type=int, default=10_000, help="keys asked for in a second")
    return parser.parse_args()


class Zipf:
    """Numbers below `count`, the small ones most often."""

    def __init__(self, count):
        self.sums, total = [], 0.0
        for rank in range(1, count + 1):
            total += rank ** -EXPONENT
            self.sums.append(total)

    def draw(self, count):
        return [bisect.bisect(self.sums, random.random() * self.sums[-1]) for _ in range(count)]


class Cache:
    def __init__(self, cluster, followers):
        self.cluster = cluster
        nodes = cluster.followers() if followers else cluster.nodes
        self.connections = [node.connect() for node in nodes]
        self.asked = self.found = self.turn = 0

    def ask(self, names):
        """From each node in turn, as clients of a library do that know them all."""
        connection = self.connections[self.turn % len(self.connections)]
        self.turn += 1
        values = connection.call("MGET", *names)
        missing = [name for name, value in zip(names, values) if value is None]
        self.asked += len(names)
        self.found += len(names) - len(missing)
        connection.load_now([("SET", name, VALUE) for name in missing])

    def forget(self):
        self.asked = self.found = 0

    def rate(self):
        return self.found / self.asked


def configure(cluster, policy, megabytes):
    """A cluster takes a setting when all its nodes have heard of each other."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    for node in cluster.nodes:
        while True:
            try:
                node.ask("CONFIG", "SET", "maxmemory-policy", policy)
                limit = int(node.info("memory")["used_memory"]) + (megabytes << 20)
                node.ask("CONFIG", "SET", "maxmemory", limit)
                break
            except (OSError, servers.ReplyError):
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)


def main():
    options = parse_arguments()
    zipf = Zipf(options.keys)
    redis = servers.start_redis()
    hamok = servers.start_hamok(options.server, options.nodes)
    try:
        for cluster in (redis, hamok):
            configure(cluster, options.policy, options.megabytes)
        caches = [Cache(redis, False), Cache(hamok, options.nodes > 1)]
        began, batches = time.monotonic(), int(options.seconds * options.rate / BATCH)
        for batch in range(batches):
            if batch == batches // 2:
                for cache in caches:
                    cache.forget()
            names = [f"key:{number}" for number in zipf.draw(BATCH)]
            for cache in caches:
                cache.ask(names)
            ahead = began + (batch + 1) * BATCH / options.rate - time.monotonic()
            if ahead > 0:
                time.sleep(ahead)
        theirs, ours = [cache.rate() for cache in caches]
        sizes = [cluster.nodes[0].ask("DBSIZE") for cluster in (redis, hamok)]
        late = time.monotonic() - began - options.seconds
        print(f"{options.policy}, {options.nodes} node(s), {options.megabytes} MB: hit rate "
              f"{theirs:.2%} in Redis with {sizes[0]} keys, {ours:.2%} here with {sizes[1]}"
              f"{f'; {late:.0f} s late' if late > 1 else ''}")
        return 0 if ours >= theirs - ALLOWED_LOSS else 1
    finally:
        redis.stop()
        hamok.stop()


if __name__ == "__main__":
    sys.exit(main())
