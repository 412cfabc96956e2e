"""A pytest plugin that decides which cases run, in which order, and which of them share a worker."""
import gc
import itertools
import os
import zlib

import pytest

from harness import build, programs

SHARED_BY_ALL = {"file_scope", "reference"}
LONG_TIMEOUT_SECONDS = 1800
# The beginnings of the names of the long cases that take most of the CPU time.
COSTLY = ("cluster/admin/", "cluster/commands/test_corpus.py", "cluster/consensus/test_slow_commands.py",
          "cluster/libraries/", "cluster/memory/", "cluster/modules/test_vector_set_limits.py", "cluster/replication/",
          "cluster/shards/test_rebalance.py", "compare/test_admin.py", "containers/test_compose.py",
          "containers/test_kubernetes.py", "package/", "purity/test_mutate.py", "torture/", "versions/test_stored.py")


def pytest_sessionstart(session):
    if session.config.inipath is None:
        raise pytest.UsageError("name the folder tests, or a part of it: pytest tests/cluster -k NAME")
    if not (build.DIRECTORY / "build.ninja").exists():
        raise pytest.UsageError(f"there is no build in {build.DIRECTORY}: run scripts/build, or set HAMOK_BUILD")


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """The collected cases live to the end, so the garbage collector would scan them again and again in vain."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def shares_a_fixture(item):
    definitions = getattr(item, "_fixtureinfo", None)
    return definitions is not None and any(
        found[-1].scope == "module" for name, found in definitions.name2fixturedefs.items()
        if name not in SHARED_BY_ALL)


def deselect_long(config, items):
    """Without -m, long cases run only if nothing else is selected."""
    others = [item for item in items if not item.get_closest_marker("long")]
    if others and not config.option.markexpr:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("long")])
        items[:] = others


def sampling_step(item):
    """A run with HAMOK_SAMPLE has one in so many of these cases."""
    if not item.get_closest_marker("long"):
        return 1
    return (3 if item.nodeid.startswith(COSTLY) else 1) * (3 if item.get_closest_marker("sampled") else 1)


def deselect_unsampled(config, items):
    """Consecutive values of HAMOK_SAMPLE cover all cases. Each file is counted alone, because the child of an isolated
    case collects other files than its parent."""
    if sample := os.environ.get("HAMOK_SAMPLE"):
        omitted = set()
        sampled = [item for item in items if sampling_step(item) > 1]
        for path, cases in itertools.groupby(sampled, lambda item: item.path):
            first = int(sample) + zlib.crc32(path.name.encode())
            omitted.update(item for number, item in enumerate(cases, first) if number % sampling_step(item))
        config.hook.pytest_deselected(items=list(omitted))
        items[:] = [item for item in items if item not in omitted]


def later_parameters(items, marker):
    """The cases of each function with this marker, except for its first that is not long. A parameter that has the
    marker itself is never among them."""
    seen = set()
    for item in items:
        if hasattr(item, "callspec") and item.get_closest_marker(marker) and not item.get_closest_marker("long"):
            function = item.path, item.originalname
            if function in seen and all(mark.name != marker for mark in item.callspec.marks):
                yield item
            seen.add(function)


def limit_parameters(items):
    for item in later_parameters(items, "full"):
        item.add_marker("long")
    for item in later_parameters(items, "smoke"):
        item.own_markers = [mark for mark in item.own_markers if mark.name != "smoke"]


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(config, items):
    limit_parameters(items)
    deselect_unsampled(config, items)
    for item in items:
        item.user_properties.append(("case", item.nodeid))  # xdist appends the group to the ID.
        if item.get_closest_marker("long") and not item.get_closest_marker("timeout") and not config.option.timeout:
            item.add_marker(pytest.mark.timeout(LONG_TIMEOUT_SECONDS))
        if shares_a_fixture(item):
            item.add_marker(pytest.mark.xdist_group(os.path.relpath(item.path, build.TESTS)))
    yield
    deselect_long(config, items)
    items.sort(key=lambda item: not item.get_closest_marker("starts_first"))


def pytest_runtest_setup(item):
    if item.get_closest_marker("redis_7_0") and programs.redis_version() != (7, 0):
        pytest.skip("needs redis-server 7.0, and this one is %d.%d" % programs.redis_version())
    if item.get_closest_marker("http") and not build.has_http():
        pytest.skip("the server is built without its HTTP port")
    if item.get_closest_marker("no_emulator") and build.EMULATOR:
        pytest.skip("does not run under an emulator")
    if item.get_closest_marker("no_sanitizers") and build.is_sanitized():
        pytest.skip("does not run under a sanitizer")
