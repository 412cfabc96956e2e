/* joining.c: the leader of a group with `cluster-meet` sends MEET to each address in turn, until it
 * can join. If all of them are waiting too, the group that claims slot 0 forms the cluster.
 *
 * It does not propose a JOIN that would be refused, and logs the reason instead. A group that has
 * not joined is known to no shard, so it can be wiped and started again. */
#include "base/crc64.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/shards/claim_commands.h"

/* What a round has found, in ascending order of importance. */
enum finding { FINDING_ALL_WAIT, FINDING_NO_ANSWER, FINDING_REFUSED, FINDING_CONFLICT };

enum { MANUAL_MEET_US = 5 * 1000 * 1000 }; /* longer than CLUSTER MEET waits */

static const char waits_text[] = "has not joined a cluster yet";

static struct shard_claiming *claiming_of(struct replica *replica) {
    return &shards_links(replica)->claiming;
}

static bool claims_slot_0(const struct replica *replica) {
    return storages_shards(replica->storages)->claims.claimed[0];
}

void joining_tend(struct replica *replica) {
    struct shard_claiming *claiming = claiming_of(replica);
    if (!storages_shards(replica->storages)->claims.is_discarding ||
        claiming->discard_index > replica->applied_index)
        return;
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_DISCARD);
    claiming->discard_index = shards_propose_buffer(replica, &entry);
}

/* Of two groups that claim slot 0, only the one with the lower id forms the cluster. */
const char *joining_refusal(struct replica *replica, const struct shard_id *asker) {
    struct shard_id own = shards_own_id(replica);
    if (claims_slot_0(replica) && memcmp(&own, asker, sizeof(own)) < 0)
        return "claims slot 0, but has not formed the cluster yet: see its INFO cluster";
    return waits_text;
}

/* --- findings --------------------------------------------------------------------------------- */

static struct bytes without_prefix(struct bytes error) {
    const struct bytes prefix = BYTES("ERR ");
    bool has_prefix = bytes_equal(bytes_slice(error, 0, prefix.size), prefix);
    return has_prefix ? bytes_slice(error, prefix.size, SIZE_MAX) : error;
}

static void report_error(struct replica *replica, struct bytes error) {
    char text[SHARD_REASON_SIZE];
    shard_reason_copy(text, without_prefix(error));
    claiming_report_problem(replica, text);
}

static void note_finding(struct replica *replica, enum finding finding,
                         const struct shard_address *address, struct bytes error) {
    struct shard_claiming *claiming = claiming_of(replica);
    if (finding <= claiming->finding) return;
    struct buffer text = {0};
    if (finding != FINDING_CONFLICT)
        buffer_append_format(&text, "can't meet %s:%u: ", address->host, address->port);
    buffer_append_bytes(&text, without_prefix(error));
    claiming->finding = (uint8_t)finding;
    shard_reason_copy(claiming->problem, buffer_bytes(&text));
    buffer_clear(&text);
}

static void note_refusal(struct replica *replica, const struct shard_address *address,
                         struct bytes error) {
    struct bytes waits = bytes_of_text(waits_text);
    bool is_waiting = error.size >= waits.size &&
                      bytes_equal(bytes_slice(error, error.size - waits.size, SIZE_MAX), waits);
    if (!is_waiting && !replica->shard_links->meeting.is_own_group)
        note_finding(replica, FINDING_REFUSED, address, error);
}

/* --- one address ------------------------------------------------------------------------------ */

static void list_own(const struct replica *replica, struct shard_members *members) {
    replica->config.shards.list_members(replica->config.shards.context, members);
}

static bool is_own_address(const struct replica *replica, const struct shard_address *address) {
    struct shard_members members;
    list_own(replica, &members);
    for (uint32_t i = 0; i < members.count; i++)
        if (shard_address_equal(&members.at[i].address, address)) return true;
    return false;
}

/* It would otherwise report a healthy cluster until that shard is found to be unreachable. */
static bool replaces_shard(const struct replica *replica, const struct shard_report *report,
                           struct buffer *error) {
    struct shard_members members;
    list_own(replica, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        const struct shard_address *address = &members.at[i].address;
        if (!shard_report_has_address(report, address)) continue;
        buffer_append_format(error,
                             "%s:%u belongs to a shard that has lost its data: start it from its "
                             "old directories, or stop its nodes and run hamok shard remove --lost",
                             address->host, address->port);
        return true;
    }
    return false;
}

/* A lost shard that starts with its old `cluster-slots` would otherwise take the slots, empty, as
 * soon as they are held for its backup. */
static bool empties_lost_slots(const struct replica *replica, const struct shard_report *report,
                               struct buffer *error) {
    const struct shard_claims *claims = &storages_shards(replica->storages)->claims;
    if (claims->backup != 0 || claims->accepts_any_backup ||
        storages_db_size(replica->storages, 0) > 0 || whole_databases_have_keys(replica->storages))
        return false;
    struct wire wire = {.rest = report->runs};
    struct slot_run run;
    for (uint32_t from = 0; slot_run_take(&wire, report->record_count, &from, &run);) {
        if (run.epoch == EPOCH_FIRST || !slot_mask_has_any(claims->claimed, run.range)) continue;
        buffer_append_format(error,
                             "this group is empty, but claims the slots of a lost shard: start "
                             "it from that shard's backup, or give up their keys with CLUSTER "
                             "CLAIMSLOTS FORCE");
        return true;
    }
    return false;
}

/* The answer is this group's id, and then the WELCOME. */
static bool accepts_welcome(struct replica *replica, const struct shard_address *address,
                            struct bytes answer) {
    struct shard_report report;
    struct buffer error = {0};
    if (!shard_report_read(bytes_slice(answer, sizeof(struct shard_id), SIZE_MAX), &report))
        buffer_append_format(&error, "the cluster's answer is malformed");
    else if (!replaces_shard(replica, &report, &error) &&
             claims_fit_report(replica->storages, &report, &error) &&
             !empties_lost_slots(replica, &report, &error))
        return true;
    note_finding(replica, FINDING_CONFLICT, address, buffer_bytes(&error));
    buffer_clear(&error);
    return false;
}

/* MEET_REFUSED: go on with the next address. */
static enum meet_progress ask(struct replica *replica, const struct shard_address *address,
                              struct buffer *argument) {
    struct shard_claiming *claiming = claiming_of(replica);
    if (claiming->ticket == 0) {
        if (is_own_address(replica, address)) return MEET_REFUSED;
        claiming->ticket = replica_meet_begin(replica, address);
        claiming->began_us = replica->now.now_us;
    }
    struct bytes answer;
    enum meet_progress progress = replica_meet_poll(replica, claiming->ticket, &answer);
    if (progress == MEET_WAITING) {
        if (replica->now.now_us - claiming->began_us < replica->config.shards.report_us)
            return MEET_WAITING;
        note_finding(replica, FINDING_NO_ANSWER, address, BYTES("it does not answer"));
    } else if (progress != MEET_ANSWERED) {
        note_refusal(replica, address, answer);
    } else if (accepts_welcome(replica, address, answer)) {
        buffer_append_bytes(argument, answer);
        return MEET_ANSWERED;
    }
    claiming->ticket = 0;
    return MEET_REFUSED;
}

/* --- rounds ----------------------------------------------------------------------------------- */

static void end_round(struct replica *replica, uint64_t rest_us) {
    struct shard_claiming *claiming = claiming_of(replica);
    claiming->next_address = 0;
    claiming->ticket = 0;
    claiming->finding = FINDING_ALL_WAIT;
    claiming->rest_until_us = replica->now.now_us + rest_us;
}

/* The slot index is built in the background, and the check of the keys needs it. */
static bool may_begin_round(struct replica *replica) {
    if (storages_build_slot_index(replica->storages, 0) ||
        storages_shards(replica->storages)->claims.is_discarding)
        return false;
    struct buffer error = {0};
    bool may_join = claims_may_join(replica->storages, &error);
    if (!may_join) {
        report_error(replica, buffer_bytes(&error));
        end_round(replica, replica->config.shards.report_us);
    }
    buffer_clear(&error);
    return may_join;
}

/* A node has one meeting at a time, and an operator's CLUSTER MEET goes first. */
static bool yields_to_operator(struct replica *replica) {
    struct shard_claiming *claiming = claiming_of(replica);
    uint64_t ticket = replica->shard_links->meeting.ticket;
    if (ticket == claiming->seen_ticket) return false;
    claiming->seen_ticket = ticket;
    end_round(replica, MANUAL_MEET_US);
    return true;
}

/* After CONFIG SET, the rest of a round could skip an address and form a second cluster. */
static void note_addresses(struct replica *replica, struct bytes addresses) {
    struct crc64 crc;
    crc64_init(&crc);
    crc64_add(&crc, addresses);
    struct shard_claiming *claiming = claiming_of(replica);
    if (crc.sum != claiming->addresses_sum && claiming->ticket != 0) end_round(replica, 0);
    claiming->addresses_sum = crc.sum;
}

static const char *form_cluster(struct replica *replica, struct buffer *argument) {
    struct claim_request request = {.flags = CLAIM_FIRST | CLAIM_SAME_SLOTS,
                                    .self = shards_own_id(replica)};
    uint64_t id[2] = {random_next(&replica->random), random_next(&replica->random)};
    memcpy(&request.cluster, id, sizeof(request.cluster));
    claim_request_write(&request, argument);
    return "CLAIM";
}

const char *replica_join_poll(struct replica *replica, const struct shard_address *addresses,
                              uint32_t count, struct buffer *argument) {
    if (!shard_state_is_joining(storages_shards(replica->storages)) || !shards_are_led(replica))
        return NULL;
    shards_note_term(replica);
    struct shard_claiming *claiming = claiming_of(replica);
    if (yields_to_operator(replica) || replica->now.now_us < claiming->rest_until_us) return NULL;
    note_addresses(replica, bytes_of((const char *)addresses, count * sizeof(*addresses)));
    if (claiming->next_address == 0 && claiming->ticket == 0 && !may_begin_round(replica))
        return NULL;
    enum meet_progress progress = MEET_REFUSED;
    while (claiming->next_address < count &&
           (progress = ask(replica, &addresses[claiming->next_address], argument)) == MEET_REFUSED)
        claiming->next_address++;
    claiming->seen_ticket = replica->shard_links->meeting.ticket;
    if (progress == MEET_WAITING) return NULL;
    bool do_all_wait = claiming->finding == FINDING_ALL_WAIT;
    end_round(replica, replica->config.shards.retry_us);
    if (progress == MEET_ANSWERED) return "JOIN";
    if (do_all_wait && (count == 0 || claims_slot_0(replica)))
        return form_cluster(replica, argument);
    claiming_report_problem(
        replica, !do_all_wait ? claiming->problem
                              : "no group of cluster-meet is in a cluster yet: start the "
                                "one that claims slot 0, or run CLUSTER CLAIMSLOTS FIRST");
    return NULL;
}

void replica_join_failed(struct replica *replica, struct bytes error) {
    if (!shard_state_is_joining(storages_shards(replica->storages)) || !shards_are_led(replica))
        return;
    report_error(replica, error);
    end_round(replica, replica->config.shards.report_us);
}
