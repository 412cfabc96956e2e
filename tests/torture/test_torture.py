"""Runs of the torture program. See README.md."""
import re

import pytest

from harness import process, seeds, tools, waits

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.starts_first]

STATUS_SKIPPED = 77
TIMED_OUT = re.compile(r"^ *TIMED OUT\b", re.M)
FAILED = re.compile(r"^\d+ passed, (\d+) failed$", re.M)


def torture(*arguments):
    done = tools.run("torture/torture", *arguments)
    if done.returncode == STATUS_SKIPPED:
        pytest.skip(done.stdout.strip())
    timeouts = len(TIMED_OUT.findall(done.stdout))
    if timeouts > 0 and FAILED.findall(done.stdout)[-1:] == [str(timeouts)] and not process.CRASH.search(done.stdout):
        raise waits.HarnessTimeout(done.stdout[-tools.OUTPUT_SHOWN:])
    tools.require_success(done)


@pytest.mark.full
def test_mix_and_installation():
    """The seed chooses three nodes in cluster mode, with all ports, TLS, RESP3, I/O threads, eviction, modules,
    indexes, feeds, history, a slow disk and an upgrade."""
    torture("--mix", "--minutes", 1, "--installations", 1, "--seed", 12759)


@pytest.mark.long
def test_scenarios():
    torture("--scenarios")


@pytest.mark.long
def test_round():
    torture("--rounds", "--minutes", 0.6, "--seed", 1)


@pytest.mark.long
@pytest.mark.parametrize("options", [[], ["--witness"]], ids=["data_nodes", "witnesses"])
def test_fresh_rounds(options):
    torture("--rounds", "--minutes", 2, "--seed", seeds.fresh(), *options)


@pytest.mark.long
def test_fresh_installations():
    for seed in seeds.for_seconds(90):
        torture("--mix", "--minutes", 2, "--installations", 1, "--seed", seed)
