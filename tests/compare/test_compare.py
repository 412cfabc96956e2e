"""Random commands get the same replies from Debian's redis-server and from Hamok. scripts/compare runs more."""
import itertools
import time

import pytest

from compare.compare import started
from harness import build, seeds
from harness.checks import check

pytestmark = pytest.mark.redis_7_0

SEED = 1
SEQUENCES = 400
LONG_SECONDS = 60


def compare(seed, numbers, arguments=()):
    with started(build.SERVER, seed, arguments=arguments) as comparison:
        for number in numbers:
            difference = comparison.run(number)
            check(difference is None, f"scripts/compare --seed {seed} --only {number}:\n{difference}")


@pytest.mark.smoke
def test_compare():
    compare(SEED, range(SEQUENCES))


@pytest.mark.no_sanitizers
def test_memory_only():
    compare(SEED, range(SEQUENCES, SEQUENCES + 200), ["--raft-log", "no"])


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_fresh_seed():
    deadline = time.monotonic() + LONG_SECONDS
    compare(seeds.fresh(), itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count()))
