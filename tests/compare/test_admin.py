"""Random administration commands get the same replies from Redis and from Hamok, and leave clients the same
permissions. scripts/compare --admin runs more."""
import itertools
import time

import pytest

from compare import compare
from compare.admin_compare import AdminComparison, is_never_accepted
from compare.admin_sequences import KEEPER, VISITOR, ask, fixed
from compare.admin_sides import HamokSide
from harness import build, corpus, programs, seeds
from harness.checks import check, expect

pytestmark = [pytest.mark.redis_7_0, pytest.mark.no_sanitizers]

SEED = 1
LONG_SECONDS = 45


def run(seed, numbers, node_count, reference="redis-server"):
    """Only the command in the message shrinks a sequence, because that can outlast a case's time limit."""
    comparison = AdminComparison(build.SERVER, seed, reference, node_count)
    options = f"--reference {reference} --seed {seed}" + " --follower" * (node_count > 1)
    for number in numbers:
        difference = comparison.run(number, shrinks=False)
        check(difference is None, f"scripts/compare --admin {options} --only {number}:\n{difference}")


@pytest.mark.smoke
@pytest.mark.parametrize("first", [0, 5, 10])
def test_one_node(first):
    run(SEED, range(first, first + 5), 1)


@pytest.mark.parametrize("first", [20, 22])
def test_three_nodes(first):
    run(SEED, range(first, first + 2), 3)


@pytest.mark.long
@pytest.mark.parametrize("node_count", [1, 3])
@pytest.mark.parametrize("name", ["debian", pytest.param("redis_8", marks=pytest.mark.redis_8)])
def test_fresh_seed(name, node_count):
    deadline = time.monotonic() + LONG_SECONDS
    numbers = itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count())
    run(seeds.fresh(), numbers, node_count, programs.reference_server(name))


# --- injected bugs: none changes the reply of the command that it affects ---

class KeepsPasswords(HamokSide):
    def words_of(self, asked):
        return [word for word in super().words_of(asked) if word != b"resetpass"]


class LosesFunctionsInRestart(HamokSide):
    def kill_and_start(self, kills_all):
        super().kill_and_start(kills_all)
        self.control(self.nodes[0], "FUNCTION FLUSH")


class DisconnectsInFailover(HamokSide):
    def on_failover(self, _, distance):
        self.control(self.nodes[0], "CLIENT KILL USER alice")


def with_bug(side):
    comparison = AdminComparison(build.SERVER, SEED)
    comparison.hamok_side = side
    return comparison


@pytest.mark.full
@pytest.mark.parametrize("side", [DisconnectsInFailover, KeepsPasswords, LosesFunctionsInRestart])
def test_injected_bug_is_found(side):
    comparison = with_bug(side)
    check(any(comparison.run(number, shrinks=False) for number in range(40)), "a sequence shows it")


def test_shrinking():
    steps = [fixed(KEEPER, "SET a 1"), [ask(KEEPER, "ACL SETUSER alice on >one resetpass ~*", is_random=True)],
             fixed(VISITOR, "AUTH alice one"), fixed(KEEPER, "DBSIZE")]
    comparison = with_bug(KeepsPasswords)
    steps, _ = comparison.shrink(steps, False, comparison.difference(steps, False))
    expect([corpus.join_words(asked.words) for asked in compare.flatten(steps)],
           ["ACL SETUSER alice on >one resetpass", "AUTH alice one"], "what remains")


def test_access_and_loss_are_never_accepted():
    for wanted, got, is_refused in ((b"-NOPERM no\r\n", b"+OK\r\n", True), (b"-NOAUTH no\r\n", b"$-1\r\n", True),
                                    (b"$1\r\na\r\n", b"_\r\n", True), (b"+OK\r\n", b"-NOPERM no\r\n", False)):
        expect(is_never_accepted(wanted, got), is_refused, f"{wanted} and {got}")
