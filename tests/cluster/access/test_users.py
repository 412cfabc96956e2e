"""Users on three nodes: what is said of them on one counts on all at once; passwords, rights, who
is refused, and what is told of that.

usage: tests/cluster/access/test_users.py SERVER
Ends with "N passed, N failed"."""
import os
import sys

import redis

from harness import nodes
from harness.checks import check, expect
from harness.waits import PATIENCE_SECONDS

SECRET = "a-secret-that-nobody-may-see"
NO_KEY = "NOPERM this user has no permissions to access one of the keys used as arguments"


def connect(node):
    return redis.Connection(*node.address, socket_timeout=PATIENCE_SECONDS)


def read(connection):
    try:
        return connection.read_response()
    except redis.ResponseError as error:
        prefix = {redis.exceptions.NoPermissionError: "NOPERM ",
                  redis.exceptions.AuthenticationError: ""}.get(type(error), "")
        return prefix + str(error)


def do(connection, *words):
    connection.send_command(*words)
    return read(connection)


def together(connection, *commands):
    """In one packet."""
    connection.send_packed_command(connection.pack_commands(commands))
    return [read(connection) for _ in commands]


def try_logins(one, other):
    """Made on one node, they are there on the other: also where it has not heard of them yet."""
    operator = connect(one)
    for number in range(100):
        name = f"user{number}"
        expect(do(operator, "ACL", "SETUSER", name, "on", f">{SECRET}", "~a*", "+@all"), b"OK",
               name)
        client = connect(other)
        expect(do(client, "AUTH", name, SECRET), b"OK", f"{name} logs in")
        expect(do(client, "ACL", "WHOAMI"), name.encode(), "its name")
        expect(do(operator, "ACL", "SETUSER", name, f"<{SECRET}"), b"OK", name)
        check("WRONGPASS" in str(do(client, "AUTH", name, SECRET)), "a password that was removed")
        client.disconnect()
    expect(do(operator, "ACL", "DELUSER", *[f"user{number}" for number in range(100)]), 100, "all")


def try_pipelines(node):
    client = connect(node)
    expect(together(client, ("SET", "b", 1), ("ACL", "SETUSER", "n", "on", "nopass", "~a", "+@all"),
                    ("GET", "b"), ("AUTH", "n", "x"), ("GET", "b"), ("ACL", "WHOAMI")),
           [b"OK", b"OK", b"1", b"OK", NO_KEY, b"n"], "each command is its user's")
    client.disconnect()


def try_rights(one, other):
    operator, client = connect(one), connect(other)
    do(operator, "ACL", "SETUSER", "worker", "on", "nopass", "~a", "+@all", "-acl")
    do(client, "AUTH", "worker", "")
    for number in range(100):
        expect(do(operator, "ACL", "SETUSER", "worker", "~b"), b"OK", "it may")
        expect(do(client, "SET", "b", number), b"OK", "so it does")
        expect(do(operator, "ACL", "SETUSER", "worker", "resetkeys", "~a"), b"OK", "no longer")
        expect(do(client, "SET", "b", "wrong"), NO_KEY, "so it does not")
        expect(do(operator, "GET", "b"), str(number).encode(), "and nothing was done")
    expect(do(client, "ACL", "LIST"),
           "NOPERM this user has no permissions to run the 'acl|list' command", "ACL")
    entry = do(connect(other), "ACL", "LOG")
    fields = dict(zip(entry[0][::2], entry[0][1::2]))
    expect((fields[b"reason"], fields[b"object"], fields[b"username"]),
           (b"command", b"acl|list", b"worker"), "ACL LOG")
    expect(do(operator, "ACL", "DELUSER", "worker"), 1, "it goes")
    try:
        while True:
            do(client, "PING")
    except redis.ConnectionError:
        check(True, "its connection ends")


def try_substitutes(node):
    """Who may change settings and load files gets no more rights by what becomes of that in the
    log."""
    refusal = ("nodes write this into the log for their clients: use ACL SETUSER, ACL LOAD or "
               "CONFIG SET requirepass")
    operator, client = connect(node), connect(node)
    expect(do(operator, "ACL", "SETUSER", "tuner", "on", "nopass", "+config|set", "+acl|load",
              "+multi", "+exec"), b"OK", "SETUSER")
    listed = do(operator, "ACL", "LIST")
    expect(do(client, "AUTH", "tuner", ""), b"OK", "AUTH")
    typed = [("RAFT", "PASSWORD", "tuner", "allchannels", "~*", "+@all"),
             ("RAFT", "PASSWORD", "default", "allchannels", "resetpass", "nopass"),
             ("RAFT", "USERS", "all", "allchannels", "tuner on nopass ~* +@all"),
             ("RAFT", "USERS", "first", "allchannels", "tuner on nopass ~* +@all")]
    for words in typed:
        expect(do(client, *words), refusal, f"{words}")
        expect(do(client, "MULTI"), b"OK", "MULTI")
        expect(do(client, *words), refusal, f"{words} in MULTI")
        check("discarded" in str(do(client, "EXEC")), "nothing is done")
    expect(do(operator, "RAFT", "USER", "tuner", "allchannels", "+@all"), refusal, "an operator")
    expect(do(operator, "ACL", "LIST"), listed, "nobody has changed")
    expect(do(client, "CONFIG", "SET", "requirepass", ""), b"OK", "what it may do")
    expect(do(operator, "ACL", "DELUSER", "tuner"), 1, "it goes")


def try_default(members):
    """requirepass is one password for all nodes."""
    operators = [connect(node) for node in members]
    for operator in operators:
        do(operator, "SET", "a", 1)
    expect(do(operators[1], "CONFIG", "SET", "requirepass", SECRET), b"OK", "requirepass")
    for node in members:
        client = connect(node)
        expect(do(client, "AUTH", SECRET), b"OK", "the password counts everywhere")
        expect(do(client, "GET", "a"), b"1", "and lets in")
        client.disconnect()
    for operator in operators:
        expect(do(operator, "GET", "a"), b"1", "who is in stays")


def main(arguments):
    program = os.path.abspath(os.environ.get("HAMOK_SERVER") or arguments[0])
    with nodes.Cluster(program, 3) as members:
        leader = nodes.leader(members)
        others = [node for node in members if node is not leader]
        try_logins(leader, others[0])
        try_logins(others[0], others[1])
        for node in members:
            try_pipelines(node)
        try_rights(leader, others[0])
        try_rights(others[1], leader)
        try_substitutes(others[0])
        check(nodes.equal_states(members), "all nodes come to one state")
        try_default(members)
    return finish()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
