"""The whole corpus against our own server: one node, or a follower of three.

usage: tests/cluster/commands/test_corpus.py SERVER one|follower [--redis-8 | --modules] [FAMILY...]
  --redis-8   run with redis-compatibility 8, and expect the replies of Redis 8 and Valkey 9
  --modules   the same setting, and the replies of Redis's modules in tests/corpus/modules
environment: HAMOK_SERVER, another build of the server to start instead"""
import os
import subprocess
import sys

from harness import nodes, references

HERE = os.path.dirname(os.path.abspath(__file__))


def main(arguments):
    if len(arguments) < 2 or arguments[1] not in ("one", "follower"):
        sys.exit(__doc__)
    program, kind, *options = arguments
    program = os.environ.get("HAMOK_SERVER") or program
    reference = references.REDIS_8 if "--redis-8" in options else references.REDIS_7
    if "--modules" in options:
        reference = references.MODULES
    with nodes.Cluster(program, 1 if kind == "one" else 3, reference.hamok_arguments) as cluster:
        asked = cluster[0] if kind == "one" else nodes.follower(cluster)
        address = "{}:{}".format(*asked.address)
        return subprocess.run([os.path.join(HERE, "replay-corpus"), address, *options],
                              check=False).returncode


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
