"""Starts the services of the Compose file under Podman, as docker-compose resolves them, and follows the manual."""
import json
import pathlib
import shutil

import pytest

from containers import runtime
from containers.network import Host, Network
from containers.terminal import Terminal
from containers.writers import Writers
from harness.checks import check, expect
from harness.connection import Connection
from harness.examples import Section
from harness.waits import await_fact

pytestmark = runtime.MARKS

PAGE = "docs/start/docker.md"
# The fields of a service that this test carries out or checks. Any other would be ignored unnoticed.
KNOWN_FIELDS = {"cap_drop", "command", "entrypoint", "environment", "image", "mem_limit", "networks", "ports",
                "read_only", "restart", "secrets", "security_opt", "stop_grace_period", "user", "volumes"}


class Project:
    def __init__(self, image, work, model):
        self.image, self.work, self.model = image, work, model
        self.services = model["services"]
        self.network = Network(work)
        self.hosts, self.containers = {}, {}

    def volume(self, name):
        path = self.work / name
        return path if path.exists() else self.image.create_volume(path)

    def publish_names(self):
        records = {}
        for name, host in self.hosts.items():
            for alias in [name, *(self.services[name]["networks"]["default"] or {}).get("aliases", [])]:
                records.setdefault(alias, []).append(host.address)
        self.network.records = records

    def up(self, name):
        service = self.services[name]
        self.hosts[name] = Host(self.network, f"container-of-{name}")
        self.publish_names()
        self.containers[name] = runtime.Container(
            self.image, self.hosts[name], service["command"],
            entrypoint=service["entrypoint"], environment=service["environment"],
            user=self.image.user(service["user"]) if "user" in service else None,
            volumes={volume["target"]: self.volume(volume["source"]) for volume in service["volumes"]},
            files={secret["target"]: self.model["secrets"][secret["source"]]["file"]
                   for secret in service.get("secrets", [])},
            options=[*(f"--cap-drop={capability}" for capability in service.get("cap_drop", [])),
                     *([f"--memory={service['mem_limit']}"] if "mem_limit" in service else []),
                     *(f"--security-opt={option.removesuffix(':true')}"
                       for option in service.get("security_opt", []))])

    def down(self, name, kills=False):
        container, seconds = self.containers[name], int(self.services[name]["stop_grace_period"].removesuffix("s"))
        status = container.kill() if kills else container.stop(seconds)
        self.hosts.pop(name).remove()
        self.publish_names()
        return status

    def is_healthy(self, name):
        return self.containers[name].is_healthy()

    def await_healthy(self, *names):
        for name in names:
            await_fact(lambda name=name: self.is_healthy(name), f"{name} becomes healthy")

    def published_ports(self):
        """A bash function that sends "redis-cli -p PORT" to the container that publishes the port."""
        cases = "".join(f'{port["published"]}) command redis-cli -h {self.hosts[name].address} -p {port["target"]} '
                        '"${@:3}";;' for name in self.hosts for port in self.services[name]["ports"])
        return f'redis-cli() {{ case $2 in {cases} *) return 1;; esac; }}'

    def reply(self, name, password, *words):
        try:
            connection = Connection((self.hosts[name].address, 6379))
            connection.do("AUTH", password)
            return connection.do(*words)
        except OSError:
            return None


def edit_and_restart(project):
    pathlib.Path(project.model["secrets"]["password"]["file"]).write_text("changed\n")
    for name in project.services:
        project.down(name)
        project.services[name]["environment"]["HAMOK_DEFAULTS"] += "maxmemory-policy volatile-lru\n"
        project.up(name)
        project.await_healthy(name)
        for other in ("hamok-1", "hamok-2"):
            await_fact(lambda other=other: project.reply(other, "changed", "CONFIG", "GET", "maxmemory-policy")
                       == ["maxmemory-policy", "volatile-lru"], f"{other} has the edits after {name} has restarted")
    expect(project.reply("hamok-3", "changed", "PING"), "+PONG", "the witness has the new password")


def run_with_witness(project, terminal, password):
    """Turns the third node into a witness, and replaces the data nodes' containers under clients."""
    select_files, start, *try_it = Section(PAGE, "Run two data nodes and a witness").steps()
    expect(start.command, "docker compose up --detach --wait", "the step that this test carries out itself")
    services = json.loads(terminal.run(f"{select_files.command}; docker-compose config --format json"))["services"]
    expect([name for name in services if services[name] != project.services[name]], ["hamok-3"], "what changes")
    expect(set(services["hamok-3"]) - KNOWN_FIELDS, set(), "fields of the witness that the test does not know")
    project.down("hamok-3")
    project.services = services
    project.up("hamok-3")
    project.await_healthy("hamok-3")
    terminal.prelude.append(project.published_ports())
    terminal.run_steps(try_it)
    with Writers(lambda: project.network.records.get("hamok", []), password) as writers:
        for name in ("hamok-1", "hamok-2"):
            project.down(name, kills=True)
            writers.await_progress(f"without {name}")
            project.up(name)
            project.await_healthy(name)


@pytest.mark.isolated("demo")
def test_demo():
    image, work = runtime.prepare("docker-compose")
    (start,) = Section(PAGE, "Try three nodes").steps()
    resolve = start.command.replace("docker compose", "docker-compose").replace(" up", " config --format json")
    project = Project(image, work, json.loads(Terminal(runtime.ROOT).run(resolve)))
    (build,) = (service["build"] for service in project.services.values() if "build" in service)
    expect(pathlib.Path(build["context"], build["dockerfile"]), runtime.ROOT / "scripts/container/Containerfile",
           "the file that is built")
    for name, service in project.services.items():
        expect({port["host_ip"] for port in service["ports"]}, {"127.0.0.1"}, "ports are published on loopback")
        project.up(name)
    project.await_healthy(*project.services)
    expect(Terminal(work, project.published_ports()).run("redis-cli -p 7001 SET a b; redis-cli -p 7003 GET a"),
           "OK\nb\n", "the nodes serve without a password")


def test_compose():
    image, work = runtime.prepare("docker-compose")
    (work / "scripts/container").mkdir(parents=True)
    for name in ("compose.yaml", "compose.witness.yaml"):
        shutil.copy(runtime.ROOT / "scripts/container" / name, work / "scripts/container")
    terminal = Terminal(work)
    create_secrets, (start, *try_it) = Section(PAGE, "Run three nodes with Compose").sessions()
    expect(start.command, "docker compose up --detach --wait", "the step that this test carries out itself")
    terminal.run_steps(create_secrets)
    project = Project(image, work, json.loads(terminal.run("docker-compose config --format json")))
    password = pathlib.Path(project.model["secrets"]["password"]["file"]).read_text().strip()
    names = first, second, third = sorted(project.services)
    for name, service in project.services.items():
        expect(set(service) - KNOWN_FIELDS, set(), f"fields of {name} that the test does not know")
        expect({port["host_ip"] for port in service["ports"]}, {"127.0.0.1"}, "ports are published on loopback")

    project.up(first)
    project.up(second)
    await_fact(lambda: str(project.reply(first, password, "GET", "key")).startswith("-LOADING"), "two nodes wait")
    check(not project.is_healthy(first), "a node is unhealthy before the bootstrap")
    project.up(third)
    project.await_healthy(*names)
    terminal.prelude.append(project.published_ports())
    terminal.run_steps(try_it)
    check(project.reply(first, "wrong", "GET", "greeting").startswith("-NOAUTH"), "clients need the password")

    with Writers(lambda: project.network.records.get("hamok", []), password) as writers:
        for name in names:
            expect(project.down(name), 0, f"{name} stops within its grace period")
            project.up(name)
            project.await_healthy(name)
            writers.await_progress(f"after {name} has a new address")

        project.down(third, kills=True)
        shutil.rmtree(project.volume("data-3"))
        project.up(third)
        await_fact(lambda: "REPLACE" in project.containers[third].log(), "the empty node logs the command it needs")
        check(not project.is_healthy(third), "an empty node is unhealthy")
        terminal.prelude.append(project.published_ports())
        terminal.follow(PAGE, "Replace a lost volume")
        project.await_healthy(third)

        for name in names:
            project.down(name, kills=True)
        for name in names:
            project.up(name)
        project.await_healthy(*names)
    run_with_witness(project, terminal, password)
    edit_and_restart(project)
