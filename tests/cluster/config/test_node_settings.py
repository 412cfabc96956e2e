"""Changes of raft-secret and cluster at run time, and what INFO tells a program that wants to store them."""
import os
import subprocess

import pytest

from harness import build, nodes, scope, shards
from harness.checks import check, expect
from harness.config_files import use_file, with_files
from harness.connection import Connection
from harness.waits import await_fact

OLD, NEW = "hidden-old", "hidden-new"


def restart(node):
    node.kill()
    node.start()
    nodes.wait_until_served([node])


def expect_refusal(node, name, value, reason):
    before = node.do("CONFIG", "GET", name)
    reply = node.do("CONFIG", "SET", name, value)
    check(reply.startswith("-ERR") and reason in reply and "hidden" not in reply, f"{name} {value}: {reply}")
    expect(node.do("CONFIG", "GET", name), before, "the value after a refusal")


def test_two_shards_rotate_without_a_failed_write():
    both = shards.Shards(build.SERVER, [2, 2], [*nodes.CALM, "--slowlog-log-slower-than", "0"], spread=True,
                         standalone=True)
    members = [node for cluster in both.clusters for node in cluster.nodes]
    for node in members:
        use_file(node)
    with both as groups:
        replies, links_down = [], [node.log().count("is down") for node in members]
        for node in members:
            expect(node.do("CONFIG", "SET", "raft-secret", shards.SECRET), "+OK", "the same secret")
        with shards.writing(groups[0].leader().standalone, replies):
            await_fact(lambda: len(replies) >= 10, "writes before the change")
            for node in members:
                expect(node.do("CONFIG", "SET", "raft-secret", NEW), "+OK", "CONFIG SET")
                count = len(replies)
                await_fact(lambda count=count: len(replies) >= count + 10, "writes between two changes")
        expect(replies, [1 + i // 2 for i in range(len(replies))], "the replies")
        expect([node.log().count("is down") for node in members], links_down, "lost links between members")
        for node in members:
            expect(node.do("CONFIG", "REWRITE"), "+OK", "CONFIG REWRITE")
            shown = [node.log(), node.do("SLOWLOG", "GET", "-1"), node.do("INFO", "everything")]
            check(NEW not in str(shown), "the secret is not shown")
            check(shards.SECRET not in node.config.read_text(encoding="utf-8"), "the file has lost the old secret")
        node = groups[1].follower()
        node.kill()
        node.command += ["--raft-secret", shards.SECRET]
        node.start()
        await_fact(lambda: "has a different raft-secret" in node.log(), "the old secret is refused")
        node.kill()
        del node.command[-2:]
        groups[1].restart(node)


def test_a_write_waits_for_a_link_between_shards():
    """The restart has closed the link, and the secrets differ when the write needs a new one."""
    both = shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True)
    first, second = (cluster.nodes[0] for cluster in both.clusters)
    use_file(first)
    use_file(second)
    with both as groups:
        for command in (("SET", "raft-secret", NEW), ("REWRITE",)):
            expect(first.do("CONFIG", *command), "+OK", "CONFIG")
        first.kill()
        groups[0].restart(first)
        with Connection(first.standalone) as client:
            client.send("INCR", shards.tag_in(shards.SLOTS - 1))
            await_fact(lambda: "has a different raft-secret" in first.log(), "the handshake fails")
            expect(second.do("CONFIG", "SET", "raft-secret", NEW), "+OK", "CONFIG SET")
            expect(client.read(), 1, "the write")


@pytest.mark.smoke
def test_refused_secrets():
    with with_files(1) as (node,):
        expect_refusal(node, "raft-secret", NEW, "can't add or remove")
        expect(node.do("CONFIG", "SET", "raft-secret", ""), "+OK", "no change")
        node.config.write_text(f"raft-secret {OLD}\nuser setter on nopass +config|set\n", encoding="utf-8")
        restart(node)
        expect_refusal(node, "raft-secret", "", "can't add or remove")
        check(node.do("CONFIG", "SET", "raft-secret", NEW, "hz", "x").startswith("-ERR"), "another pair is wrong")
        with Connection(node) as client:
            expect(client.ask("AUTH setter x"), "+OK", "AUTH")
            check("CONFIG GET" in client.do("CONFIG", "SET", "raft-secret", NEW), "a user that cannot read it")
            expect(node.do("CONFIG", "GET", "raft-secret")[1], OLD, "the secret")
            expect(node.do("ACL", "SETUSER", "setter", "+config|get"), "+OK", "ACL SETUSER")
            expect(client.do("CONFIG", "SET", "raft-secret", NEW), "+OK", "a user that can read it")
        node.command += ["--raft-secret", OLD]
        restart(node)
        expect_refusal(node, "raft-secret", OLD, "command line")


def test_secret_in_an_included_file(directory):
    included = directory / "included.conf"
    included.write_text(f"raft-secret {OLD}\n", encoding="utf-8")
    with with_files(1, lines=["raft-secret hidden-first", f"include {included}"]) as (node,):
        expect(node.do("CONFIG", "SET", "raft-secret", NEW), "+OK", "CONFIG SET")
        reply = node.do("CONFIG", "REWRITE")
        check(reply.startswith("-ERR") and "an included file overrides raft-secret" in reply, reply)
        node.config.write_text(f"include {included}\n", encoding="utf-8")
        expect(node.do("CONFIG", "REWRITE"), "+OK", "the new line comes after the include")
        restart(node)
        expect(node.do("CONFIG", "GET", "raft-secret")[1], NEW, "the secret after a restart")


def test_secret_file_is_reloaded(directory):
    path = directory / "secret"
    path.write_text(OLD, encoding="utf-8")
    with nodes.Cluster(build.SERVER, 2, ["--raft-secret-file", str(path)]) as (first, second):
        expect_refusal(first, "raft-secret", NEW, "raft-secret-file")
        path.write_text("", encoding="utf-8")
        await_fact(lambda: "Keeping the previous raft-secret" in first.log(), "a warning of the empty file")
        expect(first.do("CONFIG", "GET", "raft-secret")[1], OLD, "the secret")
        path.write_text(NEW + "\n", encoding="utf-8")
        await_fact(lambda: first.do("CONFIG", "GET", "raft-secret")[1] == NEW, "the new secret")
        restart(second)
        expect(first.log().count("Keeping the previous"), 1, "warnings")
        check("hidden" not in first.log(), "the log has no secret")


def test_cluster_list():
    with with_files(1, ["--raft-secret", OLD]) as (first,):
        second = nodes.Node(build.SERVER, nodes.free_port([]), first.directory + "-2",
                            ["--raft-secret", OLD, "--join", "%s:%d" % first.address])
        one, two = ("%s:%d" % node.address for node in (first, second))
        expect_refusal(first, "cluster", f"{one},{two}", "only one voter")
        use_file(second)
        second.start()
        await_fact(lambda: all(b"raft_num_voting_nodes:2" in node.ask("INFO raft") for node in (first, second)),
                   "two voters")
        for value, reason in ((one, f"omits the member {two}"), (f"{one},{two},{one}", "twice"),
                              (f"{one},{two},h:60000", "port"), ("nonsense", "same list")):
            expect_refusal(first, "cluster", value, reason)
        for node in (first, second):
            expect(node.do("CONFIG", "SET", "cluster", f"{one},{two}"), "+OK", "CONFIG SET")
            expect(node.do("CONFIG", "REWRITE"), "+OK", "CONFIG REWRITE")
            expect_refusal(node, "cluster", "", "omits the member")
            restart(node)
            expect(node.do("CONFIG", "GET", "cluster")[1], f"{one},{two}", "the list after a restart")
        empty = subprocess.run([*second.command, "--dir", scope.directory(), "--check-config"],
                               capture_output=True, text=True, check=False)
        expect(empty.returncode, 0, f"an empty node accepts the file: {empty.stderr}")


def test_info_tells_of_the_files(directory):
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        expect(client.info("config_file_writable"), "0", "without a file")
    folder = directory / "etc"
    folder.mkdir()
    (folder / "hamok.conf").touch()
    single = nodes.Cluster(build.SERVER, 1)
    single.nodes[0].command.insert(1, str(folder / "hamok.conf"))
    with single as (node,), Connection(node) as client:
        volume = os.statvfs(node.directory)
        check(0 < int(client.info("disk_free_bytes")) <= volume.f_blocks * volume.f_frsize, "the free space")
        expect([client.info("config_file_writable"), client.ask("CONFIG REWRITE")], ["1", "+OK"], "with a file")
        folder.rename(directory / "moved")
        await_fact(lambda: client.info("config_file_writable") == "0", "without its directory")
        check(client.ask("CONFIG REWRITE").startswith("-ERR"), "CONFIG REWRITE agrees")


def test_unlisted_directives_keep_working():
    """Only tests need these, so the manual omits them. A release has documented them, so files may have them."""
    in_file = {"raft-inflight-batches": "7", "raft-inflight-bytes": "2097152", "raft-log-memory": "3145728",
               "raft-snapshot-memory": "131072"}
    as_options = {"raft-give-up-timeout": "31000", "raft-sealed-timeout": "61000", "raft-output-pause": "4096"}
    write_manual = build.DIRECTORY / "src/manual/write_manual"
    pages = (subprocess.check_output([write_manual, "conf"], text=True).replace("\\-", "-"),
             (build.ROOT / "docs/reference/directive-list.md").read_text(encoding="utf-8"))
    options = [word for name, value in as_options.items() for word in (f"--{name}", value)]
    with with_files(1, options, [f"{name} {value}" for name, value in in_file.items()]) as (node,):
        shown = node.do("CONFIG", "GET", "raft-*")
        for name, value in (in_file | as_options).items():
            expect(shown[shown.index(name) + 1], value, name)
            check(all("raft-secret" in page and name not in page for page in pages), f"no page lists {name}")
        expect(node.do("CONFIG", "SET", "raft-snapshot-memory", "1mb"), "+OK", "CONFIG SET")
        expect(node.do("CONFIG", "GET", "raft-snapshot-memory")[1], "1048576", "the new value")
