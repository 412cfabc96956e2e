"""A job queue, locks, a rate limiter, lists and a stream, compared with Redis 8 with a replica, and others."""
import contextlib

import applications
import contenders
from applications import MAXMEMORY
from contenders import median, ratio, thousands

# The least throughput of two data nodes and a witness, relative to a Redis primary with a replica.
GOAL = 1.1


def measure_programs(options, everyone):
    with contextlib.ExitStack() as stack:
        commands = (applications.LOCKS, applications.LIMITS, applications.LISTS, applications.STREAM)
        chosen = [program for program in commands if options.cases.search(program.name)]
        if options.cases.search(applications.Jobs.name):
            chosen.insert(0, stack.enter_context(applications.bullmq(options.packages)))
        clusters = stack.enter_context(contenders.started(everyone))
        return {program.name: applications.measure(options, clusters, program) for program in chosen}


def measure_workloads(options, report):
    pair, with_witness = contenders.redis_pair(options, MAXMEMORY), contenders.with_witness(options, MAXMEMORY)
    others = [*([with_witness] if 3 in options.nodes else []),
              *(contenders.hamok(options, count, MAXMEMORY) for count in reversed(options.nodes)),
              contenders.valkey(options, "always", MAXMEMORY), contenders.redis(options, MAXMEMORY)]
    cells = measure_programs(options, [pair, *others])

    report.block("workloads", f"Throughput relative to {pair.name}",
                 ["Workload", f"{pair.name}, per second", *(one.name for one in others)],
                 [[name, thousands(runs[pair]), *(ratio(runs[one], runs[pair]).text() for one in others)]
                  for name, runs in cells.items()])
    report.block("workloads-cpu", "CPU µs per job or request", ["Workload", *(one.name for one in (pair, *others))],
                 [[name, *(f"{median(runs[one], 'cpu_us'):.2f}" for one in (pair, *others))]
                  for name, runs in cells.items()])
    for name, runs in cells.items():
        if with_witness in runs:
            seen = ratio(runs[with_witness], runs[pair])
            report.judge(f"{with_witness.name}, {name}, relative to {pair.name}", f"at least {GOAL}", seen.text(),
                         seen.median >= GOAL)
