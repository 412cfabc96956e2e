"""Splits a C file into its top-level definitions, so that scripts/lint can tell which of them a change affects.

A definition's fingerprint covers its text and that of everything in the same file that it uses, directly or not. It
does not cover the file's name, the paths of included project headers, or comments that no check reads."""
import collections
import re
from typing import NamedTuple

TOKEN = re.compile(r"""//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|\\\n|\w+|->|[ \t]+|.""", re.S)
CHECKED_COMMENT = re.compile(r"NOLINT|=\s*\*/$")  # The second is for bugprone-argument-comment.
PROJECT_INCLUDE = re.compile(r'#\s*include\s*"[^"]*\.h"')
# These can change the findings in any definition of their file.
GLOBAL_EFFECT = re.compile(r"^\s*#\s*(if|el|endif|undef|pragma|define\s+(_|NDEBUG))|NOLINT(BEGIN|END)", re.M)
NESTING = {"(": 1, "[": 1, "{": 1, ")": -1, "]": -1, "}": -1}
KEYWORDS = {"struct", "union", "enum", "void", "char", "int", "long", "bool", "unsigned", "__attribute__"}


class Definition(NamedTuple):
    """A function, type, variable, prototype or preprocessor directive, with the comments before it."""
    source: str
    code: str  # without comments and empty lines
    tokens: list


def split(text):
    """The sources of the definitions add up to the text. What follows an unmatched bracket becomes one definition."""
    source, code, tokens, depth = [], [], [], 0
    for token in [*TOKEN.findall(text), ""]:
        source.append(token)
        is_comment = token.startswith(("//", "/*"))
        code.append(" " if is_comment and not CHECKED_COMMENT.search(token) else token)
        if not is_comment and token.strip("\\ \t\n"):
            tokens.append(token)
            depth += NESTING.get(token, 0) if tokens[0] != "#" else 0
        if token == "" or token == "\n" and tokens and depth == 0 and (tokens[0] == "#" or tokens[-1] in (";", "}")):
            lines = (line.rstrip() for line in "".join(code).split("\n"))
            yield Definition("".join(source), "\n".join(filter(None, lines)), tokens)
            source, code, tokens = [], [], []


def defined_names(tokens):
    if tokens[:1] == ["#"]:
        return set(tokens[2:3]) if tokens[1:2] == ["define"] else set()
    names, depth, is_enum = set(), 0, "enum" in tokens[:3] and "{" in tokens[:4]
    # The first token is a type, or a macro such as Criterion's Test.
    for earlier, before, token, after in zip(["", *tokens], tokens, tokens[1:], tokens[2:]):
        depth += NESTING.get(before, 0)
        is_declarator = depth == 0 and after in ("(", "[", "{", "=", ",", ";", "__attribute__")
        is_function_pointer = depth == 1 and (earlier, before, after) == ("(", "*", ")")
        is_enumerator = depth == 1 and is_enum and before in ("{", ",")
        if token.isidentifier() and (is_declarator or is_function_pointer or is_enumerator):
            names.add(token)
    return names - KEYWORDS


def used_names(tokens):
    return {token for before, token in zip(["", *tokens], tokens) if before not in (".", "->")}


def fingerprints(definitions):
    definers = collections.defaultdict(set)
    for definition in definitions:
        for name in defined_names(definition.tokens):
            definers[name].add(definition.code)
    uses = {definition.code: set().union(*(definers[name] for name in used_names(definition.tokens) & definers.keys()))
            for definition in definitions}
    context = tuple(definition.code for definition in definitions if GLOBAL_EFFECT.search(definition.code))
    for definition in definitions:
        reached, added = set(), {definition.code}
        while added:
            reached |= added
            added = set().union(*map(uses.get, added)) - reached
        yield definition.code, frozenset(reached), context


def known_from(texts):
    """The fingerprints of files that have no findings."""
    return {fingerprint for text in texts for fingerprint in fingerprints(list(split(text)))}


def mark_unchanged(text, known):
    """None if no definition has changed. Otherwise, the lines of a copy, each with its number in the original.

    In the copy, line markers make the unchanged definitions look included. Clang's analyzer follows calls into such
    functions, but begins no path there."""
    definitions = list(split(text))
    are_known = [fingerprint in known or not definition.code or bool(PROJECT_INCLUDE.fullmatch(definition.code))
                 for definition, fingerprint in zip(definitions, fingerprints(definitions))]
    if all(are_known):
        return None
    copy, number = [], 1
    for definition, is_known in zip(definitions, are_known):
        lines = list(enumerate(definition.source.removesuffix("\n").split("\n"), number))
        end = number + len(lines)
        if is_known and definition.tokens[:1] not in ([], ["#"]):
            lines = [(number, f'# {number} "unchanged" 1'), *lines, (end, f'# {end} "" 2')]
        copy, number = copy + lines, end
    return copy
