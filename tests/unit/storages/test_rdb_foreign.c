/* RDB files with the records of modules, and files of a newer version. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "storages/core/command/levels.h"
#include "storages/core/keyspace/storages.h"
#include "storages/snapshot/rdb_read.h"
#include "tests/unit/fixtures/rdb_text.h"

#define MODULE " 81 b5 eb 2d 9a 87 6e 94 03 " /* "testmodul" */
#define AUX " f7" MODULE "02 01 "
#define KEY " 00 \"k\" \"v\" "
#define END " ff 00 00 00 00 00 00 00 00"
#define EVERY_VALUE                                                                                \
    " 01 41 00 02 07 03 00 00 c0 3f 04 00 00 00 00 00 00 04 40 05 \"text\" 05 c0 01 00 "

struct outcome {
    enum error error;
    enum rdb_remedy remedy;
    struct rdb_read_statistics statistics;
    char dropped[128], text[320];
};

static void note_drop(void *context, const char *module, uint8_t db, const struct bytes *key) {
    char *dropped = ((struct outcome *)context)->dropped;
    struct bytes name = key == NULL ? BYTES("-") : *key;
    size_t size = strlen(dropped);
    snprintf(dropped + size, 128 - size, "%s/%u/%.*s ", module, db, (int)name.size, name.data);
}

static struct outcome read_in_pieces(struct bytes file, struct rdb_read_options options,
                                     size_t piece) {
    struct outcome outcome = {0};
    options.storages = storages_create(1);
    options.mode = RDB_IMPORT;
    options.context = &outcome;
    struct rdb_reader *reader = rdb_reader_create(&options);
    for (size_t at = 0; at < file.size && outcome.error == ERROR_NONE; at += piece)
        outcome.error = rdb_reader_feed(reader, bytes_slice(file, at, piece));
    outcome.error = rdb_reader_end(reader);
    outcome.remedy = rdb_reader_remedy(reader);
    outcome.statistics = rdb_reader_statistics(reader);
    snprintf(outcome.text, sizeof(outcome.text), "%s", rdb_reader_error(reader));
    rdb_reader_destroy(reader);
    storages_destroy(options.storages);
    return outcome;
}

static struct outcome read_text(const char *text, struct rdb_read_options options) {
    struct buffer file = {0};
    rdb_text_append(&file, text);
    struct outcome whole = read_in_pieces(buffer_bytes(&file), options, file.size);
    struct outcome bytewise = read_in_pieces(buffer_bytes(&file), options, 1);
    cr_expect_str_eq(bytewise.text, whole.text, "%s", text);
    cr_expect_str_eq(bytewise.dropped, whole.dropped, "%s", text);
    buffer_clear(&file);
    return whole;
}

static const struct rdb_read_options usual = {0}, dropping = {.drop = note_drop};

Test(rdb_modules, only_records_without_data_are_skipped) {
    static const struct {
        const char *values;
        enum error error;
    } cases[] = {
        {"00", ERROR_NONE},
        {"02 00 00", ERROR_NONE},
        {"01 00 00", ERROR_NONE},
        {"02 01 00", ERROR_VERSION},
        {"02 00 02 00 00", ERROR_VERSION},
        {"03 00 00 00 00 00", ERROR_VERSION},
        {"05 00 00", ERROR_VERSION},
        {"05 80 7f ff ff ff", ERROR_VERSION}, /* refused before the string is read */
        {"06 00", ERROR_MALFORMED},
        {"02 c0 00", ERROR_MALFORMED},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char text[256];
        snprintf(text, sizeof(text), "'REDIS0010'" AUX "%s" KEY AUX "00" END, cases[i].values);
        struct outcome outcome = read_text(text, usual);
        cr_expect_eq(outcome.error, cases[i].error, "%s: %s", text, outcome.text);
        cr_expect_eq(outcome.remedy == RDB_REMEDY_DROP_MODULES, outcome.error == ERROR_VERSION);
        if (outcome.error != ERROR_NONE) continue;
        cr_expect_eq(outcome.statistics.keys, 1);
        cr_expect_str_eq(outcome.statistics.skipped_modules.text, "testmodul");
    }
    cr_expect_eq(read_text("'REDIS0010' f7" MODULE "00" END, usual).error, ERROR_MALFORMED);
}

/* The text is part of the replicated state if a full sync fails. */
Test(rdb_modules, an_older_level_refuses_as_its_release_did) {
    struct rdb_read_options older = {.level = LEVEL_OF_FOREIGN_FILES - 1};
    struct outcome outcome = read_text("'REDIS0010'" AUX "02 00 00" END, older);
    cr_expect_str_eq(outcome.text,
                     "byte 19: data of the module \"testmodul\": not supported by this version");
    cr_expect_eq(outcome.remedy, RDB_REMEDY_NONE);
    cr_expect_eq(read_text("'REDIS0015'" END, older).remedy, RDB_REMEDY_NONE);
}

Test(rdb_modules, keys_and_data_can_be_dropped) {
    /* The expiry in 1970 belongs to the module's key, and must not remove the next one. */
    struct outcome outcome = read_text("'REDIS0010'" AUX EVERY_VALUE
                                       "fe 03 fd 00 00 00 00 07 \"m\"" MODULE EVERY_VALUE KEY
                                       "07 \"n\"" MODULE "00" AUX "00" END,
                                       dropping);
    cr_expect_eq(outcome.error, ERROR_NONE, "%s", outcome.text);
    cr_expect_str_eq(outcome.dropped, "testmodul/0/- testmodul/3/m testmodul/3/n ");
    cr_expect_eq(outcome.statistics.keys, 1);

    outcome = read_text("'REDIS0008' 06 \"m\"" MODULE "00" END, dropping);
    cr_expect_eq(outcome.error, ERROR_VERSION, "values without tags have no known end");
    cr_expect_eq(outcome.remedy, RDB_REMEDY_NONE);
    cr_expect_eq(read_text("'REDIS0010'" AUX "05 20 'x'", dropping).error, ERROR_TRUNCATED);
}

Test(rdb_modules, the_list_of_names_is_limited) {
    struct module_names names = {0};
    for (int i = 0; i < 40; i++) {
        char name[MODULE_NAME_SIZE] = "module-00";
        name[8] = (char)('a' + i / 2);
        module_names_add(&names, name);
    }
    cr_expect_str_eq(names.text, "module-0a, module-0b, module-0c, module-0d, module-0e, "
                                 "module-0f, module-0g, module-0h");
}

Test(rdb_versions, a_newer_file_loads_if_relaxed_and_all_is_known) {
    static const struct {
        const char *file;
        enum rdb_remedy remedy;
        enum error relaxed;
    } cases[] = {
        {"'REDIS0016'" KEY END, RDB_REMEDY_RELAX_VERSION, ERROR_NONE},
        {"'REDIS0079' 16 \"k\" 01 00 \"f\" \"v\"" END, RDB_REMEDY_RELAX_VERSION, ERROR_NONE},
        {"'VALKEY082' 16 \"k\" 01 \"f\" \"v\" ff ff ff ff ff ff ff ff" END,
         RDB_REMEDY_RELAX_VERSION, ERROR_NONE},
        {"'REDIS0016'" KEY "1d \"n\"" END, RDB_REMEDY_RELAX_VERSION, ERROR_MALFORMED},
        {"'REDIS0016' f2" KEY END, RDB_REMEDY_RELAX_VERSION, ERROR_MALFORMED},
        {"'VALKEY082' 18 \"k\"" END, RDB_REMEDY_RELAX_VERSION, ERROR_MALFORMED},
        {"'REDIS0081'" END, RDB_REMEDY_NONE, ERROR_VERSION},
        {"'VALKEY015'" END, RDB_REMEDY_NONE, ERROR_VERSION},
        {"'REDIS0000'" END, RDB_REMEDY_NONE, ERROR_VERSION},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct outcome strict = read_text(cases[i].file, usual);
        cr_expect_eq(strict.error, ERROR_VERSION, "%s", cases[i].file);
        cr_expect_eq(strict.remedy, cases[i].remedy, "%s", cases[i].file);
        struct outcome relaxed =
            read_text(cases[i].file, (struct rdb_read_options){.is_relaxed = true});
        cr_expect_eq(relaxed.error, cases[i].relaxed, "%s: %s", cases[i].file, relaxed.text);
        if (relaxed.error != ERROR_NONE) continue;
        cr_expect_eq(relaxed.statistics.keys, 1);
        cr_expect_neq(relaxed.statistics.unknown_version, 0);
    }
}

/* The texts of level 23 are in the replicated state of released logs. */
Test(rdb_versions, level_24_reads_newer_versions_and_explains_unknown_data) {
    static const struct {
        const char *file, *before, *after;
        enum rdb_remedy remedy;
    } cases[] = {
        {"'REDIS0015'" KEY END,
         "byte 0: RDB version 15 of Redis is not supported: this version reads the files of Redis "
         "up to 8.8 (RDB 1 to 14) and of Valkey up to 9 (RDB 80)",
         "", RDB_REMEDY_NONE},
        {"'VALKEY081'" KEY END,
         "byte 0: RDB version 81 of Valkey is not supported: this version reads the files of Redis "
         "up to 8.8 (RDB 1 to 14) and of Valkey up to 9 (RDB 80)",
         "", RDB_REMEDY_NONE},
        {"'REDIS0014' 1e \"name\"" END, "byte 10: a key of unknown type 30",
         "byte 10, key \"name\": a key of unknown type 30", RDB_REMEDY_DELETE_KEY},
        {"'VALKEY080' 17 c0 07" END, "byte 10: a key of unknown type 23",
         "byte 10, key \"7\": a key of unknown type 23", RDB_REMEDY_DELETE_KEY},
        {"'REDIS0014' 1e" END, "byte 10: a key of unknown type 30",
         "byte 10: a key of unknown type 30", RDB_REMEDY_NONE},
        {"'REDIS0014'" KEY "f2" END, "byte 15: a key of unknown type 242",
         "byte 15: unknown opcode 242", RDB_REMEDY_AVOID_OPCODE},
        {"'REDIS0014' 1c \"a\"" END, "byte 12, key \"a\": an array: not supported by this version",
         "byte 12, key \"a\": an array: not supported by this version", RDB_REMEDY_DELETE_KEY},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct outcome before =
            read_text(cases[i].file, (struct rdb_read_options){.level = LEVEL_OF_NEWER_DUMPS - 1});
        cr_expect_str_eq(before.text, cases[i].before, "%s", before.text);
        cr_expect_eq(before.remedy,
                     cases[i].after[0] == '\0' ? RDB_REMEDY_RELAX_VERSION : RDB_REMEDY_NONE);
        struct outcome after =
            read_text(cases[i].file, (struct rdb_read_options){.level = LEVEL_OF_NEWER_DUMPS});
        cr_expect_str_eq(after.text, cases[i].after, "%s", after.text);
        cr_expect_eq(after.remedy, cases[i].remedy, "%s", cases[i].file);
        cr_expect_eq(after.statistics.unknown_version, 0);
    }
}
