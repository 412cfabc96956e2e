"""Tests of scripts/lint: in a small tree each planted fault of a new file is found, older files and
what is not meant are left alone."""
import json
import os
import subprocess

import pytest

from harness import scope
from harness.build import ROOT
from harness.checks import check, expect
from purity import tools

pytestmark = pytest.mark.no_sanitizers

lint = tools.load_script("lint")

NULL = "int f(int *at) { int *null = 0; return at == 0 ? *null : 1; }\n"

# A new file, what stands in it, a part of the complaint, or None where there is none.
PLANTED = [
    ("base/null.c", NULL, "base/null.c:1: warning: Dereference of null pointer"),
    ("tests/unit/test_null.c", NULL, "Dereference of null pointer"),
    ("base/null.h", "#pragma once\nstatic inline " + NULL, "base/null.h:2: warning: Dereference"),
    ("base/twice.c", "int f(int a) { if (a) { a++; } else { a++; } return a; }\n", "branch-clone"),
    ("base/day.c", "#include <time.h>\nint f(time_t a) { return localtime(&a)->tm_mday; }\n",
     "concurrency-mt-unsafe"),
    ("base/broken.c", "int f(void) { return }\n", "expected expression"),
    ("base/known.c", "int f(int a) { if (a) { a++; } else { a++; } return a; } "
     "// NOLINT(bugprone-branch-clone): a test\n", None),
    ("base/words.c", "#include <errno.h>\n#include <string.h>\n"
     "const char *f(int a, int b) { return strerror(a * b); }\n", None),
    ("base/rows.c", "#include <stdlib.h>\nstruct row { int a; };\n"
     "struct row **f(size_t count) { return malloc(count * sizeof(struct row *)); }\n", None),
    ("scripts/unused", "#!/usr/bin/env python3\nimport os\n", "'os' imported but unused"),
    ("scripts/unused.py", "import os\n", "'os' imported but unused"),
    ("scripts/untyped", "#!/usr/bin/env python3\ndef f(a):\n    return a\n", "missing a type annotation"),
    ("scripts/mistyped.py", "def f(a: int) -> str:\n    return a\n", "Incompatible return value"),
    ("scripts/typed.py", "def f(a: int) -> int:\n    return a\n", None),
    ("tests/untyped.py", "def f(a):\n    return a\n", None),
    ("scripts/words", "#!/bin/bash\nrm $1\n", "SC2086"),
    ("scripts/debian/postinst", "#!/bin/sh -e\nrm $1\n", "SC2086"),
    ("scripts/quoted", "#!/bin/sh\nrm \"$1\"\n", None),
]
# Files that nobody looks at.
OTHERS = {
    "base/old.c": NULL,
    "scripts/old": "#!/bin/sh\nrm $1\n",
    "build/made.c": NULL,
    "README.md": "rm $1\n",
    "tests/data/bytes": "\0\1\2",
    lint.RELEASED: "# a comment\nbase/old.c\nscripts/old\n",
}

CLONE = "int NAME(int a) { if (a) { a++; } else { a++; } return a; }\n"
# Files that are read as units, and a part of the complaint.
IN_UNITS = {
    "base/a_first.c": (CLONE.replace("NAME", "a"), "base/a_first.c:1: warning: if with identical"),
    "base/b_clean.c": ("int b(void) { return 1; }\n", None),
    "raft/a_clean.c": ('#include "clone.h"\nint c(void) { return 1; }\n', None),
    "raft/clone.h": ("static inline " + CLONE.replace("NAME", "d"), "raft/clone.h:1: warning: if with identical"),
    "resp/a_clean.c": ('#include "base/exempt.h"\nint e(void) { return 1; }\n', None),
    "resp/unused.h": ("static inline " + CLONE.replace("NAME", "f"), "resp/unused.h:1: warning: if with identical"),
    "src/a_clean.c": ("int g(void) { return 1; }\n", None),
    "src/b_last.c": (CLONE.replace("NAME", "h"), "src/b_last.c:1: warning: if with identical"),
}
COMMIT = "git -c user.name=test -c user.email=test@localhost commit -qam."


def new_tree(files):
    """Its path has a space."""
    root = os.path.join(os.path.realpath(scope.directory()), "a tree")
    build = os.path.join(root, "build")
    commands = [{"directory": build, "file": "../base/" + name,
                 "command": f"cc -I.. -Wformat-truncation -c ../base/{name}"}
                for name in ("null.c", "old.c", "null.c", "changed.c")]
    write(root, {**files, "build/compile_commands.json": json.dumps(commands)})
    return root, build


def write(root, files):
    for path, text in files.items():
        os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
        with open(os.path.join(root, path), "w", encoding="utf-8") as file:
            file.write(text)


def expect_complaint(said, path, part):
    check(path in said, f"{path} is not linted")
    if part is None:
        check(not said[path], f"{path}: {said[path]}")
    else:
        check(part in (said[path] or ""), f"{path}: {said[path]}")


@pytest.mark.parametrize("is_c", [True, False], ids=["C", "scripts"])
def test_what_is_planted_is_found_and_nothing_else(is_c):
    tools.need(*(tools.C_LINTERS if is_c else tools.SCRIPT_LINTERS))
    planted = [row for row in PLANTED if row[0].endswith((".c", ".h")) == is_c]
    said = dict(lint.lint(*new_tree({**OTHERS, **{path: text for path, text, _ in planted}}), with_analyzer=True))
    for path, _, part in planted:
        expect_complaint(said, path, part)
    expect(len(said), len(planted), "the number of linted files")


def test_findings_in_units_go_to_their_files():
    tools.need(*tools.C_LINTERS)
    files = {lint.RELEASED: "base/exempt.h\n", "base/exempt.h": "static inline " + CLONE,
             **{path: text for path, (text, _) in IN_UNITS.items()}}
    said = dict(lint.lint(*new_tree(files)))
    for path, (_, part) in IN_UNITS.items():
        expect_complaint(said, path, part)


def test_only_changed_files_are_chosen_unless_git_cannot_tell(directory):
    tools.need("git")
    paths = ["same", "committed", "edited", "untracked"]
    subprocess.run(["sh", "-ec", f"""
        git init -q; touch same committed edited; git add .; {COMMIT}; git tag release
        echo >committed; {COMMIT}; echo >edited; touch untracked"""], cwd=directory, check=True)
    expect(lint.changed_since(directory, "release", paths), paths[1:], "the changed files")
    expect(lint.changed_since(directory, "missing", paths), paths, "the files without a commit")


def test_the_list_of_released_files_is_closed():
    with open(os.path.join(ROOT, lint.RELEASED), encoding="utf-8") as file:
        rows = [line for line in file if not line.startswith("#")]
    expect(len(rows), 429, "the number of rows")
