"""docs/reference/compatibility.md lists no command as unsupported that the server has."""
import re

from harness.build import ROOT

PAGE = "docs/reference/compatibility.md"
MISSING = "## Unsupported commands"


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def commands_there():
    """Names of rows, with | between container and subcommand."""
    code = "".join(read(path) for folder in ("storages", "src/lua", "src/replica", "src/server")
                   for path in sorted((ROOT / folder).rglob("*.c")))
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


def complaints():
    there = commands_there()
    assert len(there) >= 100, "the pattern matches too few commands"
    return [f"{PAGE} lists {name} as unsupported" for name in wrongly_missing(read(ROOT / PAGE), there)]
