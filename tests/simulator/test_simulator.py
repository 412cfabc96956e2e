"""The simulator's seeds in each mode, and its search for the injected bugs."""
import collections
import re
import shlex

import pytest

from harness import build, seeds, tools
from harness.checks import check, expect

PROGRAM = "simulator/simulate"
SEEDS_MAX = 400
DEFAULT_SEEDS = 5
INJECTED_BUGS_CPU_SECONDS = 60
# Three in Raft, and two in the replica. A few seeds find each.
INJECTED_BUGS_IN_CI = ["acknowledge-before-sync", "count-self-early", "vote-for-anyone", "apply-twice", "read-early"]
INJECTED_BUG = re.compile(r"^ {11}([\w-]+) \(", re.M)
FAILURE = re.compile(r"^seed \d+: (.+)\n +again: (.+)$", re.M)

# `seeds` and `sanitized_seeds` are CI's counts. `long_seconds` is the time for fresh seeds, and half of it with ASan.
Mode = collections.namedtuple("Mode", "options regressions seeds sanitized_seeds long_seconds")
MODES = {
    "plain": Mode([], "regressions.txt", 30, 8, 30),
    "shards": Mode(["--shards"], "shards/regressions.txt", 50, 10, 20),
    "standalone": Mode(["--standalone"], "shards/standalone-regressions.txt", 30, 5, 20),
    "witness": Mode(["--witness"], None, 35, 0, 10),
    "search": Mode(["--search"], None, 20, 2, 10),
    "wipes": Mode(["--wipes"], None, 30, 2, 10),
    "agents": Mode(["--agents"], None, 15, 2, 15),
    "memory": Mode(["--memory"], None, 10, 0, 10),
    "memory_agents": Mode(["--memory", "--agents"], None, 6, 0, 5),
    "memory_shards": Mode(["--memory", "--standalone"], None, 6, 0, 10),
}


def simulate(*arguments):
    tools.require_success(tools.run(PROGRAM, *arguments))


@pytest.mark.starts_first
@pytest.mark.parametrize("name", [pytest.param(name, marks=[] if mode.sanitized_seeds else pytest.mark.no_sanitizers)
                                  for name, mode in MODES.items()])
def test_seeds(name):
    mode = MODES[name]
    simulate(*mode.options, "--seeds", mode.sanitized_seeds if build.is_sanitized() else DEFAULT_SEEDS)


@pytest.mark.no_sanitizers
@pytest.mark.starts_first
@pytest.mark.parametrize("name", [pytest.param(name, marks=pytest.mark.full) for name in MODES])
def test_more_seeds(name):
    mode = MODES[name]
    simulate(*mode.options, "--first", DEFAULT_SEEDS + 1, "--seeds", mode.seeds - DEFAULT_SEEDS)


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("name", [name for name, mode in MODES.items() if mode.regressions])
def test_regression_seeds(name):
    mode = MODES[name]
    simulate(*mode.options, "--regressions", build.TESTS / "simulator" / mode.regressions, "--seeds", DEFAULT_SEEDS)


@pytest.mark.long
def test_long_seed():
    """With tiny limits it has two million steps, which take more than one period of CPU time under a sanitizer."""
    simulate("--witness", "--first", 157, "--seeds", 1)


@pytest.mark.long
@pytest.mark.parametrize("name", MODES)
def test_fresh_seeds(name):
    mode = MODES[name]
    simulate(*mode.options, "--first", seeds.fresh(), "--seconds", mode.long_seconds // (1 + build.is_sanitized()))


@pytest.mark.no_sanitizers
@pytest.mark.parametrize("name", [pytest.param(name, marks=pytest.mark.full) for name in INJECTED_BUGS_IN_CI])
def test_finds_injected_bug(name):
    simulate("--find-planted", "--once", "--planted", name)


# Those of the gateway take about 200 seeds together. Any change shifts them, so each may take far more.
@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.starts_first
@pytest.mark.parametrize("options", [["--cheap"], ["--standalone", "--max-seeds", 1000], ["--memory"]],
                         ids=["cheap", "gateway", "memory"])
def test_finds_injected_bugs(options):
    simulate("--find-planted", "--once", *options)


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.starts_first
def test_finds_a_sample_of_injected_bugs():
    """The search for all of them does not fit into the time of --long."""
    names = INJECTED_BUG.findall(tools.run(PROGRAM, "--help").stdout)
    expect(len(names), (build.TESTS / "simulator/planted.c").read_text().count(".seeds_max = "), "the listed bugs")
    for name in seeds.sample(names, INJECTED_BUGS_CPU_SECONDS):
        simulate("--find-planted", "--once", "--planted", name)


def first_failure():
    """Returns the violation and the replay command of a seed that finds an injected bug."""
    for seed in range(1, SEEDS_MAX + 1):
        result = tools.run(PROGRAM, "--planted", "acknowledge-before-sync", "--first", seed, "--seeds", 1)
        if found := FAILURE.search(result.stdout):
            return found[1], shlex.split(found[2])
    raise AssertionError("no seed finds the injected bug")


def test_printed_command_reproduces_the_failure():
    violation, command = first_failure()
    expect(command[0], build.program(PROGRAM), "the program that the command names")
    replay = tools.run(PROGRAM, *command[1:])
    expect(replay.returncode, 1, "the exit status")
    check(f"VIOLATION {violation}\n" in replay.stdout, f"{violation}: {replay.stdout[-500:]}")
