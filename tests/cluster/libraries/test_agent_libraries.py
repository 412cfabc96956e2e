"""Client libraries with their defaults use the agent while the leader fails: nothing is doubled or lost, and they see
no error. `scripts/bench --parts libraries` compares that with other set-ups."""
import pytest

from harness import build, nodes, push_pop
from harness.checks import check, expect

pytestmark = [pytest.mark.libraries]


def expect_no_trace(names, faults, interval):
    with push_pop.BehindAgent(build.SERVER) as setup:
        for outcome in push_pop.run(setup, names, [(fault, 0) for fault in faults], interval).values():
            expect((outcome.doubled, outcome.lost, outcome.errors), (0, 0, []), outcome.title)
        check(nodes.equal_states(setup.nodes), "equal digests on all nodes")


@pytest.mark.full
def test_kill_and_freeze():
    """None of these has a timeout, which a loaded machine could exceed."""
    expect_no_trace(["redis-py", "redis-py-lock", "ioredis-6"], ["kill", "freeze"], 0.02)


@pytest.mark.long
@pytest.mark.parametrize("fault", ["kill", "restart", "freeze", "partition"])
def test_all_libraries(fault):
    expect_no_trace(push_pop.available(), [fault] * 3, 0.005)
