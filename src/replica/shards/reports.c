/* reports.c: the leader exchanges reports (storages/shards/shard_report.h) with the other shards,
 * and logs what is new in theirs. It also notices who is unreachable, and when it may take over the
 * slots of a lost shard. */
#include "base/hash.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/shards/shard_report.h"

enum { UNREACHABLE_REPORTS = 3 }; /* that were missed */

static void list_members(const struct replica *replica, struct buffer *out) {
    const struct shard_config *config = &replica->config.shards;
    struct shard_members members;
    config->list_members(config->context, &members);
    shard_members_encode(&members, out);
}

/* A report of a recovered shard declares its former id lost, and the target of its last step would
 * drop the only copy of those keys. */
static bool may_report(const struct shard_state *state) {
    return !shard_state_uses_former_id(state);
}

void reports_write(struct replica *replica, struct buffer *out) {
    struct buffer members = {0};
    list_members(replica, &members);
    struct shard_self self = {.term = raft_term(replica->raft),
                              .serial = ++shards_links(replica)->serial,
                              .members = buffer_bytes(&members)};
    shard_report_write(storages_shards(replica->storages), &self, out);
    buffer_clear(&members);
}

/* `receiver` is the index of a record, or SHARD_NOBODY. */
static void write_message(struct replica *replica, uint8_t receiver, bool asks,
                          struct buffer *out) {
    wire_put_u8(out, asks);
    reports_write(replica, out);
    struct shard_status status = statuses_own(replica);
    status.knows_receiver = receiver != SHARD_NOBODY;
    shard_status_write(&status, out);
}

static uint64_t propose_about(struct replica *replica, enum shard_entry_kind kind,
                              const struct shard_id *id, struct bytes rest) {
    struct buffer entry = {0};
    wire_put_u8(&entry, (uint8_t)kind);
    if (id != NULL) buffer_append(&entry, id, sizeof(*id));
    buffer_append_bytes(&entry, rest);
    return shards_propose_buffer(replica, &entry);
}

/* --- lost shards ------------------------------------------------------------------------------ */

/* A hash of the lost shards and their heirs; 0 if there are none. */
static uint64_t losses_of(const struct shard_state *state) {
    uint64_t losses = 0;
    for (uint32_t i = 0; i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        if (record->standing == STANDING_LOST)
            losses = hash_bytes(bytes_of(&record->heir, sizeof(record->heir)), losses + i) | 1;
    }
    return losses;
}

/* A slot that this shard's map shows as the lost one's may have moved on. So the slots are taken
 * only after every other shard has refused the lost one, and its map has been merged. The heir of
 * slot 0 also needs the newest catalog that any of them has. */
static void tend_inheritance(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_links *links = replica->shard_links;
    uint64_t losses = losses_of(state);
    if (losses == 0 || links->inherit_index > replica->applied_index) return;
    for (uint32_t i = 1; i < state->record_count; i++)
        if (state->records[i].standing != STANDING_LOST &&
            shard_state_is_listed(state, (uint8_t)i) &&
            (shards_link(replica, (uint8_t)i)->confirmed_losses != losses ||
             catalog_is_newer_in(replica, (uint8_t)i)))
            return;
    for (uint32_t i = 1; i < state->record_count; i++)
        if (shards_is_heir_of(state, (uint8_t)i) && shard_state_is_listed(state, (uint8_t)i))
            links->inherit_index =
                propose_about(replica, SHARD_ENTRY_INHERIT, &state->records[i].id, BYTES(""));
}

/* --- receiving -------------------------------------------------------------------------------- */

/* Reports may overtake each other. */
static void note_status(struct shard_link *link, const struct shard_report *report,
                        const struct shard_status *status) {
    if (report->term < link->status_term ||
        (report->term == link->status_term && report->serial < link->status_serial))
        return;
    link->status = *status;
    link->status_term = report->term;
    link->status_serial = report->serial;
}

bool reports_receive(struct replica *replica, const struct shard_envelope *envelope) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct wire wire = {.rest = envelope->body};
    bool asks = wire_u8(&wire) != 0;
    struct shard_report report;
    struct shard_status status;
    if (wire.is_malformed || !shard_report_read(wire.rest, &report) ||
        !shard_status_read(report.rest, &status) ||
        !shard_id_equal(&report.sender, &envelope->from))
        return false;
    if (asks && may_report(state))
        write_message(replica, envelope->sender, false,
                      shards_answer(replica, envelope, MESSAGE_REPORT));
    /* New shards share the own link, which has no other use. */
    bool is_known = envelope->sender != SHARD_NOBODY;
    struct shard_link *link = shards_link(replica, is_known ? envelope->sender : SHARD_SELF);
    link->reported_us = replica->now.now_us;
    link->awaits_report = false;
    status.is_home_without_catalog =
        !catalog_version_is_set(status.catalog) && shard_report_is_from_home(&report);
    if (is_known) note_status(link, &report, &status);
    if (!shard_report_is_news(replica->storages, &report)) {
        if (shard_report_confirms_losses(state, &report)) link->confirmed_losses = losses_of(state);
    } else if (link->report_index <= replica->applied_index) {
        link->report_index =
            propose_about(replica, SHARD_ENTRY_REPORT, NULL,
                          bytes_of(wire.rest.data, wire.rest.size - report.rest.size));
    } else {
        link->awaits_report = true; /* It is asked again soon. */
    }
    return true;
}

/* --- sending ---------------------------------------------------------------------------------- */

/* A hash of everything that the others should hear of before the next regular report. */
static uint64_t news_of(const struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct buffer members = {0};
    list_members(replica, &members);
    uint64_t news = hash_bytes(buffer_bytes(&members), state->counters.steps_aborted);
    buffer_clear(&members);
    const struct shard_job *job = shard_state_open_job(state);
    news = hash_chain(news, job == NULL ? state->counters.slots_exported : job->number << 32);
    news = hash_chain(news, job == NULL && state->step.phase != STEP_NONE);
    for (uint32_t i = 0; i < state->record_count; i++)
        news = hash_chain(news, state->records[i].standing);
    news = hash_chain(news, storages_level(replica->storages));
    news = hash_chain(news, job == NULL ? state->claims.vacant_count : 0);
    news = hash_chain(news, state->catalog.head.version.counter);
    news = hash_chain(news, state->owners[0]); /* A new home's answer shows whether it is apart. */
    news = hash_chain(news, balancing_news(replica));
    return hash_chain(news, replica->shard_links->inherit_index <= replica->applied_index);
}

static void tend_health(struct replica *replica, uint8_t shard) {
    const struct shard_record *record = &storages_shards(replica->storages)->records[shard];
    struct shard_link *link = shards_link(replica, shard);
    uint64_t since_us = link->reported_us != 0 ? link->reported_us : link->known_us;
    uint64_t limit_us = UNREACHABLE_REPORTS * replica->config.shards.report_us;
    /* Reports stay unread during this node's slow command. Only a report ends a silence. */
    bool is_silent = record->is_unreachable ? replica->now.now_us - since_us >= limit_us
                                            : replica_has_waited(replica, since_us, limit_us);
    bool is_certain = is_silent || link->reported_us != 0;
    if (!is_certain || is_silent == record->is_unreachable) return;
    if (link->health_index > replica->applied_index) return;
    char flag = (char)is_silent;
    link->health_index =
        propose_about(replica, SHARD_ENTRY_HEALTH, &record->id, bytes_of(&flag, 1));
}

/* Each report asks for one in return, which shows that the right node has received it. */
static void tend_shard(struct replica *replica, uint8_t shard) {
    const struct shard_config *config = &replica->config.shards;
    struct shard_link *link = shards_link(replica, shard);
    uint64_t pause_us = link->awaits_report ? 2 * config->retry_us : config->report_us;
    if (link->is_told && replica->now.now_us - link->told_us < pause_us) return;
    if (link->awaits_report) shards_try_next_node(replica, shard);
    write_message(replica, shard, true, shards_send(replica, shard, MESSAGE_REPORT));
    link->is_told = link->awaits_report = true;
    link->told_us = replica->now.now_us;
}

void reports_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_links *links = replica->shard_links;
    uint64_t news = news_of(replica);
    for (uint32_t i = 1; i < state->record_count; i++) {
        uint8_t shard = (uint8_t)i;
        struct shard_link *link = shards_link(replica, shard);
        if (news != links->news) link->is_told = false;
        if (state->records[i].standing == STANDING_LOST) continue;
        /* A forgotten shard gets one report, and later only answers. */
        bool is_listed = shard_state_is_listed(state, shard) || state->records[i].import.step != 0;
        if ((is_listed || !link->is_told) && may_report(state)) tend_shard(replica, shard);
        if (is_listed) tend_health(replica, shard);
    }
    links->news = news;
    tend_inheritance(replica);
}
