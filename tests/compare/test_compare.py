"""Random commands get the same replies from Debian's redis-server and from Hamok. scripts/compare runs more."""
import pytest

from compare.compare import started
from harness import build
from harness.checks import check

SEED = 1
SEQUENCES = 400


@pytest.mark.redis_7_0
def test_compare():
    with started(build.SERVER, SEED) as comparison:
        for number in range(SEQUENCES):
            difference = comparison.run(number)
            check(difference is None, f"scripts/compare --seed {SEED} --only {number}:\n{difference}")
