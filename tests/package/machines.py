"""Machines for tests of the package: each has an overlay of a root directory and a network namespace,
and runs the package's unit with start-unit. Nothing outside the test's own namespaces is changed."""
import itertools
import os
import re
import select
import shutil
import socket
import subprocess
import time

from harness import build, isolation, scope
from harness.checks import check
from harness.process import show_on_failure
from harness.waits import timeout_error

HERE = os.path.dirname(os.path.abspath(__file__))
UNIT, AGENT_UNIT = "hamok-server.service", "hamok-agent.service"
CONF = "etc/hamok/hamok.conf"
PATIENCE_SECONDS = 60
# Reserved for tests of networks.
ADDRESS = "198.18.0.{}"
ADDRESS6 = "2001:2::{}"


def run(*command, **options):
    return subprocess.run(command, check=True, **options)


class System:
    """The root directory of a machine: that of another one, which stays as it is, and its changes."""

    def __init__(self, work, name, below):
        changes, scratch = os.path.join(work, name, "changes"), os.path.join(work, name, "scratch")
        self.root = os.path.join(work, name, "root")
        for path in (changes, self.root, scratch):
            os.makedirs(path)
        run("mount", "-t", "overlay", "overlay", "-o",
            f"lowerdir={below},upperdir={changes},workdir={scratch}", self.root)
        # There is no systemd; what package scripts ask of it is written down.
        self.replace_program("usr/bin/systemctl", 'echo "$*" >>/asked')
        self.replace_program("usr/sbin/policy-rc.d", "exit 0")
        self.write("asked", "")

    def path(self, name):
        return os.path.join(self.root, name)

    def replace_program(self, name, script):
        if os.path.lexists(self.path(name)):
            os.unlink(self.path(name))
        self.write(name, f"#!/bin/sh\n{script}\n")
        os.chmod(self.path(name), 0o755)

    def asked(self):
        """What systemctl has been asked since the last time."""
        found = self.read("asked").splitlines()
        self.write("asked", "")
        return found

    def inside(self, *command):
        """The arguments that run the command in this system."""
        mounts = ('mount --bind /dev "$0/dev"; mount -t proc proc "$0/proc"; '
                  'mount -t tmpfs tmpfs "$0/run"; mkdir -p "$0/run/systemd/system"; '
                  'exec chroot "$0" "$@"')
        return ["unshare", "--mount", "sh", "-ec", mounts, self.root, *command]

    def run(self, *command):
        """True if it went well; what it said is shown if not."""
        done = subprocess.run(self.inside(*command),
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False,
                              env={"PATH": os.environ["PATH"], "DEBIAN_FRONTEND": "noninteractive"})
        if done.returncode != 0:
            print(done.stdout)
        return done.returncode == 0

    def install(self, package):
        shutil.copy(package, self.path("package.deb"))
        return self.run("dpkg", "--install", "--force-unsafe-io", "--no-triggers", "/package.deb")

    def read(self, name):
        with open(self.path(name), encoding="utf-8") as file:
            return file.read()

    def write(self, name, text):
        with open(self.path(name), "w", encoding="utf-8") as file:
            file.write(text)

    def owner(self, name):
        """As "hamok:hamok 640"."""
        status = os.stat(self.path(name))
        users = dict(re.findall(r"^(.*?):.*?:(\d+):", self.read("etc/passwd"), re.M))
        names = {int(number): user for user, number in users.items()}
        return f"{names.get(status.st_uid)} {status.st_mode & 0o7777:o}"


class Machine:
    """A system with a network of its own, on which the unit runs."""

    numbers = itertools.count(1)

    def __init__(self, work, installed):
        number = next(self.numbers)
        self.system = System(work, f"machine{number}", installed.root)
        self.address = ADDRESS.format(number)
        self.address6 = ADDRESS6.format(number)
        self.name = f"machine{number}"
        self.process = None
        self.system.write("service.log", "")
        show_on_failure(self.system.path("service.log"))
        scope.on_exit(self.kill)
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", f"port{number}", "type", "veth", "peer", "eth0", "netns", self.name)
        run("ip", "link", "set", f"port{number}", "master", "switch", "up")
        run("ip", "-n", self.name, "address", "add", f"{self.address}/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            run("ip", "-n", self.name, "link", "set", device, "up")

    def enable_ipv6(self):
        """False if the kernel has none."""
        return subprocess.run(["ip", "-n", self.name, "address", "add", f"{self.address6}/64", "dev", "eth0", "nodad"],
                              check=False).returncode == 0

    def log(self):
        return self.system.read("service.log")

    def start(self, unit=UNIT):
        """As the service manager does, but without waiting."""
        path = self.system.path("run/notify")
        if os.path.exists(path):
            os.unlink(path)
        self.news = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.news.bind(path)
        os.chmod(path, 0o666)
        with open(self.system.path("service.log"), "a", encoding="utf-8") as log:
            self.process = subprocess.Popen(
                ["ip", "netns", "exec", self.name, os.path.join(HERE, "start-unit"),
                 self.system.root, unit], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={"PATH": os.environ["PATH"], "NOTIFY_SOCKET": "/run/notify"})

    def await_ready(self):
        """Until it has told systemd that it is."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        self.news.settimeout(0.2)
        while time.monotonic() < deadline and self.process.poll() is None:
            try:
                if b"READY=1" in self.news.recv(4096):
                    return True
            except TimeoutError:
                continue
        if self.process.poll() is None:
            raise timeout_error(f"{self.name} does not become ready", [self])
        return False

    def ask(self, *command):
        """What redis-cli on that machine prints."""
        done = subprocess.run(["ip", "netns", "exec", self.name, "redis-cli", *command], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        return done.stdout.strip()

    def stop(self):
        # Unread status texts could fill the socket's queue, and block the server's last notification.
        while select.select([self.news], [], [], 0)[0]:
            self.news.recv(4096)
        self.process.terminate()
        return self.process.wait(PATIENCE_SECONDS)

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def status(self):
        with open(f"/proc/{self.process.pid}/status", encoding="ascii") as file:
            return dict(line.strip().split(":\t", 1) for line in file if ":\t" in line)


def package_of_build():
    return run(build.ROOT / "scripts/package", "--built", build.DIRECTORY, "--to", scope.directory(),
               stdout=subprocess.PIPE, text=True).stdout.strip()


def library_packages(package):
    """scripts/package puts them beside the server's."""
    folder, name = os.path.split(package)
    return [os.path.join(folder, name.replace("hamok-server", other)) for other in ("libhamok0", "libhamok-dev")]


def prepare():
    """Returns the package, a working directory, and a system with the package installed.

    HAMOK_PACKAGE names the package; by default it is made of the build under test. HAMOK_PACKAGE_ROOT names the root
    directory of a system that has what the package depends on; by default it is this machine's. It is not changed."""
    package = os.environ.get("HAMOK_PACKAGE") or package_of_build()
    work = isolation.enter()
    run("ip", "link", "add", "switch", "type", "bridge")
    run("ip", "link", "set", "switch", "up")
    installed = System(work, "installed", os.environ.get("HAMOK_PACKAGE_ROOT", "/"))
    check(installed.install(package), "the package can be installed")
    return package, work, installed
