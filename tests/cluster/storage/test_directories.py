"""Data directories that are shared, archived, seeded, copied or lost. Each case follows the advice of its error."""
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import build, nodes, web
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


def set_option(node, name, value):
    node.command[node.command.index(name) + 1] = str(value)
    if name == "--port":
        node.address = (node.address[0], value)
    elif name == "--bind":
        node.address = (value, node.address[1])
    elif name == "--dir":
        node.directory = value


@pytest.mark.parametrize("end", [stop, nodes.Node.kill])
def test_two_instances_in_one_directory(end):
    """As with Debian's redis-server@.service."""
    first, second = instances = [new_node("--dbfilename", f"dump-{name}.rdb") for name in ("first", "second")]
    own_directory = second.directory
    set_option(second, "--dir", first.directory)
    for name in "first", "second":
        shutil.copy(path(redis_files(name)), path(first, f"dump-{name}.rdb"))
    start(first)
    first.do("SET", "later", 1)
    check("choose another --dir" in refusal(second), "while the first runs")
    end(first)
    for _ in range(2):
        dump = find(r"set dir to a new directory for this one, and move its (\S+) and any AOF there",
                    refusal(second))[1]
    shutil.move(path(first, dump), own_directory)
    set_option(second, "--dir", own_directory)
    for node in instances:
        start(node)
    expect([node.do("MGET", "key", "later") for node in instances], [["first", "1"], ["second", None]], "their data")


@pytest.mark.parametrize("option", ["--appendfilename", "--appenddirname"])
def test_two_instances_with_their_own_aof(option):
    first, second = instances = [new_node("--appendonly", "yes", option, name) for name in ("first", "second")]
    own_directory = second.directory
    set_option(second, "--dir", first.directory)
    start(first)
    first.do("SET", "key", "first")
    stop(first)
    for _ in range(2):
        find(f'{option[2:]} "first".* set dir to a new directory for this one, and move its AOF there', refusal(second))
    set_option(second, "--dir", own_directory)
    for node in instances:
        start(node)
    expect([node.do("GET", "key") for node in instances], ["first", None], "their data")


def test_one_instance_with_a_changed_aof():
    node = new_node("--appendonly", "no", "--appendfilename", "a.aof")

    def restart(what, **options):
        stop(node)
        for name, value in options.items():
            set_option(node, f"--{name}", value)
        start(node)
        expect(node.do("GET", "key"), "own", what)

    start(node)
    node.do("SET", "key", "own")
    restart("appendonly is turned on", appendonly="yes", port=nodes.free_port([]))
    restart("another name", appendfilename="b.aof")
    restart("appendonly is turned off", appendonly="no", port=nodes.free_port([]))
    node.kill()
    record = path(node, "last-run")
    record.write_text("".join(record.read_text().splitlines(keepends=True)[:10]))  # as 0.23 writes it
    set_option(node, "--port", nodes.free_port([]))
    set_option(node, "--appendfilename", "c.aof")
    start(node)
    expect(node.do("GET", "key"), "own", "a directory of 0.23")


@pytest.mark.parametrize("option", ["--port", "--unixsocket", "--bind"])
def test_one_instance_with_new_names(option, tmp_path):
    node = new_node("--dbfilename", "a.rdb", "--unixsocket", str(tmp_path / "a"), "--bind", "127.0.0.1")
    start(node)
    node.do("SET", "key", "own")
    stop(node)
    address = {"--port": nodes.free_port([]), "--unixsocket": tmp_path / "b", "--bind": "127.0.0.2"}[option]
    set_option(node, option, address)
    set_option(node, "--dbfilename", "b\n.rdb")
    check("in two separate starts" in refusal(node), "both at once")
    for dump in "a.rdb", "b\n.rdb":
        set_option(node, "--dbfilename", dump)
        start(node)
        expect(node.do("GET", "key"), "own", "one change at a time")
        stop(node)
    record = path(node, "last-run")
    record.write_text("".join(record.read_text().splitlines(keepends=True)[:6]))  # as 0.22 writes it
    set_option(node, "--port", nodes.free_port([]))
    set_option(node, "--dbfilename", "c.rdb")
    start(node)
    expect(node.do("GET", "key"), "own", "a directory of an earlier release")


@pytest.mark.parametrize("is_kept", [False, True])
def test_names_changed_by_command(is_kept):
    node, port = new_node("--dbfilename", "a.rdb", "--enable-protected-configs", "yes"), nodes.free_port([])
    start(node)
    expect(node.do("CONFIG", "SET", "dbfilename", "b.rdb", "port", port), "+OK", "CONFIG SET")
    stop(node)
    if is_kept:
        set_option(node, "--port", port)
        set_option(node, "--dbfilename", "b.rdb")
    start(node)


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
    later = last.with_name(f"log-{int(last.name[4:]) + 4:010}")  # The newest three are blank spares.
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


@pytest.mark.parametrize("is_foreign, reason", [(False, "To restore"), (True, "belongs to another cluster or node")])
def test_daemon_that_cannot_read_its_log(is_foreign, reason):
    node, other = pair = new_node(), new_node()
    for server in pair:
        start(server)
        stop(server)
    path(node, "log-0000000001").unlink()
    if is_foreign:
        shutil.copy(path(other, "log-0000000001"), node.directory)
    options = ["--daemonize", "yes", "--pidfile", path(node, "pid"), "--logfile", path(node, "server.log")]
    done = subprocess.run(node.command + options, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    expect((done.returncode, reason in done.stderr), (1, True), f"the parent reports the failure: {done.stderr}")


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


def test_copy_of_a_member():
    """Another loopback address stands for another machine."""
    with nodes.Cluster(build.SERVER, 3, ["--bind", "127.0.0.1", "--raft-unsealed-timeout", "500"]) as members:
        member = members.follower()
        nodes.await_ok(member, "SET key shared")
        stop(member)
        copy = nodes.Node(build.SERVER, member.address[1], member.directory + "-copy", member.command[5:])
        copy.command[copy.command.index("--bind") + 1] = "127.0.0.2"
        copy.address = ("127.0.0.2", member.address[1])
        subprocess.run(["cp", "-a", member.directory, copy.directory], check=True)
        member.start()
        copy.start()
        wait_until(lambda: copy.ask("GET key").startswith(b"-CLUSTERDOWN"), "the copy finds no leader", [copy])
        options = find("stop this node and run hamok-server (.*)", copy.do("GET", "key"))[1].split()
        stop(copy)
        command = [build.SERVER, *(copy.directory if word == "DIR" else word for word in options)]
        asked = subprocess.run(command, capture_output=True, text=True, check=False).stderr
        subprocess.run(command + find("repeat the command with (.*)", asked)[1].split(), check=True)
        start(copy)
        expect(copy.do("GETSET", "key", "own"), "shared", "the copy has the data")
        nodes.wait_until_served(members)
        expect([node.do("GET", "key") for node in members], ["shared"] * 3, "the cluster is unchanged")


def test_member_with_an_empty_volume():
    with nodes.Cluster(build.SERVER, 3) as members:
        member = members.follower()
        nodes.await_ok(member, "SET key shared")
        member.kill()
        shutil.rmtree(member.directory)
        member.start()
        wait_until(lambda: b"RAFT ADD" in member.ask("GET key"), "the error names the command", [member])
        command = find(r"^-LOADING .* run on a member: (RAFT ADD \S+ REPLACE \d+)$", member.do("GET", "key"))[1]
        check(command.encode() in member.ask("RAFT STATUS"), "so does RAFT STATUS")
        expect(next(node for node in members if node is not member).do(*command.split()), 4, "the new id")
        nodes.wait_until_served(members)
        expect(member.do("GET", "key"), "shared", "the data")
        check(b"RAFT ADD" not in member.ask("RAFT STATUS"), "the advice is gone")


def import_aof(form):
    """Returns a node that has imported a directory of Redis, that Redis, and the name of the file that it opens."""
    redis, node, name = redis_files("old"), new_node("--appendonly", "yes"), MANIFEST
    set_option(node, "--dir", redis.directory)
    if form == "single_file":
        name = "appendonly.aof"
        next(path(redis, "appendonlydir").glob("*.incr.aof")).rename(path(redis, name))
        shutil.rmtree(path(redis, "appendonlydir"))
    start(node)
    return node, redis, name


def test_restart_before_the_bootstrap_with_an_aof():
    redis = redis_files("new")
    members = nodes.Cluster(build.SERVER, 2, ["--appendonly", "yes"]).nodes
    first = members[0]
    shutil.copytree(path(redis, "appendonlydir"), path(first, "appendonlydir"))
    shutil.copy(path(redis_files("stale")), first.directory)
    first.start()
    wait_until(path(first, "node").exists, "the node waits for the other one", [first])
    first.kill()
    for node in members:
        node.start()
    nodes.wait_until_served(members)
    expect([node.do("GET", "key") for node in members], ["new"] * 2, "the data of the AOF")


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


def test_back_to_redis_with_the_old_data():
    node, redis, name = import_aof("manifest")
    node.do("SET", "key", "new")
    stop(node)
    next(path(redis, "").rglob(find(r"rename the (\S+) file back", refusal(redis))[1])).rename(path(redis, name))
    expect(read_from_redis(redis), "old", "the data of the AOF")


@pytest.mark.parametrize("form", ["manifest", "single_file"])
@pytest.mark.parametrize("is_renamed_back", [False, True])
def test_first_write_in_the_second_run(form, is_renamed_back):
    node, redis, name = import_aof(form)
    stop(node)
    if is_renamed_back:
        path(node, name + ".imported").rename(path(node, name))
    start(node)
    expect(node.do("GETSET", "key", "new"), "old", "the import")
    node.kill()
    check("OUTDATED AOF" in refusal(redis), "Redis does not serve the old data")


def new_node_beside_redis():
    redis, node = redis_files("old"), new_node("--appendonly", "yes")
    expect(read_from_redis(redis), "old", "Redis runs")
    set_option(node, "--dir", redis.directory)
    return node, redis


def test_aof_of_a_running_redis():
    node, redis = new_node_beside_redis()
    subprocess.run([*node.command, "--check-config"], check=True, capture_output=True, timeout=PATIENCE_SECONDS)
    find(r"incr.aof open for writing.* stop that Redis", refusal(node))
    with Connection(redis) as client:
        client.do("SET", "key", "new")
    stop(redis)
    start(node)
    expect(node.do("GET", "key"), "new", "the last write of Redis")


def start_beside_redis():
    """Only a replica may import the AOF of a running Redis, because it gets the later writes."""
    node, redis = new_node_beside_redis()
    with Connection(redis) as client:
        client.do("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    node.command += ["--replicaof", *map(str, redis.address)]
    start(node)
    wait_until(lambda: "master_link_status:up" in node.do("INFO", "replication"), "the sync", [node])
    expect([node.do("REPLICAOF", "NO", "ONE"), node.do("GETSET", "key", "trial")], ["+OK", "old"], "the import")
    return node, redis


def test_redis_stops_after_the_import():
    node, redis = start_beside_redis()
    stop(redis)
    stop(node)
    check("OUTDATED AOF" in refusal(redis), "only the node has later writes")


def test_aof_that_changed_after_the_import():
    node, redis = start_beside_redis()
    with Connection(redis) as client:
        client.do("SET", "key", "new")
    stop(redis)
    stop(node)
    start(node)
    stop(node)
    expect(read_from_redis(redis), "new", "the writes of Redis")


def test_trial_beside_a_running_redis():
    """That Redis has the later writes, and must be able to restart."""
    node, redis = start_beside_redis()
    stop(node)
    start(node)
    stop(node)
    with Connection(redis) as client:
        client.do("SET", "key", "new")
    stop(redis)
    expect(read_from_redis(redis), "new", "the AOF is still current")


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("is_running", [False, True])
def test_aof_of_another_user(is_running):
    """Without CAP_LEASE, as in a container, the kernel does not tell whether such a file has a writer."""
    redis, node = redis_files("old"), new_node("--appendonly", "yes")
    if is_running:
        expect(read_from_redis(redis), "old", "Redis runs")
    set_option(node, "--dir", redis.directory)
    node.command[:0] = ["setpriv", "--bounding-set=-lease"]
    subprocess.run(["chown", "-R", "12345", path(redis, "appendonlydir")], check=True)
    manifest = path(redis, MANIFEST).read_text()
    for _ in range(2):
        start(node)
        expect(node.do("GET", "key"), "old", "the import")
        stop(node)
        expect(path(redis, MANIFEST).read_text(), manifest, "the manifest")
    find(r"Can't tell whether a Redis is still writing .* is owned by uid 12345 .* chown", node.log())
    subprocess.run(["chown", "-R", "0", redis.directory], check=True)
    start(node)
    expect("OUTDATED" in path(redis, MANIFEST).read_text(), not is_running, "the stub after chown")


def test_aof_of_an_earlier_import():
    node = new_node()
    path(node, "appendonly.aof").write_bytes(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n")
    path(node, "appendonly.aof.imported").write_text("earlier")
    start(node)
    expect(path(node, "appendonly.aof.imported-1").read_text(), "earlier", "the file that was retired before")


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


def test_aof_as_a_seed():
    node, seed = new_node(), path(redis_files("seed"), "appendonlydir")
    for count in 1, 2, 3:
        subprocess.run(["cp", "-r", seed, node.directory], check=True)
        start(node)
        expect([node.do("GET", "key"), node.do("INCR", "starts")], ["seed", count], "the seed and all later writes")
        expect(node.do("SAVE"), "+OK", "a dump beside the AOF")
        stop(node)
    shutil.copy(path(node), path(node, "restore.rdb"))
    start(node)
    expect(node.do("GET", "starts"), "3", "a restore does not ask which of the two to import")


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_aof_and_dump_as_a_seed(appendonly):
    node, seed = new_node("--appendonly", appendonly), redis_files("seed")
    for count, end in enumerate((stop, stop, nodes.Node.kill, stop), 1):
        subprocess.run(["cp", "-r", path(seed), path(seed, "appendonlydir"), node.directory], check=True)
        start(node)
        expect([node.do("GET", "key"), node.do("INCR", "starts")], ["seed", count], "the seed and all later writes")
        expect("OUTDATED" in path(node, MANIFEST).read_text(), appendonly == "yes", "an imported AOF is retired")
        end(node)
    shutil.copy(path(redis_files("other")), node.directory)
    check("move it away" in refusal(node), "another dump is still refused")


@pytest.mark.http
def test_directory_in_place_of_the_dump():
    with web.cluster(build.SERVER, 1) as (node,):
        path(node).mkdir()
        check(node.ask("SAVE").startswith(b"-"), "the save fails")
        web.await_finding(node, "save-failed", "degraded", text="input or output failed")
