"""Checks that no declaration requests more alignment than malloc guarantees.

The compiler may access such a type with aligned AVX instructions, which crash on a block from
memory_allocate. UBSan misses this, because ASan's allocator aligns large blocks further.
A request must be a number, a constant that the same file defines as a number, or a type."""
import re

from harness.build import ROOT

FOLDERS = ("base", "raft", "resp", "src", "storages", "tests")
MALLOC_ALIGNMENT = 16
ATTRIBUTES = re.compile(r"__attribute__\s*\(\((.*?\)\))", re.DOTALL)
ATTRIBUTE_REQUEST = re.compile(r"\b(?:__)?(?:aligned|vector_size)(?:__)?\s*\(([^)]*)\)")
SPECIFIER_REQUEST = re.compile(r"\b(?:alignas|_Alignas)\s*\(([^)]*)\)")
AVX_TYPE = re.compile(r"\b__m(?:256|512)[di]?\b")
NUMBER = re.compile(r"(0x[0-9a-f]+|[1-9]\d*)[ul]*", re.IGNORECASE)
TYPE = re.compile(r"[a-z][a-z0-9_ ]*")


def requests_in(source):
    if not any(word in source for word in ("aligned", "vector_size", "lignas", "__m256", "__m512")):
        return []
    in_attributes = ATTRIBUTE_REQUEST.findall(" ".join(ATTRIBUTES.findall(source)))
    return in_attributes + SPECIFIER_REQUEST.findall(source) + AVX_TYPE.findall(source)


def is_allowed(request, source):
    if TYPE.fullmatch(request):
        return True  # The type's own declaration is checked.
    name = re.escape(request)
    constant = re.search(rf"(?:#define {name}|\b{name} =) (\w+) *(?:[,}}\n]|/\*)", source)
    number = NUMBER.fullmatch(constant[1] if constant else request)
    return number is not None and int(number[1], 0) <= MALLOC_ALIGNMENT


def complaints():
    sources = {path: path.read_text(encoding="utf-8")
               for folder in FOLDERS for path in sorted((ROOT / folder).rglob("*.[ch]"))}
    requests = [(path, request) for path, source in sources.items() for request in requests_in(source)]
    assert requests, "the patterns match no declaration"
    return [f"{path.relative_to(ROOT)}: {request} may need more alignment than malloc's {MALLOC_ALIGNMENT} bytes"
            for path, request in requests if not is_allowed(request, sources[path])]
