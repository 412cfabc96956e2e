"""The program `hamok`, against harness clusters and against set-ups of hamok-init."""
import contextlib
import fcntl
import functools
import itertools
import json
import os
import pty
import signal
import subprocess
import termios

from harness import build, isolation, scope
from harness.process import Process
from harness.waits import wait_until

PROGRAM = str(build.DIRECTORY / "src/admin/hamok")
HAMOK_BACKUP, HAMOK_REBALANCE = PROGRAM + "-backup", PROGRAM + "-rebalance"
# The machines of a SetUp. Each address is a host too, and all.example stands for the first three.
HOSTS = {"a.example": "10.9.0.1", "b.example": "10.9.0.2", "c.example": "10.9.0.3", "d.example": "10.9.0.4",
         "e.example": "fd09::5"}


class Admin:
    """`Admin.of(cluster).run("status")`. It always has a target, so it never looks for a local node."""

    def __init__(self, *target, **environment):
        assert target
        self.target = target
        self.environment = {name: value for name, value in os.environ.items()
                            if not name.endswith("CLI_AUTH") and not name.startswith("HAMOK_")}
        self.environment.update(HAMOK_SERVER=build.SERVER, **environment)
        self.directory = scope.directory()

    @classmethod
    def of(cls, nodes, **environment):
        return cls("--url", "redis://" + ",".join(f"127.0.0.1:{node.address[1]}" for node in nodes), **environment)

    def run(self, *words, stdin=b"", **environment):
        """Runs without a terminal. The result's stdout and stderr are text."""
        done = subprocess.run([PROGRAM, *map(str, self.target + words)], input=stdin, capture_output=True, check=False,
                              cwd=self.directory, env={**self.environment, **environment}, start_new_session=True)
        done.stdout, done.stderr = done.stdout.decode(), done.stderr.decode()
        return done

    def converse(self, words, *replies):
        """Runs on a terminal, and types each (prompt, reply). A reply may be a function that returns it. Returns the
        exit status and the screen's text."""
        ours, theirs = pty.openpty()
        with subprocess.Popen([PROGRAM, *self.target, *words], stdin=theirs, stdout=theirs, stderr=theirs,
                              cwd=self.directory, env=self.environment, start_new_session=True,
                              preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0)) as child:
            os.close(theirs)
            screen, replies = "", list(replies)
            with contextlib.suppress(OSError):  # The terminal fails when the program has ended.
                while piece := os.read(ours, 4096):
                    screen += piece.decode()
                    if replies and replies[0][0] in screen:
                        reply = replies.pop(0)[1]
                        os.write(ours, (reply() if callable(reply) else reply).encode() + b"\n")
        os.close(ours)
        return child.returncode, screen

    def status(self):
        return json.loads(self.run("status", "--json").stdout)

    def await_health(self, health):
        return wait_until(lambda: (status := self.status())["health"] == health and status, f"it is {health}")

    @staticmethod
    def stopping(request):
        """The variables for a request's number, from 1 on. ("DATA", 2) is the second request with that word."""
        if isinstance(request, tuple):
            return {**Admin.stopping(request[1]), "HAMOK_COUNTED_WORD": request[0]}
        return {"LD_PRELOAD": build.preload("killed_request"), "HAMOK_KILLED_REQUEST": str(request)}

    def run_killed(self, request, *words, stdin=b""):
        """Kills it before that request. Returns whether it got so far. Needs `no_sanitizers`."""
        done = self.run(*words, stdin=stdin, **self.stopping(request))
        assert done.returncode in (0, -signal.SIGKILL), done
        return done.returncode != 0

    def run_paused(self, request, action, *words):
        """Stops it before that request, calls `action` with its Popen, and lets it go on. Needs `no_sanitizers`."""
        environment = {**self.environment, **self.stopping(request), "HAMOK_ONLY_STOPPED": "1"}
        with subprocess.Popen([PROGRAM, *map(str, self.target + words)], stdin=subprocess.DEVNULL, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, cwd=self.directory, env=environment,
                              start_new_session=True) as program:
            try:
                state = os.waitid(os.P_PID, program.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
                assert state.si_code == os.CLD_STOPPED, program.communicate()
                action(program)
            finally:
                program.send_signal(signal.SIGCONT)
            output = program.communicate()
        return subprocess.CompletedProcess(words, program.returncode, *output)

    def interruptions(self, *words):
        """Kills it before its first request, then its second, and so on. Yields the number after each killed run."""
        return itertools.takewhile(lambda request: self.run_killed(request, *words), itertools.count(1))


@functools.cache
def enter_network():
    hosts = isolation.enter() / "hosts"
    hosts.write_text("127.0.0.1 localhost\n" + "".join(f"{address} {host}\n" for host, address in HOSTS.items())
                     + "".join(f"10.9.0.{number} all.example\n" for number in (1, 2, 3)))
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
    for address in HOSTS.values():
        subprocess.run(["ip", "address", "add", address, "dev", "lo", *["nodad"] * (":" in address)], check=True)


class SetUp(Admin):
    """`SetUp("a.example", "b.example", "--witness", "c.example")` runs hamok-init, and waits until the nodes are
    healthy. `path` is the set-up directory, and `nodes` has a Process for each host. Needs the marker `isolated`."""

    def __init__(self, *arguments):
        enter_network()
        self.path = os.path.join(scope.directory(), "hamok-setup")
        super().__init__("--setup", self.path)
        subprocess.run([PROGRAM + "-init", "--dir", self.path, *arguments], check=True, stdout=subprocess.DEVNULL)
        self.nodes = {}
        for host in sorted(os.listdir(self.path)):
            if os.path.isdir(os.path.join(self.path, host)):
                self.start(host)
        self.await_health("healthy")

    def install(self, host):
        """Copies the folder to a new machine, with its own paths and address. `command[1]` is its hamok.conf."""
        machine, address = os.path.join(scope.directory(), "etc"), HOSTS.get(host, host)
        subprocess.run(["cp", "-r", os.path.join(self.path, host), machine], check=True)
        os.mkdir(machine + "/data")
        with open(machine + "/hamok.conf", "r+", encoding="utf-8") as file:
            text = file.read().replace("/etc/hamok", machine).replace("/var/lib/hamok", machine + "/data")
            lines = (line for line in text.splitlines(True) if not line.startswith(("bind ", "http-")))
            file.seek(0)
            file.truncate()
            announced = f"[{host}]" if ":" in host else host
            file.write("".join(lines) + f"bind {address}\nannounce {announced}:6379\n")
        return Process([build.SERVER, machine + "/hamok.conf"], machine + ".log")

    def start(self, host):
        self.nodes[host] = self.install(host)
        self.nodes[host].start()
