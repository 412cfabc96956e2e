"""A job queue, locks, a rate limiter, lists and a stream, compared with Redis 8 and with Valkey that syncs."""
import contextlib

import applications
import contenders
from applications import MAXMEMORY
from contenders import median, ratio, thousands

# The least throughput relative to Redis 8 without persistence: of one node, and of two data nodes and a witness.
GOALS = {"BullMQ": (0.9, 0.7), "Lock script": (1.1, 0.75), "Limiter script": (1.3, 0.75), "RPUSH": (0.9, 0.55),
         "XADD": (1.1, 0.75)}


def measure_programs(options, everyone):
    with contextlib.ExitStack() as stack:
        commands = (applications.LOCKS, applications.LIMITS, applications.LISTS, applications.STREAM)
        chosen = [program for program in commands if options.cases.search(program.name)]
        if options.cases.search(applications.Jobs.name):
            chosen.insert(0, stack.enter_context(applications.bullmq(options.packages)))
        clusters = stack.enter_context(contenders.started(everyone))
        return {program.name: applications.measure(options, clusters, program) for program in chosen}


def measure_workloads(options, report):
    redis = contenders.redis(options, MAXMEMORY)
    ours = {count: contenders.hamok(options, count, MAXMEMORY) for count in options.nodes}
    if 3 in ours:
        ours["2 + 1"] = contenders.with_witness(options, MAXMEMORY)
    others = [contenders.valkey(options, "always", MAXMEMORY), *ours.values()]
    cells = measure_programs(options, [redis, *others])

    report.block("workloads", f"Throughput relative to {redis.name}",
                 ["Workload", f"{redis.name}, per second", *(one.name for one in others)],
                 [[name, thousands(runs[redis]), *(ratio(runs[one], runs[redis]).text() for one in others)]
                  for name, runs in cells.items()])
    report.block("workloads-cpu", "CPU µs per job or request", ["Workload", *(one.name for one in (redis, *others))],
                 [[name, *(f"{median(runs[one], 'cpu_us'):.2f}" for one in (redis, *others))]
                  for name, runs in cells.items()])
    for name, runs in cells.items():
        for layout, goal in zip((1, "2 + 1"), GOALS[name]):
            if layout in ours:
                seen = ratio(runs[ours[layout]], runs[redis])
                report.judge(f"{ours[layout].name}, {name}, relative to {redis.name}", f"at least {goal}",
                             seen.text(), seen.median >= goal)
