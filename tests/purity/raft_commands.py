"""docs/reference/raft-commands.md has an entry for every RAFT subcommand, and for no other.

An entry is a section, or a row in the table of internal commands."""
import re

from harness.build import ROOT
from purity.compatibility import commands_there, read

PAGE = "docs/reference/raft-commands.md"


def complaints():
    entries = re.findall(r"^(?:## |\| `)RAFT ([A-Z-]+)", read(ROOT / PAGE), re.M)
    existing = {name.split("|")[1].upper() for name in commands_there() if name.startswith("raft|")}
    problems = [f"has no entry for RAFT {name}" for name in sorted(existing.difference(entries))]
    problems += [f"describes RAFT {name}, which does not exist" for name in entries if name not in existing]
    return [f"{PAGE} {problem}" for problem in problems]
