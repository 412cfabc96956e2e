"""Runs the alignment check on declarations that it must reject, accept or ignore."""
import pytest

from harness.checks import expect
from purity.alignment import is_allowed, requests_in

pytestmark = pytest.mark.no_sanitizers

REJECTED, ACCEPTED, IGNORED = [False], [True], []
CASES = (
    ("char bytes[] __attribute__((aligned(64)));", REJECTED),
    ("struct __attribute__((packed, __aligned__(64))) line {", REJECTED),
    ("struct __attribute__((aligned(64), packed)) line {", REJECTED),
    ("typedef char wide __attribute__((vector_size(32)));", REJECTED),
    ("typedef char wide __attribute__((__vector_size__(32)));", REJECTED),
    ("alignas(32) char bytes[];", REJECTED),
    ("_Alignas(0x40) char bytes[];", REJECTED),
    ("_Alignas(64u) char bytes[];", REJECTED),
    ("_Alignas(8 * 8) char bytes[];", REJECTED),
    ("_Alignas(sizeof(struct line)) char bytes[];", REJECTED),
    ("_Alignas(FROM_ANOTHER_FILE) char bytes[];", REJECTED),
    ("enum { LINE = 64 }; _Alignas(LINE) char bytes[];", REJECTED),
    ("enum { LINE = 8 * 8 }; _Alignas(LINE) char bytes[];", REJECTED),
    ("#define LINE 64\n_Alignas(LINE) char bytes[];", REJECTED),
    ("struct sums { __m256i lanes; };", REJECTED),
    ("_Alignas(16) char bytes[];", ACCEPTED),
    ("_Alignas(struct entry) char bytes[];", ACCEPTED),
    ("struct __attribute__((packed, aligned(4))) expiry {", ACCEPTED),
    ("enum { LINE = 16 }; _Alignas(LINE) char bytes[];", ACCEPTED),
    ("#define LANES 16\ntypedef char narrow __attribute__((vector_size(LANES)));", ACCEPTED),
    ("__attribute__((pure)) size_t size(void) { return vector_size(field->shape); }", IGNORED),
    ("struct sums { __m128i lanes; };", IGNORED),
)


@pytest.mark.parametrize("source, expected", CASES, ids=[source.replace("\n", " ") for source, _ in CASES])
def test_declaration(source, expected):
    expect([is_allowed(request, source) for request in requests_in(source)], expected, "the verdicts")
