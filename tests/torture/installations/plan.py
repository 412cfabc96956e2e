"""The features that a seed can choose, and the account of which pairs have been combined."""
import itertools
import pathlib
import random

from harness import build

SHAPES = {"one node": (1, 0), "three nodes": (3, 0), "witness": (2, 1)}  # a shard's data nodes and witnesses
LAYOUTS = ("no cluster mode", "one shard", "shards")
UPGRADES = {"upgrade from 0.12": "6e87958", "upgrade from 0.21": "966e146", "upgrade from 0.22": "74968c4",
            "upgrade from 0.23": "d04f3b0", "upgrade from 0.24": "7965ca1"}
MEMORY_MODES = ("volatile eviction", "allkeys eviction", "limited defaults")
# Their probabilities, in the order in which a seed draws them.
OPTIONS = {**dict.fromkeys(("standalone port", "sentinel", "io-threads", "tls", "history", "modules", "indexes",
                            "feeds", "resp3"), 0.65),
           **dict.fromkeys(("replica", "upgrade from 0.12", "upgrade from 0.21", *MEMORY_MODES, "slow disk"), 0.3)}
# These are drawn after the others, so that a new one does not change which of those a seed has.
LATER_OPTIONS = {"upgrade from 0.22": 0.4, "unsynced": 0.6, "upgrade from 0.23": 0.4, "upgrade from 0.24": 0.4}
FAULTS = ("kill", "restart", "power loss", "pause", "partition", "hung disk", "full disk", "lost volume",
          "overlapping faults")
# An installation has all of these that its other features allow.
STANDARD = ("main port", "users", "core types", "functions", "expiry", "generated commands", *FAULTS, "migration")
# ASan needs more memory than the limit, and must be the first library.
UNAVAILABLE = ("limited defaults", "slow disk") if b"__asan_init" in pathlib.Path(build.SERVER).read_bytes() else ()
FEATURES = tuple(feature for feature in (*SHAPES, *LAYOUTS, *OPTIONS, *LATER_OPTIONS, *STANDARD)
                 if feature not in UNAVAILABLE)

CONFLICTS = {frozenset(pair) for pair in (
    *itertools.combinations(SHAPES, 2), *itertools.combinations(LAYOUTS, 2),
    ("migration", "no cluster mode"), ("migration", "one shard"),
    ("shards", "indexes"), ("shards", "feeds"), ("migration", "indexes"), ("migration", "feeds"),
    ("one node", "lost volume"),
    *itertools.product(["unsynced"], ("three nodes", "witness", "lost volume")),  # A member would be lost.
    *itertools.product(["unsynced"], UPGRADES),  # In old releases, a file may be ahead of an unsynced log.
    ("replica", "modules"), ("replica", "indexes"),  # Debian's Redis has no modules.
    *itertools.combinations(UPGRADES, 2), *itertools.combinations(MEMORY_MODES, 2),
    ("upgrade from 0.12", "witness"),  # That release has none.
    *itertools.product(UPGRADES, ["limited defaults"]),  # Old releases may run out of memory.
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
    wanted += [option for option, probability in LATER_OPTIONS.items() if draw.random() < probability]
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
