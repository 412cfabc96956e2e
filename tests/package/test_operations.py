"""Each command of `hamok`, on machines with the package and the files of hamok-init, while BullMQ works. The test takes
its next steps from what the commands print. No acknowledged job may be lost.

Machine a is the workstation and runs the application, r and s run Redis, and the others run Hamok."""
import contextlib
import json
import os
import re
import shlex
import subprocess

import pytest

from harness import scope
from harness.checks import check, expect
from harness.examples import Step
from harness.process import show_on_failure
from harness.waits import await_fact, poll, wait_until
from package.machines import CONF, run
from package.setups import Operator, mount_npm
from package.sites import ENVIRONMENT

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.isolated("installed"), pytest.mark.starts_first]

REDIS_PASSWORD = "sesame"
JOB = r"\b[a-z]+-\d+$"


class Application:
    """Its releases differ in their settings."""

    def __init__(self, operator):
        self.operator, self.system = operator, operator.workstation.system
        self.process = None
        mount_npm(operator)
        self.system.write("jobs.log", "")
        show_on_failure(self.system.path("jobs.log"))

    def deploy(self, release, exports):
        """The previous release runs until the new one has added a job."""
        script = "\n".join([*exports, f"exec node /npm/operations.mjs {release} >>/jobs.log 2>&1"])
        previous = self.process
        self.process = subprocess.Popen(self.operator.site.arguments(self.operator.workstation, script),
                                        stdin=subprocess.DEVNULL, env=ENVIRONMENT)
        scope.on_exit(self.process.kill)
        await_fact(lambda: f"added {release}-" in self.system.read("jobs.log"), f"the release {release} adds a job")
        if previous is not None:
            previous.kill()
            previous.wait()

    def jobs(self, outcome="added"):
        return set(re.findall(rf"^{outcome} (\S+).*\n", self.system.read("jobs.log"), re.M))

    def await_progress(self):
        """Returns the acknowledged jobs."""
        count = len(self.jobs())
        await_fact(lambda: len(self.jobs()) > count + 1, "the application adds jobs")
        return self.jobs()


class Administrator(Operator):
    def __init__(self, prepared):
        super().__init__(prepared, "abcders")
        self.application = Application(self)
        self.discarded = set()  # acknowledged jobs that a restore has moved to its safety backup

    def pipeline(self, command):
        """Carries out an ssh at its start."""
        parts = [(self.workstation, command)]
        if remote := re.fullmatch(r"ssh (\S+) (.*) \| (.*)", command):
            parts = [(self.site.machine_at(remote[1]), remote[2]), (self.workstation, remote[3])]
        return " | ".join(shlex.join(self.site.arguments(*part)) for part in parts)

    def type(self, command, status=0):
        """Runs it on a terminal, agrees to its questions, and runs the indented commands that it prints. Returns the
        screen's text."""
        print(f"$ {command}")
        ours, theirs = os.openpty()
        process = subprocess.Popen(["setsid", "--ctty", "bash", "-o", "pipefail", "-c", self.pipeline(command)],
                                   stdin=theirs, stdout=theirs, stderr=theirs, env=ENVIRONMENT)
        scope.on_exit(process.kill)
        os.close(theirs)
        screen, done = "", 0
        with open(ours, "r+b", buffering=0) as terminal, contextlib.suppress(OSError):  # EIO after the last program
            while piece := terminal.read(4096):
                screen += piece.decode().replace("\r", "")
                if screen.endswith("[y/N] "):
                    terminal.write(b"y\n")
                steps = re.findall(r"^  ((?:scp|ssh) .*)\n", screen, re.M)
                self.deploy(steps[done:])
                done = len(steps)
        print(screen)
        expect(process.wait(), status, f"the exit status of {command}")
        return screen

    def status(self):
        return json.loads(self.shell("hamok status --json"))

    def await_health(self, health):
        return wait_until(lambda: (status := self.status())["health"] == health and status, f"it is {health}")

    def members(self):
        """The role of each machine of a healthy cluster."""
        return {node["machine"][0]: node["role"] for node in self.await_health("healthy")["nodes"]}

    def leader(self):
        return next(name for name, role in self.members().items() if role == "leader")

    def jobs(self, command="KEYS 'bull:jobs:*'"):
        return set(re.findall(JOB, self.shell(f"hamok cli --raw {command}"), re.M))

    def jobs_in(self, dump):
        """As a real Redis reads the file."""
        directory = self.workstation.system.path(os.path.join("session", os.path.dirname(dump)))
        self.site.start_redis("a", "reader", "--dir", directory, "--save", "", "--bind", "127.0.0.1")
        await_fact(lambda: self.workstation.ask("DBSIZE").isdigit(), f"Redis loads {dump}")
        found = set(re.findall(JOB, self.workstation.ask("KEYS", "bull:jobs:*"), re.M))
        self.site.expect("a", "systemctl disable --now reader", "")
        return found

    def expect_no_loss(self, step):
        acknowledged = self.application.await_progress()
        expect(acknowledged - self.discarded - self.jobs(), set(), f"the jobs lost in {step}")


def printed(pattern, screen):
    found = re.search(pattern, screen, re.M)
    check(found, f"{pattern} in: {screen}")
    return found[1]


def start_redis(admin):
    """A master with a Sentinel on r, and a replica on s."""
    site, master = admin.site, admin.machines["r"]
    for name, role in (("r", []), ("s", ["--replicaof", master.address, "6379"])):
        system = admin.machines[name].system
        system.write("session/redis.conf", f"dir {system.path('session')}\nrepl-diskless-sync-delay 0\n"
                                           f"requirepass {REDIS_PASSWORD}\nmasterauth {REDIS_PASSWORD}\n")
        site.start_redis(name, "redis-server", system.path("session/redis.conf"), *role)
    master.system.write("session/sentinel.conf", f"sentinel monitor mymaster {master.address} 6379 1\n"
                                                 f"sentinel auth-pass mymaster {REDIS_PASSWORD}\n")
    site.start_redis("r", "redis-sentinel", master.system.path("session/sentinel.conf"), "--sentinel")
    admin.application.deploy("redis", [f"export REDIS_URL=redis://:{REDIS_PASSWORD}@r.example",
                                       "export SENTINELS=r.example:26379 SENTINEL_MASTER=mymaster"])


def move_in(admin, has_tls):
    """Redis has no TLS, so only without it can the application use Hamok's Sentinel ports before the cut-over."""
    screen = admin.type(f"SOURCE_AUTH={REDIS_PASSWORD} hamok follow redis://r.example:26379")
    check("must accept their login and their TLS" in screen, "it names that condition")
    cut_over = printed(r"Next: (hamok .*)", screen)
    if not has_tls:
        rules = ["on", ">" + admin.shell("cat hamok-setup/app-password"), "~*", "&*", "+@all"]
        expect(admin.machines["r"].ask("--no-auth-warning", "-a", REDIS_PASSWORD, "ACL", "SETUSER", "app", *rules),
               "OK", "Redis accepts the application's new login")
        admin.application.deploy("moved", admin.client_settings("node"))
    screen = admin.type(cut_over, status=1)
    check(admin.machines["r"].address in screen, "it names the machine of the old Sentinel")
    admin.site.run([Step("r", printed(r"`(systemctl .*?)`", screen), "")])
    admin.application.await_progress()
    admin.type(cut_over)
    if has_tls:
        admin.application.deploy("moved", admin.client_settings("node"))
    admin.expect_no_loss("the move")
    for name in "rs":
        admin.site.expect(name, "systemctl disable --now redis-server", "")


def back_up(admin):
    before = admin.application.await_progress()
    path = printed(r"^Wrote (\S+)", admin.type("hamok backup backups --keep 7"))
    expect(before - admin.jobs_in(f"{path}/dump.rdb"), set(), "the jobs that the backup lacks")
    return path


def change_settings(admin):
    def secrets():
        return {printed(r"^raft-secret (.*)", admin.machines[name].system.read(CONF)) for name in "bcd"}

    failed, old_secrets = admin.application.jobs("failed"), secrets()
    admin.type("hamok set slowlog-max-len 777")

    old = admin.shell("cat hamok-setup/app-password")
    screen = admin.type("hamok password app")
    new = admin.shell("cat " + printed(r"^The new password is in (.*)", screen))
    admin.application.deploy("renewed", [each.replace(old, new) for each in admin.client_settings("node")])
    check("a removed password are closed" in admin.type(printed(r"run: (hamok .*)", screen)), "the second step")

    admin.type("hamok rotate-secret")
    check(len(secrets()) == 1 and secrets() != old_secrets, "all files have one new secret")
    admin.expect_no_loss("the changes of settings")
    expect(admin.application.jobs("failed") - failed, set(), "the jobs refused meanwhile")
    return old


def replace_leader(admin):
    """Its machine closes no connection. ioredis learns the new machine's Sentinel port from the others."""
    lost = admin.leader()
    run("ip", "-n", admin.machines[lost].name, "link", "set", "eth0", "down")
    admin.site.kill(lost)
    admin.await_health("degraded")
    admin.expect_no_loss("the failover")
    admin.type(printed(r"run: (hamok add .*)", admin.type("hamok status", status=1)).replace("NEW", "e.example"))
    admin.await_ready()
    expect(set(admin.members()), set("bcde") - {lost}, "the members")
    admin.expect_no_loss("the replacement")


def run_restore(admin, command):
    screen = admin.type(command)
    check("[y/N]" in screen, "it asks first")
    admin.application.await_progress()
    return printed(r"^To undo it, run: hamok restore (.*)", screen)


def restore(admin, backup):
    later = admin.application.await_progress() - admin.jobs_in(f"{backup}/dump.rdb")
    safety = run_restore(admin, f"hamok restore {backup}")
    check(later and not later & admin.jobs(), "the jobs since the backup are gone")
    admin.discarded = admin.jobs_in(safety) - admin.jobs_in(f"{backup}/dump.rdb")
    admin.expect_no_loss("the restore")


def undo_flush(admin):
    before = admin.application.await_progress() - admin.discarded
    admin.type("hamok cli FLUSHALL")
    check(not before & admin.jobs(), "the jobs are gone")
    admin.application.await_progress()
    screen = admin.type("hamok restore --before-flush", status=1)
    admin.discarded |= admin.jobs_in(run_restore(admin, printed(r"run: (ssh .*)", screen)))
    admin.expect_no_loss("the undo")


def remove_leader(admin):
    members, leader = set(admin.members()), admin.leader()
    screen = admin.type(f"hamok remove {leader}.example")
    admin.site.run([Step(leader, printed(r"(systemctl .*)", screen), "")])
    expect(set(admin.members()), members - {leader}, "the members")
    admin.expect_no_loss("the removal")


def restart(admin, old_password):
    for name, role in admin.members().items():
        admin.site.expect(name, "systemctl restart hamok-server", "")
        if role == "witness":
            continue
        cli = f"hamok cli -h {name}.example --raw"
        expect(admin.shell(f"{cli} CONFIG GET slowlog-max-len").split()[-1], "777", f"the setting on {name}")
        check("WRONGPASS" in admin.shell(f"{cli} AUTH app {old_password}"), f"{name} refuses the old password")
    admin.expect_no_loss("the restarts")


def expect_all_jobs_run(admin):
    """BullMQ calls a job failed if it has run, but an outage has refused its completion."""
    def unfinished():
        return kept - admin.jobs("ZUNION 2 bull:jobs:completed bull:jobs:failed")

    kept = admin.application.jobs() - admin.discarded
    poll(lambda: not unfinished())
    expect({job: admin.shell(f"hamok cli HGETALL bull:jobs:{job}") for job in sorted(unfinished())[:5]}, {},
           "the jobs that the worker has not run")
    for job in admin.jobs("ZRANGE bull:jobs:failed 0 -1"):
        reason = admin.shell(f"hamok cli --raw HGET bull:jobs:{job} failedReason")
        check(re.search(r"^(CLUSTERDOWN|LOADING|UNKNOWN) ", reason, re.M), f"{job} has failed with {reason}")


@pytest.mark.parametrize("arguments", [
    pytest.param("b.example c.example d.example", marks=pytest.mark.full, id="tls"),
    pytest.param("b.example c.example --witness d.example", marks=pytest.mark.long, id="witness"),
    pytest.param("--no-tls b.example c.example d.example", marks=pytest.mark.long, id="no-tls")])
def test_life_of_a_set_up(prepared, arguments):
    admin = Administrator(prepared)
    start_redis(admin)
    admin.create(f"--sentinel=mymaster {arguments}", 3)
    move_in(admin, "--no-tls" not in arguments)
    backup = back_up(admin)
    old_password = change_settings(admin)
    replace_leader(admin)
    restore(admin, backup)
    undo_flush(admin)
    remove_leader(admin)
    restart(admin, old_password)
    expect_all_jobs_run(admin)
