"""Reads the examples of a page of the manual, runs them, and compares their output with the page's.

A ```console block holds commands and their output; a ```conf block holds a configuration file.
docs/README.md explains the prompts."""
import dataclasses
import os
import re
import select
import subprocess
import time

from harness.build import ROOT
from harness.checks import check
from harness.waits import PATIENCE_SECONDS

PROMPT = re.compile(r"^(?:\$|root@(\w)#) ", re.MULTILINE)
# The manual's sample values for what differs between runs, and what each stands for.
SAMPLE_VALUES = {r"\b5312:7\b": r"\d+:\d+",
                 r"(?<=since:)1700000000": r"[1-9]\d+",
                 r"\b5312\b|(?<=term )\d+|1700000000\.250|8bbec607ad1f5c51": r"[0-9a-f.]+",
                 r"2023-11-14T22:13:20\.250Z": r"[\d-]+T[\d:.]+Z",
                 r"(?<=the cluster of )b\.example": r"\w\.example",
                 "…": ".*",
                 r"backup-20231114T221320Z-250-1a2b3c4d": r"backup-[\w.-]+"}
SAMPLE = re.compile("|".join(f"({sample})" for sample in SAMPLE_VALUES))
CHOSEN_NODE = re.compile(r"^Using the node \S+\n", re.M)  # of `hamok cli`, which the examples omit
QUESTION = b"[y/N] "
# These report a state that may take a moment to settle, such as a subscription, so they are repeated.
STATUS_COMMANDS = re.compile(r"RAFT STATUS|INFO raft|INFO replication|INFO cluster|REBALANCE STATUS|CKQUORUM|"
                             r"hamok status|journalctl|RAFT SKIP|"
                             r"CLUSTER INFO|GETSLOTMIGRATIONS|NODES \| grep|PUBLISH news|tail -n 1 data/news")


@dataclasses.dataclass
class Step:
    machine: str | None  # None for the prompt "$"
    command: str
    output: str

    def real_values(self, output):
        """What the output has in place of each sample value, or None if it differs in anything else."""
        pattern, samples = "", []
        for line in self.output.splitlines():
            if line == "...":
                pattern += r"(?:.*\n)*"
                continue
            end = 0
            for found in SAMPLE.finditer(line):
                pattern += f"{re.escape(line[end:found.start()])}({list(SAMPLE_VALUES.values())[found.lastindex - 1]})"
                samples.append(found[0])
                end = found.end()
            pattern += re.escape(line[end:]) + r"\n"
        found = re.fullmatch(pattern, "".join(f"{line.rstrip()}\n" for line in output.rstrip().splitlines()))
        return found and dict(zip(samples, found.groups()))

    def accepts(self, output):
        return self.real_values(output) is not None


class Section:
    """The text from a heading to the next heading."""

    def __init__(self, page, heading):
        text = (ROOT / page).read_text(encoding="utf-8")
        found = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#+ |\Z)", text, re.M | re.S)
        if found is None:
            raise LookupError(f"{page} has no heading '{heading}'")
        self.text = found[1]

    def blocks(self, language):
        found = re.findall(rf"^```{language}\n(.*?)^```$", self.text, re.M | re.S)
        if not found:
            raise LookupError(f"no {language} block in: {self.text}")
        return found

    def configuration(self):
        (text,) = self.blocks("conf")
        return text

    def sessions(self):
        """A list of steps for each console block."""
        return [parse_session(block) for block in self.blocks("console")]

    def steps(self):
        return [step for session in self.sessions() for step in session]


def parse_session(block):
    parts = PROMPT.split(block.replace("\\\n", ""))[1:]
    return [Step(machine, *text.split("\n", 1)) for machine, text in zip(parts[::2], parts[1::2])]


def run_in_terminal(arguments, agrees=False, **options):
    """Returns the exit status and the output. redis-cli formats its replies only for a terminal.

    With `agrees`, the program can ask questions there, and the answer is "y"."""
    ours, theirs = os.openpty()
    if agrees:
        arguments = ["setsid", "--ctty", *arguments]
    output = b""
    deadline = time.monotonic() + PATIENCE_SECONDS
    with subprocess.Popen(arguments, stdin=theirs if agrees else subprocess.DEVNULL, stdout=theirs, stderr=theirs,
                          **options) as process:
        while True:
            has_ended = process.poll() is not None
            if select.select([ours], [], [], 0 if has_ended else 0.01)[0]:
                output += os.read(ours, 4096)
                if agrees and output.endswith(QUESTION):
                    os.write(ours, b"y\n")
            elif has_ended:
                break
            if time.monotonic() > deadline:
                process.kill()
    os.close(ours)
    os.close(theirs)
    return process.returncode, CHOSEN_NODE.sub("", output.decode(errors="replace").replace("\r", ""))


def check_step(step, execute):
    """`execute` takes the command, and returns its exit status and output. A failure ends the
    example, because its later steps depend on this one. Returns Step.real_values()."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        status, output = execute(step.command)
        if status == 0 and step.accepts(output):
            check(True, step.command)
            return step.real_values(output)
        may_repeat = STATUS_COMMANDS.search(step.command) or output.startswith("(error) LOADING")
        if not may_repeat or time.monotonic() > deadline:
            raise AssertionError(f"{step.command}\nexited with {status} and printed:\n{output}"
                                 f"The manual has:\n{step.output}")
        time.sleep(0.05)


def check_recovery(inspection, confirmation, execute):
    """The two steps of --recover. The first must fail, and prints the index for the second. `execute` is as above."""
    status, output = execute(inspection.command)
    assert status == 1 and inspection.accepts(output), f"{inspection.command}: status {status}\n{output}"
    index = re.search(r"--confirm (\d+)", output)[1]
    check_step(dataclasses.replace(confirmation, command=confirmation.command.replace("5312", index)), execute)
