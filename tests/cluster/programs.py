"""Programs that only the suite `long` needs."""
import os
import shutil
import sys

from packages import SKIPPED


def find_or_skip(name):
    """The program that HAMOK_<NAME> names, or the one in PATH."""
    variable = f"HAMOK_{name.upper()}"
    path = shutil.which(os.environ.get(variable) or name)
    if path is None:
        print(f"*** SKIPPED, NOT TESTED: there is no {name}: install it, or set {variable} ***")
        sys.exit(SKIPPED)
    return path
