"""A node never destroys a file of the user's, accepts its own leftovers, and explains files that it may not use."""
import os
import pathlib
import re
import shlex
import shutil
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.waits import PATIENCE_SECONDS, wait_until
from versions import old_releases

pytestmark = pytest.mark.no_sanitizers

FILES = """node vote vote.copy log-0000000001 log-0000000007 snapshot.rdb known-dumps access skips apply-marker
    lua-probe bootstrap configured recovered lock last-run unsynced unsynced-stream admin.sock recovery.tmp
    recovery.part before-restore.part damaged-snapshot.rdb damaged-log-0000000001 node.new vote.new vote.copy.new
    log-0000000002.new known-dumps.new access.new skips.new configured.new last-run.new
    rescued-data.rdb snapshot-import.tmp snapshot-draft.tmp snapshot-20270104-1.tmp""".split()
FOLDERS = ["raft-history", "search-graphs", "cluster-backups"]
UNRELATED = """redis.conf package.json package-lock.json yarn.lock node_modules/a/index.js lost+found/1 .git/HEAD
    log/server.log logs/access log-1 log-2027.txt access.log access-2027-report.tmp bootstrap.css bootstrap.new lock.new
    snapshot.txt snapshots/a.tmp damaged-photo.png node.js nodes.conf vote.py raft-history/notes search-graphs/new
    search-graphs/chart.svg cluster-backups/backup.tmp cluster-backups/backup-monday.rdb""".split()
EMPTY_DUMP = b"REDIS0009\xff" + bytes(8)
OTHER_USER = 12345
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def new_node(*arguments):
    node = nodes.Cluster(build.SERVER, 1, arguments).nodes[0]
    os.mkdir(node.directory)
    return node


def path(node, name=""):
    return pathlib.Path(node.directory, name)


def write(node, name, data=b"the user's\n"):
    path(node, name).parent.mkdir(parents=True, exist_ok=True)
    path(node, name).write_bytes(data)


def empty(node):
    shutil.rmtree(node.directory)
    os.mkdir(node.directory)


def contents(node):
    return {file: file.is_file() and file.read_bytes() for file in path(node).rglob("*")}


def start(node):
    node.start()
    nodes.wait_until_served([node])


def stop(node):
    node.process.terminate()
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the status of a clean shutdown")


def refusal(command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    expect(done.returncode, 1, f"the status of {command}: {done.stdout}{done.stderr}")
    return done.stderr or done.stdout.splitlines()[-2]


def expect_untouched(node, name, *options):
    before = contents(node)
    error = refusal(node.command + list(options))
    check(f"'{name}'" in error and "--dir" in error, f"{name}: {error}")
    expect(contents(node), before, f"the directory with {name}")


# --- the user's files ------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("kind", ["file", "folder", "link"])
def test_reserved_names(kind):
    node = new_node()
    for name in FILES + (FOLDERS if kind != "folder" else []):
        empty(node)
        write(node, {"file": name, "folder": f"{name}/new/file", "link": "target"}[kind])
        if kind == "link":
            path(node, name).symlink_to("target")
        expect_untouched(node, name)


@pytest.mark.smoke
def test_every_kind_of_start():
    node = new_node()
    write(node, "bootstrap")
    write(node, "access", b"0123456789abcdef0123456789abcdef\n")
    peers = f"127.0.0.1:{node.address[1]},127.0.0.1:{nodes.free_port([])}"
    for options in [], ["--check-config"], ["--cluster", peers], ["--join", peers.split(",")[1]]:
        expect_untouched(node, "access', 'bootstrap", *options)
    for dump in "dump.rdb", "restore.rdb":
        write(node, dump, EMPTY_DUMP)
        expect_untouched(node, "bootstrap")
    check("create a directory for it, and name that with --dir" in refusal(node.command), "the advice")
    path(node, "hamok-data").mkdir()
    node.command += ["--dir", "hamok-data"]
    node.command[:0] = ["env", "--chdir", node.directory]
    start(node)
    expect(path(node, "bootstrap").read_text(), "the user's\n", "the advice works")


def test_offline_tools():
    node = new_node()
    for name in "node", "lock", "recovery.part/new/file", "recovery.tmp/file":
        write(node, name)
        before = contents(node)
        for options in ["--recover", "--confirm", "1"], ["--export", node.directory + ".rdb"], ["--list"]:
            refusal([build.SERVER, "--dir", node.directory, *options])
            expect(contents(node), before, f"{options} beside {name}")


def test_unrelated_files_outlast_a_node():
    node = new_node()
    for name in UNRELATED:
        write(node, name)
    write(node, "dump.rdb", EMPTY_DUMP)
    for _ in range(2):
        start(node)
        expect([node.do("SET", "a", 1), node.do("SAVE")], ["+OK"] * 2, "a snapshot")
        stop(node)
    expect([name for name in UNRELATED if not path(node, name).exists()], [], "deleted files")
    # A new file of the node needs a row in own_files.c.
    created = set(os.listdir(node.directory)) - {name.split("/")[0] for name in UNRELATED}
    for name in created - {"dump.rdb", "dump.rdb.kept-1"}:
        empty(node)
        write(node, name)
        expect_untouched(node, name)


# --- leftovers -------------------------------------------------------------------------------------------------------

FIRST_START = ["--raft-fsync", "no", "--requirepass", "", "--maxmemory", "1gb", "--admin-socket", "yes",
               "--raft-election-timeout", "50", "--raft-heartbeat-interval", "10"]


@pytest.mark.parametrize("seed", [None, "dump.rdb", "restore.rdb"])
@pytest.mark.parametrize("by_release", [False, True], ids=["this_build", "last_release"])
@old_releases.MAY_COMPILE
def test_interrupted_first_start(by_release, seed):
    program = old_releases.server() if by_release else build.SERVER
    node = new_node(*FIRST_START)
    for step in range(1, 100):
        empty(node)
        if seed is not None:
            write(node, seed, EMPTY_DUMP)
        killed = subprocess.run(["env", "LD_PRELOAD=" + build.preload("failing_step"), f"HAMOK_FAILING_STEP=-{step}",
                                 program, *node.command[1:]], capture_output=True, timeout=PATIENCE_SECONDS, check=False)
        expect(killed.returncode, -9, f"step {step}")
        had_identity = path(node, "node").exists()
        start(node)
        node.kill()
        if had_identity:
            break


@pytest.mark.parametrize("data", [b"", bytes(4096)], ids=["empty", "zeros"])
def test_blank_files(data):
    node = new_node()
    after_identity = re.compile(r"vote(\.copy)?|log-\d+|snapshot\.rdb|admin\.sock|recovery\..*|before-restore\.part")
    for name in FILES:
        if not after_identity.fullmatch(name):
            write(node, name, data)
    write(node, "node.new", b"hamok-no")
    start(node)


def test_unfinished_snapshots():
    """They stay if the directory is emptied while the node writes them."""
    node = new_node()
    for name in "0f18d13c-4b9", "s0f18d13c-4b9", "r0f18d13c-4b9", "dump1a2b3c4d5e6":
        write(node, f"snapshot-{name}.tmp", EMPTY_DUMP[:12])
    write(node, "snapshot-p0f18d13c-4b9.tmp", b"receipts")
    start(node)


@pytest.mark.parametrize("identity", [None, b"", b"garbage"])
def test_lost_identity(identity):
    """Without its data too, the node starts anew beside its other files."""
    node = new_node(*FIRST_START)
    start(node)
    expect(node.do("SAVE"), "+OK", "SAVE")
    node.kill()
    path(node, "node").unlink()
    if identity is not None:
        write(node, "node", identity)
    before = contents(node)
    check("the file 'node' is missing or corrupt: restore that file" in refusal(node.command), "the refusal")
    expect(contents(node), before, "the directory")
    for pattern in "node", "vote", "vote.copy", "log-*[0-9]", "snapshot*":
        for file in path(node).glob(pattern):
            file.unlink()
    start(node)


# --- permissions -----------------------------------------------------------------------------------------------------

def service_node():
    """A stopped node of a user other than root."""
    node = new_node()
    os.chmod(path(node).parent, 0o755)
    os.chown(node.directory, OTHER_USER, OTHER_USER)
    program = shutil.copy(build.SERVER, path(node).parent)
    node.command[:1] = ["setpriv", f"--reuid={OTHER_USER}", f"--regid={OTHER_USER}", "--clear-groups",
                        "--pdeathsig=KILL", program]
    start(node)
    expect([node.do("SET", "key", "kept"), node.do("SAVE")], ["+OK"] * 2, "a snapshot")
    stop(node)
    return node


def denial(name):
    return re.compile(rf"Permission denied: \S*{name} is owned by root \(uid 0\) with mode 0\d+, and this process runs "
                      rf"as uid {OTHER_USER}: ")


@as_root
def test_one_start_as_root():
    node = service_node()
    as_user, node.command = node.command, node.command[5:]
    start(node)
    expect(node.do("SAVE"), "+OK", "SAVE")
    stop(node)
    node.command = as_user
    error = refusal(node.command)
    check(denial("").search(error) and "backup" not in error and "disk" not in error, error)
    check(denial("").search(refusal([*as_user[:6], "--dir", node.directory, "--list"])), "an offline tool")
    subprocess.run(shlex.split(re.search(r"run (chown -R \d+ '.*')", error)[1]), check=True)
    start(node)
    expect(node.do("GET", "key"), "kept", "the data")


@as_root
@pytest.mark.parametrize("mode", [0o600, 0o644], ids=["unreadable", "read-only"])
def test_each_file_of_root(mode):
    """The node either works without the file, or names its owner. It never takes the file for a corrupt one."""
    node = service_node()
    original = shutil.copytree(node.directory, node.directory + "-copy")
    for name in sorted(set(os.listdir(original)) - {"dump.rdb"}) + [""]:
        shutil.rmtree(node.directory)
        shutil.copytree(original, node.directory)
        subprocess.run(["chown", "-R", str(OTHER_USER), node.directory], check=True)
        os.chown(path(node, name), 0, 0)
        os.chmod(path(node, name), mode if path(node, name).is_file() else 0o755)
        os.remove(node.log_path)
        node.start()
        wait_until(lambda: node.process.poll() is not None or node.ask("SET other 1") == b"+OK\r\n", name, [node])
        has_ended, log = node.process.poll() is not None, node.log()
        node.kill()
        check(not has_ended or denial(name).search(log), f"{name}: {log}")
        check(not re.search("corrupt|[Rr]epair the disk|check the disk|from a backup", log), f"{name}: {log}")
        check(not list(path(node).glob("damaged-*")), f"{name}: nothing is set aside")


@as_root
def test_files_outside_the_directory():
    node = service_node()
    secret = path(node).parent / "secret"
    secret.write_text("")
    secret.chmod(0o600)
    for options in (["--aclfile", secret], ["--logfile", secret], ["--include", secret], ["--requirepass-file", secret],
                    ["--tls-port", nodes.free_port([]), "--tls-cert-file", secret, "--tls-key-file", secret],
                    ["--dir", secret.parent], ["--unixsocket", secret.parent / "socket"]):
        error = refusal(node.command + list(map(str, options)))
        check(denial("").search(error) and "chown -R" not in error, f"{options}: {error}")
    secret.chmod(0o644)
    node.command[6:6] = [str(secret), "--aclfile", str(secret)]
    start(node)
    check(denial(secret.parent.name).search(node.do("CONFIG", "REWRITE")), "CONFIG REWRITE names the directory")
    check(node.do("ACL", "SAVE").startswith("-ERR"), "ACL SAVE fails")
    wait_until(lambda: re.search(f"ACL SAVE .*{denial(secret.parent.name).pattern}", node.log()), "the reason", [node])
