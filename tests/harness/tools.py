"""Runs a test program that judges itself: the simulator, the command generator or the torture test."""
import re
import shlex
import subprocess

import pytest

from harness import build, checks, process

COUNTS = re.compile(r"^(\d+) passed, \d+ failed$", re.M)
OUTPUT_SHOWN = 12000


def run(path, *arguments):
    """`path` is relative to the build's tests/. Returns the finished process, whose `stdout` has both streams."""
    done = subprocess.run([build.program(path), *map(str, arguments)], stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", cwd=build.DIRECTORY,
                          preexec_fn=process.die_with_parent, check=False)
    checks.count(checks=sum(map(int, COUNTS.findall(done.stdout)[-1:])))
    return done


def require_success(done):
    if done.returncode != 0:
        pytest.fail(f"{shlex.join(done.args)}: exit status {done.returncode}\n{done.stdout[-OUTPUT_SHOWN:]}",
                    pytrace=False)
