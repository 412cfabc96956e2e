"""Runs the named cases of a Python test. An exception ends only its case, and any case can run alone:

    tests/cluster/test-recover SERVER --list
    tests/cluster/test-recover SERVER --case corrupt_log

A test ends with `sys.exit(cases.run([first, second], server))`, and reads its arguments from `cases.ARGUMENTS`."""
import argparse
import concurrent.futures
import sys
import threading
import traceback

import nodes
import talking

parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
parser.add_argument("--case", action="append", default=[])
parser.add_argument("--list", action="store_true")
OPTIONS, ARGUMENTS = parser.parse_known_args()

printing = threading.Lock()


def named(name, function, *extra):
    """A variant of a case, which passes `extra` after the common arguments."""
    def case(*arguments):
        function(*arguments, *extra)
    case.__name__ = name
    return case


def run_one(case, arguments):
    """Whether it passed."""
    talking.current.case, talking.current.has_failed = case.__name__, False
    try:
        case(*arguments)
    except Exception as error:
        with printing:
            talking.count(False)
            if nodes.is_marked(error):
                traceback.print_tb(error.__traceback__)
                print(f"TIMED OUT {case.__name__}: {error}")
            else:
                traceback.print_exc()
                print(f"FAILED {case.__name__}: {type(error).__name__}")
    return not talking.current.has_failed


def run(cases, *arguments, at_once=1):
    """Calls each case with the arguments, `at_once` of them side by side. Returns the exit status."""
    names = [case.__name__ for case in cases]
    assert len(set(names)) == len(names), f"two cases have one name: {names}"
    if OPTIONS.list:
        print(*names, sep="\n")
        return 0
    if unknown := set(OPTIONS.case) - set(names):
        print(f"no such case: {', '.join(sorted(unknown))}. --list prints the names", file=sys.stderr)
        return 2
    chosen = [case for case in cases if case.__name__ in (OPTIONS.case or names)]
    if at_once == 1:  # on the main thread, which alone receives signals
        results = [run_one(case, arguments) for case in chosen]
    else:
        with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
            results = list(pool.map(lambda case: run_one(case, arguments), chosen))
    if not all(results):
        print("again:", *(f"--case {case.__name__}" for case, passed in zip(chosen, results) if not passed))
    return talking.finish()
