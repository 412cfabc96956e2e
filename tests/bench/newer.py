"""CPU time of the commands and options that came after Redis 7.0, compared with Redis 8.

Commands that only Valkey has are compared with Valkey. All servers sync their log every second."""
import contextlib

import families
import servers
from figures import FAILURES, Summary, Void
from newer_cases import CASES, REDIS, VALKEY

# The time that the loading scripts take would otherwise start a snapshot during the next run.
DIRECTIVES = (*families.EVERYSEC, "--redis-compatibility", "8", "--raft-snapshot-replay-time", "0")
# The replies of a command that found no key, field or entry, or whose condition was false.
REPLIES_WITHOUT_WORK = (None, 0, [], [None], [0], [-1], [-2])

# ARGV is a count and a command. A script loads data several times faster than this program can.
REPEAT = """
for n = 0, ARGV[1] - 1 do
    local number, command = string.format('%012d', n), {}
    for i = 2, #ARGV do command[i - 1] = ARGV[i]:gsub('#', number) end
    redis.call(unpack(command))
end"""


def load(cluster, case):
    """Replaces the data with the case's, and checks that its command finds work to do."""
    with cluster.nodes[0].connect() as connection:
        connection.call("FLUSHALL")
        for count, command in case.setup:
            connection.call("EVAL", REPEAT, 0, count, *command.split())
        reply = connection.call(*case.command.replace("#", 12 * "0").split())
    if reply in REPLIES_WITHOUT_WORK:
        raise Void(f"{cluster.name} replies {reply!r}")
    cluster.await_true(lambda: cluster.nodes[0].info("memory")["lazyfree_pending_objects"] == "0",
                       30, "the flushed data is not freed")


def measure_pairs(options, other, hamok, case):
    """Pairs of CPU µs per request, the other server's first."""
    command = case.command.replace("#", "__rand_int__").split()
    pairs = []
    for turn in range(options.pairs):
        cpu_us = {}
        for cluster in (other, hamok) if turn % 2 == 0 else (hamok, other):
            if turn == 0 or case.consumes:
                load(cluster, case)
            _, cpu_us[cluster] = families.run_benchmark(cluster, command, case.requests,
                                                        case.numbers)
        pairs.append((cpu_us[other], cpu_us[hamok]))
    return pairs


def measure_case(options, other, hamok, case):
    """One row of texts."""
    pairs = measure_pairs(options, other, hamok, case)
    ratio = Summary([ours / theirs for theirs, ours in pairs])
    return [case.name, case.server, Summary([theirs for theirs, _ in pairs]).text(),
            Summary([ours for _, ours in pairs]).text(), ratio.text()]


def measure_against(options, report, program, cases):
    """One row for each case that is not void."""
    rows = []
    with contextlib.ExitStack() as running:
        other = servers.start_redis("everysec", program=program)
        running.callback(other.stop)
        hamok = servers.start_hamok(options.server, 1, [*options.directive, *DIRECTIVES])
        running.callback(hamok.stop)
        for case in cases:
            try:
                rows.append(measure_case(options, other, hamok, case))
                print("newer: " + "  ".join(rows[-1]), flush=True)
            except FAILURES as error:
                report.void(f"newer, {case.name}: {error!r}")
    return rows


def measure_newer(options, report):
    rows = []
    for server, option, program in ((REDIS, "--redis-8", options.redis_8),
                                    (VALKEY, "--valkey", options.valkey)):
        cases = [case for case in CASES
                 if case.server == server and options.cases.search(case.name)]
        if program is None:
            print(f"newer: skipping {len(cases)} cases that need {option}", flush=True)
        elif cases:
            rows += measure_against(options, report, program, cases)
    report.table(f"Newer commands, P = {families.PIPELINE}, one node, synced every second",
                 ["command", "compared with", "its CPU µs", "Hamok CPU µs", "ratio"], rows)
