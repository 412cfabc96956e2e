"""Seeds for the random cases of scripts/test --long."""
import itertools
import os
import random
import time

from harness import checks


def fresh():
    """A seed that differs from run to run, unless HAMOK_SEED names one. A failure's output shows it."""
    seed = int(os.environ.get("HAMOK_SEED") or random.SystemRandom().randrange(10 ** 6, 10 ** 9))
    checks.record.seed = seed
    print(f"HAMOK_SEED={seed}", flush=True)
    return seed


def for_seconds(seconds, step=1):
    """Seeds from a fresh one on, until the time is up."""
    deadline = time.monotonic() + seconds
    for seed in itertools.count(fresh(), step):
        yield seed
        if time.monotonic() > deadline:
            return
