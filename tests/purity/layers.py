"""Checks the order of the sub-folders, on includes and on the symbols of compiled objects.

A file may use only its own sub-folder and those listed before it in the table of its top-level
folder's README. Files directly in the top-level folder come last. purity.py checks the order of the
top-level folders.
"""
import collections
import json
import os
import re

from purity import purity

TOPS = ["raft", "storages", "src/lua", "src/replica", "src/server"]
FILES_MAX = 55
ROW = re.compile(r"^\| `(\w+)/` \|", re.M)


def read_ranks(root):
    """{folder: (top-level folder, position in its order)}"""
    ranks = {}
    for top in TOPS:
        readme = os.path.join(top, "README.md")
        names = ROW.findall(purity.read(root, readme)) if os.path.exists(os.path.join(root, readme)) else []
        for rank, folder in enumerate([f"{top}/{name}" for name in names] + [top]):
            ranks[folder] = top, rank
    return ranks


def points_upward(ranks, path, target):
    own, other = ranks.get(os.path.dirname(path)), ranks.get(os.path.dirname(target))
    return own is not None and other is not None and own[0] == other[0] and own[1] < other[1]


def check_folders(ranks, paths):
    sizes = collections.Counter(os.path.dirname(path) for path in paths)
    for folder, size in sorted(sizes.items()):
        if folder not in ranks:
            yield f"{folder}/ has no row in the README of its top-level folder"
        if size > FILES_MAX:
            yield f"{folder}/ has {size} files: split it"
    for folder in ranks:
        if folder not in sizes and folder not in TOPS:
            yield f"{folder}/ has a row in a README, but no sources"


def check_includes(root, ranks, paths):
    for path in paths:
        for _, included in purity.INCLUDE.findall(purity.read(root, path)):
            target = purity.resolve(root, path, included)
            if target is not None and points_upward(ranks, path, target):
                yield f"{path} includes {target}, which is in a later folder"


def objects_of(root, build, paths):
    """{source: object} for the sources that are compiled into the product's own libraries."""
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as file:
        rows = json.load(file)
    objects = {}
    for row in rows:
        source = os.path.realpath(os.path.join(row["directory"], row["file"]))
        source = os.path.relpath(source, os.path.realpath(root))
        if source in paths and not row["output"].startswith("tests/"):
            objects[source] = os.path.join(row["directory"], row["output"])
    return objects


def check_symbols(ranks, objects):
    definers, users = {}, []
    sources = {path: source for source, path in sorted(objects.items())}
    # One process for all, because nm loads the compilers' plugins at each start.
    for line in purity.run("nm", "--extern-only", "--portability", "--print-file-name", *sources).splitlines():
        path, _, symbol = line.rpartition(": ")
        name, kind = symbol.split()[:2]
        if kind == "U":
            users.append((sources[path], name))
        else:
            definers[name] = sources[path]
    upward = collections.defaultdict(list)
    for source, name in users:
        if points_upward(ranks, source, definers.get(name, "")):
            upward[source, definers[name]].append(name)
    for (source, target), names in upward.items():
        yield f"{source} refers to {target}, which is in a later folder: {', '.join(names)}"


def complaints(root, build):
    ranks = read_ranks(root)
    paths = [path for path in purity.source_paths(root) if path.startswith(tuple(top + "/" for top in TOPS))]
    objects = objects_of(root, build, set(paths))
    assert objects, f"{build} is not a build of {root}"
    return [*check_folders(ranks, paths), *check_includes(root, ranks, paths), *check_symbols(ranks, objects)]
