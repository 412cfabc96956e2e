"""Data directories as files of this folder, nodes that start on copies of them, and what those
nodes show of their data, as text."""
import hashlib
import functools
import os
import pathlib
import re
import shutil
import socket
import struct
import subprocess
import tarfile
import time

import redis

from harness import nodes, scope
from harness.checks import check
from harness.waits import wait_until
from versions import released

HERE = os.path.dirname(os.path.abspath(__file__))
# Each kind, and the feature level from which releases have it.
KINDS = {"log": 3, "snapshot": 3, "killed": 3, "imported": 3, "cluster": 3, "witness": 16}
# A name ends with a level if raft-peer-protocol held the release at it.
NAME = re.compile(r"(?P<release>\w+)/(?P<kind>[a-z-]+)(?:-(?P<level>\d+))?")
STORED = os.path.join(HERE, "stored")
PATIENCE_SECONDS = 60
DATABASES = 16
SHORT = 60  # bytes of a value that are spelled out

# A member's address stands in its directory for good, and in those of the others. Each has one of
# the loopback that nobody else uses. The port is none of the other tests' (nor is the peers', 10000
# above), and even: who asks the system for any port to listen on is given odd ones first.
CLUSTER_PORT = 31776
CLUSTER_HOSTS = ("127.77.0.1", "127.77.0.2", "127.77.0.3", "127.77.0.4")
WITNESS_PLACE = 2  # in the kind `witness`

# What is the same on all nodes, and stands in the log; from which level on.
SETTINGS = {3: ("databases", "proto-max-bulk-len", "hash-max-listpack-entries",
            "hash-max-listpack-value", "list-max-listpack-size", "set-max-intset-entries",
            "zset-max-listpack-entries", "zset-max-listpack-value", "raft-heartbeat-interval",
            "raft-election-timeout"),
            4: ("stream-node-max-entries", "hll-sparse-max-bytes", "notify-keyspace-events",
                "maxmemory-policy"),
            17: ("enabled-modules", "bf-error-rate", "cf-bucket-size"),
            18: ("search-default-dialect", "search-timeout")}

# A user with "+@search -ft.aggregate -ft.cursor". The last two rules have no effect in 0.18, which does not list them.
# The user is therefore not in the picture; test_stored.py checks its permissions.
SEARCHER = "searcher"
ALIASES = ("shop", "moved", "late", "dropped alias")
INDEX_FIELDS = (b"index_options", b"index_definition", b"attributes", b"stopwords_list", b"num_docs",
                b"hash_indexing_failures")
# The arguments of FT.SEARCH, by what they test.
QUERIES = {
    "stems": ("shop", "run shoe", "NOCONTENT"),
    "no stems": ("shop", "@code:code3 | @code:codes2", "NOCONTENT"),
    "stop words": ("shop", "the year 12", "RETURN", 1, "name"),
    "filter": ("shop", "@price:[5 25]", "SORTBY", "price", "DESC", "RETURN", 1, "price"),
    "tags": ("shop", "@color:{blue} -@name:walk", "SORTBY", "name", "NOCONTENT"),
    "places": ("shop", "@place:[13.1 52.5 1 km]", "NOCONTENT"),
    "empty and missing": ("shop", '@brand:{""} | (ismissing(@brand) @price:[1000 inf])', "NOCONTENT"),
    "scores": ("shop", "walking 13", "WITHSCORES", "NOCONTENT"),
    "hnsw": ("shop", "*=>[KNN 3 @shape $v AS d]", "PARAMS", 2, "v", struct.pack("<4f", 29.25, 2, 1, 0),
             "SORTBY", "d", "RETURN", 1, "d"),
    "hnsw with a filter": ("shop", "@color:{red}=>[KNN 2 @shape $v AS d]", "PARAMS", 2, "v",
                           struct.pack("<4f", 8, 2, 1, 0), "SORTBY", "d", "RETURN", 1, "d"),
    "json": ("moved", "haus @tags:{tag2} @rank:[0 10]", "SORTBY", "rank", "RETURN", 1, "$.rank"),
    "json places": ("notes", "@at:[12.5 41.06 3 km] -@tags:{any}", "SORTBY", "rank", "NOCONTENT"),
    "json vectors": ("notes", "*=>[KNN 3 @direction $v AS d]", "PARAMS", 2, "v", struct.pack("<3d", 5.2, 9, 1),
                     "SORTBY", "d", "NOCONTENT"),
}
# Recorded results that differed from those of Redis, and what they are now.
CORRECTED = {
    # RETURN prints a NUMERIC field as a number.
    "[13] 6 product:10 [2] price 25.0 offer:9 [2] price 22.5 product:6 [2] price 15.0 product:5 [2] price 12.5 "
    "product:3 [2] price 7.5 product:2 [2] price 5.0":
    "[13] 6 product:10 [2] price 25 offer:9 [2] price 22.5 product:6 [2] price 15 product:5 [2] price 12.5 "
    "product:3 [2] price 7.5 product:2 [2] price 5",
    # A stem counts with a fifth of its field's weight.
    "[3] 1 product:13 3.4776271276855995": "[3] 1 product:13 3.3476620281028917",
}
DEADLINE = re.compile(r"(\w+ \w+ )(\d+)( .*)")  # type and encoding, deadline, value
SEARCH_RULE = re.compile(r"[+-]ft\.\w+")
A_DAY_MS = 86400000


def names_of(release):
    return [f"{release}/{kind}" for kind, since in KINDS.items() if since <= released.LEVELS[release]]


def all_names():
    return sorted(f"{path.parent.name}/{path.stem}" for path in pathlib.Path(STORED).glob("*/*.state"))


def kind_of(name):
    return NAME.fullmatch(name)["kind"]


def level_of(name):
    """The feature level at which the directory was written."""
    parts = NAME.fullmatch(name)
    return int(parts["level"] or released.LEVELS[parts["release"]])


# --- archives ------------------------------------------------------------------------------------

def archive_path(name):
    return os.path.join(STORED, name + ".tar.xz")


def pack(directory, name):
    """The same bytes for the same files: no times, owners or paths. What the servers have logged
    stays out."""
    with tarfile.open(archive_path(name), "w:xz", preset=9, format=tarfile.USTAR_FORMAT) as archive:
        for path, folders, files in os.walk(directory):
            folders.sort()
            for file in sorted(name for name in files if not name.endswith(".log")):
                full = os.path.join(path, file)
                entry = tarfile.TarInfo(os.path.relpath(full, directory))
                entry.size = os.path.getsize(full)
                entry.mode = 0o600
                with open(full, "rb") as content:
                    archive.addfile(entry, content)


def unpack(name, directory):
    """Segments are mostly zeros, which become holes."""
    zeros = bytes(1 << 15)
    with tarfile.open(archive_path(name)) as archive:
        for entry in archive:
            path = os.path.join(directory, entry.name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with archive.extractfile(entry) as content, open(path, "wb") as file:
                os.chmod(path, entry.mode)
                while piece := content.read(len(zeros)):
                    if piece == zeros:
                        file.seek(len(piece), os.SEEK_CUR)
                    else:
                        file.write(piece)
                file.truncate()


# --- nodes ---------------------------------------------------------------------------------------

until = wait_until


class Node(nodes.Node):
    """A server on a directory, and one connection to it."""

    def __init__(self, program, port, directory, arguments=(), host="127.0.0.1"):
        super().__init__(program, port, directory, ["--bind", host, *arguments])
        self.address = (host, port)
        self.connection = None
        scope.on_exit(self.disconnect)

    def disconnect(self):
        if self.connection is not None:
            self.connection.disconnect()
            self.connection = None

    def connect(self):
        return redis.Connection(*self.address, socket_timeout=PATIENCE_SECONDS)

    def do(self, *words):
        """The reply as it came: bytes, numbers, lists; an error is raised."""
        if self.connection is None:
            self.connection = self.connect()
        self.connection.send_command(*words)
        return self.connection.read_response()

    def do_all(self, commands):
        """Their replies, in one round trip."""
        if self.connection is None:
            self.connection = self.connect()
        self.connection.send_packed_command(self.connection.pack_commands(commands))
        return [self.connection.read_response() for _ in commands]

    def info(self, field, section="raft"):
        for line in self.do("INFO", section).split(b"\r\n"):
            if line.startswith(field.encode() + b":"):
                return line.split(b":", 1)[1].decode()
        return None

    def accepts(self):
        try:
            return self.do("PING") == b"PONG"
        except redis.RedisError:
            return False

    def hears_all(self):
        """Every other member has said which version it speaks."""
        return self.do("INFO", "raft").count(b"protocol=0") == 1

    def serves(self):
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.directory}: the server has ended:\n{self.log()}")
        if self.is_witness:  # It never serves.
            return self.has_logged_ready()
        try:
            return self.info("raft_serves") == "1"
        except redis.ConnectionError:
            self.connection = None
            return False

    def await_serving(self):
        until(self.serves, f"{self.directory} does not serve:\n{self.log()}", [self])

    def end(self, signal):
        """Its exit status."""
        self.disconnect()
        self.process.send_signal(signal)
        status = self.process.wait(timeout=PATIENCE_SECONDS)
        self.process = None
        return status


def member(program, directory, place, *arguments):
    """The node that stands at CLUSTER_HOSTS[place]; its directory is below this one."""
    host = CLUSTER_HOSTS[place]
    return Node(program, CLUSTER_PORT, os.path.join(directory, f"node{place + 1}"),
                ["--announce", f"{host}:{CLUSTER_PORT}", *arguments], host)


@functools.cache
def reserve_cluster_port():
    """Other runs on this machine wait until the scope ends."""
    while not nodes.reserve(CLUSTER_PORT):
        time.sleep(0.1)
    scope.on_exit(reserve_cluster_port.cache_clear)
    for host in CLUSTER_HOSTS:
        for port in (CLUSTER_PORT, CLUSTER_PORT + nodes.PEER_PORT_DISTANCE):
            until(lambda at=(host, port): is_free(at), f"{host}:{port} is in use")


def is_free(address):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(address)
        except OSError:
            return False
        return True


class Copy:
    """`with Copy(NAME, program) as copy:` unpacks an archive; copy.start() starts its nodes."""

    def __init__(self, name, program, arguments=()):
        self.root = scope.directory()
        self.directory = os.path.join(self.root, os.path.basename(name))
        unpack(name, self.directory)
        places = [place for place in range(len(CLUSTER_HOSTS))
                  if os.path.isdir(os.path.join(self.directory, f"node{place + 1}"))]
        if places:
            self.nodes = [member(program, self.directory, place, *arguments) for place in places]
        else:
            self.nodes = [Node(program, nodes.free_port([]), self.directory, arguments)]
        if os.path.basename(name) == "witness":
            self.nodes[WITNESS_PLACE].set_role("witness")
        self.data_nodes = [node for node in self.nodes if not node.is_witness]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """The logs stay until the scope ends."""
        for node in self.nodes:
            node.kill()
            shutil.rmtree(node.directory, ignore_errors=True)

    def start(self):
        if self.nodes[0].address[1] == CLUSTER_PORT:
            reserve_cluster_port()
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.await_serving()


def data_directories(name, root):
    """Unpacks an archive, and returns the directories of its nodes, relative to `root`."""
    unpack(name, os.path.join(root, os.path.basename(name)))
    return sorted(str(path.parent.relative_to(root)) for path in pathlib.Path(root).rglob("node"))


def digest_options(name):
    return ["--basic"] if kind_of(name) in KINDS else []


def replay(name, tool):
    """What digest.c prints for the directories of a recording: {directory: "index rolling full"}."""
    with scope.opened():
        root = scope.directory()
        return {directory: subprocess.check_output([tool, directory, *digest_options(name)], cwd=root, text=True).strip()
                for directory in data_directories(name, root)}


# --- a picture of the data -----------------------------------------------------------------------

def pairs(flat):
    return sorted(flat[at] + b"=" + flat[at + 1] for at in range(0, len(flat), 2))


def stream_elements(node, key):
    """All of it, with its groups; but not how it is kept."""
    facts = dict(zip(*[iter(node.do("XINFO", "STREAM", key, "FULL", "COUNT", 0))] * 2))
    return list(flatten([value for name, value in facts.items()
                         if not name.startswith(b"radix-tree")]))


def flatten(reply):
    if isinstance(reply, list):
        yield b"[%d]" % len(reply)
        for one in reply:
            yield from flatten(one)
    else:
        yield reply if isinstance(reply, bytes) else str(reply).encode()


def filter_elements(prefix):
    """A Bloom or Cuckoo filter, with all its bits."""
    def read(node, key):
        elements, cursor = list(flatten(node.do(prefix + ".INFO", key))), 0
        while True:
            cursor, chunk = node.do(prefix + ".SCANDUMP", key, cursor)
            if cursor == 0:
                return elements
            elements.append(chunk)
    return read


READERS = {
    b"string": lambda node, key: [node.do("GET", key)],
    b"list": lambda node, key: node.do("LRANGE", key, 0, -1),
    b"set": lambda node, key: sorted(node.do("SMEMBERS", key)),
    b"hash": lambda node, key: pairs(node.do("HGETALL", key)),
    b"zset": lambda node, key: node.do("ZRANGE", key, 0, -1, "WITHSCORES"),
    b"stream": stream_elements,
    b"ReJSON-RL": lambda node, key: [node.do("JSON.GET", key)],
    b"MBbloom--": filter_elements("BF"),
    b"MBbloomCF": filter_elements("CF"),
    b"CMSk-TYPE": lambda node, key: list(flatten([node.do("CMS.INFO", key), node.do("CMS.QUERY", key, *range(100))])),
    b"TopK-TYPE": lambda node, key: list(flatten([node.do("TOPK.LIST", key, "WITHCOUNT"),
                                                  node.do("TOPK.COUNT", key, *range(100))])),
    b"TDIS-TYPE": lambda node, key: node.do("TDIGEST.BYRANK", key, *range(0, 500, 7)),
    b"TSDB-TYPE": lambda node, key: list(flatten([node.do("TS.RANGE", key, "-", "+", "LATEST")])),
    b"vectorset": lambda node, key: [part for name in node.do("VRANGE", key, "-", "+") for part in (
        name, node.do("VGETATTR", key, name) or b"", *node.do("VEMB", key, name, "RAW"))],
    b"trietype0": lambda node, key: [word or b"" for word in node.do("FT.SUGGET", key, "", "MAX", 1000, "WITHSCORES",
                                                                     "WITHPAYLOADS")],
}


def value_text(elements):
    if sum(map(len, elements)) <= SHORT:
        return nodes.corpus.join_words(elements)
    digest = hashlib.sha256(b"".join(b"%d:%s" % (len(one), one) for one in elements))
    return f"({len(elements)} of {sum(map(len, elements))} bytes, {digest.hexdigest()[:16]})"


def key_text(key):
    return nodes.corpus.join_words([key]) if len(key) <= SHORT else value_text([key])


def reply_text(reply):
    return nodes.corpus.join_words(list(flatten(reply)))


def index_info(node, name):
    return dict(zip(*[iter(node.do("FT.INFO", name))] * 2))


def search_picture(node):
    for name in sorted(node.do("FT._LIST")):
        info = index_info(node, name)
        for field in INDEX_FIELDS:
            yield f"search index {name.decode()} {field.decode()}", reply_text(info.get(field))
    for alias in ALIASES:
        try:
            yield f"search alias {alias}", index_info(node, alias)[b"index_name"].decode()
        except redis.ResponseError:
            yield f"search alias {alias}", "(none)"
    for what, arguments in QUERIES.items():
        yield f"search query {what}", reply_text(node.do("FT.SEARCH", *arguments, "DIALECT", 2))


def picture(node, level):
    """What clients see of what there was at this level, a line each: {what: value}."""
    return {**catalog_picture(node, level), **(dict(search_picture(node)) if level >= 18 else {}), **keys_picture(node)}


def catalog_picture(node, level):
    """Settings, functions and users."""
    seen = {}
    for name in (name for since, names in SETTINGS.items() if since <= level for name in names):
        seen[f"setting {name}"] = node.do("CONFIG", "GET", name)[1].decode()
    if level >= 4:
        seen["functions"] = value_text(list(flatten(node.do("FUNCTION", "LIST", "WITHCODE"))))
    if level >= 5:
        for line in node.do("ACL", "LIST"):
            seen["user " + line.split()[1].decode()] = line.decode()
        seen.pop(f"user {SEARCHER}", None)
    return seen


def keys_picture(node, databases=DATABASES):
    seen = {}
    for db in range(databases):
        node.do("SELECT", db)
        keys = sorted(node.do("KEYS", "*"))
        columns = [node.do_all([(*words, key) for key in keys])
                   for words in (("TYPE",), ("OBJECT", "ENCODING"), ("PEXPIRETIME",))]
        for key, kind, encoding, expiry in zip(keys, *columns):
            what = f"key {db} {key_text(key)}"
            seen[what] = " ".join([kind.decode(), encoding.decode(), str(expiry), value_text(READERS[kind](node, key))])
    node.do("SELECT", 0)
    return seen


def is_same(was, now):
    """A deadline may move by a little: the clock is corrected while this runs. A user may gain rules for search
    commands, which keep its rights although their categories have changed; test_stored.py checks those."""
    if was and now and was.startswith("user "):
        now = " ".join(rule for rule in now.split(" ") if rule in was.split(" ") or not SEARCH_RULE.fullmatch(rule))
    one, other = (DEADLINE.fullmatch(value or "") for value in (was, now))
    if was == now or one is None or other is None:
        return was == now
    return (one[1], one[3]) == (other[1], other[3]) and abs(int(one[2]) - int(other[2])) < A_DAY_MS


def compare(what, expected, seen):
    different = [f"{name}: was {expected.get(name)}, is {seen.get(name)}"
                 for name in {**expected, **seen}
                 if not is_same(expected.get(name), seen.get(name))]
    check(not different, what + "".join("\n    " + line for line in different[:20]))


def read_state(name):
    """The lines recorded beside an archive: (digests, picture)."""
    digests, seen = {}, {}
    with open(os.path.join(STORED, name + ".state"), encoding="ascii") as file:
        for line in file:
            if line.startswith("#"):
                continue
            what, value = line.rstrip("\n").split("\t")
            if what.startswith("digest "):
                digests[what.removeprefix("digest ")] = value
            else:
                seen[what] = CORRECTED.get(value, value)
    return digests, seen


def write_state(name, digests, seen, preface):
    with open(os.path.join(STORED, name + ".state"), "w", encoding="ascii") as file:
        file.writelines(f"# {line}\n" for line in preface)
        file.writelines(f"digest {directory}\t{value}\n" for directory, value in digests.items())
        file.writelines(f"{what}\t{value}\n" for what, value in seen.items())
