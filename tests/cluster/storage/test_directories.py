"""Data directories that are shared, archived, seeded, copied or lost. Each case follows the advice of its error."""
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import PATIENCE_SECONDS, wait_until

MANIFEST = "appendonlydir/appendonly.aof.manifest"


def path(server, name="dump.rdb"):
    return pathlib.Path(server.directory, name)


def new_node(*arguments):
    node = nodes.Cluster(build.SERVER, 1, arguments).nodes[0]
    path(node, "").mkdir()
    return node


def start(node):
    node.start()
    wait_until(lambda: node.has_logged_ready() or node.process.poll() is not None, "the start", [node])
    level = node.do("CONFIG", "GET", "raft-peer-protocol")[1]
    wait_until(lambda: f"level {level}\n" in path(node, "node").read_text(), "the feature level", [node])


def stop(server):
    server.process.terminate()
    expect(server.process.wait(PATIENCE_SECONDS), 0, "the status of a clean shutdown")


def refusal(server):
    """The output of a start that fails."""
    before = len(server.log()) if os.path.exists(server.log_path) else 0
    server.start()
    expect(server.process.wait(PATIENCE_SECONDS), 1, "the status of a refused start")
    return server.log()[before:]


def find(pattern, text):
    match = re.search(pattern, text)
    check(match, f"{pattern} in {text}")
    return match


def redis_files(value, *lines):
    """A stopped Redis, whose directory has a dump and an AOF."""
    redis = RedisServer("appendonly yes", *lines)
    wait_until(redis.accepts, "Redis listens", [redis])
    with Connection(redis) as client:
        expect([client.do("SET", "key", value), client.do("SAVE")], ["+OK"] * 2, "Redis writes its files")
    stop(redis)
    return redis


def tar(*arguments):
    """Status 1 says that a file changed meanwhile."""
    check(subprocess.run(["tar", *map(str, arguments)], capture_output=True, check=False).returncode <= 1, "tar")


def untar_over_later_files(node):
    archive = node.directory + ".tar"
    start(node)
    expect([node.do("SET", "key", "saved"), node.do("SAVE")], ["+OK"] * 2, "a backup")
    tar("-cf", archive, "-C", node.directory, ".")
    last = max(path(node, "").glob("log-*[0-9]"))
    node.do("SET", "key", "later")
    later = last.with_name(f"log-{int(last.name[4:]) + 3:010}")
    wait_until(lambda: node.do("SET", "padding", "x" * 2000000) and later.exists(), "more log segments", [node])
    stop(node)
    tar("-xf", archive, "-C", node.directory)


def test_untar_over_a_stopped_node():
    node = new_node()
    untar_over_later_files(node)
    for _ in range(2):
        dump, target = find(r"To restore (/\S+) \(of [^)]*\) without any later writes, rename it to (\S+) and restart",
                            refusal(node)).groups()
    files = {file.name for file in path(node, "").glob("log-*[0-9]")}
    pathlib.Path(dump).rename(target)
    start(node)
    expect([node.do("GET", "key"), node.do("DBSIZE")], ["saved", 1], "the data of the dump")
    check(files <= {file.name for file in path(node, "before-restore-1").iterdir()}, "the Raft log is kept")


def test_corrupt_log_without_a_dump(tmp_path):
    node = new_node("--logfile", str(tmp_path / "server.log"))
    node.start()
    nodes.wait_until_served([node])
    expect([node.do("SET", "key", "saved"), node.do("SAVE")], ["+OK"] * 2, "a backup")
    stop(node)
    backup = shutil.move(path(node), tmp_path)
    path(node, "log-0000000001").unlink()
    target = find(r"hamok-server: Can't start .* To restore a backup, copy it to (\S+) and restart", refusal(node))[1]
    shutil.copy(backup, target)
    node.start()
    nodes.wait_until_served([node])
    expect(node.do("GET", "key"), "saved", "the data of the backup")


@pytest.mark.smoke
def test_seed_before_each_start():
    node, seed = new_node(), path(redis_files("seed"))
    for count, end in enumerate((stop, stop, nodes.Node.kill, stop), 1):
        subprocess.run(["cp", seed, node.directory], check=True)
        start(node)
        expect([node.do("GET", "key"), node.do("INCR", "starts")], ["seed", count], "the seed and all later writes")
        end(node)
    expect([file.read_bytes() for file in path(node, "").glob("*.kept-*")], [seed.read_bytes()], "the kept copies")
    shutil.copy(path(redis_files("other")), node.directory)
    check("move it away" in refusal(node), "another dump is still refused")


def import_aof(form):
    """Returns a node that has imported a directory of Redis, that Redis, and the name of the file that it opens."""
    redis, node, name = redis_files("old"), new_node("--appendonly", "yes"), MANIFEST
    node.directory = node.command[node.command.index("--dir") + 1] = redis.directory
    if form == "single_file":
        name = "appendonly.aof"
        next(path(redis, "appendonlydir").glob("*.incr.aof")).rename(path(redis, name))
        shutil.rmtree(path(redis, "appendonlydir"))
    start(node)
    return node, redis, name


def read_from_redis(redis, *arguments):
    redis.command += arguments
    redis.start()
    wait_until(redis.accepts, "Redis listens", [redis])
    with Connection(redis) as client:
        wait_until(lambda: client.ask("PING") == "+PONG", "Redis has loaded its data", [redis])
        return client.do("GET", "key")


@pytest.mark.parametrize("form", ["manifest", "single_file"])
@pytest.mark.parametrize("end", [stop, nodes.Node.kill])
def test_back_to_redis_with_an_outdated_aof(form, end):
    node, redis, _ = import_aof(form)
    node.do("SET", "key", "new")
    end(node)
    check("Run SHUTDOWN SAVE on Hamok, and start Redis with appendonly no" in refusal(redis), "Redis names the remedy")
    start(node)
    node.ask("SHUTDOWN SAVE")
    expect(node.process.wait(PATIENCE_SECONDS), 0, "SHUTDOWN SAVE")
    expect(read_from_redis(redis, "--appendonly", "no"), "new", "the later write")


@pytest.mark.parametrize("form", ["manifest", "single_file"])
def test_back_to_redis_without_a_write(form):
    node, redis, _ = import_aof(form)
    expect(node.do("GET", "key"), "old", "the import")
    stop(node)
    expect(read_from_redis(redis), "old", "the AOF is still current")


@pytest.mark.parametrize("form", ["manifest", "single_file"])
def test_backup_of_an_outdated_aof(form):
    node, _, name = import_aof(form)
    node.do("SET", "key", "new")
    other = new_node()
    subprocess.run(["cp", "-r", *path(node, "").glob("appendonly*"), other.directory], check=True)
    retired, original = find(f"{name} is outdated.* rename (\\S+) to (\\S+)", refusal(other)).groups()
    path(other, retired).rename(path(other, original))
    start(other)
    expect(other.do("GET", "key"), "old", "the data of the AOF")
