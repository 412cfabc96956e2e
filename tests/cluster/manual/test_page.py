"""Runs all console blocks of a page of the manual, in their order, on one new node.

usage: tests/cluster/manual/test_page.py SERVER PAGE
PAGE is relative to the repository, and each of its commands must be a redis-cli command.
Ends with "N passed, N failed"."""
import os
import re
import shlex
import sys

import cases
from harness import nodes
from harness.checks import check
from harness.examples import ROOT, check_step, parse_session, run_in_terminal


def examples(context):
    node, page = context

    def execute(command):
        program, *words = shlex.split(command)
        return run_in_terminal([program, "-p", str(node.address[1]), *words])

    blocks = re.findall(r"^```console\n(.*?)^```$", (ROOT / page).read_text(encoding="utf-8"), re.M | re.S)
    check(bool(blocks), f"{page} has examples")
    for block in blocks:
        for step in parse_session(block):
            check_step(step, execute)


def main(server, page):
    with nodes.Cluster(server, 1) as (node,):
        return cases.run([examples], (node, page))


if __name__ == "__main__":
    sys.exit(main(os.path.abspath(os.environ.get("HAMOK_SERVER") or cases.ARGUMENTS[0]), cases.ARGUMENTS[1]))
