"""The two terminals of hamok recover and hamok go-back, as the manual shows them."""
import dataclasses
import os
import re
from concurrent.futures import ThreadPoolExecutor

from harness.checks import check
from harness.examples import Section, check_step
from harness.waits import await_fact


def in_first_terminal(site, step):
    """Runs the step, and keeps its output so far in the file /session/screen of machine a. The terminal gets it only
    at the end, because a line that arrived after the question would hide it."""
    command = f"trap 'cat screen' EXIT; {step.command} >screen"
    check_step(step, lambda _: site.execute(site.machines["a"], command, agrees=True))


def await_printed(site, terminal, pattern):
    """The printed command, or None if the first terminal's command has ended without it."""
    def find():
        return re.search(pattern, site.machines["a"].system.read("session/screen"), re.M)

    await_fact(lambda: terminal.done() or find(), "the command for the other terminal")
    return find() and find()[1]


def with_systemctl(site, name, step):
    """Runs a step that calls systemctl twice on that machine."""
    system = site.machines[name].system
    system.write("asked", "")
    system.replace_program("usr/bin/systemctl", 'echo "$*" >/asked; while [ -s /asked ]; do sleep 0.02; done')
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(site.run, [step])
        for _ in range(2):
            await_fact(lambda: running.done() or os.path.getsize(system.path("asked")), "a call of systemctl")
            if not running.done():
                site.systemctl(site.machines[name], system.read("asked").split())
                system.write("asked", "")
        running.result()


def recover(site, name="a"):
    """`name` is the machine that it must choose."""
    first, second = (dataclasses.replace(step, output=step.output.replace("a.example", f"{name}.example"))
                     for step in Section("docs/operate/disaster-recovery.md", "Recover from one survivor").steps())
    site.machines["a"].system.write("session/screen", "")
    with ThreadPoolExecutor(1) as pool:
        terminal = pool.submit(in_first_terminal, site, first)
        if printed := await_printed(site, terminal, r"^  (ssh .*)\n"):
            shown = dataclasses.replace(second, output=second.command.replace("a.example", f"{name}.example"))
            check(shown.accepts(printed), f"the manual shows {printed}")
            with_systemctl(site, name, dataclasses.replace(second, command=printed))
        terminal.result()


def go_back(site, meanwhile=lambda: None):
    """`meanwhile` runs once the command has begun to copy the data."""
    first, second = Section("docs/start/go-back-to-redis.md", "Switch roles").steps()
    site.machines["a"].system.write("session/screen", "")
    with ThreadPoolExecutor(1) as pool:
        terminal = pool.submit(in_first_terminal, site, first)
        if printed := await_printed(site, terminal, r"^  (tar .*)\n"):
            check(printed == second.command, f"the manual shows {printed}")
            site.run([second])
        if await_printed(site, terminal, "^(Copying the data)"):
            meanwhile()
        terminal.result()
