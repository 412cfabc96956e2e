#!/usr/bin/env python3
"""The lists in docs/reference/directives.md match the server's table of directives.

usage: directives.py WRITE_MANUAL [--write]
  WRITE_MANUAL  the program built from src/manual, which prints the table
  --write       updates the lists in the page
"""
import collections
import pathlib
import subprocess
import sys
import textwrap

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/reference/directives.md"
# Their flags do not tell the whole story, so the page describes them in prose.
DESCRIBED_IN_PROSE = {"databases", "dbfilename", "requirepass"}


def read_lists(write_manual):
    """{list: {reason: [name, ...]}}. The reason is empty for a directive that has an effect."""
    rows = subprocess.run([write_manual, "rows"], capture_output=True, text=True, check=True).stdout
    lists = collections.defaultdict(lambda: collections.defaultdict(list))
    for row in rows.splitlines():
        title, name, reason = row.split("\t")
        if name not in DESCRIBED_IN_PROSE:
            lists[title][reason].append(name)
    return lists


def render(names_by_reason):
    lines = []
    for reason, names in names_by_reason.items():
        quoted = ", ".join(f"`{name}`" for name in sorted(names))
        text, indent = (f"* {quoted}: {reason}.", "  ") if reason else (quoted, "")
        lines += textwrap.wrap(text, 120, subsequent_indent=indent, break_on_hyphens=False)
    return "\n".join(lines) + "\n"


def with_lists(page, lists):
    for title, names_by_reason in lists.items():
        marker = f"<!-- {title} -->\n"
        start = page.index(marker) + len(marker)
        page = page[:start] + render(names_by_reason) + page[page.index("<!-- END -->", start):]
    return page


def main():
    page = PAGE.read_text(encoding="utf-8")
    expected = with_lists(page, read_lists(sys.argv[1]))
    if "--write" in sys.argv:
        PAGE.write_text(expected, encoding="utf-8")
    elif page != expected:
        print(f"docs/reference/directives.md is out of date. Run: {__file__} {sys.argv[1]} --write")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
