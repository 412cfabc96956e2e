"""A PUBLISH that needs no log entry is observed and restricted like any other."""
import pytest

from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import Replica
from harness.waits import await_fact

pytestmark = pytest.mark.cluster(nodes=1)


def await_direct(client):
    """A node that has just started may not lead yet."""
    before = client.info("raft_publish_direct")
    await_fact(lambda: client.ask("PUBLISH probe x") == 0 and client.info("raft_publish_direct") != before,
               "a message without the log")


@pytest.mark.smoke
def test_direct_message_is_observed_once(cluster):
    (node,) = cluster
    with Connection(node) as publisher, Connection(node) as subscriber, Connection(node) as monitor:
        subscriber.ask("SUBSCRIBE news")
        await_direct(publisher)
        expect(publisher.ask("CONFIG RESETSTAT"), "+OK", "CONFIG RESETSTAT")
        expect(monitor.ask("MONITOR"), "+OK", "MONITOR")
        for text in ("first", "second"):
            expect(publisher.do("PUBLISH", "news", text), 1, "the receivers")
            expect(subscriber.read(), ["message", "news", text], "the message")
            check(monitor.read().endswith(f'"PUBLISH" "news" "{text}"'), "MONITOR shows it once")
        check("cmdstat_publish:calls=2," in publisher.ask("INFO commandstats"), "both calls are counted")


def test_channel_rules_and_a_pause_apply(cluster):
    (node,) = cluster
    with Connection(node) as admin, Connection(node) as user, Connection(node) as subscriber:
        subscriber.ask("PSUBSCRIBE [ab]")
        expect(admin.ask("ACL SETUSER app on nopass resetchannels &a +publish"), "+OK", "ACL SETUSER")
        expect(user.ask("AUTH app x"), "+OK", "AUTH")
        await_direct(admin)
        check(user.ask("PUBLISH b forbidden").startswith("-NOPERM"), "another channel is refused")
        expect(admin.ask("CLIENT PAUSE 600000 WRITE"), "+OK", "CLIENT PAUSE")
        user.send("PUBLISH", "a", "allowed")
        await_fact(lambda: admin.info("blocked_clients") == "1", "the publisher waits")
        expect(admin.ask("CLIENT UNPAUSE"), "+OK", "CLIENT UNPAUSE")
        expect(user.read(), 1, "the receivers")
        expect(subscriber.read()[-1], "allowed", "the first message")


@pytest.mark.parametrize("is_blocked", [False, True])
@pytest.mark.parametrize("revocation", ["SETUSER app resetchannels", "DELUSER app"])
def test_revoked_subscriber_gets_no_later_message(cluster, revocation, is_blocked):
    (node,) = cluster
    with Connection(node) as admin, Connection(node) as subscriber:
        expect(admin.ask("ACL SETUSER app on nopass ~* &news +@all"), "+OK", "ACL SETUSER")
        subscriber.socket.sendall(b"HELLO 3 AUTH app x\r\nSUBSCRIBE news\r\n" + b"BLPOP jobs 0\r\n" * is_blocked)
        await_fact(lambda: admin.ask("PUBSUB NUMSUB news") == ["news", 1], "the subscription")
        await_fact(lambda: admin.info("blocked_clients") == str(int(is_blocked)), "the blocking command")
        await_direct(admin)
        admin.socket.sendall(f"ACL {revocation}\r\nPUBLISH news late\r\n".encode())
        output = b"".join(iter(lambda: subscriber.socket.recv(4096), b""))
        check(b"late" not in output, f"no message follows the revocation: {output}")


def test_redis_replica_gets_messages(cluster):
    (node,) = cluster
    with Connection(node) as publisher:
        await_direct(publisher)
        with Replica(node) as replica, Connection(replica) as subscriber:
            await_fact(replica.is_linked, "the full sync")
            subscriber.ask("SUBSCRIBE news")
            expect(publisher.ask("PUBLISH news text"), 0, "the receivers on the primary")
            expect(subscriber.read(), ["message", "news", "text"], "the message on the replica")
