"""Checks the dependencies between sub-folders, on includes and on the symbols of compiled objects.

The table in a folder's README declares them. If it has the column "Uses", a sub-folder may use only
those that its row names. Otherwise it may use all that are listed before it. Files directly in the
folder may use every sub-folder. purity.py checks the order of the top-level folders.
"""
import collections
import os
import re

from purity import purity, units

TOPS = ["raft", "storages", "storages/core", "storages/search", "storages/shards",
        "src/lua", "src/replica", "src/server"]
FILES_MAX = 55
ROW = re.compile(r"^\| `(\w+)/` \|([^|\n]*)\|", re.M)
HAS_USES = "| Folder | Uses |"


class Layers:
    def __init__(self, root):
        self.allowed = {}  # {sub-folder: the siblings that it may use}
        self.declared = set()  # (sub-folder, sibling) for each name in a column "Uses"
        self.used = set()
        self.complaints = []
        for top in TOPS:
            if os.path.exists(os.path.join(root, top, "README.md")):
                self.read_table(top, purity.read(root, f"{top}/README.md"))

    def read_table(self, top, readme):
        earlier = set()
        for name, uses in ROW.findall(readme):
            folder = f"{top}/{name}"
            self.allowed[folder] = set(earlier)
            if HAS_USES in readme:
                self.allowed[folder] = {f"{top}/{used}" for used in uses.split()}
                self.declared |= {(folder, used) for used in self.allowed[folder]}
                for used in sorted(self.allowed[folder] - earlier):
                    self.complaints.append(f"{folder}/ uses {used}/, which is not listed before it")
            earlier.add(folder)

    def forbids(self, path, target):
        """Notes the dependency too."""
        parts, target_parts = path.split("/"), target.split("/")
        depth = len(os.path.commonprefix([parts, target_parts])) + 1
        own, other = "/".join(parts[:depth]), "/".join(target_parts[:depth])
        self.used.add((own, other))
        return own in self.allowed and other not in self.allowed[own]


def check_folders(layers, paths):
    sizes = collections.Counter(os.path.dirname(path) for path in paths)
    for folder, size in sorted(sizes.items()):
        if folder not in layers.allowed and folder not in TOPS:
            yield f"{folder}/ has no row in the README of the folder above it"
        if size > FILES_MAX:
            yield f"{folder}/ has {size} files: split it"
    for folder in layers.allowed:
        if folder not in sizes and folder not in TOPS:
            yield f"{folder}/ has a row in a README, but no sources"


def check_includes(root, layers, paths):
    for path in paths:
        for _, included in purity.INCLUDE.findall(purity.read(root, path)):
            target = purity.resolve(root, path, included)
            if target is not None and layers.forbids(path, target):
                yield f"{path} includes {target}, which its folder may not use"


def objects_of(root, build, paths):
    """{source: object} for the sources that are compiled into the product's own libraries. A unit, which never
    crosses a folder, goes by the name of its first source."""
    return {sources[0]: os.path.join(row["directory"], row["output"]) for row, sources in units.commands(root, build)
            if sources[0] in paths and not row["output"].startswith("tests/")}


def check_symbols(layers, objects):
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
        if name in definers and layers.forbids(source, definers[name]):
            upward[source, definers[name]].append(name)
    for (source, target), names in upward.items():
        yield f"{source} refers to {target}, which its folder may not use: {', '.join(names)}"


def complaints(root, build):
    layers = Layers(root)
    paths = [path for path in purity.source_paths(root) if path.startswith(tuple(top + "/" for top in TOPS))]
    objects = objects_of(root, build, set(paths))
    assert objects, f"{build} is not a build of {root}"
    found = [*layers.complaints, *check_folders(layers, paths), *check_includes(root, layers, paths),
             *check_symbols(layers, objects)]
    return found + [f"{own}/ does not use {other}/: remove it from its row"
                    for own, other in sorted(layers.declared - layers.used)]
