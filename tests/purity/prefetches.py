"""Checks that the compiler has kept the prefetches in the server.

Without them every reply stays the same and pipelined commands cost up to 70% more, so no other
test would fail. Each function below must be in the program and reach, through direct calls, an
instruction for each stage of a table prefetch.
"""
import functools
import re
import subprocess

FUNCTIONS = ["ahead_advance", "prefetch_pipeline", "prefetch_queued_reads", "prefetch_sessions",
             "prefetch_key_group", "prefetch_element_group"]
STAGES = 3
PREFETCH = re.compile(r"\t(?:prefetch\w*|prfu?m)\s")
BRANCH = re.compile(r"\t(?:call|j\w+|bl?)\s+([0-9a-f]+) <[^>+@]+>")


def output_of(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def read_functions(program):
    """{address: (name, size)}; a name loses the suffix of a compiler's clone."""
    rows = (line.split() for line in output_of("nm", "--print-size", program).splitlines())
    return {int(row[0], 16): (row[3].split(".")[0], int(row[1], 16))
            for row in rows if len(row) == 4 and row[2] in "tT"}


@functools.cache
def disassemble(program, address, size):
    return output_of("objdump", "--disassemble", "--no-show-raw-insn", f"--start-address={address}",
                     f"--stop-address={address + size}", program)


def count_prefetches(program, functions, name):
    """In an unoptimized build, each call of prefetch_line() counts as one."""
    waiting = [address for address, function in functions.items() if function[0] == name]
    seen, count = set(waiting), 0
    while waiting and count < STAGES:
        address = waiting.pop()
        code = disassemble(program, address, functions[address][1])
        count += len(PREFETCH.findall(code))
        for target in (int(text, 16) for text in BRANCH.findall(code)):
            if target not in functions:
                continue
            if functions[target][0] == "prefetch_line":
                count += 1
            elif target not in seen and not functions[target][0].startswith("check_"):
                seen.add(target)
                waiting.append(target)
    return count


def knows_architecture(program):
    return bool(re.search("x86-64|aarch64", output_of("objdump", "--file-headers", program)))


def complaints(program):
    functions = read_functions(program)
    return [f"{name} is missing or has lost prefetches: see base/prefetch.h"
            for name in FUNCTIONS if count_prefetches(program, functions, name) < STAGES]
