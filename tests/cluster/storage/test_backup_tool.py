"""hamok-backup without cluster mode. cluster_mode/test_cluster_backup.py covers shards."""
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import build, dataset, nodes
from harness.admin import HAMOK_BACKUP, HAMOK_REBALANCE
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.no_sanitizers

RULES = ["+cluster|backup", "+sync", "+replconf", "+acl|list"]


def run(port, target, *options, **environment):
    return subprocess.run([HAMOK_BACKUP, *options, f"127.0.0.1:{port}", target], capture_output=True,
                          text=True, timeout=PATIENCE_SECONDS, check=False, env={**os.environ, **environment})


def back_up(port, target, *options, **environment):
    done = run(port, target, *options, **environment)
    expect((done.returncode, done.stderr), (0, ""), "the backup")
    folder = pathlib.Path(done.stdout.splitlines()[-1].removeprefix("Wrote "))
    expect({path.name: path.stat().st_mode & 0o777 for path in folder.iterdir()},
           {"dump.rdb": 0o600, ".description": 0o600}, "its files")
    return folder


def expect_cause(text, port, target, **environment):
    """hamok-rebalance must explain the failure in the same way."""
    rebalance = subprocess.run([HAMOK_REBALANCE, f"127.0.0.1:{port}"], capture_output=True, text=True,
                               timeout=PATIENCE_SECONDS, check=False, env={**os.environ, **environment})
    for done in (run(port, target, **environment), rebalance):
        check(done.returncode == 1 and text in done.stderr and done.stderr.count("\n") == 1, f"{environment}: {done}")


def restored(folder, count, *arguments):
    cluster = nodes.Cluster(build.SERVER, count, arguments)
    os.makedirs(cluster.nodes[0].directory)
    shutil.copy(folder / "dump.rdb", cluster.nodes[0].directory)
    return cluster


@pytest.mark.parametrize("count", [pytest.param(1, marks=pytest.mark.smoke), 3])
def test_restore(directory, count):
    with nodes.Cluster(build.SERVER, count) as members:
        for command in ("SET text 1", "HSET hash a b", "RPUSH list a b", "ACL SETUSER app on >word +ping"):
            check(not str(members.leader().do(*command.split())).startswith("-"), command)
        folders = [back_up(node.address[1], directory, "--keep", "2") for node in members]
        members.leader().do("SET", "last", "write")
        values = dataset.all_values(members[0].address)
        folders.append(back_up(members[-1].address[1], directory, "--merge", "--keep", "2", REDIS_CLI="redis-cli -3",
                               HAMOK_SERVER=str(build.SERVER)))
    expect(set(directory.iterdir()), set(folders[-2:]), "--keep leaves the newest")
    with restored(folders[-1], count) as members:
        expect(dataset.all_values(members[-1].address), values, "the restored data")
        expect(members[-1].do("AUTH", "app", "word"), "+OK", "the restored user")


def test_tls_and_users(directory):
    subprocess.run([build.ROOT / "scripts/certificates", directory], check=True)
    port, target = nodes.free_port([]), directory / "backups"
    cli = f"redis-cli --tls --cacert {directory}/ca.crt --cert {directory}/client.crt --key {directory}/client.key"
    arguments = ["--tls-port", str(port), "--tls-cert-file", f"{directory}/server.crt",
                 "--tls-key-file", f"{directory}/server.key", "--tls-ca-cert-file", f"{directory}/ca.crt"]
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,), Connection(node) as client:
        client.do("SET", "key", "x" * 100000)
        client.do("ACL", "SETUSER", "backup", "on", ">word", *RULES)
        client.do("ACL", "SETUSER", "default", "resetpass", ">sesame")
        folder = back_up(port, target, REDIS_CLI=f"{cli} --user backup", REDISCLI_AUTH="word")
        folders = {folder, back_up(port, target, REDIS_CLI=cli, REDISCLI_AUTH="sesame")}

        # No certificate names 127.1, and the variables of `hamok` do not apply.
        done = subprocess.run([HAMOK_BACKUP, f"127.1:{port}", directory / "other"], capture_output=True, check=False,
                              env={"REDIS_CLI": f"/opt/{cli.replace('redis', 'valkey', 1)} -c -n 0 -a sesame",
                                   "HAMOK_URL": "redis://127.0.0.1:1", "HAMOK_USER": "nobody"})
        check(done.returncode == 0 and done.stdout.count(b"\n") == 1, done)

        def expect_failure(text, **environment):
            done = run(port, target, "--keep", "1", **environment)
            check(done.returncode == 1 and text in done.stderr, f"{environment}: {done}")
            expect(set(target.iterdir()), folders, "a failure adds and deletes nothing")

        expect_failure("NOAUTH", REDIS_CLI=cli)
        expect_failure("WRONGPASS", REDIS_CLI=cli, REDISCLI_AUTH="wrong")
        for wrong_port, wrong_cli, text in [(port, "redis-cli", "If this is a TLS port"),
                                            (port, cli.partition(" --cert")[0], "requires a client certificate"),
                                            (node.address[1], cli, "remove --tls")]:
            expect_cause(text, wrong_port, target, REDIS_CLI=wrong_cli, REDISCLI_AUTH="sesame")
        for other in ("false", f"docker exec hamok {cli}", f"{cli} --eval script.lua", f"{cli} FLUSHALL"):
            expect_failure("REDIS_CLI must be", REDIS_CLI=other, REDISCLI_AUTH="sesame")
        for command in ("sync", "acl|list"):  # Without the second, the file would lack the users.
            client.do("ACL", "SETUSER", "backup", *RULES, f"-{command}")
            expect_failure(f"'{command}'", REDIS_CLI=f"{cli} --user backup", REDISCLI_AUTH="word")
    (node,) = restored(folder, 1).nodes
    node.start()
    await_fact(node.has_logged_ready, "the restored node serves")
    with Connection(node) as client:
        expect([client.do("AUTH", "sesame"), client.do("STRLEN", "key")], ["+OK", 100000], "the password and the data")


def test_usage(directory):
    for words in ([], ["127.0.0.1", "x"], ["--keep", "0", "127.0.0.1:1", "x"], ["--keep"], ["127.0.0.1:1", "x", "y"]):
        done = subprocess.run([HAMOK_BACKUP, *words], capture_output=True, text=True, check=False, cwd=directory)
        check(done.returncode == 2 and "usage: hamok-backup" in done.stderr, done)
    text = subprocess.check_output([build.ROOT / "scripts/backup", "--help"], text=True, cwd=directory,
                                   env={"PATH": f"{os.path.dirname(HAMOK_BACKUP)}:{os.environ['PATH']}"})
    check("usage: hamok-backup" in text and not list(directory.iterdir()), text)


def test_no_leader(directory):
    """A node that may lack acknowledged writes gives no backup."""
    with nodes.Cluster(build.SERVER, 3, ["--raft-unsealed-timeout", "300"]) as members:
        survivor = members.follower()
        for node in members:
            if node is not survivor:
                node.kill()

        def names_the_cause():
            """At first, the node still waits for its leader, and the barrier times out."""
            done = run(survivor.address[1], directory)
            check(done.returncode == 1 and "NOMASTERLINK" in done.stderr and not list(directory.iterdir()), done)
            return "has no leader" in done.stderr

        await_fact(names_the_cause, "the error says that the node has no leader")
