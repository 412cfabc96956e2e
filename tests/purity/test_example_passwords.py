"""The server warns of exactly those passwords that the manual and the packaged files show."""
import re

import pytest

from harness.build import ROOT
from harness.checks import expect

pytestmark = pytest.mark.no_sanitizers

SEARCHED = ("README.md", "docs/**/*.md", "scripts/run", "scripts/README.md", "scripts/container/*.yaml",
            "scripts/debian/*", "scripts/helm/**/*", "src/manual/*", "src/tools/*")
DIRECTIVE = r"(?:requirepass|masterauth|primaryauth|raft-secret|key-file-pass)"
VALUE = r"""["']?(\w[\w-]*)"""
PATTERNS = (
    rf"^\s*#?(?:sentinel-|tls-|tls-client-)?{DIRECTIVE} {VALUE}$",  # a line of a file
    rf"(?:--|SET )[a-z-]*{DIRECTIVE} {VALUE}",  # an argument
    rf"(?:_AUTH|_PASSWORD|\bpassword)={VALUE}",
    rf"^\s*(?:\w+_PASSWORD|password|raft-secret): {VALUE}[\"']?$",
    r"(?:SETUSER|\buser) \S+ .*?[ '\"]>(\w[\w-]*)",
    r"printf (\w+) \| sha256sum",
    r"rediss?://\w*:(\w+)@",
    r"\b([A-Z]+_(?:PASSWORD|SECRET))\b",
)
# Names in the environment and in C, and the value of ALLOW_EMPTY_PASSWORD.
NOT_PASSWORDS = re.compile(r"(REDIS|VALKEY)_.*|RAFT_SECRET|SENTINEL_PASSWORD|yes")


def test_list_of_placeholders():
    texts = [path.read_text(encoding="utf-8") for pattern in SEARCHED for path in ROOT.glob(pattern) if path.is_file()]
    shown = {word for text in texts for pattern in PATTERNS for word in re.findall(pattern, text, re.M)
             if not NOT_PASSWORDS.fullmatch(word)}
    source = (ROOT / "src/server/monitor/placeholder_log.c").read_text(encoding="utf-8")
    listed = re.findall(r'"(.*?)"', re.search(r"placeholders\[\] = \{(.*?)\};", source, re.S)[1])
    expect(sorted(listed), sorted(shown), "the list in placeholder_log.c")
