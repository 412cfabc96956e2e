"""Tests of owners.py: each kind of write is found outside the owner, and only there."""
import pytest

from harness.checks import check, expect
from purity import owners

pytestmark = pytest.mark.no_sanitizers

HEADERS = {
    "src/replica/state/replica_internal.h": """struct replica {
    /* Written by: state/proposer, apply/ */
    struct proposer proposer; /* its batches */
    uint64_t applied, terms[NODES + 1];
    struct sender *sender;
    /* Written by: all */
    uint64_t counter;
};""",
    "src/replica/state/session.h": "struct session {\n    /* Written by: state/proposer */\n    uint8_t ending;\n};",
}
WRITES = [
    "replica->applied = 1;", "replica->terms[i + 1] += 2;", "++step->replica->applied;", "replica->proposer.count--;",
    "replica->sender->files[1].size |= 2;", "uint64_t *applied = &replica->applied;",
    "struct sender *sender =\n link->replica->sender;", "call_session(call)->ending = 1;",
    "client->session->ending = 1;", "struct session *target = find(); target->ending = 1;",
    "replica->terms[nodes[i]] = 1;", "memset(replica->terms, 0, size);",
]
READS = [
    "if (replica->applied == 1) count = replica->applied;", "proposer_close(&replica->proposer);", "replica->counter++;",
    "const struct sender *sender = replica->sender;", "/* replica->applied = 1; */", "other->applied = 1;",
    "const struct pending *first = reply_queue_first(&session->queue);", "struct command_call call = {0};",
]
RESERVED = [
    ("struct command_call call = {.command = command};", "creates a call"),
    ("if (replica_refuses(replica, user, NULL, request, reply)) return;", "chooses its own checks"),
    ("struct pending *first = (struct pending *)reply_queue_first(queue);", "can change an entry"),
    ("void seal(struct reply_queue *queue);", "can change a reply queue"),
    ("void seal(struct proposer *proposer);", "can change the proposer"),
]


def complaints(path, code):
    return list(owners.complaints_about({**HEADERS, f"src/{path}": code}))


@pytest.mark.parametrize("code", WRITES)
def test_only_owners_write(code):
    expect(complaints("replica/state/proposer.c", code), [], "in the owner")
    for path in ("replica/state/proposer_log.c", "replica/apply.c", "server/client.c"):
        found = complaints(path, code)
        check(len(found) == 1 and found[0].startswith(f"src/{path} writes "), found)


def test_a_folder_is_an_owner():
    expect(complaints("replica/apply/batches.c", WRITES[0]), [], "in the folder")


@pytest.mark.parametrize("code", READS)
def test_all_may_read(code):
    expect(complaints("replica/apply.c", code), [], code)


@pytest.mark.parametrize("code, problem", RESERVED, ids=[problem for _, problem in RESERVED])
def test_reserved_code_is_found(code, problem):
    found = complaints("replica/apply.c", code)
    check(len(found) == 1 and problem in found[0], found)


def test_each_field_needs_an_owner():
    found = complaints("replica/state/session.h", "struct session {\n    bool closed;\n};")
    expect(found, ['session->closed has no comment "Written by" before it'], "the complaints")
