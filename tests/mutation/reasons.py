"""Reads a file of reasons why no test notices the removal of a guard. README.md describes the format."""
import dataclasses
from typing import Container

KINDS = ("redundant", "invariant", "speed", "unused")


@dataclasses.dataclass
class Reason:
    kind: str
    others: list[str]  # the guards that make it redundant


def parse(text: str) -> dict[str, Reason]:
    """The reason of each guard, by the guard's name."""
    reasons: dict[str, Reason] = {}
    kind = name = ""
    for line in text.splitlines():
        content = line.strip()
        continues_explanation = not name and len(line) - len(line.lstrip()) == 2
        if not content or line.startswith("#") or continues_explanation:
            continue
        if not line.startswith(" "):
            kind, _, explanation = line.partition(": ")
            name = ""
            if kind not in KINDS or not explanation:
                raise ValueError(f"expected one of {KINDS} and an explanation: {line}")
        elif content.startswith("with ") and name:
            reasons[name].others.append(content.removeprefix("with "))
        elif kind and content not in reasons:
            name = content
            reasons[name] = Reason(kind, [])
        else:
            raise ValueError(f"a guard needs exactly one reason: {content}")
    for name, reason in reasons.items():
        if bool(reason.others) != (reason.kind == "redundant"):
            raise ValueError(f"a redundant guard, and no other, needs a `with` line: {name}")
    return reasons


def unknown_guards(reasons: dict[str, Reason], guards: Container[str]) -> list[str]:
    return [guard for name, reason in reasons.items() for guard in [name, *reason.others] if guard not in guards]
