"""What was written against the released version works: each fact of interface.facts holds for this
build too, or stands in interface.changes with its reason.

usage: tests/versions/test_interface.py SERVER
environment: HAMOK_SERVER, another build of the server to start instead"""
import os
import sys
import tempfile

from versions import interface


def holds(what, was, now):
    if now is None:
        return False
    return set(was.split()) <= set(now.split()) if interface.grows(what) else was == now


def starts_with(program, facts):
    """A file that says every directive of then, at its default."""
    with tempfile.NamedTemporaryFile("w", suffix=".conf", encoding="utf-8") as file:
        for what, value in facts:
            kind, name, *_ = what.split(" ")
            if kind == "directive":
                quoted = f'"{value}"' if value == "" or "{" in value else value
                file.write(f"{name} {quoted}\n")
        file.flush()
        try:
            with interface.nodes.Cluster(program, 1, ["--include", file.name]):
                return True
        except TimeoutError as error:
            print(error)
            return False


def main(arguments):
    if len(arguments) != 1:
        sys.exit(__doc__)
    program = os.path.abspath(os.environ.get("HAMOK_SERVER") or arguments[0])
    changes = {what: value for what, value, _ in interface.read(interface.CHANGES)}
    facts = interface.read(interface.FACTS)
    found = interface.facts(program)
    passed = failed = 0
    if starts_with(program, facts):
        passed += 1
    else:
        failed += 1
        print("FAILED a file with every directive starts")
    for what, was in facts:
        now = found.get(what)
        if holds(what, was, now) or (what in changes and holds(what, changes[what], now)):
            passed += 1
            continue
        failed += 1
        print(f"FAILED {what}\n    was {was}\n    is  {now}")
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
