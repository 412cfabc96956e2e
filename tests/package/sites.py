"""Several machines with the package, on which a test runs shell commands as the manual shows them.

There is no systemd and no ssh server here, so systemctl, journalctl, ssh and scp are carried out by the test."""
import dataclasses
import glob
import os
import shlex
import subprocess

from harness import scope
from harness.examples import SAMPLE, Section, Step, check_step, run_in_terminal
from harness.waits import wait_until
from package.machines import AGENT_UNIT, CONF, Machine

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}


class Site:
    """The machines a.example, b.example and so on, with the package installed."""

    def __init__(self, prepared, names):
        _, work, installed = prepared
        self.machines = {name: Machine(work, installed) for name in names}
        self.write_hosts()
        for machine in self.machines.values():
            machine.system.replace_program("usr/bin/journalctl", "cat /service.log")
            os.makedirs(machine.system.path("backup"), exist_ok=True)
            os.makedirs(machine.system.path("session"))
        self.exports = []  # the "export" commands so far; they apply to all shells
        self.samples = {}  # what the latest outputs had in place of the manual's sample values
        self.starting = set()  # machines started with --no-block
        self.redis = {}  # the processes of Redis, by machine and unit
        scope.on_exit(self.kill_redis)

    def write_hosts(self):
        hosts = "".join(f"{machine.address} {name}.example\n" for name, machine in self.machines.items())
        for machine in self.machines.values():
            machine.system.write("etc/hosts", "127.0.0.1 localhost\n" + hosts)

    def swap_names(self, one, other):
        """Changes DNS, so that each name points to the other's machine."""
        self.machines[one], self.machines[other] = self.machines[other], self.machines[one]
        self.write_hosts()

    def kill_redis(self):
        for process in self.redis.values():
            process.kill()
            process.wait()

    def kill(self, name):
        self.starting.discard(self.machines[name])
        self.machines[name].kill()

    def start_redis(self, name, unit, *arguments, **options):
        machine = self.machines[name]
        self.redis[machine, unit] = subprocess.Popen(["ip", "netns", "exec", machine.name, "redis-server", *arguments],
                                                     stdout=subprocess.DEVNULL, **options)

    def configure(self, names, section):
        for name in names:
            self.machines[name].system.write(CONF, section.configuration())

    def systemctl(self, machine, words):
        if words == ["disable", "--now", "hamok-server"]:
            words = ["stop", "hamok-server"]
        if words[:2] == ["disable", "--now"]:
            process = self.redis.pop((machine, words[2]))
            process.terminate()
            process.wait()
            return
        if words == ["enable", "--now", "hamok-agent"]:
            machine.start(AGENT_UNIT)
            wait_until(lambda: "Ready to accept" in machine.log(), "the agent listens", [machine])
            return
        *action, unit = (word for word in words if word != "--no-block")
        assert unit == "hamok-server" and action in (["start"], ["stop"], ["restart"], ["enable", "--now"])
        if action in (["stop"], ["restart"]) and machine.process.poll() is None:
            assert machine.stop() == 0, f"{machine.name} does not stop cleanly"
        if action == ["stop"]:
            self.starting.discard(machine)
            return
        machine.start()
        self.starting.add(machine)
        while self.starting and "--no-block" not in words:
            assert self.starting.pop().await_ready(), "a node does not become ready"

    def machine_at(self, login):
        """For "root@HOST", with a name or an address."""
        host = login.removeprefix("root@").strip("[]")
        (found,) = (machine for name, machine in self.machines.items()
                    if host in (f"{name}.example", machine.address, machine.address6))
        return found

    def scp(self, machine, pattern, target):
        """Like scp, cp keeps the owner and mode of a file that exists."""
        login, _, directory = target.rpartition(":/")
        files = glob.glob(machine.system.root + os.path.join("/session", pattern))
        subprocess.run(["cp", *files, self.machine_at(login).system.path(directory)], check=True, umask=0o022)

    def fetch(self, machine, source, target):
        login, _, directory = source.rpartition(":/")
        subprocess.run(["cp", "-r", self.machine_at(login).system.path(directory),
                        machine.system.path(f"session/{target}")], check=True, umask=0o022)

    def arguments(self, machine, command):
        """Of a shell that runs the command on that machine. It needs ENVIRONMENT."""
        script = "\n".join(["cd /session", *self.exports, command])
        return ["ip", "netns", "exec", machine.name, *machine.system.inside("bash", "-ec", script)]

    def with_ssh(self, machine, command):
        """Like arguments(). A part of the pipeline that begins with ssh runs on that machine."""
        if not any(part.startswith("ssh ") for part in command.split(" | ")):
            return self.arguments(machine, command)
        parts = []
        for part in command.split(" | "):
            program, login, *words = *shlex.split(part), ""
            parts.append(self.arguments(self.machine_at(login), f"cd /; {' '.join(words)}") if program == "ssh"
                         else self.arguments(machine, part))
        return ["bash", "-o", "pipefail", "-c", " | ".join(map(shlex.join, parts))]

    def execute(self, machine, command, agrees=False):
        return run_in_terminal(self.with_ssh(machine, command), agrees, env=ENVIRONMENT)

    def run(self, steps):
        """The workstation with the prompt "$" is machine a."""
        for step in steps:
            machine = self.machines[step.machine or "a"]
            program, *words = step.command.split()
            if program == "systemctl":
                self.systemctl(machine, words)
            elif program == "ssh" and words[1] == "systemctl":
                self.systemctl(self.machine_at(words[0]), words[2:])
            elif program == "scp" and words[0] == "-r":
                self.fetch(machine, *words[1:])
            elif program == "scp":
                self.scp(machine, *shlex.split(step.command)[1:])
            elif program == "export":
                self.exports.append(step.command)
            else:
                self.check(machine, step)

    def check(self, machine, step):
        command = SAMPLE.sub(lambda sample: self.samples.get(sample[0], sample[0]), step.command)
        self.samples |= check_step(dataclasses.replace(step, command=command),
                                   lambda command: self.execute(machine, command, "[y/N] y" in step.output))

    def follow(self, page, heading):
        self.run(Section(page, heading).steps())

    def expect(self, name, command, output):
        """A step of the test's own, between those of the manual."""
        self.run([Step(name, command, output)])
