"""Tests of scripts/lint: in a small tree each planted fault of a new file is found, older files and
what is not meant are left alone. Ends with a line "N passed, N failed"."""
import importlib.machinery
import json
import os
import subprocess
import sys
import tempfile
import unittest

sys.dont_write_bytecode = True
ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
lint = importlib.machinery.SourceFileLoader("lint", os.path.join(ROOT, "scripts/lint")).load_module()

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


class Lint(unittest.TestCase):
    def test_what_is_planted_is_found_and_nothing_else(self):
        with tempfile.TemporaryDirectory() as root:
            root = os.path.realpath(root)
            files = {**OTHERS, **{path: text for path, text, _ in PLANTED}}
            for path, text in files.items():
                os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
                with open(os.path.join(root, path), "w", encoding="utf-8") as file:
                    file.write(text)
            build = os.path.join(root, "build")
            with open(os.path.join(build, "compile_commands.json"), "w", encoding="utf-8") as file:
                json.dump([{"directory": build, "file": "../base/" + name,
                            "command": f"cc -I.. -Wformat-truncation -c ../base/{name}"}
                           for name in ("null.c", "old.c", "null.c")], file)
            said = dict(lint.complaints(root, build, list(lint.new_files(root))))
        for path, _, part in PLANTED:
            self.assertIn(path, said)
            if part is None:
                self.assertFalse(said[path], path)
            else:
                self.assertIn(part, said[path] or "", path)
        self.assertEqual(len(said), len(PLANTED))

    def test_only_changed_files_are_chosen_unless_git_cannot_tell(self):
        paths = ["same", "committed", "edited", "untracked"]
        with tempfile.TemporaryDirectory() as root:
            subprocess.run(["sh", "-ec", """
                git init -q; commit='git -c user.name=test -c user.email=test@localhost commit -qam.'
                touch same committed edited; git add .; $commit; git tag release
                echo >committed; $commit; echo >edited; touch untracked"""], cwd=root, check=True)
            self.assertEqual(lint.changed_since(root, "release", paths), paths[1:])
            self.assertEqual(lint.changed_since(root, "missing", paths), paths)

    def test_the_list_of_released_files_is_closed(self):
        with open(os.path.join(ROOT, lint.RELEASED), encoding="utf-8") as file:
            rows = [line for line in file if not line.startswith("#")]
        self.assertEqual(len(rows), 432)


if __name__ == "__main__":
    result = unittest.TextTestRunner(verbosity=2).run(
        unittest.defaultTestLoader.loadTestsFromModule(sys.modules["__main__"]))
    failed = len(result.failures) + len(result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(1 if failed else 0)
