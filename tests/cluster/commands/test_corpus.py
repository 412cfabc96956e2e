"""The whole corpus against our own server: one node, one with raft-log no, or a follower of three.

redis_8 runs with redis-compatibility 8, and expects the replies of Redis 8 and Valkey 9. modules has the same setting,
and expects the replies of Redis's modules in tests/corpus/modules.

The first replay of a family waits for each reply before it sends the next command. Its repetitions, on a follower or
with another setting, use pipelines to save CPU time. Long cases repeat them without pipelines."""
import pytest

from harness import build, nodes, references, replay

# The options of the replay, the server's arguments, and the corpora.
VARIANTS = {
    "redis_7": ([], references.REDIS_7.hamok_arguments, [references.REDIS_7]),
    "redis_8": (["--redis-8"], references.REDIS_8.hamok_arguments, references.ALL),
    "modules": (["--modules"], references.MODULES.hamok_arguments, [references.MODULES, references.MODULE_DUMPS]),
}
# In a pipeline, the server answers SCRIPT FLUSH, EVAL_RO of a cached script and EVALSHA with NOSCRIPT, unlike Redis.
NEVER_PIPELINED = {"scripts"}
LONG = [pytest.mark.long, pytest.mark.no_sanitizers]
MARKS = {
    ("one", "redis_7"): [pytest.mark.smoke],
    ("one", "redis_8"): [pytest.mark.smoke, pytest.mark.no_sanitizers],
    ("one", "modules"): [pytest.mark.smoke],
    ("memory", "redis_7"): [pytest.mark.full, pytest.mark.no_sanitizers],
    ("memory", "redis_8"): LONG,
    ("memory", "modules"): LONG,
    ("follower", "redis_7"): [pytest.mark.full, pytest.mark.heavy],
    ("follower", "redis_8"): LONG,
    ("follower", "modules"): [pytest.mark.full, pytest.mark.no_sanitizers],
}


def replays():
    for (kind, variant), marks in MARKS.items():
        for reference in VARIANTS[variant][2]:
            is_repetition = kind != "one" or (variant == "redis_8" and reference is references.REDIS_7)
            for family in reference.families():
                name = f"{kind}-{variant}-{family}"
                is_pipelined = is_repetition and marks is not LONG and family not in NEVER_PIPELINED
                if is_pipelined:
                    yield pytest.param(kind, variant, family, ["--pipeline"], marks=marks, id=f"{name}-pipelined")
                yield pytest.param(kind, variant, family, [], marks=LONG if is_pipelined else marks, id=name)


@pytest.mark.parametrize("kind, variant, family, extra", list(replays()))
def test_corpus(kind, variant, family, extra):
    options, arguments, _ = VARIANTS[variant]
    arguments = [*arguments, "--raft-log", "no"] if kind == "memory" else arguments
    with nodes.Cluster(build.SERVER, 3 if kind == "follower" else 1, arguments) as cluster:
        asked = nodes.follower(cluster) if kind == "follower" else cluster[0]
        replay.replay(asked.address, [*options, *extra], [family])
