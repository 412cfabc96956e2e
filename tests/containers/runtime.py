"""Builds the container image and runs it with bubblewrap, as a container engine would."""
import hashlib
import json
import os
import pathlib
import select
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tests/cluster"), str(ROOT / "tests/package")]

import machines  # noqa: E402

# Those of Docker's default capabilities that concern files and users.
ROOT_CAPABILITIES = ["CHOWN", "DAC_OVERRIDE", "FOWNER", "SETGID", "SETUID"]


def require(*programs):
    """Skips the test unless it runs as root and has these programs."""
    if os.geteuid() != 0:
        machines.skip("needs root")
    tools = os.environ.get("HAMOK_CONTAINER_TOOLS")
    if tools and tools not in os.environ["PATH"].split(":"):
        os.environ["PATH"] += ":" + tools
    missing = [program for program in programs if shutil.which(program) is None]
    if missing:
        machines.skip(f"needs {', '.join(missing)}: see tests/containers/README.md")


def isolate():
    """Restarts the test in its own namespaces. Returns a directory that disappears with them."""
    machines.isolate()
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


def prepare(cache, server, *programs):
    """Builds the image while the apt mirror is reachable, then isolates the test. Returns (image, directory)."""
    require("buildah", "bwrap", "debootstrap", *programs)
    cache = pathlib.Path(cache).resolve()
    if os.environ.get("HAMOK_ISOLATED") != "yes":
        build_archive(cache, server)
    work = isolate()
    return Image(cache / "image.tar", work / "root"), work


class Image:
    """An unpacked archive. `size` is the sum of its layers, which is what Docker reports."""

    def __init__(self, path, root):
        self.root = root
        self.size = 0
        root.mkdir()
        with tarfile.open(path) as archive:
            (manifest,) = json.load(archive.extractfile("manifest.json"))
            self.config = json.load(archive.extractfile(manifest["Config"]))["config"]
            for name in manifest["Layers"]:
                layer = archive.extractfile(name).read()
                self.size += len(layer)
                machines.run("tar", "-x", "--numeric-owner", "-C", root, input=layer)
        for whiteout in list(root.rglob(".wh.*")):
            machines.run("rm", "-rf", whiteout, whiteout.with_name(whiteout.name.removeprefix(".wh.")))
        self.environment = dict(item.split("=", 1) for item in self.config["Env"])

    def user(self, name):
        """(uid, gid) of a user in the image."""
        rows = (line.split(":") for line in (self.root / "etc/passwd").read_text().splitlines())
        return next((int(row[2]), int(row[3])) for row in rows if row[0] == name)

    def create_mount_point(self, target, source):
        path = self.root / target.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        if os.path.isdir(source):
            path.mkdir(exist_ok=True)
        else:
            path.touch()

    def create_volume(self, path):
        """Like a new Docker volume, it has the owner of the image's /data."""
        machines.run("cp", "-a", self.root / "data", path)
        return path


class Container:
    """Process 1 of its own PID namespace, on the image's read-only root. A user other than root has no capabilities.

    `host` is a network.Host. `volumes` and `files` map paths in the container to writable and read-only sources."""

    def __init__(self, image, host, log, arguments=None, *, entrypoint=None, user=(0, 0), environment=None,
                 volumes=None, files=None, capabilities=ROOT_CAPABILITIES):
        self.log_path = log
        self.user = user
        self.environment = {**image.environment, **(environment or {})}
        command = [*(entrypoint or image.config["Entrypoint"]),
                   *(arguments or ([] if entrypoint else image.config["Cmd"]))]
        if user[0] != 0:
            capabilities = ["SETUID", "SETGID"]
            command = ["setpriv", f"--reuid={user[0]}", f"--regid={user[1]}", "--clear-groups", "--inh-caps=-all",
                       *command]
        options = ["--ro-bind", image.root, "/", "--dev", "/dev", "--proc", "/proc", "--unshare-pid", "--as-pid-1",
                   "--unshare-uts", "--hostname", host.name, "--chdir", image.config["WorkingDir"], "--cap-drop", "ALL"]
        for capability in capabilities:
            options += ["--cap-add", f"CAP_{capability}"]
        for option, mounts in (("--bind", volumes or {}), ("--ro-bind", {**host.files, **(files or {})})):
            for target, source in mounts.items():
                image.create_mount_point(target, source)
                options += [option, source, target]
        reader, writer = os.pipe()
        with open(log, "ab") as output:
            self.process = subprocess.Popen(
                [shutil.which("nsenter"), f"--net={host.namespace}", shutil.which("bwrap"), "--info-fd", str(writer),
                 *options, *command], env=self.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                pass_fds=[writer], umask=0o022)
        os.close(writer)
        with open(reader, encoding="ascii") as information:
            self.pid = json.load(information)["child-pid"]
        # Until bwrap has executed the command, the root file system is not in place.
        while self.process.poll() is None and self.status().get("Name") == "bwrap":
            select.select([], [], [], 0.01)

    def status(self):
        """The fields of /proc/PID/status, or none if the process has ended."""
        try:
            lines = pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines()
        except OSError:
            return {}
        return {name: value.strip() for name, value in (line.split(":", 1) for line in lines)}

    def exec_prefix(self):
        """The words that run a command in this container, like "docker exec"."""
        return ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", "--uts", "--root", "--wd",
                f"--setuid={self.user[0]}", f"--setgid={self.user[1]}", "/usr/bin/env", "-i",
                *(f"{name}={value}" for name, value in self.environment.items())]

    def execute(self, *command):
        return subprocess.run([*self.exec_prefix(), *command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False, timeout=machines.PATIENCE_SECONDS)

    def is_running(self):
        return self.process.poll() is None

    def wait(self, seconds=machines.PATIENCE_SECONDS):
        """Returns the exit status. Kills the container if it still runs after that time."""
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            return self.stop(signal.SIGKILL)

    def stop(self, number=signal.SIGTERM, seconds=machines.PATIENCE_SECONDS):
        try:
            if self.is_running():
                os.kill(self.pid, number)
        except ProcessLookupError:
            pass
        return self.wait(seconds)

    def log(self):
        return self.log_path.read_text(errors="replace")
