"""NOTICE names each library whose code is inside the server: it is on the link line, but is not loaded."""
import re
import subprocess

import pytest

from harness import build
from harness.checks import check, expect

pytestmark = pytest.mark.no_sanitizers

# The C library's parts. Its start-up code and libgcc may be linked without a notice.
OF_THE_SYSTEM = {"dl", "m", "pthread", "rt"}
LIBRARY = re.compile(r"-l([\w+-]+)[\d.]*|/.*/lib([\w+-]+)[\d.]*\.(?:a|so)")
NOTICE = (build.ROOT / "docs/NOTICE").read_text(encoding="utf-8")


def without_version(name):
    return name.rstrip("0123456789-")


def built_in(link_line, loaded):
    """The project's own archives have relative paths. A shared library that is not loaded was used for its header."""
    linked = {without_version(match[1] or match[2]) for match in map(LIBRARY.fullmatch, link_line.split()) if match}
    return linked - set(map(without_version, loaded)) - OF_THE_SYSTEM


@pytest.mark.parametrize("link_line, loaded, expected", [
    ("-Wl,--as-needed base/libbase.a -pthread -lm", [], set()),
    ("/usr/lib/liblua5.1.a /opt/liblua-5.1.a -llua51", [], {"lua"}),
    ("-lev /usr/lib/libutf8proc.so", ["ev", "utf8proc"], set()),
    ("-lev /usr/lib/libxxhash.so", [], {"ev", "xxhash"})])
def test_link_line(link_line, loaded, expected):
    expect(built_in(link_line, loaded), expected, link_line)


def test_each_library_in_the_server_has_a_notice():
    rules = (build.DIRECTORY / "build.ninja").read_text(encoding="utf-8")
    link_line = re.search(r"^build src/server/hamok-server: .*\n LINK_ARGS = (.*)", rules, re.M)[1]
    dynamic = subprocess.run(["readelf", "--dynamic", build.DIRECTORY / "src/server/hamok-server"],
                             capture_output=True, text=True, check=True).stdout
    libraries = built_in(link_line, re.findall(r"\(NEEDED\).*\[lib([\w+-]+)", dynamic))
    check("lua" in libraries, f"the link line is understood: {link_line}")
    noticed = re.findall(r"^.* \(lib(\w+)\), .*\n-+\n", NOTICE, re.M)
    expect(sorted(libraries - set(noticed)), [], "libraries without a section in NOTICE")


def test_the_image_copies_the_notices():
    recipe = (build.ROOT / "scripts/container/Containerfile").read_text(encoding="utf-8")
    check("\nCOPY docs/NOTICE " in recipe.rpartition("\nFROM ")[2], "the last stage copies NOTICE")
