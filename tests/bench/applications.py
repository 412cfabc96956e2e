"""The programs that Hamok is made for, as loads: a job queue, locks, a rate limiter, lists, a stream, a cache.

Every run starts from the same data, and is void unless it leaves the data that its requests must have produced."""
import argparse
import contextlib
import json
import os
import select
import shutil
import subprocess
from typing import Callable, NamedTuple

import contenders
import servers
from contenders import CLIENTS, VALUE_SIZE, Run
from figures import Void, expect, fields
from harness import build
from harness.process import die_with_parent

KEYS = 10_000
CACHED_KEYS = 1000  # A run starts without data, and soon has all of them.
PIPELINE = 8
STREAM_LENGTH = 10_000
VALUE = "x" * VALUE_SIZE
# The manual recommends a limit, and writes are metered under one. No run comes near it.
MAXMEMORY = ["--maxmemory", "2gb"]
TIMEOUT_S = 300

LOCK = """if redis.call('get', KEYS[1]) == ARGV[1] then
    return redis.call('del', KEYS[1])
end
return redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2])"""

LIMITER = """local time = redis.call('time')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
redis.call('zremrangebyscore', KEYS[1], 0, now - ARGV[1])
if redis.call('zcard', KEYS[1]) >= tonumber(ARGV[2]) then
    return 0
end
redis.call('zadd', KEYS[1], now, time[1] .. time[2] .. ARGV[3])
redis.call('pexpire', KEYS[1], ARGV[1])
return 1"""


def calls(node, command):
    """How often the node has run a command for its clients or their scripts."""
    line = node.info("commandstats").get(f"cmdstat_{command}", "calls=0")
    return int(line.split(",")[0].removeprefix("calls="))


def check_locks(node, requests):
    taken, released = calls(node, "set"), calls(node, "del")
    expect("the number of locks taken or released", taken + released, requests)
    expect("the number of locks held", node.ask("DBSIZE"), taken - released)


def check_limiter(node, requests):
    expect("the number of checks of the limit", calls(node, "zcard"), requests)
    if calls(node, "zadd") < requests / 2:
        raise Void("the limiter refused most requests, so they did not write")


def check_lists(node, requests):
    with node.connect() as connection:
        connection.send(("LLEN", f"list:{number:012d}") for number in range(KEYS))
        expect("the length of all lists", sum(connection.receive() for _ in range(KEYS)), requests)


def check_stream(node, requests):
    reply = node.ask("XINFO", "STREAM", "events")
    stream = dict(zip(reply[::2], reply[1::2]))
    expect("the number of entries added", stream[b"entries-added"], requests)
    if stream[b"length"] > 2 * STREAM_LENGTH:
        raise Void(f"the stream was not trimmed: it has {stream[b'length']} entries")


def check_sets(node, requests):
    expect("the number of SETs", calls(node, "set"), requests)


class Command(NamedTuple):
    """A load from redis-benchmark. If it has a script, `words` follow EVALSHA and the script's hash."""
    name: str
    words: tuple
    check: Callable[[servers.Node, int], None]
    script: str = ""
    pipeline: int = PIPELINE
    keys: int = KEYS
    warm_up_rate: int = 50_000

    def load(self, node, requests):
        words = ("EVALSHA", node.ask("SCRIPT", "LOAD", self.script).decode()) if self.script else ()
        words = ("redis-benchmark", "-p", node.port, "-c", CLIENTS, "-n", requests, "-P", self.pipeline,
                 "-r", self.keys, "--csv", *words, *self.words)
        done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=TIMEOUT_S)
        if done.returncode != 0 or "rror" in done.stderr:
            raise Void(f"{self.name} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
        return float(fields(done.stdout.strip().splitlines()[-1])[1])


LOCKS = Command("Lock script", (1, "lock:__rand_int__", "token", 600_000), check_locks, LOCK)
LIMITS = Command("Limiter script", (1, "limit:__rand_int__", 1000, 100, "__rand_int__"), check_limiter, LIMITER)
LISTS = Command("RPUSH", ("RPUSH", "list:__rand_int__", VALUE), check_lists)
STREAM = Command("XADD", ("XADD", "events", "MAXLEN", "~", STREAM_LENGTH, "*", "data", VALUE), check_stream)
SETS = Command("SET", ("SET", "key:__rand_int__", VALUE), check_sets, pipeline=16, keys=contenders.KEYS)


class Cache:
    """Four GETs to one SET on the same connections, without pipelines."""
    name, pipeline, warm_up_rate = "Cache", 1, 30_000

    def __init__(self, mix: str) -> None:
        self.mix = mix

    def load(self, node: servers.Node, requests: int) -> float:
        words = (self.mix, "mix", node.port, requests, CLIENTS, self.pipeline, CACHED_KEYS, VALUE_SIZE)
        done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=TIMEOUT_S)
        if done.returncode != 0:
            raise Void(f"{self.name} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
        return float(done.stdout)

    @staticmethod
    def check(node: servers.Node, requests: int) -> None:
        expect("the number of GETs and SETs", calls(node, "get") + calls(node, "set"), requests)


class Jobs:
    """BullMQ. One Node.js process makes all runs, so that no run pays for its start or for compiling its code."""
    name, pipeline, warm_up_rate = "BullMQ", 1, 3000

    def __init__(self, process):
        self.process = process

    def load(self, node, requests):
        run = {"port": node.port, "jobs": requests, "concurrency": CLIENTS, "bytes": VALUE_SIZE}
        print(json.dumps(run), file=self.process.stdin, flush=True)
        if not select.select([self.process.stdout], [], [], TIMEOUT_S)[0]:
            raise Void("BullMQ did not finish its jobs")
        line = self.process.stdout.readline()
        if not line:
            raise Void(f"BullMQ ended with {self.process.wait()}")
        return requests / float(line)

    @staticmethod
    def check(node, requests):
        expect("the number of jobs added", int(node.ask("GET", "bull:jobs:id")), requests)
        expect("the number of unfinished queues", node.ask("EXISTS", "bull:jobs:wait", "bull:jobs:active"), 0)


@contextlib.contextmanager
def bullmq(directory):
    """Installs the tests' version of BullMQ into `directory`, and yields its load."""
    if shutil.which("node") is None or shutil.which("npm") is None:
        raise Void("BullMQ needs node and npm")
    os.makedirs(directory, exist_ok=True)
    for source in ("harness/clients/package.json", "bench/jobs.mjs"):
        shutil.copy(build.TESTS / source, directory)
    done = subprocess.run(["npm", "install", "--no-audit", "--no-fund", "--no-package-lock", "--prefer-offline"],
                          cwd=directory, capture_output=True, text=True, timeout=TIMEOUT_S)
    if done.returncode != 0:
        raise Void(f"npm could not install BullMQ: {done.stderr.strip()[-200:]}")
    with subprocess.Popen(["node", "jobs.mjs"], cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True, preexec_fn=die_with_parent) as process:
        try:
            yield Jobs(process)
        finally:
            process.kill()


def chosen(options: argparse.Namespace, stack: contextlib.ExitStack) -> list:
    """The programs that --cases names. They can be used until the stack is closed."""
    jobs = [stack.enter_context(bullmq(options.packages))] if options.cases.search(Jobs.name) else []
    return jobs + [one for one in (LOCKS, LIMITS, LISTS, STREAM, Cache(options.mix)) if options.cases.search(one.name)]


def run_once(options, cluster, program, requests):
    node = contenders.target(options, cluster)
    node.ask("CONFIG", "RESETSTAT")
    before = {each: each.cpu_s() for each in cluster.processes()}
    rate = program.load(node, requests)
    contenders.await_finished(cluster)
    cpu_us = {each: (each.cpu_s() - cpu_s) * 1e6 / requests for each, cpu_s in before.items()}
    program.check(node, requests)
    # Now and not before the next run, so that no keys expire while another server is measured.
    node.ask("FLUSHALL")
    contenders.await_idle(cluster)
    return Run(rate, sum(cpu_us.values()), follower_cpu_us=mean(cpu_us, cluster.followers()),
               witness_cpu_us=mean(cpu_us, cluster.witnesses), leader_cpu_us=cpu_us[cluster.leader()])


def mean(values, keys):
    return sum(values[key] for key in keys) / max(1, len(keys))


def measure(options, clusters, program):
    """Each run is sized from the same server's previous run, so that it takes about `--run-seconds`."""
    rates = dict.fromkeys(clusters, program.warm_up_rate)
    seconds = options.run_seconds * contenders.LONGER_RUNS.get((program.name, program.pipeline), 1)

    def run(contender):
        step = CLIENTS * program.pipeline
        requests = max(1, round(rates[contender] * seconds / step)) * step
        result = run_once(options, clusters[contender], program, requests)
        rates[contender] = result.rate
        return result

    runs = contenders.alternate(options, list(clusters), run)
    print(f"{program.name}: " + "; ".join(f"{one.name} {contenders.thousands(runs[one])}" for one in runs), flush=True)
    return runs
