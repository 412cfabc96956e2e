#!/usr/bin/python3
"""The generated parts of docs/reference/configuration.md and docs/reference/directive-list.md match the server's
table of directives and their descriptions in src/manual.

usage: directives.py WRITE_MANUAL --write
  WRITE_MANUAL  the program built from src/manual, which prints both
  --write       updates the pages
"""
import collections
import pathlib
import re
import subprocess
import sys
import textwrap

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Their flags or notes do not tell the whole story, so configuration.md describes them in prose.
DESCRIBED_IN_PROSE = {"databases", "dbfilename", "maxmemory", "requirepass"}
SCOPES = {"CLUSTER": "Cluster setting.", "NODE": "Node setting.", "START-UP": "Start-up setting."}
SPECIAL_SCOPE = "See [special cases](configuration.md#special-cases)."


def read_table(write_manual, table):
    rows = subprocess.run([write_manual, table], capture_output=True, text=True, check=True).stdout
    return [row.split("\t") for row in rows.splitlines()]


def read_lists(write_manual):
    """{list: {reason: [name, ...]}}. The reason is empty for a directive that has an effect."""
    lists = collections.defaultdict(lambda: collections.defaultdict(list))
    for title, name, reason in read_table(write_manual, "rows"):
        if name not in DESCRIBED_IN_PROSE:
            lists[title][reason].append(name)
    return lists


def wrap(text, indent="  "):
    return textwrap.wrap(text, 120, subsequent_indent=indent, break_on_hyphens=False)


def render_list(names_by_reason):
    lines = []
    for reason, names in names_by_reason.items():
        quoted = ", ".join(f"`{name}`" for name in sorted(names))
        lines += wrap(f"* {quoted}: {reason}.") if reason else wrap(quoted, "")
    return lines


def render_values(values):
    """Leaves out what the page's introduction says of all directives."""
    if re.fullmatch(r"|yes or no|a (number|size) of at least 0", values):
        return ""
    if minimum := re.fullmatch(r"a (?:number|size) of at least (-?\d+)", values):
        return f"Minimum: {minimum[1]}."
    if limits := re.fullmatch(r"a (?:number|size) from (\d+ to \d+)", values):
        return f"Range: {limits[1]}."
    return f"Takes {values}."


def render_descriptions(rows):
    lines, last_section = [], None
    for section, name, alias, scope, values, default, summary in rows:
        if section != last_section:
            lines += ["", f"## {section}", ""]
            last_section = section
        title = f"**`{name}`**" + (f" (alias `{alias}`)" if alias else "")
        facts = [default and f"Default: `{default}`.", render_values(values),
                 SPECIAL_SCOPE if name in DESCRIBED_IN_PROSE else SCOPES[scope]]
        lines += wrap(f"* {title}: " + re.sub(r"[_*<$]", r"\\\g<0>", summary) + "<br>")
        lines += wrap("  " + " ".join(filter(None, facts)))
    return [*lines, ""]


def with_blocks(page, blocks):
    for title, lines in blocks.items():
        marker = f"<!-- {title} -->\n"
        start = page.index(marker) + len(marker)
        page = page[:start] + "\n".join(lines) + "\n" + page[page.index("<!-- END -->", start):]
    return page


def outdated_pages(write_manual):
    """Yields the path and the correct text of each."""
    lists = read_lists(write_manual)
    # The server log and the man page give the reasons.
    lists["WITHOUT EFFECT"] = {"": [name for names in lists["WITHOUT EFFECT"].values() for name in names]}
    blocks_by_page = {
        "docs/reference/configuration.md":
            {title: render_list(lists[title]) for title in ("CLUSTER", "WITHOUT EFFECT", "REJECTED")},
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
