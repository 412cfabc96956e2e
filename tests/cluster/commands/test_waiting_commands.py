"""However a waiting command ends, it leaves nothing behind: the next command starts from the beginning, and the
request of a client that has left is not sent to a later leader. For RAFT SKIP and RETRY, see test_skips.py."""
import socket
import time

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

CLUSTER_MODE = ["--cluster-enabled", "yes"]
MIXED_SET = "CONFIG SET maxclients 999 raft-heartbeat-interval 40"


def begin(node, line):
    """A connection on which the command has begun to run."""
    client = Connection(node)
    client.socket.sendall(f"PING\r\n{line}\r\n".encode())
    expect(client.read(), "+PONG", f"before {line}")
    return client


def silent_server():
    """Accepts connections, and replies only if the test does."""
    listener = socket.create_server(("127.0.0.1", nodes.free_port([])))
    listener.settimeout(PATIENCE_SECONDS)
    return listener


def migrate(listener, key, timeout_ms=60000):
    return f"MIGRATE 127.0.0.1 {listener.getsockname()[1]} {key} 0 {timeout_ms}"


def accept_restore(listener):
    """Answers SELECT. Returns the connection, which still owes the reply to RESTORE."""
    target = listener.accept()[0]
    target.settimeout(PATIENCE_SECONDS)
    target.sendall(b"+OK\r\n")
    with target.makefile("rb") as lines:
        check(b"RESTORE\r\n" in lines, "RESTORE arrives")
    return target


def isolate(cluster):
    """Kills all nodes but one follower, and returns that one once it knows no leader."""
    survivor = nodes.follower(cluster)
    for node in cluster:
        if node is not survivor:
            node.kill()
    watcher = Connection(survivor)
    wait_until(lambda: watcher.info("raft_leader_id") == "0", "the leader is missed", [survivor])
    return survivor


def disconnect(node, clients):
    """Returns when the node has closed these connections."""
    watcher = Connection(node)
    before = int(watcher.info("connected_clients"))
    for client in clients:
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, bytes([1, 0, 0, 0, 0, 0, 0, 0]))
        client.close()
    await_fact(lambda: int(watcher.info("connected_clients")) <= before - len(clients), "the clients are gone")


def expect_fresh_barriers(clients):
    """Without a quorum, a barrier can only pass if it takes over an earlier command's progress."""
    for client in clients.values():
        client.send("RAFT", "BARRIER", 50)
    for name, client in clients.items():
        expect(str(client.read())[:12], "-CLUSTERDOWN", f"RAFT BARRIER without a quorum, after {name}")


def expect_clean_exit(node, client):
    """With a sanitizer, a leak changes the status."""
    client.send("SHUTDOWN", "NOSAVE", "NOW")
    expect(client.file.readline(), b"", "SHUTDOWN has no reply")
    expect(node.process.wait(PATIENCE_SECONDS), 0, f"the exit status\n{node.log()[-2000:]}\n")


@pytest.mark.smoke
def test_transfer_target_is_removed():
    with nodes.Cluster(build.SERVER, 4) as cluster:
        leader = nodes.leader(cluster)
        asked, target, other = (node for node in cluster if node is not leader)
        number = Connection(target).info("raft_node_id")
        suspend(target)
        clients = [begin(asked, f"RAFT TRANSFER {number}") for _ in range(2)]
        await_fact(lambda: Connection(leader).do("RAFT", "REMOVE", number) == "+OK", "the target is removed")
        for client in clients:
            check(client.read().startswith("-"), "the transfer fails")
        leader.kill()
        other.kill()
        expect_fresh_barriers({"RAFT TRANSFER": clients[0]})
        expect_clean_exit(asked, clients[1])


def test_reply_error_and_timeout():
    with nodes.Cluster(build.SERVER, 3) as cluster, silent_server() as listener:
        leader = nodes.leader(cluster)
        asked, other = (node for node in cluster if node is not leader)
        control = Connection(asked)
        control.ask("SET key value")
        address = "127.0.0.1:%d" % listener.getsockname()[1]
        beginnings = {
            "RAFT BARRIER": "", "RAFT VERIFY": "['index'", "RAFT VERIFY 1": "", "RAFT SNAPSHOT": "", "SAVE": "+OK",
            "RAFT SKIP 1": "-ERR", "RAFT RETRY 1": "-ERR", "RAFT REMOVE 9": "-ERR", "RAFT PROMOTE 9": "-ERR",
            f"RAFT ADD {address} TIMEOUT 20": "-ERR the new node has not come",
            f"RAFT ADD {address} REPLACE 9": "-ERR there is no node 9",
            "WAIT 1 0": "1", "WAIT 9 1": "1", "WAITAOF 1 9 1": "[",
            migrate(listener, "missing"): "+NOKEY", migrate(listener, "key", 20): "-IOERR",
            MIXED_SET: "+OK", "CONFIG SET bind localhost": "+OK", "REPLICAOF NO ONE": "+OK",
            # For one heartbeat after REPLICAOF NO ONE, the leader could still choose the node that declines to lead.
            f"RAFT TRANSFER {Connection(other).info('raft_node_id')}": "+OK",
        }
        clients = {}
        for line, beginning in beginnings.items():
            clients[line] = begin(asked, f"{line}\r\nECHO next")
            reply = str(clients[line].read())
            check(reply.startswith(beginning), f"{line}: {reply}")
            expect(clients[line].read(), "next", f"the command after {line}")

        client = clients["an unblocked WAIT"] = Connection(asked)
        number = client.ask("CLIENT ID")
        client.send("WAIT", 9, 0)
        await_fact(lambda: control.do("CLIENT", "UNBLOCK", number, "ERROR") == 1, "WAIT is unblocked")
        check(client.read().startswith("-UNBLOCKED"), "with an error")
        expect(client.ask("WAIT 1 0") >= 1, True, "the next WAIT is not unblocked")

        client = clients["RESET"] = begin(asked, "SUBSCRIBE channel\r\nRESET\r\nGET key")
        expect([client.read() for _ in range(3)][1:], ["+RESET", "value"], "RESET ends a subscription")

        client = clients["EXEC"] = begin(asked, f"MULTI\r\nWAIT 9 0\r\nSELECT 99\r\n{MIXED_SET}\r\nEXEC")
        replies = [client.read() for _ in range(5)][-1]
        expect(replies[1:], ["-ERR DB index is out of range", "+OK"], "nothing waits in a transaction")

        leader.kill()
        other.kill()
        wait_until(lambda: control.info("raft_leader_id") == "0", "the leader is missed", [asked])
        expect_fresh_barriers(clients)


def test_cluster_subcommands_time_out():
    lines = ("CLUSTER INFO", "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER GETSLOTMIGRATIONS", "CLUSTER FAILOVER",
             "CLUSTER CANCELSLOTMIGRATIONS", "CLUSTER FORGET " + "0" * 40)
    with nodes.Cluster(build.SERVER, 3, [*CLUSTER_MODE, "--raft-unsealed-timeout", "1000"]) as cluster:
        node = isolate(cluster)
        disconnect(node, [begin(node, line) for line in lines])
        clients = {line: begin(node, line) for line in lines}
        check("cluster_state:" in clients[lines[0]].read(), "CLUSTER INFO replies with what the node knows")
        for line in lines[1:]:
            expect(clients[line].read()[:12], "-CLUSTERDOWN", line)
        expect_fresh_barriers(clients)
        expect_clean_exit(node, Connection(node))


def test_disconnection_and_shutdown():
    """The node stops while some commands still wait, and others go on without their clients."""
    with nodes.Cluster(build.SERVER, 3) as cluster, silent_server() as listener:
        node = nodes.follower(cluster)
        control = Connection(node)
        control.ask("SET key value")
        for other in cluster:
            if other is not node:
                suspend(other)
        lines = (MIXED_SET, "REPLICAOF NO ONE", "RAFT BARRIER", "RAFT VERIFY", "RAFT TRANSFER", "RAFT SKIP 1",
                 "RAFT RETRY 1", "RAFT LEAVE", "RAFT ADD 127.0.0.1:%d REPLACE 1" % listener.getsockname()[1],
                 "WAIT 9 0", "WAITAOF 0 9 0", "RAFT SNAPSHOT", "SAVE", migrate(listener, "key"))
        disconnect(node, [begin(node, line) for line in lines])
        killed = [begin(node, line) for line in lines]
        check(control.ask("CLIENT KILL TYPE normal") >= len(killed), "CLIENT KILL")
        waiting = [begin(node, line) for line in lines]
        expect_fresh_barriers({"the other clients' commands": control})
        expect_clean_exit(node, control)
        check(all(client.ends() for client in killed + waiting), "all connections are closed")


def test_client_ends_its_input():
    """Its end may be a half-close, so it gets every reply that is certain to come. An endless wait has none."""
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as watcher:
        lines = ("WAIT 0 0", "WAIT 1 2500", "WAIT 1 0", "WAITAOF 0 1 0")
        clients = [begin(node, f"{line}\r\nINCR passed") for line in lines]
        for client in clients:
            client.socket.shutdown(socket.SHUT_WR)
        for client, line in zip(clients[:2], lines):
            expect(client.read(), 0, line)
            check(client.read() in (1, 2), f"the command behind {line}")
        await_fact(lambda: watcher.info("connected_clients") == "1", "the endless waits have ended")
        expect(watcher.ask("GET passed"), "2", "nothing behind them has run")


@pytest.mark.parametrize("count", [1, 2], ids=["one shard", "gateway"])
def test_pop_behind_abandoned_wait(count):
    with shards.Shards(build.SERVER, [1] * count, spread=True, standalone=True) as groups:
        door = groups[0][0].standalone
        with Connection(door) as watcher:
            pops = {f"{{{tag}}}{n}": pop for tag in "ab" for n, pop in enumerate(("LPOP %s", "BLPOP %s 0"))}
            for key in pops:
                expect(watcher.ask(f"RPUSH {key} job"), 1, key)
            clients = [begin(door, f"WAIT 1 1000\r\n{pop % key}") for key, pop in pops.items()]
            for client in clients:
                client.socket.shutdown(socket.SHUT_WR)
            for client in clients:
                expect(client.read(), 0, "WAIT")
                with pytest.raises(ConnectionError):
                    client.read()
            await_fact(lambda: all(watcher.ask(f"LLEN {key}") == 1 for key in pops), "the jobs are in their queues")


@pytest.mark.parametrize("line", ["RAFT TRANSFER", "RAFT VERIFY"], ids=["transfer", "verify"])
def test_abandoned_request(line):
    with nodes.Cluster(build.SERVER, 3) as cluster:
        node = isolate(cluster)
        disconnect(node, [begin(node, line)])
        partner = next(other for other in cluster if other is not node)
        partner.start()
        nodes.await_ok(node, "SET served 1")
        time.sleep(0.5)  # An open request is sent again every 200 ms.
        for member in (node, partner):
            expect(Connection(member).info("raft_verifications"), "0", "no verification has run")
            check("Transferring leadership" not in member.log(), f"leadership was not transferred:\n{member.log()}")


def test_migrate_while_becoming_a_replica():
    with nodes.Cluster(build.SERVER, 1) as (node,), silent_server() as listener, silent_server() as source:
        control = Connection(node)
        control.ask("SET key value")
        client = begin(node, migrate(listener, "key"))
        with accept_restore(listener) as target:
            expect(control.do("REPLICAOF", *source.getsockname(), "DISCARD"), "+OK", "REPLICAOF")
            time.sleep(0.2)  # The waiting command is polled at least every 50 ms.
            target.sendall(b"+OK\r\n")
            expect(client.read()[:9], "-READONLY", "the key cannot be deleted")
        expect(control.ask("REPLICAOF NO ONE FORCE"), "+OK", "REPLICAOF NO ONE")
        expect(client.ask(migrate(listener, "missing")), "+NOKEY", "the next MIGRATE has its own reply")


def test_migrate_outlives_its_client():
    with nodes.Cluster(build.SERVER, 1) as (node,), silent_server() as listener:
        control = Connection(node)
        control.ask("SET key value")
        client = begin(node, migrate(listener, "key"))
        with accept_restore(listener) as target:
            disconnect(node, [client])
            target.sendall(b"+OK\r\n")
            await_fact(lambda: control.ask("EXISTS key") == 0, "the key is deleted")
        expect_clean_exit(node, control)
