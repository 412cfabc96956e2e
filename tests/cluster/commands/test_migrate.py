"""MIGRATE to Debian's redis-server and from one, and between two clusters while nodes are killed.

All that is spoken to is on ports that this test holds itself."""
import socket
import threading
import time

import pytest
import redis

from harness import build, nodes
from harness.checks import check
from harness.nodes import RedisServer

pytestmark = pytest.mark.threaded

KEYS = 300
AT_ONCE = 20
PATIENCE_SECONDS = 60

WRITES = [
    ["SET", "text", "value"], ["SET", "number", "12"], ["SET", "brief", "x", "PX", "500000"],
    ["RPUSH", "list", *range(200)], ["SADD", "set", "a", "b", "c"], ["SADD", "integers", 1, 2, 3],
    ["HSET", "hash", "a", 1, "b", 2], ["ZADD", "ranked", 1, "a", 2.5, "b"],
    ["XADD", "stream", "1-1", "a", "1"], ["XGROUP", "CREATE", "stream", "group", "0"],
    ["XREADGROUP", "GROUP", "group", "me", "STREAMS", "stream", ">"],
    ["PFADD", "counted", *range(1000)], ["SET", "large", "0123456789abcdef" * 65536],
]
READS = [
    ["GET", "text"], ["GET", "number"], ["GET", "brief"], ["LRANGE", "list", 0, -1],
    ["SMEMBERS", "set"], ["SMEMBERS", "integers"], ["HGETALL", "hash"],
    ["ZRANGE", "ranked", 0, -1, "WITHSCORES"], ["XRANGE", "stream", "-", "+"],
    ["XPENDING", "stream", "group"], ["PFCOUNT", "counted"], ["GET", "large"],
    ["EXISTS", "none"],
]
NAMES = sorted({words[1] for words in WRITES} - {"CREATE", "GROUP"})


@pytest.fixture
def ours():
    with nodes.Cluster(build.SERVER, 1) as (node,), redis.Redis(port=node.address[1]) as client:
        yield client


@pytest.fixture
def theirs():
    with RedisServer("requirepass secret") as server, redis.Redis(port=server.address[1], password="secret") as client:
        yield client


def port_of(client):
    return client.connection_pool.connection_kwargs["port"]


def ask(client, *words):
    """The reply; of an error its text."""
    try:
        return client.execute_command(*words)
    except redis.ResponseError as error:
        return f"{type(error).__name__}: {error}"


def migrate(client, port, *rest):
    """With the answer as text, whatever it is."""
    connection = client.connection_pool.get_connection(*([] if redis.VERSION >= (5, 3) else ["MIGRATE"]))
    try:
        connection.send_command("MIGRATE", "127.0.0.1", port, *rest)
        answer = connection.read_response()
        return answer.decode()
    except redis.ResponseError as error:
        return str(error)
    finally:
        client.connection_pool.release(connection)


def read_all(client):
    answers = [ask(client, *words) for words in READS]
    return [sorted(answer) if isinstance(answer, list) and words[0] == "SMEMBERS" else answer
            for words, answer in zip(READS, answers)]


@pytest.mark.smoke
def test_to_redis_and_back(ours, theirs):
    """All types, in both directions, with what both may be asked."""
    for words in WRITES:
        ask(ours, *words)
    before = read_all(ours)
    check(migrate(ours, port_of(theirs), "", 0, 5000, "AUTH", "secret", "KEYS", *NAMES) == "OK", "all keys go")
    check(read_all(theirs) == before, "they are there")
    check(ours.dbsize() == 0, "and here no more")
    check(0 < theirs.pttl("brief") <= 500000, "with their time to live")
    check(migrate(theirs, port_of(ours), "", 0, 5000, "KEYS", *NAMES) == "OK", "Redis gives them back")
    check(read_all(ours) == before and theirs.dbsize() == 0, "unchanged")


def test_answers(ours, theirs):
    """As redis-server answers."""
    ours.set("here", 1)
    theirs.set("there", 2)
    ours.set("there", 1)
    refused = "Target instance replied with error: "
    own = ["AUTH", "secret"]
    cases = [
        (["none", 0, 1000, *own], "NOKEY"),
        (["", 0, 1000, *own, "KEYS", "none", "neither"], "NOKEY"),
        (["", 0, 1000, *own, "KEYS"], "NOKEY"),
        (["here", 0, 1000], refused + "NOAUTH Authentication required."),
        (["here", 0, 1000, "AUTH", "wrong"],
         refused + "WRONGPASS invalid username-password pair or user is disabled."),
        (["there", 0, 1000, *own], refused + "BUSYKEY Target key name already exists."),
        (["here", 99, 1000, *own], refused + "ERR DB index is out of range"),
        (["here", 0, 1000, "COPY", "AUTH2", "default", "secret"], "OK"),
        (["there", 1, 1000, "COPY", *own], "OK"),
        (["there", 0, 1000, "REPLACE", *own], "OK"),
        (["here", 0, 1000, "AUTH"], "syntax error"),
        (["here", 0, 1000, "AUTH2", "u"], "syntax error"),
        (["here", 0, 1000, "foo"], "syntax error"),
        (["here", "x", 1000], "value is not an integer or out of range"),
        (["here", 0, "x"], "value is not an integer or out of range"),
        (["here", 0, 1000, "KEYS", "a"], "When using MIGRATE KEYS option, the key argument must be "
         "set to the empty string"),
    ]
    for words, expected in cases:
        answer = migrate(ours, port_of(theirs), *words)
        check(answer == expected, f"MIGRATE {words}: {answer}")
    check(theirs.dbsize() == 2, "where the database is unknown nothing comes")
    check(ours.get("here") == b"1" and theirs.get("here") == b"1", "COPY leaves it")
    check(ours.exists("there") == 0 and theirs.get("there") == b"1", "REPLACE does")


def test_silence(ours):
    """Nobody listens on the first port, and on the second nobody answers."""
    with socket.socket() as closed, socket.socket() as silent:
        closed.bind(("127.0.0.1", 0))
        silent.bind(("127.0.0.1", 0))
        silent.listen()
        ours.set("stays", 1)
        answer = migrate(ours, closed.getsockname()[1], "stays", 0, 1000)
        check(answer == "IOERR error or timeout writing to target instance", f"nobody listens: {answer}")
        answer = migrate(ours, silent.getsockname()[1], "stays", 0, 300)
        check(answer == "IOERR error or timeout reading from target instance", f"nobody answers: {answer}")
    check(ours.get("stays") == b"1", "the key stays")


def read_command(stream):
    """Its words; none at the end."""
    head = stream.readline()
    sizes = range(int(head[1:])) if head else []
    return [stream.read(int(stream.readline()[1:]) + 2)[:-2] for _ in sizes]


def test_change_meanwhile(ours):
    """The other side takes its time, and keys are changed, made and deleted: all are sent again."""
    rounds = []

    def serve(listener):
        for _ in range(2):
            connection, _ = listener.accept()
            rounds.append([])
            with connection, connection.makefile("rb") as stream:
                while words := read_command(stream):
                    if len(rounds) == 1 and words[0] == b"RESTORE":
                        ours.mset({"moving": "new", "late": "made"})
                        ours.delete("leaving")
                    rounds[-1].append(words)
                    connection.sendall(b":1\r\n" if words[0] == b"DEL" else b"+OK\r\n")

    ours.mset({"moving": "old", "leaving": "old"})
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        listener.settimeout(PATIENCE_SECONDS)
        thread = threading.Thread(target=serve, args=[listener], daemon=True)
        thread.start()
        answer = migrate(ours, listener.getsockname()[1], "", 0, 20000, "KEYS", "moving", "late",
                         "leaving")
        thread.join(PATIENCE_SECONDS)
    first, second = ({words[1]: words for words in sent} for sent in rounds)
    moving, late = second[b"moving"], second[b"late"]
    check(b"late" not in first and b"REPLACE" not in first[b"moving"] + first[b"leaving"],
          "what is there is not replaced at first")
    check(answer == "OK" and b"new" in moving[3] and moving[4:] == [b"REPLACE"],
          "a key that was changed goes as it is now")
    check(b"made" in late[3] and late[4:] == [], "one that was made meanwhile replaces none")
    check(second[b"leaving"] == [b"DEL", b"leaving"], "one that was deleted is so there")
    check(ours.exists("moving", "late", "leaving") == 0, "none of them stays")


def test_between_clusters():
    """A follower sends, while both leaders are killed in turn. Who hears an error tries again."""
    with nodes.Cluster(build.SERVER, 3) as source, nodes.Cluster(build.SERVER, 3) as target:
        sender = nodes.follower(source)
        ours = redis.Redis(port=sender.address[1])
        receiver = nodes.follower(target)
        values = {f"key:{i}": f"value:{i}".encode() for i in range(KEYS)}
        ours.mset(values)
        names, deadline = list(values), time.monotonic() + PATIENCE_SECONDS
        victims, killed = [source, target], []
        while names and time.monotonic() < deadline:
            if len(names) < KEYS * len(victims) // 3:
                killed.append(nodes.leader(victims.pop()))
                killed[-1].kill()
            answer = migrate(ours, receiver.address[1], "", 0, 2000, "REPLACE", "KEYS",
                             *names[:AT_ONCE])
            if answer in ("OK", "NOKEY"):
                names = names[AT_ONCE:]
        for node in killed:
            node.start()
        theirs = redis.Redis(port=receiver.address[1])
        check(theirs.mget(list(values)) == list(values.values()), "all keys came, whoever was killed")
        check(ours.dbsize() == 0, "none stayed")
        check(nodes.equal_states(source) and nodes.equal_states(target), "the nodes agree")
