"""Tests of links.py: it reports each kind of broken reference, and nothing else."""
import pytest

from harness.checks import expect
from purity import links

pytestmark = pytest.mark.no_sanitizers

DOCS = "docs"  # Paths are assembled, so that links.py does not check the cases in this file.
PAGE = "# Title\n\n## The `-OOM` error (memory)\n\n## Title\n\n```\n# a comment\n```\n"

# A file, its text, and whether the reference in it is broken.
CASES = [
    ("README.md", f"[a]({DOCS}/page.md#the--oom-error-memory)", False),
    (f"{DOCS}/other.md", "[a](page.md#title-1) [b](../docs) [c](https://example.org/gone.md)", False),
    (f"{DOCS}/other.md", "# Here\n[a](#here) `[b](gone.md)`\n```\n[c](gone.md)\n```\n", False),
    (f"{DOCS}/other.md", "[a](gone.md)", True),
    (f"{DOCS}/other.md", "![a](gone.svg)", True),
    (f"{DOCS}/other.md", "[a\nb](page.md#gone)", True),
    (f"{DOCS}/other.md", "[a](page.md#a-comment)", True),
    (f"{DOCS}/other.md", "[a](#title)", True),
    ("src/a.c", f"/* See {DOCS}/page.md. */", False),
    ("src/a.c", f"/* See {DOCS}/gone.md. */", True),
    ("src/a.c", f"/* See {DOCS}/page.md#gone */", True),
    ("src/a.c", 'page = "operate/gone.md";', True),
]


@pytest.mark.parametrize("name, text, is_broken", CASES, ids=[" ".join(text.split()) for _, text, _ in CASES])
def test_cases(directory, name, text, is_broken):
    for path, content in ((directory / DOCS / "page.md", PAGE), (directory / name, text)):
        path.parent.mkdir(exist_ok=True)
        path.write_text(content, encoding="utf-8")
    expect(len(links.problems_in(directory)), int(is_broken), "the number of problems")
