"""A node's side of an agent's subscriber: what it sends after a move, and when it refuses to."""
import pytest

from harness import build, nodes
from harness.agent_link import BLOCKED, CLOSE, DONE, NO_LEDGER, NOT_KEPT, PINNED, SUBSCRIBED, Link
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact, wait_until


@pytest.fixture(scope="module")
def three():
    with nodes.Cluster(build.SERVER, 3) as members:
        nodes.avoid_elections(members)
        yield members


def push(*words):
    return b">%d\r\n" % len(words) + b"".join(
        b":%d\r\n" % word if isinstance(word, int) else b"$%d\r\n%s\r\n" % (len(word), word.encode()) for word in words)


def subscribed(node, channel, *login):
    link = Link(node)
    link.do(*login, "HELLO 3")
    expect(link.do(f"SUBSCRIBE {channel}"), push("subscribe", channel, 1), "SUBSCRIBE")
    return link


def resume(link, node):
    link.move(node)
    return link.round()


def add_user(node, name, *rules):
    expect(node.do("ACL", "SETUSER", name, "reset", "on", ">secret", "+@all", "~*", *rules), "+OK", "ACL SETUSER")


def await_no_subscriber(node, channel):
    wait_until(lambda: node.do("PUBSUB", "NUMSUB", channel) == [channel, 0], "the subscription ends", [node])


@pytest.mark.smoke
def test_missed_messages_follow_a_move_once(three):
    """The leader would answer this PUBLISH without the log if the subscriber had no agent."""
    leader = three.leader()
    link = subscribed(leader, "news")
    listed = leader.do("PUBSUB", "SUBSCRIBERS", "news")
    expect(leader.do("PUBLISH", "news", "read"), 1, "PUBLISH")
    expect(link.frame(), (0, 0, push("message", "news", "read")), "the first message")
    expect(leader.do("PUBLISH", "news", "unread"), 1, "PUBLISH")
    link.connection.close()
    wait_until(lambda: "ledgers_detached:0" not in leader.do("INFO", "clients"), "the ledger is detached", three)
    expect(leader.do("PUBLISH", "news", "late"), 1, "PUBLISH to a detached ledger")
    missed = push("message", "news", "unread") + push("message", "news", "late")
    expect(resume(link, three.follower()), (DONE | SUBSCRIBED, 0, missed), "after the first move")
    expect(resume(link, leader), (DONE | SUBSCRIBED, 0, b""), "after the second move")
    expect(leader.do("PUBSUB", "SUBSCRIBERS", "news"), listed, "its identity")
    link.write(request("AGENT", "END", link.ledger, 0))
    await_no_subscriber(leader, "news")


@pytest.mark.parametrize("wrap", [[], ["MULTI", "EXEC"]], ids=["pipeline", "transaction"])
def test_repeated_round_has_its_messages_among_its_replies(three, wrap):
    a, b = f"a{len(wrap)}", f"b{len(wrap)}"
    link = subscribed(three[0], a)
    commands = [f"PUBLISH {a} 1", f"PSUBSCRIBE {b}*", f"PUBLISH {b} 2", f"UNSUBSCRIBE {a}", f"PUBLISH {a} 3"]
    lost, repeated = link.lose_and_repeat(three[1], *wrap[:1], *commands, *wrap[1:])
    check(push("pmessage", f"{b}*", b, "2") in lost.replies, "the first trailer has the messages")
    expect(repeated, lost, "the second trailer")
    expect(link.do("PUNSUBSCRIBE"), push("punsubscribe", f"{b}*", 0), "the remaining subscription")


def test_blocked_subscriber_gets_its_messages_first(three):
    link = subscribed(three[0], "blocked")
    link.send("BLPOP jobs 0")
    expect(link.frame(), (BLOCKED, 0, b""), "the first frame")
    three[0].do("PUBLISH", "blocked", "x")
    link.move(three[1])
    link.resend()
    expect(link.frame(), (BLOCKED, 0, push("message", "blocked", "x")), "after the move")


def test_key_miss_is_not_counted(three):
    """Only the node that serves the read has this event."""
    expect(three[0].do("CONFIG", "SET", "notify-keyspace-events", "Km$"), "+OK", "CONFIG SET")
    channel = "__keyspace@0__:k"
    link = subscribed(three[0], channel)
    expect(link.do("GET k"), b"_\r\n" + push("message", channel, "keymiss"), "GET")
    three[1].do("SET", "k", "v")
    expect(resume(link, three[2]).replies, push("message", channel, "set"), "after the move")
    check(nodes.equal_states(three), "the nodes agree")


@pytest.mark.parametrize("is_granted_again", [False, True])
def test_nothing_is_sent_that_the_user_was_not_allowed_to_receive(three, is_granted_again):
    channel = f"room{is_granted_again}"
    add_user(three[0], "guest", f"&{channel}")
    link = subscribed(three[0], channel, "AUTH guest secret")
    link.connection.close()
    wait_until(lambda: "user=guest" not in three[0].do("CLIENT", "LIST"), "the link is closed", three)
    add_user(three[0], "guest")
    three[0].do("PUBLISH", channel, "hidden")
    if is_granted_again:
        add_user(three[0], "guest", f"&{channel}")
    frame = resume(link, three[1])
    expect((frame.flags & (NOT_KEPT | NO_LEDGER | CLOSE), frame.replies),
           (NOT_KEPT if is_granted_again else NO_LEDGER | CLOSE, b""), "the trailer")


def test_subscriptions_outlast_a_change_of_the_user(three):
    add_user(three[0], "next", "&kept")
    link = subscribed(three[0], "kept")
    expect(link.round("AUTH next secret").flags, DONE | SUBSCRIBED | PINNED, "without a ledger of this user")
    expect(link.do("PUBLISH kept 1"), b":1\r\n" + push("message", "kept", "1"), "its first write")
    three[0].do("PUBLISH", "kept", "2")
    expect(resume(link, three[1]), (DONE | SUBSCRIBED, 0, push("message", "kept", "2")), "after the move")


def test_reset_and_client_kill_end_the_subscriptions(three):
    link = subscribed(three[0], "ended")
    _, repeated = link.lose_and_repeat(three[1], "RESET")
    expect((repeated.flags, repeated.replies), (DONE, b"+RESET\r\n"), "RESET")
    expect(three[0].do("PUBLISH", "ended", "x"), 0, "PUBLISH after RESET")
    link = subscribed(three[0], "ended")
    expect(three[0].do("CLIENT", "KILL", "ID", int(link.do("CLIENT ID")[1:])), 1, "CLIENT KILL")
    await_no_subscriber(three[0], "ended")
    expect(resume(link, three[1]).flags, DONE | NO_LEDGER, "an agent that has not got CLOSE")


def test_message_is_stored_once_for_all_subscribers(three):
    def kept_bytes():
        with Connection(three.leader()) as client:
            return int(client.info("ledgers_kept_bytes"))

    links, text = [subscribed(three.follower(), "large") for _ in range(8)], "x" * 100_000
    for number, link in enumerate(links):
        link.do(f"PSUBSCRIBE larg[e{number}]")
    before = kept_bytes()
    expect(three.leader().do("PUBLISH", "large", text), 16, "PUBLISH")
    check(kept_bytes() - before < 3 * len(text), "the memory is that of one message")
    expect(resume(links[7], three.leader()).replies,
           push("message", "large", text) + push("pmessage", "larg[e7]", "large", text), "after the move")


def test_restart_rebuilds_the_messages_after_its_snapshot():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        behind, current = subscribed(node, "news"), subscribed(node, "news")
        node.do("PUBLISH", "news", "1")
        expect(current.frame().replies, push("message", "news", "1"), "the first message")
        expect(node.do("SAVE"), "+OK", "SAVE")
        node.do("PUBLISH", "news", "2")
        node.kill()
        node.start()
        nodes.wait_until_served([node])
        expect(resume(current, node), (DONE | SUBSCRIBED, 0, push("message", "news", "2")), "after the restart")
        frame = resume(behind, node)
        expect((frame.flags & NOT_KEPT, frame.replies), (NOT_KEPT, b""), "with a message that the snapshot covers")


@pytest.mark.no_sanitizers
@pytest.mark.parametrize("kept", ["messages", "replies"])
def test_kept_memory_does_not_count_toward_maxmemory(kept):
    """The allocator rounds this size up by almost a quarter."""
    text, count = "x" * 66_000, 400
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        subscribed(node, "news").connection.close()
        client.do("SET", "k", text)
        before = client.counted_memory()
        for _ in range(count):
            if kept == "messages":
                client.do("PUBLISH", "news", text)
            else:
                link = Link(node)
                link.do("GETEX k EX 1000")
                link.connection.close()
        check(int(client.info("ledgers_kept_bytes")) > count * len(text), "all are kept")
        await_fact(lambda: client.counted_memory() - before < count * len(text) // 10, "they do not count")


@pytest.mark.no_sanitizers
def test_messages_that_a_rollback_rebuilds_do_not_count_toward_maxmemory():
    with nodes.Cluster(build.SERVER, 1, ["--lua-write-budget", "1000000"]) as (node,), Connection(node) as client:
        link = subscribed(node, "news")
        link.connection.close()
        expect(client.do("CONFIG", "SET", "maxmemory", client.counted_memory() + (8 << 20)), "+OK", "CONFIG SET")
        for _ in range(300):
            client.do("PUBLISH", "news", "x" * 66_000)
        stopped = client.do("EVAL", "redis.call('SET', 'k', 1) while true do end", 0)
        check(stopped.endswith("it wrote nothing"), "the script is rolled back")
        expect(client.ask("SET k 2"), "+OK", "the next write")
        expect(resume(link, node).replies.count(b"news"), 300, "the messages")
