"""What a group of private keys should answer: a real Redis for its own types, and plain Python for the modules.

A model draws commands for its keys, computes their replies, and can save and restore its state. The replies to its
`reads` describe the whole state. No command has a reply that depends on chance, the time or a hash table's order."""
import collections
import copy
import json
import struct

from client import Error

# Runs the commands in its JSON argument, and returns their replies in the protocol that its second argument names.
SCRIPT = """redis.setresp(tonumber(ARGV[2]))
local replies = {}
for i, words in ipairs(cjson.decode(ARGV[1])) do replies[i] = redis.pcall(unpack(words)) or false end
return replies"""
LIBRARY = f"""#!lua name=owners
redis.register_function('run_commands', function(KEYS, ARGV) {SCRIPT} end)
redis.register_function{{function_name='spin', callback=function() while true do end end, flags={{'no-writes'}}}}"""
# Alternatives are separated by |. A capital letter in braces is a key.
CORE_COMMANDS = """
SET {S} {v}|SET {S} {n} NX|SET {S} {v} XX GET|GET {S}|INCRBY {S} {n}|APPEND {S} {w}|GETDEL {S}|STRLEN {S}
SETRANGE {S} {n} {w}|GETRANGE {S} 0 {n}|SETBIT {S} {n} 1|BITCOUNT {S}|BITFIELD {S} INCRBY u8 {n} 3|MSET {S} {v} {T} {v}
LPUSH {L} {v}|RPUSH {L} {v} {w}|LPOP {L}|RPOP {L} 2|LRANGE {L} 0 3|LSET {L} 1 {v}|LREM {L} 0 {w}|LTRIM {L} 0 40
LMOVE {L} {L} LEFT RIGHT|LINSERT {L} BEFORE {w} {v}|LPOS {L} {w}|BLPOP {L} 0.01|LMPOP 2 {T} {L} LEFT
HSET {H} {w} {v}|HGET {H} {w}|HDEL {H} {w}|HINCRBY {H} {w} {n}|HLEN {H}|HSETNX {H} {w} {n}
SADD {E} {n} {n}|SADD {E} {v}|SREM {E} {n} {w}|SISMEMBER {E} {n}|SCARD {E}|SUNIONSTORE {T} {E} {T}|SMOVE {E} {T} {n}
ZADD {Z} {n} {v}|ZINCRBY {Z} {n} {w}|ZREM {Z} {w}|ZPOPMIN {Z}|ZRANK {Z} {w}|ZRANGEBYSCORE {Z} {n} +inf LIMIT 0 3
BZPOPMAX {Z} 0.01|ZRANGESTORE {T} {Z} 0 2|GEOADD {G} 13.{n} 38.{n} {w}|GEODIST {G} {w} {w} km
XADD {X} MAXLEN 30 {i}-0 {w} {v}|XLEN {X}|XREVRANGE {X} + - COUNT 2|XGROUP CREATE {X} g 0 MKSTREAM|XPENDING {X} g
XREADGROUP GROUP g {w} COUNT 2 STREAMS {X} >|XTRIM {X} MAXLEN 20|PFADD {P} {n} {v}|PFCOUNT {P}
DEL {A}|UNLINK {A} {A}|EXISTS {A} {A}|TYPE {A}|RENAME {A} {T}|COPY {A} {T} REPLACE|PEXPIREAT {A} 1|LLEN {A}
"""
TTL_COMMANDS = "PEXPIREAT {A} 90000000000{n}|PERSIST {A}|PEXPIRETIME {A}"
SPLIT_COMMANDS = "SET {A} {v}|GET {A}|MSET {A} {v} {A} {v} {A} {v}|MGET {A} {A} {A}|DEL {A} {A} {A}|EXISTS {A} {A} {A}"
# {A} is any key but the last, the HyperLogLog. Its bytes include a cache, which a replicated read cannot update.
LETTERS = "STLHEZGXP"
WORDS = ("red", "green", "blue", "black", "white", "orange")
CORE_READS = ("GET {}|SORT {} ALPHA|LRANGE {} 0 -1|ZRANGE {} 0 -1 WITHSCORES|XRANGE {} - +|XPENDING {} g|"
              "PEXPIRETIME {}|HMGET {} " + " ".join(WORDS))


class Fields(dict):
    """Draws a new value each time a template names one."""

    def __init__(self, keys, draw, serial):
        super().__init__(keys)
        self.draw, self.serial = draw, serial

    def __missing__(self, name):
        draw = self.draw
        return {"A": lambda: self[draw.choice(LETTERS[:-1])], "n": lambda: draw.randrange(10, 40),
                "w": lambda: draw.choice(WORDS), "i": lambda: self.serial,
                "v": lambda: draw.choice(WORDS) * draw.choice((1, 1, 1, 30, 600))}[name]()


class RedisModel:
    """Keys of Redis's own types. They share a hash tag, unless they are for commands that are split by shard."""
    what, features = "replies compared with Redis", ("core types",)

    def __init__(self, redis, draw, name, is_split=False, has_ttls=False):
        self.redis, self.draw, self.is_split, self.serial = redis, draw, is_split, 0
        self.named = {letter: f"core:{name}:{letter}" if is_split else f"core:{{{name}}}:{letter}"
                      for letter in LETTERS}
        self.keys = list(self.named.values())
        templates = SPLIT_COMMANDS if is_split else CORE_COMMANDS.strip() + ("|" + TTL_COMMANDS) * has_ttls
        self.templates = templates.replace("\n", "|").split("|")
        reads = "GET {}" if is_split else CORE_READS
        self.reads = [read.format(key).split() for key in self.keys[:-1] for read in reads.split("|")]
        self.reads.append(["GET" if is_split else "PFCOUNT", self.keys[-1]])

    def next_command(self):
        self.serial += 1
        return self.draw.choice(self.templates).format_map(Fields(self.named, self.draw, self.serial)).split()

    def parts(self, words):
        """The parts of a command that may have run without the others."""
        if not self.is_split or words[0] not in ("MSET", "DEL"):
            return [words]
        size = 2 if words[0] == "MSET" else 1
        return [[words[0], *words[at:at + size]] for at in range(1, len(words), size)]

    async def apply_in_script(self, commands):
        """Only in RESP3 does the way through Lua change a reply."""
        return await self.redis.do("EVAL", SCRIPT, 0, json.dumps(commands), 3)

    async def apply(self, commands):
        return (await self.redis.pipeline([("MULTI",), *commands, ("EXEC",)]))[-1]

    async def save(self):
        return await self.redis.pipeline([(name, key) for key in self.keys for name in ("DUMP", "PEXPIRETIME")])

    async def restore(self, saved):
        await self.redis.pipeline([("DEL", *self.keys), *(
            ("RESTORE", key, max(expiry, 0), dump, "ABSTTL")
            for key, dump, expiry in zip(self.keys, saved[::2], saved[1::2]) if dump is not None)])


def compact(value):
    return json.dumps(value, separators=(",", ":")).encode()


class PythonModel:
    """The state is a dictionary of the keys. A command NAME.VERB is computed by the method name_verb()."""
    is_split = False

    def __init__(self, draw, keys):
        self.draw, self.keys, self.state = draw, keys, {}

    def parts(self, words):
        return [words]

    async def apply(self, commands):
        return [getattr(self, name.lower().replace(".", "_"))(*arguments) for name, *arguments in commands]

    async def save(self):
        return copy.deepcopy(self.state)

    async def restore(self, saved):
        self.state = copy.deepcopy(saved)

    def unlink(self, key):
        return int(self.state.pop(key, None) is not None)

    def json_set(self, key, _, text):
        self.state[key] = json.loads(text)
        return "OK"

    def json_get(self, key):
        return compact(self.state[key]) if key in self.state else None

    def json_numincrby(self, key, _, number):
        if key not in self.state:
            return Error("ERR")
        self.state[key]["n"] += int(number)
        return compact([self.state[key]["n"]])


class ModulesModel(PythonModel):
    """A JSON document, two filters, three sketches and a time series. They are so sparse that answers are exact."""
    what, features = "replies of modules", ("modules",)

    def __init__(self, draw, name):
        kinds = ("json", "bloom", "cuckoo", "sketch", "top", "digest", "series")
        super().__init__(draw, [f"module:{{{name}}}:{kind}" for kind in kinds])
        document, bloom, cuckoo, sketch, top, digest, series = self.keys
        self.reads = [["JSON.GET", document], ["TDIGEST.RANK", digest, "9"], ["TS.RANGE", series, "-", "+"], *(
            [name, key, word] for word in WORDS for name, key in (
                ("BF.EXISTS", bloom), ("CF.COUNT", cuckoo), ("CMS.QUERY", sketch), ("TOPK.COUNT", top)))]

    def next_command(self):
        document, bloom, cuckoo, sketch, top, digest, series = self.keys
        word, number = self.draw.choice(WORDS), str(self.draw.randrange(9))
        return self.draw.choice((
            ["JSON.SET", document, "$", json.dumps({"n": int(number), "list": [word * 40]})],
            ["JSON.NUMINCRBY", document, "$.n", number], ["JSON.ARRAPPEND", document, "$.list", json.dumps(word)],
            ["BF.ADD", bloom, word], ["CF.ADDNX", cuckoo, word], ["CMS.INITBYDIM", sketch, "500", "4"],
            ["CMS.INCRBY", sketch, word, number], ["UNLINK", self.draw.choice(self.keys)],
            ["TOPK.RESERVE", top, str(len(WORDS)), "500", "4", "0.9"], ["TOPK.ADD", top, word],
            ["TDIGEST.CREATE", digest, "COMPRESSION", "1"], ["TDIGEST.ADD", digest, number],
            ["TS.ADD", series, number, "1", "ON_DUPLICATE", "SUM"], ["TS.DEL", series, number, number],
            self.draw.choice(self.reads)))

    def json_arrappend(self, key, _, text):
        if key not in self.state:
            return Error("ERR")
        self.state[key]["list"].append(json.loads(text))
        return [len(self.state[key]["list"])]

    def bf_exists(self, key, word):
        return int(word in self.state.get(key, ()))

    def bf_add(self, key, word):
        is_new = 1 - self.bf_exists(key, word)
        self.state.setdefault(key, set()).add(word)
        return is_new

    cf_count, cf_addnx = bf_exists, bf_add

    def cms_initbydim(self, key, *_):
        if key in self.state:
            return Error("CMS:")
        self.state[key] = dict.fromkeys(WORDS, 0)
        return "OK"

    def cms_query(self, key, word):
        return [self.state[key][word]] if key in self.state else Error("CMS:")

    def cms_incrby(self, key, word, number):
        if key in self.state:
            self.state[key][word] += int(number)
        return self.cms_query(key, word)

    def topk_reserve(self, key, *_):
        return Error("TopK:") if key in self.state else self.cms_initbydim(key)

    def topk_count(self, key, word):
        return self.cms_query(key, word) if key in self.state else Error("TopK:")

    def topk_add(self, key, word):
        if key not in self.state:
            return Error("TopK:")
        self.state[key][word] += 1
        return [None]

    def tdigest_create(self, key, *_):
        if key in self.state:
            return Error("ERR")
        self.state[key] = 0
        return "OK"

    def tdigest_add(self, key, _):
        if key not in self.state:
            return Error("ERR")
        self.state[key] += 1
        return "OK"

    def tdigest_rank(self, key, _):
        """Of a value above all observations."""
        return [self.state[key] or -2] if key in self.state else Error("ERR")

    def ts_add(self, key, time, *_):
        self.state.setdefault(key, collections.Counter())[int(time)] += 1
        return int(time)

    def ts_del(self, key, time, _):
        return int(self.state[key].pop(int(time), 0) > 0) if key in self.state else Error("ERR")

    def ts_range(self, key, *_):
        if key not in self.state:
            return Error("ERR")
        return [[time, str(count)] for time, count in sorted(self.state[key].items())]


class SearchModel(PythonModel):
    """JSON documents in an index that all such models share. Their queries select their own documents."""
    what, features = "queries and their documents", ("indexes",)
    DEFINITION = ("FT.CREATE documents ON JSON PREFIX 1 document: SCHEMA $.owner AS owner TAG $.text AS text TEXT "
                  "$.n AS n NUMERIC $.v AS v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2").split()

    def __init__(self, draw, name):
        super().__init__(draw, [f"document:{{{name}}}:{number}" for number in range(8)])
        self.name = name
        self.reads = [*(["JSON.GET", key] for key in self.keys), *map(self.filtered, WORDS), self.nearest()]

    def filtered(self, word, least=0):
        return ["FT.SEARCH", "documents", f"@owner:{{{self.name}}} @text:{word} @n:[{least} +inf]", "SORTBY", "n",
                "NOCONTENT", "DIALECT", "2"]

    def nearest(self):
        return ["FT.SEARCH", "documents", f"(@owner:{{{self.name}}})=>[KNN 3 @v $origin AS distance]", "SORTBY",
                "distance", "NOCONTENT", "PARAMS", "2", "origin", struct.pack("<2f", 0, 0), "DIALECT", "2"]

    def next_command(self):
        draw, number = self.draw, self.draw.randrange(len(self.keys))
        key = self.keys[number]
        document = {"owner": self.name, "text": " ".join(draw.sample(WORDS, 3)), "n": draw.randrange(20),
                    "v": [draw.randrange(50) * len(self.keys) + number, 0]}
        return draw.choice((*[["JSON.SET", key, "$", json.dumps(document)]] * 2, ["JSON.NUMINCRBY", key, "$.n", "3"],
                            ["UNLINK", key], self.filtered(draw.choice(WORDS), draw.randrange(20)), self.nearest()))

    def ft_search(self, _, query, *options):
        if "KNN" in query:
            found = sorted(self.state, key=lambda key: self.state[key]["v"])[:3]
        else:
            word, least = query.split()[1].removeprefix("@text:"), int(query.split()[2].removeprefix("@n:["))
            found = sorted((key for key, document in self.state.items()
                            if word in document["text"].split() and document["n"] >= least),
                           key=lambda key: (self.state[key]["n"], key))
        return [len(found), *(key.encode() for key in found)]
