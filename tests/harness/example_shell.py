"""A shell in which the manual's examples run as they are written, except for the port numbers."""
import contextlib
import dataclasses
import itertools
import os
import random
import re
import select
import shutil
import signal
import subprocess

from harness import admin, build, nodes
from harness.checks import check
from harness.examples import Step, check_step, run_in_terminal
from harness.waits import PATIENCE_SECONDS

HTTP_PORT_DISTANCE = 1000
STANDALONE_PORT_DISTANCE = 2000
SENTINEL_PORT_DISTANCE = 20000  # in scripts/run
# Depending on the kernel's settings, Redis 8 prints this before it becomes a daemon.
OVERCOMMIT_WARNING = re.compile(r"^\d+:C .* # WARNING Memory overcommit must be enabled!.*\n", re.M)


def with_ports(text, ports):
    return re.sub(r"\b\d{4}\b|\b2700\d\b", lambda number: str(ports[int(number[0])]), text)


class Shell:
    """An empty working directory, with the programs under their installed names."""

    def __init__(self, server, directory):
        self.server, self.directory = server, directory
        programs = directory / "bin"
        programs.mkdir()
        (programs / "hamok-server").symlink_to(server)
        for name in ("hamok-backup", "hamok-rebalance"):
            (programs / name).symlink_to(admin.PROGRAM)
        (programs / "hamok-certificates").symlink_to(build.ROOT / "src/tools/certificates")
        self.environment = {**os.environ, "PATH": f"{programs}:{os.environ['PATH']}"}
        self.environment.pop("REDISCLI_AUTH", None)

    def execute(self, command):
        status, output = run_in_terminal(["bash", "-ec", command], cwd=self.directory, env=self.environment)
        return status, OVERCOMMIT_WARNING.sub("", output)

    def run(self, step, ports):
        """`ports` maps the manual's port numbers to free ones."""
        check_step(dataclasses.replace(step, command=with_ports(step.command, ports)), self.execute)

    @contextlib.contextmanager
    def ending_daemon(self):
        """The body ends the daemon; this waits until it is gone. Yields a pidfd."""
        daemon = os.pidfd_open(int((self.directory / "data/hamok.pid").read_text()))
        yield daemon
        check(select.select([daemon], [], [], PATIENCE_SECONDS)[0], "the daemon exits")
        os.close(daemon)

    def stop_daemon(self):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), self.ending_daemon() as daemon:
            signal.pidfd_send_signal(daemon, signal.SIGTERM)


def free_ports(count):
    """The first of so many consecutive ports. Their peer and Sentinel ports are a pair from nodes.PORTS."""
    while True:
        first = random.randrange(6400, 6990)
        if all(nodes.reserve(port + nodes.PEER_PORT_DISTANCE)
               and all(nodes.is_free(port + more)
                       for more in (0, HTTP_PORT_DISTANCE, STANDALONE_PORT_DISTANCE, nodes.PEER_PORT_DISTANCE,
                                    SENTINEL_PORT_DISTANCE))
               for port in range(first, first + count)):
            return first


def make_built_checkout(shell):
    """Has the real scripts/run, and nothing left to install or build."""
    scripts, built = shell.directory / "scripts", shell.directory / "build/src/server"
    scripts.mkdir()
    for name in ("check-system", "run", "rebalance"):
        shutil.copy(build.ROOT / "scripts" / name, scripts)
    for name in ("install", "build"):
        (scripts / name).symlink_to(shutil.which("true"))
    built.mkdir(parents=True)
    (built / "hamok-server").symlink_to(shell.server)
    (built.parent / "admin").mkdir()
    (built.parent / "admin/hamok").symlink_to(admin.PROGRAM)


@contextlib.contextmanager
def local_cluster(shell, start):
    """Runs the step `scripts/run ...` in the background. Yields the ports for Shell.run()."""
    make_built_checkout(shell)
    first = free_ports(3)
    program, *arguments = start.command.split()
    with subprocess.Popen([program, "--port", str(first), *arguments], cwd=shell.directory,
                          stdout=subprocess.PIPE, text=True) as script:
        try:
            shown = list(itertools.takewhile(lambda line: "Restart" not in line, script.stdout))
            check(f"Status page: http://127.0.0.1:{first + HTTP_PORT_DISTANCE}/\n" in shown,
                  f"the page's address: {shown}")
            check(any("Ctrl-C" in line for line in script.stdout), "scripts/run starts the nodes")
            yield {7001 + i + distance: first + i + distance
                   for i in range(3) for distance in (0, SENTINEL_PORT_DISTANCE)}
        finally:
            script.terminate()
            script.communicate()
    check(script.returncode == 0, "scripts/run stops the nodes")


@contextlib.contextmanager
def background_clusters(shell, port_count):
    """For steps with `scripts/run start`. Yields a function that runs a step, and one that replaces ports in a text."""
    make_built_checkout(shell)
    first = free_ports(port_count)

    def with_free_ports(text):
        text = re.sub("run start (?=--shards|--witness)", "run start --port 7001 ", text)
        return re.sub(r"\b[79]0[01]\d\b", lambda number: str(int(number[0]) - 7001 + first), text)

    def execute(command):
        status, output = shell.execute(command)
        # Any node of the second shard may be its leader. The manual shows the middle one.
        return status, re.sub(rf":({first + 3}|{first + 5})\b", f":{first + 4}", output)

    def run(step):
        output = re.sub(r":700[46]\b", ":7005", step.output)
        check_step(Step(None, with_free_ports(step.command), with_free_ports(output)), execute)

    try:
        yield run, with_free_ports
    finally:
        for shape in shell.directory.glob("*/cluster"):
            shell.execute(f"scripts/run stop --dir {shape.parent}")
