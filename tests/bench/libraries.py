"""Client libraries with their defaults: what they double, lose or report as an error while servers fail."""
import pytest

import contenders
from figures import Void
from harness import push_pop, scope

# The title, the method of sentinels.Faults, how often, and the least duration in seconds. A freeze or a partition
# outlasts the libraries' timeouts of 5 s.
FAULTS = [("kills", "kill", 10, 1), ("restarts with SIGTERM", "restart", 6, 1), ("freezes", "freeze", 3, 7),
          ("partitions", "partition", 3, 7)]
INTERVAL_S = 0.002  # after each push, so that the clients leave the servers some CPU time
STALL_S = 30


def setups(options):
    hamok = {"arguments": options.directive, "on_disk": True}
    redis = f"Redis {contenders.version(options.redis_8)}"
    return {"With the agent": lambda: push_pop.BehindAgent(options.server, **hamok),
            "Without it": lambda: push_pop.BehindBalancer(options.server, **hamok),
            f"{redis} with Sentinel": lambda: push_pop.RedisWithSentinel(options.redis_8)}


def run_once(create, faults):
    with scope.opened(), create() as setup:
        names = push_pop.available()
        if setup.settings["sentinels"]:
            names.remove("redis-py-url")
        try:
            return push_pop.run(setup, names, faults, INTERVAL_S, STALL_S)
        except pytest.skip.Exception as reason:
            raise Void(str(reason)) from None


def cell(outcomes):
    counts = zip(*((each.doubled, each.lost, len(each.errors)) for each in outcomes))
    return " / ".join(str(sum(column)) for column in counts) or "–"


def measure_libraries(options, report):
    columns, results = setups(options), {}  # by column, a dictionary of outcomes for each kind of fault
    for column, create in columns.items():
        for title, method, count, seconds in FAULTS:
            outcomes = run_once(create, [(method, seconds)] * (1 if options.quick else count))
            results.setdefault(column, []).append(outcomes)
            for outcome in outcomes.values():
                print(f"libraries: {column}, {title}, {outcome.title}: {cell([outcome])}", *outcome.errors[:1],
                      flush=True)
    by_column = list(results.values())
    report.block("libraries", "Doubled / lost / errors, by fault", ["Faults of the leader", *columns],
                 [[f"{1 if options.quick else count} {title}", *(cell(runs[number].values()) for runs in by_column)]
                  for number, (title, _, count, _) in enumerate(FAULTS)])
    report.block("libraries-summary", "Doubled / lost / errors, by library", ["Library", *columns],
                 [[outcome.title, *(cell([run[name] for run in runs if name in run]) for runs in by_column)]
                  for name, outcome in by_column[0][0].items()])
