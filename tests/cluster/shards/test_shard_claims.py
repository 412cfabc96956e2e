"""Groups that are set up and restored with cluster-slots, cluster-meet and CLUSTER CLAIMSLOTS."""
import contextlib
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.sentinels import fields
from harness.shards import do, even_ranges, is_error, key_slot, tag_in
from harness.waits import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.no_sanitizers

NOT_SERVED = "-CLUSTERDOWN Hash slot not served"
KEYS = {f"key:{number}": f"value {number}" for number in range(200)}


class Setup(shards.Shards):
    """Groups that are not started yet."""

    def __enter__(self):
        return self.groups


def configure(group, *arguments):
    for node in group:
        node.command += arguments


def meet_all(groups):
    for group in groups:
        configure(group, "--cluster-meet", *(f"127.0.0.1:{each[0].address[1]}" for each in groups))


def start(*groups):
    for group in groups:
        for node in group:
            node.start()


def wipe(group, backup=None):
    """Only the group's first node gets the file."""
    for node in group:
        node.kill()
        shutil.rmtree(node.directory)
        os.makedirs(node.directory)
    if backup is not None:
        with open(os.path.join(group[0].directory, "dump.rdb"), "wb") as file:
            file.write(backup)


def save(group):
    node = group.leader()
    expect(do(node, "SAVE"), "+OK", "SAVE")
    with open(os.path.join(node.directory, "dump.rdb"), "rb") as file:
        return file.read()


def take_cut(groups):
    """Each group's file."""
    def back_up():
        reply = groups[0].do("CLUSTER", "BACKUP")
        return None if is_error(reply) else fields(reply)["id"]

    pattern = f"cluster-backups/backup-{wait_until(back_up, 'CLUSTER BACKUP')}-*.rdb"
    return [next(path for node in group for path in pathlib.Path(node.directory).glob(pattern)).read_bytes()
            for group in groups]


def cluster_info(node):
    """Empty while the node cannot answer."""
    with contextlib.suppress(OSError):
        reply = do(node, "CLUSTER", "INFO")
        if not is_error(reply):
            return dict(line.split(":", 1) for line in reply.splitlines())
    return {}


def await_info(groups, field, text):
    for node in (node for group in groups for node in group.running()):
        wait_until(lambda node=node: text in cluster_info(node).get(field, ""), f"{field} has {text!r}")


def await_ok(groups):
    ranges = shards.await_agreement(groups)
    await_info(groups, "cluster_state", "ok")
    return ranges


def check_keys(groups, what):
    with shards.Client(*groups) as client:
        expect({key: client.do("GET", key) for key in KEYS}, KEYS, what)


def set_up(groups):
    """All groups have the same list. The first waits for the others' answers."""
    meet_all(groups)
    for group, (first, last) in zip(groups, even_ranges(len(groups))):
        configure(group, "--cluster-slots", f"{first}-{last}")
    start(groups[0])
    await_info(groups[:1], "cluster_claim_problem", "it does not answer")
    expect(groups[0].do("SET", tag_in(0), 1), NOT_SERVED, "a write before the cluster is formed")
    expect(groups[0].do("CLUSTER", "SLOTS"), [], "its map")
    start(*groups[1:])
    expect(await_ok(groups), [[each] for each in even_ranges(len(groups))], "the slots of the directives")
    expect([name for name in cluster_info(groups[1][0]) if "claim" in name or "vacant" in name], [], "extra fields")
    with shards.Client(*groups) as client:
        for key, value in KEYS.items():
            client.do("SET", key, value)
    shards.migrate(groups[0], groups[1], (4000, 4999))  # Now the directives are outdated.
    return await_ok(groups)


def try_lost_shard(groups, backup, ranges):
    lost, heir = groups[0], groups[1]
    lost_id = lost.node_id()
    wipe(lost)
    start(lost)
    await_info([lost], "cluster_claim_problem", "belongs to a shard that has lost its data")
    expect(cluster_info(lost[0])["cluster_state"], "fail", "the state of a first shard without its directories")
    expect(lost.do("SET", tag_in(0), 1), NOT_SERVED, "a write to it")
    wait_until(lambda: "This group is waiting for slots: 127.0.0.1" in lost[0].log(), "the reason is logged")

    wipe(lost, backup)
    wait_until(lambda: heir.do("CLUSTER", "FORGET", lost_id, "FORCE", "VACANT") == "+OK", "FORCE VACANT")
    await_info(groups[1:], "cluster_slots_vacant", "4461")
    for group in groups[1:]:
        info = cluster_info(group.leader())
        expect((info["cluster_state"], info["cluster_slots_assigned"]), ("fail", "11923"), "vacant slots")
        expect(group.do("CLUSTER", "SLOTS")[0][0], 4000, "the first slot in CLUSTER SLOTS")
    expect(heir.do("GET", tag_in(0)), NOT_SERVED, "a read of a vacant slot")
    expect(cluster_info(heir.leader())["cluster_vacant_ranges"], "0-3999 5000-5460", "the vacant slots")
    start(lost)
    expect(await_ok(groups), ranges, "the slots of the file replace cluster-slots")
    check_keys(groups, "the keys after the restore of one shard")


def try_restore_of_all(groups, ranges):
    """The holder's clients are paused, so the claim is open when the claimer's leader is killed."""
    first, second, third = groups
    older, backups = take_cut(groups), take_cut(groups)
    for group, backup in zip(groups, backups):
        wipe(group, backup)
    start(first)
    await_info([first], "cluster_claim_problem", "it does not answer")
    expect(first.do("CLUSTER", "CLAIMSLOTS", "FIRST"), "+OK", "a cluster is formed without the others")
    expect(first.do("CLIENT", "PAUSE", 600000, "WRITE"), "+OK", "CLIENT PAUSE")
    start(second)
    wait_until(first.jobs, "the claim's job")
    key = next(key for key in KEYS if 4000 <= key_slot(key) <= 4999)
    check(is_error(second.do("GET", key), "-MOVED"), "a key is not served before its slot has arrived")
    dead = second.kill_leader()
    first.kill_leader()
    first.restart()
    expect(first.do("CLIENT", "UNPAUSE"), "+OK", "CLIENT UNPAUSE")
    second.restart(dead)
    await_info([first, second], "cluster_slots_vacant", "5462")

    wipe(third)
    start(third)
    await_info([third], "cluster_claim_problem", "has no file of that backup")
    wipe(third, older[2])
    start(third)
    await_info([third], "cluster_claim_problem", "has a file of another cut")
    wipe(third, backups[2])
    start(third)
    expect(await_ok(groups), ranges, "the slots after the restore of all shards")
    check_keys(groups, "the keys after the restore of all shards")
    check(nodes.equal_states(second), "the nodes agree")


def try_outdated_backup(groups, backup):
    """The file is from before a migration, so a part of its slots is served elsewhere."""
    heir, _, lost = groups
    shards.migrate(lost, heir, (16000, 16383))
    ranges = await_ok(groups)
    lost_id = lost.node_id()
    wipe(lost, backup)
    wait_until(lambda: heir.do("CLUSTER", "FORGET", lost_id, "FORCE", "VACANT") == "+OK", "FORCE VACANT")
    start(lost)
    await_info([lost], "cluster_claim_problem", "claims slot 16000, which is not vacant")
    check(is_error(lost.do("CLUSTER", "CLAIMSLOTS", 10922, 15999), "-ERR this group has keys"), "without DISCARD")
    expect(lost.do("CLUSTER", "CLAIMSLOTS", "DISCARD", 10922, 15999), "+OK", "DISCARD")
    expect(await_ok(groups), ranges, "the slots after DISCARD")
    check_keys(groups, "the keys after DISCARD")
    expect(sum(group.do("DBSIZE") for group in groups), len(KEYS), "the number of keys")


@pytest.mark.long
def test_restores():
    with Setup(build.SERVER, [1, 3, 1]) as groups:
        ranges = set_up(groups)
        backups = [save(group) for group in groups]
        try_lost_shard(groups, backups[0], ranges)
        try_restore_of_all(groups, ranges)
        try_outdated_backup(groups, backups[2])
    try_late_directives()


def try_late_directives():
    """Without the directives a group has all slots, and they do not apply later."""
    with Setup(build.SERVER, [1]) as (group,):
        start(group)
        expect(await_ok([group]), [[(0, 16383)]], "the slots")
        group[0].kill()
        configure(group, "--cluster-meet", f"127.0.0.1:{nodes.free_port([])}")
        group.restart()
        expect(group.do("SET", tag_in(0), 1), "+OK", "a write after cluster-meet was added")


@pytest.mark.smoke
def test_commands():
    with shards.Shards(build.SERVER, [1, 1], meet=False) as (first, second):
        low, high = tag_in(0, 99), tag_in(9000, 9999)
        first.do("SET", low, "low")
        second.do("SET", high, "high")
        first.do("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all", "-@admin")
        check("no permissions" in first.do("ACL", "DRYRUN", "app", "CLUSTER", "CLAIMSLOTS", "NONE"), "it is @admin")
        host, port = first[0].address
        for group, line, reply in (
                (first, "ADDSLOTS 1", "-ERR 'cluster|addslots' is not supported"),
                (first, "CLAIMSLOTS FIRST", "-ERR this group has no claim yet"),
                (first, "CLAIMSLOTS FIRST DISCARD 0 1", "-ERR syntax error"),
                (first, "CLAIMSLOTS 1", "-ERR syntax error"),
                (first, "CLAIMSLOTS 0 16384", "-ERR Invalid or out of range slot"),
                (first, "CLAIMSLOTS 9 5", "-ERR start slot number 9 is greater than end slot number 5"),
                (first, "CLAIMSLOTS 0 5 5 9", "-ERR Slot 5 specified multiple times"),
                (first, "CLAIMSLOTS FIRST NONE", f"-ERR this group has keys in slot {key_slot(low)}"),
                (first, "CLAIMSLOTS FIRST 0 7999", "+OK"),
                (first, "CLAIMSLOTS FIRST 0 7999", "-ERR this group is a shard already"),
                (second, "CLAIMSLOTS 7999 9999", "+OK"),
                (second, f"MEET {host} {port}", "-ERR this group claims slot 7999, which is not vacant"),
                (second, "CLAIMSLOTS 8000 9999", "+OK"),
                (second, f"MEET {host} {port}", "+OK"),
                (second, "ADDSLOTS 16000", f"-ERR Slot 16000 is held by another shard: send the command to {host}"),
                (first, "ADDSLOTS 16000 5", "-ERR Slot 5 is already busy"),
                (first, "ADDSLOTSRANGE 1 2 3", "-ERR wrong number of arguments"),
                (first, "FORGET x FORCE x", "-ERR syntax error"),
                (first, "ADDSLOTS 10000 10001", "+OK"),
                (first, "ADDSLOTSRANGE 10002 16383", "+OK")):
            expect(group.do("CLUSTER", *line.split())[:len(reply)], reply, line)
        expect(await_ok([first, second]), [[(0, 7999), (10000, 16383)], [(8000, 9999)]], "the slots")
        expect([first.do("GET", low), second.do("GET", high)], ["low", "high"], "the keys")


def test_passwords():
    """The cluster refuses a group without a password, so the join has to wait for the group's users."""
    with Setup(build.SERVER, [1, 1], ["--user", "default", "on", ">secret", "~*", "&*", "+@all"]) as (first, second):
        configure(first, "--cluster-slots", "0-99,100")
        configure(second, "--cluster-slots", "101-16383", "--cluster-meet", f"127.0.0.1:{first[0].address[1]}")
        start(first, second)
        wait_until(lambda: "finished: 16283 slots" in first[0].log(), "the claim succeeds", first + second)
        check("requires a password" not in second[0].log(), "no MEET was sent before the users were set")


def test_large_catalog():
    """JOIN carries all functions in one argument, which the limits for clients must not refuse."""
    limits = ["--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "1mb"]
    with Setup(build.SERVER, [1, 1], limits) as (first, second):
        first.restart()
        for name in ("one", "two"):
            code = f"#!lua name={name}\nredis.register_function('{name}', function() return 1 end)\n--"
            expect(first.do("FUNCTION", "LOAD", code + "x" * 600000), name, "a large library")
        configure(second, "--cluster-meet", f"127.0.0.1:{first[0].address[1]}")
        start(second)
        await_ok([first, second])
        expect(second.do("FCALL", "two", 0), 1, "a function of the cluster")


def test_first_moment():
    """No write succeeds, from the first connection on, also if the bootstrap is interrupted."""
    with Setup(build.SERVER, [3]) as (group,):
        configure(group, "--cluster-meet", f"127.0.0.1:{nodes.free_port([])}")
        replies = set()

        def write_until_logged(*texts):
            replies.update(node.ask("SET key value").partition(b" ")[0] for node in group)
            return any(text in node.log() for node in group for text in texts)

        start(group)
        wait_until(lambda: write_until_logged("Ready to accept", "This group claims"), "the bootstrap", group)
        for node in group:
            node.kill()
        start(group)
        wait_until(lambda: write_until_logged("it does not answer"), "the first round", group)
        check(b"+OK\r\n" not in replies, f"the replies to SET: {replies}")
        expect((group.do("SET", "key", "value"), group.do("DBSIZE")), (NOT_SERVED, 0), "the group that waits")


def test_meet_changes_at_run_time(directory):
    with Setup(build.SERVER, [1, 1]) as (first, second):
        config = directory / "hamok.conf"
        config.write_text(f"cluster-enabled yes\ncluster-meet 127.0.0.1:{nodes.free_port([])}\n")
        second[0].command.insert(1, str(config))
        start(first, second)
        addresses = ["%s:%d" % group[0].address for group in (second, first)]
        expect(first.do("CONFIG", "SET", "cluster-enabled", "no"), "+OK", "a plain group")
        for group, value, error in ((first, addresses[0], "require cluster mode"), (second, "host", "give one or"),
                                    (second, "127.0.0.1:60000", "a port above 55535")):
            check(error in group.do("CONFIG", "SET", "cluster-meet", value), value)
        expect(first.do("CONFIG", "SET", "cluster-enabled", "yes"), "+OK", "cluster mode")
        expect(second.do("CONFIG", "SET", "cluster-meet", " ".join(addresses)), "+OK", "the corrected list")
        await_ok([first, second])
        expect(second.do("CONFIG", "STORE", "cluster-meet"), "+OK", "CONFIG STORE")
        check(all(address in config.read_text() for address in addresses), config.read_text())


def test_mistakes():
    for arguments, text in ((["--cluster-slots", "5-4"], "give slots from 0 to 16383"),
                            (["--cluster-slots", "16384"], "give slots from 0 to 16383"),
                            (["--cluster-meet", "host"], "give one or more addresses"),
                            (["--cluster-slots", "1"], "require cluster mode"),
                            (["--cluster-enabled", "yes", "--cluster-meet", "127.0.0.1:60000"], "a port above 55535")):
        with Setup(build.SERVER, [1]) as ((node,),):
            os.makedirs(node.directory)
            result = subprocess.run([*node.command[:5], *arguments], capture_output=True, text=True, check=False,
                                    timeout=PATIENCE_SECONDS)
            check(result.returncode != 0 and text in result.stdout + result.stderr, f"{arguments}: {result}")
