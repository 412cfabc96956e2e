"""The image takes the place of a Redis under BullMQ workers. Then restarts change its password and eviction policy."""
import contextlib
import os
import subprocess

import pytest

from containers import runtime
from harness import build, packages, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import show_on_failure
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = runtime.MARKS


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


class Site:
    """The servers on loopback, and the files of the application."""

    def __init__(self, image, work, count):
        work.mkdir()
        self.image = image
        self.ports = list(range(7001, 7001 + count))
        self.volumes = {port: image.create_volume(work / str(port)) for port in self.ports}
        self.password_file, self.output = work / "password", work / "output"
        self.password, self.policy = "first", "allkeys-lru"
        self.password_file.write_text(self.password)
        self.containers = {}

    def flags(self, port):
        return (f"--bind 127.0.0.1 --port {port} --appendonly yes --requirepass {self.password} "
                f"--maxmemory-policy {self.policy}")

    def start(self, port):
        members = ",".join(f"127.0.0.1:{each}" for each in self.ports)
        self.containers[port] = runtime.Container(
            self.image, None, ["--cluster", members, "--raft-secret", "0123456789abcdef"] if self.ports[1:] else [],
            volumes={"/data": self.volumes[port]},
            environment={"REDIS_ARGS": self.flags(port), "HAMOK_HTTP_PORT": port + 2120})

    def ask(self, port, *words):
        with Connection(("127.0.0.1", port)) as connection:
            connection.do("AUTH", self.password)
            return connection.do(*words)

    def events(self, kind):
        """The arguments of the application's complete lines of this kind."""
        lines = (line.split(" ") for line in self.output.read_text().split("\n")[:-1])
        return [words[1:] for words in lines if words[0] == kind]

    def await_jobs(self, ports):
        before = len(self.events("done"))
        wait_until(lambda: all([int(at) for _, at in self.events("done")[before:]].count(port) >= 5 for port in ports),
                   f"the workers on {ports} do jobs")

    def check_configuration(self):
        for port in self.ports:
            wait_until(self.containers[port].is_healthy, f"{port} is healthy")
        self.await_jobs(self.ports)
        for port in self.ports:
            expect(self.ask(port, "CONFIG", "GET", "maxmemory-policy"), ["maxmemory-policy", self.policy], f"{port}")
            with Connection(("127.0.0.1", port)) as connection:
                check(str(connection.do("DBSIZE")).startswith("-NOAUTH"), f"{port} needs a password")
                expect([each for each in ("first", "second") if connection.do("AUTH", each) == "+OK"], [self.password],
                       f"the passwords that {port} accepts")

    def restart_each(self):
        """An edit applies to all nodes from the first restart on."""
        for port in self.ports:
            expect(self.containers[port].stop(), 0, f"the exit status of {port}")
            self.password_file.with_suffix(".new").write_text(self.password)
            self.password_file.with_suffix(".new").replace(self.password_file)
            self.start(port)
            self.check_configuration()


def check_jobs(site):
    wait_until(lambda: site.events("stopped"), "the producer stops")
    added = {f"job-{number}" for (number,) in site.events("added")}
    for port in site.ports:
        await_fact(lambda port=port: added <= set(site.ask(port, "ZRANGE", "bull:jobs:completed", 0, -1)),
                   f"every acknowledged job is completed on {port}")
    done = [f"job-{number}" for number, _ in site.events("done")]
    repeated = len(done) - len(set(done))
    expect(added - set(done), set(), "jobs that no worker has done")
    # BullMQ repeats a worker's job if its lock expires while the server is down.
    check(repeated <= 1 + 2 * len(site.ports), f"at most one job is repeated for each stop, not {repeated} in all")


def check_no_eviction(site):
    for port in site.ports:
        expect(site.ask(port, "CONFIG", "SET", "maxmemory", 1), "+OK", "the node is full")
    for port in site.ports:
        await_fact(lambda port=port: site.ask(port, "SET", "key", "value").startswith("-OOM"), "writes are refused")
        check("evicted_keys:0" in site.ask(port, "INFO", "stats").split(), f"{port} has evicted nothing")


@pytest.fixture(scope="module")
def prepared():
    packages.install(build.NPM)
    return runtime.prepare("redis-server")


@pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
def test_replace_redis(prepared, count):
    image, work = prepared
    program = os.path.join(build.NPM, "restarts.mjs")
    site = Site(image, work / str(count), count)
    first = site.ports[0]
    show_on_failure(site.output)
    scope.on_exit(runtime.remove_containers)
    with (running(["redis-server", *site.flags(first).split()], cwd=site.volumes[first],
                  stdout=subprocess.DEVNULL) as redis,
          site.output.open("w") as output,
          running(["node", program, site.password_file, *map(str, site.ports)], stdin=subprocess.PIPE,
                  stdout=output, stderr=output) as application):
        site.await_jobs([first])
        redis.terminate()
        expect(redis.wait(PATIENCE_SECONDS), 0, "the exit status of Redis")
        for port in site.ports:
            site.start(port)
        site.check_configuration()
        site.password = "second"
        site.restart_each()
        site.policy = "noeviction"
        site.restart_each()
        application.stdin.close()
        check_jobs(site)
    check_no_eviction(site)
