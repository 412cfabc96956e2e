"""Checks that only INJECTED() in base/check.h tests the bit of an injected bug, so that a build without the tests
contains none of them."""
import re

from purity import purity

BUG = r"[A-Z]+_(?:PLANTED|BUG)_\w+"
# The macro, a value of an enum, and code that only sets or clears a bit.
HARMLESS = re.compile(rf"\bINJECTED\([^()]*\)|{BUG}\s*=(?!=)|\|=\s*{BUG}|& ~\(uint32_t\){BUG}")
# Tests of a whole set of bits.
COMPARISON = r"[>.](?:planted\w*|injected_bugs)\s*(?:[!=]=|[?&])"


def complaints_about(path, text):
    code = HARMLESS.sub(" ", purity.COMMENT_OR_TEXT.sub(" ", text))
    return [f"{path} uses {name} outside INJECTED()" for name in re.findall(f"{BUG}|{COMPARISON}", code)]


def complaints(root):
    return [found for path in purity.source_paths(root) for found in complaints_about(path, purity.read(root, path))]
