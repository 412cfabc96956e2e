"""The releases, and their servers, built from the history of this checkout. Tests run only the last release. The
others name the recordings in stored/.

usage: python3 tests/versions/released.py FOLDER
builds the last release's server there"""
import fcntl
import os
import shutil
import subprocess
import sys

# Oldest first: the commit, and its feature level.
RELEASES = (
    ("28c461fb5f96e031dc487a3870e09a0180b72770", 3),
    ("93116a80f0399f7b92d78db8b177a6f9fa48972e", 4),
    ("ec303863aaca61d4d61fc7a5e25a708e1672f80a", 5),
    ("ce756e521482ed6f770a6202e341ebcf69874582", 5),
    ("8a6a9d2e739bb6f59591ecf263fda6b0fb119210", 6),
    ("a82b1c90d991b1c71990f7d47a21065197127a9b", 6),
    ("1dfb75a6c59650b0626ff9e26e630a2133cd7200", 7),
    ("0403d6799f364795fb494bd2b646414d9c21cec1", 8),
    ("e04cd963c94bc778db3d81e1bd3dbe2022ade953", 9),
    ("f86bc6ac039e87c88c39eb9557665f7162813f70", 10),
    ("5f36367da7c20e7a7573da5d47de1a073245888b", 11),
    ("6e87958497e694e31381f9285fe74c023392dbd6", 12),
    ("65f1e3f7cfe47844c12a2f46fef5a09b03cd64f5", 13),
    ("a32e37b80d787410eeb7a79e07a8ea3c4e546737", 14),
    ("b842c5bc5e14ce1129375c9fd41931e2e246d065", 15),
    ("69c0d659a50e2627e45c339723eeca19ec70eff6", 15),
    ("0ad7c742d990ade640aeee548157847edaa79a59", 16),
    ("54bfd935932473c5ec8c0088260ef65ad95ad35a", 17),
    ("21d60b57028ffe39bbcf4e33b626a621cf89ab95", 18),
    ("c6d4864af52c24682466155d0258a9e1188f14c5", 19),
    ("15937f8d938c7419ef590316afa42a32a59eb63a", 20),
    ("940a4c0ec23827db608c9b457ecae94786799ed0", 20),
    ("d06cc7ce7e56eb1dbc50e0622cd73c717dacb002", 21),
    ("31986e79a27e281bfac08a3b6e32f0fc6e9a1a46", 21),
    ("583e79d1356704364e8e656eb8e4daf12cd2a949", 21),
    ("bbaf4c02b3e9095fb833edc5421589f8fd33c552", 21),
    ("705e88e8e084ba7b2130156d812ab23ccf9c6f3d", 21),
    ("0629bbbc986ab086512a3746b4cea320cff984ec", 21),
    ("484061fb36a4905d31e3ef1d245e470347321e77", 21),
    ("966e146d2eb665dc31183f15d4a1e2c7dcfd8b6d", 21),
    ("74968c4cca3453944cc9155d6a6ca7e45b9a523d", 22),
    ("d04f3b03f02447e74c24490d9373edd605e4fe41", 23),
    ("7965ca1056ac5884bb9f2d9cb5928a02052e4d15", 24),
)
LEVELS = {commit[:7]: level for commit, level in RELEASES}
NAMES = tuple(LEVELS)
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SERVER = "src/server/hamok-server"
FETCH_SECONDS = 120
# Unoptimised: it compiles three times as fast, and serves a test as well.
# Warnings, debug information and the locations of macro expansions would take another third of the time.
OPTIONS = ("-Dbuildtype=plain", "-Dtests=false", "-Dwerror=false", "-Dwarning_level=0", "-Ddebug=false",
           "-Db_staticpic=false", "-Dc_args=-w -pipe -ftrack-macro-expansion=0")


class Unavailable(Exception):
    """There is no old server to be had; the text says why."""


def clean_environment():
    """Without what a git hook or a sanitizer's run has put there."""
    return {name: value for name, value in os.environ.items()
            if not name.startswith(("GIT_", "MESON", "MALLOC_")) and name != "LD_PRELOAD"}


def git(*arguments, timeout=None):
    environment = dict(clean_environment(), GIT_TERMINAL_PROMPT="0",
                       GIT_SSH_COMMAND="ssh -o BatchMode=yes")
    return subprocess.run(["git", "-C", ROOT, *arguments], capture_output=True, timeout=timeout,
                          env=environment, stdin=subprocess.DEVNULL, check=False)


def reason(output):
    """What git says of its failure."""
    lines = output.decode(errors="replace").strip().splitlines() or ["no reason given"]
    return next((line for line in lines if line.startswith(("fatal:", "error:"))), lines[-1])


def find_commit(name):
    """It is in this checkout's history, or is fetched into a shallow one."""
    commit = next(commit for commit, _ in RELEASES if commit.startswith(name))
    if shutil.which("git") is None:
        raise Unavailable("there is no git")
    if git("cat-file", "-e", commit + "^{commit}").returncode == 0:
        return commit
    shallow = git("rev-parse", "--is-shallow-repository")
    if shallow.returncode != 0:
        raise Unavailable(f"there is no history here: {reason(shallow.stderr)}")
    if shallow.stdout.strip() != b"true":
        raise Unavailable(f"the history of {ROOT} does not have {name}")
    try:
        fetched = git("fetch", "--quiet", "--depth=1", "--no-tags", "--no-write-fetch-head",
                      "origin", commit, timeout=FETCH_SECONDS)
    except subprocess.TimeoutExpired:
        raise Unavailable(f"this clone is shallow, and its origin did not send {name} within "
                          f"{FETCH_SECONDS} s") from None
    if fetched.returncode != 0:
        raise Unavailable(f"this clone is shallow, and its origin does not send {name}: "
                          f"{reason(fetched.stderr)}")
    return commit


def unpack_sources(name, directory):
    commit = find_commit(name)
    os.makedirs(directory)
    with subprocess.Popen(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE,
                          env=clean_environment()) as archive:
        subprocess.run(["tar", "-x", "-C", directory], stdin=archive.stdout, check=True)
    if archive.returncode != 0:
        raise Unavailable(f"git archive {name} failed")


def build(name, directory):
    """Sources and build folder (`build` in it) in an empty directory."""
    unpack_sources(name, directory)
    for command in (["meson", "setup", "build", *OPTIONS], ["ninja", "-C", "build", SERVER]):
        done = subprocess.run(command, cwd=directory, capture_output=True, env=dict(clean_environment(), CC="gcc"),
                              stdin=subprocess.DEVNULL, check=False)
        if done.returncode != 0:
            output = (done.stdout + done.stderr).decode(errors="replace")
            raise RuntimeError(f"{name} can't be built any more:\n{output[-3000:]}")


def server(name, folder):
    """The path of a release's server below this folder; built if it is not there. Raises
    Unavailable."""
    path = os.path.join(folder, f"hamok-server-{name}")
    if os.path.exists(path):
        return path
    os.makedirs(folder, exist_ok=True)
    with open(os.path.join(folder, f"{name}.lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(path):
            work = os.path.join(folder, name)
            shutil.rmtree(work, ignore_errors=True)
            build(name, work)
            os.rename(os.path.join(work, "build", SERVER), path)
            shutil.rmtree(work)
    return path


if __name__ == "__main__":
    print(server(NAMES[-1], sys.argv[1]))
