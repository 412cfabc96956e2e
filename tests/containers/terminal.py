"""Runs the commands of the manual in bash, and compares the output where the manual shows one."""
import re
import subprocess

from harness.checks import check
from harness.examples import Section, run_in_terminal

COMMAND_SECONDS = 600
# These change the shell, so they are repeated before each later command.
LASTING = re.compile(r"export |cd |\w+\(\) ")


class Terminal:
    def __init__(self, directory, *prelude):
        self.prelude = [f"cd {directory}", *prelude]

    def script(self, command):
        return ["bash", "-ec", "\n".join([*self.prelude, command])]

    def run(self, command):
        """Returns the standard output. A failure ends the scenario."""
        done = subprocess.run(self.script(command), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              check=False, timeout=COMMAND_SECONDS)
        assert done.returncode == 0, f"{command}: status {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def run_steps(self, steps):
        for step in steps:
            if LASTING.match(step.command):
                self.prelude.append(step.command)
                continue
            if step.command.startswith("redis-cli"):
                output = run_in_terminal(self.script(step.command))[1]
            else:
                output = self.run(step.command)
            check(not step.output or step.accepts(output), f"{step.command}: {output!r}, not {step.output!r}")

    def follow(self, page, heading):
        self.run_steps(Section(page, heading).steps())
