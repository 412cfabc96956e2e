"""Builds the container image and runs it under Podman, with a store that only the test uses."""
import atexit
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]

from package import machines

# Podman's default limits exceed what a sandbox may allow. The relative cgroup parent keeps each container within the
# limits of the test itself, and leaves no cgroup behind.
RUN_OPTIONS = ["--ulimit=nofile=10240:10240", "--ulimit=nproc=1024:1024", "--cgroup-parent=.", "--cgroups=no-conmon",
               "--pull=never", "--http-proxy=false"]
NO_PRIVILEGES = ["--cap-drop=ALL", "--security-opt=no-new-privileges"]


def require(*programs):
    """Skips the test unless it runs as root and has these programs."""
    if os.geteuid() != 0:
        machines.skip("needs root")
    tools = os.environ.get("HAMOK_CONTAINER_TOOLS")
    if tools:
        os.environ["PATH"] = f"{tools}:{os.environ['PATH']}"
    missing = [program for program in programs if shutil.which(program) is None]
    if missing:
        machines.skip(f"needs {', '.join(missing)}: see tests/containers/README.md")


def fork_init():
    """Returns in a child. Process 1 stays behind to reap orphans, because Podman takes a zombie for a live process."""
    test = os.fork()
    while test != 0:
        pid, status = os.wait()
        if pid == test:
            os._exit(os.waitstatus_to_exitcode(status))


def isolate():
    """Restarts the test in its own namespaces. Returns a directory that disappears with them."""
    machines.isolate()
    fork_init()
    machines.run("ip", "link", "set", "lo", "up")
    work = pathlib.Path(tempfile.mkdtemp(dir="/run"))
    work.chmod(0o755)
    return work


def build_archive(cache, server):
    """Runs scripts/image with a store of its own, which keeps the base system and the layers between runs."""
    cache.mkdir(parents=True, exist_ok=True)
    inputs = [ROOT / "scripts/image", *(ROOT / "scripts/container").glob("*"), *([server] if server else [])]
    digest = hashlib.sha256(b"".join(pathlib.Path(path).read_bytes() for path in sorted(map(str, inputs))
                                     if os.path.isfile(path))).hexdigest()
    stamp = cache / "image.inputs"
    if server and stamp.exists() and stamp.read_text() == digest:
        return
    stamp.unlink(missing_ok=True)
    storage = cache / "storage.conf"
    storage.write_text(f'[storage]\ndriver = "vfs"\ngraphroot = "{cache}/store"\nrunroot = "{cache}/run"\n')
    environment = dict(os.environ, CONTAINERS_STORAGE_CONF=str(storage), BUILDAH_ISOLATION="chroot")
    done = subprocess.run([ROOT / "scripts/image", "--debootstrap", "--archive", cache / "image.tar",
                           *(["--server", server] if server else [])], env=environment, check=False,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        sys.exit(done.stdout)
    machines.run("buildah", "rmi", "--prune", env=environment, stdout=subprocess.DEVNULL)
    stamp.write_text(digest)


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
        machines.skip(f"podman {arguments[0]} fails on this machine: {done.stdout.strip()}")


def prepare(cache, server, *programs):
    """Builds the image while the apt mirror is reachable, then isolates the test. Returns (image, directory)."""
    require("buildah", "debootstrap", "podman", "runc", *programs)
    cache = pathlib.Path(cache).resolve()
    if os.environ.get("HAMOK_ISOLATED") != "yes":
        build_archive(cache, server)
    work = isolate()
    configure_podman(work)
    require_podman_to("info")
    atexit.register(remove_containers)
    image = Image(cache / "image.tar")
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
        self.pid = self.state()["Pid"]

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
        return run_podman("healthcheck", "run", self.id).returncode == 0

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
