/* test_shard_state.c: the stored form of the shard state, and the limits of its tables. */
#include <criterion/criterion.h>

#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/shard_report.h"

static struct shard_id id_of(uint32_t number) {
    struct shard_id id = {{0}};
    store_u32(id.bytes, number);
    return id;
}

static struct shard_state *create_state(uint32_t self) {
    struct shard_id cluster = id_of(1), id = id_of(self);
    return shard_state_create(&cluster, &id);
}

/* The uuid of its only node is its id. */
static struct shard_record *add_record(struct shard_state *state, uint32_t number) {
    struct shard_record *record = &state->records[state->record_count++];
    record->id = id_of(number);
    struct shard_members members = {.count = 1};
    memcpy(members.at[0].uuid, &record->id, SHARD_UUID_SIZE);
    shard_members_encode(&members, &record->members);
    return record;
}

static struct shard_state *create_busy_state(void) {
    struct shard_state *state = create_state(1);
    struct shard_record *other = add_record(state, 2);
    other->import = (struct shard_import){.step = 3, .range = {100, 199}, .size = 8};
    buffer_append_bytes(&other->import.keys, BYTES("half"));
    shards_assign(state, (struct slot_range){0, 99}, SHARD_SELF, 1);
    shards_assign(state, (struct slot_range){100, 199}, 1, 3);
    state->jobs[state->job_count++] = (struct shard_job){.number = 1, .target = other->id};
    slot_range_put((struct slot_range){0, 9}, &state->jobs[0].ranges);
    state->step = (struct shard_step){.phase = STEP_FROZEN, .number = 7, .job = 1, .target = 1};
    shard_state_update_statuses(state);
    return state;
}

static void expect_exact_form(struct shard_state *state, char format) {
    struct buffer saved = {0};
    shard_state_save(state, &saved);
    cr_expect_eq(saved.data[0], format);
    size_t whole = saved.size;
    buffer_append_byte(&saved, 0);
    for (size_t size = 0; size <= saved.size; size++) {
        struct shard_state *loaded = shard_state_load(bytes_of(saved.data, size));
        cr_expect_eq(loaded != NULL, size == whole, "%zu bytes", size);
        shard_state_destroy(loaded);
    }
    buffer_clear(&saved);
    shard_state_destroy(state);
}

Test(shard_state, refuses_a_truncated_or_extended_form) {
    expect_exact_form(create_busy_state(), 1);
    struct shard_state *flushed = create_busy_state();
    shard_state_note_flush(flushed, 5);
    expect_exact_form(flushed, 2);
}

#define FIELD(name)                                                                                \
    { #name, offsetof(struct shard_state, name) }

/* A field that is not saved would differ between a node that has restarted and the others. */
Test(shard_state, saves_and_digests_every_replicated_field) {
    static const struct {
        const char *name;
        size_t offset;
    } fields[] = {
        FIELD(cluster),
        FIELD(owners[5]),
        FIELD(epochs[16383]),
        FIELD(last_job),
        FIELD(records[0].id),
        FIELD(records[1].standing),
        FIELD(records[1].heir),
        FIELD(records[1].is_unreachable),
        FIELD(records[1].term),
        FIELD(records[1].serial),
        FIELD(records[1].closed_step),
        FIELD(records[1].relay_term),
        FIELD(records[1].relay_serial),
        FIELD(records[1].acknowledged_serial),
        FIELD(records[1].import.step),
        FIELD(records[1].import.range.first),
        FIELD(records[1].import.size),
        FIELD(jobs[0].number),
        FIELD(jobs[0].state),
        FIELD(jobs[0].target),
        FIELD(jobs[0].target_node),
        FIELD(jobs[0].next_slot),
        FIELD(jobs[0].epoch),
        FIELD(jobs[0].created_ms),
        FIELD(jobs[0].updated_ms),
        FIELD(jobs[0].moved_keys),
        FIELD(jobs[0].moved_bytes),
        FIELD(jobs[0].may_evict),
        FIELD(evicted_keys),
        FIELD(step.phase),
        FIELD(step.number),
        FIELD(step.job),
        FIELD(step.range.last),
        FIELD(step.epoch),
        FIELD(step.changes),
        FIELD(step.given_log_ms),
        FIELD(step.given_wall_ms),
        FIELD(counters.steps_aborted),
    };
    for (size_t i = 0; i < COUNT_OF(fields); i++) {
        struct shard_state *state = create_busy_state();
        uint64_t digest = shard_state_digest(state, 0);
        uint8_t changed = ++((uint8_t *)state)[fields[i].offset];
        cr_expect_neq(shard_state_digest(state, 0), digest, "%s", fields[i].name);
        struct buffer saved = {0};
        shard_state_save(state, &saved);
        struct shard_state *loaded = shard_state_load(buffer_bytes(&saved));
        cr_assert_not_null(loaded, "%s", fields[i].name);
        cr_expect_eq(((uint8_t *)loaded)[fields[i].offset], changed, "%s", fields[i].name);
        buffer_clear(&saved);
        shard_state_destroy(loaded);
        shard_state_destroy(state);
    }
}

Test(shard_state, members_have_the_leader_first_and_only_safe_texts) {
    struct shard_members members = {
        .count = 2,
        .at = {{.port = 1, .host = "::1", .hostname = "a\r\nb"}, {.port = 2, .is_leader = true}}};
    struct buffer encoded = {0};
    shard_members_encode(&members, &encoded);
    cr_assert(shard_members_decode(buffer_bytes(&encoded), &members));
    cr_expect(members.at[0].is_leader && members.at[0].port == 2);
    cr_expect_str_eq(members.at[1].host, "::1");
    cr_expect_str_empty(members.at[1].hostname);
    *(char *)memchr(encoded.data, ':', encoded.size) = '\n';
    cr_expect_not(shard_members_decode(buffer_bytes(&encoded), &members));
    buffer_clear(&encoded);
}

/* --- full tables ------------------------------------------------------------------------------ */

static struct storages *storages;
static struct command_registry *registry;

static struct shard_state *begin(void) {
    registry = command_registry_create();
    storages_register(registry);
    storages = storages_create(1);
    storages_raise_level(storages, LEVEL_OF_SHARDS);
    storages->shards = create_state(1);
    shards_assign(storages->shards, (struct slot_range){0, SLOT_COUNT - 1}, SHARD_SELF, 1);
    return storages->shards;
}

static void end(void) {
    storages_destroy(storages);
    command_registry_destroy(registry);
}

static bool start_job(uint16_t slot) {
    struct shard_id node = id_of(2);
    struct slot_range range = {slot, slot};
    const struct bytes args[] = {BYTES("raft"), BYTES("shards"), BYTES("migrate"),
                                 bytes_of(&node, sizeof(node)), bytes_of(&range, sizeof(range))};
    struct reply reply = {.protocol = 2};
    struct command_call call = {.command = command_resolve(registry, args, COUNT_OF(args), &reply),
                                .storages = storages,
                                .args = args,
                                .count = COUNT_OF(args),
                                .reply = &reply,
                                .registry = registry};
    storages_run(&call);
    return reply.errors == 0;
}

Test(shard_state, a_new_job_replaces_the_oldest_finished_one_without_an_open_step) {
    struct shard_state *state = begin();
    (void)add_record(state, 2);
    for (uint32_t slot = 0; slot < SHARD_JOBS_MAX; slot++)
        cr_assert(start_job((uint16_t)slot));
    cr_expect_not(start_job(1000));
    state->jobs[0].state = state->jobs[5].state = JOB_CANCELLED;
    state->step = (struct shard_step){.phase = STEP_GIVEN, .number = 1, .job = 1, .target = 1};
    cr_expect(start_job(1000));
    cr_expect_not_null(shards_find_job(state, 1));
    cr_expect_null(shards_find_job(state, 6));
    cr_expect_not(start_job(1001));
    end();
}

static uint8_t merge_report_of(uint32_t number) {
    struct shard_state *sender = create_state(number);
    struct buffer written = {0};
    struct shard_report report;
    shard_report_write(sender, &(struct shard_self){.members = BYTES("")}, &written);
    cr_assert(shard_report_read(buffer_bytes(&written), &report));
    shard_report_merge(&(struct shard_apply){.storages = storages, .registry = registry}, &report);
    buffer_clear(&written);
    shard_state_destroy(sender);
    return shard_state_find(storages->shards, &report.sender);
}

Test(shard_state, a_new_shard_replaces_a_forgotten_one_that_is_not_lost_and_has_no_slots) {
    struct shard_state *state = begin();
    while (state->record_count < SHARD_RECORDS_MAX)
        (void)add_record(state, state->record_count + 1);
    state->records[3].standing = STANDING_LOST;
    state->records[4].standing = 1;
    state->owners[0] = 4;
    cr_expect_eq(merge_report_of(1000), SHARD_NOBODY);
    state->records[9].standing = 1;
    state->records[9].relay_term = state->records[9].closed_step = 5;
    cr_expect_eq(merge_report_of(1000), 9);
    cr_expect(state->records[9].relay_term == 0 && state->records[9].closed_step == 0);
    end();
}
