/* source_model.c: see source_model.h. */
#include "tests/simulator/source_model.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/number.h"

enum { EXPIRING_DB = MODEL_DATABASES - 1, PAST_MS = 1000, FILLER_KEYS_MAX = 300 };

static const struct model_checkpoint *checkpoints(const struct source_model *model, size_t *count) {
    *count = model->checkpoints.size / sizeof(struct model_checkpoint);
    return (const struct model_checkpoint *)(const void *)model->checkpoints.data;
}

static struct model_checkpoint present(const struct source_model *model) {
    size_t count;
    const struct model_checkpoint *all = checkpoints(model, &count);
    return all[count - 1];
}

void source_model_change_id(struct source_model *model, const char *id) {
    memcpy(model->previous_id, model->id, sizeof(model->id));
    model->previous_offset = model->stream.size;
    if (id != NULL)
        memcpy(model->id, id, sizeof(model->id));
    else
        (void)snprintf(model->id, sizeof(model->id), "%040" PRIx64, random_next(model->random));
}

void source_model_init(struct source_model *model, struct random *random) {
    *model = (struct source_model){.random = random, .backlog_size = UINT64_MAX, .selected = -1};
    source_model_change_id(model, NULL);
    buffer_append(&model->checkpoints, &(struct model_checkpoint){0},
                  sizeof(struct model_checkpoint));
}

void source_model_clear(struct source_model *model) {
    buffer_clear(&model->stream);
    buffer_clear(&model->checkpoints);
}

/* --- the stream ------------------------------------------------------------------------------- */

static void note_checkpoint(struct source_model *model, struct model_checkpoint *state) {
    state->offset = model->stream.size;
    buffer_append(&model->checkpoints, state, sizeof(*state));
}

static void select_any(struct source_model *model) {
    if (model->selected >= 0 && random_below(model->random, 8) != 0) return;
    model->selected = (int)random_below(model->random, MODEL_DATABASES);
    buffer_append_format(&model->stream, "*2\r\n$6\r\nSELECT\r\n$1\r\n%d\r\n", model->selected);
}

static void increment(struct source_model *model, struct model_checkpoint *state) {
    buffer_append_bytes(&model->stream, BYTES("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"));
    state->counters[model->selected]++;
}

void source_model_write(struct source_model *model) {
    struct model_checkpoint state = present(model);
    uint64_t kind = random_below(model->random, 20);
    select_any(model);
    note_checkpoint(model, &state);
    if (kind == 0) {
        buffer_append_bytes(&model->stream, BYTES("*1\r\n$4\r\nPING\r\n"));
    } else if (kind == 1) {
        buffer_append_bytes(&model->stream,
                            BYTES("*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"));
    } else if (kind < 6) {
        buffer_append_bytes(&model->stream, BYTES("*1\r\n$5\r\nMULTI\r\n"));
        for (uint64_t left = random_below(model->random, 5); left > 0; left--) {
            select_any(model);
            increment(model, &state);
        }
        buffer_append_bytes(&model->stream, BYTES("*1\r\n$4\r\nEXEC\r\n"));
    } else {
        increment(model, &state);
    }
    note_checkpoint(model, &state);
}

const struct model_checkpoint *source_model_at(const struct source_model *model, uint64_t offset) {
    size_t count, low = 0;
    const struct model_checkpoint *all = checkpoints(model, &count);
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (all[middle].offset < offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low < count && all[low].offset == offset ? &all[low] : NULL;
}

/* --- the RDB file ----------------------------------------------------------------------------- */

static void put_short_string(struct buffer *file, const char *text) {
    buffer_append_byte(file, (char)strlen(text));
    buffer_append_bytes(file, bytes_of_text(text));
}

static void put_key(struct buffer *file, const char *key, int64_t value) {
    char text[NUMBER_TEXT_MAX + 1] = "";
    number_print_i64(text, value);
    buffer_append_byte(file, 0);
    put_short_string(file, key);
    put_short_string(file, text);
}

/* Like a source that is itself a replica, it names the stream's database and sends no SELECT. */
static void write_file(struct source_model *model, struct buffer *file) {
    struct model_checkpoint state = present(model);
    buffer_append_bytes(file, BYTES("REDIS0009\xfa"));
    put_short_string(file, "repl-stream-db");
    put_short_string(file, (char[]){(char)('0' + (model->selected < 0 ? 0 : model->selected)), 0});
    for (int db = 0; db < MODEL_DATABASES; db++) {
        buffer_append(file, (char[]){'\xfe', (char)db}, 2);
        if (db == EXPIRING_DB) {
            buffer_append_byte(file, '\xfc');
            buffer_append_u64(file, PAST_MS);
        }
        put_key(file, "n", state.counters[db]);
    }
    for (uint64_t left = random_below(model->random, FILLER_KEYS_MAX); left > 0; left--) {
        char key[32];
        (void)snprintf(key, sizeof(key), "filler:%" PRIu64, left);
        put_key(file, key, (int64_t)left);
    }
    buffer_append_byte(file, '\xff');
    buffer_append_u64(file, 0); /* no checksum */
}

/* --- connections ------------------------------------------------------------------------------ */

static void send_full_sync(struct source_model *model, struct model_connection *connection) {
    static const char mark[] = "0123456789012345678901234567890123456789";
    struct buffer file = {0}, *out = &connection->output;
    write_file(model, &file);
    buffer_append_format(out, "\n+FULLRESYNC %s %zu\r\n\n\n", model->id, model->stream.size);
    connection->awaits_ack = random_below(model->random, 2) == 0;
    if (connection->awaits_ack)
        buffer_append_format(out, "$EOF:%s\r\n", mark);
    else
        buffer_append_format(out, "$%zu\r\n", file.size);
    buffer_append_bytes(out, buffer_bytes(&file));
    if (connection->awaits_ack) buffer_append_bytes(out, bytes_of_text(mark));
    connection->sent_offset = model->stream.size;
    model->full_syncs++;
    buffer_clear(&file);
}

static void answer_psync(struct source_model *model, struct model_connection *connection,
                         const struct bytes *args) {
    if (model->role == MODEL_FAILING_OVER) {
        buffer_append_bytes(&connection->output,
                            BYTES("-NOMASTERLINK Can't SYNC while failing over\r\n"));
        return;
    }
    uint64_t next = 0;
    bool is_known = number_parse_u64(args[2], &next) &&
                    (bytes_equal(args[1], bytes_of_text(model->id)) ||
                     (bytes_equal(args[1], bytes_of_text(model->previous_id)) &&
                      next - 1 <= model->previous_offset));
    connection->is_replica = true;
    if (!is_known || model->stream.size - (next - 1) > model->backlog_size) {
        send_full_sync(model, connection);
        return;
    }
    buffer_append_format(&connection->output, "+CONTINUE %s\r\n", model->id);
    connection->sent_offset = next - 1;
    model->partial_syncs++;
}

static void answer(struct source_model *model, struct model_connection *connection) {
    const struct bytes *args = connection->parser.args;
    if (bytes_equal(args[0], BYTES("PSYNC"))) {
        answer_psync(model, connection, args);
    } else if (bytes_equal(args[0], BYTES("INFO"))) {
        char text[200];
        int size = snprintf(text, sizeof(text), "master_replid:%s\r\nmaster_repl_offset:%zu\r\n",
                            model->id, model->stream.size);
        buffer_append_format(&connection->output, "$%d\r\n%s\r\n", size, text);
    } else if (connection->is_replica) {
        CHECK(bytes_equal(args[1], BYTES("ACK")));
        CHECK(number_parse_u64(args[2], &connection->acked_offset));
        connection->awaits_ack = false;
    } else {
        buffer_append_bytes(&connection->output, BYTES("+OK\r\n"));
    }
}

void source_model_serve(struct source_model *model, struct model_connection *connection) {
    static const struct request_limits limits = {.bulk_max = 1000, .args_max = 20};
    while (connection->input.size > 0) {
        enum request_status status = request_parse(&connection->parser, &limits,
                                                   connection->input.data, connection->input.size);
        CHECK(status == REQUEST_DONE); /* Requests are delivered whole. */
        answer(model, connection);
        buffer_consume(&connection->input, connection->parser.consumed);
    }
    if (!connection->is_replica || connection->awaits_ack) return;
    buffer_append_bytes(&connection->output, bytes_slice(buffer_bytes(&model->stream),
                                                         connection->sent_offset, SIZE_MAX));
    connection->sent_offset = model->stream.size;
}

void model_connection_clear(struct model_connection *connection) {
    buffer_clear(&connection->input);
    buffer_clear(&connection->output);
    request_clear(&connection->parser);
    *connection = (struct model_connection){0};
}
