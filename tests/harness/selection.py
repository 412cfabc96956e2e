"""A pytest plugin that decides which cases run, in which order, and which of them share a worker."""
import itertools
import math
import os
import random

import pytest

from harness import build, programs

SHARED_BY_ALL = {"file_scope", "reference"}
LONG_TIMEOUT_SECONDS = 1800


def pytest_sessionstart(session):
    if session.config.inipath is None:
        raise pytest.UsageError("name the folder tests, or a part of it: pytest tests/cluster -k NAME")
    if not (build.DIRECTORY / "build.ninja").exists():
        raise pytest.UsageError(f"there is no build in {build.DIRECTORY}: run scripts/build, or set HAMOK_BUILD")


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


def deselect_unsampled(config, items):
    """HAMOK_SAMPLE chooses the third, so that all workers collect the same cases."""
    if seed := os.environ.get("HAMOK_SAMPLE"):
        grid = [item for item in items if item.get_closest_marker("sampled") and item.get_closest_marker("long")]
        kept = set()
        for _, group in itertools.groupby(grid, lambda item: (item.path, item.originalname)):
            cases = list(group)
            kept.update(random.Random(seed).sample(cases, math.ceil(len(cases) / 3)))
        omitted = set(grid) - kept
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
