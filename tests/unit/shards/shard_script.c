/* shard_script.c: see shard_script.h. */
#include "tests/unit/shards/shard_script.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "storages/core/keyspace/storages.h"
#include "storages/core/structures/pause.h"
#include "storages/shards/claim_commands.h"
#include "storages/shards/relay_entry.h"
#include "storages/shards/shard_report.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/view_box.h"
#include "tests/unit/shards/whole_slots.h"

enum { GROUPS = 3, WORDS_MAX = 12 };

struct group {
    struct shard_id id; /* also the uuid of its only node */
    struct storages *storages;
    struct buffer copied, kept_report;
    uint64_t serial;
};

struct script {
    struct group groups[GROUPS];
    struct command_registry *registry;
    const char *line;
    char *words[WORDS_MAX];
    uint32_t count, restores;
};

/* --- words ------------------------------------------------------------------------------------ */

static const char *word_at(const struct script *script, uint32_t at) {
    cr_assert_lt(at, script->count, "%s", script->line);
    return script->words[at];
}

static bool has_verb(const struct script *script, const char *verb) {
    return strcmp(word_at(script, 1), verb) == 0;
}

static struct group *group_at(struct script *script, uint32_t at) {
    return &script->groups[word_at(script, at)[0] - 'A'];
}

static uint64_t number_at(const struct script *script, uint32_t at) {
    return strtoull(word_at(script, at), NULL, 10);
}

static struct slot_range parse_range(const char *text) {
    char *end;
    uint16_t first = (uint16_t)strtoul(text, &end, 10);
    return (struct slot_range){first, (uint16_t)strtoul(end + 1, NULL, 10)};
}

static void put_id(const struct group *group, struct buffer *out) {
    buffer_append(out, &group->id, sizeof(group->id));
}

static void put_report(struct group *group, struct buffer *out) {
    struct shard_members members = {.count = 1, .at = {{.is_leader = true, .host = "host"}}};
    memcpy(members.at[0].uuid, &group->id, SHARD_UUID_SIZE);
    struct buffer encoded = {0};
    shard_members_encode(&members, &encoded);
    struct shard_self self = {.term = ++group->serial, .members = buffer_bytes(&encoded)};
    shard_report_write(storages_shards(group->storages), &self, out);
    buffer_clear(&encoded);
}

/* --- entries ---------------------------------------------------------------------------------- */

/* The letters are the fields: the first group's id, the own id, a group, a number of 8 bytes or of
 * one, a range, and a reason without and with its size. */
static const struct {
    const char *verb, *fields;
    enum shard_entry_kind kind;
} plain_entries[] = {
    {"found", "AS", SHARD_ENTRY_FOUND},
    {"health", "G1", SHARD_ENTRY_HEALTH},
    {"inherit", "G", SHARD_ENTRY_INHERIT},
    {"freeze", "8R", SHARD_ENTRY_FREEZE},
    {"give", "88", SHARD_ENTRY_GIVE},
    {"abort", "8T", SHARD_ENTRY_ABORT},
    {"done", "8", SHARD_ENTRY_DONE},
    {"fail", "8T", SHARD_ENTRY_FAIL},
    {"piece", "G", SHARD_ENTRY_PIECE},
    {"take", "G", SHARD_ENTRY_TAKE},
    {"report", "", SHARD_ENTRY_REPORT},
    {"stale", "", SHARD_ENTRY_REPORT},
    {"claim", "GR", SHARD_ENTRY_CLAIM},
    {"discard", "", SHARD_ENTRY_DISCARD},
    {"problem", "P", SHARD_ENTRY_CLAIM_PROBLEM},
    {"relay", "G88", SHARD_ENTRY_RELAY},
};

static void put_fields(struct script *script, const char *fields, struct buffer *out) {
    for (uint32_t at = 2; *fields != '\0'; fields++) {
        if (*fields == 'A' || *fields == 'S') put_id(group_at(script, 0), out);
        if (*fields == 'G') put_id(group_at(script, at++), out);
        if (*fields == '8') buffer_append_u64(out, number_at(script, at++));
        if (*fields == '1') wire_put_u8(out, (uint8_t)number_at(script, at++));
        if (*fields == 'R') slot_range_put(parse_range(word_at(script, at++)), out);
        if (*fields == 'T') buffer_append_bytes(out, BYTES("a\r\nreason"));
        if (*fields == 'P') wire_put_sized(out, BYTES("a\r\nreason"));
    }
}

static void put_piece(struct script *script, struct buffer *out) {
    struct bytes keys = buffer_bytes(&group_at(script, 2)->copied);
    bool is_first = number_at(script, 5) == 1;
    struct shard_piece piece = {.step = number_at(script, 3),
                                .range = parse_range(word_at(script, 4)),
                                .size = keys.size,
                                .offset = is_first ? 0 : keys.size / 2};
    piece.keys = bytes_slice(keys, piece.offset, is_first ? keys.size / 2 : SIZE_MAX);
    shard_piece_write(&piece, out);
}

/* False if the line is no entry. */
static bool put_entry(struct script *script, struct buffer *out) {
    for (size_t i = 0; i < COUNT_OF(plain_entries); i++) {
        if (!has_verb(script, plain_entries[i].verb)) continue;
        wire_put_u8(out, (uint8_t)plain_entries[i].kind);
        put_fields(script, plain_entries[i].fields, out);
    }
    if (has_verb(script, "report")) put_report(group_at(script, 2), out);
    if (has_verb(script, "stale"))
        buffer_append_bytes(out, buffer_bytes(&group_at(script, 2)->kept_report));
    if (has_verb(script, "piece")) put_piece(script, out);
    if (has_verb(script, "take"))
        shard_take_write(&(struct shard_take){.step = number_at(script, 3),
                                              .range = parse_range(word_at(script, 4)),
                                              .epoch = (uint32_t)number_at(script, 5)},
                         out);
    for (uint64_t i = 0; has_verb(script, "relay") && i < number_at(script, 5); i++)
        relay_message_put((struct relay_message){BYTES("channel"), BYTES("text")}, out);
    return out->size > 0;
}

static bool apply_entry(struct script *script, struct storages *storages, struct bytes entry) {
    if (entry.data[0] == SHARD_ENTRY_RELAY) {
        uint8_t sender;
        struct relay_batch batch = relay_entry_accept(storages, entry, &sender);
        return batch.count > 0;
    }
    const struct shard_state *state = storages_shards(storages);
    struct shard_apply apply = {storages, script->registry,
                                state == NULL ? 1 : state->step.number + 1};
    return shard_entry_apply(&apply, entry);
}

static void check_truncated(struct script *script, struct storages *storages, struct bytes entry) {
    bool has_tail = has_verb(script, "abort") || has_verb(script, "fail");
    size_t size = has_tail ? 8 : has_verb(script, "piece") ? 52 : entry.size - 1;
    uint64_t digest = storages_digest(storages);
    bool is_valid = apply_entry(script, storages, bytes_slice(entry, 0, size));
    cr_expect(!is_valid || storages_shards(storages) == NULL, "truncated: %s", script->line);
    cr_expect_eq(storages_digest(storages), digest, "truncated: %s", script->line);
}

/* From LEVEL_OF_RECOVERY on, each INHERIT touches the other shards' slots for WATCH. */
static uint64_t lasting_digest(const struct script *script, const struct storages *storages) {
    if (!has_verb(script, "inherit") || storages_level(storages) < LEVEL_OF_RECOVERY)
        return storages_digest(storages);
    return shard_state_digest(storages_shards(storages), storages_db_size(storages, 0));
}

static void run_entry(struct script *script, struct storages *storages, struct bytes entry) {
    check_truncated(script, storages, entry);
    struct shard_report report;
    uint64_t digest = storages_digest(storages);
    bool is_report = entry.data[0] == SHARD_ENTRY_REPORT && storages_shards(storages) != NULL &&
                     shard_report_read(bytes_slice(entry, 1, SIZE_MAX), &report);
    bool is_news = is_report && shard_report_is_news(storages, &report);
    cr_expect(apply_entry(script, storages, entry) || has_verb(script, "relay"), "%s",
              script->line);
    if (is_report)
        cr_expect_eq(is_news, storages_digest(storages) != digest, "news: %s", script->line);
    digest = lasting_digest(script, storages);
    (void)apply_entry(script, storages, entry);
    cr_expect_eq(lasting_digest(script, storages), digest, "repeated: %s", script->line);
}

/* --- commands --------------------------------------------------------------------------------- */

struct arguments {
    struct buffer texts[WORDS_MAX];
    uint32_t count;
    bool in_group;
    uint8_t db;
};

static void put_shards_word(struct script *script, uint32_t at, bool is_join, struct buffer *out) {
    const char *word = word_at(script, at);
    if (word[1] == '\0' && is_join) {
        put_id(group_at(script, 0), out);
        put_report(group_at(script, at), out);
    } else if (word[1] == '\0') {
        put_id(group_at(script, at), out);
    } else if (strchr(word, '-') != NULL) {
        for (; word != NULL; word = strchr(word + 1, ','))
            slot_range_put(parse_range(word + (*word == ',')), out);
    } else {
        buffer_append_bytes(out, bytes_of_text(word));
    }
}

static void put_claim(struct script *script, struct buffer *out) {
    static const char *const flags[] = {"initial", "first", "force", "same",
                                        "discard"}; /* enum claim_flag */
    struct claim_request request = {.self = group_at(script, 0)->id};
    memset(&request.cluster, (int)(script->words[0][0] + script->restores),
           sizeof(request.cluster));
    for (uint32_t at = 2; at < script->count; at++) {
        for (uint32_t bit = 0; bit < COUNT_OF(flags); bit++)
            if (strcmp(word_at(script, at), flags[bit]) == 0) request.flags |= (uint8_t)(1u << bit);
        if (strchr(word_at(script, at), '-') == NULL) continue;
        struct slot_range range = parse_range(word_at(script, at));
        memset(&request.slots[range.first], true, range.last + 1u - range.first);
    }
    claim_request_write(&request, out);
}

static void put_arguments(struct script *script, struct arguments *out) {
    out->in_group = has_verb(script, "multi");
    out->db = has_verb(script, "db1") ? 1 : 0;
    uint32_t first = out->in_group || out->db != 0 ? 2 : 1;
    const char *name = word_at(script, first);
    bool is_shards = name[0] >= 'A' && name[0] <= 'Z';
    if (is_shards) {
        buffer_append_bytes(&out->texts[out->count++], BYTES("raft"));
        buffer_append_bytes(&out->texts[out->count++], BYTES("shards"));
    }
    if (has_verb(script, "CLAIM")) {
        buffer_append_bytes(&out->texts[out->count++], BYTES("claim"));
        put_claim(script, &out->texts[out->count++]);
        return;
    }
    for (uint32_t at = first; at < script->count; at++) {
        struct buffer *text = &out->texts[out->count++];
        if (is_shards)
            put_shards_word(script, at, strcmp(name, "JOIN") == 0, text);
        else
            buffer_append_bytes(text, bytes_of_text(word_at(script, at)));
    }
}

static void run_command(struct script *script, struct storages *storages,
                        const struct arguments *arguments, struct buffer *out) {
    struct bytes args[WORDS_MAX];
    for (uint32_t i = 0; i < arguments->count; i++)
        args[i] = buffer_bytes(&arguments->texts[i]);
    struct reply reply = {.out = out, .protocol = 2};
    struct command_call call = {
        .command = command_resolve(script->registry, args, arguments->count, &reply),
        .storages = storages,
        .args = args,
        .count = arguments->count,
        .db = arguments->db,
        .reply = &reply,
        .now_ms = storages_now_ms(storages),
        .present_ms = storages_now_ms(storages),
        .in_group = arguments->in_group,
        .registry = script->registry};
    cr_assert_not_null(call.command, "%s", script->line);
    storages_run(&call);
    storages_unit_end(storages);
}

/* --- the description -------------------------------------------------------------------------- */

static char letter_of(const struct shard_state *state, uint8_t index) {
    return index == SHARD_NOBODY ? '?' : state->records[index].id.bytes[0];
}

static void describe_record(const struct shard_record *record, struct buffer *out) {
    int name = record->id.bytes[0] != 0 ? record->id.bytes[0] : '?';
    if (record->standing == STANDING_LOST)
        buffer_append_format(out, "%c:lost>%c ", name, record->heir.bytes[0]);
    else
        buffer_append_format(out, "%c:%u ", name, record->standing);
    const char *import = shard_import_is_complete(&record->import) ? "staged" : "staging";
    buffer_append_format(out, "%c:%s %c:%s %c:closed=%u %c:term=%u %c:relay=%u.%u ", name,
                         record->is_unreachable ? "down" : "up", name,
                         record->import.step == 0 ? "idle" : import, name,
                         (unsigned)record->closed_step, name, (unsigned)record->term, name,
                         (unsigned)record->relay_term, (unsigned)record->relay_serial);
}

static void describe(const struct storages *storages, struct buffer *out) {
    static const char *const phases[] = {"none", "frozen", "given"};
    static const char *const ends[] = {"waiting", "running", "succeeded", "failed", "cancelled"};
    const struct shard_state *state = storages_shards(storages);
    buffer_append_format(out, " keys=%u %s", (unsigned)storages_db_size(storages, 0),
                         state == NULL ? "alone " : "");
    buffer_append_format(out, "db1=%u ", (unsigned)storages_db_size(storages, 1));
    if (state == NULL) return;
    buffer_append_format(out, "changes=%u ", (unsigned)state->step.changes);
    for (uint32_t slot = 0, first = 0; slot < SLOT_COUNT; slot++) {
        if (slot + 1 < SLOT_COUNT && state->owners[slot + 1] == state->owners[slot] &&
            state->epochs[slot + 1] == state->epochs[slot])
            continue;
        buffer_append_format(out, "%u-%u:%c@%u ", first, slot,
                             letter_of(state, state->owners[slot]), state->epochs[slot]);
        first = slot + 1;
    }
    for (uint32_t i = 0; i < state->record_count; i++)
        describe_record(&state->records[i], out);
    for (uint32_t i = 0; i < state->job_count; i++) {
        buffer_append_format(out, "job%u=%s ", (unsigned)state->jobs[i].number,
                             ends[state->jobs[i].state]);
        cr_expect_null(strchr(state->jobs[i].reason, '\n'));
    }
    buffer_append_format(
        out, "%s vacant=%u claimed=%u problem=%s ", state->claims.is_joining ? "joining" : "joined",
        state->claims.vacant_count, state->claims.claimed_count, state->claims.problem);
    buffer_append_format(out, "step=%u:%s aborted=%u ", (unsigned)state->step.number,
                         phases[state->step.phase], (unsigned)state->counters.steps_aborted);
}

static void expect_words(const struct script *script, const struct storages *storages,
                         const char *expected) {
    struct buffer text = {0};
    describe(storages, &text);
    buffer_append_byte(&text, '\0');
    while (*expected != '\0') {
        int size = (int)strcspn(expected, " ");
        char word[64];
        (void)snprintf(word, sizeof(word), " %.*s ", size, expected);
        cr_expect_not_null(strstr(text.data, word), "%s: no%sin%s", script->line, word, text.data);
        expected += size + (expected[size] == ' ');
    }
    buffer_clear(&text);
}

/* --- one line --------------------------------------------------------------------------------- */

static struct storages *reload(const struct storages *storages, enum rdb_mode mode) {
    struct rdb_write_options options = {.redis_version = BYTES("7.0.15")};
    struct rdb_writer *writer = rdb_writer_create(storages, &options);
    struct buffer file = {0};
    while (!rdb_writer_next(writer, &file, 1 << 16))
        continue;
    rdb_writer_destroy(writer);
    struct storages *twin = storages_create(77);
    struct rdb_reader *reader = rdb_reader_create(
        &(struct rdb_read_options){.storages = twin, .mode = mode, .keeps_shards = true});
    cr_assert_eq(rdb_reader_feed(reader, buffer_bytes(&file)), ERROR_NONE, "%s",
                 rdb_reader_error(reader));
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE);
    rdb_reader_destroy(reader);
    buffer_clear(&file);
    return twin;
}

static void check_twin(const struct script *script, struct storages *storages,
                       struct storages *twin) {
    storages_check(storages);
    cr_expect_eq(storages_digest(twin), storages_digest(storages), "%s", script->line);
    cr_expect_eq(storages_rolling_digest(twin), storages_rolling_digest(storages), "%s",
                 script->line);
    const struct shard_state *state = storages_shards(storages);
    if (state != NULL)
        cr_expect_arr_eq(storages_shards(twin)->statuses, state->statuses, SLOT_COUNT, "%s",
                         script->line);
}

/* Appends a command's reply to `out`. */
static void run_on_both(struct script *script, struct storages *storages, struct buffer *out) {
    struct storages *twin = reload(storages, RDB_LITERAL);
    struct view_box *view = view_box_begin(storages, false, 0);
    struct buffer entry = {0};
    struct arguments arguments = {0};
    if (put_entry(script, &entry)) {
        run_entry(script, storages, buffer_bytes(&entry));
        run_entry(script, twin, buffer_bytes(&entry));
    } else {
        put_arguments(script, &arguments);
        run_command(script, storages, &arguments, out);
        run_command(script, twin, &arguments, NULL);
    }
    while (!view_box_step(view, 4096))
        continue;
    view_box_destroy(view);
    check_twin(script, storages, twin);
    storages_destroy(twin);
    buffer_clear(&entry);
    for (uint32_t i = 0; i < arguments.count; i++)
        buffer_clear(&arguments.texts[i]);
}

static void restore(struct script *script, struct group *group) {
    struct storages *imported = reload(group->storages, RDB_IMPORT);
    storages_destroy(group->storages);
    group->storages = imported;
    claims_adopt_backup(imported, bytes_of_text(script->count > 2 ? script->words[2] : ""));
    storages_raise_level(imported, LEVEL_NEWEST);
    script->restores++;
}

static void run_line(struct script *script, const char *expected) {
    struct group *group = group_at(script, 0);
    if (has_verb(script, "keep")) {
        group->kept_report.size = 0;
        put_report(group, &group->kept_report);
        return;
    }
    if (has_verb(script, "restore")) {
        restore(script, group);
        expect_words(script, group->storages, expected);
        return;
    }
    if (has_verb(script, "upgrade")) {
        storages_raise_level(group->storages, LEVEL_NEWEST);
        return;
    }
    uint64_t digest = storages_digest(group->storages);
    struct buffer reply = {0};
    run_on_both(script, group->storages, &reply);
    buffer_append_byte(&reply, '\0');
    if (expected[0] == '-')
        cr_expect(strncmp(reply.data, expected, strlen(expected)) == 0, "%s: %s", script->line,
                  reply.data);
    else
        cr_expect_eq(reply.data[0] == '-', has_verb(script, "LEAVE"), "%s: %s", script->line,
                     reply.data);
    if (expected[0] == '-' || strcmp(expected, "unchanged") == 0)
        cr_expect_eq(storages_digest(group->storages), digest, "changed: %s", script->line);
    else
        expect_words(script, group->storages, expected);
    if (has_verb(script, "freeze") && storages_digest(group->storages) != digest) {
        (void)encode_slots(group->storages, parse_range(word_at(script, 3)), &group->copied);
        const struct shard_state *state = storages_shards(group->storages);
        if (state->claims.vacant[state->step.range.first]) group->copied.size = CLAIM_STEP_SIZE;
    }
    buffer_clear(&reply);
}

static void run_lines(struct script *script, const struct shard_case *cases) {
    for (; cases != NULL && cases->line != NULL; cases++) {
        char text[128], *rest;
        (void)snprintf(text, sizeof(text), "%s", cases->line);
        script->line = cases->line;
        script->count = 0;
        for (char *word = strtok_r(text, " ", &rest); word != NULL && script->count < WORDS_MAX - 2;
             word = strtok_r(NULL, " ", &rest))
            script->words[script->count++] = word;
        run_line(script, cases->expected);
    }
}

static const struct command pause_rows[] = {
    {.id = 990, .name = "client", .arity = -2, .place = COMMAND_SESSION},
    {.id = 991,
     .name = "client|pause",
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
};
static const struct command_family pause_family = {pause_rows, COUNT_OF(pause_rows)};

void shard_script_run(const struct shard_case *before, const struct shard_case *cases) {
    static const struct shard_case cluster_mode[] = {{"A raft set cluster-enabled 1", "alone"},
                                                     {"B raft set cluster-enabled 1", "alone"},
                                                     {"C raft set cluster-enabled 1", "alone"},
                                                     {0}};
    struct script script = {.registry = command_registry_create()};
    storages_register(script.registry);
    command_registry_add(script.registry, &pause_family);
    for (uint32_t i = 0; i < GROUPS; i++) {
        memset(&script.groups[i].id, (int)('A' + i), sizeof(struct shard_id));
        script.groups[i].storages = storages_create(i);
        storages_raise_level(script.groups[i].storages, LEVEL_OF_SHARDS);
    }
    run_lines(&script, cluster_mode);
    run_lines(&script, before);
    run_lines(&script, cases);
    for (uint32_t i = 0; i < GROUPS; i++) {
        storages_destroy(script.groups[i].storages);
        buffer_clear(&script.groups[i].copied);
        buffer_clear(&script.groups[i].kept_report);
    }
    command_registry_destroy(script.registry);
}
