"""Builds the container image and runs it under Podman, with a store that only the test uses."""
import contextlib
import fcntl
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import time

import pytest

from harness import build, isolation, scope
from harness.process import show_on_failure
from package import machines

ROOT = build.ROOT
CACHE = build.DIRECTORY / "containers"
MARKS = [pytest.mark.long, pytest.mark.no_sanitizers, pytest.mark.isolated, pytest.mark.starts_first]
# Each call of Podman takes much CPU time, so a loop must not repeat one at once.
RETRY_SECONDS = 0.3
# Podman's default limits exceed what a sandbox may allow. The relative cgroup parent keeps each container within the
# limits of the test itself, and leaves no cgroup behind.
RUN_OPTIONS = ["--ulimit=nofile=10240:10240", "--ulimit=nproc=1024:1024", "--cgroup-parent=.", "--cgroups=no-conmon",
               "--pull=never", "--http-proxy=false"]
NO_PRIVILEGES = ["--cap-drop=ALL", "--security-opt=no-new-privileges"]


def require(*programs):
    """Skips the test unless it has these programs. Only for an isolated file: it changes PATH."""
    tools = os.environ.get("HAMOK_CONTAINER_TOOLS")
    if tools:
        os.environ["PATH"] = f"{tools}:{os.environ['PATH']}"
    missing = [program for program in programs if shutil.which(program) is None]
    if missing:
        pytest.skip(f"needs {', '.join(missing)}: see tests/containers/README.md")


@contextlib.contextmanager
def locked(name):
    with open(CACHE / f"{name}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def run_image_script(archive, server):
    """Runs scripts/image with a store of its own, which keeps the base system and the layers between runs."""
    with locked("store"):
        storage = CACHE / "storage.conf"
        storage.write_text(f'[storage]\ndriver = "vfs"\ngraphroot = "{CACHE}/store"\nrunroot = "{CACHE}/run"\n')
        environment = dict(os.environ, CONTAINERS_STORAGE_CONF=str(storage), BUILDAH_ISOLATION="chroot")
        done = subprocess.run([ROOT / "scripts/image", "--debootstrap", "--archive", archive,
                               *(["--server", server] if server else [])], env=environment, check=False,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert done.returncode == 0, done.stdout
        machines.run("buildah", "rmi", "--prune", env=environment, stdout=subprocess.DEVNULL)
    return archive


def build_archive():
    """The image with the server under test. It is built again only if its inputs have changed."""
    CACHE.mkdir(parents=True, exist_ok=True)
    inputs = [ROOT / "scripts/image", *(ROOT / "scripts/container").glob("*"), *(ROOT / "src/tools").glob("*"),
              build.SERVER, pathlib.Path(build.SERVER).parents[1] / "admin/hamok"]
    digest = hashlib.sha256(b"".join(pathlib.Path(path).read_bytes() for path in sorted(map(str, inputs))
                                     if os.path.isfile(path))).hexdigest()
    archive, stamp = CACHE / "image.tar", CACHE / "image.inputs"
    with locked("image"):
        if not stamp.exists() or stamp.read_text() != digest:
            stamp.unlink(missing_ok=True)
            run_image_script(archive, build.SERVER)
            stamp.write_text(digest)
    return archive


def run_podman(*arguments, seconds=machines.PATIENCE_SECONDS):
    return subprocess.run(["podman", *arguments], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace", check=False, timeout=seconds)


def podman(*arguments, **options):
    """Returns the output of a command that must succeed."""
    done = run_podman(*arguments, **options)
    assert done.returncode == 0, f"{done.args}: status {done.returncode}\n{done.stdout}"
    return done.stdout


def remove_containers():
    podman("rm", "--all", "--force", "--time=0")


def configure_podman(work):
    """From now on, Podman keeps all its state in `work` and in other directories that disappear with the test."""
    for directory in ("/dev/shm", "/var/lib/cni", "/var/lib/containers"):
        machines.run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", directory)
    (work / "storage.conf").write_text(
        f'[storage]\ndriver = "overlay"\ngraphroot = "{work}/store"\nrunroot = "{work}/store-run"\n')
    (work / "containers.conf").write_text(
        f'[containers]\nlog_driver = "k8s-file"\n[network]\nnetwork_config_dir = "{work}/networks"\n'
        '[engine]\nruntime = "runc"\ncgroup_manager = "cgroupfs"\nevents_logger = "file"\n'
        f'image_copy_tmp_dir = "{work}"\n')
    # Without systemd there are no timers, so the tests run each health check themselves.
    os.environ.update(CONTAINERS_STORAGE_CONF=str(work / "storage.conf"), CONTAINERS_CONF=str(work / "containers.conf"),
                      DISABLE_HC_SYSTEMD="true")
    for name in ("STORAGE_DRIVER", "STORAGE_OPTS", "CONTAINER_HOST", "CONTAINER_CONNECTION"):
        os.environ.pop(name, None)


def require_podman_to(*arguments):
    done = run_podman(*arguments)
    if done.returncode != 0:
        pytest.skip(f"podman {arguments[0]} fails on this machine: {done.stdout.strip()}")


def prepare(*programs, compiles=False):
    """Builds the image while the apt mirror is reachable, then isolates the test. Returns (image, directory)."""
    require("buildah", "debootstrap", "podman", "runc", *programs)
    archive = build_archive()  # This comes first in any case, so that no other test waits for the compiler.
    if compiles:
        archive = run_image_script(CACHE / "compiled.tar", None)
    work = isolation.enter()
    configure_podman(work)
    require_podman_to("info")
    scope.on_exit(remove_containers)
    image = Image(archive)
    require_podman_to("run", *RUN_OPTIONS, "--rm", "--network=none", "--entrypoint=/bin/true", image.name)
    return image, work


class Image:
    """The archive, loaded into Podman. `root` is a mount of its files."""

    name = "localhost/hamok"

    def __init__(self, archive):
        podman("load", "--input", archive)
        (description,) = json.loads(podman("image", "inspect", self.name))
        self.config, self.size = description["Config"], description["Size"]
        self.root = pathlib.Path(podman("image", "mount", self.name).strip())

    def user(self, name):
        """(uid, gid) of a user in the image."""
        rows = (line.split(":") for line in (self.root / "etc/passwd").read_text().splitlines())
        return next((int(row[2]), int(row[3])) for row in rows if row[0] == name)

    def create_volume(self, path):
        """Like a new Docker volume, it has the owner of the image's /data. Podman would give it to the first user."""
        machines.run("cp", "-a", self.root / "data", path)
        return path


class Container:
    """A container with a read-only root and no /tmp to write to.

    `host` is a network.Host, or None for the test's own network. `volumes` and `files` map paths in the container to
    writable and read-only sources. `options` go to "podman run"."""

    def __init__(self, image, host, arguments=(), *, entrypoint=None, user=None, environment=None, volumes=None,
                 files=None, options=()):
        options = [*RUN_OPTIONS, "--read-only", "--read-only-tmpfs=false", "--passwd=false", *options]
        if host:
            options += [f"--network=ns:{host.namespace}", f"--hostname={host.name}"]
            files = {**host.files, **(files or {})}
        else:
            options.append("--network=host")
        if entrypoint:
            options.append(f"--entrypoint={json.dumps(entrypoint)}")
        if user:
            options.append(f"--user={user[0]}:{user[1]}")
        options += [f"--env={name}={value}" for name, value in (environment or {}).items()]
        for mode, mounts in (("rw", volumes or {}), ("ro", files or {})):
            options += [f"--volume={source}:{target}:{mode}" for target, source in mounts.items()]
        # Warnings come before the id.
        self.id = podman("run", "--detach", *options, image.name, *arguments).split()[-1]
        (description,) = json.loads(podman("inspect", self.id))
        self.pid = description["State"]["Pid"]
        show_on_failure(description["HostConfig"]["LogConfig"]["Path"])

    def state(self):
        return json.loads(podman("inspect", self.id))[0]["State"]

    def start_again(self, command):
        """`command` is "start" or "restart"."""
        podman(command, self.id)
        self.pid = self.state()["Pid"]

    def status(self):
        """The fields of /proc/PID/status, or none if the process has ended."""
        try:
            lines = pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines()
        except OSError:
            return {}
        return {name: value.strip() for name, value in (line.split(":", 1) for line in lines)}

    def execute(self, *command):
        return run_podman("exec", self.id, *command)

    def is_running(self):
        return bool(self.status())

    def is_healthy(self):
        """Runs the image's health check once."""
        has_passed = run_podman("healthcheck", "run", self.id).returncode == 0
        if not has_passed:
            time.sleep(RETRY_SECONDS)
        return has_passed

    def wait(self):
        """Returns the exit status."""
        return int(podman("wait", self.id))

    def stop(self, seconds=machines.PATIENCE_SECONDS):
        """Sends the image's stop signal, and SIGKILL after that time. Returns the exit status."""
        podman("stop", f"--time={seconds}", self.id, seconds=seconds + machines.PATIENCE_SECONDS)
        return self.wait()

    def kill(self):
        run_podman("kill", self.id)  # fails if the container has just ended
        return self.wait()

    def log(self):
        return podman("logs", self.id)
