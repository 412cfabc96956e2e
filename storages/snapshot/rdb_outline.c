/* rdb_outline.c: see rdb_outline.h. */
#include "storages/snapshot/rdb_outline.h"

#include "storages/core/keyspace/state.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/snapshot/rdb_file.h"

/* --- reading ---------------------------------------------------------------------------------- */

static enum rdb_progress read_header(struct rdb_outline_reader *reader) {
    const struct bytes magic = BYTES("REDIS");
    struct rdb_input *input = &reader->input;
    if (input->end - input->at < RDB_HEADER_SIZE) return RDB_NEED_MORE;
    if (!bytes_equal(bytes_of(input->at, magic.size), magic))
        return rdb_malformed(input, "no RDB header");
    for (size_t i = magic.size; i < RDB_HEADER_SIZE; i++) {
        char digit = input->at[i];
        if (digit < '0' || digit > '9') return rdb_malformed(input, "no RDB version");
        reader->outline.version = reader->outline.version * 10 + (unsigned)(digit - '0');
    }
    input->at += RDB_HEADER_SIZE;
    reader->expected = OUTLINE_OPCODE;
    return RDB_GO_ON;
}

static enum rdb_progress read_opcode(struct rdb_outline_reader *reader) {
    struct rdb_input *input = &reader->input;
    if (input->at == input->end) return RDB_NEED_MORE;
    if ((uint8_t)*input->at != RDB_AUX) return RDB_DONE;
    input->at++;
    reader->expected = OUTLINE_NAME;
    return RDB_GO_ON;
}

static enum rdb_progress read_name_or_value(struct rdb_outline_reader *reader) {
    struct bytes string;
    enum rdb_progress progress = rdb_read_string(&reader->input, &string);
    if (progress != RDB_GO_ON) return progress;
    if (reader->expected == OUTLINE_NAME) {
        reader->is_effects_field = bytes_equal(string, BYTES(RDB_AUX_EFFECTS));
        reader->outline.is_incomplete |= bytes_equal(string, BYTES(RDB_AUX_INCOMPLETE));
        reader->expected = OUTLINE_VALUE;
        return RDB_GO_ON;
    }
    reader->expected = OUTLINE_OPCODE;
    if (reader->is_effects_field && !effects_state_parse(string, &reader->outline.effects))
        return rdb_malformed(&reader->input, "the field " RDB_AUX_EFFECTS " is invalid");
    return RDB_GO_ON;
}

enum rdb_progress rdb_outline_feed(struct rdb_outline_reader *reader, struct bytes bytes) {
    if (bytes.size == 0) return RDB_NEED_MORE;
    reader->input.at = bytes.data;
    reader->input.end = bytes.data + bytes.size;
    enum rdb_progress progress = RDB_GO_ON;
    while (progress == RDB_GO_ON)
        progress = reader->expected == OUTLINE_HEADER   ? read_header(reader)
                   : reader->expected == OUTLINE_OPCODE ? read_opcode(reader)
                                                        : read_name_or_value(reader);
    reader->offset += (uint64_t)(reader->input.at - bytes.data);
    reader->outline.head_size = reader->offset;
    return progress;
}

void rdb_outline_reader_clear(struct rdb_outline_reader *reader) {
    rdb_input_clear(&reader->input);
}

/* --- writing ---------------------------------------------------------------------------------- */

void rdb_put_stream_position(struct rdb_output *output, const struct effects_state *effects) {
    if (!effects->is_on) return;
    rdb_put_aux_number(output, "repl-stream-db", effects->db < 0 ? 0 : effects->db);
    rdb_put_aux(output, BYTES("repl-id"), bytes_of(effects->id, EFFECTS_ID_SIZE));
    rdb_put_aux_number(output, "repl-offset", (int64_t)effects->offset);
}

void rdb_write_replica_head(unsigned version, const struct effects_state *effects,
                            struct buffer *out) {
    struct rdb_output *output = rdb_output_create(false);
    rdb_begin_piece(output, out);
    rdb_put_header(output, version);
    rdb_put_stream_position(output, effects);
    rdb_end_piece(output);
    rdb_output_destroy(output);
}

void rdb_write_without_keys(const struct storages *storages, bool with_libraries,
                            struct buffer *out) {
    size_t start = out->size;
    rdb_write_replica_head(RDB_VERSION, &(struct effects_state){0}, out);
    if (with_libraries) dump_write_libraries(&storages->libraries, out);
    buffer_append_byte(out, (char)RDB_EOF);
    struct crc64 crc;
    crc64_init(&crc);
    crc64_add(&crc, bytes_slice(buffer_bytes(out), start, SIZE_MAX));
    buffer_append_u64(out, crc.sum);
}
