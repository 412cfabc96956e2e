/* search_pair.c: see search_pair.h. */
#include "tests/unit/search/search_pair.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "src/lua/script_commands.h"
#include "storages/core/command/modules.h"
#include "storages/core/keyspace/work.h"
#include "storages/generic/enabled_modules.h"
#include "storages/search/index/graphs.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"

static size_t word_start(const struct words *words, uint32_t at) {
    return at == 0 ? 0 : words->ends[at - 1];
}

void words_add_bytes(struct words *words, struct bytes word) {
    size_t start = word_start(words, words->count);
    CHECK(words->count < WORDS_MAX && word.size <= sizeof(words->text) - start);
    if (word.size > 0) memcpy(words->text + start, word.data, word.size);
    words->ends[words->count++] = start + word.size;
}

static void add_formatted(struct words *words, const char *format, va_list arguments) {
    char line[256];
    CHECK((size_t)vsnprintf(line, sizeof(line), format, arguments) < sizeof(line));
    for (const char *at = line; *(at += strspn(at, " ")) != 0; at += strcspn(at, " "))
        words_add_bytes(words, bytes_of(at, strcspn(at, " ")));
}

void words_add(struct words *words, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    add_formatted(words, format, arguments);
    va_end(arguments);
}

static struct bytes word_at(const struct words *words, uint32_t at) {
    return bytes_of(words->text + word_start(words, at), words->ends[at] - word_start(words, at));
}

void answer_clear(struct answer *answer) {
    buffer_clear(&answer->text);
    reply_value_destroy(answer->value);
    answer->value = NULL;
}

void pair_fail(const struct search_pair *pair, const char *format, ...) {
    char problem[2000];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(problem, sizeof(problem), format, arguments);
    va_end(arguments);
    cr_assert_fail("seed %" PRIu64 ", after%.*s: %s", pair->seed, (int)pair->last_command.size,
                   pair->last_command.data, problem);
    abort();
}

void pair_trace(const struct search_pair *pair, const char *format, ...) {
    if (!pair->is_traced) return;
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
}

/* --- nodes ------------------------------------------------------------------------------------ */

const struct vector_kernels *fastest_kernels(void) {
#ifdef __x86_64__
    /* Every processor with AVX2 has F16C too. */
    if (__builtin_cpu_supports("avx2")) return vector_kernels_avx2();
#endif
    return &vector_kernels_baseline;
}

/* The second node sometimes has no memory while it indexes in the background. */
static bool lacks_memory;

static bool has_room(struct search_host *host, uint64_t bytes) {
    (void)host;
    (void)bytes;
    return !lacks_memory;
}

static void set_host(struct search_pair *pair, unsigned node) {
    static struct search_host host = {.has_room = has_room, .may_grow = has_room};
    host.kernels = fastest_kernels();
    if (node == 1) indexes_set_host(pair->nodes[node], &host);
}

void pair_init(struct search_pair *pair, uint64_t seed) {
    static const unsigned eagerness[] = {0, 10, 50, 100};
    *pair = (struct search_pair){.seed = seed,
                                 .registry = command_registry_create(),
                                 .is_traced = getenv("SEARCH_TRACE") != NULL};
    random_init(&pair->random, seed);
    storages_register(pair->registry);
    command_registry_add(pair->registry, &script_family);
    for (unsigned i = 0; i < 2; i++) {
        pair->nodes[i] = storages_create(random_next(&pair->random));
        storages_raise_level(pair->nodes[i], LEVEL_NEWEST);
        storages_set_modules(pair->nodes[i], MODULES_ALL);
        storages_set_now(pair->nodes[i], 1000000);
        set_host(pair, i);
        pair->eagerness[i] = PAIR_PICK(pair, eagerness);
    }
}

void pair_clear(struct search_pair *pair) {
    for (unsigned i = 0; i < 2; i++)
        storages_destroy(pair->nodes[i]);
    command_registry_destroy(pair->registry);
    buffer_clear(&pair->last_command);
}

void pair_end_group(struct search_pair *pair) {
    for (unsigned i = 0; i < 2; i++)
        storages_unit_end(pair->nodes[i]);
    pair->in_group = false;
}

static struct storages *copy_through_snapshot(struct search_pair *pair, struct storages *old) {
    struct buffer file = {0};
    struct rdb_write_options options = {.redis_version = BYTES("7.0.15")};
    struct rdb_writer *writer = rdb_writer_create(old, &options);
    while (!rdb_writer_next(writer, &file, 1 << 20))
        continue;
    rdb_writer_destroy(writer);
    struct storages *loaded = storages_create(random_next(&pair->random));
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = loaded, .mode = RDB_LITERAL});
    if (rdb_reader_feed(reader, buffer_bytes(&file)) != ERROR_NONE ||
        rdb_reader_end(reader) != ERROR_NONE)
        pair_fail(pair, "the snapshot does not load: %s", rdb_reader_error(reader));
    rdb_reader_destroy(reader);
    buffer_clear(&file);
    return loaded;
}

void pair_reload(struct search_pair *pair) {
    unsigned node = pair_below(pair, 2);
    bool restarts = pair_chance(pair, 30);
    pair_trace(pair, "node %u %s a snapshot", node, restarts ? "restarts from" : "installs");
    struct storages *old = pair->nodes[node];
    pair->nodes[node] = copy_through_snapshot(pair, old);
    if (restarts) {
        storages_destroy(old);
        set_host(pair, node);
        return;
    }
    storages_unload(old);
    if (pair_chance(pair, 50)) (void)indexes_work(old, 1 + pair_below(pair, 3000));
    storages_take_followers(pair->nodes[node], old);
    storages_take_garbage(pair->nodes[node], old);
}

void pair_check(struct search_pair *pair) {
    for (unsigned i = 0; i < 2; i++) {
        storages_check(pair->nodes[i]);
        indexes_check(pair->nodes[i]);
    }
    if (storages_digest(pair->nodes[0]) != storages_digest(pair->nodes[1]))
        pair_fail(pair, "the digests differ");
}

/* --- commands --------------------------------------------------------------------------------- */

/* Returns the counted work of a command in the log. */
static uint64_t run_on(struct search_pair *pair, unsigned node, const struct words *words,
                       struct answer *answer) {
    struct storages *storages = pair->nodes[node];
    struct bytes args[WORDS_MAX];
    for (uint32_t i = 0; i < words->count; i++)
        args[i] = word_at(words, i);
    answer->text.size = 0;
    struct reply reply = {.out = &answer->text, .protocol = 2};
    const struct command *command = command_resolve(pair->registry, args, words->count, &reply);
    if (command == NULL) pair_fail(pair, "%.*s", (int)answer->text.size, answer->text.data);
    bool is_read = command_place_of(command, storages, args, words->count) == COMMAND_READ;
    struct command_call call = {.command = command,
                                .storages = storages,
                                .args = args,
                                .count = words->count,
                                .db = pair->db,
                                .reply = &reply,
                                .now_ms = storages_now_ms(storages),
                                .present_ms = storages_now_ms(storages),
                                .origin = 1,
                                .client = 1,
                                .only_reads = is_read && !pair->in_group,
                                .in_group = pair->in_group,
                                .registry = pair->registry};
    uint64_t work = work_done(storages), digest = storages_rolling_digest(storages);
    storages_run(&call);
    work = work_done(storages) - work;
    if (is_read && storages_rolling_digest(storages) != digest)
        pair_fail(pair, "a read has changed the digest");
    if ((command->flags & COMMAND_READS_INDEX) && work != 0)
        pair_fail(pair, "a query has counted work");
    int64_t met_ms = call.deadline_met_ms == 0 ? INT64_MAX : call.deadline_met_ms;
    if (node == 0 || met_ms > pair->deadline_met_ms) pair->deadline_met_ms = met_ms;
    for (struct letter letter; outbox_take(storages_outbox(storages), &letter);)
        continue;

    reply_value_destroy(answer->value);
    size_t size;
    if (parse_reply(buffer_bytes(&answer->text), &answer->value, &size) != REPLY_DONE ||
        size != answer->text.size)
        pair_fail(pair, "malformed reply %.*s", (int)answer->text.size, answer->text.data);
    return work;
}

static void index_in_background(struct search_pair *pair, unsigned node) {
    if (!pair_chance(pair, pair->eagerness[node])) return;
    struct storages *storages = pair->nodes[node];
    uint64_t work = work_done(storages), digest = storages_rolling_digest(storages);
    uint64_t units = 1 + pair_below(pair, 16u << pair_below(pair, 12));
    lacks_memory = node == 1 && pair_chance(pair, 3);
    pair_trace(pair, "node %u indexes for %" PRIu64 " units%s", node, units,
               lacks_memory ? " without memory" : "");
    (void)indexes_work(storages, units);
    (void)graphs_work(storages, units);
    if (pair_chance(pair, 10)) (void)indexes_report(storages, NULL);
    lacks_memory = false;
    (void)storages_free_some(storages, pair_below(pair, 100));
    if (work_done(storages) != work || storages_rolling_digest(storages) != digest)
        pair_fail(pair, "indexing has changed the counted work or the digest");
}

void pair_run_locally(struct search_pair *pair, const struct words *words,
                      struct answer answers[2]) {
    enum { SHOWN_MAX = 1000 };
    for (unsigned i = 0; i < 2; i++)
        index_in_background(pair, i);
    pair->last_command.size = 0;
    for (uint32_t i = 0; i < words->count; i++) {
        buffer_append_byte(&pair->last_command, ' ');
        reply_dump_text(bytes_slice(word_at(words, i), 0, SHOWN_MAX), &pair->last_command);
    }
    pair_trace(pair, "db %u%s:%.*s", pair->db, pair->in_group ? " in MULTI" : "",
               (int)pair->last_command.size, pair->last_command.data);
    uint64_t work = run_on(pair, 0, words, &answers[0]);
    if (run_on(pair, 1, words, &answers[1]) != work) pair_fail(pair, "the counted work differs");
    if (storages_rolling_digest(pair->nodes[0]) != storages_rolling_digest(pair->nodes[1]))
        pair_fail(pair, "the rolling digests differ");
}

void pair_run(struct search_pair *pair, const struct words *words, struct answer *answer) {
    struct answer answers[2] = {*answer};
    pair_run_locally(pair, words, answers);
    if (!bytes_equal(buffer_bytes(&answers[0].text), buffer_bytes(&answers[1].text))) {
        struct buffer shown = {0};
        reply_value_dump(answers[0].value, &shown);
        buffer_append_bytes(&shown, BYTES(" and "));
        reply_value_dump(answers[1].value, &shown);
        pair_fail(pair, "the replies differ: %.*s", (int)shown.size, shown.data);
    }
    *answer = answers[0];
    answer_clear(&answers[1]);
}

void pair_read(struct search_pair *pair, struct answer *answer, const char *format, ...) {
    struct words words;
    words.count = 0;
    va_list arguments;
    va_start(arguments, format);
    add_formatted(&words, format, arguments);
    va_end(arguments);
    (void)run_on(pair, 0, &words, answer);
}
