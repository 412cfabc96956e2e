"""hamok and hamok-init read and edit a set-up whose files were saved by an editor, as the server reads them."""
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import build
from harness.admin import PROGRAM, SetUp
from harness.checks import check, expect

pytestmark = [pytest.mark.isolated, pytest.mark.no_sanitizers]

FORMS = {
    "CRLF": lambda text: text.replace("\n", "\r\n"),
    "CR": lambda text: text.replace("\n", "\r"),
    "trailing spaces": lambda text: text.replace("\n", " \t\n"),
    "indented, upper case and tabs": lambda text: re.sub(r"(?m)^([a-z-]+) ", lambda m: f"  {m[1].upper()}\t", text),
    "quotes": lambda text: re.sub(r"(?m)^([a-z-]+ )(\S+)$", r"\1'\2'", text),
    "byte-order mark, and no last line end": lambda text: "\ufeff" + text.split("\n", 1)[1].rstrip(),
}


def save(path, form):
    for file in (path / "common.conf", *path.glob("*/hamok.conf")):
        file.write_bytes(form(file.read_text()).encode())


def init(path, *words):
    return subprocess.run([PROGRAM + "-init", "--dir", path, *words], capture_output=True, text=True, check=False)


def password_hashes(path):
    return {found for file in path.glob("**/*.conf") for found in re.findall("#([0-9a-f]{64})", file.read_text())}


def succeed(setup, *words):
    done = setup.run(*words)
    expect((done.returncode, done.stderr), (0, ""), words)
    return done.stdout


@pytest.mark.smoke
def test_added_machine(directory):
    clean = directory / "clean"
    expect(init(clean, "--sentinel", "a.example", "b.example", "--witness", "c.example").returncode, 0, "the set-up")
    results = {}
    for name, form in {"clean": str, **FORMS}.items():
        path = directory / "hamok-setup"
        shutil.rmtree(path, ignore_errors=True)
        shutil.copytree(clean, path)
        save(path, form)
        done = init(path, "--add", "--witness", "d.example")
        text = (path / "d.example/hamok.conf").read_text()
        results[name] = done.stdout, re.sub("(?m)^#.*\n|>.*", "", text)
        expect(results[name], results["clean"], name)
        secret = re.search("tls-key-file-pass (.*)", text)[1]
        subprocess.run(["openssl", "pkey", "-noout", "-in", path / "d.example/node.key", "-passin", f"pass:{secret}"],
                       check=True)
    check("maxmemory" not in results["clean"][1] and "Sentinel ports are now" in results["clean"][0], results["clean"])

    common = (clean / "common.conf").read_text()
    for text, cause in ((common.encode("utf-16"), "UTF-16"), (f"{common}port 0 # TLS only".encode(), "a comment"),
                        (re.sub("(?m)^tls-.*", "include /etc/hamok/tls.conf", common).encode(), "an included file"),
                        (common.replace("tls-port ", "tls-port\u00a0").encode(), "no-break space")):
        (clean / "common.conf").write_bytes(text)
        done = init(clean, "--add", "d.example")
        check(done.returncode == 1 and cause in done.stderr and not (clean / "d.example").exists(), done)
        done = subprocess.run([PROGRAM, "--setup", clean, "status"], capture_output=True, text=True, check=False)
        check(cause == "a comment" or (done.returncode == 2 and cause in done.stderr), done)


def test_revoked_password():
    setup = SetUp("a.example")
    path = pathlib.Path(setup.path)
    copy = path / "a.example/hamok.conf"

    def change_password():
        before = password_hashes(path)
        succeed(setup, "password", "app")
        return setup.run("password", "app", "--finish"), len(before & password_hashes(path))

    for name, form in FORMS.items():
        save(path, form)
        expect(len(setup.status()["findings"]), 1, name)
        done, kept = change_password()
        expect((done.returncode, kept), (0, 1), f"with {name}, only the password of admin stays")
        for file in (path / "common.conf", copy):
            file.write_text("#\n" + subprocess.check_output([build.SERVER, "--print-config", file], text=True))

    line = re.search("user app .*", copy.read_text())[0]
    copy.write_text(copy.read_text().replace(line, "include /etc/hamok/users.conf"))
    done, _ = change_password()
    check(done.returncode == 1 and f"{copy} has no line for the user app" in done.stderr, done)
    (path / "a.example/users.conf").write_text(line)
    done, kept = change_password()
    expect((done.returncode, kept), (0, 1), "an included file")

    copy.write_text(copy.read_text() + "hz 10 # ticks\n")
    done = setup.run("password", "app")
    check(done.returncode == 2 and "a comment must be" in done.stderr and not list(path.glob("*.next")), done)
