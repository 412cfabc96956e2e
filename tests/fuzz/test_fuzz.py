"""Every fuzz target: under libFuzzer in the build of scripts/fuzz, and only with its seeds in the other builds.

A libFuzzer run fails on a crash, or if the seeds alone reach fewer than 80 % of the parser's lines: what the mutations
add depends on the speed of the machine. A crashing input is left in the build's fuzz-crashes/<target>/; it belongs
among the seeds once its bug is fixed.

environment: FUZZ_SECONDS (default 1), of CPU time for each target
             FUZZ_SEED, a number: the same one tries the same inputs
             FUZZ_INPUT_SECONDS (default 20): one input that takes longer is a crash"""
import glob
import itertools
import json
import os
import random
import re
import resource
import shutil
import subprocess

import pytest

from fuzz.parsers import SOURCES
from harness import build, references, tools
from harness import corpus as recorded
from harness.checks import check

LINES_PERCENT_MIN = 80
SEEDS_PER_SECOND_MAX = 20
COMMANDS_PER_SEED = 30
REQUEST_BYTES_MAX = 1000
HERE = build.TESTS / "fuzz"
TARGETS = sorted(path.stem.removeprefix("fuzz_") for path in HERE.glob("fuzz_*.c"))


def write_seeds(directory):
    """What Redis was asked (tests/corpus), in the form that fuzz_commands takes."""
    number = 0
    here = references.DIRECTORY
    for path in sorted(glob.glob(os.path.join(here, "*.corpus")) + glob.glob(os.path.join(here, "modules", "search-*"))):
        for section in recorded.read(path):
            lines = [line for line in section.lines if not line.command.startswith("@")]
            requests = [line.request() for line in lines]
            requests = [request for request in requests if len(request) <= REQUEST_BYTES_MAX]
            # Each seed of a section gets its search indexes and their first documents.
            setup = [] if "modules" not in os.path.relpath(path, here) else list(
                itertools.takewhile(lambda request: b"FT.SEARCH" not in request and b"FT.AGGREGATE" not in request,
                                    requests[:COMMANDS_PER_SEED]))
            requests = requests[len(setup):]
            for at in range(0, max(len(requests), bool(setup)), COMMANDS_PER_SEED):
                with open(os.path.join(directory, f"corpus-{number}"), "wb") as file:
                    file.write(b"\xff" + b"".join(setup + requests[at:at + COMMANDS_PER_SEED]))
                number += 1


def covered_lines(program, profiles, root, sources):
    """(covered, all) lines of the sources, as llvm-cov counts them."""
    merged = profiles[0] + ".merged"
    subprocess.run(["llvm-profdata", "merge", "-sparse", "-o", merged, *profiles], check=True)
    exported = subprocess.run(
        ["llvm-cov", "export", "-summary-only", "-instr-profile", merged, program],
        check=True, capture_output=True, text=True).stdout
    # llvm-cov names files by way of the build directory, so its own filter would not find them.
    wanted = {os.path.realpath(os.path.join(root, source)) for source in sources}
    lines = [file["summary"]["lines"] for file in json.loads(exported)["data"][0]["files"]
             if os.path.realpath(file["filename"]) in wanted]
    return sum(line["covered"] for line in lines), sum(line["count"] for line in lines)


def processor_seconds():
    """Of all children that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def fuzz(command, seconds, profile):
    """(what failed or None, executions, profiles). libFuzzer goes by the clock: on a busy machine it is
    run again, from other seeds, until it has had its time. What it has found stays in the corpus."""
    executions, profiles, end = 0, [], processor_seconds() + seconds
    while not profiles or end - processor_seconds() >= 1:
        left = max(int(end - processor_seconds()), 1)
        again = [f"-max_total_time={left}"]
        if "FUZZ_SEED" in os.environ:
            again.append(f"-seed={int(os.environ['FUZZ_SEED']) + len(profiles)}")
        profiles.append(f"{profile}.{len(profiles)}")
        result = subprocess.run(command + again, env=dict(os.environ, LLVM_PROFILE_FILE=profiles[-1]),
                                stderr=subprocess.PIPE, text=True, errors="replace")
        if result.returncode != 0:
            return result.stderr, executions, profiles
        done = re.search(r"number_of_executed_units: *(\d+)", result.stderr)
        executions += int(done.group(1)) if done else 0
    return None, executions, profiles


def keep_some(corpus, count):
    """libFuzzer runs all seeds before it mutates any, which can take much longer than a short run's own time."""
    paths = sorted(corpus.iterdir())
    random.Random(os.environ.get("FUZZ_SEED")).shuffle(paths)
    for path in paths[count:]:
        path.unlink()


def run_fuzzer(name, directory):
    program, seconds = build.program(f"fuzz/fuzz_{name}"), int(os.environ.get("FUZZ_SECONDS", "1"))
    crashes, corpus = build.DIRECTORY / "fuzz-crashes" / name, directory / "corpus"
    crashes.mkdir(parents=True, exist_ok=True)
    corpus.mkdir()
    if name == "commands":
        write_seeds(corpus)
    shutil.copytree(HERE / "seeds" / name, corpus, dirs_exist_ok=True)
    command = [program, "-print_final_stats=1", "-rss_limit_mb=4096", f"-artifact_prefix={crashes}/",
               "-timeout=" + os.environ.get("FUZZ_INPUT_SECONDS", "20"), str(corpus)]
    if (HERE / f"{name}.dict").exists():
        command.append(f"-dict={HERE / name}.dict")

    failure, _, profiles = fuzz(command + ["-runs=0"], 0, str(directory / "seeds"))
    check(failure is None, f"{(failure or '')[-8000:]}\na seed crashes")
    covered, total = covered_lines(program, profiles, build.ROOT, SOURCES[name])
    check(100 * covered >= LINES_PERCENT_MIN * max(total, 1),
          f"the seeds reach {covered} of {total} lines, fewer than {LINES_PERCENT_MIN} %")

    keep_some(corpus, SEEDS_PER_SECOND_MAX * seconds)
    failure, executions, _ = fuzz(command, seconds, str(directory / "profile"))
    check(failure is None, f"{(failure or '')[-8000:]}\nit crashed; the input is in {crashes}")
    check(executions > 0, "it has tried no input")
    print(f"fuzz_{name}: {executions} executions in {seconds} s; the seeds reach {100 * covered / total:.1f} % of "
          f"{total} lines")


@pytest.mark.parametrize("name", TARGETS)
def test_target(name, directory):
    if build.option("fuzzing"):
        run_fuzzer(name, directory)
    else:
        tools.require_success(tools.run(f"fuzz/replay_{name}", HERE / "seeds" / name))
