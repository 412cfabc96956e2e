#!/usr/bin/env python3
"""docs/compatibility.md says of directives what the server's table says, and names no command as
missing that is there.

usage: compatibility.py WRITE_MANUAL [--write]
  WRITE_MANUAL  the program that writes the manual pages (src/manual), and so knows the table
  --write       puts the lists of directives into the page
"""
import glob
import os
import re
import subprocess
import sys
import textwrap

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
PAGE = os.path.join(ROOT, "docs", "compatibility.md")
SECTIONS = ["ACCEPTED, AND WITHOUT EFFECT", "REFUSED"]
MISSING = "## Commands that are not there"


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def list_of(manual, section):
    """What the manual page has there: directives, and their reason."""
    part = manual[manual.index(f'.SH "{section}"'):].split("\n.SH ")[0]
    items = []
    for names, reason in re.findall(r"^\.TP\n\.B (.*)\n(.*)", part, re.M):
        quoted = " ".join(f"`{name}`" for name in names.split(", "))
        text = f"* {quoted}: {reason}".replace("\\-", "-")
        items += textwrap.wrap(text, 120, subsequent_indent="  ", break_on_hyphens=False)
    return "\n".join(items)


def with_lists(page, manual):
    for section in SECTIONS:
        head = f"<!-- {section} -->\n"
        start = page.index(head) + len(head)
        end = page.index("<!-- END -->", start)
        page = page[:start] + list_of(manual, section) + "\n" + page[end:]
    return page


def commands_there():
    """Names of rows, with | between container and subcommand."""
    code = "".join(read(path) for folder in ("storages", "src/lua", "src/replica", "src/server")
                   for path in sorted(glob.glob(os.path.join(ROOT, folder, "**", "*.c"), recursive=True)))
    return set(re.findall(r'\.name = "([a-z_|-]+)"', code))


def wrongly_missing(page, there):
    """Capitals in the table's second column; words behind a container's name are its subcommands."""
    part = page[page.index(MISSING):].split("\n## ")[0]
    wrong = []
    for cell in re.findall(r"^\| [^|]+ \| ([A-Z][^|]*) \|$", part, re.M):
        container = None
        for word in re.findall(r"[A-Z][A-Z0-9_-]+:?", cell):
            name = word.rstrip(":").lower()
            if word.endswith(":"):
                container = name
            elif (f"{container}|{name}" if container else name) in there:
                wrong.append(f"{container or ''} {name}".strip().upper())
    return wrong


def main():
    manual = subprocess.run([sys.argv[1], "conf"], capture_output=True, text=True, check=True).stdout
    page = read(PAGE)
    right = with_lists(page, manual)
    if "--write" in sys.argv:
        with open(PAGE, "w", encoding="utf-8") as file:
            file.write(right)
        page = right
    there = commands_there()
    wrong = wrongly_missing(page, there)
    for name in wrong:
        print(f"docs/compatibility.md says that {name} is not there")
    if page != right:
        print(f"docs/compatibility.md lists other directives than the server's table: {__file__} "
              f"{sys.argv[1]} --write")
    return 1 if wrong or page != right or len(there) < 100 else 0


if __name__ == "__main__":
    sys.exit(main())
