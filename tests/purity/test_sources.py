"""Runs the checks of this folder, the formatter and the linters on the source tree and its build."""
import re
import subprocess

import pytest

from harness import build, seeds
from harness.checks import check, expect
from purity import (alignment, compatibility, directives, event_names, layers, level_checks, links, owners, prefetches,
                    purity, raft_commands, tools, units)
from purity.tools import expect_none

pytestmark = pytest.mark.no_sanitizers

PURE_LIBRARIES = {"src/admin/core": "admin_core", "src/agent/core": "agent_core", "src/health": "health",
                  "base": "base", "raft": "raft", "resp": "resp", "src/lua": "engine", "src/replica": "replica",
                  "src/sentinel": "sentinel", "storages": "storages"}
WRITE_MANUAL = build.DIRECTORY / "src/manual/write_manual"
FORMAT_SETTINGS = ".clang-format"
LINT_PARTS = 50
LINT_CPU_SECONDS = 60

lint = tools.load_script("lint")


def expect_success(*command):
    __tracebackhide__ = True
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    check(done.returncode == 0, f"{command[0]} exits with {done.returncode}:\n{done.stdout}")


def test_purity_of_sources():
    expect_none(purity.check_sources(build.ROOT))


def test_purity_of_objects():
    if build.option("b_coverage") or build.option("b_lto"):
        pytest.skip("needs plain objects, without coverage or link-time optimization")
    archives = {target["name"]: target["filename"][0] for target in build.introspect("targets")
                if target["type"] == "static library"}
    expect_none(purity.check_objects({folder: archives[name] for folder, name in PURE_LIBRARIES.items()}))


def test_purity_of_startup():
    """The start-up state machine is part of the I/O layer's folder, and takes only the log levels from it."""
    text = "".join(path.read_text() for path in (build.ROOT / "src/server/startup").glob("*.[ch]"))
    included = set(re.findall(r'#include "src/server/((?!startup/|config/).*)"', text))
    check(included == {"os/log.h"} and "log_line(" not in text, f"it includes {included}")


def test_users_of_long_double():
    """A command that computes with it must be named in depends_on_architecture() (src/replica/state/batch.c)."""
    folders = [build.ROOT / name for name in ("storages", "src/lua", "src/replica")]
    users = {path.name for folder in folders for path in folder.rglob("*.c")
             if re.search(r"long double \*?\w+[,;)]|long double \w+ =|waiters_parse_timeout", path.read_text())}
    expect(users, {"increx.c", "map_commands.c", "queue_pops.c", "record.c", "sorted_set_pops.c", "waiters.c"}, "files")


def test_prefetches():
    if not prefetches.knows_architecture(build.SERVER):
        pytest.skip("the prefetch instructions of this architecture are not known")
    expect_none(prefetches.complaints(build.SERVER))


def test_layers():
    expect_none(layers.complaints(build.ROOT, build.DIRECTORY))


@pytest.mark.full
@pytest.mark.starts_first
def test_files_compile_alone():
    expect_none(units.complaints(build.ROOT, build.DIRECTORY))


def test_owners():
    expect_none(owners.complaints(build.ROOT))


def test_level_checks():
    expect_none(level_checks.complaints(build.ROOT))


def test_event_names():
    expect_none(event_names.complaints())


def test_alignment():
    expect_none(alignment.complaints())


def test_compatibility():
    expect_none(compatibility.complaints())


def test_raft_commands():
    expect_none(raft_commands.complaints())


def test_links():
    expect_none(links.problems_in(build.ROOT))


def test_directives():
    expect_none(directives.complaints(WRITE_MANUAL))


def test_manual():
    expect_success(WRITE_MANUAL, "check")


def test_format():
    """Of the uncommitted files. Without the history, of all."""
    tools.need("clang-format-14")
    paths = [str(path.relative_to(build.ROOT))
             for folder in alignment.FOLDERS for path in (build.ROOT / folder).rglob("*.[ch]")]
    if tools.has_history():
        changed = lint.changed_since(build.ROOT, "HEAD", [FORMAT_SETTINGS, *paths])
        paths = paths if FORMAT_SETTINGS in changed else changed
    if paths:
        expect_success(build.ROOT / "scripts/format", "--check", *paths)


@pytest.mark.full
@pytest.mark.starts_first
def test_format_all():
    tools.need("clang-format-14")
    expect_success(build.ROOT / "scripts/format", "--check")


@pytest.mark.long
def test_unreached_code_is_explained():
    expect_success(build.ROOT / "scripts/coverage")


def expect_no_lint(since=None, paths=(), with_analyzer=False):
    __tracebackhide__ = True
    tools.need(*tools.C_LINTERS, *tools.SCRIPT_LINTERS)
    found = lint.lint(str(build.ROOT), str(build.DIRECTORY), paths, since, with_analyzer)
    expect_none(said.strip() for _, said in found if said)


def test_lint_uncommitted():
    tools.need_history()
    expect_no_lint("HEAD")


@pytest.mark.full
@pytest.mark.starts_first
def test_lint_all():
    """Of the whole tree, so that the time does not depend on how much has changed."""
    expect_no_lint()


@pytest.mark.long
@pytest.mark.starts_first
def test_lint_sample():
    """With the analyzer. scripts/lint --analyzer checks all files."""
    paths = list(lint.new_files(str(build.ROOT)))
    for part in seeds.sample([paths[first::LINT_PARTS] for first in range(LINT_PARTS)], LINT_CPU_SECONDS):
        expect_no_lint(paths=part, with_analyzer=True)
