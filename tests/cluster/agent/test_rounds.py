"""A node's side of an agent's connection: rounds, frames, the replayed state and the refusals."""
import re
import socket

import pytest

from harness import build, nodes
from harness.agent_link import (BLOCKED, CACHES, CLOSE, DONE, LOGIN, MEMBERS, NEEDS_LOGIN, NO_LEDGER, PINNED, SETTINGS,
                                SUBSCRIBED, TRANSACTION, Link, Refused, pipeline)
from harness.checks import expect
from harness.connection import Connection, request
from harness.waits import wait_until

INVALIDATE_ALL = b">2\r\n$10\r\ninvalidate\r\n_\r\n"


@pytest.fixture(scope="module")
def shared():
    with nodes.Cluster(build.SERVER, 3) as members:
        nodes.avoid_elections(members)
        yield members


@pytest.fixture
def three(shared):
    expect(shared[0].do("FLUSHALL"), "+OK", "FLUSHALL")
    return shared


def opened(node):
    link = Link(node)
    expect(link.rounds("DEL opened"), [b"", b":0\r\n"], "the first write waits for the round after its ledger opens")
    return link


def client_info(link):
    return dict(field.split("=", 1) for field in link.do("CLIENT INFO").decode().split() if "=" in field)


def add_user(node, name, *rules):
    expect(node.do("ACL", "SETUSER", name, "reset", "on", ">secret", *rules), "+OK", "ACL SETUSER")


# --- rounds ---


@pytest.mark.smoke
def test_logged_commands_are_a_prefix_of_their_round(three):
    link = opened(three.follower())
    for commands, replies in [
        (["INCR a", "INCR a", "GET a", "PING"], [b":1\r\n:2\r\n$1\r\n2\r\n+PONG\r\n"]),
        (["GET a", "INCR a", "GET a", "EXISTS a", "INCR a"], [b"$1\r\n2\r\n:3\r\n$1\r\n3\r\n:1\r\n:4\r\n"]),
        (["INCR b", "PING", "INCR b"], [b":1\r\n+PONG\r\n", b":2\r\n"]),
        (["INCR c", "DBSIZE", "INCR c"], [b":1\r\n:3\r\n", b":2\r\n"]),
        (["GET", "INCR d"], [b"-ERR wrong number of arguments for 'get' command\r\n", b":1\r\n"]),
        (["MULTI", "DISCARD", "INCR e"], [b"+OK\r\n+OK\r\n", b":1\r\n"]),
        (["INCR f", "MULTI", "INCR f", "EXEC", "INCR f"], [b":1\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n:3\r\n"]),
        (["RPUSH q x", "BLPOP q 0", "INCR g"], [b":1\r\n", b"*2\r\n$1\r\nq\r\n$1\r\nx\r\n", b":1\r\n"]),
        (["LRANGE q 0 -1", "LTRIM q 1 0", "INCR k"], [b"*0\r\n+OK\r\n:1\r\n"]),
        (["SETNX a 0", "SETNX a 0", "INCR h"], [b":0\r\n:0\r\n:1\r\n"]),
        (["EXISTS a"] * 66 + ["INCR i"], [b":1\r\n" * 66, b":1\r\n"]),
        ([b"\r\nINCR j\r\n*0\r\n"], [b":1\r\n"]),
    ]:
        expect(link.rounds(*commands), replies, f"the rounds of {commands[:5]}")


def test_reads_need_no_ledger_and_no_log(three):
    link = Link(three.leader())
    expect(link.rounds("GET a", "GET b", "PING"), [b"$-1\r\n$-1\r\n+PONG\r\n"], "the reads")
    expect(link.ledger, 0, "the ledger")
    expect(link.round(), (DONE, 0, b""), "an empty round")


def test_round_ends_after_large_replies(three):
    value = b"x" * 300_000
    link = opened(three[0])
    link.do(("SET", "large", value))
    for commands, tail in [(["GET large"] * 40, b""), (["GET large", "SET k v"] * 40, b"+OK\r\n")]:
        rounds = link.rounds(*commands)
        assert b"".join(rounds) == (b"$300000\r\n%s\r\n%s" % (value, tail)) * 40
        assert max(map(len, rounds)) < 8 << 20, "the replies of one round"


def test_round_may_arrive_in_pieces(three):
    link = opened(three[0])
    link.connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    commands = pipeline("PING", "INCR n", ("SET", "large", "x" * 100))
    link.number += 1
    for byte in request("AGENT", "ROUND", link.number, len(commands)) + commands:
        link.write(bytes([byte]))
    expect(link.trailer(), (DONE, len(pipeline("PING")), b"+PONG\r\n"), "the trailer")
    expect(link.do(("SET", "large", "x" * 3_000_000), "STRLEN large"), b"+OK\r\n:3000000\r\n", "a large command")


# --- moves ---


@pytest.mark.parametrize("commands", [
    ["INCR n", "GET n", "INCR n", "GET n"],
    ["MULTI", "INCR n", "INCR n", "EXEC", "PING"],
    ["INCR n", "MULTI", "PING", "SELECT 0", "INCR n", "EXEC"],
    [("EVAL", "return redis.call('INCRBY', 'n', 2)", 0)],
    [("EVAL", "redis.call('INCRBY', 'n', 2) return string.rep('x', 1500000)", 0)],
], ids=["pipeline", "transaction", "local commands", "script", "large reply"])
def test_repeated_round_runs_once(three, commands):
    link = opened(three[0])
    lost, repeated = link.lose_and_repeat(three[1], *commands)
    expect(repeated, lost, "the second trailer")
    expect(link.do("GET n"), b"$1\r\n2\r\n", "the counter")


def test_repeated_round_publishes_and_deletes_a_user_once(three):
    leader = three.leader()
    with Connection(leader) as subscriber:
        subscriber.do("SUBSCRIBE", "news")
        link = opened(leader)
        link.lose_and_repeat(three.follower(), "PUBLISH news first")
        link.do("PUBLISH news second")
        expect([subscriber.read()[2] for _ in range(2)], ["first", "second"], "the messages")
    link.send("ACL SETUSER brief on")
    expect(link.trailer(notes_state=False).replies, b"+OK\r\n", "ACL SETUSER")
    expect(leader.do("ACL", "DELUSER", "brief"), 1, "ACL DELUSER")
    link.move(leader)
    link.resend()
    expect(link.trailer().replies, b"+OK\r\n", "the kept reply")
    expect(leader.do("ACL", "GETUSER", "brief"), None, "the user")


def test_message_without_receivers_skips_the_log(three):
    leader = three.leader()
    with Connection(leader) as subscriber, Connection(leader) as admin:
        link, before = opened(leader), int(admin.info("raft_publish_direct"))
        expect(link.do("PUBLISH unheard x"), b":0\r\n", "PUBLISH")
        subscriber.do("PSUBSCRIBE", "unhear?")
        expect(link.do("PUBLISH unheard x"), b":1\r\n", "PUBLISH with a receiver")
        expect(int(admin.info("raft_publish_direct")), before + 1, "the messages without a log entry")


def test_state_follows_a_move(three):
    add_user(three[0], "app", "~*", "+@all")
    link = Link(three[0])
    link.do("HELLO 3 AUTH app secret SETNAME worker", "SELECT 2", "CLIENT SETINFO LIB-NAME lib",
            "CLIENT SETINFO LIB-VER 1.2", "CLIENT NO-EVICT ON", "CLIENT NO-TOUCH ON",
            "CLIENT TRACKING ON BCAST PREFIX a PREFIX b NOLOOP")
    fields = ["user", "name", "db", "resp", "lib-name", "lib-ver", "flags"]
    before, tracking = client_info(link), link.do("CLIENT TRACKINGINFO")
    for node in three[1:]:
        link.move(node)
        expect(link.resumed.flags, DONE | CACHES, "the answer to RESUME")
    after = client_info(link)
    expect([after[field] for field in fields], [before[field] for field in fields], "CLIENT INFO")
    expect((after["user"], after["flags"], link.do("CLIENT TRACKINGINFO")), ("app", "tBeT", tracking), "the state")

    link.do("RESET")
    link.move(three[0])
    after = client_info(link)
    expect([after[field] for field in fields[:4]], ["default", "", "0", "2"], "the state after RESET")
    expect(link.parts[LOGIN], b"", "the login")


def test_reply_mode_follows_a_move(three):
    link = opened(three[0])
    link.do("CLIENT REPLY SKIP")
    lost, repeated = link.lose_and_repeat(three[1], "INCR n", "INCR n", "GET n")
    expect((lost.replies, repeated.replies), (b":2\r\n$1\r\n2\r\n",) * 2, "the replies")
    link.do("CLIENT REPLY OFF", "MULTI")
    link.move(three[2])
    expect(link.do("INCR n", "EXEC", "CLIENT REPLY ON", "GET n"), b"+OK\r\n$1\r\n3\r\n", "the replies")


def test_open_transaction_follows_a_move(three):
    link = opened(three[0])
    for command in ["MULTI", "INCR n", "SELECT 1", "INCR n"]:
        link.do(command)
    expect(link.parts[TRANSACTION].lower(), pipeline("multi", "incr n", "select 1", "incr n"), "the transaction")
    link.move(three[1])
    lost, repeated = link.lose_and_repeat(three[2], "INCR n", "EXEC", "MULTI", "INCR n")
    expect(lost.replies, b"+QUEUED\r\n*4\r\n:1\r\n+OK\r\n:1\r\n:2\r\n+OK\r\n+QUEUED\r\n", "the replies")
    expect(repeated, lost, "the second trailer")
    link.move(three[0])
    expect(link.do("EXEC"), b"*1\r\n:3\r\n", "the next transaction, in the selected database")
    expect(link.parts[TRANSACTION], b"", "the transaction")

    link.do("MULTI", "INCR n", "NOSUCH")
    link.move(three[1])
    assert link.do("EXEC").startswith(b"-EXECABORT")


def test_watch_fails_after_a_move_unless_exec_has_run(three):
    link = opened(three[0])
    link.do("WATCH n")
    lost, repeated = link.lose_and_repeat(three[1], "MULTI", "INCR n", "EXEC")
    expect((lost.replies, repeated.replies), (b"+OK\r\n+QUEUED\r\n*1\r\n:1\r\n",) * 2, "the replies")
    expect(link.do("MULTI", "INCR n", "EXEC", "WATCH n"), b"+OK\r\n+QUEUED\r\n*1\r\n:2\r\n+OK\r\n", "without WATCH")
    link.move(three[2])
    expect(link.do("MULTI", "INCR n", "EXEC"), b"+OK\r\n+QUEUED\r\n*-1\r\n", "after the move")


def test_client_is_closed_if_a_kept_transaction_changed_its_connection(three):
    lost, repeated = opened(three[0]).lose_and_repeat(three[1], "MULTI", "CLIENT SETNAME x", "INCR n", "EXEC")
    expect(repeated, (DONE | CLOSE, lost.consumed, lost.replies), "the second trailer")


def test_revoked_password_closes_the_client(three):
    add_user(three[0], "revoked", "~*", "+@all")
    link = Link(three[0])
    link.do("AUTH revoked secret", "AUTH revoked wrong", "INCR n")
    link.move(three[1])
    expect(link.resumed.flags, DONE, "after a failed second login")
    three[0].do("ACL", "SETUSER", "revoked", "<secret", ">other")
    link.move(three[2])
    expect((link.resumed.flags & CLOSE, link.resumed.replies), (CLOSE, b""), "the answer to RESUME")


def test_permissions_change_inside_a_round(three):
    """Each command is checked when it runs. A refusal is kept, even if the permission has returned."""
    add_user(three[0], "shrinking", "~*", "+@all")
    link = Link(three[0])
    link.do("AUTH shrinking secret", "SET n 0")
    lost, repeated = link.lose_and_repeat(three[1], "INCR n", "ACL SETUSER shrinking -incr -get", "INCR n", "GET n",
                                          "ACL SETUSER shrinking +incr +get")
    expect(repeated, lost, "the repeated round")
    replies = (lost.replies + link.do(link.sent[lost.consumed:], "GET n")).split(b"\r\n")
    expect([reply[:7] for reply in replies], [b":1", b"+OK", b"-NOPERM", b"-NOPERM", b"+OK", b"$1", b"1", b""],
           "the replies")

    link.send("INCR n", "GET n", "INCR n")
    lost = link.trailer(notes_state=False)
    three[0].do("ACL", "SETUSER", "shrinking", "-incr")
    link.move(three[2])
    link.resend()
    expect(link.trailer(), lost, "the replies of commands that ran before the change")
    expect(link.do("INCR n")[:7], b"-NOPERM", "the next round")


def test_ledger_belongs_to_its_user(three):
    add_user(three[0], "narrow", "~n", "+incr")
    link = opened(three[0])
    first = link.ledger
    lost, repeated = link.lose_and_repeat(three[1], "INCR n", "AUTH narrow secret")
    expect((repeated, link.ledger), (lost, 0), "the repeated login")
    expect(link.do("INCR n"), b":2\r\n", "a user that may not send AGENT")
    link.ledger = first
    link.move(three[2])
    expect(link.round("INCR n"), (DONE | NO_LEDGER, 0, b""), "with the other user's ledger")
    expect(link.do("INCR n"), b":3\r\n", "with a new one")


# --- messages and blocked commands ---


def test_receiver_of_redirected_invalidations_gets_its_kept_replies_and_is_closed(three):
    link = opened(three[0])
    link.do("HELLO 3")
    expect(link.round("SUBSCRIBE __redis__:invalidate").flags, DONE | PINNED | SUBSCRIBED, "the trailer")
    _, repeated = link.lose_and_repeat(three[1], "INCR n", "PING")
    expect((repeated.flags & CLOSE, repeated.replies), (CLOSE, b":1\r\n"), "the second trailer")


def test_invalidation_does_not_wait_for_a_blocked_command(three):
    link = opened(three[0])
    link.do("HELLO 3", "CLIENT TRACKING ON", "GET cached")
    link.send("BLPOP q 0")
    expect(link.frame(), (BLOCKED, 0, b""), "the first frame")
    three[1].do("SET", "cached", "x")
    expect(link.frame().replies, b">2\r\n$10\r\ninvalidate\r\n*1\r\n$6\r\ncached\r\n", "the invalidation")
    link.move(three[1])
    link.resend()
    expect(link.frame().flags, BLOCKED, "after the move")
    three[2].do("RPUSH", "q", "x")
    expect(link.trailer().replies, b"*2\r\n$1\r\nq\r\n$1\r\nx\r\n" + INVALIDATE_ALL, "the answer")


def test_kept_replies_are_not_cached(three):
    link = opened(three[0])
    link.do("HELLO 3", "CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES")
    link.move(three[1])
    link.do("GET chosen")
    three[0].do("SET", "chosen", "x")
    assert b"chosen" in link.frame().replies
    lost, repeated = link.lose_and_repeat(three[2], "GET chosen", "INCR n")
    expect(repeated.replies, lost.replies + INVALIDATE_ALL, "the kept replies")


def test_earlier_replies_do_not_wait_for_a_pause(three):
    link = opened(three[0])
    three[0].do("CLIENT", "PAUSE", 600_000, "WRITE")
    try:
        expect(link.round("PING", "INCR n").replies, b"+PONG\r\n", "the round before the write")
        link.send("INCR n")
        expect(link.frame().flags, BLOCKED, "the write")
        assert three[0].do("AGENT", "PING").startswith(("+leader", "+follower"))
    finally:
        three[0].do("CLIENT", "UNPAUSE")
    expect(link.trailer().replies, b":1\r\n", "after the pause")


# --- closing ---


def test_deliberate_closes_have_a_frame(three):
    node = three[0]
    link = opened(node)
    expect(link.round("INCR n", "QUIT", "INCR n")[::2], (DONE | CLOSE, b":1\r\n+OK\r\n"), "QUIT")
    link.write(request("AGENT", "END", link.ledger, 0))
    expect((link.trailer().flags, link.ledger), (DONE, 0), "END")

    link = Link(node)
    expect(node.do("CLIENT", "KILL", "ID", client_info(link)["id"]), 1, "CLIENT KILL")
    expect((link.frame().flags, link.frame()), (CLOSE, None), "the killed client")

    for ending in [("ACL", "DELUSER", "ended"), ("CLIENT", "KILL", "USER", "ended")]:
        add_user(node, "ended", "+@all")
        link = Link(node)
        link.do("AUTH ended secret")
        node.do(*ending)
        expect((link.frame().flags, link.frame()), (CLOSE, None), ending)


@pytest.mark.cluster(nodes=1, arguments=["--client-output-buffer-limit", "normal 1mb 0 0",
                                         "--client-query-buffer-limit", "2mb"])
def test_limits_close_the_client(cluster):
    idle, reader, writer = (Link(cluster[0]) for _ in range(3))
    cluster[0].do("SET", "large", "x" * 1_500_000)
    cluster[0].do("SET", "medium", "x" * 100_000)
    expect(len(reader.do(*["GET medium"] * 30)), 30 * 100_011, "replies that are below the limit")
    expect(reader.round("GET large").flags, CLOSE, "the output limit")
    expect(writer.round(("EXISTS", *["x" * 1000] * 1000)).replies, b":0\r\n", "a command that is below the limit")
    writer.do("MULTI")
    expect(writer.do(("SET", "k", "x" * 1_900_000)), b"+QUEUED\r\n", "a state that is above the output limit")
    assert writer.round(("SET", "k", "x" * 200_000)).flags & CLOSE, "the query buffer limit"
    cluster[0].do("CONFIG", "SET", "timeout", 1)
    expect(idle.frame().flags, CLOSE, "the timeout")


@pytest.mark.parametrize("text", [
    request("AGENT", "ROUND", 2, 5) + pipeline("PING"), request("AGENT", "ROUND", 1, 0), pipeline("PING"),
    request("AGENT", "ROUND", 2, -1), request("AGENT", "ROUND", 2, 1 << 32), request("AGENT", "RESUME", 0, 0, 0, 0),
    request("AGENT", "ROUND", 2, 7) + b"*1\r\n+x\n",
], ids=["size inside a command", "falling number", "no round", "negative size", "huge size", "second resume",
        "not RESP"])
def test_protocol_errors_close_the_link(three, text):
    link = Link(three[0])
    link.do("PING")
    link.write(text)
    frame = link.trailer()
    assert frame.flags & CLOSE and frame.replies.startswith(b"-ERR Protocol error"), frame
    expect(link.frame(), None, "the connection")


def test_refused_commands(three):
    link = Link(three[0])
    for command in ["SHUTDOWN", "DEBUG SLEEP 0", "FAILOVER", "REPLICAOF NO ONE", "SLAVEOF NO ONE", "SYNC", "PSYNC ? -1",
                    "REPLCONF capa eof", "MONITOR", "MIGRATE 127.0.0.1 1 k 0 1", "RAFT LEAVE", "AGENT PING",
                    "AGENT ROUND 9 0", "AGENT END 1 0", "AGENT STATE 1", "AGENT RESUME 0 0 0 0"]:
        error = (f"-ERR '{command.split()[0].lower()}' is not allowed through hamok agent: connect to a node "
                 "directly\r\n").encode()
        expect(link.do(command), error, command)
        assert link.do("MULTI", command, "EXEC").startswith(b"+OK\r\n" + error + b"-EXECABORT"), command
    link.parts[SETTINGS] = pipeline("INCR n")
    link.move(three[1])
    expect((link.resumed.flags & CLOSE, three[0].do("GET", "n")), (CLOSE, None), "a write in the state")


# --- the node and its cluster ---


def test_follower_reports_master(three):
    follower = three.follower()
    link = Link(three[0])
    link.move(follower)
    assert link.do("ROLE").startswith(b"*3\r\n$6\r\nmaster") and b"master" in link.do("HELLO")
    info = link.do("INFO").decode()
    assert "role:master" in info and f"agent_node:127.0.0.1:{follower.address[1]}\r\nagent_moves:1\r\n" in info
    assert "agent_" not in follower.do("INFO", "default")


def test_only_a_logged_in_client_learns_the_data_nodes():
    arguments = ["--admin-socket", "yes", *nodes.CALM]
    with nodes.Cluster(build.SERVER, 3, arguments, witnesses=1) as (first, second, witness):
        addresses = sorted(f"127.0.0.1:{node.address[1]}" for node in (first, second))
        wait_until(lambda: sorted(first.do("AGENT", "PING").split()[-1].split(",")) == addresses,
                   "PING names the data nodes", [first])
        cluster_id = first.do("AGENT", "PING").split()[1]
        expect(witness.do("AGENT", "PING").split()[:2], ["+witness", cluster_id], "PING on the witness")
        with pytest.raises(Refused):
            Link(witness)
        with pytest.raises(Refused, match="admin socket"):
            Link(f"{first.directory}/admin.sock")

        early = Link(first)
        early.do("CONFIG SET requirepass secret")
        expect(len(first.do("AGENT", "PING").split()), 3, "the words of PING")
        early.move(first)
        assert early.resumed.flags & CLOSE, "a client without a password"
        link = Link(first)
        expect((link.resumed.flags, link.parts[MEMBERS]), (DONE | NEEDS_LOGIN, b""), "before the login")
        assert link.do("INCR n").startswith(b"-NOAUTH") and link.ledger == 0
        link.do("AUTH secret")
        expect(sorted(link.parts[MEMBERS].decode().split(",")), addresses, "after the login")


@pytest.mark.cluster(nodes=1)
def test_agents_and_cluster_mode_exclude_each_other(cluster):
    node = cluster[0]
    reader, writer = Link(node), opened(node)
    assert "kind=agent" in node.do("RAFT", "PRECHECK")
    assert "stop the agents" in node.do("CONFIG", "SET", "cluster-enabled", "yes")
    writer.write(request("AGENT", "END", writer.ledger, 0))
    writer.trailer()
    expect(node.do("CONFIG", "SET", "cluster-enabled", "yes"), "+OK", "without a ledger")
    expect(reader.round("GET n"), None, "the next round")
    assert node.do("AGENT", "PING").startswith("-NOAGENT this cluster is in cluster mode")
    with pytest.raises(Refused, match="cluster mode"):
        Link(node)


@pytest.mark.cluster(arguments=nodes.CALM)
def test_node_without_a_majority_closes(cluster):
    node, others = cluster[0], cluster[1:]
    reader, writer, blocked = Link(node), opened(node), opened(node)
    blocked.send("BLPOP q 0")
    expect(blocked.frame().flags, BLOCKED, "BLPOP")
    for other in others:
        other.kill()
    wait_until(lambda: node.do("AGENT", "PING").startswith("-CLUSTERDOWN"), "PING fails", cluster)
    reader.send("GET n")
    writer.send("INCR n")
    with pytest.raises(Refused, match="CLUSTERDOWN"):
        Link(node)
    expect((reader.frame(), writer.frame()), (None, None), "the connections")
    node.process.terminate()
    expect(blocked.frame(), None, "the blocked client")


@pytest.mark.cluster(nodes=1)
def test_probes_do_not_lock_out_clients(cluster):
    node = cluster[0]
    with Connection(node) as admin:
        admin.do("CONFIG", "SET", "requirepass", "secret", "unauthenticated-maxclients", 2, "maxclients", 12)
        probes = []
        for _ in range(8):
            probes.append(Connection(node))
            assert probes[-1].do("AGENT", "PING").startswith("+leader")
        with pytest.raises(Refused, match="max number of unauthenticated"):
            Link(node)
        probes.pop().close()
        wait_until(lambda: admin.info("unauthenticated_clients") == "7", "a probe has left", cluster)
        expect(Link(node).do("AUTH secret"), b"+OK\r\n", "a login beside seven probes")


def test_link_that_ends_inside_a_round_is_closed(three):
    link = Link(three[0])
    identity = client_info(link)["id"]
    link.write(request("AGENT", "ROUND", 9, 100) + pipeline("PING"))
    link.connection.close()
    wait_until(lambda: three[0].do("CLIENT", "LIST", "ID", identity) == "", "the link is closed", three)


def test_endless_wait_counts_as_blocked(three):
    link = Link(three[0])
    identity = client_info(link)["id"]
    expect(link.round("PING", "WAIT 9 0").replies, b"+PONG\r\n", "the round before WAIT")
    link.send("WAIT 9 0", "PING")
    expect(link.frame().flags, BLOCKED, "WAIT")
    three[0].do("CLIENT", "UNBLOCK", identity, "ERROR")
    assert link.trailer().replies.startswith(b"-UNBLOCKED")


def test_follower_that_refuses_writes_is_left(three):
    follower = three.follower()
    link = opened(follower)
    follower.do("REPLICAOF", "NO", "ONE")
    try:
        assert follower.do("AGENT", "PING").startswith("-CLUSTERDOWN")
        expect(link.round("INCR n"), None, "the round")
    finally:
        expect(follower.do("REPLICAOF", *three.leader().address)[:3], "+OK", "REPLICAOF")


@pytest.mark.cluster(nodes=1, arguments=["--raft-peer-protocol", "24"])
def test_older_feature_level_is_refused(cluster):
    assert cluster[0].do("AGENT", "PING").startswith("-NOAGENT some nodes of this cluster are too old")
    with pytest.raises(Refused, match="too old"):
        Link(cluster[0])
    assert cluster[0].do("ACL", "SETUSER", "app", "+agent|ping").startswith("-ERR")


@pytest.mark.cluster(nodes=1)
def test_clients_get_the_error_of_a_restore(cluster):
    link = opened(cluster[0])
    with Connection(cluster[0]) as admin:
        restore = admin.ask("RAFT RESTORE BEGIN 100")
        expect(admin.ask(f"RAFT RESTORE DATA {restore} 0 REDIS0010"), "+OK", "the first piece")
        expect(link.do("GET n", "INCR n", "SAVE").count(b"-LOADING Hamok is loading a backup"), 3, "the errors")


@pytest.mark.cluster(nodes=1)
def test_cluster_that_follows_a_redis(cluster):
    node = cluster[0]
    with nodes.RedisServer("repl-diskless-sync-delay 0") as redis, Connection(redis) as source:
        source.do("SET", "k", "v")
        link = opened(node)
        node.do("REPLICAOF", *redis.address)
        wait_until(lambda: node.do("GET", "k") == "v", "the full sync", cluster)
        for client in (link, Link(node)):
            replies = client.do("GET k", "SET k w", "MULTI", "GET k", "EXEC", "PUBLISH news x")
            assert re.fullmatch(rb"\$1\r\nv\r\n-READONLY .*\r\n\+OK\r\n\+QUEUED\r\n\*1\r\n\$1\r\nv\r\n:0\r\n", replies)
        link.send("XREAD BLOCK 0 STREAMS s $")
        expect(link.frame().flags, BLOCKED, "XREAD")
        source.do("XADD", "s", "1-1", "f", "v")
        assert b"1-1" in link.trailer().replies
        node.do("REPLICAOF", "NO", "ONE")
        expect(link.do("SET k w"), b"+OK\r\n", "after the cut-over")
