"""Reads a build's compiler commands, which may be for units of several files (scripts/write-units)."""
import json
import os
import re
import shlex
import subprocess

MEMBER = re.compile(r'^#include "(.+)"$', re.M)
OUTPUT_OPTIONS = ("-MQ", "-MF", "-o", "-c")  # Each has a value.


def commands(root, build):
    """Each row of compile_commands.json, with the sources that it compiles, relative to `root`."""
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as file:
        rows = json.load(file)
    for row in rows:
        path = os.path.realpath(os.path.join(row["directory"], row["file"]))
        if os.path.basename(os.path.dirname(path)) == "units" and path.startswith(os.path.realpath(build)):
            with open(path, encoding="utf-8") as file:
                yield row, MEMBER.findall(file.read())
        else:
            yield row, [os.path.relpath(path, os.path.realpath(root))]


def file_commands(root, build):
    """{source: (directory, command)}, where the command compiles only that source and names no output."""
    found = {}
    for row, sources in commands(root, build):
        words = shlex.split(row["command"])
        options = [word for before, word in zip(["", *words], words)
                   if word not in (*OUTPUT_OPTIONS, "-MD") and before not in OUTPUT_OPTIONS]
        found.update({source: (row["directory"], [*options, "-c", os.path.join(root, source)]) for source in sources})
    return found


def complaints(root, build):
    """In a unit, a file sees the headers of the files before it. The package compiles each file alone."""
    in_units = {source for _, sources in commands(root, build) for source in sources[1:]}
    for source, (directory, command) in file_commands(root, build).items():
        if source in in_units and not source.startswith("tests/"):
            done = subprocess.run([*command, "-fsyntax-only", "-Werror", "-fdiagnostics-color=never"], cwd=directory,
                                  capture_output=True, text=True, errors="replace", check=False)
            if done.returncode != 0:
                yield f"{source} does not compile alone:\n{done.stderr}"
