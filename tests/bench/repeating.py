"""Sends one command many times: from a script to create data, or with redis-benchmark to measure it."""
import subprocess

from figures import Void

CLIENTS = 50
PIPELINE = 16

# ARGV is a count and a command, in which # counts up. A script loads data several times faster than this program can.
REPEAT = """
for n = 0, ARGV[1] - 1 do
    local number, command = string.format('%012d', n), {}
    for i = 2, #ARGV do command[i - 1] = ARGV[i]:gsub('#', number) end
    redis.call(unpack(command))
end"""


def cpu_us(cluster, command, requests, numbers):
    """The server's CPU time per request."""
    before = cluster.cpu_s()
    done = subprocess.run(["redis-benchmark", "-p", str(cluster.nodes[0].port), "-c", str(CLIENTS),
                           "-n", str(requests), "-P", str(PIPELINE), "-r", str(numbers), "--csv",
                           *command], capture_output=True, text=True, timeout=120)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"{command[0]} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    return (cluster.cpu_s() - before) * 1e6 / requests
