"""Reads all keys and function libraries of a server, to compare them with another server's."""
import re

from compare import sides
from harness import corpus
from harness.waits import PATIENCE_SECONDS


def send_all(client, commands):
    client.socket.settimeout(PATIENCE_SECONDS)
    client.socket.sendall(b"".join(map(sides.encode, commands)))


def ask_all(client, commands):
    send_all(client, commands)
    return [corpus.parse(reply)[0] for reply in sides.read(client, len(commands))]


READERS = {b"string": "GET {}", b"list": "LRANGE {} 0 -1", b"set": "SMEMBERS {}", b"hash": "HGETALL {}",
           b"zset": "ZRANGE {} 0 -1 WITHSCORES", b"stream": "XINFO STREAM {} FULL COUNT 0"}


def normalize(entry):
    if not isinstance(entry, tuple):
        return entry
    kind, expiry, value = entry[0], entry[1], corpus.parse(entry[2])[0]
    if kind == b"stream":  # without the layout in memory, and the times that Redis takes from its clock as it loads
        for field in (b"radix-tree-keys", b"radix-tree-nodes", b"seen-time", b"active-time"):
            value = corpus.without(value, field)
    if kind == b"zset":  # as numbers: ZUNIONSTORE may drop the sign of 0, and newer servers print fewer digits
        value = [(member, float(score)) for (_, member), (_, score) in zip(value[1][::2], value[1][1::2])]
    return kind, expiry, corpus.sort_elements(value, kind == b"hash") if kind in (b"set", b"hash") else value


def raw_replies(client, commands):
    """Splits the replies at markers, because parsing all of them would take most of the test's time."""
    between, last = b"(between two replies)", b"(after the last reply)"
    send_all(client, [each for words in commands for each in (words, [b"ECHO", between])] + [[b"ECHO", last]])
    data = bytearray()
    while not data.endswith(last + b"\r\n"):
        more = client.socket.recv(1 << 20)
        if not more:
            raise ConnectionError("closed")
        data += more
    return bytes(data).split(b"$%d\r\n%s\r\n" % (len(between), between))[:-1]


def read_values(client):
    values = {}
    for db in map(int, re.findall(rb"^db(\d+):", raw_replies(client, [[b"INFO", b"keyspace"]])[0], re.M)):
        keys = [key for _, key in ask_all(client, [[b"SELECT", b"%d" % db], [b"KEYS", b"*"]])[1][1]]
        kinds = [reply[1:-2] for reply in raw_replies(client, [[b"TYPE", key] for key in keys])]
        expiries = raw_replies(client, [[b"PEXPIRETIME", key] for key in keys])
        reads = [[key if word == "{}" else word.encode() for word in READERS.get(kind, "TYPE {}").split()]
                 for key, kind in zip(keys, kinds, strict=True)]
        for key, *entry in zip(keys, kinds, expiries, raw_replies(client, reads), strict=True):
            values[db, key] = tuple(entry)
    libraries = ask_all(client, [[b"FUNCTION", b"LIST", b"WITHCODE"]])[0][1]
    values["libraries"] = sorted(library[1][-1] for library in libraries)
    return values


def all_values(address):
    client = corpus.Client(address, 2, PATIENCE_SECONDS)
    values = read_values(client)
    client.close()
    return values
