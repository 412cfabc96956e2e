"""The manual describes the present: only the changelog and tests/versions may name an old release or its commit."""
import re

import pytest

from harness.build import ROOT
from harness.checks import expect
from purity import links
from purity.tools import expect_none

pytestmark = pytest.mark.no_sanitizers

EXEMPT = ("docs/CHANGELOG.md", "tests/versions/")
FIRST_MINOR = 3
CURRENT_MINOR = int(re.search(r"version: '0\.(\d+)\.", (ROOT / "meson.build").read_text(encoding="utf-8"))[1])
# The recorded data directories are named after the commits of their releases.
COMMITS = [path.name[:7] for path in (ROOT / "tests/versions/stored").iterdir() if re.match("[0-9a-f]{7}", path.name)]

VERSION = re.compile(r"(?<![\w.])v?0\.([1-9]\d*)(\.\d+)?(?!\w|\.\d)")
# In examples and generated tables, only a number of three parts is a version.
FIGURES = re.compile(rf"{links.FENCED_CODE.pattern}|^<!-- [\w-]+ -->$.*?^<!-- END -->", re.M | re.S)
UNIT = re.compile(r"(\s+to\s+[\d.]+)?\s+(%|([mµn]?s|[KMG]i?B|bytes|seconds|times)\b)")
# Other numbers without a unit, each with the text that precedes it.
FACTORS = ("`maxmemory` / 0.7", "text score with 0.3", "similarity with 0.7")


def old_releases(text):
    """Yields the matches that name one."""
    figures = [range(*match.span()) for match in FIGURES.finditer(text)]
    for match in VERSION.finditer(text):
        is_number = not match[2] and (UNIT.match(text, match.end()) or text.endswith(FACTORS, 0, match.end())
                                      or any(match.start() in span for span in figures))
        if FIRST_MINOR <= int(match[1]) < CURRENT_MINOR and not is_number:
            yield match
    yield from re.finditer(rf"\b(?:{'|'.join(COMMITS)})", text)


def complaints():
    for path in links.source_files(ROOT):
        name = path.relative_to(ROOT).as_posix()
        if path.suffix == ".md" and not name.startswith(EXEMPT):
            text = path.read_text(encoding="utf-8")
            for match in old_releases(text):
                line = text.count("\n", 0, match.start()) + 1
                yield f"{name}:{line}: {match[0]} is an old release. If it is a number, give it a unit"


def test_manual():
    expect_none(complaints())


@pytest.mark.parametrize("text, count", [
    ("Releases up to 0.22 did not wait.", 1),
    ("It is like a gateway of 0.24.", 1),
    ("| 0.3 | a directory |", 1),
    ("From 0.5 to 0.12, users", 2),
    ("The chart of v0.18 sets it.", 1),
    ("```\n$ docker pull hamok:0.24.0\n```", 1),
    ("<!-- table -->\n| 0.16 |\n\n*Hamok 0.23.0, measured*\n<!-- END -->\nSince 0.9", 2),
    ("The server of 7965ca10", 1),
    (f"Hamok 0.{CURRENT_MINOR}.0 is 0.{CURRENT_MINOR}.", 0),
    ("A failover takes 0.16 s, a retry 0.5 to 50 ms, and a scan 0.4\n  ms.", 0),
    ("```\nVADD films VALUES 2 0.9 0.3 alien\n```", 0),
    ("Redis 7.0.15 on 10.0.3.1 and 127.0.0.10, with 0.05 or `maxmemory` / 0.7", 0),
])
def test_cases(text, count):
    expect(len(list(old_releases(text))), count, "the number of old releases")
