"""Sentinel clients: the longest pause between two acknowledged writes while the leader changes."""
import os

import pytest

from figures import FAILURES, Summary, Void, expect
from harness import packages, sentinels
from harness.connection import Connection

TIMEOUT_S = 2  # the clients' own, for data and for Sentinel connections
# The title, and the method of sentinels.Cluster.
FAULTS = [("transfer", "transfer"), ("restart", "restart"), ("kill -9", "kill"), ("partition", "partition"),
          ("frozen", "freeze")]


def run_rounds(options, directory, method):
    """The outcomes of sentinels.survive(). Only a partition pays for the relay between the nodes."""
    with sentinels.Cluster(options.server, arguments=options.directive, network=method == "partition") as cluster:
        cluster.settled_leader()
        with sentinels.Writers(cluster, sentinels.LIBRARIES, directory, TIMEOUT_S) as writers:
            outcomes = [sentinels.survive(cluster, writers, getattr(cluster, method), cluster.settled_leader())
                        for _ in range(options.pairs)]
            writers.stop()
            connection = Connection(cluster.settled_leader())
            for writer in writers:
                lost = set(writer.acknowledged) - set(writer.stored(connection))
                expect(f"the number of writes that {writer.library} lost", len(lost), 0)
    return outcomes


def measure_sentinel(options, report):
    directory = os.path.join(os.path.dirname(options.server), "..", "..", "npm")
    try:
        packages.install(directory)
    except pytest.skip.Exception as reason:
        raise Void(str(reason)) from None
    rows = []
    for title, method in FAULTS:
        try:
            outcomes = run_rounds(options, directory, method)
        except FAILURES as error:
            report.void(f"sentinel, {title}: {error!r}")
            continue
        for library in sentinels.LIBRARIES:
            pauses = [outcome[library][0] for outcome in outcomes]
            errors = sum(len(outcome[library][1]) for outcome in outcomes)
            name = "node-redis" if library == "redis" else library
            rows.append([title, name, f"{Summary(pauses).median:.2f}", f"{max(pauses):.2f}", str(errors)])
            print("sentinel: " + "  ".join(rows[-1]), flush=True)
    report.table(f"Sentinel clients with a timeout of {TIMEOUT_S} s",
                 ["fault of the leader", "library", "median pause, s", "longest pause, s", "errors"], rows)
