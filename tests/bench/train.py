"""The training run of scripts/build-pgo: sends the requests of the broad comparison to an instrumented server.

usage: train.py SERVER

A profile holds counts and no times, so a slow client will do. The number of requests is fixed."""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import broad
import servers
from broad_cases import COMMANDS, STRINGS
from harness import scope
from harness.nodes import CALM

PIPELINES = 4  # of each client of a row


def train(server, count, cases):
    """With several nodes, the requests go to the leader and then to a follower."""
    cluster = servers.start_hamok(server, count, ["--bind", "127.0.0.1", *CALM])
    numbers = random.Random(1)
    try:
        for case in cases:
            requests = case.load.clients * case.load.pipeline * PIPELINES
            variants = broad.variants_of(case)
            commands = [command for at in range(requests) for command in broad.commands_of(
                variants[at % len(variants)], *(f"{numbers.randrange(case.numbers):012d}" for _ in "#@"))]
            with broad.prepared(cluster, case._replace(idle_clients=0)):
                for node in [cluster.leader(), *cluster.followers()[:1]]:
                    with node.connect() as connection:
                        connection.load(commands, case.load.pipeline * len(commands) // requests)
        cluster.leader().ask("SAVE")
    finally:
        cluster.stop()
    # A process writes its profile when it exits.
    if any(node.process is None or node.process.returncode != 0 for node in cluster.nodes):
        sys.exit("train: a node did not exit normally")


if __name__ == "__main__":
    with scope.opened():
        train(sys.argv[1], 1, [case for case in COMMANDS if case.users == 0])
        train(sys.argv[1], 3, STRINGS)
