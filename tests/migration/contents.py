"""Reads all data of a server through commands, in a form that is equal for Redis, Valkey and Hamok."""
import json

from harness import corpus

DATABASES = (0, 5)


class Failure(Exception):
    """An error reply."""


def plain(value):
    kind, contents = value
    if kind == b"-":
        raise Failure(contents.decode("latin-1"))
    if kind == b":":
        return int(contents)
    if kind == b"*" and isinstance(contents, list):
        return [plain(element) for element in contents]
    return contents.decode("latin-1")


class Client:
    """Words are bytes, numbers or Latin-1 text. Replies are numbers, Latin-1 text and lists."""

    def __init__(self, address):
        self.connection = corpus.Client(address, 2, timeout=60)

    def __call__(self, *words):
        parts = [word if isinstance(word, bytes) else str(word).encode("latin-1") for word in words]
        self.connection.send(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts))
        try:
            return plain(corpus.parse(self.connection.receive(1))[0])
        except Failure as failure:
            raise Failure(f"{b' '.join(parts)[:100]}: {failure}") from None


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def read_hash(client, key):
    """Field: [value, expiry]."""
    values = pairs(client("HGETALL", key))
    try:
        expiries = client("HPEXPIRETIME", key, "FIELDS", len(values), *values)
    except Failure as failure:
        if "unknown command" not in str(failure):
            raise
        expiries = [-1] * len(values)
    return {field: [value, expiry] for (field, value), expiry in zip(values.items(), expiries)}


def read_group(group):
    """Without the consumers' times, which a server takes from its clock when it loads an AOF. Redis 7.0 and Valkey
    show the NACKed entries of a converted dump under a consumer with an empty name."""
    consumers = [pairs(consumer)["name"] for consumer in group["consumers"]]
    return {"last-delivered-id": group["last-delivered-id"], "entries-read": group["entries-read"],
            "pending": group["pending"], "consumers": [name for name in consumers if name != ""]}


def read_stream(client, key):
    stream = pairs(client("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    kept = ("entries", "last-generated-id", "max-deleted-entry-id", "entries-added", "idmp-duration", "idmp-maxsize")
    groups = {group["name"]: read_group(group) for group in map(pairs, stream["groups"])}
    return {**{name: stream[name] for name in kept if name in stream}, "groups": groups}


def read_sorted_set(client, key):
    scores = pairs(client("ZRANGE", key, 0, -1, "WITHSCORES"))
    return [[member, repr(float(score))] for member, score in scores.items()]


READERS = {
    "string": lambda client, key: client("GET", key),
    "list": lambda client, key: client("LRANGE", key, 0, -1),
    "set": lambda client, key: sorted(client("SMEMBERS", key)),
    "zset": read_sorted_set,
    "hash": read_hash,
    "stream": read_stream,
}


def keys(client):
    """Yields ("DATABASE/KEY", key) with the database selected."""
    for database in DATABASES:
        client("SELECT", database)
        for key in sorted(client("KEYS", "*")):
            yield f"{database}/{key}", key
    client("SELECT", 0)


def read(client):
    """"DATABASE/KEY": [type, expiry, value]; and "functions"."""
    contents = {}
    for name, key in keys(client):
        kind = client("TYPE", key)
        contents[name] = [kind, client("PEXPIRETIME", key), READERS[kind](client, key)]
    libraries = [pairs(library)["library_code"] for library in client("FUNCTION", "LIST", "WITHCODE")]
    return {**contents, "functions": ["libraries", -1, libraries]}


def without_idempotence(contents):
    """As a server shows them that has no idempotent XADD."""
    return {name: [kind, expiry, {field: part for field, part in value.items() if not field.startswith("idmp-")}
                   if kind == "stream" else value] for name, (kind, expiry, value) in contents.items()}


def without_field_expiry(contents):
    return {name: [kind, expiry, {field: [text, -1] for field, (text, _) in value.items()}
                   if kind == "hash" else value] for name, (kind, expiry, value) in contents.items()}


def differences(got, expected):
    return [f"{name}: {got.get(name)}, expected {expected.get(name)}" for name in sorted({*got, *expected})
            if got.get(name) != expected.get(name)]


def save(path, table):
    """JSON with one line for each key."""
    lines = [f"{json.dumps(name)}: {json.dumps(value, sort_keys=True)}" for name, value in table.items()]
    path.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="ascii")


def load(path):
    return json.loads(path.read_text(encoding="ascii"))
