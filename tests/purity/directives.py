#!/usr/bin/python3
"""The generated parts of docs/reference/configuration.md and docs/reference/directive-list.md match the server's
table of directives and their descriptions in src/manual.

usage: directives.py WRITE_MANUAL --write
  WRITE_MANUAL  the program built from src/manual, which prints both
  --write       updates the pages
"""
import collections
import itertools
import pathlib
import re
import subprocess
import sys
import textwrap

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Their flags or notes do not tell the whole story, so configuration.md describes them in prose.
DESCRIBED_IN_PROSE = {"databases", "dbfilename", "maxmemory", "requirepass"}
SCOPES = {"CLUSTER": "cluster setting", "NODE": "node setting", "START-UP": "start-up setting"}
SPECIAL_SCOPE = "See [special cases](configuration.md#special-cases)."


def read_table(write_manual, table):
    rows = subprocess.run([write_manual, table], capture_output=True, text=True, check=True).stdout
    return [row.split("\t") for row in rows.splitlines()]


def wrap(text, indent="  "):
    return textwrap.wrap(text, 120, subsequent_indent=indent, break_on_hyphens=False)


def render_list(rows, title):
    """Only the names: the server log and the man page say why a directive is ignored or rejected."""
    names = sorted(name for kind, name, _ in rows if kind == title and name not in DESCRIBED_IN_PROSE)
    return wrap(", ".join(f"`{name}`" for name in names), "")


def render_values(values, summary):
    """Leaves out the range of a port, that a number is not negative, and choices that the summary names."""
    if all(choice in re.findall(r"[\w.-]*\w", summary) for choice in re.split(", | or ", values)):
        return ""
    if re.fullmatch(r"|yes or no|a (number|size) of at least 0|a number from 0 to 65535", values):
        return ""
    if minimum := re.fullmatch(r"a (?:number|size) of at least (-?\d+)", values):
        return f"Minimum: {minimum[1]}."
    if limits := re.fullmatch(r"a (?:number|size) from (\d+ to \d+)", values):
        return f"Range: {limits[1]}."
    return f"Takes {values}."


def render_section(rows):
    lines, as_in_redis = [], collections.defaultdict(list)
    for _, name, alias, scope, values, default, summary in rows:
        if summary.startswith("As in Redis or Valkey."):
            as_in_redis[scope].append(f"`{name}`" + (f" (`{default}`)" if default else ""))
            continue
        title = f"**`{name}`**" + (f" (alias `{alias}`)" if alias else "")
        kind = "" if scope == "NODE" else f"*{SCOPES[scope].capitalize()}.*"
        facts = [re.sub(r"[_*<$]", r"\\\g<0>", summary), default and f"Default: `{default}`.",
                 render_values(values, summary), SPECIAL_SCOPE if name in DESCRIBED_IN_PROSE else kind]
        lines += wrap(f"* {title}: " + " ".join(filter(None, facts)))
    for scope, names in as_in_redis.items():
        lines += wrap(f"* **As in Redis, {SCOPES[scope]}s:** {', '.join(names)}.")
    return lines


def render_descriptions(rows):
    lines = []
    for section, members in itertools.groupby(rows, key=lambda row: row[0]):
        lines += ["", f"## {section}", "", *render_section(members)]
    return [*lines, ""]


def with_blocks(page, blocks):
    for title, lines in blocks.items():
        marker = f"<!-- {title} -->\n"
        start = page.index(marker) + len(marker)
        page = page[:start] + "\n".join(lines) + "\n" + page[page.index("<!-- END -->", start):]
    return page


def outdated_pages(write_manual):
    """Yields the path and the correct text of each."""
    rows = read_table(write_manual, "rows")
    blocks_by_page = {
        "docs/reference/configuration.md":
            {title: render_list(rows, title) for title in ("CLUSTER", "WITHOUT EFFECT", "REJECTED")},
        "docs/reference/directive-list.md":
            {"DIRECTIVES": render_descriptions(read_table(write_manual, "descriptions"))},
    }
    for name, blocks in blocks_by_page.items():
        page = (ROOT / name).read_text(encoding="utf-8")
        expected = with_blocks(page, blocks)
        if page != expected:
            yield name, expected


def complaints(write_manual):
    return [f"{name} is out of date. Run: {__file__} {write_manual} --write"
            for name, _ in outdated_pages(write_manual)]


def main():
    if sys.argv[2:] != ["--write"]:
        sys.exit(__doc__)
    for name, expected in outdated_pages(sys.argv[1]):
        (ROOT / name).write_text(expected, encoding="utf-8")


if __name__ == "__main__":
    main()
