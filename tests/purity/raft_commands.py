#!/usr/bin/python3
"""docs/reference/raft-commands.md has an entry for every RAFT subcommand, and for no other.

An entry is a section, or a row in the table of internal commands.

usage: raft_commands.py
"""
import os
import re
import sys

from purity.compatibility import ROOT, commands_there, read

PAGE = "docs/reference/raft-commands.md"


def main():
    entries = re.findall(r"^(?:## |\| `)RAFT ([A-Z-]+)", read(os.path.join(ROOT, PAGE)), re.M)
    existing = {name.split("|")[1].upper() for name in commands_there() if name.startswith("raft|")}
    problems = [f"has no entry for RAFT {name}" for name in sorted(existing.difference(entries))]
    problems += [f"describes RAFT {name}, which does not exist" for name in entries if name not in existing]
    for problem in problems:
        print(PAGE, problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
