"""Checks that the command printed for a failed seed reproduces the failure in the same build."""
import os
import re
import shlex
import subprocess
import sys

SEEDS_MAX = 400
FAILURE = re.compile(r"^seed \d+: (.+)\n +again: (.+)$", re.M)


def run(command):
    return subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)


def first_failure(program):
    """Returns the violation and the replay command of a seed that finds an injected bug."""
    for seed in range(1, SEEDS_MAX + 1):
        result = run([program, "--planted", "acknowledge-before-sync", "--first", str(seed), "--seeds", "1"])
        if found := FAILURE.search(result.stdout):
            return found[1], shlex.split(found[2])
    raise AssertionError("no seed finds the injected bug")


def main():
    program = os.path.abspath(sys.argv[1])
    violation, command = first_failure(program)
    assert command[0] == program, f"the command names another program: {command}"
    replay = run(command)
    assert replay.returncode == 1, replay.returncode
    assert f"VIOLATION {violation}\n" in replay.stdout, (violation, replay.stdout[-500:])
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
