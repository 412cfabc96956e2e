/* export_units.c: see export_units.h.
 *
 * In a SOURCE entry, every record of a transaction but the last has RECORD_IN_GROUP. */
#include "src/server/export/export_units.h"

#include "src/replica/state/source_entry.h"

static bool take_record(struct bytes *records, struct command_record *record) {
    if (command_record_read(*records, record) != ERROR_NONE) return false;
    *records = bytes_slice(*records, record->size, SIZE_MAX);
    return true;
}

static bool find_source_unit(const char *image, uint32_t ordinal, struct command_record *record) {
    struct bytes records = source_entry_records(entry_body(image));
    bool begins_unit = true;
    for (uint32_t i = 0; take_record(&records, record); i++) {
        if (i == ordinal) return begins_unit;
        begins_unit = (record->flags & RECORD_IN_GROUP) == 0;
    }
    return false;
}

bool export_units_copy_before(const char *image, uint32_t ordinal, struct buffer *copy) {
    struct command_record record;
    bool is_found = entry_is_of_kind(image, REPLICA_ENTRY_SOURCE)
                        ? find_source_unit(image, ordinal, &record)
                        : batch_find_command(image, ordinal, &record);
    if (!is_found) return false;
    struct entry_header header;
    entry_header_read(image, &header);
    buffer_append(copy, image, (size_t)(record.sizes - COMMAND_RECORD_SIZE - image));
    header.body_size = (uint32_t)(copy->size - ENTRY_HEADER_SIZE);
    header.count = ordinal;
    entry_header_write(copy->data, &header);
    return true;
}

struct export_unit export_units_find_in_source(const char *image, uint16_t command,
                                               uint32_t *next) {
    struct bytes records = source_entry_records(entry_body(image));
    struct command_record record;
    uint32_t first = 0;
    for (uint32_t i = 0; take_record(&records, &record); i++) {
        bool continues = (record.flags & RECORD_IN_GROUP) != 0;
        if (i >= *next && record.id == command) {
            *next = i + 1;
            return (struct export_unit){first, continues || first < i};
        }
        if (!continues) first = i + 1;
    }
    return (struct export_unit){0};
}
