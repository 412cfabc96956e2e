"""hamok go-back and hamok recover with the package and TLS, under failures."""
import pytest

from harness.checks import check
from harness.examples import Step
from harness.waits import await_fact
from package import rescue
from package.sites import Site
from package.test_move_from_redis import REDIS, read_steps, run_printed, start_primary
from package.writer import Writer, as_app

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, pytest.mark.isolated("installed")]


def set_up(site, arguments):
    site.run([Step(None, f"hamok-init {arguments}", "...")])
    run_printed(site, read_steps(site))
    while site.starting:
        check(site.starting.pop().await_ready(), "a node becomes ready")
    site.expect("a", "hamok status --wait healthy", "...")


def test_go_back_while_the_leader_dies(prepared):
    site = Site(prepared, "abcr")
    start_primary(site, "r")
    site.expect("r", f"{REDIS} CONFIG SET appendonly yes", "OK")
    set_up(site, "a.example b.example c.example")
    site.expect("a", "hamok leader b.example", "b.example is the leader")
    site.expect("a", """hamok cli EVAL "for i = 1, 200000 do redis.call('SET', i, i) end" 0""", "(nil)")
    writer = Writer(site, *(as_app(site, name) for name in "abc"), as_app(site, "r", {}))
    writer.await_writes()
    rescue.go_back(site, lambda: site.kill("b"))
    writer.await_writes(server=3)
    writer.stop()
    writer.expect_no_loss(as_app(site, "r", {}))
    site.expect("r", "! grep -E 'hamok|^replicaof|^masterauth|^min-replicas-to-write [1-9]' /etc/redis/*.conf", "")
    site.expect("a", "hamok cli --raw ACL USERS", "admin\napp\ndefault")
    site.expect("b", "systemctl start hamok-server", "")
    site.expect("a", "hamok cut-over", "...")
    site.expect("a", "hamok cli INCR 7", "(integer) 8")


def test_recover_from_a_witness(prepared):
    site = Site(prepared, "abc")
    set_up(site, "a.example b.example --witness c.example")
    writer = Writer(site, *(as_app(site, name) for name in "abc"))
    site.kill("b")
    site.expect("a", "hamok cli -h a.example SET greeting hello", "OK")
    writer.await_writes()
    site.kill("a")
    rescue.recover(site, "c")
    writer.await_writes(server=2)
    writer.expect_no_loss(as_app(site, "c"))  # Without b, every write has needed the witness.
    site.expect("a", "hamok cli GET greeting; hamok cli --user app GET greeting", '"hello"\n"hello"')
    site.expect("c", "systemctl restart hamok-server", "")
    site.expect("a", "hamok status", "...")
    site.expect("c", "grep -c '^maxmemory 70%' /etc/hamok/hamok.conf", "1")
    for name in "ab":
        site.machines[name].start()
    await_fact(lambda: all("replaced by a recovery" in site.machines[name].log() for name in "ab"), "they stop")
    site.expect("a", "hamok cli SET greeting again", "OK")


def test_recover_a_shard(prepared):
    site = Site(prepared, "abcd")
    set_up(site, "--shard a.example,b.example,c.example --shard d.example")
    site.expect("a", "for i in $(seq 20); do echo SET $i $i; done | hamok cli -h a.example | uniq", "OK")
    site.expect("a", "hamok status --wait healthy", "...")
    for name in "bc":
        site.kill(name)
    rescue.recover(site)
    site.expect("a", "hamok cli DBSIZE; echo hamok-setup/*.example",
                "(integer) 20\nhamok-setup/a.example hamok-setup/d.example")
    site.expect("d", "grep ^cluster-meet /etc/hamok/hamok.conf | tr -d '\"'",
                "cluster-meet a.example:6379,d.example:6379")
    site.expect("a", "hamok status", "...")
