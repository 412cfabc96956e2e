"""Tests of level_checks.py: a deleted check and a new gate for older nodes are found."""
import pathlib

import pytest

from harness.checks import check, expect
from purity import level_checks

pytestmark = pytest.mark.no_sanitizers

LEVELS = "enum { LEVEL_OF_OLD = 8, LEVEL_OF_LAST =\n 24, LEVEL_OF_NEW = 25, LEVEL_FLOOR = 24 };"
CHECK = "if (level < LEVEL_OF_OLD) return;\n"


@pytest.mark.parametrize("code, complaint", [
    (2 * CHECK, None),
    (2 * CHECK + "if (level < LEVEL_OF_NEW) return; /* LEVEL_OF_LAST */", None),
    (CHECK, "src/a.c has lost a check of LEVEL_OF_OLD"),
    (CHECK + f"/* {CHECK} */", "src/a.c has lost a check of LEVEL_OF_OLD"),
    ("", "src/a.c has lost a check of LEVEL_OF_OLD"),
    (3 * CHECK, "src/a.c has a new use of LEVEL_OF_OLD"),
    (2 * CHECK + "if (peer < LEVEL_OF_LAST) return;", "src/a.c has a new use of LEVEL_OF_LAST"),
])
def test_changed_checks_are_found(directory, code, complaint):
    root = pathlib.Path(directory)
    for path, text in ((level_checks.LEVELS, LEVELS), (level_checks.LIST, ""), ("src/a.c", 2 * CHECK)):
        (root / path).parent.mkdir(parents=True)
        (root / path).write_text(text)
    level_checks.write_list(root)
    (root / "src/a.c").write_text(code)
    found = level_checks.complaints(root)
    expect(len(found), int(complaint is not None), f"the number of complaints in {found}")
    check(all(text.startswith(complaint) for text in found), str(found))
