"""Users on three nodes: what is said of them on one counts on all at once; passwords, rights, who
is refused, and what is told of that."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection, request

SECRET = "a-secret-that-nobody-may-see"
NO_KEY = "-NOPERM No permissions to access a key"


@pytest.fixture(scope="module")
def members():
    """The leader, and then the followers."""
    with nodes.Cluster(build.SERVER, 3) as cluster:
        nodes.avoid_elections(cluster)
        leader = nodes.leader(cluster)
        yield [leader, *(node for node in cluster if node is not leader)]


def together(connection, *commands):
    """In one packet."""
    connection.socket.sendall(b"".join(request(*words) for words in commands))
    return [connection.read() for _ in commands]


@pytest.mark.smoke
@pytest.mark.parametrize("places", [(0, 1), (1, 2)], ids=["leader_to_follower", "follower_to_follower"])
def test_logins(members, places):
    """Made on one node, they are there on the other: also where it has not heard of them yet."""
    one, other = (members[place] for place in places)
    operator = Connection(one)
    for number in range(100):
        name = f"user{number}"
        expect(operator.do("ACL", "SETUSER", name, "on", f">{SECRET}", "~a*", "+@all"), "+OK",
               name)
        client = Connection(other)
        expect(client.do("AUTH", name, SECRET), "+OK", f"{name} logs in")
        expect(client.do("ACL", "WHOAMI"), name, "its name")
        expect(operator.do("ACL", "SETUSER", name, f"<{SECRET}"), "+OK", name)
        check("WRONGPASS" in str(client.do("AUTH", name, SECRET)), "a password that was removed")
        client.close()
    expect(operator.do("ACL", "DELUSER", *[f"user{number}" for number in range(100)]), 100, "all")
    check(nodes.equal_states(members), "all nodes come to one state")


@pytest.mark.parametrize("place", range(3), ids=["leader", "follower", "other_follower"])
def test_pipelines(members, place):
    node = members[place]
    client = Connection(node)
    expect(together(client, ("SET", "b", 1), ("ACL", "SETUSER", "n", "on", "nopass", "~a", "+@all"),
                    ("GET", "b"), ("AUTH", "n", "x"), ("GET", "b"), ("ACL", "WHOAMI")),
           ["+OK", "+OK", "1", "+OK", NO_KEY, "n"], "each command is its user's")
    client.close()
    check(nodes.equal_states(members), "all nodes come to one state")


@pytest.mark.parametrize("places", [(0, 1), (2, 0)], ids=["leader_to_follower", "follower_to_leader"])
def test_rights(members, places):
    one, other = (members[place] for place in places)
    operator, client = Connection(one), Connection(other)
    operator.do("ACL", "SETUSER", "worker", "on", "nopass", "~a", "+@all", "-acl")
    client.do("AUTH", "worker", "")
    for number in range(100):
        expect(operator.do("ACL", "SETUSER", "worker", "~b"), "+OK", "it may")
        expect(client.do("SET", "b", number), "+OK", "so it does")
        expect(operator.do("ACL", "SETUSER", "worker", "resetkeys", "~a"), "+OK", "no longer")
        expect(client.do("SET", "b", "wrong"), NO_KEY, "so it does not")
        expect(operator.do("GET", "b"), str(number), "and nothing was done")
    expect(client.do("ACL", "LIST"),
           "-NOPERM User worker has no permissions to run the 'acl|list' command", "ACL")
    entry = Connection(other).do("ACL", "LOG")
    fields = dict(zip(entry[0][::2], entry[0][1::2]))
    expect((fields["reason"], fields["object"], fields["username"]),
           ("command", "acl|list", "worker"), "ACL LOG")
    expect(operator.do("ACL", "DELUSER", "worker"), 1, "it goes")
    check(client.ends(), "its connection ends")
    check(nodes.equal_states(members), "all nodes come to one state")


@pytest.mark.long
def test_substitutes(members):
    """Who may change settings and load files gets no more rights by what becomes of that in the
    log."""
    node = members[1]
    refusal = ("-ERR nodes write this into the log for their clients: use ACL SETUSER, ACL LOAD or "
               "CONFIG SET requirepass")
    operator, client = Connection(node), Connection(node)
    expect(operator.do("ACL", "SETUSER", "tuner", "on", "nopass", "+config|set", "+acl|load",
                       "+multi", "+exec"), "+OK", "SETUSER")
    listed = operator.do("ACL", "LIST")
    expect(client.do("AUTH", "tuner", ""), "+OK", "AUTH")
    typed = [("RAFT", "PASSWORD", "tuner", "allchannels", "~*", "+@all"),
             ("RAFT", "PASSWORD", "default", "allchannels", "resetpass", "nopass"),
             ("RAFT", "USERS", "all", "allchannels", "tuner on nopass ~* +@all"),
             ("RAFT", "USERS", "first", "allchannels", "tuner on nopass ~* +@all")]
    for words in typed:
        expect(client.do(*words), refusal, f"{words}")
        expect(client.do("MULTI"), "+OK", "MULTI")
        expect(client.do(*words), refusal, f"{words} in MULTI")
        check("discarded" in str(client.do("EXEC")), "nothing is done")
    expect(operator.do("RAFT", "USER", "tuner", "allchannels", "+@all"), refusal, "an operator")
    expect(operator.do("ACL", "LIST"), listed, "nobody has changed")
    expect(client.do("CONFIG", "SET", "requirepass", ""), "+OK", "what it may do")
    expect(operator.do("ACL", "DELUSER", "tuner"), 1, "it goes")
    check(nodes.equal_states(members), "all nodes come to one state")


def test_default(cluster):
    """requirepass is one password for all nodes."""
    operators = [Connection(node) for node in cluster]
    for operator in operators:
        operator.do("SET", "a", 1)
    expect(operators[1].do("CONFIG", "SET", "requirepass", SECRET), "+OK", "requirepass")
    for node in cluster:
        client = Connection(node)
        expect(client.do("AUTH", SECRET), "+OK", "the password counts everywhere")
        expect(client.do("GET", "a"), "1", "and lets in")
        client.close()
    for operator in operators:
        expect(operator.do("GET", "a"), "1", "who is in stays")
