"""Runs the manual's procedures for moving from Redis and back, and for connecting clients, as they are printed, on the
output of hamok-init. As is usual, the old Redis has a password, but neither TLS nor users."""
import concurrent.futures
import json
import subprocess

import pytest

from harness import scope
from harness.checks import check, expect
from harness.examples import Section, Step
from harness.waits import await_fact, wait_until
from package import rescue
from package.sites import ENVIRONMENT, Site
from package.writer import TLS, Writer

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, pytest.mark.isolated("installed")]

MIGRATE = "docs/start/migrate-from-redis.md"
MIGRATE_CLUSTER = "docs/start/migrate-from-redis-cluster.md"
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
WORKER = {"username": "worker", "password": "WORK"}
OWN_LINES = "user worker on >WORK ~set* +@all -@admin\nnotify-keyspace-events Ex\nmaxmemory-policy volatile-lru\n"


def start_unit(site, name, unit, configuration, *arguments):
    """With the user, the umask and the directories of Debian's units."""
    machine = site.machines[name]
    path = f"/etc/redis/{unit}.conf"
    machine.system.write(path[1:], f"dir /var/lib/redis\nprotected-mode no\n{configuration}")
    site.expect(name, f"rm -f /var/lib/redis/dump.rdb; chown redis: {path}", "")
    command = f"umask 007; exec setpriv --reuid redis --regid redis --clear-groups redis-server {path}"
    site.redis[machine, unit] = subprocess.Popen(site.arguments(machine, " ".join((command, *arguments))),
                                                 stdout=subprocess.DEVNULL, env=ENVIRONMENT)


def start_redis(site, name, lines=""):
    start_unit(site, name, "redis-server", 'requirepass PASSWORD\nsave ""\nrepl-diskless-sync-delay 0\n' + lines)
    await_fact(lambda: "NOAUTH" in site.machines[name].ask("PING"), "Redis starts")


def start_primary(site, name, lines=""):
    start_redis(site, name, lines)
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


def start_printed(site):
    run_printed(site, read_steps(site))
    while site.starting:
        check(site.starting.pop().await_ready(), "a node becomes ready")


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
    site.expect("r", f"{REDIS} CONFIG SET appendonly yes", "OK")
    rescue.go_back(site)
    site.expect("r", f"{REDIS} INCR visits", "(integer) 2")
    site.expect("a", "hamok cli INCR visits", "(error) READONLY You can't write against a read only replica.")
    site.expect("r", "! grep -E '^(replicaof|min-replicas-to-write [1-9])' /etc/redis/redis-server.conf", "")
    site.expect("a", "hamok cut-over", "...")
    site.expect("a", "hamok cli INCR visits", "(integer) 3")


def use_cluster_mode(site, program):
    site.follow(CLIENTS, "Redis Cluster clients")
    program = program.replace("redis.Redis.", "redis.RedisCluster.")
    expect_program(site, program, "4")
    site.expect("a", "hamok leader a.example; hamok cli -h b.example CLUSTER FAILOVER",
                "a.example is the leader\nOK")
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
    start_printed(site)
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


def start_writer(site, client):
    writer = Writer(site, (client, {"host": "r.example", "port": 6379, **WORKER}))
    writer.await_writes()
    return writer


def stop_refused(writer):
    await_fact(writer.errors, "Redis refuses the writer")
    writer.stop()
    expect([error for error in writer.errors() if "NOREPLICAS" not in error], [], "the writer's other errors")


def find_leader(site, group):
    """`group` has the names of its members. None during an election."""
    _, output = site.execute(site.machines["a"], f"env -u REDISCLI_AUTH hamok status --json -h {group[0]}.example")
    leaders = [node["machine"][0] for node in json.loads(output)["nodes"] if node["role"] == "leader"]
    return next((name for name in leaders if name in group), None)


def cut_over_without_leader(site, step, group):
    """Kills the leader of that group as soon as Redis is fenced, and repeats the command after its return."""
    leader, source = wait_until(lambda: find_leader(site, group), "a leader"), site.machines["r"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(site.execute, site.machines["a"], step.command)
        await_fact(lambda: first.done() or "1000000" in source.ask("-a", "PASSWORD", "CONFIG", "GET", "min-r*"),
                   "the fence")
        site.kill(leader)
        print(first.result())
    site.systemctl(site.machines[leader], ["start", "hamok-server"])
    site.run([step])


def restart_all(site, names):
    for name in names:
        site.kill(name)
    for name in names:
        site.systemctl(site.machines[name], ["start", "--no-block", "hamok-server"])
    site.expect("a", "hamok status --wait healthy", "...")


def expect_stored(site, names, *lines):
    for name in names:
        site.expect(name, "! grep -rl PASSWORD /etc/hamok/hamok.conf /var/lib/hamok", "")
        for line in ("user worker ", "notify-keyspace-events xE", "maxmemory-policy volatile-lru", *lines):
            check(f"\n{line}" in site.machines[name].system.read("etc/hamok/hamok.conf"), f"{name} has stored {line}")
    site.expect("a", "hamok backup /backup", "...")
    site.expect("a", "! grep -rlw PASSWORD /session /backup", "")


@pytest.mark.long
def test_sentinel_under_load(prepared):
    site = Site(prepared, "abcr")
    start_primary(site, "r", OWN_LINES)
    start_sentinel(site, "r", "r")
    writer = start_writer(site, "Redis")
    init, *steps, cut_over = Section(MIGRATE, "Move from Sentinel to new machines").steps()
    site.run([init])
    start_printed(site)
    site.run(steps)
    cut_over_without_leader(site, cut_over, "abc")
    stop_refused(writer)
    site.exports.clear()
    restart_all(site, "abc")
    writer.expect_no_loss(("Redis", {"host": "a.example", **WORKER, **TLS}))
    expect_stored(site, "abc")


def start_redis_cluster(site):
    for name, slots in (("r", "0 5000"), ("s", "5001 16383")):
        start_redis(site, name, "cluster-enabled yes\n" + OWN_LINES)
        site.expect(name, f"{REDIS} CLUSTER ADDSLOTSRANGE {slots}", "OK")
    site.expect("r", f"{REDIS} CLUSTER MEET {site.machines['s'].address} 6379", "OK")
    await_fact(lambda: all("cluster_state:ok" in site.machines[name].ask("-a", "PASSWORD", "CLUSTER", "INFO")
                           for name in "rs"), "the Redis Cluster is up")


@pytest.mark.long
def test_redis_cluster_under_load(prepared):
    site = Site(prepared, "abcdefgrs")
    start_redis_cluster(site)
    writer = start_writer(site, "RedisCluster")
    site.follow(MIGRATE_CLUSTER, "Prepare")
    start_printed(site)
    export, follow = Section(MIGRATE_CLUSTER, "Start replicating").steps()
    site.run([export])
    site.exports[-1] = site.exports[-1].replace("hamok-setup", "/session/hamok-setup")
    site.run([follow])
    for name in "def":  # Its files still have cluster-enabled and cluster-meet.
        site.kill(name)
    for name in "def":
        site.systemctl(site.machines[name], ["start", "--no-block", "hamok-server"])
    cut_over_without_leader(site, *Section(MIGRATE_CLUSTER, "Cut over").steps(), "def")
    stop_refused(writer)
    site.exports.clear()
    restart_all(site, "abcdef")
    cluster = "RedisCluster", {"host": "a.example", "port": 6380, **WORKER, **TLS}
    writer.expect_no_loss(cluster)
    expect_stored(site, "abcdef", "cluster-enabled yes", "cluster-meet ")
    site.expect("a", "hamok rebalance", "...")
    site.kill("e")
    run_with_second_terminal(site, [Step(None, "hamok add g.example --replace e.example --yes", "...")])
    site.expect("a", "hamok status --wait healthy", "...")
    writer.expect_no_loss(cluster)
