"""An operator who sets machines up with hamok-init, by running the commands that it prints."""
import os
import re
import shutil
import subprocess

from harness import build, packages, scope
from harness.checks import expect
from harness.examples import Step
from harness.waits import await_fact
from package.machines import PATIENCE_SECONDS
from package.sites import ENVIRONMENT, Site


class Operator:
    """Works on machine a."""

    def __init__(self, prepared, names):
        self.site = Site(prepared, names)
        self.machines = self.site.machines
        self.workstation = self.machines["a"]
        self.admin = None  # redis-cli for the administrator, without a host
        self.exports = []  # the printed settings for clients
        shutil.copy(os.path.join(packages.CLIENTS, "by_url.py"), self.workstation.system.path("session"))

    def shell(self, *lines):
        return self.site.execute(self.workstation, "\n".join(lines))[1].strip()

    def init(self, arguments):
        """Returns the printed commands."""
        status, output = self.site.execute(self.workstation, f"hamok-init {arguments}")
        assert status == 0, output
        return [line.strip() for line in output.splitlines() if line.startswith("  ") and line[2] != " "]

    def deploy(self, commands):
        """Returns the commands that neither copy nor start."""
        self.site.run([Step(None, each, "") for each in commands if each.startswith(("scp ", "ssh "))])
        return [each for each in commands if not each.startswith(("scp ", "ssh "))]

    def await_ready(self):
        while self.site.starting:
            assert self.site.starting.pop().await_ready(), "a node does not become ready"

    def create(self, arguments, voters, directory="hamok-setup"):
        commands = self.init(arguments)
        status, *self.exports = self.deploy(commands)
        tls = "" if "--no-tls" in arguments else f" --tls --cacert {directory}/ca.crt"
        self.admin = f"REDISCLI_AUTH=$(cat /session/{directory}/admin-password) redis-cli{tls} --user admin --raw"
        self.await_ready()
        first = commands[1].split()[1].removeprefix("root@")
        await_fact(lambda: f" of {voters}: up" in self.ask(first, "RAFT STATUS"), "all nodes vote")
        await_fact(lambda: self.site.execute(self.workstation, status)[0] == 0, "the printed check succeeds")

    def ask(self, host, command):
        return self.shell(f"{self.admin} -h {host} {command}")

    def client_settings(self, command):
        """Python gets only its own URL, and the others get the plain one with the variable for Node.js."""
        unwanted = "NODE_EXTRA_CA_CERTS" if command.startswith("python") else "ssl_ca_certs"
        return [each for each in self.exports if unwanted not in each]

    def run_client(self, command):
        return self.shell(*self.client_settings(command), command)

    def start_client(self, command):
        """It ends by itself if it hangs."""
        script = "\n".join([*self.client_settings(command), f"exec timeout {PATIENCE_SECONDS} {command}"])
        process = subprocess.Popen(self.site.arguments(self.workstation, script), stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, text=True, env=ENVIRONMENT)
        scope.on_exit(process.terminate)
        return process

    def expect_python(self, library):
        expect(self.run_client(f"python3 by_url.py {library}"), "done", library)

    def expect_no_differences(self):
        for machine in self.machines.values():
            expect(re.findall(r"(?:Without effect|Bootstrap):.*", machine.log()), [], f"the warnings of {machine.name}")


def mount_npm(operator):
    packages.install(build.NPM)
    place = operator.workstation.system.path("npm")
    os.mkdir(place)
    subprocess.run(["mount", "--bind", "-o", "ro", build.NPM, place], check=True)
