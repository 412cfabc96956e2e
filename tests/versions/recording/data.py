"""The data of the recordings: commands that create every type and encoding, and clients that block or subscribe."""
import json
import random
import re
import struct

from versions import stored

# No recording may depend on the day on which it is read. Its log begins in 2024, and no expiry time in it falls between
# then and the year 2340.
BEGIN_S = 1704067200
FAR_MS = 33177117420000  # the year 3021
OLDEST = -2**63
NEWEST = 2**63 - 1


def blob(size, seed=28):
    """Bytes of all values that pack well."""
    piece = random.Random(seed).randbytes(min(size, 300))
    return (piece * (size // len(piece) + 1))[:size]


def strings():
    yield from [("SET", "int", 12345), ("SET", "int:least", OLDEST), ("SET", "int:most", NEWEST),
                ("SET", "no int", "0012"), ("SET", "embstr", "a short text"), ("SET", "empty", ""),
                ("SET", "embstr:longest", "x" * 44), ("SET", "raw", "x" * 45),
                ("SET", "raw:appended", "5"), ("APPEND", "raw:appended", "6"),
                ("SET", "binary", bytes(range(256))), ("SET", "inside", blob(4096)),
                ("SET", "outside", blob(4097)), ("SET", "large", blob((1 << 20) + 1)),
                ("SETRANGE", "holes", 5000, "end"), ("INCRBYFLOAT", "float", "3.0e-2"),
                ("SET", "counter", 41), ("INCR", "counter"), ("SET", "", "the empty key"),
                ("SET", b"\x00\r\n\xff", "a binary key"), ("SET", b"k" * 70000, "a long key")]


def lists():
    yield from [("RPUSH", "list", "a", "b", 3, "", -70000, NEWEST), ("LPUSH", "list", "first"),
                ("RPUSH", "list:nodes", *[f"item {number}" * 20 for number in range(300)]),
                ("RPUSH", "list:large items", blob(9000), "small", blob(70000, 1)),
                ("RPUSH", "list:worked on", *range(200)), ("LTRIM", "list:worked on", 20, 150),
                ("LINSERT", "list:worked on", "BEFORE", 100, "between"),
                ("LREM", "list:worked on", 0, 50), ("LSET", "list:worked on", 3, "set")]


def sets():
    yield from [("SADD", "set:16 bits", 3, 1, -2, 30000), ("SADD", "set:32 bits", 1, 70000),
                ("SADD", "set:64 bits", 1, OLDEST), ("SADD", "set:many integers", *range(600)),
                ("SADD", "set:words", "a", "b", "3"), ("SADD", "set:mixed", *range(20)),
                ("SADD", "set:mixed", "a word"), ("SREM", "set:mixed", 7),
                ("SADD", "set:many words", *[f"member:{number}" for number in range(700)])]


def hashes():
    yield from [("HSET", "hash", "field", "value", "number", 5, "", ""),
                ("HSET", "hash:many", *range(1100)), ("HDEL", "hash:many", 10, 500),
                ("HSET", "hash:long value", "a", 1, "b", "x" * 65),
                ("HINCRBYFLOAT", "hash", "float", "0.1"),
                ("HSET", "hash:large value", "a", blob(9000))]


def sorted_sets():
    members = [word for number in range(300) for word in (number % 7 / 4, f"member:{number}")]
    yield from [("ZADD", "zset", 1, "a", "-inf", "least", "inf", "most", "1e300", "large", 1, "b"),
                ("ZADD", "zset:many", *members), ("ZREM", "zset:many", "member:5"),
                ("ZINCRBY", "zset:many", "0.1", "member:6"),
                ("ZADD", "zset:long member", 1, "x" * 65, "5e-324", "small")]


def streams():
    """With groups: what was read, taken over and acknowledged."""
    read = ("XREADGROUP", "GROUP", "group")
    yield from [("XADD", "stream", f"{number}-{number}", "field", number, "other", "x" * number)
                for number in range(1, 6)]
    yield from [("XADD", "stream:many", f"{number}-0", "a", number, "b", "text", "c", "")
                for number in range(1, 300)]
    yield from [("XDEL", "stream", "1-1", "3-3"), ("XTRIM", "stream:many", "MAXLEN", 250),
                ("XADD", "stream", "5-7", "another", "name"),
                ("XGROUP", "CREATE", "stream", "group", 0),
                (*read, "one", "STREAMS", "stream", ">"),
                ("XCLAIM", "stream", "group", "two", 0, "5-5"), ("XACK", "stream", "group", "4-4"),
                ("XACK", "stream", "group", "5-7"), ("XGROUP", "CREATE", "stream", "late", "$"),
                ("XGROUP", "CREATECONSUMER", "stream", "late", "idle"),
                ("XGROUP", "CREATE", "stream:none", "group", 0, "MKSTREAM")]


def bits_and_places():
    yield from [("SETBIT", "bits", 70, 1), ("BITFIELD", "bits", "SET", "i13", 5, -77),
                ("PFADD", "log:sparse", "a", "b", "c"), ("PFADD", "log:dense", *range(2000)),
                ("PFCOUNT", "log:sparse"), ("PFCOUNT", "log:dense"),
                ("SORT", "list", "ALPHA", "STORE", "sorted"),
                ("GEOADD", "places", "13.4", "52.5", "Berlin", "12.5", "41.9", "Rome")]


def documents():
    """Small ones, and a large one with edits in its arrays, objects and strings."""
    large = {"rows": [{"id": number, "name": f"row {number}", "share": number / 8} for number in range(400)],
             "names": {f"name {number}": number for number in range(500)}, "text": "long " * 1000}
    yield from [("JSON.SET", "json", "$", '{"a":[1,2.5,null,true],"s":"\\u00e9\\n","o":{}}'),
                ("JSON.SET", "json:scalar", "$", "-1e300"), ("JSON.MERGE", "json", "$.o", '{"new":1}'),
                ("JSON.SET", "json:large", "$", json.dumps(large)), ("JSON.DEL", "json:large", "$.rows[10:60]"),
                ("JSON.ARRINSERT", "json:large", "$.rows", 200, '"between"'),
                ("JSON.NUMINCRBY", "json:large", "$.rows[?(@.id>390)].share", "0.1"),
                ("JSON.STRAPPEND", "json:large", "$.text", '"end"'),
                ("JSON.MSET", "json:large", "$.names.last", "[]", "json", "$.a[0]", 7)]


def filters():
    """The small ones have grown by sub-filters."""
    yield from [("BF.ADD", "bloom", "a"), ("BF.RESERVE", "bloom:grown", "0.01", 20),
                ("BF.MADD", "bloom:grown", *range(100)), ("BF.RESERVE", "bloom:fixed", "0.001", 5000, "NONSCALING"),
                ("CF.ADD", "cuckoo", "a"), ("CF.RESERVE", "cuckoo:grown", 16, "EXPANSION", 2),
                ("CF.INSERT", "cuckoo:grown", "ITEMS", *range(100)), ("CF.DEL", "cuckoo:grown", 7),
                ("CMS.INITBYDIM", "sketch", 50, 3), ("CMS.INCRBY", "sketch", *range(1, 101)),
                ("CMS.INITBYDIM", "sketch:merged", 50, 3), ("CMS.MERGE", "sketch:merged", 1, "sketch", "WEIGHTS", 3)]


def products(numbers):
    for number in numbers:
        color = ("red", "Blue", "dark green")[number % 3]
        yield ("HSET", f"product:{number}", "name", f"{('running', 'walking')[number % 2]} shoes for the year {number}",
               "code", f"codes{number % 5}", "color", f"{color};all", "price", number * 2.5, "note", "never indexed",
               "place", f"{13 + number / 100},52.5", "shape", struct.pack("<4f", number, number % 7, 1, 0.5),
               *(("brand", "") if number % 10 == 0 else ()))


def notes(numbers):
    for number in numbers:
        note = {"text": ("Die H\u00e4user am Flu\u00df", "Ein Haus im Wald")[number % 2], "rank": number,
                "tags": [f"tag{number % 4}", "Any"], "at": f"12.5,{41 + number / 50}", "direction": [number, 9, 1]}
        yield ("JSON.SET", f"note:{number}", "$", json.dumps(note))


def indexes():
    """Keys are written before and after their index is created. stored.QUERIES has the queries for them."""
    yield from products(range(30))
    yield from notes(range(10))
    yield ("FT.CREATE", "products", "PREFIX", 2, "product:", "offer:", "FILTER", "@price != 10", "SCORE", "0.5",
           "STOPWORDS", 2, "for", "year", "SCHEMA", "name", "TEXT", "WEIGHT", 2, "SORTABLE", "code", "TEXT", "NOSTEM",
           "color", "TAG", "SEPARATOR", ";", "price", "NUMERIC", "SORTABLE", "place", "GEO", "note", "TEXT", "NOINDEX",
           "shape", "VECTOR", "HNSW", 12, "TYPE", "FLOAT32", "DIM", 4, "DISTANCE_METRIC", "L2", "M", 8,
           "EF_CONSTRUCTION", 100, "EF_RUNTIME", 80)
    yield ("FT.CREATE", "notes", "ON", "JSON", "PREFIX", 1, "note:", "LANGUAGE", "german", "SCHEMA",
           "$.text", "AS", "text", "TEXT", "$.tags[*]", "AS", "tags", "TAG", "CASESENSITIVE",
           "$.rank", "AS", "rank", "NUMERIC", "$.at", "AS", "at", "GEO",
           "$.direction", "AS", "direction", "VECTOR", "FLAT", 6, "TYPE", "FLOAT64", "DIM", 3,
           "DISTANCE_METRIC", "COSINE")
    yield from products(range(30, 60))
    yield from notes(range(10, 20))
    yield from [("FT.ALTER", "products", "SCHEMA", "ADD", "brand", "TAG", "INDEXEMPTY", "INDEXMISSING"),
                ("HSET", "offer:invalid", "name", "shoes", "price", 1, "place", "nowhere"),
                ("FT.CREATE", "dropped", "SCHEMA", "field", "TEXT"), ("FT.ALIASADD", "dropped alias", "dropped"),
                ("FT.DROPINDEX", "dropped"), ("FT.ALIASADD", "shop", "products"),
                ("FT.ALIASADD", "moved", "products"), ("FT.ALIASUPDATE", "moved", "notes"),
                ("CONFIG", "SET", "search-default-dialect", 2, "search-timeout", 2000)]


def index_changes():
    yield from [("DEL", "product:7"), ("HSET", "product:8", "price", 1000), ("RENAME", "product:9", "offer:9"),
                ("JSON.SET", "note:3", "$.rank", 300), ("FT.ALIASADD", "late", "notes")]


def suggestions():
    """Deleting one changes the order in which the others are saved."""
    yield from (("FT.SUGADD", "suggestions", f"Wörd {i}", i + 0.5, "PAYLOAD", "p" * i) for i in range(100))
    yield from [("FT.SUGADD", "suggestions", "Wörd 7", 1, "INCR"), ("FT.SUGDEL", "suggestions", "Wörd 3")]


def sketches():
    """Counts decay at random, and the t-digests have merged and unmerged centroids."""
    yield from [("TOPK.RESERVE", "top", 5), ("TOPK.ADD", "top", *(i * i % 37 for i in range(300))),
                ("TOPK.INCRBY", "top", "a", 90, "", 70), ("TDIGEST.CREATE", "times", "COMPRESSION", 10),
                ("TDIGEST.ADD", "times", *(i * 7919 % 1000 / 8 for i in range(200))),
                ("TDIGEST.MERGE", "times:merged", 2, "times", "times"), ("TDIGEST.CREATE", "times:reset"),
                ("TDIGEST.ADD", "times:reset", 1), ("TDIGEST.RESET", "times:reset")]


def series():
    """Both encodings, labels, and a rule with an open bucket."""
    yield from [("TS.CREATE", "series", "CHUNK_SIZE", 64, "DUPLICATE_POLICY", "SUM", "LABELS", "unit", "°C"),
                ("TS.CREATE", "series:means", "ENCODING", "UNCOMPRESSED", "RETENTION", 5000),
                ("TS.CREATERULE", "series", "series:means", "AGGREGATION", "twa", 100, 7),
                ("TS.MADD", *(word for i in range(300) for word in ("series", i * 7919 % 2000, i / 8))),
                ("TS.ADD", "series", 5, "1e300"), ("TS.INCRBY", "series", 2, "TIMESTAMP", 2010),
                ("TS.DECRBY", "series", 1, "TIMESTAMP", 2020), ("TS.DEL", "series", 500, 750),
                ("TS.ADD", "series:other", 1, 1), ("TS.CREATERULE", "series", "series:other", "AGGREGATION", "sum", 10),
                ("TS.DELETERULE", "series", "series:other"), ("TS.ALTER", "series:other", "LABELS", "unit", "m")]


def vector_sets():
    """Each quantization and REDUCE, with replaced and removed elements."""
    for key, before, after in (("q8", (), ()), ("bin", (), ("BIN",)), ("f32", (), ("NOQUANT", "M", 8)),
                               ("reduced", ("REDUCE", 3), ())):
        for i in range(40):
            yield ("VADD", f"vectors:{key}", *before, "VALUES", 5, *((i * 7919 + j * j) % 23 - 11 for j in range(5)),
                   i % 30, *after, "SETATTR", f'{{"n":{i}}}')
        yield from [("VREM", f"vectors:{key}", 3), ("VSETATTR", f"vectors:{key}", 4, "")]


def reports():
    """Aggregations enter the log as part of a transaction that writes."""
    report = ("FT.AGGREGATE", "shop", "*", "GROUPBY", 1, "@code", "REDUCE", "SUM", 1, "@price", "AS", "sum",
              "SORTBY", 2, "@code", "ASC")
    yield from [("MULTI",), report, ("EVAL_RO", "return redis.call(unpack(ARGV))", 0, *report), ("INCR", "reports"),
                ("EXEC",)]


def search_users():
    """Their rules name commands that come with feature level 19."""
    yield from [("ACL", "SETUSER", "reporter", "on", "nopass", "~*", "+ft.aggregate", "+ft.cursor|read"),
                ("ACL", "SETUSER", "no-reports", "on", "nopass", "~*", "+@all", "-ft.aggregate", "-ft.cursor"),
                ("ACL", "SETUSER", stored.SEARCHER, "on", "nopass", "~*", "+@search", "-ft.aggregate", "-ft.cursor")]


def modules():
    yield from [("CONFIG", "SET", "enabled-modules", "all", "bf-error-rate", "0.02", "cf-bucket-size", 4)]
    yield from documents()
    yield from filters()
    yield from suggestions()
    yield from sketches()
    yield from series()
    yield from vector_sets()
    yield from indexes()
    yield from search_users()


def scripts():
    """Texts that are remembered, and what they have written."""
    library = ("#!lua name=library\nredis.register_function{function_name='count', "
               "flags={'no-writes'}, callback=function(k) return redis.call('xlen', k[1]) end}")
    yield from [("FUNCTION", "LOAD", library), ("SCRIPT", "LOAD", "return 1"),
                ("EVAL", "redis.call('rpush', KEYS[1], 0.1, #ARGV[1])", 1, "scripted", "text")]


def users():
    """What a password is kept as, rules in order, selectors; one that came and went."""
    yield from [("ACL", "SETUSER", "worker", "on", ">secret", ">second", "~job:*", "%R~config:*",
                 "&news", "+@read", "+@write", "-flushall", "+config|get", "(+get ~cache:*)"),
                ("ACL", "SETUSER", "idle", "off", "nopass", "resetchannels", "+@all", "-@admin"),
                ("ACL", "SETUSER", "gone"), ("ACL", "DELUSER", "gone")]


def every_encoding():
    for family in (strings, lists, sets, hashes, sorted_sets, streams, bits_and_places, scripts):
        yield from family()


def deadlines():
    yield from [("SET", "until:date", 1, "PXAT", FAR_MS), ("SET", "until:ever", 1, "PXAT", NEWEST),
                ("SET", "until:span", 1, "EX", 10**10), ("SET", "until:none", 1, "EX", 10**10),
                ("PERSIST", "until:none"), ("SADD", "until:set", 1, 2),
                ("PEXPIREAT", "until:set", FAR_MS + 5), ("SET", "until:kept", 1, "PXAT", FAR_MS),
                ("SET", "until:kept", 2, "KEEPTTL"), ("SET", "until:past", 1, "PXAT", 1),
                ("HSET", "until:hash", "a", 1), ("EXPIREAT", "until:hash", FAR_MS // 1000)]


def changes():
    """Keys that go, move and come back: their order is state too."""
    yield from [("DEL", "embstr", "set:words"), ("SET", "embstr", "again"),
                ("RENAME", "raw", "renamed"), ("COPY", "hash", "copied"),
                ("COPY", "until:date", "copied until"), ("GETEX", "copied until", "PERSIST"),
                ("MULTI",), ("SET", "in a group", 1), ("CLIENT", "ID"), ("INCR", "in a group"),
                ("EXEC",), ("SPOP", "set:many words", 5),
                ("LMOVE", "list", "moved", "LEFT", "RIGHT"),
                ("SUNIONSTORE", "set:union", "set:mixed", "set:16 bits"),
                ("ZUNIONSTORE", "zset:union", 2, "zset", "zset:long member", "WEIGHTS", 1, 2)]
    yield from index_changes()
    yield from reports()


def databases():
    yield from [("SELECT", 3), ("SET", "where", "in 3"), ("RPUSH", "until:list", 1, 2),
                ("PEXPIREAT", "until:list", FAR_MS), ("SET", "moved", 1), ("MOVE", "moved", 15),
                ("SELECT", 5), ("SET", "where", "was in 5"), ("SWAPDB", 5, 6), ("SELECT", 7),
                ("SET", "gone", 1), ("FLUSHDB",), ("SELECT", 0)]


def settings():
    yield from [("CONFIG", "SET", "hash-max-listpack-entries", 100, "list-max-listpack-size", -1),
                ("RAFT", "SET", "zset-max-listpack-value", 32, "raft-election-timeout", 600),
                ("CONFIG", "SET", "stream-node-max-entries", 50, "hll-sparse-max-bytes", 2000,
                 "notify-keyspace-events", "KEA", "maxmemory-policy", "allkeys-lfu")]


def write(node, *families):
    for family in families:
        for words in family():
            node.do(*words)


def expire(node):
    """A deadline that has passed: an entry in the log says so."""
    node.do("SET", "until:soon", 1, "PX", 50)
    stored.until(lambda: node.do("EXISTS", "until:soon") == 0, "a key expires")


def write_all(node):
    write(node, every_encoding, modules, deadlines, settings, users)
    write(node, lambda: [("HSET", "hash:by the new limit", *range(300))], databases, changes)
    expire(node)


def subscribe(node, *commands):
    """A client that listens; keep what this returns."""
    client = node.connect()
    for words in commands:
        client.send_command(*words)
        for _ in words[1:]:
            client.read_response()
    return client


def wait(node):
    """Clients that wait for keys, and one that was served; keep what this returns."""
    commands = [("BLPOP", "awaited", "awaited too", 0),
                ("BLMOVE", "awaited", "taken", "LEFT", "LEFT", 0), ("BZPOPMIN", "awaited", 0),
                ("XREADGROUP", "GROUP", "late", "idle", "BLOCK", 0, "STREAMS", "stream", ">")]
    clients = []
    for count, words in enumerate(commands, 1):
        clients.append(node.connect())
        clients[-1].send_command(*words)
        stored.until(lambda wanted=count: blocked(node) == wanted, f"{words} waits")
    node.do("RPUSH", "awaited", "for the first")
    clients[0].read_response()
    return clients


def blocked(node):
    return int(re.search(rb"blocked_clients:(\d+)", node.do("INFO", "clients"))[1])
