"""Checks that only its owners write a piece of shared state, and that only run.h creates calls of commands.

In the structures of SHARED, a comment "Written by: A, B" names the owners of the fields after it: files, modules (the
name without .c or .h) and folders, relative to src/replica. "all" allows every file. The check reads the text. A write
is an assignment to the field or to a part of it, or a variable that points to it and is not const. Passing its
address to a function is not, so the type's own functions remain the way to change it. Writes through a pointer inside
an embedded structure, or through an element of an array of sessions, are not found.
"""
import os
import re

from purity import purity

TOP = "src/replica"
# The structure, which is also the name of its variables, and its header.
SHARED = [("replica", "state/replica_internal.h"), ("session", "state/session.h")]
# A pointer to one of these is not a part of the structure: its own module changes it.
FOREIGN = re.compile(r"\bconst\b|\bvoid\b|struct (session|storages|raft|journal|table)\b")
# Text that may occur only in these modules of src/replica.
RESERVED = [
    (r"\(struct command_call\)\s*\{|struct command_call \w+ =\s*\{(?!0\})", "session/run", "creates a call"),
    (r"\b(replica_refuses|run_refuses_\w+)\(", "session/run session/rights", "chooses its own checks"),
    (r"(?<!const )struct pending \*|queue(\.|->)ring\b", "state/reply_queue", "can change an entry of a reply queue"),
    (r"(?<!const )struct reply_queue \*", "state/reply_queue", "can change a reply queue"),
    (r"(?<!const )struct proposer \*", "state/proposer", "can change the proposer"),
]
OWNERS = re.compile(r"/\* Written by: (.*?)\*/", re.S)
PART = r"(?:\.\w+|\[(?:[^\[\]]|\[[^\]]*\])*\])*"
ASSIGNMENT = r"\s*(?:(?:[-+*/|&^]|<<|>>)?=(?!=)|\+\+|--)"


def fields_of(header, name):
    """{field: (its owners, whether it points to a part of the state)}"""
    body = re.search(rf"^struct {name} \{{(.*?)^\}};", header, re.S | re.M)[1]
    sections, fields = ["", *OWNERS.split(body)], {}
    for owners, text in zip(sections[::2], sections[1::2]):
        for declaration in purity.COMMENT_OR_TEXT.sub(" ", text).split(";"):
            for star, field in re.findall(r"(\*?)(\w+)\s*(?:\[[^\]]*\]\s*)?(?:,|$)", declaration.strip()):
                is_part = bool(star) and not FOREIGN.search(declaration)
                fields[field] = re.findall(r"[\w./]+", owners), is_part
    return fields


def write_pattern(name, field, is_part):
    place = rf"(?:\b|_){name}(?:\(\w+\))?->{field}\b"
    path = r"[\w.]*(?:(?:->|_)\w*)*?"
    assigned = place + (rf"(?:{PART}->\w+)?" if is_part else "") + PART
    address = rf"&{path}{place}" + (rf"|{path}{place}\s*;" if is_part else "")
    return re.compile(rf"{assigned}{ASSIGNMENT}|(?:\+\+|--){path}{place}|\bmem(?:set|cpy|move)\(&?{path}{place}"
                      rf"|(?<!const )\b(?:struct \w+|\w+_t|bool) \*\w+ =\s*(?:{address})")


def is_owner(path, owners):
    path = os.path.relpath(path, TOP)
    return any(owner in ("all", path, os.path.splitext(path)[0]) or (owner.endswith("/") and path.startswith(owner))
               for owner in owners)


def with_usual_names(text):
    """Gives the name of a shared structure to the variables that point to it, and to no others."""
    for name, _ in SHARED:
        if not re.search(rf"struct {name} \*", text) and re.search(rf"struct \w+ \*{name}\b", text):
            text = re.sub(rf"\b{name}->", "other->", text)
        for variable in set(re.findall(rf"(?<!const )struct {name} \*(\w+)\s*[=,);]", text)):
            text = re.sub(rf"\b{variable}->", f"{name}->", text)
    return text


def writers(code, name, field, is_part):
    pattern = write_pattern(name, field, is_part)
    return [path for path, text in code.items() if f"->{field}" in text and
            any(pattern.search(statement + ";") for statement in text.split(";") if f"->{field}" in statement)]


def complaints_about(sources):
    """`sources` is {path: text}."""
    code = {path: with_usual_names(purity.COMMENT_OR_TEXT.sub(" ", text)) for path, text in sources.items()}
    for name, header in SHARED:
        for field, (owners, is_part) in fields_of(sources[f"{TOP}/{header}"], name).items():
            if not owners:
                yield f'{name}->{field} has no comment "Written by" before it'
            for path in writers(code, name, field, is_part):
                if not is_owner(path, owners):
                    yield f"{path} writes {name}->{field}, which belongs to {', '.join(owners)}"
    for pattern, modules, problem in RESERVED:
        for path, text in code.items():
            if path.startswith(TOP) and not is_owner(path, modules.split()) and re.search(pattern, text):
                yield f"{path} {problem}: leave that to {modules.split()[0]}.h"


def complaints(root):
    paths = [path for path in purity.source_paths(root) if path.startswith((f"{TOP}/", "src/server/"))]
    return list(complaints_about({path: purity.read(root, path) for path in paths}))
