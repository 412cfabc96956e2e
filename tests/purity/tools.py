"""What the cases of this folder share: the scripts that they test, the tools that they need, and their findings."""
import importlib.machinery
import importlib.util
import os
import shutil

import pytest

from harness import build
from harness.checks import check
from versions import released

C_LINTERS = ("clang-tidy-14",)
SCRIPT_LINTERS = ("pyflakes3", "mypy", "shellcheck")


def load_script(name):
    """scripts/NAME as a module."""
    loader = importlib.machinery.SourceFileLoader(name, str(build.ROOT / "scripts" / name))
    module = importlib.util.module_from_spec(importlib.util.spec_from_loader(name, loader))
    exec(loader.source_to_code(loader.get_data(loader.path), loader.path), vars(module))  # Writes no __pycache__.
    return module


def skip_outside_ci(reason):
    (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(reason)


def need(*programs):
    if missing := [program for program in programs if shutil.which(program) is None]:
        skip_outside_ci(f"needs {', '.join(missing)}")


def has_history():
    """A source archive has none, even if it is unpacked inside another repository."""
    return shutil.which("git") and released.git("ls-files", "--error-unmatch", "scripts/lint").returncode == 0


def need_history():
    if not has_history():
        skip_outside_ci("needs git and a checkout with its history")


def expect_none(findings):
    __tracebackhide__ = True
    findings = list(findings)
    check(not findings, "\n".join([f"findings: {len(findings)}", *findings]))
