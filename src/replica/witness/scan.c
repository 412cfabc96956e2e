/* scan.c: a witness's replacement for the apply.
 *
 * The core frees entries and compacts only up to the applied index, so a witness reports scanned
 * entries to it as applied. It follows the members, the origins, the feature level, the decisions
 * to skip a command, and the stamps. It never looks into a batch. */
#include "src/replica/witness/witness_internal.h"

static void scan_origin(struct replica *replica, uint64_t index, struct bytes body) {
    struct origin origin;
    if (!origin_body_read(body, &origin)) return;
    origin.id = index;
    if (!origins_open(&replica->origins, origin, NULL, NULL)) return;
    replica->roles.is_outdated = true;
    if (memcmp(origin.uuid, replica->config.node_uuid, sizeof(origin.uuid)) != 0) return;
    if (origin.nonce == replica->proposer.nonce) {
        proposer_open_origin(&replica->proposer, index);
        replica->statistics.origins_opened++;
        /* This entry is newer than any that an earlier process of this node can have applied. */
        halt_witness_note_unapplied(replica, index);
    } else if (replica->proposer.origin != 0) {
        replica_renew_origin(replica); /* A late request of an earlier process has replaced it. */
    }
}

static void scan_members(struct replica *replica, struct bytes body) {
    struct members members;
    enum error error = members_decode(body, &members);
    CHECK(error == ERROR_NONE); /* entry_validate() has decoded it before. */
    replica_apply_members(replica, &members);
}

void witness_scan_entry(struct replica *replica, const char *image) {
    struct entry_header header;
    entry_header_read(image, &header);
    replica_advance_applied(replica, &header);
    storages_set_now(replica->storages, (int64_t)header.stamp_ms);
    replica_snapshots_note_entry(replica, image, 0);

    if (header.type == ENTRY_CONFIG)
        scan_members(replica, entry_body(image));
    else if (entry_is_of_kind(image, REPLICA_ENTRY_ORIGIN))
        scan_origin(replica, header.index, entry_body(image));
    else if (entry_is_of_kind(image, REPLICA_ENTRY_LEVEL))
        replica_apply_level(replica, entry_body(image));
    else if (entry_is_of_kind(image, REPLICA_ENTRY_SKIP))
        replica_apply_decision(replica, image);
}

struct witness_status replica_witness_status(const struct replica *replica) {
    const struct witness *witness = replica->witness;
    if (!replica->config.is_witness) return (struct witness_status){0};
    bool is_sourceless = witness->fetch.wanted_index != 0 && witness->fetch.source == 0;
    return (struct witness_status){
        .participates = replica_data_leader(replica) != 0 && replica->proposer.origin != 0 &&
                        !replica->is_removed,
        .wanted_index = witness->fetch.wanted_index,
        .source = witness->fetch.source,
        .sourceless_us = is_sourceless ? replica->now.now_us - witness->fetch.sourced_us : 0,
        .replaces_files = witness->fetch.wanted_generation != 0,
        .disagreement_index = witness->disagreement_index,
        .scrubs = replica->scrub->completed,
        .scrub_errors = replica->scrub->errors,
    };
}
