"""The Debian package as people meet it: installed, started under its unit's restrictions, founding
three nodes with the lines of its own hamok.conf, upgraded, removed, purged.

The servers have networks of their own that lead nowhere else, and die with the test."""
import gzip
import os
import re
import subprocess

import pytest

from harness import build
from harness.checks import check, expect
from package.machines import AGENT_UNIT, CONF, UNIT, Machine, library_packages, run

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, pytest.mark.isolated("installed"), pytest.mark.starts_first]


def changed_package(package, work, version, conf_line):
    """The same package as a later version, whose hamok.conf ends with another line."""
    tree, path = os.path.join(work, version), os.path.join(work, f"{version}.deb")
    run("dpkg-deb", "--raw-extract", package, tree)
    with open(f"{tree}/DEBIAN/control", "r+", encoding="utf-8") as file:
        control = re.sub(r"(?m)^(Version: .*)$", rf"\1.{version}", file.read())
        file.seek(0)
        file.write(control)
    with open(f"{tree}/{CONF}", "a", encoding="utf-8") as file:
        file.write(conf_line)
    run("dpkg-deb", "--build", "-Znone", "--root-owner-group", tree, path, stdout=subprocess.DEVNULL)
    return path


# --- what is tested ----------------------------------------------------------------------------------


def test_installation(prepared):
    _, _, system = prepared
    check(system.owner(CONF) == "hamok 640", f"others can't read {CONF}: {system.owner(CONF)}")
    check(system.owner("var/lib/hamok") == "hamok 750", "the data directory is the server's")
    symbols = subprocess.run(["nm", system.path("usr/bin/hamok-server")], text=True,
                             capture_output=True, check=False).stdout
    # Link-time optimization can make a static function global, and add a suffix.
    check(re.search(r" [tT] on_fault(\.lto_priv\.\d+)?\n", symbols),
          "the program has the symbols that its crash report needs")
    check(os.path.exists(system.path("usr/share/doc/hamok-server/docs/start/cluster.md")), "the manual")
    notice = (build.ROOT / "docs/NOTICE").read_text(encoding="utf-8")
    check(system.read("usr/share/doc/hamok-server/NOTICE") == notice, "the notices")
    lines = system.read("usr/share/doc/hamok-server/copyright").splitlines()
    check(all(f" {line or '.'}" in lines for line in notice.splitlines()), "the copyright file repeats them")
    asked = system.asked()
    check(not [line for line in asked if "start" in line or "enable" in line],
          f"nothing is started before hamok.conf says what this node is: {asked}")
    verified = subprocess.run(["systemd-analyze", "verify", "--man=no", f"--root={system.root}",
                               UNIT, AGENT_UNIT], text=True, capture_output=True, check=False)
    about = [line for line in verified.stderr.splitlines() if "hamok" in line]
    check(verified.returncode == 0 and not about, f"systemd-analyze verify: {verified.stderr}")


def test_tools(prepared):
    package, _, system = prepared
    tools = [f"hamok-{path.name}" for path in (build.ROOT / "src/tools").iterdir() if os.access(path, os.X_OK)]
    check("hamok-init" in tools, tools)
    for name in ("hamok-backup", "hamok-rebalance", *tools):
        for option in ("-h", "--help"):
            text = run(system.path(f"usr/bin/{name}"), option, stdout=subprocess.PIPE, text=True).stdout
        with gzip.open(system.path(f"usr/share/man/man1/{name}.1.gz"), "rt") as file:
            page = file.read().replace("\\-", "-")
        missing = set(text.replace(".\n", "\n", 1).split()) - set(page.split()) - {f"{name}:", "usage:"}
        check(f"usage: {name}" in text and not missing, f"the man page of {name} has its --help: {missing}")
    depends = run("dpkg-deb", "--field", package, "Depends", stdout=subprocess.PIPE, text=True).stdout
    check("redis-tools" in depends and "openssl" in depends, f"the package brings what the tools need: {depends}")


def test_hamok(prepared):
    _, _, system = prepared
    text = run(system.path("usr/bin/hamok"), "help", "all", stdout=subprocess.PIPE, text=True).stdout
    with gzip.open(system.path("usr/share/man/man1/hamok.1.gz"), "rt") as file:
        page = file.read().replace("\\-", "-")
    expect(re.findall(r"^\.SS (.*)", page, re.M), re.findall(r"\n\n(hamok .*)", text), "a heading for each command")
    check("\n.nf\nssh root@" in page, "the example stays on its own line")
    for line, completions in (("re", "restore remove rebalance recover"), ("--setup x cut", "cut-over"),
                              ("help ro", "rotate-secret"),
                              ("add x --w", "--witness"), ("status --w", "--wait"), ("status --wi", ""),
                              ("--setup re", ""), ("backup re", "")):
        script = (f"source usr/share/bash-completion/completions/hamok; COMP_WORDS=(hamok {line}); "
                  f"COMP_CWORD={len(line.split())}; $(complete -p hamok | grep -o '_[a-z]*'); echo ${{COMPREPLY[@]}}")
        found = run("bash", "-ec", script, cwd=system.root, stdout=subprocess.PIPE, text=True).stdout
        expect(found.strip(), completions, f"the completions of hamok {line}")


@pytest.mark.long
def test_lintian(prepared):
    """The package that is made of the build under test is not compressed."""
    exceptions = "uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball"
    done = subprocess.run(["lintian", "--allow-root", "--fail-on", "error,warning", "--suppress-tags", exceptions,
                           prepared[0], *library_packages(prepared[0])], capture_output=True, text=True, check=False)
    check(done.returncode == 0, done.stdout + done.stderr)


def check_one_node(machine):
    machine.start()
    check(machine.await_ready(), "one node serves under the unit's restrictions")
    status = machine.status()
    check(status["Seccomp"] == "2" and status["NoNewPrivs"] == "1" and int(status["CapBnd"], 16) == 0
          and "0" not in status["Uid"].split(), f"the restrictions are in force: {status}")
    check(machine.ask("set", "greeting", "hello") == "OK", "it takes a write")
    check(machine.ask("raft", "snapshot").isdigit(), "its child writes a snapshot")
    check("digest" in machine.ask("raft", "verify"), "its child computes a digest")
    check(machine.ask("config", "set", "timeout", "17") == "OK"
          and machine.ask("config", "rewrite") == "OK", "CONFIG REWRITE may write its file")
    check("\ntimeout 17\n" in machine.system.read(CONF) and machine.system.owner(CONF) == "hamok 640",
          "CONFIG REWRITE has written, and the file is as private as before")
    check(machine.stop() == 0, "it stops when systemd asks")
    for words in ("not permitted", "ermission denied", "ead-only file system"):
        check(words not in machine.log(), f"nothing it wants is refused: {machine.log()}")


def test_upgrade_and_removal(prepared):
    """The second version brings another hamok.conf, which has not been edited yet; the third one meets
    an edited one."""
    package, work, installed = prepared
    machine = Machine(work, installed)
    system = machine.system
    shipped = system.read(CONF)
    newer = changed_package(package, work, "2", "# Of version 2.\n")
    check(system.install(newer), "an upgrade")
    asked = system.asked()
    check([line for line in asked if "restart" in line or "stop" in line] == [f"try-restart {UNIT}"],
          f"it restarts a server that runs, and nothing else: {asked}")
    check(system.read(CONF) == shipped + "# Of version 2.\n", "it brings its hamok.conf")
    check(system.owner(CONF) == "hamok 640", "which others can't read either")
    check_one_node(machine)
    edited = system.read(CONF)
    newest = changed_package(newer, work, "3", "")
    check(system.install(newest), "another upgrade, without a question")
    check(system.read(CONF) == edited, "it keeps an edited hamok.conf")
    machine.start()
    check(machine.await_ready() and machine.ask("get", "greeting") == "hello", "and the data")
    check(machine.stop() == 0, "the upgraded one stops")
    check_removal(system, newest)


def check_removal(system, package):
    check(system.run("dpkg", "--remove", "--no-triggers", "hamok-server"), "the package can be removed")
    check({f"stop {UNIT}", f"stop {AGENT_UNIT}"} <= set(system.asked()), "the server and the agent are stopped")
    check(not os.path.exists(system.path("usr/bin/hamok-server")), "the program goes")
    check(os.path.exists(system.path("var/lib/hamok/vote")) and os.path.exists(system.path(CONF)),
          "data and configuration stay")
    check(system.install(package) and system.run("dpkg", "--purge", "--no-triggers", "hamok-server"),
          "it can be installed again, and purged")
    left = [path for path in ("var/lib/hamok", "etc/hamok", "etc/hamok-agent", "lib/systemd/system/" + UNIT)
            if os.path.exists(system.path(path))]
    check(not left, f"nothing stays then: {left}")


def use_section(system, title, words):
    """What a person does to hamok.conf: uncomments the directives below a title, and fills in words."""
    head, found, rest = system.read(CONF).partition(f"# --- {title} ---")
    check(found, f"hamok.conf has a part for {title}")
    part, rule, others = rest.partition("\n# --- ")
    part = re.sub(r"(?m)^#(?=[a-z])", "", part)
    for placeholder, word in words.items():
        part = part.replace(placeholder, word)
    system.write(CONF, head + found + part + rule + others)


def test_three_nodes(prepared):
    _, work, installed = prepared
    machines = [Machine(work, installed) for _ in range(3)]
    names = "".join(f"{machine.address} {name}.example\n" for machine, name in zip(machines, "abc"))
    password = ["-a", "sesame", "--no-auth-warning"]
    for machine in machines:
        machine.system.write("etc/hosts", "127.0.0.1 localhost\n" + names)
        use_section(machine.system, "Bootstrap a three-node cluster", {"PASSWORD": "sesame", "SECRET": "a" * 64})
        machine.start()
    check(all([machine.await_ready() for machine in machines]), "three nodes found a cluster")
    for machine in machines:
        check(machine.ask(*password, "incr", "nodes").isdigit(), f"{machine.name} takes a write")
    check({machine.ask(*password, "get", "nodes") for machine in machines} == {"3"},
          "all see all writes")
    check([machine.stop() for machine in machines] == [0, 0, 0], "they stop")
