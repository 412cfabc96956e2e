"""The corpus's own test: what is recorded is large enough, reads and writes back unchanged, and the
comparisons let pass what they should and no more."""
import glob
import os
import re

import pytest

from harness import corpus, descriptions, references
from harness.checks import check, expect

pytestmark = pytest.mark.no_sanitizers

DIRECTORY = references.DIRECTORY
FILES = sorted(glob.glob("**/*.corpus", root_dir=DIRECTORY, recursive=True))
COMMANDS_MIN = 2000

# How, Redis's reply, ours, whether that is equal.
COMPARISONS = [
    ("", b"+OK\r\n", b"+OK\r\n", True),
    ("", b"+OK\r\n", b"+ok\r\n", False),
    ("sorted (x)", b"*2\r\n:1\r\n:2\r\n", b"*2\r\n:2\r\n:1\r\n", True),
    ("sorted (x)", b"*2\r\n:1\r\n:2\r\n", b"*2\r\n:2\r\n:2\r\n", False),
    ("sorted (x)", b"~2\r\n:1\r\n:2\r\n", b"*2\r\n:2\r\n:1\r\n", False),
    ("sorted pairs (x)", b"*4\r\n:1\r\n:2\r\n:3\r\n:4\r\n", b"*4\r\n:3\r\n:4\r\n:1\r\n:2\r\n", True),
    ("sorted pairs (x)", b"*4\r\n:1\r\n:2\r\n:3\r\n:4\r\n", b"*4\r\n:2\r\n:1\r\n:3\r\n:4\r\n", False),
    ("sorted pairs (x)", b"%2\r\n:1\r\n:2\r\n:3\r\n:4\r\n", b"%2\r\n:3\r\n:4\r\n:1\r\n:2\r\n", True),
    ("sorted pairs (x)", b"*2\r\n*2\r\n:1\r\n:2\r\n*2\r\n:3\r\n:4\r\n",
     b"*2\r\n*2\r\n:3\r\n:4\r\n*2\r\n:1\r\n:2\r\n", True),
    ("sorted pairs (x)", b"*1\r\n:1\r\n", b"*2\r\n:1\r\n:2\r\n", False),
    ("scan (x)", b"*2\r\n$1\r\n0\r\n*2\r\n:1\r\n:2\r\n", b"*2\r\n$1\r\n0\r\n*2\r\n:2\r\n:1\r\n", True),
    ("scan (x)", b"*2\r\n$1\r\n0\r\n*2\r\n:1\r\n:2\r\n", b"*2\r\n$1\r\n7\r\n*2\r\n:2\r\n:1\r\n", False),
    ("near 5 (x)", b":10\r\n", b":15\r\n", True),
    ("near 5 (x)", b":10\r\n", b":16\r\n", False),
    ("near 5 (x)", b"*2\r\n:1\r\n+a\r\n", b"*2\r\n:3\r\n+b\r\n", False),
    ("integers (x)", b"*2\r\n:1\r\n$4\r\nid=5\r\n", b"*2\r\n:9\r\n$4\r\nid=6\r\n", True),
    ("integers (x)", b"*2\r\n:1\r\n+a\r\n", b"*2\r\n:1\r\n+b\r\n", False),
    ("shape (x)", b"*1\r\n$1\r\na\r\n", b"*1\r\n$2\r\nbb\r\n", True),
    ("shape (x)", b"*1\r\n$1\r\na\r\n", b"*2\r\n$1\r\na\r\n$1\r\na\r\n", False),
    ("shape (x)", b"$1\r\na\r\n", b":1\r\n", False),
    ("shape (x)", b"$1\r\na\r\n", b"-ERR no\r\n", False),
    ("without h (x)", b"%2\r\n$1\r\nh\r\n:1\r\n$1\r\na\r\n:2\r\n", b"%1\r\n$1\r\na\r\n:2\r\n",
     True),
    ("without h (x)", b"*2\r\n$1\r\nh\r\n:1\r\n", b"*0\r\n", True),
    ("without h (x)", b"*2\r\n$1\r\na\r\n:1\r\n", b"*0\r\n", False),
    ("members (x)", b'$19\r\n{"a":[1,2],"b":","}\r\n', b'$19\r\n{"b":",","a":[1,2]}\r\n', True),
    ("members (x)", b'$19\r\n{"a":[1,2],"b":","}\r\n', b'$19\r\n{"b":",","a":[2,1]}\r\n', False),
    ("members (x)", b'$16\r\n{|"a":1,|"b":2|}\r\n', b'$16\r\n{|"b":2,|"a":1|}\r\n', True),
    ("members (x)", b'$7\r\n{"a":1}\r\n', b'$9\r\n{"a":1.0}\r\n', False),
    ("floats (x)", b"*2\r\n$3\r\n0.5\r\n,1000\r\n", b"*2\r\n$8\r\n0.500009\r\n,1000.009\r\n", True),
    ("floats (x)", b"$7\r\n5.9e-08\r\n", b"$1\r\n0\r\n", True),
    ("floats (x)", b"$3\r\n0.5\r\n", b"$7\r\n0.50002\r\n", False),
    ("floats (x)", b"$3\r\n0.5\r\n", b",0.5\r\n", False),
    ("floats (x)", b"$3\r\n0.5\r\n", b"$3\r\nnan\r\n", False),
    ("floats (x)", b":1000000\r\n", b":1000001\r\n", False),
    ("floats (x)", b"*2\r\n+a\r\n+b\r\n", b"*2\r\n+b\r\n+a\r\n", False),
    ("floats (x)", b"*2\r\n+a\r\n+b\r\n", b"*1\r\n+a\r\n", False),
    ("floats (x)", b"*1\r\n+a\r\n", b"*-1\r\n", False),
    ("error (x)", b"-Unknown field\r\n", b"-ERR no\r\n", True),
    ("error (x)", b"-Unknown field\r\n", b"+Unknown field\r\n", False),
    ("error (x)", b"-Unknown field\r\n", b"*1\r\n-ERR no\r\n", False),
    ("syntax-error (x)", b"-Syntax error at 1\r\n", b"-Syntax error: no\r\n", True),
    ("syntax-error (x)", b"-Syntax error at 1\r\n", b"-ERR Syntax error\r\n", False),
    ("definition (x)", b"%2\r\n+num_docs\r\n:1\r\n+num_terms\r\n:2\r\n",
     b"%2\r\n+num_docs\r\n:1\r\n+num_terms\r\n:3\r\n", True),
    ("definition (x)", b"*2\r\n+num_docs\r\n:1\r\n", b"*2\r\n+num_docs\r\n:2\r\n", False),
    ("definition (x)", b"*4\r\n+a\r\n:1\r\n+b\r\n:1\r\n", b"*4\r\n+b\r\n:1\r\n+a\r\n:1\r\n", False),
    ("definition (x)", b"*4\r\n+a\r\n:1\r\n+b\r\n:1\r\n", b"*2\r\n+a\r\n:1\r\n", False),
    ("messages (x)", b"+a\r\n+b\r\n", b"+b\r\n+a\r\n", True),
    ("messages (x)", b"+a\r\n+b\r\n", b"+a\r\n", False),
    ("shape (x)", b"+OK\r\n" + corpus.CLOSED, b"+OK\r\n", False),
    ("shape (x)", b"+OK\r\n", b"nonsense\r\n", False),
    ("shape (x)", b"+OK\r\n", b"", False),
]

# A command, its reply, and what is recorded and compared of that.
DESCRIPTIONS = [
    ("OBJECT HELP", b"*3\r\n+FREQ <key>\r\n+    A text.\r\n+HELP\r\n", b"*2\r\n+FREQ <key>\r\n+HELP\r\n"),
    ("OBJECT HELP", b"-ERR no\r\n", b"-ERR no\r\n"),
    ("COMMAND DOCS a", b"%2\r\n$7\r\nsummary\r\n$6\r\nA text\r\n$5\r\nsince\r\n$5\r\n1.0.0\r\n",
     b"%2\r\n$7\r\nsummary\r\n$1\r\n-\r\n$5\r\nsince\r\n$5\r\n1.0.0\r\n"),
    ("COMMAND DOCS a", b"%1\r\n$7\r\nsummary\r\n$0\r\n\r\n", b"%1\r\n$7\r\nsummary\r\n$0\r\n\r\n"),
    ("COMMAND DOCS a", b"%1\r\n$11\r\nreplaced_by\r\n$11\r\n`SET k GET`\r\n",
     b"%1\r\n$11\r\nreplaced_by\r\n$5\r\n`SET`\r\n"),
    ("COMMAND DOCS a", b"*2\r\n$5\r\n6.2.0\r\n$6\r\nA text\r\n", b"*2\r\n$5\r\n6.2.0\r\n$1\r\n-\r\n"),
    ("COMMAND INFO a", b"%1\r\n$5\r\nnotes\r\n$6\r\nA text\r\n", b"%1\r\n$5\r\nnotes\r\n$1\r\n-\r\n"),
    ("HGETALL h", b"%1\r\n$5\r\nnotes\r\n$6\r\nA text\r\n", b"%1\r\n$5\r\nnotes\r\n$6\r\nA text\r\n"),
]


@pytest.fixture(scope="module")
def recorded():
    """The sections of each file."""
    return {name: corpus.read(os.path.join(DIRECTORY, name)) for name in FILES}


def test_texts_come_back():
    for data in (b"", b"plain", b'a"b\\c', bytes(range(256))):
        expect(corpus.unescape(corpus.escape(data)), data, "escaped")
        expect(corpus.split_words(corpus.join_words([b"x", data, b"y"])), [b"x", data, b"y"], "as a word")


def test_every_file_is_written_as_it_was_read(recorded, directory):
    for name, sections in recorded.items():
        with open(os.path.join(DIRECTORY, name), encoding="ascii") as file:
            text = file.read()
        corpus.write(directory / "copy", sections, [text.split("\n")[0][2:]])
        expect((directory / "copy").read_text(), text, name)


def test_a_letter_may_stand_for_many():
    expect(corpus.unescape(r"*\(3 1)\r"), b"*111\r", "three letters")


def test_there_are_enough_commands_in_both_protocols(recorded):
    for protocol in (2, 3):
        count = sum(len(section.lines) for sections in recorded.values() for section in sections
                    if protocol in section.protocols)
        check(count >= COMMANDS_MIN, f"{count} commands in RESP{protocol}")


def test_every_leniency_has_a_reason_and_accepts_the_reply_itself(recorded):
    for sections in recorded.values():
        for section in sections:
            for line in section.lines:
                if line.comparison:
                    check(re.search(r" \(.+\)$", line.comparison), line.text)
                    for reply in line.replies.values():
                        check(corpus.equal(line.comparison, reply, reply), line.text)


def test_expected_differences_have_reasons():
    for reference in (*references.ALL, references.MODULES):
        with open(os.path.join(reference.directory, "expected-differences"), encoding="ascii") as file:
            for line in file:
                if line.strip() and not line.startswith("#"):
                    fields = line.rstrip("\n").split("\t")
                    expect(len(fields), 4, line)
                    check(all(fields[:2] + fields[3:]), line)  # the reply may be empty


def test_the_changes_of_redis_8_fit_the_questions_and_hold_no_documentation(recorded):
    for family in references.REDIS_7.families():
        for old_section, section in zip(recorded[family + ".corpus"], references.read_as_redis_8(family)):
            for old_line, line in zip(old_section.lines, section.lines):
                if references.is_documentation(line):
                    expect(line.replies, old_line.replies, line.text)


def test_only_descriptions_are_removed():
    for command, reply, kept in DESCRIPTIONS:
        expect(descriptions.removed(command, reply), kept, f"{command}: {reply}")


def test_no_description_is_recorded(recorded):
    for sections in recorded.values():
        for section in sections:
            for line in section.lines:
                for reply in line.replies.values():
                    expect(reply, descriptions.removed(line.command, reply), line.text)


def test_what_is_equal_and_what_is_not():
    for how, expected, got, result in COMPARISONS:
        expect(corpus.equal(how, expected, got), result, str((how, expected, got)))
