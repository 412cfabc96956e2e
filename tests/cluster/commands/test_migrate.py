"""MIGRATE to Debian's redis-server and from one, and between two clusters while nodes are killed.

usage: tests/cluster/commands/test_migrate.py SERVER

All that is spoken to is on ports that this test holds itself. Ends with "N passed, N failed"."""
import os
import socket
import sys
import threading
import time

import redis

HERE = os.path.dirname(os.path.abspath(__file__))

from harness import nodes
from harness.nodes import RedisServer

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

facts = {}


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
    connection = client.connection_pool.get_connection("MIGRATE")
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


def check_to_redis_and_back(ours, theirs):
    """All types, in both directions, with what both may be asked."""
    for words in WRITES:
        ask(ours, *words)
    before = read_all(ours)
    facts["all keys go"] = migrate(ours, port_of(theirs), "", 0, 5000, "AUTH", "secret", "KEYS",
                                   *NAMES) == "OK"
    facts["they are there"] = read_all(theirs) == before
    facts["and here no more"] = ours.dbsize() == 0
    facts["with their time to live"] = 0 < theirs.pttl("brief") <= 500000
    facts["Redis gives them back"] = migrate(theirs, port_of(ours), "", 0, 5000, "KEYS",
                                             *NAMES) == "OK"
    facts["unchanged"] = read_all(ours) == before and theirs.dbsize() == 0


def check_answers(ours, theirs):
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
        facts[f"MIGRATE {words}: {answer}"] = answer == expected
    facts["where the database is unknown nothing comes"] = theirs.dbsize() == 2
    facts["COPY leaves it"] = ours.get("here") == b"1" and theirs.get("here") == b"1"
    facts["REPLACE does"] = ours.exists("there") == 0 and theirs.get("there") == b"1"


def check_silence(ours):
    """Nobody listens on the first port, and on the second nobody answers."""
    with socket.socket() as closed, socket.socket() as silent:
        closed.bind(("127.0.0.1", 0))
        silent.bind(("127.0.0.1", 0))
        silent.listen()
        ours.set("stays", 1)
        answer = migrate(ours, closed.getsockname()[1], "stays", 0, 1000)
        facts[f"nobody listens: {answer}"] = answer == \
            "IOERR error or timeout writing to target instance"
        answer = migrate(ours, silent.getsockname()[1], "stays", 0, 300)
        facts[f"nobody answers: {answer}"] = answer == \
            "IOERR error or timeout reading from target instance"
    facts["the key stays"] = ours.get("stays") == b"1"


def read_command(stream):
    """Its words; none at the end."""
    head = stream.readline()
    sizes = range(int(head[1:])) if head else []
    return [stream.read(int(stream.readline()[1:]) + 2)[:-2] for _ in sizes]


def check_change_meanwhile(ours):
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
        thread = threading.Thread(target=serve, args=[listener], daemon=True)
        thread.start()
        answer = migrate(ours, listener.getsockname()[1], "", 0, 20000, "KEYS", "moving", "late",
                         "leaving")
        thread.join(PATIENCE_SECONDS)
    first, second = ({words[1]: words for words in sent} for sent in rounds)
    moving, late = second[b"moving"], second[b"late"]
    facts["what is there is not replaced at first"] = (
        b"late" not in first and b"REPLACE" not in first[b"moving"] + first[b"leaving"])
    facts["a key that was changed goes as it is now"] = (
        answer == "OK" and b"new" in moving[3] and moving[4:] == [b"REPLACE"])
    facts["one that was made meanwhile replaces none"] = b"made" in late[3] and late[4:] == []
    facts["one that was deleted is so there"] = second[b"leaving"] == [b"DEL", b"leaving"]
    facts["none of them stays"] = ours.exists("moving", "late", "leaving") == 0


def check_between_clusters(program):
    """A follower sends, while both leaders are killed in turn. Who hears an error tries again."""
    with nodes.Cluster(program, 3) as source, nodes.Cluster(program, 3) as target:
        sender = nodes.follower(source)
        ours = redis.Redis(port=sender.address[1])
        receiver = nodes.follower(target)
        values = {f"key:{i}": f"value:{i}".encode() for i in range(KEYS)}
        ours.mset(values)
        names, refused, deadline = list(values), 0, time.monotonic() + PATIENCE_SECONDS
        victims, killed = [source, target], []
        while names and time.monotonic() < deadline:
            if len(names) < KEYS * len(victims) // 3:
                killed.append(nodes.leader(victims.pop()))
                killed[-1].kill()
            answer = migrate(ours, receiver.address[1], "", 0, 2000, "REPLACE", "KEYS",
                             *names[:AT_ONCE])
            refused += answer not in ("OK", "NOKEY")
            if answer in ("OK", "NOKEY"):
                names = names[AT_ONCE:]
        for node in killed:
            node.start()
        theirs = redis.Redis(port=receiver.address[1])
        facts["all keys came, whoever was killed"] = theirs.mget(list(values)) == \
            list(values.values())
        facts["none stayed"] = ours.dbsize() == 0
        facts["the nodes agree"] = nodes.equal_states(source) and nodes.equal_states(target)
        print(f"{refused} answers were errors")


def main(arguments):
    if len(arguments) != 1:
        sys.exit(__doc__)
    program = os.environ.get("HAMOK_SERVER") or arguments[0]
    with nodes.Cluster(program, 1) as cluster, RedisServer("requirepass secret") as server:
        ours = redis.Redis(port=cluster[0].address[1])
        theirs = redis.Redis(port=server.address[1], password="secret")
        check_to_redis_and_back(ours, theirs)
        ours.flushall()
        theirs.flushall()
        check_answers(ours, theirs)
        check_silence(ours)
        check_change_meanwhile(ours)
    try:
        check_between_clusters(program)
    finally:  # A timeout there must not hide the earlier failures.
        for text, holds in facts.items():
            if not holds:
                print(f"FAILED {text}")
    failed = list(facts.values()).count(False)
    print(f"{len(facts) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
