/* export_skips.c: see export_skips.h. */
#include "src/server/export/export_skips.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "src/replica/state/batch.h"
#include "src/server/os/text_file.h"
#include "src/server/persistence/marker_file.h"

/* The only command or transaction of an entry. False: it has several, or none. */
static bool find_only_command(const char *image, uint32_t *record) {
    if (!entry_is_of_kind(image, REPLICA_ENTRY_BATCH)) return false;
    uint32_t found = 0, ordinal = 0;
    struct command_record next;
    for (struct bytes body = entry_body(image); command_record_read(body, &next) == ERROR_NONE;
         body = bytes_slice(body, next.size, SIZE_MAX), ordinal++) {
        if (!command_record_begins_unit(&next)) continue;
        found++;
        *record = ordinal;
    }
    return found == 1;
}

static void add_requested(struct export_skips *skips, struct export_skip wanted, const char *image,
                          struct replay *replay) {
    struct command_record record;
    if (wanted.record == EXPORT_ANY_RECORD && entry_is_of_kind(image, REPLICA_ENTRY_BATCH) &&
        !find_only_command(image, &wanted.record) &&
        !marker_file_find_crash(wanted.index, &wanted.record)) {
        snprintf(skips->problem, sizeof(skips->problem),
                 "entry %" PRIu64 " has several commands: use --skip %" PRIu64
                 ":RECORD with the record that the crash report names",
                 wanted.index, wanted.index);
    } else if (!batch_find_command(image, wanted.record, &record)) {
        snprintf(skips->problem, sizeof(skips->problem),
                 "--skip names no command or transaction in entry %" PRIu64, wanted.index);
    } else {
        struct skip skip = {.position = {wanted.index, entry_hash(image), wanted.record},
                            .kind = SKIP_FORCED,
                            .decided_index = UINT64_MAX};
        replay_skip(replay, &skip);
    }
}

void export_skips_inspect(struct export_skips *skips, const struct export_options *options,
                          const char *image) {
    struct skip decision;
    if (skip_of_entry(image, &decision) && skip_precedes_entry(&decision))
        (void)skips_add(&skips->skips, &decision);
    for (uint32_t i = 0; i < options->skip_count; i++)
        skips->is_found[i] |= options->skips[i].index == entry_index(image);
}

/* Like a node, it continues without a file that is corrupt. */
bool export_skips_read_file(struct export_skips *skips, const struct identity *identity) {
    struct buffer text = {0};
    struct skips stored = {0};
    uint64_t key = skips_key(bytes_of(identity->cluster, sizeof(identity->cluster)));
    if (!text_file_read(SKIPS_NAME, &text)) {
        buffer_clear(&text);
        return errno == ENOENT;
    }
    (void)!skips_read(buffer_bytes(&text), key, &stored);
    for (uint32_t i = 0; i < stored.count; i++)
        if (skip_precedes_entry(&stored.at[i])) (void)skips_add(&skips->skips, &stored.at[i]);
    skips_clear(&stored);
    buffer_clear(&text);
    return true;
}

const char *export_skips_install(struct export_skips *skips, const struct export_options *options,
                                 struct replay *replay) {
    uint64_t start = replay_position(replay).index;
    for (uint32_t i = 0; i < options->skip_count; i++) {
        uint64_t index = options->skips[i].index;
        if (index > start && skips->is_found[i]) continue;
        snprintf(skips->problem, sizeof(skips->problem), "--skip %" PRIu64 ": %s", index,
                 index <= start ? "the snapshot already includes that entry"
                                : "the Raft log ends before that entry");
    }
    for (uint32_t i = 0; i < skips->skips.count; i++)
        replay_skip(replay, &skips->skips.at[i]);
    return skips->problem[0] == '\0' ? NULL : skips->problem;
}

const char *export_skips_request(struct export_skips *skips, const struct export_options *options,
                                 const char *image, struct replay *replay) {
    for (uint32_t i = 0; i < options->skip_count; i++)
        if (options->skips[i].index == entry_index(image))
            add_requested(skips, options->skips[i], image, replay);
    return skips->problem[0] == '\0' ? NULL : skips->problem;
}

void export_skips_clear(struct export_skips *skips) {
    skips_clear(&skips->skips);
}
