"""dump.rdb after a stop, and backups that an operator copies over it."""
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import build, nodes, scope
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import old_releases

OUTDATED = "dump.rdb.outdated"


def path(server, name="dump.rdb"):
    return pathlib.Path(server.directory, name)


def dumps(node):
    return sorted(file.name for file in path(node, "").glob("dump.rdb*"))


def run(node, *lines):
    with Connection(node) as client:
        for line in lines:
            reply = client.ask(line)
            check(not str(reply).startswith("-"), f"{line}: {reply}")


def start(node):
    node.start()
    nodes.wait_until_served([node])


def single(*arguments, program=build.SERVER):
    (node,) = nodes.Cluster(program, 1, arguments).nodes
    start(node)
    level = node.do("CONFIG", "GET", "raft-peer-protocol")[1]
    await_fact(lambda: f"level {level}\n" in path(node, "node").read_text(), "the directory has the feature level")
    return node


def end(node, how):
    if how == "kill":
        node.kill()
        return
    if how == "stop":
        node.process.terminate()
    else:
        node.ask(how)
    expect(node.process.wait(PATIENCE_SECONDS), 0, f"the status after {how}")


def copy_in(node, backup, steps):
    for step in steps.split(","):
        if step == "copy":
            path(node).write_bytes(backup)
        else:
            end(node, step)


def expect_refusal(node):
    done = subprocess.run(node.command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    check(done.returncode == 1 and "dump.rdb (of" in done.stderr and "move it away" in done.stderr, done)


def saved(node, value):
    run(node, f"SET key {value}", "SAVE")
    return path(node).read_bytes()


def download(node, target, *login):
    subprocess.run(["redis-cli", "-p", str(node.address[1]), *login, "--rdb", target], check=True, capture_output=True)


def await_notice(node):
    await_fact(lambda: path(node, "known-dumps").stat().st_mtime_ns > path(node).stat().st_ctime_ns,
               "the node notices the download")


@pytest.fixture(scope="module", name="foreign")
def dump_of_redis():
    with nodes.RedisServer() as redis:
        return saved(redis, "foreign")


# --- an outdated dump ---

@pytest.mark.smoke
def test_outdated_dump():
    node = single()
    backup = saved(node, "saved")
    run(node, "FLUSHALL")
    end(node, "stop")
    expect([dumps(node), path(node, OUTDATED).read_bytes()], [[OUTDATED], backup], "it is renamed, and not saved again")
    check(f"--dir {node.directory} --export FILE" in node.log(), "the log names the way to a current dump")
    start(node)
    check(f"not from {OUTDATED}. To go back" in node.log() and "is missing" not in node.log(), "the next start")
    end(node, "stop")
    path(node, OUTDATED).rename(path(node, "restore.rdb"))
    start(node)
    expect(node.do("GET", "key"), "saved", "the flush is undone")


@pytest.mark.parametrize("arguments, lines, how, name", [
    ([], ["SET key later"], "SHUTDOWN", OUTDATED),
    ([], ["SET key later", "RAFT SNAPSHOT"], "SHUTDOWN NOW", OUTDATED),
    ([], ["EVAL return(redis.call('incr','n')) 0"], "stop", OUTDATED),
    (["--save", "3600 1"], ["SET key later"], "stop", "dump.rdb"),
    ([], ["SET key later"], "SHUTDOWN NOSAVE", "dump.rdb"),
    ([], ["SET key later"], "SHUTDOWN SAVE", "dump.rdb"),
    (["--shutdown-on-sigterm", "nosave"], ["SET key later"], "stop", "dump.rdb"),
    ([], ["GET key", "DEL missing", "PUBLISH channel message", "RAFT SNAPSHOT"], "stop", "dump.rdb")])
def test_which_stop_renames(arguments, lines, how, name):
    node = single(*arguments)
    saved(node, "saved")
    for line in lines:
        check(not str(node.do(*line.split())).startswith("-"), line)
    end(node, how)
    expect(dumps(node), [name], "the dump")
    start(node)


@pytest.mark.parametrize("keeps_marker", [True, False])
def test_writes_of_an_earlier_run(keeps_marker):
    """A reboot resets the apply marker."""
    node = single()
    saved(node, "saved")
    for lines, how, name in (([], "stop", "dump.rdb"), (["SET key later"], "kill", OUTDATED)):
        run(node, *lines)
        end(node, how)
        if not keeps_marker:
            path(node, "apply-marker").unlink()
        start(node)
        end(node, "stop")
        expect(dumps(node), [name], f"the dump after {lines}")
        start(node)
    saved(node, "again")
    expect(dumps(node), ["dump.rdb"], "a save replaces the outdated dump")


def test_imported_dump_keeps_its_name(foreign):
    (node,) = nodes.Cluster(build.SERVER, 1, ["--save", ""]).nodes
    os.mkdir(node.directory)
    for how in "stop", "kill", "SHUTDOWN NOSAVE":
        path(node).write_bytes(foreign)
        start(node)
        run(node, "INCR starts")
        end(node, how)
        expect(dumps(node), ["dump.rdb"], "the seed")
    start(node)
    saved(node, "saved")
    path(node).write_bytes(foreign)
    end(node, "kill")
    start(node)
    expect(node.do("MGET", "starts", "key"), ["3", "saved"], "the seed resets nothing")


def test_current_dump_after_the_renaming():
    node = single()
    saved(node, "saved")
    run(node, "SET key later")
    end(node, "stop")
    exported = pathlib.Path(scope.directory(), "dump.rdb")
    subprocess.run([build.SERVER, "--dir", node.directory, "--export", exported], check=True, capture_output=True)
    start(node)
    admin = Admin.of([node])
    expect(admin.run("backup", "backups").returncode, 0, "hamok backup")
    for file in exported, *pathlib.Path(admin.directory).glob("backups/*/dump.rdb"):
        with nodes.RedisServer(f"dir {file.parent}") as redis, Connection(redis) as client:
            await_fact(lambda: client.ask("GET key") == "later", f"Redis has the latest write from {file}")


# --- a backup that is copied in ---

@pytest.mark.parametrize("steps", ["copy,SHUTDOWN NOSAVE", "copy,stop", "copy,kill", "kill,copy", "stop,copy"])
@pytest.mark.parametrize("kind", ["foreign", "oldest", "previous", "latest"])
def test_backup_is_not_ignored(foreign, kind, steps):
    node = single()
    backups = {"foreign": foreign, **{name: saved(node, name) for name in ("oldest", "previous", "latest")}}
    run(node, "FLUSHALL")
    copy_in(node, backups[kind], steps)
    expect_refusal(node)
    subprocess.run(["chown", "-R", str(os.getuid()), node.directory], check=True)
    expect_refusal(node)
    path(node).rename(path(node, "restore.rdb"))
    start(node)
    expect(node.do("GET", "key"), kind, "the remedy works")
    end(node, "kill")
    start(node)


def test_downloaded_backup():
    """Only the time shows that it is not the output of a job."""
    node, backup = single(), pathlib.Path(scope.directory(), "dump.rdb")
    run(node, "SET key saved")
    download(node, backup)
    run(node, "FLUSHALL")
    end(node, "kill")
    last_write = max(file.stat().st_mtime_ns for file in path(node, "").iterdir())
    await_fact(lambda: os.stat(shutil.copy(backup, path(node))).st_ctime_ns > last_write, "a later time stamp")
    expect_refusal(node)


@pytest.mark.parametrize("steps", ["copy,SHUTDOWN NOSAVE", "kill,copy"])
def test_copy_with_all_writes(steps):
    node = single()
    copy_in(node, saved(node, "saved"), steps)
    start(node)
    expect(node.do("GET", "key"), "saved", "the data")


def test_crash_during_a_save():
    """The record names the new dump before that gets the name, and notes the renaming afterwards."""
    node = single()
    saved(node, "old")
    old_record, old = path(node, "known-dumps").read_text(), shutil.copy2(path(node), scope.directory())
    saved(node, "new")
    new = shutil.copy2(path(node), scope.directory())
    announced = re.sub(r"\d+$", "0", re.search("^own .*", path(node, "known-dumps").read_text(), re.M)[0])
    for dump in old, new:
        run(node, "INCR n")
        end(node, "kill")
        shutil.copy2(dump, path(node))
        path(node, "known-dumps").write_text(old_record.replace("\nown ", f"\n{announced}\nown-before "))
        start(node)
        expect(node.do("GET", "key"), "new", "the data")


def test_refusal_in_a_moved_directory():
    node = single()
    backup = saved(node, "old")
    saved(node, "new")
    end(node, "kill")
    copy = nodes.Node(build.SERVER, node.address[1], node.directory + "-copy", [])
    shutil.copytree(node.directory, copy.directory)
    start(copy)
    path(copy).write_bytes(backup)
    end(copy, "kill")
    expect_refusal(copy)
    path(copy).unlink()
    start(copy)
    expect(copy.do("GET", "key"), "new", "the data is intact")


@pytest.mark.parametrize("how", ["kill", "stop", "SHUTDOWN NOSAVE"])
@pytest.mark.parametrize("job", ["download", "data only", "same as the save", "chmod", "link", "other name"])
def test_backup_jobs_prevent_no_start(job, how):
    node = single("--enable-protected-configs", "yes")
    saved(node, "saved")
    if job == "same as the save":
        download(node, path(node))
        await_notice(node)
    run(node, "SET key later")
    if job == "download":
        download(node, path(node))
    elif job == "data only":
        run(node, "ACL SETUSER backup on >word +sync +replconf")
        download(node, path(node), "--user", "backup", "--pass", "word")
        await_notice(node)
        run(node, "INCR n")
    elif job == "chmod":
        path(node).chmod(0o600)
    elif job == "link":
        os.link(path(node), path(node, "backup.rdb"))
    elif job == "other name":
        run(node, "CONFIG SET dbfilename backup.rdb", "SAVE", "SET other 1", "SAVE", "CONFIG SET dbfilename dump.rdb")
    end(node, how)
    start(node)
    expect(node.do("GET", "key"), "later", "the data")


@pytest.mark.parametrize("steps", ["begin,finish,kill", "begin,kill,finish"])
def test_writes_only_during_a_download(steps):
    node, backup = single(), pathlib.Path(scope.directory(), "dump.rdb")
    run(node, "SET key saved")
    download(node, backup)
    run(node, "SET key later")
    for step in steps.split(","):
        if step == "kill":
            node.kill()
            continue
        path(node).write_bytes(backup.read_bytes()[:100 if step == "begin" else None])
        if node.process is not None:
            await_notice(node)
    start(node)
    expect(node.do("GET", "key"), "later", "the data")


@pytest.mark.parametrize("source", ["older", "other node"])
def test_download_that_is_no_job(source):
    node, backup = single(), pathlib.Path(scope.directory(), "dump.rdb")
    origin = node if source == "older" else single()
    run(origin, "ACL SETUSER backup on >word +sync +replconf")
    download(origin, backup, "--user", "backup", "--pass", "word")
    run(node, "SET key later", *(["SAVE", "INCR n"] if source == "older" else []))
    copy_in(node, backup.read_bytes(), "copy,SHUTDOWN NOSAVE")
    expect_refusal(node)


COPIES = ["cp -r $1/. $2", "cp -a $1/. $2", "tar -cC $1 . | tar -xC $2", "cp -r $1/. $2 && cp -r $2/. $1"]


@pytest.mark.parametrize("how", ["kill", "stop", "SHUTDOWN NOSAVE"])
@pytest.mark.parametrize("command", COPIES, ids=["cp", "cp -a", "tar", "and back"])
def test_copy_of_the_directory(command, how):
    """The first pass leaves an older dump, as does a copy that a save overtakes."""
    node = single()
    copy = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory(), [])
    saved(node, "old")
    subprocess.run(["cp", "-a", path(node), copy.directory], check=True)
    saved(node, "new")
    run(node, "SET key later")
    end(node, how)
    subprocess.run(["sh", "-c", command, "sh", node.directory, copy.directory], check=True)
    for server in copy, node:
        start(server)
        expect(server.do("GET", "key"), "later", "the data")


@old_releases.MAY_COMPILE
@pytest.mark.parametrize("how", ["kill", "stop"])
def test_directory_of_0_24(foreign, how):
    """It has accepted a dump that arrived while it ran."""
    node = single(program=old_releases.server())
    saved(node, "saved")
    path(node).write_bytes(foreign)
    await_fact(lambda: node.do("INCR", "n") and any(log.stat().st_mtime_ns > path(node).stat().st_ctime_ns
                                                    for log in path(node, "").glob("log-*[0-9]")), "a later write")
    node.command[0] = build.SERVER
    for _ in range(2):
        end(node, how)
        start(node)
        expect(node.do("GET", "key"), "saved", "the data")


def test_members_start(foreign):
    with nodes.Cluster(build.SERVER, 2) as members:
        member = members.follower()
        for steps in "copy,SHUTDOWN NOSAVE", "kill,copy":
            saved(member, len(steps))
            copy_in(member, foreign, steps)
            start(member)
            expect(member.do("GET", "key"), str(len(steps)), "the cluster's data")
        expect(member.log().count("dump.rdb (of"), 2, "the warnings")
        for how, names in (("SHUTDOWN SAVE", ["dump.rdb"]), ("stop", [OUTDATED])):
            run(member, "INCR n")
            end(member, how)
            expect([name for name in dumps(member) if "kept" not in name], names, f"the dump after {how}")
            start(member)


@pytest.mark.parametrize("arguments, steps", [
    ([], "copy,SHUTDOWN NOSAVE"), ([], "kill,copy"), (["--save", "3600 1"], "stop,copy"),
    (["--requirepass", "", "--user", "app", "on", ">word"], "stop,copy")])
def test_unused_node_loads_it(foreign, arguments, steps):
    node = single(*arguments)
    run(node, "FLUSHALL", "GET key")
    copy_in(node, foreign, steps)
    start(node)
    expect([node.do("GETSET", "key", "later"), path(node).read_bytes()], ["foreign", foreign], "the backup")
    end(node, "kill")
    start(node)
    expect(node.do("GET", "key"), "later", "it is loaded only once")


@pytest.mark.parametrize("words", [
    ["SET", "key", "own", "PX", 1], ["EVAL", "return redis.call('incr', 'n')", 0], ["ACL", "SETUSER", "app", "on"],
    ["XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM"], ["CONFIG", "SET", "requirepass", "word"],
    ["RAFT", "FEED", "CREATE", "feed", "MATCH", "*", "MAXLEN", 5]],
    ids=lambda words: words[0])
def test_used_node_does_not_load_it(foreign, words):
    node = single()
    check(not str(node.do(*words)).startswith("-"), words)
    end(node, "kill")
    path(node).write_bytes(foreign)
    expect_refusal(node)
