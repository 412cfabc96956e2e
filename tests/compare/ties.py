"""Whether Redis leaves the order of a result unspecified, for SORT and the geo searches.

That depends on the data. The `probes()` of a call run right before it and read its source key, and `is_unordered()`
decides from Redis's replies to them."""
from harness import corpus

SORTS = ("sort", "sort_ro")
# The position of the source key.
GEO_SEARCHES = {"georadius": 1, "georadius_ro": 1, "georadiusbymember": 1, "georadiusbymember_ro": 1, "geosearch": 1,
                "geosearchstore": 2}
# With LIMIT or COUNT, Redis uses a partial sort. That is stable only for fewer elements than this.
UNSTABLE_FROM = 7


class Sort:
    """The options of SORT that affect its order, and the key in which it stores the result."""

    VALUE_COUNTS = {b"BY": 1, b"GET": 1, b"STORE": 1, b"LIMIT": 2}

    def __init__(self, words):
        self.options, patterns, at = set(), [], 2
        self.destination = None
        while at < len(words):
            option = words[at].upper()
            self.options.add(option)
            if option == b"BY":
                patterns += words[at + 1:at + 2]
            if option == b"STORE" and at + 1 < len(words):
                self.destination = words[at + 1]
            at += 1 + self.VALUE_COUNTS.get(option, 0)
        self.keeps_order = any(b"*" not in pattern for pattern in patterns)
        self.weights = patterns[-1] if patterns and not self.keeps_order else b"#"


def probes(name, words):
    """The name and the words of each."""
    if name in SORTS and len(words) > 1 and (sort := Sort(words)).options & {b"BY", b"ALPHA"}:
        return [("type", [b"TYPE", words[1]]), ("object|encoding", [b"OBJECT", b"ENCODING", words[1]]),
                ("sort_ro", [b"SORT_RO", words[1], b"BY", b"nosort", b"GET", b"#", b"GET", sort.weights])]
    if name in GEO_SEARCHES and b"COUNT" in map(bytes.upper, words[GEO_SEARCHES[name] + 1:]):
        return [("zrange", [b"ZRANGE", words[GEO_SEARCHES[name]], b"0", b"-1", b"WITHSCORES"])]
    return []


def pairs(reply):
    """The pairs in a flat or nested array, with None for a null. Empty for any other reply."""
    def texts(value):
        kind, contents = value
        if isinstance(contents, list):
            return [text for element in contents for text in texts(element)]
        return [contents if kind in (b"$", b",") else None]
    flat = texts(corpus.parse(reply)[0]) if reply[:1] == b"*" else []
    return list(zip(flat[::2], flat[1::2]))


def has_ties(weighted):
    """Whether two different elements have the same weight."""
    weights = dict(weighted)
    return len(set(weights.values())) < len(weights)


def sort_is_unordered(sort, in_script, probed):
    is_set = probed.get("type") == b"+set\r\n"
    has_order = probed.get("type") == b"+list\r\n" or b"intset" in probed.get("object|encoding", b"")
    stores = b"STORE" in sort.options
    if sort.keeps_order and not (is_set and (stores or in_script)):  # otherwise Redis sorts as with ALPHA
        return is_set and not has_order
    if not sort.keeps_order and b"ALPHA" not in sort.options:  # the elements break ties of numbers
        return False
    weighted = pairs(probed.get("sort_ro", b""))
    compared = weighted if stores else [(element, weight and weight.split(b"\0")[0]) for element, weight in weighted]
    if len({weight for _, weight in compared}) < len({weight for _, weight in weighted}):
        return True  # Redis ignores the bytes in which two weights differ
    is_stable = b"LIMIT" not in sort.options or len(weighted) < UNSTABLE_FROM
    return has_ties(weighted) and not (has_order and is_stable)


def is_unordered(name, words, probed):
    """`probed` has Redis's reply to each probe, by name."""
    if name in SORTS:
        in_script = words[0] == b"EVAL"
        return sort_is_unordered(Sort(words[3:] if in_script else words), in_script, probed)
    positions = pairs(probed.get("zrange", b""))
    return len(positions) >= UNSTABLE_FROM and has_ties(positions)
