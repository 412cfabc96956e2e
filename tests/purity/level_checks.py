"""Compares the uses of old feature levels with the committed list `level-checks`.

The replay of an old log needs every check of a level up to LEVEL_FLOOR, and few tests notice if one is deleted. No
other code needs these levels, because no older node can connect.

usage: python3 -m purity.level_checks      in tests/: rewrites the list"""
import collections
import pathlib
import re

from purity import purity

ROOT = pathlib.Path(__file__).resolve().parents[2]
LEVELS = "storages/core/command/levels.h"
LIST = "tests/purity/level-checks"
FOLDERS = ("raft", "src", "storages")
PREFACE = "# File, constant and number of uses, for the levels up to LEVEL_FLOOR. Written by level_checks.py.\n"
REWRITE = "cd tests && python3 -m purity.level_checks"


def old_levels(root):
    """{constant: level}"""
    values = {name: int(value) for name, value in re.findall(r"\b(LEVEL_\w+) =\s+(\d+)", purity.read(root, LEVELS))}
    return {name: value for name, value in values.items()
            if name.startswith("LEVEL_OF_") and value <= values["LEVEL_FLOOR"]}


def code_of(text):
    """Comments and strings become blanks, so that positions stay the same."""
    return purity.COMMENT_OR_TEXT.sub(lambda match: " " * len(match[0]), text)


def uses(root):
    """Yields the path of each use, and its match in code_of() the file."""
    levels = old_levels(root)
    for file in sorted(file for folder in FOLDERS for file in (root / folder).rglob("*.[ch]")):
        path, text = str(file.relative_to(root)), file.read_text(encoding="utf-8")
        if path != LEVELS and "LEVEL_OF_" in text:
            yield from ((path, match) for match in re.finditer(r"\bLEVEL_OF_\w+", code_of(text)) if match[0] in levels)


def count_uses(root):
    return collections.Counter((path, match[0]) for path, match in uses(root))


def write_list(root):
    rows = (f"{path} {name} {count}\n" for (path, name), count in sorted(count_uses(root).items()))
    (root / LIST).write_text(PREFACE + "".join(rows), encoding="utf-8")


def complaints(root):
    rows = (line.split() for line in purity.read(root, LIST).splitlines() if not line.startswith("#"))
    listed = collections.Counter({(path, name): int(count) for path, name, count in rows})
    found = count_uses(root)
    return [*(f"{path} has lost a check of {name}, without which an old log may replay to other data. Restore it. "
              f"If it has only moved, run: {REWRITE}" for path, name in listed - found),
            *(f"{path} has a new use of {name}, but no node below LEVEL_FLOOR can connect. "
              f"If old logs or files need it, run: {REWRITE}" for path, name in found - listed)]


if __name__ == "__main__":
    write_list(ROOT)
