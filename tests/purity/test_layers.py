"""Tests of layers.py: each kind of violation, added to a small tree, is found."""
import json
import os
import subprocess

import pytest

from harness.checks import check
from purity import layers

pytestmark = pytest.mark.no_sanitizers

CLEAN = {
    "raft/README.md": "| `low/` | values |\n| `high/` | logic |\n",
    "raft/low/low.h": "int low(void);\nint high(void);\n",
    "raft/low/low.c": '#include "raft/low/low.h"\nint low(void) { return 1; }\n',
    "raft/high/high.h": '#include "raft/low/low.h"\n',
    "raft/high/high.c": '#include "raft/high/high.h"\nint high(void) { return low(); }\n',
    "raft/top.c": '#include "raft/high/high.h"\nint top(void) { return high(); }\n',
    "storages/README.md": "| Folder | Uses |\n| `core/` | |\n| `map/` | core |\n| `queue/` | core |\n",
    "storages/core/README.md": "| `first/` | values |\n| `second/` | logic |\n",
    "storages/core/first/first.h": "",
    "storages/core/second/second.h": '#include "storages/core/first/first.h"\n',
    "storages/map/map.h": '#include "storages/core/second/second.h"\n',
    "storages/map/map.c": "int map(void) { return 1; }\n",
    "storages/queue/queue.h": '#include "storages/core/first/first.h"\n',
}

# Added files, and the one complaint that they cause.
CASES = [
    ({}, None),
    ({"raft/low/a.h": '#include "raft/high/high.h"\n'}, "raft/low/a.h includes raft/high/high.h"),
    ({"raft/low/a.c": '#include "raft/low/low.h"\nint a(void) { return high(); }\n'},
     "raft/low/a.c refers to raft/high/high.c, which its folder may not use: high"),
    ({"raft/high/a.c": "int top(void);\nint a(void) { return top(); }\n"}, "refers to raft/top.c"),
    ({"raft/new/a.h": ""}, "raft/new/ has no row"),
    ({"raft/README.md": CLEAN["raft/README.md"] + "| `gone/` | nothing |\n"}, "raft/gone/ has a row"),
    ({f"raft/low/{n}.h": "" for n in range(layers.FILES_MAX)}, "split it"),
    ({"storages/queue/a.h": '#include "storages/map/map.h"\n'}, "storages/queue/a.h includes storages/map/map.h"),
    ({"storages/queue/a.c": "int map(void);\nint a(void) { return map(); }\n"}, "refers to storages/map/map.c"),
    ({"storages/core/first/a.h": '#include "storages/core/second/second.h"\n'}, "includes storages/core/second/"),
    ({"storages/core/second/a.h": '#include "storages/map/map.h"\n'}, "storages/core/second/a.h includes"),
    ({"storages/queue/queue.h": ""}, "storages/queue/ does not use storages/core/"),
    ({"storages/README.md": CLEAN["storages/README.md"].replace("`map/` | core", "`map/` | core queue"),
      "storages/map/a.h": '#include "storages/queue/queue.h"\n'}, "which is not listed before it"),
]


def build_tree(root, files):
    commands = []
    for path, text in files.items():
        os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
        with open(os.path.join(root, path), "w", encoding="utf-8") as file:
            file.write(text)
    for path in files:
        if path.endswith(".c"):
            subprocess.run(["cc", "-I.", "-c", path, "-o", path + ".o"], cwd=root, check=True)
            commands.append({"directory": root, "file": path, "output": path + ".o"})
    with open(os.path.join(root, "compile_commands.json"), "w", encoding="utf-8") as file:
        json.dump(commands, file)


@pytest.mark.parametrize("added, part", CASES, ids=[part or "clean" for _, part in CASES])
def test_each_violation_is_found_and_nothing_else(directory, added, part):
    root = str(directory)
    build_tree(root, {**CLEAN, **added})
    found = layers.complaints(root, root)
    check(len(found) == (0 if part is None else 1), found)
    if part is not None:
        check(part in found[0], found)
