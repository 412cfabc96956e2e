"""Seeds for the random cases of scripts/test --long."""
import itertools
import os
import random
import time

from harness import checks, process


def fresh():
    """A seed that differs from run to run, unless HAMOK_SEED names one. A failure's output shows it."""
    seed = int(os.environ.get("HAMOK_SEED") or random.SystemRandom().randrange(10 ** 6, 10 ** 9))
    checks.record.seed = seed
    print(f"HAMOK_SEED={seed}", flush=True)
    return seed


def for_seconds(seconds, step=1, clock=time.monotonic):
    """Seeds from a fresh one on, until the time is up. A case that runs at idle priority uses process.cpu_seconds."""
    deadline = clock() + seconds
    for seed in itertools.count(fresh(), step):
        yield seed
        if clock() > deadline:
            return


def sample(items, cpu_seconds):
    """The items in a fresh order, until this process and its children have used that much CPU time."""
    end = process.cpu_seconds() + cpu_seconds
    for item in random.Random(fresh()).sample(items, len(items)):
        yield item
        if process.cpu_seconds() > end:
            return
