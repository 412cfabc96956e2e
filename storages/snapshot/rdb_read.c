/* rdb_read.c: a machine of small states, each of which takes one thing from the bytes at hand, or
 * nothing if it is not all there yet; the next piece then continues in the same state. What is left
 * over of a piece is a few bytes of a number at most: strings that end in a later piece are
 * gathered as they come. So pieces of any size give the same result, and nothing is read twice. */
#include "storages/snapshot/rdb_read.h"

#include "base/crc64.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_long_packed.h"
#include "storages/core/rdb/rdb_module.h"
#include "storages/core/structures/state_part.h"
#include "storages/core/subscribers/emitter_internal.h"
#include "storages/search/schema/schema_set.h"
#include "storages/snapshot/index_record.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

enum {
    ERROR_TEXT_SIZE = 320,
    KEPT_PAIRS_MAX = 64 << 20, /* bytes */
    CARRY_MORE = 64,           /* bytes of a piece that join the rest of the one before at a time */
};

typedef enum rdb_progress state_function(struct rdb_reader *);

/* Items on their way into the keyspace: meanwhile their places in its index are fetched. */
enum { WAITING_MAX = 16 };
struct waiting {
    struct item *item;
    uint64_t hash;
    uint64_t offset; /* in the file, behind the key */
};

struct rdb_reader {
    struct rdb_read_options options;
    struct storages *storages;
    struct rdb_input input;   /* the bytes at hand, and strings out of them */
    struct rdb_loader loader; /* of the key being read */
    state_function *state;
    struct rdb_read_statistics statistics;

    const char *window;     /* the bytes at hand, from their beginning */
    const char *summed;     /* those before are in crc */
    uint64_t window_offset; /* of the window in the file */
    struct buffer carry;    /* what was left over of the piece before */

    bool is_ours, head_is_read, data_has_begun, complete;
    int64_t compatibility, version; /* the settings in a file of ours */
    uint8_t db;
    unsigned databases_digested; /* RDB_LITERAL: below this */
    bool has_size;               /* of the database, from RDB_RESIZE */
    uint64_t database_size;
    uint64_t digest, digest_in_file;
    uint64_t digest_93116a8; /* if its deliveries are in log time: see take_deliveries() */
    bool has_digest;
    char forms[RDB_FORMS_KEYS]; /* 0 or a letter of rdb_format.h */
    uint32_t forms_at;          /* of the next key; RDB_FORMS_KEYS: none have been announced */

    /* The key being read. */
    bool has_key;
    uint8_t type;
    const struct rdb_codec *codec; /* NULL: of a type that we don't have */
    const struct rdb_form *form;
    struct buffer key;
    bool has_deadline, is_date;
    uint32_t use_opcode; /* of the next key: RDB_IDLE, RDB_FREQUENCY or 0 */
    uint64_t use;
    uint64_t stamp;                      /* of the next key */
    int64_t deadline_ms;                 /* as it stands in the file: wall time */
    struct waiting waiting[WAITING_MAX]; /* a ring, the oldest at waiting_first */
    unsigned waiting_first, waiting_count;
    struct buffer name; /* of an AUX field */
    struct rdb_module_record module;
    struct index_record indexes;
    struct loans *loans;  /* RDB_IMPORT: those of the file, or NULL */
    bool has_own_indexes; /* they came from our AUX field, of which Redis's record is a copy */

    struct buffer pairs, pair_offsets; /* struct stored_pair with bytes; uint64_t */
    enum error error;
    enum rdb_remedy remedy;
    uint64_t fault_offset; /* where the error is, if not at the present byte */
    char text[ERROR_TEXT_SIZE];
    struct crc64 crc;
};

struct stored_pair {
    uint64_t name_size, value_size;
};

/* --- errors ----------------------------------------------------------------------------------- */

static uint64_t offset(const struct rdb_reader *reader) {
    return reader->window_offset + (uint64_t)(reader->input.at - reader->window);
}

/* A key as a person can read it, shortened. */
static void append_key(struct buffer *text, struct bytes key) {
    enum { SHOWN_MAX = 48 };
    for (size_t i = 0; i < key.size && i < SHOWN_MAX; i++) {
        unsigned char c = (unsigned char)key.data[i];
        if (c < ' ' || c > '~' || c == '"' || c == '\\')
            buffer_append_format(text, "\\x%02x", c);
        else
            buffer_append_byte(text, (char)c);
    }
    if (key.size > SHOWN_MAX) buffer_append_format(text, "…");
}

__attribute__((format(printf, 3, 4))) static enum rdb_progress
fail(struct rdb_reader *reader, enum error error, const char *format, ...) {
    struct buffer text = {0};
    uint64_t at = reader->fault_offset != 0 ? reader->fault_offset : offset(reader);
    buffer_append_format(&text, "byte %llu", (unsigned long long)at);
    if (reader->has_key) {
        buffer_append_format(&text, ", key \"");
        append_key(&text, buffer_bytes(&reader->key));
        buffer_append_byte(&text, '"');
    }
    buffer_append_format(&text, ": ");
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(&text, format, arguments);
    va_end(arguments);
    size_t size = text.size < ERROR_TEXT_SIZE - 1 ? text.size : ERROR_TEXT_SIZE - 1;
    memcpy(reader->text, text.data, size);
    reader->text[size] = 0;
    buffer_clear(&text);
    reader->error = error;
    return RDB_FAILED;
}

static enum rdb_progress malformed(struct rdb_reader *reader, const char *what) {
    return fail(reader, ERROR_MALFORMED, "%s", what);
}

/* What the input had to say. */
static enum rdb_progress complain(struct rdb_reader *reader) {
    const struct rdb_input *input = &reader->input;
    bool unknown = input->error == ERROR_VERSION;
    return fail(reader, input->error, "%s%s", input->complaint,
                unknown ? ": not supported by this version" : "");
}

static void keep(struct buffer *buffer, struct bytes bytes) {
    buffer->size = 0;
    buffer_append_bytes(buffer, bytes);
}

static void keep_for_errors(struct rdb_reader *reader, const struct item *item) {
    keep(&reader->key, bytes_slice(item_key_span(item), 0, ERROR_TEXT_SIZE));
}

/* --- a key is complete ------------------------------------------------------------------------ */

static state_function state_opcode;

/* What OBJECT ENCODING and types can't say of a record: 0, 'R' or 'T' (rdb_format.h). */
static char form_of_key(struct rdb_reader *reader) {
    char form = reader->forms_at < RDB_FORMS_KEYS ? reader->forms[reader->forms_at++] : 0;
    reader->is_date = form == 'D' || form == 'r' || form == 't';
    reader->is_date |= reader->options.has_absolute_expiry && reader->has_deadline;
    return form == 'D' ? 0 : (char)(form & ~0x20);
}

static enum rdb_progress next_key(struct rdb_reader *reader) {
    reader->has_key = false;
    reader->has_deadline = reader->is_date = false;
    reader->use_opcode = 0;
    reader->stamp = 0;
    reader->loader.packed_size = 0;
    rdb_input_trim(&reader->input);
    rdb_trim(&reader->key);
    rdb_trim(&reader->loader.name);
    reader->state = state_opcode;
    return RDB_GO_ON;
}

/* A span's goes back to log time. */
static int64_t deadline_as_kept(const struct rdb_reader *reader) {
    int64_t offset_ms = reader->is_date ? 0 : reader->storages->offset_ms;
    return (int64_t)((uint64_t)reader->deadline_ms - (uint64_t)offset_ms);
}

/* RDB_IMPORT leaves out what has expired; the value is gone then. */
static bool is_left_out(struct rdb_reader *reader) {
    if (reader->options.mode == RDB_LITERAL || !reader->has_deadline ||
        reader->deadline_ms > reader->options.now_ms)
        return false;
    reader->statistics.keys_expired++;
    return true;
}

/* The oldest of those that wait enters the keyspace. */
static enum rdb_progress put_oldest(struct rdb_reader *reader) {
    struct waiting oldest = reader->waiting[reader->waiting_first];
    reader->waiting_first = (reader->waiting_first + 1) % WAITING_MAX;
    reader->waiting_count--;
    if (keyspace_load(reader->storages, reader->db, oldest.item, oldest.hash)) {
        reader->statistics.keys++;
        return RDB_GO_ON;
    }
    keep_for_errors(reader, oldest.item);
    reader->has_key = true;
    reader->fault_offset = oldest.offset;
    keyspace_release(reader->storages, oldest.item);
    return malformed(reader, "duplicate key");
}

static enum rdb_progress put_all(struct rdb_reader *reader) {
    enum rdb_progress progress = RDB_GO_ON;
    while (reader->waiting_count > 0 && progress == RDB_GO_ON)
        progress = put_oldest(reader);
    return progress;
}

/* How the key was used counts if the policy asks for just that. */
static void take_use(struct rdb_reader *reader, struct item *item) {
    const struct key_usage *access = &reader->storages->access;
    key_usage_begin(access, item);
    if (reader->use_opcode == RDB_IDLE)
        key_usage_set_idle(access, item,
                           reader->use > KEY_USAGE_MASK ? KEY_USAGE_MASK : (int64_t)reader->use);
    if (reader->use_opcode == RDB_FREQUENCY)
        key_usage_set_frequency(access, item, (int64_t)reader->use);
}

static void mix_digest(struct rdb_reader *reader, uint64_t value) {
    reader->digest = hash_chain(reader->digest, value);
    reader->digest_93116a8 = hash_chain(reader->digest_93116a8, value);
}

/* The groups of a stream whose deliveries 93116a8 may have put out in log time, where wall time
 * belongs; NULL: there are none, or both times are one. */
static struct stream_groups *doubtful_groups(const struct rdb_reader *reader,
                                             const struct item *item) {
    if (item_type_of(item) != ITEM_STREAM || reader->storages->offset_ms == 0) return NULL;
    return ((const struct stream *)rdb_value_of(item))->groups;
}

static void mix_item(struct rdb_reader *reader, const struct item *item) {
    struct stream_groups *groups = doubtful_groups(reader, item);
    int64_t offset_ms = reader->storages->offset_ms;
    uint64_t digest = keyspace_item_digest(reader->storages, item), other = digest;
    if (groups != NULL) {
        stream_groups_move_deliveries(groups, offset_ms);
        other = keyspace_item_digest(reader->storages, item);
        stream_groups_move_deliveries(groups, (int64_t)(0 - (uint64_t)offset_ms));
    }
    reader->digest = hash_chain(reader->digest, digest);
    reader->digest_93116a8 = hash_chain(reader->digest_93116a8, other);
}

/* The file's digest tells that they were in log time. */
static void take_deliveries(const struct rdb_reader *reader) {
    const struct storages *storages = reader->storages;
    for (unsigned db = 0; db < storages_database_count(storages); db++) {
        const struct table *table = storages->databases[db].table;
        for (uint32_t i = 0; i < table_size(table); i++)
            stream_groups_move_deliveries(doubtful_groups(reader, table_at(table, i)),
                                          storages->offset_ms);
    }
}

static enum rdb_progress put_item(struct rdb_reader *reader, struct item *item) {
    bool fits = reader->has_deadline ? deadline_as_kept(reader) >= 0 : !reader->is_date;
    if (!fits) {
        keyspace_release(reader->storages, item);
        return malformed(reader, "invalid expiry for a Hamok snapshot");
    }
    if (storages_restore_excludes(reader->storages, reader->db, item_key_span(item))) {
        keyspace_release(reader->storages, item);
        return malformed(reader, "the key belongs to another shard");
    }
    if (UNLIKELY(reader->stamp != 0)) {
        if (!stamps_apply_to(reader->storages, item)) {
            keyspace_release(reader->storages, item);
            return malformed(reader, "invalid stamp for a Hamok snapshot");
        }
        item_set_stamp(item, (uint16_t)reader->stamp);
    }
    if (reader->has_deadline)
        item_set_deadline(item, (struct deadline){deadline_as_kept(reader), reader->is_date});
    /* A key that may get lent elements back is visited at the end. */
    if (reader->options.visit != NULL &&
        (reader->loans == NULL || !loans_name_key(reader->loans, item_key_span(item)))) {
        reader->options.visit(reader->options.context, reader->db, item);
        keyspace_release(reader->storages, item);
        return next_key(reader);
    }
    if (reader->options.mode == RDB_LITERAL) mix_item(reader, item);
    if (reader->waiting_count == WAITING_MAX && put_oldest(reader) != RDB_GO_ON) {
        keyspace_release(reader->storages, item);
        return RDB_FAILED;
    }
    take_use(reader, item);
    uint64_t hash = storages_key_hash(reader->storages, item_key_span(item));
    storages_prefetch(reader->storages, reader->db, hash, 0);
    unsigned last = (reader->waiting_first + reader->waiting_count++) % WAITING_MAX;
    reader->waiting[last] = (struct waiting){item, hash, offset(reader)};
    return next_key(reader);
}

/* The value is complete. */
static enum rdb_progress put_value(struct rdb_reader *reader) {
    struct rdb_loader *loader = &reader->loader;
    char form = form_of_key(reader);
    bool is_empty = rdb_loader_is_empty(loader);
    bool is_record = loader->codec->type == ITEM_RECORD;
    if (reader->options.mode == RDB_LITERAL && (is_empty || (form != 0 && !is_record)))
        return malformed(reader, "invalid value for a Hamok snapshot");
    reader->statistics.keys_empty += is_empty;
    if (is_empty || is_left_out(reader)) {
        rdb_loader_drop(loader);
        return next_key(reader);
    }
    unsigned flags = reader->has_deadline ? ITEM_DEADLINE : 0;
    enum item_text kind = form == 'R'   ? ITEM_TEXT_RAW
                          : form == 'T' ? ITEM_TEXT_PLAIN
                                        : ITEM_TEXT_ENCODED;
    struct bytes key = buffer_bytes(&reader->key);
    if (LIKELY(key.size <= RDB_LONG))
        return put_item(reader, rdb_loader_item(loader, key, flags, kind));
    struct item *item = rdb_loader_item(loader, BYTES(""), flags, kind);
    item = item_adopt_key(item, reader->key.data, key.size);
    reader->key = (struct buffer){0};
    keep_for_errors(reader, item);
    return put_item(reader, item);
}

static state_function state_behind_value;

static enum rdb_progress state_extra(struct rdb_reader *reader) {
    struct bytes extra;
    enum rdb_progress progress = rdb_read_string(&reader->input, &extra);
    if (progress != RDB_GO_ON) return progress;
    if (!reader->codec->read_extra(&reader->loader, extra))
        return malformed(reader, "its field " RDB_AUX_EXTRA " is corrupt");
    reader->state = state_behind_value;
    return RDB_GO_ON;
}

/* The value is complete unless a field of rdb_put_extra() follows. */
static enum rdb_progress state_behind_value(struct rdb_reader *reader) {
    struct bytes name = BYTES(RDB_AUX_EXTRA);
    struct rdb_look look = rdb_look_ahead(&reader->input);
    bool is_extra = rdb_look_fixed(&look, 1) == RDB_AUX && rdb_look_fixed(&look, 1) == name.size;
    for (size_t i = 0; is_extra && i < name.size; i++)
        is_extra = rdb_look_fixed(&look, 1) == (uint8_t)name.data[i];
    if (look.short_of) return RDB_NEED_MORE;
    if (!is_extra) return put_value(reader);
    rdb_take(&reader->input, &look);
    reader->state = state_extra;
    return RDB_GO_ON;
}

static enum rdb_progress state_value(struct rdb_reader *reader) {
    enum rdb_progress progress;
    do
        progress = reader->loader.step(&reader->loader);
    while (progress == RDB_GO_ON);
    if (progress != RDB_DONE) return progress;
    if (reader->codec->read_extra == NULL) return put_value(reader);
    reader->state = state_behind_value;
    return RDB_GO_ON;
}

/* --- keys ------------------------------------------------------------------------------------- */

static enum rdb_progress begin_value(struct rdb_reader *reader) {
    rdb_loader_begin(&reader->loader, reader->codec, reader->form);
    reader->state = state_value;
    return RDB_GO_ON;
}

static bool has_our_form(const struct rdb_reader *reader) {
    return reader->codec != NULL && reader->form->is_ours;
}

static enum rdb_progress refuse_snapshot_key(struct rdb_reader *reader) {
    return malformed(reader, "invalid key for a Hamok snapshot");
}

static bool is_of_module(uint8_t type) {
    return type == RDB_MODULE || type == RDB_MODULE_2;
}

static enum rdb_progress refuse_module(struct rdb_reader *reader, enum rdb_remedy remedy) {
    reader->remedy = remedy;
    /* The error of a full sync is replicated state. */
    const char *type = rdb_module_missing_type(&reader->module.id, reader->loader.source.level);
    if (type != NULL && reader->has_key && reader->loader.source.level >= LEVEL_OF_MODULES)
        return fail(reader, ERROR_VERSION, "%s (module type \"%s\"): not supported by this version",
                    type, reader->module.id.name);
    return fail(reader, ERROR_VERSION, "%s of the module \"%s\": not supported by this version",
                reader->has_key ? "a value" : "data", reader->module.id.name);
}

static bool is_excluded(const struct rdb_reader *reader) {
    return storages_class(reader->storages, reader->codec->type)->module &
           reader->options.excluded_modules;
}

static enum rdb_progress refuse_excluded(struct rdb_reader *reader) {
    reader->remedy = RDB_REMEDY_KEEP_MODULE;
    return fail(reader, ERROR_VERSION, "a value of the module \"%s\", which the target may lack",
                reader->module.id.name);
}

static enum rdb_remedy remedy_for_module(const struct rdb_reader *reader) {
    enum { OLDEST_SERIES_ENCODING = 8 }; /* that rdb_series.c reads */
    const struct rdb_module_id *id = &reader->module.id;
    bool is_old_series = reader->has_key && strcmp(id->name, "TSDB-TYPE") == 0 &&
                         id->encoding < OLDEST_SERIES_ENCODING &&
                         reader->loader.source.level >= LEVEL_OF_SERIES_REMEDY;
    return is_old_series ? RDB_REMEDY_SAVE_AGAIN : RDB_REMEDY_DROP_MODULES;
}

static enum rdb_progress state_module_data(struct rdb_reader *reader) {
    const struct rdb_read_options *options = &reader->options;
    bool is_data = reader->has_key || reader->module.has_data;
    if (is_data && options->drop == NULL) return refuse_module(reader, remedy_for_module(reader));
    enum rdb_progress progress = rdb_module_skip(&reader->input, &reader->module);
    if (progress != RDB_DONE) return progress;
    struct bytes key = buffer_bytes(&reader->key);
    if (is_data)
        options->drop(options->context, reader->module.id.name, reader->db,
                      reader->has_key ? &key : NULL);
    else
        module_names_add(&reader->statistics.skipped_modules, reader->module.id.name);
    if (reader->has_key) return next_key(reader);
    reader->state = state_opcode;
    return RDB_GO_ON;
}

static bool refuse_index(void *context, struct bytes name, struct bytes problem) {
    struct rdb_reader *reader = context;
    const struct rdb_read_options *options = &reader->options;
    if (options->drop != NULL) {
        if (options->drop_index != NULL) options->drop_index(options->context, name, problem);
        return true;
    }
    struct buffer shown = {0};
    buffer_append_byte(&shown, '"');
    append_key(&shown, name);
    reader->remedy = RDB_REMEDY_DROP_MODULES;
    fail(reader, ERROR_VERSION, "the search index %.*s\" %.*s", (int)shown.size, shown.data,
         (int)problem.size, problem.data);
    buffer_clear(&shown);
    return false;
}

static enum rdb_progress state_indexes(struct rdb_reader *reader) {
    enum rdb_progress progress = index_record_read(&reader->indexes, &reader->input);
    if (progress != RDB_DONE) return progress;
    if (index_record_is_empty(&reader->indexes))
        module_names_add(&reader->statistics.skipped_modules, reader->module.id.name);
    else if (schemas_count(reader->storages) > 0)
        return malformed(reader, "duplicate record of search indexes");
    else if (!index_record_load(&reader->indexes, reader->module.id.encoding,
                                reader->loader.source.level, reader->storages, refuse_index,
                                reader))
        return RDB_FAILED;
    index_record_clear(&reader->indexes);
    rdb_input_trim(&reader->input);
    reader->state = state_opcode;
    return RDB_GO_ON;
}

static enum rdb_progress state_copy_of_indexes(struct rdb_reader *reader) {
    enum rdb_progress progress = rdb_module_skip(&reader->input, &reader->module);
    if (progress != RDB_DONE) return progress;
    reader->state = state_opcode;
    return RDB_GO_ON;
}

static bool is_record_of_indexes(const struct rdb_reader *reader) {
    if (reader->has_key || !index_record_is_readable(&reader->module.id)) return false;
    if (reader->options.mode == RDB_LITERAL) return reader->has_own_indexes;
    return reader->loader.source.level >= LEVEL_OF_SEARCH;
}

/* After a module's key, or at the start of its AUX record. */
static enum rdb_progress state_module(struct rdb_reader *reader) {
    reader->module = (struct rdb_module_record){.awaits_position = !reader->has_key};
    enum rdb_progress progress = rdb_module_read_id(&reader->input, &reader->module.id);
    if (progress != RDB_GO_ON) return progress;
    if (is_record_of_indexes(reader)) {
        reader->state = reader->has_own_indexes ? state_copy_of_indexes : state_indexes;
        return RDB_GO_ON;
    }
    if (reader->has_key) {
        reader->codec = rdb_codec_reading(reader->storages, reader->loader.source, reader->type,
                                          &reader->module.id, &reader->form);
        if (reader->options.mode == RDB_LITERAL && !has_our_form(reader))
            return refuse_snapshot_key(reader);
        if (reader->codec != NULL && !is_excluded(reader)) {
            reader->statistics.modules |=
                storages_class(reader->storages, reader->codec->type)->module;
            return begin_value(reader);
        }
        if (reader->codec != NULL && reader->options.drop == NULL) return refuse_excluded(reader);
    }
    if (reader->options.mode == RDB_LITERAL ||
        reader->loader.source.level < LEVEL_OF_FOREIGN_FILES ||
        (reader->has_key && reader->type == RDB_MODULE))
        return refuse_module(reader, RDB_REMEDY_NONE);
    reader->state = state_module_data;
    return RDB_GO_ON;
}

static bool is_array(const struct rdb_reader *reader, uint8_t type) {
    return type == RDB_ARRAY && !rdb_source_is_valkey(reader->loader.source);
}

/* The error of a full sync is replicated state, so older levels keep their texts. */
static bool explains_unknown_types(const struct rdb_reader *reader) {
    return reader->options.mode == RDB_IMPORT &&
           reader->loader.source.level >= LEVEL_OF_NEWER_DUMPS;
}

static enum rdb_progress refuse_array(struct rdb_reader *reader) {
    if (explains_unknown_types(reader)) reader->remedy = RDB_REMEDY_DELETE_KEY;
    return rdb_not_supported(&reader->input, "an array");
}

/* Every type is followed by its key, which is read only for the error. */
static enum rdb_progress state_unknown_key(struct rdb_reader *reader) {
    struct bytes key;
    enum rdb_progress progress = rdb_read_string(&reader->input, &key);
    if (progress == RDB_NEED_MORE) return progress;
    reader->has_key = progress == RDB_GO_ON;
    if (reader->has_key) {
        keep(&reader->key, bytes_slice(key, 0, ERROR_TEXT_SIZE));
        reader->remedy = RDB_REMEDY_DELETE_KEY;
    }
    return fail(reader, ERROR_MALFORMED, "a key of unknown type %u", reader->type);
}

static enum rdb_progress refuse_unknown(struct rdb_reader *reader, uint8_t type) {
    if (!explains_unknown_types(reader))
        return fail(reader, ERROR_MALFORMED, "a key of unknown type %u", type);
    if (type >= RDB_OPCODE_MIN) {
        reader->remedy = RDB_REMEDY_AVOID_OPCODE;
        return fail(reader, ERROR_MALFORMED, "unknown opcode %u", type);
    }
    reader->type = type;
    reader->fault_offset = offset(reader);
    reader->state = state_unknown_key;
    return RDB_GO_ON;
}

static enum rdb_progress state_key(struct rdb_reader *reader) {
    struct bytes key;
    enum rdb_progress progress = rdb_read_string_with(&reader->input, ITEM_BEYOND_KEY_MAX, &key);
    if (progress != RDB_GO_ON) return progress;
    rdb_keep_string(&reader->input, key, &reader->key);
    reader->has_key = true;
    if (is_array(reader, reader->type)) return refuse_array(reader);
    if (is_of_module(reader->type)) {
        reader->state = state_module;
        return RDB_GO_ON;
    }
    return begin_value(reader);
}

static enum rdb_progress begin_key(struct rdb_reader *reader, uint8_t type) {
    bool literal = reader->options.mode == RDB_LITERAL;
    reader->codec =
        rdb_codec_reading(reader->storages, reader->loader.source, type, NULL, &reader->form);
    bool is_known = reader->codec != NULL || is_of_module(type) || is_array(reader, type);
    if (!is_known) return refuse_unknown(reader, type);
    bool may_be_ours = has_our_form(reader) || type == RDB_MODULE_2; /* its id follows the key */
    if (literal && (!may_be_ours || !reader->has_size)) return refuse_snapshot_key(reader);
    reader->type = type;
    reader->state = state_key;
    return RDB_GO_ON;
}

/* --- AUX fields ------------------------------------------------------------------------------- */

/* "R5 T17 ", in ascending order. */
static bool parse_forms(struct rdb_reader *reader, struct bytes text) {
    memset(reader->forms, 0, sizeof(reader->forms));
    reader->forms_at = 0;
    int64_t last = -1;
    while (text.size > 0) {
        const char *space = memchr(text.data, ' ', text.size);
        if (space == NULL || strchr("RTDrt", text.data[0]) == NULL) return false;
        size_t size = (size_t)(space - text.data);
        uint64_t at;
        if (!number_parse_u64(bytes_slice(text, 1, size - 1), &at)) return false;
        if (at >= RDB_FORMS_KEYS || (int64_t)at <= last) return false;
        reader->forms[at] = text.data[0];
        last = (int64_t)at;
        text = bytes_slice(text, size + 1, text.size);
    }
    return true;
}

static bool begins_with(struct bytes text, struct bytes prefix) {
    return text.size >= prefix.size && bytes_equal(bytes_slice(text, 0, prefix.size), prefix);
}

/* The part of the state that this AUX field belongs to, or NULL. */
static const struct state_part *find_part(const struct rdb_reader *reader, struct bytes name) {
    const struct state_parts *parts = reader->storages->catalog->file_order;
    for (size_t i = 0; i < parts->count; i++) {
        const struct state_part *part = parts->rows[i];
        if (part->name == NULL) continue;
        struct bytes own = bytes_of_text(part->name);
        if ((part->flags & PART_HAS_PREFIX) != 0 ? begins_with(name, own) : bytes_equal(name, own))
            return part;
    }
    return NULL;
}

/* A field whose name is for us alone. */
static enum rdb_progress take_our_field(struct rdb_reader *reader, struct bytes name,
                                        struct bytes value) {
    static const char *const wrong = "a Hamok AUX field is corrupt";
    if (bytes_equal(name, BYTES(RDB_AUX_FORMAT))) {
        if (!bytes_equal(value, BYTES(RDB_OUR_FORMAT)))
            return fail(reader, ERROR_VERSION, "written by a newer version");
        reader->is_ours = true;
        return RDB_GO_ON;
    }
    if (bytes_equal(name, BYTES(RDB_AUX_FORMS)))
        return parse_forms(reader, value) ? RDB_GO_ON : malformed(reader, wrong);
    if (bytes_equal(name, BYTES(RDB_AUX_PACKED)))
        return rdb_take_packed_size(&reader->loader, value) ? RDB_GO_ON : malformed(reader, wrong);
    if (bytes_equal(name, BYTES(RDB_AUX_STAMP)))
        return number_parse_u64(value, &reader->stamp) && reader->stamp <= UINT16_MAX
                   ? RDB_GO_ON
                   : malformed(reader, wrong);
    if (bytes_equal(name, BYTES(RDB_AUX_DIGEST))) {
        reader->has_digest = true;
        return rdb_parse_digest(value, &reader->digest_in_file) ? RDB_GO_ON
                                                                : malformed(reader, wrong);
    }
    const struct state_part *part = find_part(reader, name);
    if (part == NULL)
        return fail(reader, ERROR_VERSION, "AUX field %.*s was written by a newer version",
                    (int)(name.size < 64 ? name.size : 64), name.data);
    reader->head_is_read |= (part->flags & PART_ENDS_HEAD) != 0;
    reader->has_own_indexes |= (part->flags & PART_HAS_INDEXES) != 0;
    bool good = part->load(reader->storages, (struct aux_field){name, value});
    /* An older member would fail to read the field. */
    if (good && (part->flags & PART_HAS_INDEXES) != 0)
        good = schemas_fit_level(reader->storages, reader->loader.source.level);
    if (reader->storages->level > LEVEL_NEWEST)
        return fail(reader, ERROR_VERSION, "written by a newer version");
    return good && !reader->data_has_begun ? RDB_GO_ON : malformed(reader, wrong);
}

static enum rdb_progress store_pair(struct rdb_reader *reader, struct bytes name,
                                    struct bytes value) {
    struct buffer *pairs = &reader->pairs;
    struct stored_pair pair = {name.size, value.size};
    if (name.size + value.size > KEPT_PAIRS_MAX - pairs->size)
        return malformed(reader, "the AUX fields exceed 64 MiB");
    buffer_append_u64(&reader->pair_offsets, pairs->size);
    buffer_append(pairs, &pair, sizeof(pair));
    buffer_append_bytes(pairs, name);
    buffer_append_bytes(pairs, value);
    return RDB_GO_ON;
}

static bool part_has_flag(const struct rdb_reader *reader, struct bytes name,
                          enum state_part_flag flag) {
    const struct state_part *part = find_part(reader, name);
    return part != NULL && (part->flags & flag) != 0;
}

/* The import does not need the shard state, so one that it cannot read is no error. */
static void note_missing_slots(struct rdb_reader *reader, struct bytes value) {
    struct shard_state *state = shard_state_load(value);
    reader->statistics.missing_slots = 0;
    for (uint32_t slot = 0; state != NULL && slot < SLOT_COUNT; slot++)
        reader->statistics.missing_slots += !shard_state_stores(state, (uint16_t)slot);
    shard_state_destroy(state);
}

static enum rdb_progress take_loans(struct rdb_reader *reader, struct bytes value) {
    if (reader->loans == NULL) reader->loans = loans_create(reader->storages->hash_seed);
    return !reader->data_has_begun && loans_load(reader->loans, value)
               ? RDB_GO_ON
               : malformed(reader, "a Hamok AUX field is corrupt");
}

static enum rdb_progress state_aux_value(struct rdb_reader *reader) {
    struct bytes value;
    enum rdb_progress progress = rdb_read_string(&reader->input, &value);
    if (progress != RDB_GO_ON) return progress;
    reader->state = state_opcode;
    struct bytes name = buffer_bytes(&reader->name);
    if (bytes_equal(name, BYTES(RDB_AUX_SETTING "redis-compatibility")))
        (void)number_parse_i64(value, &reader->compatibility);
    if (bytes_equal(name, BYTES(RDB_AUX_SETTING "redis-version")))
        (void)number_parse_i64(value, &reader->version);
    bool is_kept =
        reader->options.keeps_configuration && part_has_flag(reader, name, PART_IS_CONFIGURATION);
    if (is_kept || !begins_with(name, BYTES(RDB_OUR_PREFIX)))
        return store_pair(reader, name, value);
    bool is_imported = reader->loader.source.level >= LEVEL_OF_SEARCH &&
                       part_has_flag(reader, name, PART_HAS_INDEXES);
    is_imported |= reader->options.keeps_shards && bytes_equal(name, BYTES(RDB_AUX_SHARDS));
    if (reader->options.mode == RDB_LITERAL || is_imported)
        return take_our_field(reader, name, value);
    if (reader->loader.source.level >= LEVEL_OF_LOANS && !reader->options.omits_loans &&
        bytes_equal(name, BYTES(RDB_AUX_LOANS)))
        return take_loans(reader, value);
    if (reader->loader.source.level >= LEVEL_OF_RESTORE &&
        bytes_equal(name, BYTES(RDB_AUX_INCOMPLETE)))
        return malformed(reader, "this snapshot has no data, because a restore or a full sync had "
                                 "not finished: use a backup");
    reader->is_ours |= bytes_equal(name, BYTES(RDB_AUX_FORMAT));
    if (reader->options.level == 0 && bytes_equal(name, BYTES(RDB_AUX_SHARDS)))
        note_missing_slots(reader, value);
    return RDB_GO_ON;
}

static enum rdb_progress state_aux_name(struct rdb_reader *reader) {
    struct bytes name;
    enum rdb_progress progress = rdb_read_string(&reader->input, &name);
    if (progress != RDB_GO_ON) return progress;
    keep(&reader->name, name);
    reader->state = state_aux_value;
    return RDB_GO_ON;
}

/* --- databases and the end -------------------------------------------------------------------- */

/* RDB_LITERAL: the databases below `db` are complete, those without keys among them. */
static enum rdb_progress finish_databases(struct rdb_reader *reader, unsigned db) {
    if (reader->has_size) {
        if (storages_db_size(reader->storages, reader->db) != reader->database_size)
            return fail(reader, ERROR_DAMAGED,
                        "database %u does not have the declared number of keys", reader->db);
        reader->databases_digested = reader->db + 1u;
        reader->has_size = false;
    }
    for (; reader->databases_digested < db; reader->databases_digested++)
        mix_digest(reader, 0);
    return RDB_GO_ON;
}

static enum rdb_progress select_database(struct rdb_reader *reader, uint64_t db) {
    uint64_t databases = reader->options.mode == RDB_LITERAL
                             ? (uint64_t)reader->storages->settings.databases
                             : STORAGES_DATABASES_MAX;
    if (put_all(reader) != RDB_GO_ON) return RDB_FAILED;
    if (db >= databases)
        return fail(reader, ERROR_MALFORMED,
                    "database %llu is out of range: there are only %llu databases",
                    (unsigned long long)db, (unsigned long long)databases);
    if (reader->options.mode == RDB_LITERAL) {
        enum rdb_progress progress = finish_databases(reader, (unsigned)db);
        if (progress != RDB_GO_ON) return progress;
        if (db < reader->databases_digested) return malformed(reader, "duplicate database");
    }
    reader->db = (uint8_t)db;
    storages_include_database(reader->storages, reader->db);
    reader->forms_at = RDB_FORMS_KEYS;
    return RDB_GO_ON;
}

/* The index for so many keys at once, if the file can hold as many: each takes three bytes. */
static void reserve_database(struct rdb_reader *reader, uint64_t size) {
    struct table *table = reader->storages->databases[reader->db].table;
    uint64_t total = reader->options.bytes_total, done = offset(reader);
    uint64_t size_max = total <= done ? 0 : (total - done) / 3;
    if (size > size_max) size = size_max;
    if (size > 0 && size < UINT32_MAX && table_size(table) == 0)
        table_reserve(table, (uint32_t)size);
}

static enum rdb_progress resize_database(struct rdb_reader *reader, uint64_t size) {
    if (put_all(reader) != RDB_GO_ON) return RDB_FAILED;
    reserve_database(reader, size);
    if (reader->options.mode != RDB_LITERAL) return RDB_GO_ON;
    if (reader->has_size || reader->db < reader->databases_digested)
        return malformed(reader, "duplicate database size");
    reader->has_size = true;
    reader->database_size = size;
    mix_digest(reader, size);
    return RDB_GO_ON;
}

/* The file's own opinion of the whole: RDB_LITERAL. */
static enum rdb_progress check_digest(struct rdb_reader *reader) {
    if (!reader->is_ours || !reader->has_digest)
        return fail(reader, ERROR_FOREIGN, "not written by Hamok");
    enum rdb_progress progress =
        finish_databases(reader, storages_database_count(reader->storages));
    if (progress != RDB_GO_ON) return progress;
    if (!emitter_load_end(reader->storages->emitter))
        return fail(reader, ERROR_DAMAGED, "the subscriptions are inconsistent");
    uint64_t digest = storages_digest_end(reader->storages, reader->digest);
    if (digest == reader->digest_in_file) return RDB_GO_ON;
    if (storages_digest_end(reader->storages, reader->digest_93116a8) != reader->digest_in_file)
        return fail(reader, ERROR_DAMAGED, "the data's digest is %016llx, the file's %016llx",
                    (unsigned long long)digest, (unsigned long long)reader->digest_in_file);
    take_deliveries(reader);
    return RDB_GO_ON;
}

static void add_to_sum(struct rdb_reader *reader) {
    crc64_add(&reader->crc, bytes_of(reader->summed, (size_t)(reader->input.at - reader->summed)));
    reader->summed = reader->input.at;
}

static enum rdb_progress state_behind(struct rdb_reader *reader) {
    if (reader->input.at == reader->input.end || reader->options.goes_on) return RDB_NEED_MORE;
    reader->complete = false;
    return malformed(reader, "unexpected data after the end of the file");
}

static void import_loans(struct rdb_reader *reader) {
    const struct rdb_read_options *options = &reader->options;
    struct storages *storages = reader->storages;
    loans_import(reader->loans, storages, options->now_ms, options->has_absolute_expiry);
    reader->statistics.keys = 0;
    for (unsigned db = 0; db < storages_database_count(storages); db++) {
        const struct table *table = storages->databases[db].table;
        if (options->visit == NULL) reader->statistics.keys += table_size(table);
        for (uint32_t i = 0; options->visit != NULL && i < table_size(table); i++)
            options->visit(options->context, (uint8_t)db, table_at(table, i));
    }
}

static enum rdb_progress state_sum(struct rdb_reader *reader) {
    struct rdb_look look = rdb_look_ahead(&reader->input);
    uint64_t sum =
        reader->loader.source.version < RDB_VERSION_WITH_CRC ? 0 : rdb_look_fixed(&look, 8);
    if (look.short_of) return RDB_NEED_MORE;
    add_to_sum(reader);
    rdb_take(&reader->input, &look);
    /* Redis writes 0 when it was told not to compute the sum. */
    bool is_checked = sum != 0 || reader->options.mode == RDB_LITERAL;
    if (is_checked && sum != reader->crc.sum)
        return fail(reader, ERROR_CHECKSUM, "the checksum is %016llx, the file's %016llx",
                    (unsigned long long)reader->crc.sum, (unsigned long long)sum);
    if (reader->options.mode == RDB_LITERAL) {
        enum rdb_progress progress = check_digest(reader);
        if (progress != RDB_GO_ON) return progress;
    }
    if (reader->loans != NULL) import_loans(reader);
    if (schemas_count(reader->storages) > 0) reader->statistics.modules |= MODULE_SEARCH;
    reader->complete = true;
    reader->state = state_behind;
    return RDB_GO_ON;
}

/* --- opcodes ---------------------------------------------------------------------------------- */

/* Its functions are found when somebody wants to know them: by src/lua. */
static enum rdb_progress state_library(struct rdb_reader *reader) {
    struct bytes text;
    enum rdb_progress progress = rdb_read_string(&reader->input, &text);
    if (progress != RDB_GO_ON) return progress;
    if (!storages_restore_skips_libraries(reader->storages) &&
        !storages_load_library(reader->storages, text))
        return malformed(reader, "a function library has a missing or duplicate name");
    rdb_input_trim(&reader->input);
    reader->state = state_opcode;
    return RDB_GO_ON;
}

/* Before the first thing that is neither an AUX field nor a library, which the digest begins with.
 */
static enum rdb_progress begin_data(struct rdb_reader *reader) {
    reader->head_is_read = reader->data_has_begun = true;
    rdb_input_trim(&reader->input);
    if (reader->options.mode != RDB_LITERAL) return RDB_GO_ON;
    if (!reader->is_ours) return fail(reader, ERROR_FOREIGN, "not written by Hamok");
    reader->digest = reader->digest_93116a8 = storages_digest_begin(reader->storages);
    return RDB_GO_ON;
}

/* Opcodes with their numbers, which have all been seen. */
static enum rdb_progress run_opcode(struct rdb_reader *reader, unsigned opcode,
                                    const uint64_t numbers[3]) {
    switch (opcode) {
    case RDB_DEADLINE_S:
        reader->has_deadline = true;
        reader->deadline_ms = (int64_t)(int32_t)numbers[0] * 1000;
        return RDB_GO_ON;
    case RDB_DEADLINE_MS:
        reader->has_deadline = true;
        reader->deadline_ms = (int64_t)numbers[0];
        return RDB_GO_ON;
    case RDB_SELECT:
        return select_database(reader, numbers[0]);
    case RDB_RESIZE:
        return resize_database(reader, numbers[0]);
    case RDB_AUX:
        reader->state = state_aux_name;
        return RDB_GO_ON;
    case RDB_EOF:
        reader->state = state_sum;
        return put_all(reader);
    case RDB_MODULE_AUX:
        reader->state = state_module;
        return RDB_GO_ON;
    case RDB_FUNCTION_LIBRARY:
        if (reader->data_has_begun && reader->options.mode == RDB_LITERAL)
            return malformed(reader, "misplaced function library for a Hamok snapshot");
        reader->state = state_library;
        return RDB_GO_ON;
    case RDB_FUNCTION_OLD:
        return rdb_not_supported(&reader->input, "functions of a release candidate of Redis 7.0");
    case RDB_KEY_METADATA:
        return rdb_not_supported(&reader->input, rdb_source_is_valkey(reader->loader.source)
                                                     ? "an unfinished slot import of a cluster"
                                                     : "module data attached to the next key");
    case RDB_IDLE:
    case RDB_FREQUENCY:
        reader->use_opcode = opcode;
        reader->use = numbers[0];
        return RDB_GO_ON;
    case RDB_SLOT: /* there are none here, and their sizes are hints */
        return RDB_GO_ON;
    default:
        return begin_key(reader, (uint8_t)opcode);
    }
}

/* The numbers behind an opcode: fixed bytes or lengths. */
static const struct {
    uint8_t opcode, fixed_bytes, lengths;
} opcode_numbers[] = {{RDB_DEADLINE_S, 4, 0}, {RDB_DEADLINE_MS, 8, 0}, {RDB_FREQUENCY, 1, 0},
                      {RDB_IDLE, 0, 1},       {RDB_SELECT, 0, 1},      {RDB_RESIZE, 0, 2},
                      {RDB_SLOT, 0, 3}};

static enum rdb_progress state_opcode(struct rdb_reader *reader) {
    struct rdb_look look = rdb_look_ahead(&reader->input);
    unsigned opcode = (unsigned)rdb_look_fixed(&look, 1);
    uint64_t numbers[3] = {0};
    bool good = true;
    for (size_t i = 0; i < COUNT_OF(opcode_numbers) && opcode >= RDB_SLOT; i++) {
        if (opcode_numbers[i].opcode != opcode) continue;
        if (opcode_numbers[i].fixed_bytes > 0)
            numbers[0] = rdb_look_fixed(&look, opcode_numbers[i].fixed_bytes);
        for (unsigned k = 0; k < opcode_numbers[i].lengths; k++)
            good = good && rdb_look_length(&look, &numbers[k]);
    }
    if (look.short_of) return RDB_NEED_MORE;
    if (!good) return malformed(reader, "unknown length encoding");
    rdb_take(&reader->input, &look);
    bool is_of_head = opcode == RDB_AUX || opcode == RDB_FUNCTION_LIBRARY;
    if (!is_of_head && !reader->data_has_begun) {
        enum rdb_progress progress = begin_data(reader);
        if (progress != RDB_GO_ON) return progress;
    }
    return run_opcode(reader, opcode, numbers);
}

static enum rdb_progress state_header(struct rdb_reader *reader) {
    struct rdb_source *source = &reader->loader.source;
    if (reader->input.end - reader->input.at < RDB_HEADER_SIZE) return RDB_NEED_MORE;
    if (memcmp(reader->input.at, "VCS", 3) == 0 && source->level >= LEVEL_OF_VCS_ERROR) {
        reader->remedy = RDB_REMEDY_SAVE_PLAIN;
        return malformed(reader, "it begins with VCS, so Valkey 9.2 or later has compressed it "
                                 "(rdbcompression lz4)");
    }
    bool is_valkey = memcmp(reader->input.at, "VALKEY", 6) == 0;
    if (!is_valkey && memcmp(reader->input.at, "REDIS", 5) != 0)
        return malformed(reader, "not an RDB file: it does not begin with REDIS or VALKEY");
    for (unsigned i = is_valkey ? 6 : 5; i < RDB_HEADER_SIZE; i++) {
        char c = reader->input.at[i];
        if (c < '0' || c > '9')
            return malformed(reader, "not an RDB file: its version is not a number");
        source->version = source->version * 10 + (unsigned)(c - '0');
    }
    bool is_valid = source->version != 0 && is_valkey == rdb_source_is_valkey(*source);
    if (!is_valid || !rdb_source_is_supported(*source)) {
        if (is_valid && source->level >= LEVEL_OF_FOREIGN_FILES)
            reader->remedy = RDB_REMEDY_RELAX_VERSION;
        return fail(reader, ERROR_VERSION,
                    "RDB version %u of %s is not supported: this version reads the files of %s",
                    source->version, is_valkey ? "Valkey" : "Redis",
                    source->level >= LEVEL_OF_NEWER_DUMPS
                        ? "Redis up to 8.10 (RDB 1 to 15) and of Valkey up to 9.2 (RDB 80 and 81)"
                        : "Redis up to 8.8 (RDB 1 to 14) and of Valkey up to 9 (RDB 80)");
    }
    if (rdb_version_is_unknown(source->version))
        reader->statistics.unknown_version = source->version;
    reader->input.at += RDB_HEADER_SIZE;
    reader->state = state_opcode;
    return RDB_GO_ON;
}

/* --- the reader ------------------------------------------------------------------------------- */

struct rdb_reader *rdb_reader_create(const struct rdb_read_options *options) {
    struct rdb_reader *reader = memory_allocate_zeroed(sizeof(*reader));
    reader->options = *options;
    reader->storages = options->storages;
    reader->input.file_size = options->bytes_total;
    reader->input.watch = options->watch;
    reader->loader =
        (struct rdb_loader){.input = &reader->input,
                            .storages = options->storages,
                            .source.level = options->level != 0 ? options->level : LEVEL_NEWEST,
                            .source.is_relaxed = options->is_relaxed,
                            .now_ms = options->now_ms,
                            .literal = options->mode == RDB_LITERAL};
    reader->state = state_header;
    reader->forms_at = RDB_FORMS_KEYS;
    crc64_init(&reader->crc);
    return reader;
}

void rdb_reader_destroy(struct rdb_reader *reader) {
    if (reader == NULL) return;
    for (; reader->waiting_count > 0; reader->waiting_count--) {
        keyspace_release(reader->storages, reader->waiting[reader->waiting_first].item);
        reader->waiting_first = (reader->waiting_first + 1) % WAITING_MAX;
    }
    rdb_loader_clear(&reader->loader);
    index_record_clear(&reader->indexes);
    loans_destroy(reader->loans);
    rdb_input_clear(&reader->input);
    struct buffer *buffers[] = {&reader->carry, &reader->key, &reader->name, &reader->pairs,
                                &reader->pair_offsets};
    for (size_t i = 0; i < COUNT_OF(buffers); i++)
        buffer_clear(buffers[i]);
    memory_release(reader);
}

/* Runs the machine over these bytes; returns how many of them were taken. */
static size_t run_window(struct rdb_reader *reader, struct bytes bytes) {
    reader->window = reader->input.at = reader->summed = bytes.data;
    reader->input.end = bytes.data + bytes.size;
    enum rdb_progress progress;
    do
        progress = reader->state(reader);
    while (progress == RDB_GO_ON);
    if (progress == RDB_FAILED && reader->error == ERROR_NONE) complain(reader);
    add_to_sum(reader);
    size_t taken = (size_t)(reader->input.at - reader->window);
    reader->window_offset += taken;
    reader->statistics.bytes = reader->window_offset;
    reader->window = reader->input.at = reader->summed = reader->input.end = NULL;
    return taken;
}

/* The rest of the piece before, with the beginning of this one; returns how much of this one was
 * taken. Nothing is carried on when that is less than all of it. */
static size_t run_carry(struct rdb_reader *reader, struct bytes bytes) {
    size_t used = 0;
    while (reader->carry.size > 0 && used < bytes.size && reader->error == ERROR_NONE) {
        struct bytes more = bytes_slice(bytes, used, CARRY_MORE);
        size_t carried = reader->carry.size;
        buffer_append_bytes(&reader->carry, more);
        size_t taken = run_window(reader, buffer_bytes(&reader->carry));
        if (taken >= carried) {
            used += taken - carried;
            reader->carry.size = 0;
        } else {
            buffer_consume(&reader->carry, taken);
            used += more.size;
        }
    }
    return used;
}

enum error rdb_reader_feed(struct rdb_reader *reader, struct bytes bytes) {
    if (reader->error != ERROR_NONE || bytes.size == 0) return reader->error;
    size_t used = run_carry(reader, bytes);
    if (reader->error != ERROR_NONE || used == bytes.size) return reader->error;
    bytes = bytes_slice(bytes, used, bytes.size);
    used = run_window(reader, bytes);
    if (reader->error == ERROR_NONE)
        buffer_append_bytes(&reader->carry, bytes_slice(bytes, used, bytes.size));
    return reader->error;
}

enum error rdb_reader_end(struct rdb_reader *reader) {
    if (reader->error == ERROR_NONE && !reader->complete)
        fail(reader, ERROR_TRUNCATED, "the file is truncated");
    reader->storages->loaded_keys = 0;
    for (unsigned db = 0; db < reader->storages->databases_allocated; db++)
        reader->storages->loaded_keys += storages_db_size(reader->storages, (uint8_t)db);
    return reader->error;
}

bool rdb_reader_is_of_redis_8(const struct rdb_reader *reader) {
    CHECK(reader->complete);
    struct rdb_source before = {.version = reader->loader.source.version, .level = LEVEL_OF_PARITY};
    return !rdb_source_is_supported(before) || rdb_file_version(reader->storages) > RDB_VERSION;
}

bool rdb_reader_writer_is_valkey(const struct rdb_reader *reader) {
    struct bytes version;
    return rdb_reader_find_pair(reader, BYTES("valkey-ver"), &version);
}

bool rdb_reader_writer_is_newer(const struct rdb_reader *reader, uint32_t level) {
    struct bytes version;
    if (level >= LEVEL_OF_VALKEY_SOURCE && rdb_reader_writer_is_valkey(reader)) return true;
    if (!rdb_reader_find_pair(reader, BYTES("redis-ver"), &version)) return false;
    bool has_one_digit = version.size > 1 && version.data[1] == '.';
    return !has_one_digit || bytes_compare(version, BYTES("7.1")) > 0;
}

bool rdb_reader_has_old_replies(const struct rdb_reader *reader, enum redis_version *version) {
    *version = reader->version == REDIS_VERSION_8_6 ? REDIS_VERSION_8_6 : REDIS_VERSION_AUTO;
    if (reader->is_ours) return reader->compatibility != COMPATIBILITY_REDIS_8;
    /* Redis names itself from RDB 7 on. The full sync of another Hamok does not. */
    struct bytes writer;
    if (!rdb_reader_find_pair(reader, BYTES("redis-ver"), &writer))
        return reader->loader.source.version < 7;
    return !rdb_reader_is_of_redis_8(reader) && !rdb_reader_writer_is_newer(reader, LEVEL_NEWEST);
}

struct bytes rdb_reader_rest(const struct rdb_reader *reader) {
    CHECK(reader->complete && reader->options.goes_on);
    return buffer_bytes(&reader->carry);
}

bool rdb_reader_is_complete(const struct rdb_reader *reader) {
    return reader->complete;
}

const char *rdb_reader_error(const struct rdb_reader *reader) {
    return reader->text;
}

enum rdb_remedy rdb_reader_remedy(const struct rdb_reader *reader) {
    return reader->remedy;
}

bool rdb_reader_is_ours(const struct rdb_reader *reader) {
    return reader->is_ours;
}

bool rdb_reader_head_is_read(const struct rdb_reader *reader) {
    return reader->head_is_read;
}

uint32_t rdb_reader_pair_count(const struct rdb_reader *reader) {
    return (uint32_t)(reader->pair_offsets.size / sizeof(uint64_t));
}

void rdb_reader_pair(const struct rdb_reader *reader, uint32_t index, struct bytes *name,
                     struct bytes *value) {
    CHECK(index < rdb_reader_pair_count(reader));
    const char *at =
        reader->pairs.data + load_u64(reader->pair_offsets.data + index * sizeof(uint64_t));
    struct stored_pair pair;
    memcpy(&pair, at, sizeof(pair));
    *name = bytes_of(at + sizeof(pair), pair.name_size);
    *value = bytes_of(at + sizeof(pair) + pair.name_size, pair.value_size);
}

bool rdb_reader_find_pair(const struct rdb_reader *reader, struct bytes name, struct bytes *value) {
    for (uint32_t i = 0; i < rdb_reader_pair_count(reader); i++) {
        struct bytes other, its_value;
        rdb_reader_pair(reader, i, &other, &its_value);
        if (!bytes_equal(other, name)) continue;
        *value = its_value;
        return true;
    }
    return false;
}

struct rdb_read_statistics rdb_reader_statistics(const struct rdb_reader *reader) {
    return reader->statistics;
}

uint64_t rdb_reader_pending_bytes(const struct rdb_reader *reader) {
    const struct rdb_input *input = &reader->input;
    uint64_t size = input->in_string ? rdb_string_size(&input->string) : 0;
    return size > input->gathered.capacity ? size : 0;
}
