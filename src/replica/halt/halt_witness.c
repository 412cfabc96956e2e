/* halt_witness.c: a witness's part in skipping a command that crashes the apply (SAFETY 31).
 *
 * A witness never halts, but an automatic skip needs every member's promise. The node may have
 * been a data node earlier, and its apply marker is inexact after every reboot. So it stores the
 * index from which it is certain to have applied nothing, in the file `skips`. A data node removes
 * that index from the file before it applies anything (halt.c). */
#include "src/replica/halt/halt_internal.h"

void halt_witness_note_unapplied(struct replica *replica, uint64_t first_index) {
    struct halt *halt = &replica->halt;
    if (halt->unapplied_from != 0) return;
    halt->unapplied_from = first_index;
    halt->is_dirty = true;
}

bool halt_witness_is_sure(const struct replica *replica, uint64_t index) {
    uint64_t from = replica->halt.unapplied_from;
    return from != 0 && from <= index;
}

void halt_witness_promise(struct replica *replica, const struct halt_report *leader) {
    struct halt *halt = &replica->halt;
    struct skip promise = leader->promise;
    uint64_t index = promise.position.index;
    bool is_asked = leader->kind == HALT_PROMISED && index == leader->needed_index &&
                    raft_commit_index(replica->raft) >= index &&
                    skips_last_decision(&halt->skips, index) == promise.decided_index;
    if (!is_asked || index <= replica->snapshots.position.index ||
        !halt_witness_is_sure(replica, index) || skips_find_promise(&halt->skips, index) != NULL)
        return;
    promise.is_of_witness =
        !INJECTED(replica->config.planted_witness, WITNESS_PLANTED_VOID_PROMISE);
    halt->is_dirty |= skips_add(&halt->skips, &promise);
}
