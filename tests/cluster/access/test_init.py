"""hamok-init without a server: its files, its errors, and runs that fail or are repeated.

package/test_init.py starts clusters from its output."""
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import build, scope
from harness.checks import check, expect

pytestmark = pytest.mark.no_sanitizers

INIT = build.ROOT / "src/tools/init"
THREE = ["a.example", "b.example", "c.example"]
NO_HOSTS = ["", " ", "a b", "a\nrequirepass x", "a\n", "a=b", "../a", "a/b", ".", "..", "*", "*.example",
            ",", ",a", "a,,b", "a,*", "a,b\nc",
            "$(id)", "`id`", "a;b", "'", "a_b", "a-", "a..b", "a.", "bücher.example", "\x1b[2J", "a.example:6379",
            "root@a", "redis://a", "a" * 64, ".".join(["a" * 63] * 4), "1", "1.2.3", "1.2.3.256", "010.0.0.1", "0x7f",
            "0.0.0.0", "10.0.0.1:6379", "[10.0.0.1]", "::", "0::0", ":::", "1::2::3", ":1", "1:2:3:4:5:6:7",
            "1:2:3:4:5:6:7:8:9", "1:2:3:4::5:6:7:8", "12345::1", "fe80::1%eth0", "[::1]:6379"]
REFUSED = [
    ([], 2, "name the machines"),
    (["--tsl", "a"], 2, "unknown option"),
    (["a", "--witness"], 2, "needs a value"),
    (["--dir", "--no-tls", "a"], 2, "needs a value"),
    (["--add", "--renew"], 2, "only one of"),
    (["--add", "--no-tls", "a"], 2, "keeps the options"),
    (["--renew", "a"], 2, "takes no host"),
    (["--quiet", "a"], 2, "needs --add"),
    (["--add", "a"], 1, "no set-up"),
    (["--renew"], 1, "no set-up"),
    (["--dir", "no/such", "a"], 1, "does not exist"),
    (["--dir", ".", "a"], 1, "exists"),
    (["a", "b"], 1, "no more failures"),
    (["a", "b", "c", "--witness", "d"], 1, "no more failures"),
    ([f"n{number}" for number in range(17)], 1, "at most 16"),
    (["--witness", "a"], 1, "more data nodes"),
    (["a", "--witness", "b", "--witness", "c"], 1, "more data nodes"),
    (["a", "b", "--witness", "c d"], 1, "not a host name"),
    (["a", "--client-name", "b,c"], 1, "not a host name"),
    (["a", "b", "A"], 1, "twice"),
    (["a", "b", "--witness", "a"], 1, "twice"),
    (["2001:db8::1", "[2001:DB8:0:0:0:0:0:01]", "c"], 1, "twice"),
    (["1::", "1:0::0", "c"], 1, "twice"),
    (["a", "b", "localhost"], 1, "cannot reach"),
    (["a", "b", "127.0.0.2"], 1, "cannot reach"),
    (["a", "b", "::1"], 1, "cannot reach"),
    (["ca.key"], 1, "reserved"),
    (["a,b,a"], 1, "twice"),
    (["renew"], 1, "no set-up"),
    (["add", "a", "b"], 1, "no set-up"),
    (["status"], 2, "no command status"),
    (["--no-tls", "create", "a", "b"], 2, "no command create"),
    (["--dir=", "a"], 2, "needs a value"),
    (["--no-tls=no", "a"], 2, "unknown option"),
    (["--sentinel", "mymaster"], 2, "name the machines"),
    (["--sentinel", "mymaster", "a", "b"], 1, "2 machines (a b)"),
    (["--sentinel", "cache", "a.example", "b.example"], 2, "--sentinel=cache"),
    ([*THREE, "--sentinel", "cache"], 2, "--sentinel=cache"),
    (["--sentinel=a\nport 1", "a"], 2, "a master name has only"),
    (["a", "--shard", "b"], 2, "after the --shard"),
    (["--shard", "a", "--shard"], 2, "needs a value"),
    (["--shard", "a,b,c", "--shard", "c,d,e"], 1, "twice"),
    (["--shard", "a,b", "--shard", "c,d", "--witness", "e,f"], 1, "(a b) tolerate no more failures than 1"),
    (["--shard", "a", "--witness", "b,c", "--shard", "d,e,f"], 1, "more data nodes"),
    (["--add", "--shard", "a"], 2, "hamok shard add"),
    (["--cluster", "a", "b"], 2, "use --shard"),
    (["--add", "a", "--client-name", "b"], 2, "use --renew --client-name"),
]
# Arguments, the folders that they create, and the master name.
UNDERSTOOD = [
    ("a,b,c", "a b c", None),
    ("a, b, c", "a b c", None),
    ("a,b,c --witness=d,e", "a b c d e", None),
    ("--sentinel mymaster a b c", "a b c", "mymaster"),
    ("a --sentinel mymaster", "a", "mymaster"),
    ("--sentinel a b c", "a b c", "mymaster"),
    ("--sentinel a", "a", "mymaster"),
    ("--sentinel=my_cache a", "a", "my_cache"),
    ("--sentinel -- mymaster help renew", "help mymaster renew", "mymaster"),
    ("--sentinel -- a b.example c.example", "a b.example c.example", "mymaster"),
    ("a status --witness help", "a help status", None),
    ("a --client-name=a", "a", None),
]
ONE_MACHINE = "REDIS_URL names one machine"
# Arguments, and what the output says about the loss of a machine.
ADVICE = [
    ("a", ["That needs three"]),
    ("a b c", [ONE_MACHINE, "--renew --client-name NAME"]),
    ("--sentinel a b --witness c", [ONE_MACHINE, "addresses of a b,", "--renew --client-name NAME", "sentinelTLS"]),
    ("--no-tls --sentinel --client-name all a b --witness c", ["give all the addresses of: a b\n"]),
    ("a b c --client-name B", [ONE_MACHINE, "@b:6379/0"]),
]


@pytest.fixture
def work():
    return pathlib.Path(scope.directory())


def init(work, *arguments, **options):
    environment = options.setdefault("env", dict(os.environ))
    environment["PATH"] += f":{os.path.dirname(build.SERVER)}"
    return subprocess.run([INIT, *arguments], cwd=work, text=True, capture_output=True, check=False, umask=0, **options)


def succeed(work, *arguments):
    done = init(work, *arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def contents(directory):
    return {str(path.relative_to(directory)): path.is_file() and path.read_text() for path in directory.rglob("*")}


def expect_refusal(work, arguments, status, words):
    before, done = contents(work), init(work, *arguments)
    check(done.returncode == status and words in done.stderr and done.stderr[:-1].isprintable(),
          f"{arguments}: status {done.returncode}, {done.stderr!r}")
    expect((done.stdout, contents(work)), ("", before), f"what {arguments} has written")


def test_bad_arguments(work):
    for host in NO_HOSTS:
        expect_refusal(work, ["a.example", "b.example", host], 1, "is not a host name or an IP address")
    for case in REFUSED:
        expect_refusal(work, *case)


def directives(folder):
    return dict(line.split(" ", 1) for line in (folder / "hamok.conf").read_text().splitlines())


def extensions(certificate):
    text = subprocess.check_output(["openssl", "x509", "-in", certificate, "-noout", "-text"], text=True)
    return dict(re.findall(r"X509v3 ([\w ]+): *\w*\n +(?!X509v3)(\S.*)", text))


def test_understood_arguments(work):
    expect(succeed(work, "help"), succeed(work, "--help"), "help")
    expect(contents(work), {}, "what help has written")
    for number, (arguments, hosts, master) in enumerate(UNDERSTOOD):
        printed = succeed(work, f"--dir={number}", "--no-tls", *arguments.split())
        folders = sorted(path.parent for path in work.glob(f"{number}/*/hamok.conf"))
        expect([folder.name for folder in folders], hosts.split(), f"the machines of {arguments}")
        expect(directives(folders[0]).get("sentinel-master-name"), master, f"the master name of {arguments}")
        expect(re.findall("SENTINEL_MASTER=(.*)", printed), [master] if master else [], "the printed master name")


def test_agent(work):
    for number, (arguments, lines) in enumerate([
            ("a b --witness c", ["HAMOK_URL=rediss://a:6379,b:6379", "HAMOK_CACERT=/etc/hamok-agent/ca.crt"]),
            ("--no-tls --client-name all 2001:db8::1", ["HAMOK_URL=redis://[2001:db8::1]:6379,all:6379"])]):
        check("enable --now hamok-agent" in succeed(work, f"--dir={number}", *arguments.split()), "the steps name it")
        expect((work / f"{number}/agent.conf").read_text().splitlines()[1:], lines, f"agent.conf for {arguments}")
    printed = succeed(work, "--no-tls", "--shard", "a", "--shard", "b")
    check("agent" not in printed and not (work / "hamok-setup/agent.conf").exists(), "shards have no agent")


def test_advice_for_clients(work):
    for number, (arguments, phrases) in enumerate(ADVICE):
        printed = succeed(work, f"--dir={number}", *arguments.split())
        check(all(phrase in printed for phrase in phrases) and "SSL_CERT_FILE" not in printed, printed)
        expect(ONE_MACHINE in printed, ONE_MACHINE in phrases, f"whether {arguments} warns of the URL")
    check(ONE_MACHINE in succeed(work, "--dir=0", "add", "b,c"), "a single node that grows")
    printed = succeed(work, "--dir=3", "add", "d,e")
    check("give all the addresses of: a b d e\n" in printed and "c:26379,d:26379" in printed, printed)


def test_status_command(work):
    (work / "hamok").touch(0o755)
    environment = {"PATH": f"{work}:{os.environ['PATH']}"}
    for directory, option in (("./hamok-setup/", ""), ("a b", f" --setup {work.resolve()}/a\\ b")):
        printed = init(work, "--no-tls", "--dir", directory, "a", env=environment).stdout
        check(f"\n  hamok status{option}\n" in printed, printed)


def test_settings_of_the_checklist(work):
    def settings(host):
        found = directives(work / "hamok-setup" / host)
        return [found.get(name) for name in ("maxmemory", "raft-history", "http-port", "http-bind")]

    succeed(work, "--no-tls", "a", "b", "--witness", "c")
    succeed(work, "--add", "d", "--witness", "e")
    page = ["8379", "127.0.0.1 -::1"]
    expect([settings(host) for host in "ad"], [["70%", "24h", *page]] * 2, "the data nodes")
    expect([settings(host) for host in "ce"], [[None, None, *page]] * 2, "the witnesses")
    packaged = re.findall("^admin-socket (.*)", (build.ROOT / "scripts/debian/hamok.conf").read_text(), re.M) or [None]
    expect({directives(work / "hamok-setup" / host).get("admin-socket") for host in "acde"}, set(packaged),
           "admin-socket is as in the package's file, which these replace")
    common = work / "hamok-setup/common.conf"
    common.write_text(re.sub("(maxmemory|raft-history|http-).*\n", "", common.read_text()))
    succeed(work, "--add", "f", "g")
    expect(settings("f"), [None] * 4, "a machine that is added to a set-up of 0.23 is like the others")


def test_shards(work):
    printed = succeed(work, *"--no-tls --sentinel --shard a b --witness c --shard=d,e,f --shard g".split())
    found = {host: directives(work / "hamok-setup" / host) for host in "acdg"}
    expect([(each["cluster"].replace(":6379", ""), each.get("cluster-slots")) for each in found.values()],
           [("a,b,c", "0-5460"), ("a,b,c", None), ("d,e,f", "5461-10921"), ("g", "10922-16383")], "the shards")
    expect(found["g"]["cluster-meet"].replace(":6379", ""), "a,b,d,e,f,g", "all data nodes")
    expect((found["c"]["cluster-enabled"], "cluster-meet" in found["c"]), ("yes", False), "the witness")
    check("SENTINELS='a:26379,b:26379,c:26379'" in printed and "@a:6380'" in printed, printed)
    expect_refusal(work, ["--add", "h"], 1, "hamok add HOST --shard-of")


@pytest.mark.parametrize("line", ["cluster-meet d:6379", "CLUSTER-SLOTS 0-99\r", "cluster D:6379,e:6379"])
def test_shards_that_were_set_up_by_hand(work, line):
    succeed(work, "--no-tls", "a", "b", "c")
    succeed(work, "--add", "d", "e")
    path = work / "hamok-setup/d/hamok.conf"
    path.write_text(f"{path.read_text()}{line}\n")
    expect_refusal(work, ["--add", "f"], 1, "has shards")


def test_joined_setups(work):
    """Each has its own passphrase for the keys."""
    succeed(work, "a")
    succeed(work, "--dir=other", "b")
    (work / "other/b").rename(work / "hamok-setup/b")
    expect_refusal(work, ["--add", "c"], 1, "has shards")
    expect(re.findall(r"root@(\w)", succeed(work, "--renew")), ["a", "b"], "the renewed certificates")


def test_client_name_is_added(work):
    def names(host):
        return extensions(work / "hamok-setup" / host / "node.crt")["Subject Alternative Name"]

    succeed(work, "a", "10.0.0.1", "2001:db8::1")
    expect_refusal(work, ["--renew", "--client-name", "a"], 1, "one of the machines")
    for _ in range(2):
        check("give all the addresses of" in succeed(work, "renew", "--client-name", "all"), "the step for DNS")
    succeed(work, "--add", "d")
    expect([names(host) for host in ("a", "10.0.0.1", "2001:db8::1", "d")],
           [f"{own}, DNS:all" for own in ("DNS:a", "IP Address:10.0.0.1", "IP Address:2001:DB8:0:0:0:0:0:1", "DNS:d")],
           "the names")
    succeed(work, "--renew", "--client-name", "2001:db8::9")
    succeed(work, "--renew")
    expect(names("a"), "DNS:a, DNS:all, IP Address:2001:DB8:0:0:0:0:0:9", "clients of the former name keep working")


def test_key_identifiers(work):
    """The configuration turns off the identifiers that OpenSSL 3 adds by itself. OpenSSL 4 adds none."""
    (work / "openssl.cnf").write_text("[req]\nx509_extensions = none\n[none]\n"
                                      "subjectKeyIdentifier = none\nauthorityKeyIdentifier = none\n")
    for arguments in (["a"], ["--renew"]):
        done = init(work, *arguments, env={**os.environ, "OPENSSL_CONF": str(work / "openssl.cnf")})
        expect(done.returncode, 0, done.stderr)
        ca, node = work / "hamok-setup/ca.crt", work / "hamok-setup/a/node.crt"
        expect(extensions(node)["Authority Key Identifier"], extensions(ca)["Subject Key Identifier"], "the CA's key")
        check("Subject Key Identifier" in extensions(node), f"the node's key after {arguments}")
        subprocess.run(["openssl", "verify", "-x509_strict", "-CAfile", ca, node], check=True)


@pytest.mark.parametrize("host, address, name", [
    ("CA", "ca", "DNS:ca"),
    ("localhost", "localhost", "DNS:localhost"),
    (f"{'a' * 63}.1st.example", f"{'a' * 63}.1st.example", f"DNS:{'a' * 63}.1st.example"),
    ("10.0.0.1", "10.0.0.1", "IP Address:10.0.0.1"),
    ("[2001:DB8::1]", "[2001:db8::1]", "IP Address:2001:DB8:0:0:0:0:0:1"),
], ids=["short", "local", "long", "ipv4", "ipv6"])
def test_kinds_of_hosts(work, host, address, name):
    check(f"@{address}:6379/0'" in succeed(work, host), "the URL")
    folder = work / "hamok-setup" / address.strip("[]")
    check(f"\ncluster {address}:6379\n" in (folder / "hamok.conf").read_text(), "the cluster line")
    text = subprocess.check_output(["openssl", "x509", "-in", folder / "node.crt", "-noout", "-text"], text=True)
    check(f" {name}\n" in text and "test" not in text.split("Subject Public Key Info")[0], text)


@pytest.mark.smoke
def test_secrets(work):
    printed = succeed(work, "--sentinel", *THREE)
    setup = work / "hamok-setup"
    files = contents(setup)
    for path in (setup, *setup.rglob("*")):
        is_public = path.suffix == ".crt" or path.is_file() and "BEGIN ENCRYPTED PRIVATE KEY" in path.read_text()
        expect(path.stat().st_mode & 0o077, 0o044 if is_public else 0, f"the mode of {path}")
    for host in THREE:
        copied = "".join(contents(setup / host).values())
        for name in ("ca.key", "admin-password", "app-password"):
            check(files[name].strip() not in copied, f"{host} does not get {name}")
    check(files["admin-password"].strip() not in printed, "the administrator's password is not printed")
    succeed(work, "--sentinel", "--dir", "other", *THREE)
    texts = [path.read_text() for path in (*work.glob("*/common.conf"), *work.glob("*/*-password"))]
    expect(len(set(re.findall("[0-9a-f]{64}", " ".join(texts)))), 10, "different secrets in two set-ups")


def test_witness_has_its_own_password(work):
    """It does not learn of ACL SETUSER, and would give raft-secret to a revoked administrator."""
    succeed(work, "a", "b", "--witness", "c")
    succeed(work, "--add", "d", "--witness", "e")
    logins = [login for host in "ace" for login in
              re.findall(r"^user (\w+ on \S+)", (work / "hamok-setup" / host / "hamok.conf").read_text(), re.M)]
    expect([login.split()[0] for login in logins], ["admin", "app", "admin", "admin"], "the users")
    expect(len(set(logins)), 4, "different passwords")


def test_repeated_runs(work):
    (work / "hamok-setup").mkdir()
    succeed(work, *THREE)
    expect_refusal(work, THREE, 1, "exists, and was not changed")
    expect_refusal(work, ["--add", "d.example", "A.example"], 1, "exists, and was not changed")
    expect_refusal(work, ["--add", "d.example", "d.example"], 1, "twice")
    before = contents(work)
    succeed(work, "--add", "d.example", "e.example")
    after = contents(work)
    check(before.items() <= after.items(), "--add changes no file")
    expect({name.split("/")[1] for name in after.keys() - before.keys()}, {"d.example", "e.example"}, "new folders")
    succeed(work, "--renew")
    expect({name for name, _ in contents(work).items() ^ after.items()},
           {f"hamok-setup/{name}.example/node.crt" for name in "abcde"}, "what --renew changes")
    for name in ("ca.crt", "ca.key"):
        (work / "hamok-setup" / name).rename(work / name)
        expect_refusal(work, ["--add", "f.example"], 1, "need the CA")
        (work / name).rename(work / "hamok-setup" / name)


@pytest.mark.parametrize("arguments, fault", [
    (THREE, "exit 1"), (THREE, "kill -TERM 0"), (THREE, "kill -KILL 0"),
    (["--add", "d.example", "e.example"], "kill -KILL 0"), (["--renew"], "exit 1"),
], ids=["failed", "terminated", "killed", "add_killed", "renew_failed"])
def test_interrupted_run(work, arguments, fault):
    """The fault comes at the second machine. After SIGKILL, a private temporary directory stays."""
    if arguments != THREE:
        succeed(work, *THREE)
    programs = pathlib.Path(scope.directory())
    second = "e.example" if "--add" in arguments else "b.example"
    (programs / "openssl").write_text(f'#!/bin/sh\ncase "$*" in *{second}*) {fault} ;; esac\n'
                                      f'exec {shutil.which("openssl")} "$@"\n')
    (programs / "openssl").chmod(0o755)
    before = contents(work)
    done = init(work, *arguments, env={"PATH": f"{programs}:{os.environ['PATH']}"}, start_new_session=True)
    check(done.returncode != 0, "the run fails")
    if "KILL" in fault:
        (left,) = [*work.glob("hamok-setup.*"), *work.glob("hamok-setup/.new.*")]
        expect(left.stat().st_mode & 0o777, 0o700, "the mode of the temporary directory")
    else:
        expect(contents(work), before, "the files")
    succeed(work, *arguments)
