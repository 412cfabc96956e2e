"""BullMQ and other libraries for Node, unchanged, on three nodes while the leader is killed every few
seconds.

usage: tests/cluster/libraries/test_bullmq.py SERVER PACKAGES_DIRECTORY [PROGRAM]

PROGRAM is one of clients/: bullmq.mjs (the default) or locks.mjs. No job is lost, none is done twice, nobody waits
for ever. Ends with "N passed, N failed" as soon as the jobs are done, or exits with 77 (skipped) if npm can't be
reached."""
import json
import os
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))

from harness import nodes, packages
from harness.process import die_with_parent

KILL_SECONDS = 4
DEAD_SECONDS = 1
LONGEST_SECONDS = 150


def kill_leaders_until_done(cluster, process):
    """How many leaders were killed; they come back."""
    killed, deadline = 0, time.monotonic() + LONGEST_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        try:
            process.wait(KILL_SECONDS)
            break
        except subprocess.TimeoutExpired:
            dead = nodes.leader(cluster)
        dead.kill()
        killed += 1
        time.sleep(DEAD_SECONDS)
        dead.start()
        nodes.await_ok(dead, "SET back yes")
    return killed


def main(arguments):
    if len(arguments) not in (2, 3):
        sys.exit(__doc__)
    packages.install(arguments[1])
    program = ["node", os.path.join(arguments[1], (arguments + ["bullmq.mjs"])[2])]
    with nodes.Cluster(os.environ.get("HAMOK_SERVER") or arguments[0], 3) as cluster:
        ports = [str(node.address[1]) for node in cluster]
        with subprocess.Popen([*program, *ports], stdout=subprocess.PIPE, text=True,
                              preexec_fn=die_with_parent) as process:
            killed = kill_leaders_until_done(cluster, process)
            is_done = process.poll() == 0
            process.kill()
            told = process.stdout.read().strip()
        result = json.loads(told.splitlines()[-1]) if is_done else {}
        facts = {
            "the jobs were done": is_done,
            "leaders were killed meanwhile": killed > 0,
            "nothing is left over or went wrong": not any(result.get("counts", {"jobs": 1}).values()),
            "no job was done twice": result.get("twice", [] if is_done else None) == [],
            "equal digests on all nodes": nodes.equal_states(cluster),
        }
        print(f"{killed} leaders killed; {told[-2000:]}")
        if not all(facts.values()):
            for node in cluster:
                print(f"--- {node.address}\n{node.log()[-2000:]}")
    for text, holds in facts.items():
        if not holds:
            print(f"FAILED {text}")
    failed = list(facts.values()).count(False)
    print(f"{len(facts) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
