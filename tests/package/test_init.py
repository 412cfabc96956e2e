"""The output of hamok-init, unedited, on machines with the package: the test runs the commands that it prints.

cluster/access/test_init.py has the cases that need no server."""
import dataclasses
import os
import re
import shutil
import subprocess

import pytest

from harness import packages
from harness.checks import check, expect
from harness.examples import Section
from harness.waits import await_fact
from package.machines import CONF
from package.setups import Operator, mount_npm

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.isolated("installed"), pytest.mark.starts_first]

FORBIDDEN = ("CONFIG GET raft-secret", "ACL SETUSER app +@all", "RAFT REMOVE 2", "RAFT SET databases 20", "FLUSHALL",
             "REPLICAOF NO ONE", "SHUTDOWN", "CLIENT KILL USER admin", "CLIENT PAUSE 1", "SAVE")
SIDEKIQ_TLS = """require "sidekiq"
Sidekiq.logger.level = Logger::WARN
Sidekiq.redis = { ssl_params: { ca_file: "a b&c/ca.crt" } }
load "./standalone.rb"
"""


def expect_bullmq(operator):
    mount_npm(operator)
    expect(operator.run_client("node /npm/by_url.mjs"), "done", "BullMQ")


def expect_access_control(operator):
    for line in FORBIDDEN:
        reply = operator.run_client(f'redis-cli --cacert hamok-setup/ca.crt --no-auth-warning -u "$REDIS_URL" {line}')
        check(reply.startswith("(error) NOPERM"), f"{line}, by the application: {reply}")
    reply = operator.shell("redis-cli --tls --cacert hamok-setup/ca.crt GET number")
    check(reply.startswith("(error) NOAUTH"), f"a local client without a password: {reply}")


def expect_checklist(operator, name):
    def listens(address):
        return operator.site.execute(operator.machines[name], f"exec 3<>/dev/tcp/{address}/8379")[0] == 0

    info = dict(re.findall(r"(\w+):(\d+)", operator.ask(f"{name}.example", "INFO everything")))
    expect(round(100 * int(info["maxmemory"]) / int(info["total_system_memory"])), 70, "the percentage of maxmemory")
    check(int(info["raft_history_since"]) > 0, "the node keeps a history")
    expect([listens("127.0.0.1"), listens(operator.machines[name].address)], [True, False], "the status page")


def expect_agent(operator):
    """Follows the manual on d, which has no node. Then the agent's node is killed."""
    site, machine = operator.site, operator.machines["d"]
    url = re.search(r"redis://\S+@127\S+", operator.shell("cat hamok-setup/steps.txt"))[0]
    steps = [dataclasses.replace(step, command=step.command.replace("redis://app:PASSWORD@127.0.0.1:6379/0", url))
             for step in Section("docs/start/agent.md", "Run it with systemd").steps()]
    site.run(steps)
    status = machine.status()
    check(status["Seccomp"] == "2" and int(status["CapBnd"], 16) == 0, f"the restrictions are in force: {status}")
    check(f"hamok-agent:x:{status['Uid'].split()[0]}:" in machine.system.read("etc/passwd"), "it has its own user")
    check(machine.ask("GET", "visits").startswith("NOAUTH"), "a client needs its own password")
    site.kill(re.findall(r"Using node (\w)\.example", machine.log())[-1])
    expect(machine.ask("--no-auth-warning", "-u", url, "INCR", "visits"), "2", "a write without that node")
    expect(machine.stop(), 0, "the agent stops when systemd asks")


@pytest.mark.full
def test_three_machines(prepared):
    operator = Operator(prepared, "abcd")
    operator.create("a.example b.example c.example", 3)
    operator.expect_python("redis-py")
    expect_bullmq(operator)
    expect(operator.ask("a.example", "ACL LOG"), "", "what the libraries were refused")
    expect_access_control(operator)
    await_fact(lambda: operator.ask("b.example", "INFO raft").count("tls=yes") == 2, "the links are encrypted")
    operator.expect_no_differences()
    expect_checklist(operator, "b")

    system = operator.machines["b"].system
    expect(sorted(os.listdir(system.path("etc/hamok"))), ["ca.crt", "hamok.conf", "node.crt", "node.key"], "the files")
    expect((system.owner("etc/hamok"), system.owner(CONF)), ("hamok 750", "hamok 640"), "the owners")
    expect(operator.ask("b.example", "CONFIG REWRITE"), "OK", "CONFIG REWRITE")
    operator.site.expect("b", "systemctl restart hamok-server", "")
    expect(operator.ask("b.example", "GET number"), "21", "a read after the restart")

    served = "openssl s_client -connect b.example:6379 </dev/null 2>/dev/null | openssl x509"
    operator.deploy(operator.init("--renew"))
    renewed = operator.shell("cat hamok-setup/b.example/node.crt")
    await_fact(lambda: operator.shell(served) == renewed, "the node loads the renewed certificate")
    expect(operator.ask("b.example", "GET number"), "21", "a read with the renewed certificate")
    expect_agent(operator)


@pytest.mark.long
def test_two_shards(prepared):
    operator = Operator(prepared, "abcd")
    operator.create("--sentinel --shard a.example,b.example --witness c.example --shard d.example", 3)
    await_fact(lambda: "cluster_slots_unavailable:0" in operator.ask("d.example", "INFO cluster"), "both shards serve")
    for library in ("redis-py", "sentinel", "cluster"):
        operator.expect_python(library)
    operator.exports = [each.replace("6379/0", "6379/1") for each in operator.exports]
    expect_bullmq(operator)
    expect(operator.ask("a.example", "ACL LOG"), "", "what the libraries were refused")
    operator.expect_no_differences()


@pytest.mark.long
def test_job_queues(prepared):
    operator = Operator(prepared, "a")
    operator.workstation.system.write("etc/hosts", f"{operator.workstation.address} a.example hamok.example\n")
    operator.create("--client-name hamok.example --dir 'a b&c' a.example", 1, "'a b&c'")
    check(all("@hamok.example:" in each for each in operator.exports if "REDIS_URL" in each), "the name in the URL")
    expect_bullmq(operator)
    operator.expect_python("rq")
    operator.expect_python("celery")
    shutil.copy(os.path.join(packages.CLIENTS, "standalone.rb"), operator.workstation.system.path("session"))
    operator.workstation.system.write("session/tls.rb", SIDEKIQ_TLS)
    output = operator.run_client("ruby tls.rb jobs; sidekiq -r ./tls.rb -q jobs >out 2>&1 &\n"
                                 "until [ -s out ]; do sleep 0.1; done; kill $!; wait; cat out")
    expect(output, "ok 1\ndone 1", "Sidekiq")
    expect(operator.ask("a.example", "ACL LOG"), "", "what the libraries were refused")


@pytest.mark.long
def test_clients_survive_a_lost_machine(prepared):
    """The set-up gets its client name later. Then the leader, whose address comes first, drops all packets."""
    operator = Operator(prepared, "abcd")
    system, lost = operator.workstation.system, operator.machines["b"]
    operator.create("--sentinel b.example,c.example --witness d.example", 3)
    operator.deploy(operator.init("--renew --client-name hamok.example"))
    operator.exports = [each.replace("@b.example:", "@hamok.example:") for each in operator.exports]
    system.write("etc/host.conf", "multi on\n")
    system.write("etc/gai.conf", f"precedence ::ffff:{lost.address}/128 100\nprecedence ::/0 10\n")
    system.write("etc/hosts", system.read("etc/hosts") + "".join(
        f"{operator.machines[name].address} hamok.example\n" for name in "bc"))
    for name in "bc":
        served = f"openssl s_client -connect {name}.example:6379 </dev/null 2>/dev/null | openssl x509 -text"
        await_fact(lambda served=served: "DNS:hamok.example" in operator.shell(served), f"{name} has the new name")
    operator.ask("b.example", "RAFT TRANSFER 1")
    await_fact(lambda: "raft_role:leader" in operator.ask("b.example", "INFO raft"), "b leads")

    mount_npm(operator)
    shutil.copy(os.path.join(packages.CLIENTS, "lost_machine.py"), system.path("session"))
    clients = [operator.start_client(each) for each in ("python3 lost_machine.py", "node /npm/lost_machine.mjs")]
    expect([client.stdout.readline() for client in clients], ["connected\n"] * 2, "the clients")
    check("user=app" not in operator.ask("c.example", "CLIENT LIST"), "all clients use b")
    # Otherwise a failed ARP request would end each attempt to connect.
    subprocess.run(["ip", "-n", operator.workstation.name, "neighbour", "change", lost.address, "dev", "eth0",
                    "nud", "permanent"], check=True)
    subprocess.run(["ip", "-n", lost.name, "link", "set", "eth0", "down"], check=True)
    expect([client.communicate("lost\n")[0] for client in clients], ["done\n"] * 2, "the clients without b")


@pytest.mark.parametrize("options, family", [pytest.param("", "address6", marks=pytest.mark.full),
                                             pytest.param("--no-tls", "address", marks=pytest.mark.long)])
def test_addresses_witness_and_sentinel(prepared, options, family):
    operator = Operator(prepared, "cab")  # The witness has the lowest address, but its users must not count.
    if family == "address6" and not all(machine.enable_ipv6() for machine in operator.machines.values()):
        pytest.skip("the kernel has no IPv6")
    a, b, c = (getattr(operator.machines[name], family) for name in "abc")
    operator.create(f"{options} --sentinel {a} {b} --witness {c}", 3)
    operator.expect_python("redis-py")
    operator.expect_python("sentinel")
    check("WRONGPASS" in operator.ask(c, "PING"), "the witness does not have the cluster's password")
    own = f"sed -n 's/^user admin on >\\([^ ]*\\).*/\\1/p' hamok-setup/{c}/hamok.conf"
    command = operator.admin.replace("cat /session/hamok-setup/admin-password", own)
    check("raft_node_role:witness" in operator.shell(f"{command} -h {c} INFO raft"), "it has that of its file")
    operator.expect_no_differences()


@pytest.mark.long
def test_growth_after_changes(prepared):
    """The users have changed at run time, like maxmemory, and raft-secret in the file."""
    operator = Operator(prepared, "abc")
    operator.create("a.example", 1)
    first_admin = operator.admin.replace("$(cat /session/hamok-setup/admin-password)",
                                         operator.shell("cat hamok-setup/admin-password"))
    expect(operator.ask("a.example", "ACL DELUSER app"), "1", "ACL DELUSER")
    expect(operator.ask("a.example", "ACL SETUSER admin resetpass '>changed'"), "OK", "ACL SETUSER")
    operator.shell("echo changed >hamok-setup/admin-password")
    expect(operator.ask("a.example", "CONFIG SET maxmemory 300mb"), "OK", "CONFIG SET")
    change_secret = "sed -i 's/^raft-secret /&new/'"
    operator.shell(f"{change_secret} /etc/hamok/hamok.conf")
    operator.site.expect("a", "systemctl restart hamok-server", "")

    add_b, rewrite_b, _ = operator.deploy(operator.init("--add b.example"))
    machine = operator.machines["b"]
    await_fact(lambda: "raft-secret" in machine.log(), "the new node names the secret")
    reply = operator.shell(f"{first_admin} -h b.example CONFIG GET dir")
    check("AUTH failed" in reply and "/var/lib" not in reply, f"the old password on the waiting node: {reply}")
    # RAFT ADD waits for longer than shell() does.
    reply = subprocess.check_output(["ip", "netns", "exec", machine.name, *operator.workstation.system.inside(
        "bash", "-c", add_b)], text=True)
    check(reply.startswith("ERR") and "raft-secret" in reply, f"RAFT ADD of a node with another secret: {reply}")
    operator.shell(f"{change_secret} hamok-setup/common.conf hamok-setup/b.example/hamok.conf")
    operator.site.starting.clear()
    operator.deploy(["scp hamok-setup/b.example/* root@b.example:/etc/hamok/",
                     "ssh root@b.example systemctl restart hamok-server"])
    expect(operator.shell(add_b), "2", "RAFT ADD of a node that has joined")
    expect(operator.shell(rewrite_b), "OK", "CONFIG REWRITE")
    add_c, _ = operator.deploy(operator.init("--add --witness c.example"))
    expect(operator.shell(add_c), "3", "RAFT ADD of the witness")
    operator.await_ready()
    await_fact(lambda: "raft_num_voting_nodes:3" in operator.ask("b.example", "INFO raft"), "all nodes vote")
    for name in "cba":
        operator.site.expect(name, "systemctl restart hamok-server", "")
        reply = operator.shell(f"{first_admin} -h {name}.example PING")
        check("WRONGPASS" in reply, f"the old password on {name}: {reply}")
    for name in "ab":
        expect(operator.ask(f"{name}.example", "CONFIG GET maxmemory").split()[1], str(300 << 20), "maxmemory")
    expect(operator.ask("b.example", "ACL USERS").split(), ["admin", "default"], "the users")
    check("Without effect: user" not in machine.log().rpartition("PID:")[2], "the file of b has the current users")
