#!/usr/bin/python3
"""Checks that no declaration requests more alignment than malloc guarantees.

The compiler may access such a type with aligned AVX instructions, which crash on a block from
memory_allocate. UBSan misses this, because ASan's allocator aligns large blocks further.
Only numeric literals are checked."""
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = ("base", "raft", "resp", "src", "storages", "tests")
MALLOC_ALIGNMENT = 16
REQUEST = re.compile(r"\b(?:aligned|alignas|_Alignas|vector_size)\((\d+)\)")


def main():
    requests = [(path, int(size)) for folder in FOLDERS for path in sorted((ROOT / folder).rglob("*.[ch]"))
                for size in REQUEST.findall(path.read_text(encoding="utf-8"))]
    assert requests, "the pattern matches no declaration"
    failures = [(path, size) for path, size in requests if size > MALLOC_ALIGNMENT]
    for path, size in failures:
        print(f"{path.relative_to(ROOT)}: requests an alignment of {size}; malloc guarantees {MALLOC_ALIGNMENT}")
    print(f"{len(requests) - len(failures)} passed, {len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
