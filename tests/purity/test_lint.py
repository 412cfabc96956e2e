"""Tests of scripts/lint: in a small tree each planted fault of a new file is found, older files and
what is not meant are left alone."""
import json
import os
import subprocess

import pytest

from harness import scope
from harness.build import ROOT
from harness.checks import check, expect
from purity import definitions, tools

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

SAFE = NULL.replace("*null : 1", "0 : *at")
CLONE = "int g(int a) { if (a) { a++; } else { a++; } return a; }"
CALLER = "static int size(void) {\n    return 1;\n}\n\nint g(int a) {\n    return a / size();\n}\n"
CALLEE = "static int get(int *at) {\n    return *at;\n}\n\nint g(int a) {\n    return get(&a);\n}\n"
DIVISION = "int g(int a) {\n    return a / SIZE;\n}\n"
OTHER = "int other(void) {\n    return 1;\n}\n"

# A file's old and new text, and a part of the complaint. The old texts of UNCHANGED have a finding, which is reported
# only if they are analyzed again.
CHANGED = {
    "changed.c": (OTHER + SAFE, OTHER + NULL, "changed.c:4: warning: Dereference"),
    "changed.h": (OTHER + SAFE, OTHER + NULL, "changed.h:4: warning: Dereference"),
    "changed_callee.c": (CALLER, CALLER.replace("return 1", "return 0"), "callee.c:6: warning: Division by zero"),
    "changed_caller.c": (CALLEE, CALLEE.replace("&a", "0"), "caller.c:2: warning: Dereference"),
    "changed_macro.c": ("#define SIZE 1\n" + DIVISION, "#define SIZE 0\n" + DIVISION, "Division by zero"),
    "changed_constant.c": ("enum { SIZE = 1 };\n" + DIVISION, "enum { SIZE };\n" + DIVISION, "Division by zero"),
    "changed_condition.c": (f"#if 0\n{NULL}#endif\n", f"#if 1\n{NULL}#endif\n", "condition.c:2: warning: Dereference"),
    "removed_nolint.c": (CLONE + " // NOLINT\n", CLONE + "\n", "branch-clone"),
    "whole_file_syntax.c": (CLONE.replace("g(", "h(") + "\n",
                            OTHER.replace("1", "3") + CLONE.replace("g(", "h(") + "\n",
                            "syntax.c:4: warning: if with identical then and else branches"),
    "changed.py": ("", "import os\n", "'os' imported but unused"),
}
UNCHANGED = {
    "comments.c": (NULL.replace("f(", "a("), "/* A comment. */\n" + NULL.replace("f(", "a(")),
    "includes.c": ('#include "a.h"\n' + NULL.replace("f(", "b("), '#include "b/a.h"\n' + NULL.replace("f(", "b(")),
    "neighbor.c": (NULL.replace("f(", "c("), NULL.replace("f(", "c(") + OTHER.replace("1", "2")),
}
# Files that move from base/ to raft/: their text, what is appended, and a part of the complaint.
MOVED = {
    "same.c": (NULL.replace("f(", "d("), "", None),
    "extended.c": (OTHER, NULL.replace("f(", "e("), "extended.c:4: warning: Dereference"),
    "old.c": (NULL.replace("f(", "exempt("), "", "old.c:1: warning: Dereference"),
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
    said = dict(lint.lint(*new_tree({**OTHERS, **{path: text for path, text, _ in planted}})))
    for path, _, part in planted:
        expect_complaint(said, path, part)
    expect(len(said), len(planted), "the number of linted files")


@pytest.fixture(scope="module")
def said_of_changes():
    tools.need("git", "pyflakes3", *tools.C_LINTERS)
    edited = {**CHANGED, **UNCHANGED}
    root, build = new_tree({lint.RELEASED: "base/old.c\n",
                            **{f"base/{name}": row[0] for name, row in {**edited, **MOVED}.items()}})
    subprocess.run(["sh", "-ec", f"git init -q; git add .; {COMMIT}"], cwd=root, check=True)
    for name in MOVED:
        os.unlink(os.path.join(root, "base", name))
    write(root, {**{f"base/{name}": row[1] for name, row in edited.items()},
                 **{f"raft/{name}": text + appended for name, (text, appended, _) in MOVED.items()}})
    return dict(lint.lint(root, build, since="HEAD"))


@pytest.mark.parametrize("name", CHANGED)
def test_a_finding_that_a_change_causes_is_reported(said_of_changes, name):
    expect_complaint(said_of_changes, f"base/{name}", CHANGED[name][2])


@pytest.mark.parametrize("name", UNCHANGED)
def test_an_unchanged_function_is_not_analyzed(said_of_changes, name):
    expect_complaint(said_of_changes, f"base/{name}", None)


@pytest.mark.parametrize("name", MOVED)
def test_moved_code_is_analyzed_only_if_it_is_new_or_was_exempt(said_of_changes, name):
    expect_complaint(said_of_changes, f"raft/{name}", MOVED[name][2])


def test_a_parameter_does_not_link_two_functions():
    old = "int a(int *at) {\n    return 1;\n}\nint b(int *at) {\n    return *at;\n}\n"
    known = definitions.known_from([old])
    new = definitions.fingerprints(list(definitions.split(old.replace("1", "2"))))
    expect([fingerprint in known for fingerprint in new][:2], [False, True], "which functions are unchanged")


def test_only_changed_files_are_chosen_unless_git_cannot_tell(directory):
    tools.need("git")
    paths = ["same", "committed", "edited", "untracked"]
    subprocess.run(["sh", "-ec", f"""
        git init -q; touch same committed edited; git add .; {COMMIT}; git tag release
        echo >committed; {COMMIT}; echo >edited; touch untracked"""], cwd=directory, check=True)
    expect(lint.changed_since(directory, "release", paths), paths[1:], "the changed files")
    expect(lint.changed_since(directory, "missing", paths), paths, "the files without a commit")
    expect(lint.known_at(directory, "missing"), set(), "the definitions without a commit")


def test_the_list_of_released_files_is_closed():
    with open(os.path.join(ROOT, lint.RELEASED), encoding="utf-8") as file:
        rows = [line for line in file if not line.startswith("#")]
    expect(len(rows), 430, "the number of rows")
