"""Tests of scripts/coverage on a small program: what is unreached is named unless it is explained,
wherever its function stands. Ends with a line "N passed, N failed"."""
import contextlib
import importlib.machinery
import io
import os
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

sys.dont_write_bytecode = True
ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
coverage = importlib.machinery.SourceFileLoader(
    "coverage", os.path.join(ROOT, "scripts/coverage")).load_module()

HALF = """
int half(int a);
int half(int a) {
    if (a < 0)
        return -half(-a);
    return a / 2;
}
"""
FITS = """
int fits(int a, int b);
int fits(int a, int b) {
    return a > 0 && b > 0;
}
"""
MAIN = """
int half(int a);
int fits(int a, int b);
int main(void) {
    return half(2) + fits(1, 1) - 2;
}
"""
EXPLAINED = """# A comment
lines: nobody asks for it, and
  nobody will
    half: return -half

branches: the same
    fits: a > 0 && b
rare branches: seldom
    half: return a / 2
"""
ONE_FILE = {"raft/all.c": HALF + FITS, "raft/main.c": MAIN}
TWO_FILES = {"raft/half.c": HALF, "raft/main.c": FITS + MAIN}


class Coverage(unittest.TestCase):
    def judge(self, files, explained):
        """(exit status, what is said) of a program that was measured."""
        with tempfile.TemporaryDirectory() as root:
            for path, text in {**files, coverage.EXPLANATIONS: explained}.items():
                os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
                with open(os.path.join(root, path), "w", encoding="utf-8") as file:
                    file.write(text)
            build = os.path.join(root, coverage.BUILD)
            os.makedirs(os.path.join(build, "raft"))
            objects = []
            for path in files:
                objects.append(path[:-2] + ".o")
                subprocess.run(["cc", "--coverage", "-O0", "-c", "../" + path, "-o", objects[-1]],
                               cwd=build, check=True)
            subprocess.run(["cc", "--coverage", *objects, "-o", "program"], cwd=build, check=True)
            subprocess.run(["./program"], cwd=build, check=True)
            said = io.StringIO()
            with mock.patch.object(coverage, "ROOT", root), contextlib.redirect_stdout(said), \
                    mock.patch.object(sys, "argv", ["coverage", "--measured"]):
                return coverage.main(), said.getvalue()

    def test_what_is_explained_may_move(self):
        for files in (ONE_FILE, TWO_FILES):
            status, said = self.judge(files, EXPLAINED)
            self.assertEqual(status, 0, said)

    def test_what_is_not_explained_is_named(self):
        status, said = self.judge(ONE_FILE, "")
        self.assertEqual(status, 1)
        self.assertIn("raft/all.c:5: half: return -half(-a);\n", said)
        self.assertIn("branch raft/all.c:11: fits: return a > 0 && b > 0;", said)

    def test_a_rare_place_must_exist(self):
        status, said = self.judge(ONE_FILE, EXPLAINED + "    fits: a > 1000\n")
        self.assertEqual(status, 1)
        self.assertIn("is not there: fits: a > 1000\n", said)

    def test_another_functions_reason_does_not_fit(self):
        status, said = self.judge(ONE_FILE, EXPLAINED.replace("    half:", "    fits:"))
        self.assertEqual(status, 1)
        self.assertIn("half: return -half(-a);\n", said)
        self.assertIn("is not there: fits: return -half\n", said)


if __name__ == "__main__":
    result = unittest.TextTestRunner(verbosity=2).run(
        unittest.defaultTestLoader.loadTestsFromModule(sys.modules["__main__"]))
    failed = len(result.failures) + len(result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(1 if failed else 0)
