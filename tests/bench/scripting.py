"""Scripts and functions: what a call costs the server, beside Redis."""
import subprocess

import servers
from figures import FAILURES, Summary, Void, expect

CLIENTS = 50
PIPELINE = 16

GET = "return redis.call('get', KEYS[1])"

# A lock that its owner renews, and a limit on calls within a sliding window.
LOCK = """-- Takes the lock KEYS[1] for ARGV[1], if its owner has not called too often.
-- KEYS: the lock, the calls of its owner, how often it was refused
-- ARGV: the owner's token, time to live in ms, window in ms, calls in a window, a number of the call
-- Returns: whether it has the lock, how many calls count, why ('new', 'renewed', 'taken', 'limited'),
--          and after how many ms it is worth to ask again, or to renew it
local lock, calls, refused = KEYS[1], KEYS[2], KEYS[3]
local token, ttl, window = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local limit, call = tonumber(ARGV[4]), ARGV[5]

local function now_ms()
    local time = redis.call('time')
    return tonumber(time[1]) * 1000 + math.floor(tonumber(time[2]) / 1000)
end

-- What is older than the window does not count any more.
local function forget_old(now)
    redis.call('zremrangebyscore', calls, '-inf', now - window)
end

local function is_within_limit(now)
    forget_old(now)
    local count = redis.call('zcard', calls)
    if count >= limit then
        redis.call('incr', refused)
        redis.call('pexpire', refused, window)
        return false, count
    end
    redis.call('zadd', calls, now, call)
    redis.call('pexpire', calls, window)
    return true, count + 1
end

-- Whoever holds the lock may take it again: its time begins anew then. Nobody else can take it before
-- that is over, or before its owner gives it back with the same token.
local function take()
    local owner = redis.call('get', lock)
    if owner == token then
        redis.call('pexpire', lock, ttl)
        return 'renewed'
    elseif owner then
        return 'taken'
    end
    redis.call('set', lock, token, 'PX', ttl)
    return 'new'
end

if ttl <= 0 or window <= 0 then
    return redis.error_reply('ERR a time must be above 0')
end
local now = now_ms()
local allowed, count = is_within_limit(now)
if not allowed then
    return {0, count, 'limited', redis.call('pttl', calls)}
end
local state = take()
if state == 'taken' then
    return {0, count, state, redis.call('pttl', lock)}
end
return {1, count, state, ttl}
"""

# As queues for workers have them: many helpers, of which a call uses some.
HELPER = """
--[[ Looks whether job %(n)d of a flow may go on: all that it depends on has to be done, and its
     parent must not have failed meanwhile. Returns its state, and how many jobs it still waits for.
     Whoever calls this has to hold the job's lock. ]]
local function look_at_%(n)d(prefix, id, options)
    local key = prefix .. ':' .. id
    local parent = redis.call('hget', key, 'parent')
    if parent and options and options['failParent'] then
        local siblings = redis.call('smembers', parent .. ':dependencies')
        for index, sibling in ipairs(siblings) do
            if sibling == key then
                redis.call('srem', parent .. ':dependencies', sibling)
                redis.call('zadd', prefix .. ':failed', index, parent)
            end
        end
        return 'failed', #siblings
    end
    local waiting = redis.call('scard', key .. ':dependencies')
    if waiting > 0 then return 'waiting-children', waiting end
    return 'wait', 0
end
"""
QUEUE = """-- Adds a job, and gives the worker the next one.
local prefix, id, data, now = KEYS[1], ARGV[1], ARGV[2], tonumber(ARGV[3])
%s
local job = prefix .. ':' .. id
redis.call('hset', job, 'data', data, 'timestamp', now, 'attempts', 0)
redis.call('incr', prefix .. ':id')
local state = look_at_1(prefix, id, nil)
redis.call('lpush', prefix .. ':wait', id)
redis.call('zadd', prefix .. ':priority', 0, id)
redis.call('publish', prefix .. ':events', id)
local next_id = redis.call('rpoplpush', prefix .. ':wait', prefix .. ':active')
redis.call('zrem', prefix .. ':priority', next_id)
local found = redis.call('hgetall', prefix .. ':' .. next_id)
redis.call('lrem', prefix .. ':active', 1, next_id)
redis.call('del', prefix .. ':' .. next_id)
redis.call('hincrby', prefix .. ':meta', 'done', 1)
return {state, next_id, #found}
""" % "".join(HELPER % {"n": n} for n in range(1, 52))

LIBRARY = "#!lua name=bench\nredis.register_function('bench_get', function(keys) " \
          "return redis.call('get', keys[1]) end)"


class Case:
    """`command`: redis-benchmark's words; SHA stands for the script's name."""

    def __init__(self, name, command, script=None, requests=200_000, numbers=200_000):
        self.name, self.command, self.script = name, command, script
        self.requests, self.numbers = requests, numbers


CASES = (
    Case("EVALSHA of one GET", ["EVALSHA", "SHA", "1", "key:__rand_int__"], GET),
    Case("a lock with a rate limiter, 2 KB",
         ["EVALSHA", "SHA", "3", "lock:__rand_int__", "calls:__rand_int__", "refused:__rand_int__",
          "token", "30000", "60000", "5", "call"], LOCK, 100_000),
    Case("a queue's script, 50 KB, 13 calls",
         ["EVALSHA", "SHA", "1", "queue", "__rand_int__", "x" * 100, "1"], QUEUE, 50_000),
    Case("FCALL of one GET", ["FCALL", "bench_get", "1", "key:__rand_int__"]),
    Case("2,000 scripts in turn",
         ["EVAL", "return redis.call('get', 'key:__rand_int__')", "0"], numbers=2000),
)
NEW_SCRIPT = Case("first load of 50 KB", ["SCRIPT", "LOAD", QUEUE + "-- __rand_int__"],
                  requests=400, numbers=10**11)


def error_count(cluster):
    return int(cluster.nodes[0].info("stats")["total_error_replies"])


def cpu_us(cluster, case, name):
    """Processor time of the server for one call."""
    words = [name if word == "SHA" else word for word in case.command]
    errors, before = error_count(cluster), cluster.cpu_s()
    done = subprocess.run(["redis-benchmark", "-p", str(cluster.nodes[0].port), "-c", str(CLIENTS),
                           "-n", str(case.requests), "-P", str(PIPELINE), "-r", str(case.numbers),
                           "--csv", *words], capture_output=True, text=True, timeout=120)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"{case.name} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    cpu_s = cluster.cpu_s() - before
    expect("the number of errors", error_count(cluster), errors)
    return cpu_s * 1e6 / case.requests


def prepare(cluster, case):
    node = cluster.nodes[0]
    node.ask("FLUSHALL")
    node.ask("SCRIPT", "FLUSH")
    node.ask("FUNCTION", "LOAD", "REPLACE", LIBRARY)
    return node.ask("SCRIPT", "LOAD", case.script).decode() if case.script else ""


def measure_case(options, clusters, case):
    """Medians of alternating pairs: (of Redis, of Hamok, their ratio)."""
    seen = {cluster.name: [] for cluster in clusters}
    for turn in range(options.pairs + 1):
        for cluster in clusters if turn % 2 == 0 else reversed(clusters):
            seen[cluster.name].append(cpu_us(cluster, case, prepare(cluster, case)))
    theirs, ours = (seen[cluster.name][1:] for cluster in clusters)
    return Summary(theirs), Summary(ours), Summary([b / a for a, b in zip(theirs, ours)])


def measure_all(options, report, clusters):
    rows = []
    for case in (*CASES, NEW_SCRIPT):
        theirs, ours, ratio = measure_case(options, clusters, case)
        rows.append([case.name, theirs.text(), ours.text(), ratio.text()])
        print("scripts: " + "  ".join(rows[-1]), flush=True)
    report.table(f"Scripts: µs of processor time for a call, one node, P = {PIPELINE}",
                 ["call", "Redis", "Hamok", "ratio"], rows)


def measure_scripts(options, report):
    clusters = []
    try:
        clusters += [servers.start_redis()]
        clusters += [servers.start_hamok(options.server, 1)]
        measure_all(options, report, clusters)
    except FAILURES as error:
        report.void(f"scripts: {error!r}")
    finally:
        for cluster in clusters:
            cluster.stop()
