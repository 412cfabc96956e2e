"""The build on systems other than Debian 12: without apt, glibc or a static Lua, and with other compiler warnings."""
import json
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.examples import Section

pytestmark = pytest.mark.no_sanitizers

BUILD_TOOLS = ("cc", "meson", "ninja", "pkg-config", "python3", "redis-cli")
NO_APT = {"sudo": "echo sudo was called", "apt-get": "echo apt-get was called"}


def run(*command, cwd=build.ROOT, **environment):
    """Returns the exit status and the output."""
    done = subprocess.run(command, cwd=cwd, env={"PATH": os.environ["PATH"], **environment}, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


def path_with(directory, programs, fakes):
    """A PATH with only basic utilities, these programs, and a shell script for each fake."""
    for name in {"cat", "dirname", "grep", "ldd", "uname", *programs} - set(fakes):
        (directory / name).symlink_to(shutil.which(name))
    for name, script in fakes.items():
        (directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (directory / name).chmod(0o755)
    return str(directory)


@pytest.mark.smoke
@pytest.mark.parametrize("system, fakes", [("macOS", {"uname": "echo Darwin"}),
                                           ("musl", {"ldd": "echo 'musl libc (x86_64)' >&2; exit 1"})])
def test_compose_command(directory, system, fakes):
    (compose,) = [step.command for step in Section("README.md", "Hamok").steps() if "compose" in step.command]
    path = path_with(directory, (), fakes | NO_APT)
    for script in ("run", "build", "install", "package"):
        status, output = run(f"scripts/{script}", PATH=path)
        check(status == 1 and output.startswith("Hamok needs Linux with glibc") and system in output
              and output.endswith(f" {compose}\n"), f"scripts/{script}: {output}")
    words = compose.split()
    check((build.ROOT / words[words.index("--file") + 1]).is_file(), "the Compose file exists")


@pytest.mark.parametrize("dpkg", [{}, {"dpkg-query": "exit 1"}], ids=["no dpkg", "foreign dpkg"])
def test_install_without_apt(directory, dpkg):
    # The compiler finds its other programs through its own path.
    compiler = {"cc": f'exec {shutil.which("cc")} "$@"'}
    path = path_with(directory, BUILD_TOOLS, compiler | dpkg | NO_APT)
    expect(run("scripts/install", PATH=path), (0, ""), "nothing is missing")
    expect(run("scripts/install", "build", "package", PATH=path),
           (1, "install: the Debian package can only be built on Debian\n"), "the package")

    (directory / "ninja").unlink()
    status, output = run("scripts/install", "build", PATH=path, PKG_CONFIG_LIBDIR=path)
    listed = [line.split()[0] for line in output.splitlines() if line.startswith("    ")][1:]
    expect((status, listed), (1, ["ninja", "hiredis", "libmicrohttpd", "OpenSSL", "utf8proc", "xxHash"]), output)
    check("was called" not in output, output)


def test_plain_meson_with_another_lua(directory):
    """Fedora's name for Lua 5.1, and like there at first only a shared library."""
    def variable(package, name):
        return pathlib.Path(run("pkg-config", f"--variable={name}", package)[1].strip())

    for package in ("hiredis", "libcrypto", "libssl", "libutf8proc", "libxxhash", "openssl"):
        shutil.copy(variable(package, "pcfiledir") / f"{package}.pc", directory)
    (directory / "lua-5.1.pc").write_text(f"Name: Lua\nDescription: Lua\nVersion: 5.1.5\nLibs: -L{directory} -lother\n")
    # It exports the internal function, so the server would link, but without its replacements.
    (directory / "other.c").write_text("int luaH_getn(void *table) { return 0; }\n")
    expect(run("cc", "-shared", "-o", "libother.so", "other.c", cwd=directory), (0, ""), "the shared library")
    setup = ("meson", "setup", directory / "build")
    status, output = run(*setup, PKG_CONFIG_LIBDIR=str(directory))
    check(status == 1 and "no static Lua 5.1" in output, output)

    shutil.copy(variable("lua5.1", "libdir") / "liblua5.1.a", directory / "libother.a")
    with open(directory / "lua-5.1.pc", "a", encoding="utf-8") as file:
        file.write(f"Libs.private: -lm\nCflags: {run('pkg-config', '--cflags', 'lua5.1')[1].strip()}\n")
    status, output = run(*setup, PKG_CONFIG_LIBDIR=str(directory))
    check(status == 0, output)
    commands = json.loads((directory / "build/compile_commands.json").read_text())
    check(commands and not any("-Werror" in entry["command"].split() for entry in commands), "warnings are no errors")


def test_warnings(tmp_path):
    """The real scripts, in a project whose server exits at once."""
    (tmp_path / "scripts").mkdir()
    for name in ("build", "check-system", "run", "show-progress"):
        shutil.copy(build.ROOT / "scripts" / name, tmp_path / "scripts")
    (tmp_path / "scripts/install").symlink_to(shutil.which("true"))
    shutil.copy(build.ROOT / "meson_options.txt", tmp_path)
    (tmp_path / "meson.build").write_text("project('hamok', 'c')\nsubdir('src/server')\nsubdir('src/admin')\n")
    source = tmp_path / "src/server/main.c"
    for folder, program in (("server", "hamok-server"), ("admin", "hamok")):
        (tmp_path / "src" / folder).mkdir(parents=True)
        (tmp_path / "src" / folder / "meson.build").write_text(f"executable('{program}', '../server/main.c')\n")
    start = ("scripts/run", "start", "--nodes", "1", "--port", str(nodes.free_port([])), "--", "--sentinel-port", "0")

    source.write_text("int main(void) { return 0; }\n")
    expect(run("scripts/build", cwd=tmp_path), (0, "building in build\n"), "a build without warnings")
    _, output = run(*start, cwd=tmp_path)
    check("building" not in output and "did not start" in output, f"scripts/run reuses that build: {output}")

    source.write_text("int main(void) { int unused; return 0; }\n")
    _, output = run(*start, cwd=tmp_path)
    check("building" in output and "did not start" in output, f"a warning does not stop scripts/run: {output}")
    status, output = run("scripts/build", cwd=tmp_path)
    check(status == 1 and "unused" in output, f"it stops the build for the tests: {output}")
