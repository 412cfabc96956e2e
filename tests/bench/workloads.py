"""The loads of applications.py, compared with Redis 8 with a replica, with other servers, or with another build."""
import argparse
import contextlib
from typing import Any

import applications
import cloud
import contenders
import goals
from applications import MAXMEMORY
from contenders import median, ratio, thousands


def measure_programs(options, everyone):
    with contextlib.ExitStack() as stack:
        chosen = applications.chosen(options, stack)
        clusters = stack.enter_context(contenders.started(everyone))
        return {program.name: applications.measure(options, clusters, program) for program in chosen}


def report_builds(report, name, disk, cells, builds):
    """The throughput of each build, and their ratio."""
    report.block_of_builds(name, f"Jobs or requests per second, {disk}", ["Workload", builds[0].name],
                           [[[program, thousands(runs[one])] for one in builds] for program, runs in cells.items()])
    for program, runs in cells.items():
        for other in builds[1:]:
            report.compare(goals.THROUGHPUT, f"{program}, {disk}", [ratio(runs[builds[0]], runs[other]).median])


def measure_workloads(options, report):
    pair = contenders.redis_pair(options, MAXMEMORY)
    hamoks = [contenders.with_witness(options, MAXMEMORY),
              *(contenders.hamok(options, count, MAXMEMORY) for count in reversed(options.nodes))]
    durable = contenders.valkey(options, "always", MAXMEMORY)
    others = [*hamoks, durable, contenders.redis(options, MAXMEMORY)]
    cells = measure_programs(options, [pair, *others])

    report.block("workloads", f"Throughput relative to {pair.name}",
                 ["Workload", f"{pair.name}, per second", *(one.name for one in others)],
                 [[name, thousands(runs[pair]), *(ratio(runs[one], runs[pair]).text() for one in others)]
                  for name, runs in cells.items()])
    report.block("workloads-leader", "CPU time of the leader, relative to the Redis primary",
                 ["Workload", "Redis primary, µs", *(one.name for one in others)],
                 [[name, f"{median(runs[pair], 'leader_cpu_us'):.2f}",
                   *(ratio(runs[one], runs[pair], "leader_cpu_us").text() for one in others)]
                  for name, runs in cells.items()])
    report.block("workloads-cpu", "CPU µs per job or request", ["Workload", *(one.name for one in (pair, *others))],
                 [[name, *(f"{median(runs[one], 'cpu_us'):.2f}" for one in (pair, *others))]
                  for name, runs in cells.items()])
    report.block("workloads-summary", "Throughput / CPU time of the leader",
                 ["Workload", *(one.name for one in (*hamoks, durable))],
                 [[name, *(" / ".join(f"{ratio(runs[one], runs[pair], field).median:.2f}"
                                      for field in ("rate", "leader_cpu_us")) for one in (*hamoks, durable))]
                  for name, runs in cells.items()],
                 "Each cell shows the throughput, and then the leader's CPU time relative to the Redis primary's.")
    for name, runs in cells.items():
        report.compare(goals.LEADER_CPU, name, [ratio(runs[hamoks[0]], runs[pair], "leader_cpu_us").median])


def measure_workloads_builds(options: argparse.Namespace, report: Any) -> None:
    layouts = [[contenders.hamok(build, count, MAXMEMORY) for build in contenders.builds(options)]
               for count in options.nodes]
    layouts.append([contenders.with_witness(build, MAXMEMORY) for build in contenders.builds(options)])
    report.block("workloads-builds", "This build, relative to the other one",
                 ["Cluster", "Workload", "Throughput", "CPU time of all nodes"],
                 [[ours.name, name, *(ratio(runs[ours], runs[other], field).text() for field in ("rate", "cpu_us"))]
                  for ours, other in layouts for name, runs in measure_programs(options, [ours, other]).items()])


def measure_workloads_iops(options, report):
    builds = [cloud.on_device(build, contenders.with_witness(build, MAXMEMORY), cloud.DEVICES[cloud.IOPS_DEVICE])
              for build in contenders.builds(options)]
    report_builds(report, "workloads-iops", cloud.IOPS_DEVICE, measure_programs(options, builds), builds)
