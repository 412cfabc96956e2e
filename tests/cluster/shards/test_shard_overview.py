"""Every node shows the whole cluster in INFO, its metrics and its status, and marks what it cannot vouch for."""
import contextlib

import pytest

from harness import build, nodes, shards, web
from harness.checks import check, expect
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

ARGUMENTS = ["--cluster-enabled", "yes", "--raft-secret", shards.SECRET]


@contextlib.contextmanager
def group(count, *arguments, program=build.SERVER):
    """Unlike nodes.Cluster it awaits no write, which a group without the slots would refuse."""
    cluster = web.cluster(program, count, [*ARGUMENTS, *arguments])
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        members = shards.Group(cluster.nodes)
        members.restart()
        await_fact(lambda: all(web.metrics(node).get("hamok_ready") for node in members), "the nodes are ready")
        yield members


def await_shard(node, name, **wanted):
    def shown():
        return next((shard for shard in web.status(node).get("shards", []) if shard["id"] == name), {})
    await_fact(lambda: wanted.items() <= shown().items(), f"the status has {wanted}")


def await_metrics(node, wanted):
    """None stands for no sample."""
    def agree():
        samples = web.metrics(node)
        return samples and all(samples.get(name) == value for name, value in wanted.items())
    await_fact(agree, f"the metrics have {wanted}")


def test_figures_and_failures():
    with group(3, "--maxmemory", "1gb") as a, group(1, "--maxmemory", "2gb") as b:
        shards.meet(b, a)
        shards.await_agreement([a, b])
        shards.migrate(a, b, (0, 99))
        shards.await_agreement([a, b])
        first, second = (each.do("CLUSTER", "MYSHARDID") for each in (a, b))
        expect(b.do("SET", shards.tag_in(0, 99), "x" * 100000), "+OK", "a key")
        follower, of_b = nodes.follower(a), f'{{shard_id="{second}"}}'
        for node in (follower, b[0]):
            await_shard(node, first, slots=16284, keys=0, voters_up=3, memory_limit_bytes=2 ** 30, figures="current")
            await_shard(node, second, slots=100, keys=1, condition="up", catalog="shared", memory_limit_bytes=2 ** 31)
        await_fact(lambda: 100000 <= web.metrics(follower).get(f"hamok_shard_data_bytes{of_b}", 0) < 200000, "bytes")
        await_metrics(follower, {f"hamok_shard_keys{of_b}": 1, "hamok_slots_vacant": 0, "hamok_shard_joining": 0,
                                 f'hamok_shard_tolerated_failures{{shard_id="{first}"}}': 1,
                                 'hamok_shard_rebalance_state{state="none"}': 1})

        backup = shards.fields(a.do("CLUSTER", "BACKUP"))
        await_fact(lambda: web.status(b[0])["cluster"]["backup_id"] == backup["id"], "the last backup")
        await_metrics(b[0], {f"hamok_cluster_{kind}_timestamp_seconds": backup["time"] // 1000
                             for kind in ("backup", "restore_point")})

        check(f"own_shard:id={second},slots=100,condition=up," in b.do("INFO", "cluster"), "INFO has this shard")

        follower.kill()
        await_shard(b[0], first, condition="degraded", voters_up=2)
        web.await_finding(b[0], "other-shard-degraded", "degraded", by_status=False)
        b[0].kill()
        leader = a.leader()
        await_shard(leader, second, condition="unreachable", figures="stale", keys=1)
        await_metrics(leader, {f"hamok_shard_keys{of_b}": None, f"hamok_shard_slots{of_b}": 100})
        check("figures=stale,keys=1," in shards.do(leader, "INFO", "cluster"), "INFO marks the last figures")
        next(node for node in a.running() if node is not leader).kill()
        await_shard(leader, first, condition="unknown", figures="stale")


@pytest.mark.smoke
def test_vacant_slots_and_goal():
    with group(1, "--cluster-slots", "0-9999") as a:
        web.await_finding(a[0], "slots-vacant", "some-keys", text="6384")
        await_metrics(a[0], {"hamok_slots_vacant": 6384})
        address = f"127.0.0.1:{a[0].address[1]}"
        with group(1, "--cluster-meet", address, "--cluster-slots", "9999") as refused:
            web.await_finding(refused[0], "shard-refused", "stopped")
            await_metrics(refused[0], {"hamok_shard_joining": 1})
        with group(1, "--cluster-meet", address, "--cluster-slots", "10000-16383") as b:
            web.await_finding(a[0], "healthy")
            await_fact(lambda: b.do("CLUSTER", "REBALANCE") == "+OK", "CLUSTER REBALANCE")
            await_metrics(a[0], {'hamok_shard_rebalance_state{state="done"}': 1, "hamok_shards_draining": 0})
            await_fact(lambda: web.status(b[0])["cluster"]["rebalance"] == "done", "the status has the goal")


@old_releases.MAY_COMPILE
def test_separate_catalogs():
    """Below feature level 19, each shard has its own users."""
    release, held = old_releases.server(), old_releases.held_at(18)
    with group(1, *held, program=release) as a, group(1, *held, program=release) as b:
        shards.meet(b, a)
        shards.await_agreement([a, b])
        name = b.do("CLUSTER", "MYSHARDID")
        expect(b.do("ACL", "SETUSER", "private"), "+OK", "a user of one shard")
        old_releases.upgrade(*a, *b)
        web.await_finding(a[0], "shards-apart", "degraded")
        await_fact(lambda: a.do("CLUSTER", "UNIFY") == "+OK", "CLUSTER UNIFY")
        await_shard(a[0], name, figures="current", catalog="shared")
        web.await_finding(b[0], "healthy")
