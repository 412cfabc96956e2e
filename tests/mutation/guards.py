"""Finds the guards in C source, and wraps them so that each can be removed at run time (guard.h).

A guard is an operand of && or ||, an if, or the condition of an if that has a single action. Assertions, macros and
injected bugs have none."""
import collections
import dataclasses
import re
from typing import Iterator

TOKEN = re.compile(r"""(?P<skipped>/\*.*?\*/|//[^\n]*|^[ \t]*\#(?:\\\n|[^\n])*)
                       |"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|&&|\|\||->|(?:<<|>>|[-+*/%&|^<>=!])=|\S""",
                   re.S | re.M | re.X)
OPENING, CLOSING = {"(", "[", "{"}, {")", "]", "}"}
# The tokens that bind less tightly than ||.
LOOSER = {",", ";", "?", ":", "return", "=", "+=", "-=", "*=", "/=", "%=", "&=", "|=", "^=", "<<=", ">>="}


@dataclasses.dataclass(frozen=True)
class Guard:
    name: str  # "function: text", with " #2" for the second of that name in a file
    path: str
    line: int
    start: int
    end: int
    neutral: bool  # its value once it is removed


class Tokens:
    def __init__(self, source: str) -> None:
        self.matches = [match for match in TOKEN.finditer(source) if not match["skipped"]]
        self.words = [match[0] for match in self.matches]
        self.partner: dict[int, int] = {}
        opened = []
        for at, word in enumerate(self.words):
            if word in OPENING:
                opened.append(at)
            elif word in CLOSING:
                self.partner[at] = opened.pop()
                self.partner[self.partner[at]] = at

    def functions(self) -> Iterator[tuple[str, int, int]]:
        """The name of each function, and the positions of its braces."""
        at = 0
        while at < len(self.words):
            if self.words[at] == "{" and self.words[at - 1] == ")":
                yield self.words[self.partner[at - 1] - 1], at, self.partner[at]
            at = self.partner.get(at, at) + 1

    def operand(self, operator: int, step: int) -> tuple[int, int]:
        """The first and last token of the operand to the left (-1) or right (1) of an operator."""
        ends = LOOSER | {"||", self.words[operator]} | (CLOSING if step > 0 else OPENING)
        at = operator + step
        while self.words[at] not in ends:
            at = self.partner.get(at, at) + step
        return (operator + 1, at - 1) if step > 0 else (at + 1, operator - 1)

    def spans(self, at: int, end: int) -> Iterator[tuple[int, int, str]]:
        """The first and last token of each guard between two positions, and its operator or "if"."""
        while at < end:
            word = self.words[at]
            if word == "CHECK" or (word == "if" and self.words[at + 2] == "INJECTED"):
                at = self.partner[at + 1]
            elif word == "bool" and self.serves_injected_bug(at + 1, end):
                at = self.words.index(";", at)
            elif word == "if" and self.words[self.partner[at + 1] + 1] != "CHECK":
                yield at + 2, self.partner[at + 1] - 1, word
                if self.guards_one_action(at):
                    yield at + 2, self.partner[at + 1] - 1, "&&"
            elif word in ("&&", "||"):
                yield *self.operand(at, -1), word
                yield *self.operand(at, 1), word
            at += 1

    def guards_one_action(self, keyword: int) -> bool:
        """Whether an if has a single statement that is no jump, and a condition that is no chain of &&."""
        at, closing = keyword + 2, self.partner[keyword + 1]
        while at < closing and self.words[at] != "&&":
            at = self.partner.get(at, at) + 1
        return at == closing and self.words[closing + 1] not in ("{", "return", "continue", "break", "goto")

    def serves_injected_bug(self, variable: int, end: int) -> bool:
        """Whether a variable's only use is in the condition of an injected bug."""
        uses = [at for at in range(variable + 1, end) if self.words[at] == self.words[variable]]
        return len(uses) == 1 and self.words[uses[0] + 1:uses[0] + 3] == ["&&", "INJECTED"]

    def is_injected(self, first: int, last: int) -> bool:
        """Whether the span is constant as long as no bug is injected."""
        call = first + (self.words[first] == "!")
        is_call = self.words[call] == "INJECTED" and self.partner[call + 1] == last
        return is_call or any(self.words[at:at + 2] == ["&&", "INJECTED"] for at in range(first, last + 2))


def find(path: str, source: str) -> list[Guard]:
    tokens = Tokens(source)
    guards = []
    seen: collections.Counter[str] = collections.Counter()
    for function, opening, closing in tokens.functions():
        if function.endswith("_check"):
            continue
        for first, last, kind in sorted(set(tokens.spans(opening, closing))):
            if tokens.is_injected(first, last):
                continue
            start, end = tokens.matches[first].start(), tokens.matches[last].end()
            text = " ".join(source[start:end].split())
            name = f"{function}: if ({text})" if kind == "if" else f"{function}: {text}"
            seen[name] += 1
            guards.append(Guard(name if seen[name] == 1 else f"{name} #{seen[name]}", path,
                                source.count("\n", 0, start) + 1, start, end, kind == "&&"))
    return guards


def wrap(source: str, numbered: dict[int, Guard]) -> str:
    """The source with a call of guard_value() around each guard. Line numbers stay the same."""
    insertions = []
    for number, guard in numbered.items():
        insertions.append((guard.start, -guard.end, f"guard_value({number}, {int(guard.neutral)}, "))
        insertions.append((guard.end, 0, ")"))
    for at, _, text in sorted(insertions, reverse=True):
        source = source[:at] + text + source[at:]
    return source
