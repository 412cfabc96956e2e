"""Runs all console blocks of a page of the manual, in their order, on one new node. Each of the page's
commands must be a redis-cli command."""
import re
import shlex

import pytest

from harness import build
from harness.checks import check
from harness.examples import check_step, parse_session, run_in_terminal


@pytest.mark.smoke
@pytest.mark.no_sanitizers
@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("page", ["modules.md", "newer-commands.md", "once.md"])
def test_examples(cluster, page):
    (node,) = cluster

    def execute(command):
        program, *words = shlex.split(command)
        return run_in_terminal([program, "-p", str(node.address[1]), *words])

    text = (build.ROOT / "docs/reference" / page).read_text(encoding="utf-8")
    blocks = re.findall(r"^```console\n(.*?)^```$", text, re.M | re.S)
    check(bool(blocks), f"{page} has examples")
    for block in blocks:
        for step in parse_session(block):
            check_step(step, execute)
