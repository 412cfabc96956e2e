"""The features that a seed can choose, and the account of which pairs have been combined."""
import itertools
import pathlib
import random

from harness import build

SHAPES = {"one node": (1, 0), "three nodes": (3, 0), "witness": (2, 1)}  # a shard's data nodes and witnesses
LAYOUTS = ("no cluster mode", "one shard", "shards")
MEMORY_MODES = ("volatile eviction", "allkeys eviction", "limited defaults")
# Their probabilities, in the order in which a seed draws them.
OPTIONS = {**dict.fromkeys(("standalone port", "sentinel", "io-threads", "tls", "history", "modules", "indexes",
                            "feeds", "resp3"), 0.65),
           **dict.fromkeys(("replica", *MEMORY_MODES, "slow disk"), 0.3), "upgrade": 0.5, "unsynced": 0.6}
FAULTS = ("kill", "restart", "power loss", "pause", "partition", "hung disk", "full disk", "lost volume",
          "overlapping faults")
# An installation has all of these that its other features allow.
STANDARD = ("main port", "users", "core types", "functions", "expiry", "generated commands", *FAULTS, "migration")
# ASan needs more memory than the limit, and must be the first library.
UNAVAILABLE = ("limited defaults", "slow disk") if b"__asan_init" in pathlib.Path(build.SERVER).read_bytes() else ()
FEATURES = tuple(feature for feature in (*SHAPES, *LAYOUTS, *OPTIONS, *STANDARD)
                 if feature not in UNAVAILABLE)

CONFLICTS = {frozenset(pair) for pair in (
    *itertools.combinations(SHAPES, 2), *itertools.combinations(LAYOUTS, 2),
    ("migration", "no cluster mode"), ("migration", "one shard"),
    ("shards", "indexes"), ("shards", "feeds"), ("migration", "indexes"), ("migration", "feeds"),
    ("one node", "lost volume"),
    *itertools.product(["unsynced"], ("three nodes", "witness", "lost volume")),  # A member would be lost.
    ("replica", "modules"), ("replica", "indexes"),  # Debian's Redis has no modules.
    *itertools.combinations(MEMORY_MODES, 2),
    # The oracles of these need keys that stay.
    *itertools.product(["allkeys eviction"], ("core types", "history", "modules", "indexes", "feeds")),
)}
ALLOWED_PAIRS = {frozenset(pair) for pair in itertools.combinations(FEATURES, 2)} - CONFLICTS


def pairs_of(features):
    return {frozenset(pair) for pair in itertools.combinations(features, 2)}


def features_of(seed):
    draw = random.Random(seed)
    chosen = [draw.choice(list(SHAPES)), draw.choice((*LAYOUTS, "shards"))]
    wanted = [option for option, probability in OPTIONS.items() if draw.random() < probability]
    draw.shuffle(wanted)
    for feature in (*wanted, *STANDARD):
        if feature in FEATURES and not pairs_of([*chosen, feature]) & CONFLICTS:
            chosen.append(feature)
    return sorted(chosen, key=FEATURES.index)


def next_seed(last, missing):
    """Of the following seeds, the first that has most of the missing pairs."""
    return max(range(last + 1, last + 200), key=lambda seed: len(pairs_of(features_of(seed)) & missing))


def table(combined):
    """A triangle with a row and a column for each feature."""
    def mark(pair):
        return " " if pair in CONFLICTS else "x" if pair in combined else "?"

    rows = [f"{number:2} {feature:>18} " + "  ".join(mark(frozenset((feature, other))) for other in FEATURES[:number])
            for number, feature in enumerate(FEATURES)]
    rows.append(" " * 21 + " ".join(f"{number:2}" for number in range(len(FEATURES) - 1)))
    return "\n".join(["pairs of features (x: combined, ?: not combined, blank: not allowed)", *rows])
