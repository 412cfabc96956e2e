"""No failure of a worker's node, and no election, loses a job."""
import os
import pathlib
import signal
import subprocess

import pytest

from harness import build, nodes, shards
from harness.admin import Admin
from harness.admin_steps import succeed
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import pipeline
from harness.nodes import RedisServer
from harness.process import suspend
from harness.replicas import Replica
from harness.waits import PATIENCE_SECONDS, await_fact

JOBS = [f"job{number:02}" for number in range(20)]
# The wait, the push of one job, and the read of all
KINDS = {
    "list": ("BLPOP {q} 0", "RPUSH {q}", "LRANGE {q} 0 -1"),
    "sorted_set": ("BZPOPMIN {q} 0", "ZADD {q} 1", "ZRANGE {q} 0 -1"),
}


def block(node, line, count, address=None):
    workers = [Connection(address or node) for _ in range(count)]
    for worker in workers:
        worker.send(*line.split())
    with Connection(node) as client:
        await_fact(lambda: int(client.info("blocked_clients")) == count, "the workers are blocked")
    return workers


def push(producer, line, jobs=tuple(JOBS)):
    pipeline(producer, [[*line.split(), job] for job in jobs])


def await_jobs(client, line, jobs=tuple(JOBS)):
    await_fact(lambda: len(client.ask(line)) == len(jobs), "all jobs are in the queue")
    expect(client.ask(line), list(jobs), "their order")


def resume(node):
    node.process.send_signal(signal.SIGCONT)


def prolong_loans(members):
    """A node counts as unreachable after three heartbeats."""
    nodes.await_ok(members[0], "CONFIG SET raft-election-timeout 10000 raft-heartbeat-interval 1000")
    nodes.wait_until_served(members)


@pytest.mark.parametrize("kind", [pytest.param("list", marks=pytest.mark.smoke), "sorted_set"])
def test_crash_of_a_follower(kind):
    wait, add, read = KINDS[kind]
    with nodes.Cluster(build.SERVER, 3) as members, Connection(members.leader()) as producer:
        nodes.avoid_elections(members)
        follower = members.follower()
        workers = block(follower, wait, len(JOBS))
        follower.kill()
        push(producer, add)
        await_jobs(producer, read)
        check(all(worker.ends() for worker in workers), "no worker got a job")


def test_crash_of_a_gateway():
    wait, add, read = KINDS["list"]
    with shards.Shards(build.SERVER, [1, 1], nodes.CALM, standalone=True) as groups:
        (gateway,), (owner,) = groups
        slot = shards.key_slot("q")
        shards.migrate(*groups, (slot, slot))
        shards.await_agreement(groups)
        workers = block(gateway, wait, len(JOBS), gateway.standalone)
        with Connection(owner) as producer:
            gateway.kill()
            push(producer, add)
            await_jobs(producer, read)
        check(all(worker.ends() for worker in workers), "no worker got a job")


def test_follower_that_installs_a_snapshot():
    wait, add, read = KINDS["list"]
    with nodes.Cluster(build.SERVER, 3, ["--raft-log-retain", "0"]) as members:
        nodes.avoid_elections(members)
        leader, follower = members.leader(), members.follower()
        with Connection(leader) as producer:
            workers = block(follower, wait, len(JOBS))
            suspend(follower)
            push(producer, add)
            await_jobs(producer, read)
            nodes.compact_log(leader, int(producer.info("raft_commit_index")))
            resume(follower)
            replies = [worker.read() for worker in workers]
            taken = [reply[1] for reply in replies if isinstance(reply, list)]
            await_fact(lambda: sorted(taken + producer.ask(read)) == JOBS, "each job is taken or in the queue")


@pytest.mark.parametrize("kind, first, last", [("list", "RPOP {q}", ""), ("sorted_set", "ZPOPMIN {q}", ""),
                                               ("list", "SET first 1", "RPOP {q}")])
def test_pop_whose_client_gives_up_during_a_failover(kind, first, last):
    """The node does not read from a client that waits, and the empty lines keep it from finding the end in time."""
    _, add, read = KINDS[kind]
    with nodes.Cluster(build.SERVER, 3) as members:
        leader, follower = members.leader(), members.follower()
        third = next(node for node in members if node not in (leader, follower))
        with Connection(follower) as client:
            push(client, add)
            suspend(third)
            leader.kill()
            with Connection(follower) as worker:
                worker.send(*first.split())
                waits = f"cmd={first.split()[0].lower()}"
                await_fact(lambda: waits in client.ask("CLIENT LIST"), "the command waits")
                worker.socket.sendall(b"\r\n" * 30000 + f"{last}\r\n".encode())
            resume(third)
            nodes.await_ok(follower, "SET after election")
            await_fact(lambda: client.info("connected_clients") == "1", "the node has closed the connection")
            await_jobs(client, read)


def run_server(*arguments):
    result = subprocess.run([build.SERVER, *map(str, arguments)], capture_output=True, text=True, check=False,
                            timeout=PATIENCE_SECONDS)
    check(result.returncode == 0, f"{arguments}: {result}")


def expect_in_redis(path):
    with RedisServer(f"dir {os.path.dirname(path)}", f"dbfilename {os.path.basename(path)}") as redis:
        with Connection(redis) as client:
            await_fact(lambda: client.ask("PING") == "+PONG", "Redis has loaded the file")
            expect(client.ask("LRANGE {q} 0 -1"), JOBS, path)
            check(client.ask("TTL {q}") > 900, "the key's TTL")


def test_backups_contain_lent_jobs(directory):
    with nodes.Cluster(build.SERVER, 3) as members:
        prolong_loans(members)
        leader, follower = members.leader(), members.follower()
        workers = block(follower, "BLPOP {q} 0", len(JOBS))
        follower.kill()
        with Connection(leader) as producer:
            pipeline(producer, [["MULTI"], ["RPUSH", "{q}", *JOBS], ["EXPIRE", "{q}", 1000], ["EXEC"], ["SAVE"]])
        for node in members.running():
            node.kill()
        check(all(worker.ends() for worker in workers), "no worker got a job")
        dump = os.path.join(leader.directory, "dump.rdb")
        exported, converted = os.path.join(directory, "exported.rdb"), os.path.join(directory, "converted.rdb")
        run_server("--dir", leader.directory, "--export", exported)
        expect_in_redis(exported)
        run_server("--convert-dump", dump, converted, "--for", "redis-7.0")
        expect_in_redis(converted)
        preview = subprocess.run([build.SERVER, "--dir", leader.directory, "--recover"], capture_output=True, text=True,
                                 check=False).stdout
        check(" has 1 key" in preview, f"a recovery counts the queue: {preview}")
        with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
            expect(Admin.of([node]).run("restore", dump, "--yes").returncode, 0, "the restore")
            expect(client.ask("LRANGE {q} 0 -1"), JOBS, "the restored queue")


def test_redis_replica_that_syncs_during_a_loan():
    with nodes.Cluster(build.SERVER, 3) as members:
        prolong_loans(members)
        leader, follower = members.leader(), members.follower()
        workers = block(follower, "BLPOP {q} 0", len(JOBS))
        follower.kill()
        with Connection(leader) as producer:
            push(producer, "RPUSH {q}")
            with Replica(leader) as replica:
                await_jobs(producer, "LRANGE {q} 0 -1")
                await_jobs(replica.connection, "LRANGE {q} 0 -1")
        check(all(worker.ends() for worker in workers), "no worker got a job")


def lend_jobs(members):
    """Returns the leader, the frozen follower, and its workers."""
    prolong_loans(members)
    leader, follower = members.leader(), members.follower()
    workers = block(follower, "BLPOP {q} 0", len(JOBS))
    suspend(follower)
    expect(leader.do("RPUSH", "{q}", *JOBS), len(JOBS), "RPUSH")
    return leader, follower, workers


@pytest.mark.long
def test_restore_during_a_loan(directory):
    """The safety backup has the jobs, also for several shards."""
    with nodes.Cluster(build.SERVER, 3) as members, shards.Shards(build.SERVER, [1, 1], spread=True) as groups:
        succeed(Admin.of(members), "backup", directory)
        leader, follower, workers = lend_jobs(members)
        follower.kill()
        admin = Admin.of([leader])
        succeed(admin, "backup", "lent")
        succeed(admin, "restore", *directory.iterdir(), "--yes")
        expect(leader.do("EXISTS", "{q}"), 0, "no job returns to the restored data")
        check(all(worker.ends() for worker in workers), "no worker got a job")
        for folder in ("lent", "hamok-restore"):
            succeed(Admin.of(groups[0]), "restore", *pathlib.Path(admin.directory, folder).glob("backup-*"), "--yes")
            with shards.Client(*groups) as client:
                expect(client.do("LRANGE", "{q}", 0, -1), JOBS, f"the jobs from the folder {folder}")


@pytest.mark.long
def test_rollback_during_a_loan():
    with nodes.Cluster(build.SERVER, 3, ["--lua-write-budget", "1000000"]) as members:
        leader, follower, workers = lend_jobs(members)
        expect(leader.do("SAVE"), "+OK", "SAVE")
        stopped = leader.do("EVAL", "redis.call('FLUSHALL') redis.call('RPUSH', '{q}', 'x') while true do end", 0)
        check(stopped.endswith("it wrote nothing"), stopped)
        resume(follower)
        expect(sorted(worker.read()[1] for worker in workers), JOBS, "the workers' jobs")
        expect(leader.do("EXISTS", "{q}"), 0, "the queue")
        check(nodes.equal_states(members), "the nodes agree")
