"""Every keyspace event that a command tells has a row in storages/core/keyspace/events.c: a node that came upon
one without would stop, as soon as somebody listens.

An event's name is a literal: an argument of a function that takes a `const char *event`, the member
`.event` of a struct key_change, or what a function whose name ends with _event returns. A few commands
tell their own name: those are found by the unit tests, whose fixture always listens."""
import os
import re

from harness.build import ROOT

FORWARDS = r"\b(\w+)\((?:[^;{}()])*const char \*event\b"
LITERAL = r'(?<![\w.])"([a-z_-]+)"'
FEED_ONLY_CAUSES = ("CHANGE_FLUSH", "CHANGE_SWAP")  # They send no keyspace event.


def read(path):
    with open(path, encoding="utf-8") as file:
        return re.sub(r"/\*.*?\*/", "", file.read(), flags=re.S)


def balanced(text, start, pair):
    """The text from an opening sign to the one that closes it."""
    depth = 0
    for at in range(start, len(text)):
        depth += (text[at] == pair[0]) - (text[at] == pair[1])
        if depth == 0:
            return text[start:at]
    raise ValueError("no end: " + text[start:start + 80])


def names_told(sources):
    """(name, file) of each."""
    everywhere = set(re.findall(FORWARDS, "".join(sources[path] for path in sources if path.endswith(".h"))))
    for path, text in sources.items():
        functions = "|".join(everywhere | set(re.findall(FORWARDS, text)))
        for match in re.finditer(rf"\b(?:{functions})\(", text):
            for name in re.findall(LITERAL, balanced(text, match.end() - 1, "()")):
                yield name, path
        for match in re.finditer(r"\B_event\([^;{}]*\) \{", text):
            for name in re.findall(LITERAL, balanced(text, match.end() - 1, "{}")):
                yield name, path
        for cause, name in re.findall(r'\.cause = (\w+),[^;]*?\.event = "([a-z_-]+)"', text):
            if cause not in FEED_ONLY_CAUSES:
                yield name, path


def complaints():
    sources = {os.path.relpath(path, ROOT): read(path) for path in (ROOT / "storages").rglob("*.[ch]")}
    rows = re.findall(r'^    \{"([a-z_-]+)", EVENT_\w+\},$', sources["storages/core/keyspace/events.c"], re.M)
    told = set(names_told(sources))
    missing = sorted((name, path) for name, path in told if name not in rows)
    for name, path in missing:
        yield f'{path}: the event "{name}" has no row in storages/core/keyspace/events.c'
    if rows != sorted(rows):
        yield "storages/core/keyspace/events.c: the rows are not sorted by name"
    known = len({name for name, _ in told}) > 40  # else this test has lost sight of them
    if not known:
        yield "hardly any events were found: do functions still call them `event`?"
