"""Runs the manual's procedures for moving from Redis and back, and for connecting clients, as they are printed, on the
output of hamok-init. As is usual, the old Redis has a password, but neither TLS nor users."""
import subprocess

import pytest

from harness import scope
from harness.checks import check, expect
from harness.examples import Section, Step
from harness.waits import await_fact
from package.sites import ENVIRONMENT, Site

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, pytest.mark.isolated("installed")]

MIGRATE = "docs/start/migrate-from-redis.md"
BACK = "docs/start/go-back-to-redis.md"
CLIENTS = "docs/start/client-libraries.md"
REDIS = "REDISCLI_AUTH=PASSWORD redis-cli"
# With "visits", the 20000 keys of the manual's examples.
FILL = """EVAL "for i = 2, 20000 do redis.call('SET', i, i) end return redis.call('SET', 'visits', 0, 'EX', 1000)" 0"""
# An application that has only the old deployment's settings.
OLD_CLIENT = """import redis
sentinel = redis.Sentinel([(f"{name}.example", 26379) for name in "bca"], socket_timeout=5)
print(sentinel.master_for("mymaster", password="PASSWORD").incr("visits"))
"""


def start_unit(site, name, unit, configuration, *arguments):
    """With the user, the umask and the directories of Debian's units."""
    machine = site.machines[name]
    path = f"/etc/redis/{unit}.conf"
    machine.system.write(path[1:], f"dir /var/lib/redis\nprotected-mode no\n{configuration}")
    site.expect(name, f"rm -f /var/lib/redis/dump.rdb; chown redis: {path}", "")
    command = f"umask 007; exec setpriv --reuid redis --regid redis --clear-groups redis-server {path}"
    site.redis[machine, unit] = subprocess.Popen(site.arguments(machine, " ".join((command, *arguments))),
                                                 stdout=subprocess.DEVNULL, env=ENVIRONMENT)


def start_primary(site, name):
    start_unit(site, name, "redis-server", 'requirepass PASSWORD\nsave ""\nrepl-diskless-sync-delay 0\n')
    await_fact(lambda: "NOAUTH" in site.machines[name].ask("PING"), "Redis starts")
    site.expect(name, f"{REDIS} {FILL}", "OK")


def start_sentinel(site, name, primary):
    start_unit(site, name, "redis-sentinel", f"sentinel monitor mymaster {site.machines[primary].address} 6379 2\n"
                                             "sentinel auth-pass mymaster PASSWORD\n", "--sentinel")
    await_fact(lambda: site.machines[name].ask("-p", "26379", "PING") == "PONG", "the Sentinel starts")


def run_printed(site, lines):
    """The scp and ssh commands in a program's output."""
    for line in lines:
        if line.startswith(("  scp ", "  ssh ")):
            site.run([Step(None, line.strip(), "")])


def run_with_second_terminal(site, steps):
    for step in steps:
        if not step.command.startswith("hamok add "):
            site.run([step])
            continue
        with subprocess.Popen(site.arguments(site.machines["a"], f"exec {step.command} --timeout 60"), text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=ENVIRONMENT) as process:
            scope.on_exit(process.kill)
            run_printed(site, process.stdout)
        expect(process.returncode, 0, step.command)


def read_steps(site):
    return site.machines["a"].system.read("session/hamok-setup/steps.txt").splitlines()


def expect_program(site, program, output):
    """Runs Python with the variables of steps.txt."""
    site.machines["a"].system.write("session/program.py", program)
    exports = [line for line in read_steps(site) if line.startswith("  export ")]
    site.expect("a", f"( {'; '.join(exports)}; python3 program.py )", output)


def expect_ttl(site):
    site.expect("a", "ttl=$(hamok cli TTL visits); test $ttl -gt 0 -a $ttl -le 1000", "")


def import_dump(site):
    site.follow(MIGRATE, "Import a dump")
    site.expect("a", "hamok cli DBSIZE; hamok cli FLUSHALL", "(integer) 20000\nOK")
    section = Section(MIGRATE, "Managed services without PSYNC")
    site.machines["a"].system.write("session/copy_keys.py", *section.blocks("python"))
    site.run(section.steps())
    expect_ttl(site)
    site.expect("a", "hamok cli FLUSHALL", "OK")


def go_back(site):
    site.follow(BACK, "Move a backup")
    site.follow(BACK, "Attach the new server as a replica")
    site.follow(BACK, "Switch roles")
    site.expect("r", f"{REDIS} INCR visits", "(integer) 2")
    site.expect("a", "hamok cli INCR visits", "(error) READONLY You can't write against a read only replica.")
    site.expect("r", "! grep -E '^(replicaof|min-replicas-to-write [1-9])' /etc/redis/redis-server.conf", "")
    site.expect("a", "hamok cut-over", "...")
    site.expect("a", "hamok cli INCR visits", "(integer) 3")


def use_cluster_mode(site, program):
    site.follow(CLIENTS, "Redis Cluster clients")
    program = program.replace("redis.Redis.", "redis.RedisCluster.")
    expect_program(site, program, "4")
    site.expect("a", "hamok cli RAFT TRANSFER 1; hamok cli -h b.example CLUSTER FAILOVER", "OK\nOK")
    expect_program(site, program, "5")
    site.expect("a", "hamok cli --cluster check b.example:6379 | grep -o '.OK. All.*\\.'",
                "[OK] All nodes agree about slots configuration.\n[OK] All 16384 slots covered.")


def test_move_in_and_back(prepared):
    site = Site(prepared, "abcr")
    start_primary(site, "r")
    site.follow("docs/start/cluster.md", "Set up a cluster with one command")
    import_dump(site)
    site.exports.clear()  # They read files that only the workstation has.
    follow, cut_over = Section(MIGRATE, "Move a running Redis").sessions()
    site.run(follow)
    site.follow(MIGRATE, "If Redis does not allow CONFIG")
    site.expect("a", "hamok cli DBSIZE; hamok cli FLUSHALL", "(integer) 20000\nOK")
    site.run(follow + cut_over)
    site.expect("r", f"{REDIS} INCR visits", "(error) NOREPLICAS Not enough good replicas to write.")
    (program,) = Section(CLIENTS, "Connect with a client library").blocks("python")
    expect_program(site, program, "1")
    go_back(site)
    use_cluster_mode(site, program)


def test_same_machine(prepared):
    site = Site(prepared, "a")
    start_primary(site, "a")
    site.follow(MIGRATE, "Replace a Redis on the same machine")
    expect_ttl(site)


def test_sentinel_to_new_machines(prepared):
    site = Site(prepared, "abcr")
    start_primary(site, "r")
    start_sentinel(site, "r", "r")
    init, *rest = Section(MIGRATE, "Move from Sentinel to new machines").steps()
    site.run([init])
    run_printed(site, read_steps(site))
    while site.starting:
        check(site.starting.pop().await_ready(), "a node becomes ready")
    site.run(rest)
    site.expect("a", "hamok cli DBSIZE", "(integer) 20000")
    section = Section(CLIENTS, "Sentinel clients")
    expect_program(site, *section.blocks("python"), "1")
    site.run(section.steps())
    expect_program(site, *section.blocks("python"), "2")
    site.expect("a", "env -u REDISCLI_AUTH redis-cli --tls --cacert hamok-setup/ca.crt -p 26379 PING",
                "(error) NOAUTH Authentication required.")


def test_sentinel_on_the_same_machines(prepared):
    site = Site(prepared, "abc")
    start_primary(site, "a")
    start_unit(site, "b", "redis-server",
               f"requirepass PASSWORD\nmasterauth PASSWORD\nreplicaof {site.machines['a'].address} 6379\n")
    await_fact(lambda: "master_link_status:up" in site.machines["b"].ask("-a", "PASSWORD", "INFO"), "Redis replicates")
    for name in "abc":
        start_sentinel(site, name, "a")
    site.machines["a"].system.write("session/client.py", OLD_CLIENT)
    for number, steps in enumerate(Section(MIGRATE, "Move from Sentinel on the same three machines").sessions(), 1):
        run_with_second_terminal(site, steps)
        site.expect("a", "python3 client.py", str(number))
    for name in "abc":
        site.expect("a", f"env -u REDISCLI_AUTH redis-cli -h {name}.example -p 26379 SENTINEL CKQUORUM mymaster",
                    "OK 3 usable Sentinels. Quorum and failover authorization can be reached")
    site.kill("b")
    site.expect("a", "hamok cli -h a.example DBSIZE", "(integer) 20000")
    site.expect("a", "python3 client.py", "7")
