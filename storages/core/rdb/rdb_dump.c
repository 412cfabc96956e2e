#include "storages/core/rdb/rdb_dump.h"

#include "base/crc64.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_output.h"

enum { VERSION_SIZE = 2, SUM_SIZE = 8 };

static uint64_t sum_of(struct bytes bytes) {
    struct crc64 crc;
    crc64_init(&crc);
    crc64_add(&crc, bytes);
    return crc.sum;
}

void dump_seal(struct buffer *dump) {
    char version[VERSION_SIZE];
    unsigned number = dump->size == 0 ? RDB_VERSION : rdb_version_of_type((uint8_t)dump->data[0]);
    store_u16(version, (uint16_t)number);
    buffer_append(dump, version, sizeof(version));
    buffer_append_u64(dump, sum_of(buffer_bytes(dump)));
}

unsigned dump_version(struct bytes dump) {
    if (dump.size < VERSION_SIZE + SUM_SIZE) return 0;
    return load_u16(dump.data + dump.size - VERSION_SIZE - SUM_SIZE);
}

bool dump_open(struct bytes *dump, struct rdb_source *source) {
    if (dump->size < VERSION_SIZE + SUM_SIZE) return false;
    size_t size = dump->size - VERSION_SIZE - SUM_SIZE;
    const char *end = dump->data + size;
    source->version = dump_version(*dump);
    bool good = rdb_source_is_supported(*source) &&
                load_u64(end + VERSION_SIZE) == sum_of(bytes_of(dump->data, size + VERSION_SIZE));
    *dump = bytes_of(dump->data, size);
    return good;
}

/* --- libraries of functions ---------------------------------------------------------------------
 */

void dump_write_libraries(const struct libraries *libraries, struct buffer *dump) {
    struct rdb_output *output = rdb_output_create(true);
    output->out = dump;
    output->compress_max = RDB_PAYLOAD_COMPRESS_MAX;
    for (uint32_t i = 0; i < libraries_count(libraries); i++) {
        rdb_put_byte(output, RDB_FUNCTION_LIBRARY);
        rdb_put_blob(output, library_text(libraries_at(libraries, i)));
        rdb_output_drain(output);
    }
    rdb_output_destroy(output);
}

bool dump_next_library(struct dump_reader *reader, struct bytes *text) {
    struct rdb_input *input = &reader->input;
    if (reader->wrong != NULL || input->at == input->end) return false;
    if ((uint8_t)*input->at++ != RDB_FUNCTION_LIBRARY)
        reader->wrong = "given type is not a function";
    else if (rdb_read_string(input, text) != RDB_GO_ON)
        reader->wrong = "Failed loading library payload";
    return reader->wrong == NULL;
}

void dump_reader_clear(struct dump_reader *reader) {
    rdb_input_clear(&reader->input);
}
