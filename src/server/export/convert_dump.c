/* convert_dump.c: see convert_dump.h. */
#include "src/server/export/convert_dump.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/config/config_text.h"
#include "base/memory.h"
#include "src/server/export/export_file.h"
#include "src/server/os/clock.h"
#include "src/server/os/file_access.h"
#include "src/server/os/open_file.h"
#include "src/server/peer/identity.h"
#include "src/server/persistence/import.h"
#include "src/server/search/search_setup.h"
#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_version.h"
#include "storages/search/schema/schema_set.h"
#include "storages/search/schema/word_list.h"
#include "storages/snapshot/rdb_convert.h"

#define OPTION "--convert-dump"

enum { PIECE_SIZE = 1 << 20, PROGRESS_US = 5 * 1000 * 1000 };

static const struct target {
    const char *option, *server;
    enum rdb_target format;
} targets[] = {
    {"valkey", "Valkey 9", RDB_FOR_VALKEY},
    {"redis-7.0", "Redis 7.0", RDB_FOR_REDIS_7_0},
    {"redis-8", "Redis 8", RDB_FOR_REDIS_8},
};

struct conversion {
    const char *input, *output;
    const struct target *target;
    bool drops_modules, is_relaxed;
    int64_t kept_modules;
    int fd; /* of the input */
    uint64_t next_progress_us;
    struct storages *storages;
    struct rdb_converter *converter;
};

bool convert_dump_is_requested(int count, char **arguments) {
    for (int i = 0; i < count; i++)
        if (strcmp(arguments[i], OPTION) == 0) return true;
    return false;
}

static bool parse_modules(const char *names, int64_t *modules) {
    struct buffer error = {0}; /* the usage lists the names */
    bool is_valid = modules_parse(bytes_of_text(names), modules, &error);
    buffer_clear(&error);
    return is_valid;
}

static bool parse_options(struct conversion *conversion, int count, char **arguments) {
    for (int i = 0; i < count; i++) {
        if (strcmp(arguments[i], "--drop-modules") == 0) {
            conversion->drops_modules = true;
            continue;
        }
        if (strcmp(arguments[i], "--keep-modules") == 0) {
            if (++i == count || !parse_modules(arguments[i], &conversion->kept_modules))
                return false;
            continue;
        }
        if (strcmp(arguments[i], "--rdb-version-check") != 0 || ++i == count) return false;
        conversion->is_relaxed = strcmp(arguments[i], "relaxed") == 0;
        if (!conversion->is_relaxed && strcmp(arguments[i], "strict") != 0) return false;
    }
    return true;
}

/* Redis 8 always has vector sets, and Valkey never. */
static bool settle_vector_sets(struct conversion *conversion, struct buffer *error) {
    int64_t *kept = &conversion->kept_modules;
    if (conversion->target->format == RDB_FOR_REDIS_8) *kept |= MODULE_VECTOR_SETS;
    if (conversion->target->format != RDB_FOR_VALKEY) return true;
    if (*kept == MODULES_ALL) *kept &= ~MODULE_VECTOR_SETS;
    if ((*kept & MODULE_VECTOR_SETS) == 0) return true;
    buffer_append_format(error, "Valkey has no vector sets: convert --for redis-8, or remove "
                                "vectorset from --keep-modules and add --drop-modules");
    return false;
}

static bool parse(struct conversion *conversion, int count, char **arguments,
                  struct buffer *error) {
    bool has_form = count >= 5 && strcmp(arguments[0], OPTION) == 0 &&
                    strcmp(arguments[3], "--for") == 0 &&
                    parse_options(conversion, count - 5, arguments + 5);
    for (size_t i = 0; has_form && i < COUNT_OF(targets); i++) {
        if (strcmp(arguments[4], targets[i].option) != 0) continue;
        conversion->input = arguments[1];
        conversion->output = arguments[2];
        conversion->target = &targets[i];
        return settle_vector_sets(conversion, error);
    }
    buffer_append_format(error,
                         "usage: hamok-server " OPTION " IN OUT --for valkey|redis-7.0|redis-8 "
                         "[--keep-modules json|bloom|search|timeseries|all] [--drop-modules] "
                         "[--rdb-version-check strict]");
    return false;
}

static bool fail_to_read(const struct conversion *conversion, struct buffer *error) {
    buffer_append_format(error, "can't read %s: %s", conversion->input,
                         file_error(conversion->input, NULL).text);
    return false;
}

static const char *const remedies[] = {
    [RDB_REMEDY_NONE] = "",
    [RDB_REMEDY_DROP_MODULES] = ": add --drop-modules to leave it out",
    [RDB_REMEDY_RELAX_VERSION] = ": remove --rdb-version-check strict to try it anyway",
    [RDB_REMEDY_KEEP_MODULE] =
        (": add --keep-modules json, bloom, timeseries or all if the target has the "
         "module, use --for redis-8 for vector sets, or add --drop-modules to leave it out"),
    [RDB_REMEDY_SAVE_AGAIN] =
        (": " RDB_SAVE_AGAIN_TEXT "; or add --drop-modules to leave them out"),
    [RDB_REMEDY_SAVE_PLAIN] = (": " RDB_SAVE_PLAIN_TEXT),
    [RDB_REMEDY_DELETE_KEY] = (": " RDB_DELETE_KEY_TEXT),
    [RDB_REMEDY_AVOID_OPCODE] = (": " RDB_AVOID_OPCODE_TEXT),
};

/* Appends the output for the next piece of the input. */
static bool convert_piece(const struct conversion *conversion, char *piece, struct buffer *out,
                          bool *is_last, struct buffer *error) {
    struct rdb_converter *converter = conversion->converter;
    ssize_t size = read(conversion->fd, piece, PIECE_SIZE);
    if (size < 0) return errno == EINTR || fail_to_read(conversion, error);
    *is_last = size == 0;
    if (*is_last ? rdb_converter_end(converter, out)
                 : rdb_converter_feed(converter, bytes_of(piece, (size_t)size), out))
        return true;
    buffer_append_format(error, "can't convert %s: %s%s (see " IMPORT_MANUAL_PAGE ")",
                         conversion->input, rdb_converter_error(converter),
                         remedies[rdb_converter_remedy(converter)]);
    return false;
}

static bool produce(int fd, const void *conversion, struct buffer *error) {
    char *piece = memory_allocate(PIECE_SIZE);
    struct buffer out = {0};
    bool is_good = true;
    for (bool is_last = false; is_good && !is_last; out.size = 0)
        is_good = convert_piece(conversion, piece, &out, &is_last, error) &&
                  write_all(fd, buffer_bytes(&out));
    int reason = errno;
    buffer_clear(&out);
    memory_release(piece);
    errno = reason;
    return is_good;
}

/* Prints a line, and clears the buffer. */
static void print_line(struct buffer *line) {
    printf("%.*s\n", (int)line->size, line->data);
    buffer_clear(line);
}

static void print_dropped(void *context, const char *module, uint8_t db, const struct bytes *key) {
    (void)context;
    struct buffer line = {0};
    if (key == NULL) {
        buffer_append_format(&line, "Dropped data of the module %s that belongs to no key.",
                             module);
    } else {
        buffer_append_format(&line, "Dropped a key of the module %s in database %u: ", module, db);
        config_print_quoted(&line, *key);
    }
    print_line(&line);
}

static void print_dropped_index(void *context, struct bytes name, struct bytes problem) {
    (void)context;
    struct buffer line = {0};
    buffer_append_format(&line, "Dropped the search index ");
    config_print_quoted(&line, name);
    buffer_append_format(&line, ": it %.*s.", (int)problem.size, problem.data);
    print_line(&line);
}

static void print_linking(void *context, struct bytes key, uint64_t linked, uint64_t count) {
    struct conversion *conversion = context;
    if (clock_us() < conversion->next_progress_us) return;
    conversion->next_progress_us = clock_us() + PROGRESS_US;
    struct buffer line = {0};
    buffer_append_format(&line, "Linking the vector set ");
    config_print_quoted(&line, key);
    buffer_append_format(&line, ": %llu of %llu vectors.", (unsigned long long)linked,
                         (unsigned long long)count);
    print_line(&line);
    (void)fflush(stdout);
}

/* As redis-cli reads it. */
static void print_command(const char *name, const struct bytes *args, uint32_t count) {
    struct buffer line = {0};
    buffer_append_format(&line, "%s", name);
    for (uint32_t i = 0; i < count; i++) {
        buffer_append_byte(&line, ' ');
        config_quote(&line, args[i]);
    }
    print_line(&line);
}

static void print_index_commands(const struct storages *storages, const struct schema *schema) {
    struct buffer aliases = {0};
    print_command("FT.CREATE", schema->arguments, schema->argument_count);
    schemas_aliases_of(storages, schema, &aliases);
    for (uint32_t i = 0; i < words_count(&aliases); i++)
        print_command("FT.ALIASADD", (struct bytes[]){words_of(&aliases)[i], schema->name}, 2);
    buffer_clear(&aliases);
}

static void print_indexes(const struct conversion *conversion) {
    uint32_t count = schemas_count(conversion->storages);
    if (count == 0) return;
    if (conversion->kept_modules & MODULE_SEARCH) {
        printf("Kept %u search indexes.\n", count);
        return;
    }
    printf("Dropped %u search indexes, because --keep-modules lacks search. These commands create "
           "them again:\n",
           count);
    for (uint32_t i = 0; i < count; i++)
        print_index_commands(conversion->storages, schemas_at(conversion->storages, i));
}

static bool run(struct conversion *conversion, struct buffer *error) {
    struct export_file file;
    char input[PATH_MAX];
    conversion->fd = open(conversion->input, O_RDONLY | O_CLOEXEC);
    if (conversion->fd < 0) return fail_to_read(conversion, error);
    if (!export_file_prepare(&file, conversion->output, NULL, error)) return false;
    if (realpath(conversion->input, input) != NULL && strcmp(input, file.path) == 0) {
        buffer_append_format(error, "IN and OUT are the same file: choose another name for OUT");
        return false;
    }
    uint64_t hash_seed;
    entropy_fill(&hash_seed, sizeof(hash_seed));
    conversion->storages = storages_create(hash_seed);
    conversion->converter = rdb_converter_create(
        &(struct rdb_convert_options){.target = conversion->target->format,
                                      .now_ms = (int64_t)wall_clock_ms(),
                                      .storages = conversion->storages,
                                      .kept_modules = (unsigned)conversion->kept_modules,
                                      .is_relaxed = conversion->is_relaxed,
                                      .drop = conversion->drops_modules ? print_dropped : NULL,
                                      .drop_index = print_dropped_index,
                                      .note_linking = print_linking,
                                      .kernels = search_choose_kernels(),
                                      .context = conversion});
    return export_file_replace(&file, produce, conversion, error);
}

static void print_result(const struct conversion *conversion) {
    struct rdb_convert_statistics statistics = rdb_converter_statistics(conversion->converter);
    const char *server = conversion->target->server;
    printf("Wrote %llu keys to %s for %s.\n", (unsigned long long)statistics.keys,
           conversion->output, server);
    if (statistics.missing_slots > 0)
        fprintf(stderr,
                "Warning: %s is the backup of one shard, and lacks the keys of %u of the 16384 "
                "slots: for all keys, convert the file of hamok-backup --merge.\n",
                conversion->input, statistics.missing_slots);
    if (statistics.unknown_version != 0)
        fprintf(stderr, "Warning: " RDB_UNKNOWN_VERSION_FORMAT ".\n", conversion->input,
                statistics.unknown_version);
    if (statistics.module_keys > 0)
        printf("Dropped %llu keys of modules.\n", (unsigned long long)statistics.module_keys);
    if (statistics.skipped_modules.text[0] != '\0')
        printf("Skipped the empty records of these modules: %s.\n",
               statistics.skipped_modules.text);
    if (statistics.field_expiries > 0)
        printf("Dropped the expiry of %llu hash fields: %s keeps them until they are deleted.\n",
               (unsigned long long)statistics.field_expiries, server);
    if (statistics.reduced_streams > 0)
        printf("%llu streams use idempotent XADD or XNACK, which the file cannot carry: %s ignores "
               "their IDMP "
               "records, and shows NACKed entries under a consumer with an empty name.\n",
               (unsigned long long)statistics.reduced_streams, server);
    print_indexes(conversion);
}

int convert_dump_main(int count, char **arguments) {
    struct conversion conversion = {.is_relaxed = true, .fd = -1};
    struct buffer error = {0};
    bool is_done = parse(&conversion, count, arguments, &error) && run(&conversion, &error);
    if (is_done)
        print_result(&conversion);
    else
        fprintf(stderr, "hamok-server: %.*s\n", (int)error.size, error.data);
    rdb_converter_destroy(conversion.converter);
    storages_destroy(conversion.storages);
    if (conversion.fd >= 0) close(conversion.fd);
    buffer_clear(&error);
    return is_done ? 0 : 1;
}
