"""A release logs a command and aborts while applying it. This build must start on the same
directories, apply the command correctly and keep all other data, on one node and on three.

usage: tests/versions/test_crashed_logs.py SERVER FOLDER
  FOLDER  the release's server is built there, once. Without it, ends with 77: skipped"""
import resource
import sys

from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact
from versions import released, stored

nodes = stored.nodes

RELEASE = "a82b1c9"
SKIPPED = 77
COPY_AFTER_DELETION = ("redis.call('SREM', 's', 'a') "
                       "redis.call('RESTORE', 'copy', 0, redis.call('DUMP', 's'))")
STORE_HUGE = ("SORT", "list", "BY", "nosort", "GET", "huge:*", "STORE", "precious")
# The commands that prepare the crash, the one that causes it, and commands with their replies
# after the upgrade.
CASES = (
    (["SADD s a b c"], ("EVAL", COPY_AFTER_DELETION, 0),
     [("SORT s ALPHA", ["b", "c"]), ("SORT copy ALPHA", ["b", "c"])]),
    (["CONFIG SET proto-max-bulk-len 2gb", f"SETRANGE huge:a {1 << 30} x", "RPUSH list a"],
     STORE_HUGE,
     [(" ".join(STORE_HUGE), "-ERR Element too large: a list element can have at most 1 GiB"),
      ("STRLEN huge:a", (1 << 30) + 1)]),
)


def try_case(programs, count, case):
    old, new = programs
    preparation, fatal, afterwards = case
    cluster = nodes.Cluster(old, count)
    with cluster as members:
        client = Connection(nodes.leader(members))
        for line in ("SET precious 1", *preparation):
            reply = client.ask(line)
            check(not str(reply).startswith("-"), f"{line}: {reply}")
        client.send(*fatal)
        await_fact(lambda: any(node.process.poll() is not None for node in members),
                   f"{RELEASE} aborts on {fatal[0]}")
        for node in members:
            node.kill()
        for node in members:
            node.command[0] = new
            node.start()
        cluster.wait_until_served()
        for node in members:
            client = Connection(node)
            for line, reply in (*afterwards, ("GET precious", "1")):
                expect(client.ask(line), reply, f"{count} nodes: {line}")
        check(nodes.equal_states(members), f"{count} nodes have the same state")


def main(program, folder):
    try:
        old = released.server(RELEASE, folder)
    except released.Unavailable as reason:
        print(f"skipped: {reason}")
        return SKIPPED
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    for case in CASES:
        for count in (1, 3):
            try_case((old, program), count, case)
    return finish()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    sys.exit(main(*sys.argv[1:]))
