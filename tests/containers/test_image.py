"""Builds the image and runs it under Podman, in the ways in which people run the Redis image.

The image has the server under test. With HAMOK_COMPILE_IMAGE, its build compiles one."""
import itertools
import os
import subprocess

import pytest

from containers import runtime
from containers.network import Host, Network
from containers.terminal import Terminal
from containers.writers import Writers
from harness import scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.examples import Section
from harness.waits import await_fact, wait_until

pytestmark = runtime.MARKS

PAGE = "docs/start/docker.md"
SIZE_MAX = 120_000_000
STOP_SECONDS = 15  # what the manual says to allow
KILLED = 137
REDIS = (999, 999)
BITNAMI = (1001, 0)
OTHER_USER = (1000770000, 0)  # as OpenShift assigns them: not in /etc/passwd
# The options of a Redis, and its last command.
DUMP = (["--save", "60", "1"], ["SHUTDOWN"])
AOF = (["--appendonly", "yes"], ["SHUTDOWN", "NOSAVE"])


class Engine:
    def __init__(self, image, work):
        self.image, self.work = image, work
        self.host = Host(Network(work), "redis")
        self.numbers = itertools.count()

    def path(self):
        return self.work / f"file{next(self.numbers)}"

    def volume(self):
        return self.image.create_volume(self.path())

    def shared_volume(self):
        """Writable by group 0, like a Kubernetes volume with fsGroup."""
        path = self.path()
        path.mkdir()
        path.chmod(0o2775)
        return path

    def file(self, text):
        path = self.path()
        path.write_text(text)
        return path

    def run(self, *arguments, volume=None, volumes=None, **options):
        return runtime.Container(self.image, self.host, arguments,
                                 volumes={"/data": volume or self.volume(), **(volumes or {})}, **options)

    def serve(self, *arguments, **options):
        """Returns the container when its health check passes."""
        container = self.run(*arguments, **options)
        await_fact(lambda: not container.is_running() or container.is_healthy(), f"{arguments} becomes healthy")
        assert container.is_running(), container.log()
        return container

    def ask(self, *words, port=6379):
        """From outside the container."""
        return Connection((self.host.address, port)).do(*words)


@pytest.fixture(scope="module")
def shared_engine():
    return Engine(*runtime.prepare("redis-server", compiles="HAMOK_COMPILE_IMAGE" in os.environ))


@pytest.fixture
def engine(shared_engine):
    """A case that fails must not leave a container on the ports of the next one."""
    scope.on_exit(runtime.remove_containers)
    return shared_engine


def stop(container):
    expect(container.stop(STOP_SECONDS), 0, "the exit status after SIGTERM")


def test_metadata(engine):
    image = engine.image
    check(image.size <= SIZE_MAX, f"the image is small enough: {image.size / 1e6:.1f} MB")
    expect([list(image.config[name]) for name in ("Volumes", "ExposedPorts")], [["/data"], ["6379/tcp"]], "metadata")
    expect(image.user("redis"), REDIS, "the user")
    for program, text in (("hamok-server", "Hamok"), ("redis-server", "Redis server v="),
                          ("valkey-server", "Valkey server v="), ("redis-cli", "valkey-cli"),
                          ("valkey-cli", "valkey-cli"), ("redis-benchmark", "valkey-benchmark"), ("bash", "GNU bash")):
        container = engine.run(program, "--version")
        check(container.wait() == 0 and container.log().startswith(text), f"{program}: {container.log()}")
    container = engine.run("cat", "/usr/share/doc/hamok-server/NOTICE")
    check(container.wait() == 0 and "Lua.org" in container.log(), f"the notices: {container.log()}")


def test_tools(engine):
    container = engine.serve("--cluster-enabled", "yes")
    expect(engine.ask("SET", "key", "value"), "+OK", "a write")
    for command, text in ((["hamok-rebalance", "127.0.0.1:6379"], "over 1 shard"),
                          (["hamok-backup", "127.0.0.1:6379", "/data/backups"], "Wrote /data/backups/backup-")):
        done = container.execute(*command)
        check(done.returncode == 0 and text in done.stdout, done)


def test_administration(engine):
    container = engine.serve(environment={"REDIS_PASSWORD": "sesame", "REDISCLI_AUTH": "sesame"})
    for command, text in (("status", "leader"), ("cli SET key old", "OK"), ("backup /data/backups", "Wrote /data/"),
                          ("cli SET key new", "OK"),
                          ("restore --url redis://localhost --yes /data/backups/backup-*", "is complete"),
                          ("cli GET key", "old")):
        done = container.execute("sh", "-c", f"hamok {command}")
        check(done.returncode == 0 and text in done.stdout, done)
    container.start_again("restart")
    await_fact(container.is_healthy, "the node starts with the backups in its directory")
    stop(container)


def test_memory_only(engine):
    """The root is read-only, and there is no volume. The second command is Argo CD's."""
    for arguments, user in ((["--raft-log", "no"], None), (["--save", "", "--appendonly", "no"], REDIS)):
        container = runtime.Container(engine.image, engine.host, arguments, user=user,
                                      options=["--image-volume=ignore"])
        await_fact(lambda: not container.is_running() or container.is_healthy(), f"{arguments} becomes healthy")
        expect(engine.ask("INCR", "n"), 1, "a write")
        check("memory_only:1" in engine.ask("INFO"), "INFO names the mode")
        stop(container)


def test_as_root(engine):
    volume, outside = engine.path(), engine.file("")
    volume.mkdir(0o700)
    (volume / "link").symlink_to("/outside")
    container = engine.serve(volume=volume, volumes={"/outside": outside})
    status = container.status()
    expect([status["Name"], status["NSpid"].split()[-1]], ["hamok-server", "1"], "the server is process 1")
    expect([set(status[name].split()) for name in ("Uid", "Gid")], [{"999"}] * 2, "it has dropped root")
    expect([int(status["CapEff"], 16), status["Umask"]], [0, "0077"], "its capabilities and umask")
    expect([volume.stat().st_uid, outside.stat().st_uid], [999, 0], "chown covers /data and follows no link")
    expect(status["Seccomp"], "2", "the engine's seccomp profile applies")
    expect(engine.ask("SET", "key", "value"), "+OK", "protected mode is off")

    container.execute("sh", "-c", "for i in 1 2 3; do true & done; exec true")
    children = f"/proc/{container.pid}/task/{container.pid}/children"
    await_fact(lambda: open(children, encoding="ascii").read() == "", "orphans are reaped")

    expect(container.kill(), KILLED, "the exit status after SIGKILL")
    container = engine.serve(volume=volume)
    expect(engine.ask("GET", "key"), "value", "the write survives SIGKILL")
    stop(container)


def test_as_other_users(engine):
    volume = engine.shared_volume()
    container = engine.serve("--maxmemory", "100mb", volume=volume, user=OTHER_USER, options=runtime.NO_PRIVILEGES)
    expect(engine.ask("CONFIG", "GET", "maxmemory"), ["maxmemory", "104857600"], "options go to the server")
    expect([(volume / "node").stat().st_uid, int(container.status()["CapEff"], 16)], [OTHER_USER[0], 0], "any user")
    stop(container)

    container = engine.run(user=OTHER_USER)
    check(container.wait() == 1 and "give that user access" in container.log(), f"another's volume: {container.log()}")

    volume = engine.path()
    volume.mkdir()
    container = engine.serve(volume=volume, options=runtime.NO_PRIVILEGES)
    check("running as root" in container.log(), "root without capabilities runs, with a warning")
    stop(container)


def test_with_configuration_files(engine):
    path = "/usr/local/etc/redis/redis.conf"
    container = engine.serve(path, files={path: engine.file("port 7000\nprotected-mode yes\n")})
    check(engine.ask("PING", port=7000).startswith("-DENIED"), "the file overrides the image's defaults")
    stop(container)

    container = engine.serve("redis-server", "redis.conf", files={"/data/redis.conf": engine.file("maxclients 77\n")})
    expect(engine.ask("CONFIG", "GET", "maxclients"), ["maxclients", "77"], "a read-only file in /data")
    stop(container)


def test_with_passwords(engine):
    for arguments, options in (
            ([], {"environment": {"REDIS_PASSWORD": "sesame"}}),
            ([], {"environment": {"REDIS_PASSWORD_FILE": "/run/secrets/redis"},
                  "files": {"/run/secrets/redis": engine.file("sesame\n")}}),
            (["sh", "-c", 'exec redis-server --requirepass "$REDIS_PASSWORD"'],
             {"environment": {"REDIS_PASSWORD": "sesame"}})):
        container = engine.serve(*arguments, **options)
        check(engine.ask("GET", "key").startswith("-NOAUTH"), f"a password is needed with {options}")
        expect(engine.ask("AUTH", "sesame"), "+OK", "the password")
        with open(f"/proc/{container.pid}/cmdline", "rb") as file:
            check(b"sesame" not in file.read(), "ps does not show the password")
        stop(container)


def test_in_a_pod_written_for_redis(engine):
    for entrypoint in (None, ["redis-server"]):
        container = engine.serve("--save", "", entrypoint=entrypoint, user=REDIS,
                                 environment={"KUBERNETES_SERVICE_HOST": "198.19.0.1"})
        expect(engine.ask("SET", "key", "value"), "+OK", f"remote clients with the entry point {entrypoint}")
        check(container.execute("bash", "-c", "</dev/tcp/127.0.0.1/9121").returncode != 0, "port 9121 stays free")
        stop(container)


def write_redis_files(volume, options, last_step, user=None):
    """With `appendonly yes`, Redis leaves a stale dump beside its AOF."""
    with subprocess.Popen(["redis-server", "--bind", "127.0.0.1", *options], cwd=volume, umask=0o077,
                          stdout=subprocess.DEVNULL) as redis:
        try:
            await_fact(lambda: subprocess.run(["redis-cli", "-e", "SET", "first", "1"], capture_output=True,
                                              check=False).returncode == 0, "Redis starts")
            for command in (["SAVE"], ["RPUSH", "list", "a", "b"], last_step):
                subprocess.run(["redis-cli", *command], stdout=subprocess.DEVNULL, check=True)
        except BaseException:
            redis.kill()
            raise
    if user:
        subprocess.run(["chown", "--recursive", f"{user[0]}:{user[1]}", volume], check=True)


@pytest.mark.parametrize("options, last_step, user", [(*DUMP, None), (*DUMP, OTHER_USER), (*AOF, None)],
                         ids=["dump", "dump_as_another_user", "aof"])
def test_on_the_files_of_redis(engine, options, last_step, user):
    volume = engine.volume()
    write_redis_files(volume, options, last_step, user)
    for length in (3, 4):
        container = engine.serve("redis-server", *options, volume=volume, user=user)
        expect([engine.ask("GET", "first"), engine.ask("RPUSH", "list", "c")], ["1", length], "the data")
        stop(container)


def test_on_the_volumes_of_other_images(engine):
    """Each container has a new /data, like an anonymous volume."""
    is_open = {"ALLOW_EMPTY_PASSWORD": "yes"}
    for mount, below, files, owner, arguments, environment in (
            ("/bitnami/redis/data", ".", AOF, BITNAMI, ["/opt/bitnami/scripts/redis/run.sh"], is_open),
            ("/bitnami", "valkey/data", DUMP, BITNAMI, [], is_open),
            ("/bitnami", "redis/data", None, BITNAMI, ["/run.sh"], is_open),
            ("/var/lib/redis-stack", ".", DUMP, None, ["redis-stack-server"], {}),
            ("/mnt", ".", AOF, None, [], {"REDIS_DATA_DIR": "/mnt", "REDIS_ARGS": "--appendonly yes"})):
        volume = engine.path()
        (volume / below if files else volume).mkdir(parents=True)
        if files:
            write_redis_files(volume / below, *files, owner)
        for length in (3, 4) if files else (1, 2):
            container = engine.serve(*arguments, volumes={mount: volume}, environment=environment)
            expect(engine.ask("RPUSH", "list", "c"), length, f"the data in {mount}/{below}")
            stop(container)
        expect((volume / below / "node").stat().st_uid, (owner or REDIS)[0], f"the owner of {mount}/{below}")


def test_beside_a_bitnami_volume(engine):
    def expect_refusal(text, **options):
        container = engine.run(volumes=volumes, **options)
        check(container.wait() == 1 and text in container.log(), f"{text}: {container.log()}")

    def expect_start(count, *arguments, **options):
        container = engine.serve(*arguments, volume=own, **options)
        expect(engine.ask("INCR", "starts"), count, "the node keeps its volume")
        stop(container)

    own, other = engine.volume(), engine.volume()
    volumes = {"/bitnami/redis/data": other}
    expect_refusal("ALLOW_EMPTY_PASSWORD", environment={"REDIS_PASSWORD": ""})
    expect_start(1)
    expect_start(2, volumes=volumes)
    write_redis_files(other, *DUMP, BITNAMI)
    expect_refusal("/bitnami/redis/data and /data both have data", volume=own)
    expect_start(3, "--dir", "/data", volumes=volumes)
    other.chmod(0o700)
    expect_refusal("'/bitnami/redis/data': Permission denied", user=REDIS, environment={"REDIS_PASSWORD": "sesame"})


def test_with_the_files_of_other_images(engine):
    for path, line, directory in (("/redis-stack.conf", "dir /var/lib/redis", "/data"),
                                  ("/opt/bitnami/redis/mounted-etc/redis.conf", "dir ./", "/bitnami/redis/data"),
                                  ("/opt/bitnami/redis/etc/redis.conf", 'dir "/bitnami/redis/data"',
                                   "/bitnami/redis/data"),
                                  ("/opt/bitnami/valkey/mounted-etc/overrides.conf", "", "/bitnami/valkey/data")):
        container = engine.serve(files={path: engine.file(f"requirepass sesame\n{line}")},
                                 volumes={directory: engine.volume()})
        with Connection((engine.host.address, 6379)) as connection:
            expect([connection.do("AUTH", "sesame"), connection.do("CONFIG", "GET", "dir")],
                   ["+OK", ["dir", directory]], path)
        stop(container)


def test_restart(engine):
    container = engine.serve(environment={"REDIS_PASSWORD": "sesame"})
    for count in ("1", "2"):
        expect(container.state()["Health"]["Status"], "healthy", "the engine's verdict")
        expect(container.execute("redis-cli", "--no-auth-warning", "-a", "sesame", "INCR", "starts").stdout.strip(),
               count, "the counter")
        container.start_again("restart")
        await_fact(container.is_healthy, "the container is healthy after the restart")
    stop(container)


def test_health_check_without_http(engine):
    container = engine.serve(environment={"HAMOK_HTTP_PORT": "0", "REDIS_PASSWORD": "sesame"})
    output = container.state()["Health"]["Log"][-1]["Output"]
    check(output.startswith("PING: NOAUTH"), f"the health check falls back to PING: {output}")
    stop(container)


def test_with_a_memory_limit(engine):
    container = engine.serve(options=["--memory=256m"])
    expect(Connection((engine.host.address, 6379)).info("total_system_memory"), str(256 << 20), "the node's memory")
    stop(container)


def test_single_node_of_the_manual(engine):
    """Podman's own bridge, published port and named volume, and a writable root."""
    terminal = Terminal(engine.work, f'docker() {{ [ "$1" != run ] || set -- run {" ".join(runtime.RUN_OPTIONS)} '
                                     '"${@:2}"; podman "$@"; }')
    start, *try_it = Section(PAGE, "Run a single node").steps()
    for steps in (try_it, []):
        terminal.run_steps([start])
        wait_until(lambda: runtime.run_podman("healthcheck", "run", "hamok").returncode == 0, "the node is healthy")
        terminal.run_steps(steps)
        with Connection(("127.0.0.1", 6379)) as connection:
            expect([connection.do("AUTH", "PASSWORD"), connection.do("GET", "greeting")], ["+OK", "hello"],
                   "the key, through the published port")
        terminal.run("docker stop hamok && docker rm hamok")


def test_three_nodes_on_loopback(engine):
    """The containers share the test's network namespace. The leader is killed while clients write."""
    addresses = [("127.0.0.1", port) for port in (7001, 7002, 7003)]
    members = ",".join(f"{host}:{port}" for host, port in addresses)
    containers = {}

    def run(address):
        host, port = address
        containers[address] = runtime.Container(
            engine.image, None, ["--port", str(port), "--announce", f"{host}:{port}", "--cluster", members,
                                 "--raft-secret-file", "/run/secrets/raft"],
            user=OTHER_USER, options=runtime.NO_PRIVILEGES, volumes={"/data": engine.shared_volume()},
            environment={"REDIS_PASSWORD": "sesame", "HAMOK_HTTP_PORT": port + 2120},
            files={"/run/secrets/raft": engine.file("0123456789abcdef" * 4)})

    def await_healthy():
        for address, container in containers.items():
            await_fact(container.is_healthy, f"{address} is healthy")

    def leader():
        return next((address for address in containers if containers[address].is_running()
                     and writers.connect(address).info("raft_role") == "leader"), None)

    run(addresses[0])
    await_fact(lambda: "503" in containers[addresses[0]].execute("hamok-healthcheck").stdout, "the first node waits")
    check(not containers[addresses[0]].is_healthy(), "a node is unhealthy before the bootstrap")
    for address in addresses[1:]:
        run(address)
    await_healthy()
    with Writers(lambda: addresses, "sesame") as writers:
        victim = containers[wait_until(leader, "there is a leader")]
        expect(victim.kill(), KILLED, "the exit status after SIGKILL")
        writers.await_progress("without the killed leader")
        victim.start_again("start")
        await_healthy()

    stop(containers.pop(wait_until(leader, "there is a leader")))
    stop(containers.popitem()[1])
    (survivor,) = containers.values()
    await_fact(lambda: not survivor.is_healthy(), "a node is unhealthy without a quorum")
    stop(survivor)
