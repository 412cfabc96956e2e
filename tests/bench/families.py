"""Each family of commands beside Redis: both keep an append-only log that is synced every second."""
import subprocess

import servers
from figures import FAILURES, Summary, Void, fields

CLIENTS = 50
PIPELINE = 16
NUMBERS = 10_000
EVERYSEC = ("--appendonly", "yes", "--appendfsync", "everysec")

HLL, GEO, STREAM, READ = "visitors", "places", "events", "read"


def counted(count, *command):
    """The command so often; # is its number, as redis-benchmark writes it."""
    def commands():
        for n in range(count):
            yield [word.replace("#", f"{n:012d}") for word in command]
    return commands


def places():
    """All over Sicily, and well apart."""
    for n in range(NUMBERS):
        yield ["GEOADD", GEO, f"{12.5 + n % 100 * 0.03:.2f}", f"{36.7 + n // 100 * 0.015:.3f}",
               f"p{n}"]


def read_stream(requests):
    def commands():
        yield ["XGROUP", "CREATE", READ, "group", "0", "MKSTREAM"]
        yield from counted(requests, "XADD", READ, "*", "job", "#")()
    return commands


class Case:
    """A family, one of its commands, and what it is to find; # is a number below NUMBERS."""

    def __init__(self, family, command, load=None, requests=200_000):
        self.family, self.load = family, load
        self.command = command.replace("#", "__rand_int__").split()
        self.requests = requests


CASES = (
    Case("strings", "APPEND key:# sixteen.bytes.xx"),
    Case("strings", "MGET" + 10 * " key:#", counted(NUMBERS, "SET", "key:#", "v" * 32)),
    Case("keys", "EXPIRE key:# 100", counted(NUMBERS, "SET", "key:#", "value")),
    Case("keys", "SORT list LIMIT 0 10", counted(100, "RPUSH", "list", "#"), 50_000),
    Case("hashes", "HSET hash:# name value other value"),
    Case("hashes", "HGETALL hash", counted(20, "HSET", "hash", "field:#", "value:#")),
    Case("lists", "RPUSH list:# item"),
    Case("lists", "LRANGE list 0 99", counted(1000, "RPUSH", "list", "item:#"), 100_000),
    Case("sets", "SADD set:# member other"),
    Case("sets", "SINTER one two", lambda: [*counted(100, "SADD", "one", "#")(),
                                             *counted(50, "SADD", "two", "#")()], 50_000),
    Case("sorted sets", "ZADD zset:# 1 member 2 other"),
    Case("sorted sets", "ZRANGE zset 0 99 WITHSCORES",
         counted(1000, "ZADD", "zset", "#", "member:#"), 100_000),
    Case("bitmaps", "SETBIT bits:# 1000 1"),
    Case("bitmaps", "BITCOUNT bits", lambda: [["SETBIT", "bits", "65535", "1"]]),
    Case("HyperLogLog", f"PFADD {HLL} visitor:#"),
    Case("HyperLogLog", f"PFCOUNT {HLL}", counted(NUMBERS, "PFADD", HLL, "visitor:#")),
    Case("geo", f"GEOADD {GEO} 13.36 38.11 place:#"),
    Case("geo", f"GEOSEARCH {GEO} FROMLONLAT 14 37.5 BYRADIUS 10 km ASC", places, 100_000),
    Case("streams", f"XADD {STREAM} * name value other value"),
    Case("streams", f"XRANGE {STREAM} - + COUNT 10", counted(1000, "XADD", STREAM, "*", "n", "#")),
    Case("streams", f"XREADGROUP GROUP group one COUNT 1 STREAMS {READ} >", read_stream(100_000),
         100_000),
)


def run_benchmark(cluster, command, requests, numbers):
    """(requests per second, µs of the server's CPU time per request)."""
    before = cluster.cpu_s()
    done = subprocess.run(["redis-benchmark", "-p", str(cluster.nodes[0].port), "-c", str(CLIENTS),
                           "-n", str(requests), "-P", str(PIPELINE), "-r", str(numbers), "--csv",
                           *command], capture_output=True, text=True, timeout=120)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"{command[0]} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    cpu_us = (cluster.cpu_s() - before) * 1e6 / requests
    return float(fields(done.stdout.strip().splitlines()[-1])[1]), cpu_us


def run_once(cluster, case):
    with cluster.nodes[0].connect() as connection:
        connection.call("FLUSHALL")
        connection.load(case.load() if case.load else ())
    return run_benchmark(cluster, case.command, case.requests, NUMBERS)


def measure_case(options, redis, hamok, case):
    """One row of texts."""
    pairs = []
    for turn in range(options.pairs + 1):
        runs = {cluster.name: run_once(cluster, case)
                for cluster in ((redis, hamok) if turn % 2 == 0 else (hamok, redis))}
        pairs.append((runs[redis.name], runs[hamok.name]))
    del pairs[0]
    rate = Summary([ours[0] / theirs[0] for theirs, ours in pairs])
    cpu = Summary([ours[1] / theirs[1] for theirs, ours in pairs])
    return [case.family, case.command[0], Summary([run[0][0] for run in pairs]).thousands(),
            Summary([run[1][0] for run in pairs]).thousands(), rate.text(),
            Summary([run[0][1] for run in pairs]).text(),
            Summary([run[1][1] for run in pairs]).text(), cpu.text()]


def measure_families(options, report):
    rows = []
    redis = servers.start_redis("everysec")
    try:
        hamok = servers.start_hamok(options.server, 1, [*options.directive, *EVERYSEC])
        try:
            for case in CASES:
                rows.append(measure_case(options, redis, hamok, case))
                print("families: " + "  ".join(rows[-1]), flush=True)
        except FAILURES as error:
            report.void(f"families: {error!r}")
        finally:
            hamok.stop()
    finally:
        redis.stop()
    report.table(f"Families of commands, P = {PIPELINE}, one node, synced every second",
                 ["family", "command", "Redis req/s", "Hamok req/s", "ratio", "Redis µs of CPU",
                  "Hamok µs of CPU", "ratio"], rows)
