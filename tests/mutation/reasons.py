"""Reads a file of reasons why no test notices the removal of a guard. README.md describes the format."""
import dataclasses

KINDS = ("redundant", "invariant", "speed")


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
        if not content or line.startswith("#"):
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
