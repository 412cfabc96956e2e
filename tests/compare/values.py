"""What arguments may be: by the name and type that COMMAND DOCS gives them. Small domains, so that
commands meet the same keys and members again; and now and then something strange."""
import re

STRANGE_SHARE = 0.04
FAR_S = 33177117420  # the year 3021: a deadline that stays the same
FAR_MS = FAR_S * 1000

STRANGE = [
    b"", b" ", b"0", b"-1", b"-0", b"+1", b"01", b" 1", b"1 ", b"1.0", b"1.5", b"1e3", b"0x10", b"nan", b"inf", b"-inf",
    b"+inf", b"infinity", b"1e400", b"-1e400", b"1e-400", b"127", b"128", b"-129", b"2147483647",
    b"2147483648", b"-2147483649", b"4294967296", b"9007199254740993", b"9223372036854775807", b"9223372036854775808",
    b"-9223372036854775808", b"-9223372036854775809", b"18446744073709551615", b"18446744073709551616",
    b"1" * 40, b"\x00", b"1\x00", b"a\x00b", b"\xff\xfe", b"\r\n", b"%s%n", b"(", b"[", b"(nan", b"0-0", b"1-", b"-",
    b"+", b"$", b">", b"*", b"#", b"x" * 70, b"LIMIT", b"COUNT", b"STORE", b"WITHSCORES", b"GET", b"NX", b"XX"]

ELEMENTS = [b"a", b"b", b"c", b"d", b"1", b"2", b"3", b"10", b"-5", b"3.5", b"", b"foo", b"bar", b"\x00\xff",
            b"x" * 65, b"70000", b"5000000000"]
SMALL = [b"0", b"1", b"2", b"3", b"5", b"-1", b"-2", b"-3", b"-100", b"100"]
COUNTS = [b"0", b"1", b"2", b"3", b"10", b"-1", b"-3"]
AMOUNTS = [b"1", b"-1", b"2", b"10", b"0", b"255", b"-128", b"9223372036854775807", b"-9223372036854775808"]
FLOATS = [b"0", b"1", b"2", b"-1", b"1.5", b"0.1", b"3", b"10", b"1e3", b"inf", b"-inf", b"3.0e0", b"1e17",
          b"0.30000000000000004", b"-2.5e-7", b"1e21", b"123456789012"]
SCORE_BOUNDS = [b"-inf", b"+inf", b"inf", b"(1", b"1", b"2", b"(2.5", b"0", b"-1", b"10"]
NAME_BOUNDS = [b"-", b"+", b"[a", b"(a", b"[b", b"[c", b"(c", b"[", b"(", b"[foo"]
ENTRY_IDS = [b"0", b"0-0", b"0-1", b"1", b"1-1", b"2", b"2-0", b"3-7", b"4", b"5", b"5-1", b"6", b"7-2", b"9", b"12-3",
             b"18446744073709551615-18446744073709551615"]
PATTERNS = [b"*", b"a*", b"[ab]*", b"?", b"s*", b"*1", b"\\*", b"[^a]", b"[", b"w*", b"h1->*", b"h*->a", b"#",
            b"nosort"]
TYPES = [b"string", b"list", b"set", b"zset", b"hash", b"stream", b"STRING", b"none"]
DIGESTS = [b"8c40219a46b9f81b", b"2D06800538D394C2", b"0123456789abcdef"]  # of "c", of "" and of no element

BY_NAME = {
    "bit": [b"0", b"1"],
    "encoding": [b"u8", b"i8", b"u1", b"i1", b"i5", b"u63", b"i64", b"u64", b"u16", b"i0"],
    "operation": [b"AND", b"OR", b"XOR", b"NOT", b"not"],
    "ifdeq-digest": DIGESTS, "ifdne-digest": DIGESTS,
    "lowerbound": AMOUNTS + FLOATS, "upperbound": AMOUNTS + FLOATS,
    "type": TYPES,
    "group": [b"g1", b"g2"], "groupname": [b"g1", b"g2"],
    "consumer": [b"c1", b"c2"], "consumername": [b"c1", b"c2"],
    "cursor": [b"0"],
    "db": [b"0", b"0", b"1", b"2", b"15", b"16"], "destination-db": [b"0", b"1", b"2"],
    "longitude": [b"13.361389", b"15.087269", b"0", b"-180", b"180", b"-122.4", b"2.35", b"13.5", b"181"],
    "latitude": [b"38.115556", b"37.502669", b"0", b"-85.05112878", b"85", b"37.8", b"48.85", b"38", b"86"],
    "radius": [b"1", b"200", b"1000", b"5000.5", b"1e6", b"3e7", b"0", b"-1"],
    "width": [b"1", b"400", b"1e6", b"4e7", b"0", b"-1"], "height": [b"1", b"400", b"1e6", b"2e7", b"0", b"-1"],
    # Deadlines lie far off or in the past: nothing may expire between two replies.
    "seconds": [b"100000", b"1000000", b"0", b"-1", b"9223372036854775", b"9223372036854775807"],
    "milliseconds": [b"100000000", b"1000000000", b"0", b"-1", b"9223372036854775807"],
    "unix-time-seconds": [b"%d" % FAR_S, b"1", b"0", b"-5", b"9223372036854775", b"9223372036854775807"],
    "unix-time-milliseconds": [b"%d" % FAR_MS, b"1", b"0", b"-5", b"9223372036854775807"],
    "ttl": [b"0", b"0", b"100000000", b"-1", b"%d" % FAR_MS],
    "ms": [b"0", b"1000000", b"-1"],
    "min-idle-time": [b"0", b"0", b"100000000", b"-1"],
    "frequency": [b"0", b"5", b"255", b"256", b"-1"],
    "threshold": [b"0", b"1", b"2", b"5", b"3-7", b"-1"],
    "timeout": [b"0.001", b"0.01", b"-1", b"0"],
    "increment": AMOUNTS, "decrement": AMOUNTS,
    "serialized-value": [b"\x00\xc0\x05\n\x00"],  # and what take_dumps() finds
}
BY_TYPE = {"integer": SMALL, "double": FLOATS, "pattern": PATTERNS}
# Numbers for a string's places: within a kilobyte, or behind the longest string there may be.
OFFSETS = [b"0", b"1", b"2", b"5", b"7", b"8", b"9", b"31", b"64", b"100", b"1000", b"-1", b"8388608", b"4294967296"]

DUMPED = ["SET k v", "SET k 12", "RPUSH k a b 3", "SADD k 1 2", "SADD k a b", "HSET k f v g 1", "ZADD k 1 a 2.5 b",
          "XADD k 1-1 f v", "PFADD k a b c"]


def take_dumps(redis):
    """What RESTORE takes: values as the measure dumps them."""
    del BY_NAME["serialized-value"][1:]  # An earlier call in this process must not change what a seed generates.
    for command in DUMPED:
        redis.ask("DEL k")
        redis.ask(command)
        BY_NAME["serialized-value"].append(redis.value("DUMP k")[1])


# Some are handled differently (docs/reference/compatibility.md): far cursors, and RESTORE's endless deadlines.
NEVER_STRANGE = {"cursor", "ttl"}
# In an ID or a bound Redis takes blanks in front, and reads up to a zero byte; here both are refused.
STRANGE_NUMBERS = re.compile(rb"\s|.?\x00")


def strange(chance, command):
    word = chance.choice(STRANGE)
    is_read = command.group in ("stream", "sorted-set") and STRANGE_NUMBERS.match(word)
    return b"-" if is_read else word


def domain(command, name, kind):
    """Where the value of an argument is taken from."""
    group = command.group
    if group == "stream" and (name in ("id", "start", "end", "last-id", "lastid", "max_deleted_entry_id") or
                              "id" in name.split("-")):
        return ENTRY_IDS + ([b"-", b"+", b"(1", b"(5-1"] if name in ("start", "end") else
                            [b"$", b">", b"5-*"])
    if group == "sorted-set" and name in ("min", "max", "start", "stop") and kind != "integer":
        if "lex" in command.name:
            return NAME_BOUNDS
        return SCORE_BOUNDS if "score" in command.name or command.name == "zcount" else \
            SMALL + SCORE_BOUNDS + NAME_BOUNDS
    if name == "offset" and group in ("bitmap", "string"):
        return OFFSETS + [b"#1", b"#2"] * (command.name.startswith("bitfield"))
    if name == "increment" and kind == "double":
        return FLOATS
    if name in ("count", "limit"):
        return COUNTS
    return BY_NAME.get(name) or BY_TYPE.get(kind) or ELEMENTS


def value(chance, command, argument, has_one_score):
    if has_one_score and command.group == "sorted-set" and argument["name"] in ("score", "increment"):
        return b"0"
    if chance.random() < STRANGE_SHARE and argument["name"] not in NEVER_STRANGE:
        return strange(chance, command)
    return chance.choice(domain(command, argument["name"].lower(), argument["type"]))


class Keys:
    """Keys by the type that they mostly have. A sequence uses few, so that commands meet."""

    LETTERS = {"string": "s", "bitmap": "s", "hyperloglog": "p", "list": "l", "set": "t", "sorted-set": "z",
               "geo": "z", "hash": "h", "stream": "x"}

    def __init__(self, groups):
        self.have_one_score = False  # else ranges of names are not specified
        self.letters = sorted({self.LETTERS[group] for group in groups if group in self.LETTERS}) or ["s"]

    def key(self, chance, group):
        letter = self.LETTERS.get(group)
        if letter is None or chance.random() < 0.05:
            letter = chance.choice(self.letters)
        return (letter + chance.choice("1112233")).encode()

    def all(self):
        return [(letter + number).encode() for letter in self.letters for number in "123"]
