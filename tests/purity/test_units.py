"""Tests of scripts/write-units, and of the checks that read its units."""
import json
import runpy
import subprocess

import pytest

from harness import build
from harness.checks import check, expect
from purity import layers, purity, units

pytestmark = pytest.mark.no_sanitizers

WRITE_UNITS = runpy.run_path(str(build.ROOT / "scripts/write-units"))
FUNCTION = "static int helper(void) {\n    return 1;\n}\n"
# Two files, and whether they may share a unit.
PAIRS = {
    "other_names": (FUNCTION, FUNCTION.replace("helper", "other"), True),
    "macros": ("#define SIZE 1\n", "#define SIZE 2\n", True),
    "locals": (FUNCTION.replace("return", "enum { N = 1 };\n    return"), "enum { N = 2 };\n", True),
    "functions": (FUNCTION, FUNCTION, False),
    "variables": ("static int count;\n", "static int other, count;\n", False),  # The compiler would merge them.
    "tables": ("static const struct {\n    int a;\n} rows[] = {{1}};\n", "static const int rows[] = {1};\n", False),
    "constants": ("enum { A, SIZE = 1 };\n", "enum {\n    SIZE = 2,\n};\n", False),
    "tags": ("struct row {\n    int a;\n};\n", "struct row {\n    long b;\n};\n", False),
    "header": (FUNCTION, '#include "helper.h"\n', False),
    "shadow": ("static int count;\n", "int f(int count) {\n    return count;\n}\n", False),
    "configured_header": (FUNCTION, "\n#define INLINE_ALL\n#include <stdio.h>\n", False),
}


def write(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


@pytest.mark.parametrize("name", PAIRS)
def test_clashing_files_are_separated(directory, name):
    first, second, may_share = PAIRS[name]
    write(directory, {"a.c": first, "b.c": second, "helper.h": "long helper(void);\n"})
    expect(len(WRITE_UNITS["group"]([str(directory / "a.c"), str(directory / "b.c")])), 1 if may_share else 2, "units")


def test_a_unit_stays_in_its_folder(directory):
    write(directory, {"a.c": "", "b/b.c": ""})
    expect(len(WRITE_UNITS["group"]([str(directory / "a.c"), str(directory / "b/b.c")])), 2, "units")


def compile_unit(root, files):
    """Returns the object."""
    command = "cc -g1 -O1 -I.. -o unit.o -c units/unit.c"
    write(root, {**files, "build/units/unit.c": "".join(f'#include "{name}"\n' for name in files),
                 "build/compile_commands.json": json.dumps([{"directory": str(root / "build"), "command": command,
                                                             "file": "units/unit.c", "output": "unit.o"}])})
    subprocess.run(command.split(), cwd=root / "build", check=True)
    return root / "build/unit.o"


def test_a_file_that_needs_its_neighbor_is_found(directory):
    compile_unit(directory, {"raft/a.c": "#include <stddef.h>\n", "raft/b.c": "size_t b;\n", "raft/c.c": "int c;\n"})
    found = list(units.complaints(directory, directory / "build"))
    expect([text.splitlines()[0] for text in found], ["raft/b.c does not compile alone:"], found)


def test_an_exemption_does_not_spread_in_a_unit(directory, monkeypatch):
    code = "#include <stdlib.h>\nvoid NAME(int *at) { qsort(at, 9, sizeof(*at), (__compar_fn_t)at); }\n"
    unit = compile_unit(directory, {f"base/{name}.c": code.replace("NAME", name) for name in ("other", "sort")})
    purity.run("ar", "rcsT", directory / "base.a", unit)
    monkeypatch.setattr(purity, "ROOT", str(directory.resolve()))
    expect(purity.check_objects({"base": directory / "base.a"}),
           ["base/other.c refers to qsort, which is not for base/"], "the complaints")


def test_the_layer_check_sees_a_unit(directory):
    unit = compile_unit(directory, {"raft/low/a.c": "", "raft/low/b.c": "int b;\n"})
    objects = layers.objects_of(directory, directory / "build", {"raft/low/a.c", "raft/low/b.c"})
    check(objects == {"raft/low/a.c": str(unit)}, objects)
