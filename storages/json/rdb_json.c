/* rdb_json.c: JSON documents in RDB files, as values of the module type ReJSON-RL.
 *
 * Encoding 3 is one string with the text. Every version of RedisJSON 2 and valkey-json loads it.
 * Encoding 2 has an integer after that, and two more strings unless the integer is 0. Encoding 4 is
 * one string of CBOR. */
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/json/json_cbor.h"
#include "storages/json/json_document.h"
#include "storages/json/json_loader.h"
#include "storages/json/json_parse.h"
#include "storages/json/json_text.h"

/* --- reading ---------------------------------------------------------------------------------- */

static const char is_corrupt[] = "a JSON document is corrupt";

/* RESTORE can hold a document four times: unpacked, as text, as canonical text and as a tree. */
static uint64_t copy_size_max(const struct rdb_loader *loader) {
    bool is_restore = loader->input->is_limited && !loader->literal;
    if (!is_restore || loader->source.level < LEVEL_OF_LIMITED_COPIES) return UINT64_MAX;
    return meter_unit_room(storages_meter(loader->storages)) / 4;
}

/* Numbers and CBOR can be several times larger as text. */
static size_t text_size_max(const struct rdb_loader *loader, size_t string_size) {
    uint64_t room = loader->input->is_limited ? loader->input->unpack_room : UINT64_MAX;
    uint64_t size = room < JSON_SIZE_MAX ? room + string_size : JSON_SIZE_MAX;
    if (size > copy_size_max(loader)) size = copy_size_max(loader);
    return size < JSON_SIZE_MAX ? size : JSON_SIZE_MAX;
}

static enum rdb_progress fail_by_size(struct rdb_input *input, size_t size_max) {
    enum rdb_progress progress = rdb_malformed(input, "a JSON document is too large");
    if (size_max < JSON_SIZE_MAX) input->error = ERROR_FULL;
    return progress;
}

/* A moving slot is read literally. Its memory has been checked, and it has no room to unpack. */
static bool has_room_for_nodes(const struct rdb_loader *loader, struct bytes text) {
    const struct rdb_input *input = loader->input;
    return !input->is_limited || loader->literal ||
           json_most_overhead(0, text.size, 1, text.size) <= input->unpack_room ||
           json_overhead_of(text) <= input->unpack_room;
}

static enum rdb_progress load_text(struct rdb_loader *loader, struct bytes text, size_t size_max) {
    struct json_parse_options options = {size_max, storages_hash_seed(loader->storages),
                                         copy_size_max(loader)};
    struct buffer *canonical = &loader->name;
    canonical->size = 0;
    enum json_parse_status status = json_parse(text, options, canonical).status;
    if (status == JSON_TOO_LARGE) return fail_by_size(loader->input, size_max);
    if (status == JSON_NO_ROOM) return fail_by_size(loader->input, 0);
    if (status != JSON_PARSED) return rdb_malformed(loader->input, is_corrupt);
    if (!has_room_for_nodes(loader, buffer_bytes(canonical))) return fail_by_size(loader->input, 0);
    rdb_input_trim(loader->input); /* This frees a large `text`, so that two copies suffice. */
    loader->value = json_document_create(buffer_bytes(canonical), options.hash_seed);
    rdb_trim(canonical);
    return RDB_GO_ON;
}

static enum rdb_progress read_end(struct rdb_loader *loader) {
    return rdb_module_read_end(loader->input);
}

/* The two strings of encoding 2 named an index, which RedisJSON 2 ignores too. */
static enum rdb_progress skip_index(struct rdb_loader *loader) {
    if (loader->left[0] == 0) return read_end(loader);
    enum rdb_progress progress = rdb_module_read_string(loader->input, &(struct bytes){0});
    if (progress == RDB_GO_ON) loader->left[0]--;
    return progress;
}

static enum rdb_progress read_has_index(struct rdb_loader *loader) {
    uint64_t has_index;
    enum rdb_progress progress = rdb_module_read_integer(loader->input, &has_index);
    if (progress != RDB_GO_ON) return progress;
    loader->left[0] = has_index == 0 ? 0 : 2;
    loader->step = skip_index;
    return RDB_GO_ON;
}

static rdb_step *step_after_text(const struct rdb_loader *loader) {
    return loader->form->module.encoding == 2 ? read_has_index : read_end;
}

static enum rdb_progress read_whole_text(struct rdb_loader *loader) {
    struct bytes text;
    enum rdb_progress progress = rdb_module_read_string(loader->input, &text);
    if (progress != RDB_GO_ON) return progress;
    loader->step = step_after_text(loader);
    return load_text(loader, text, text_size_max(loader, text.size));
}

static void destroy_loader(void *loader) {
    json_loader_destroy(loader);
}

static enum rdb_progress read_pieces(struct rdb_loader *loader) {
    struct bytes text;
    enum rdb_progress progress = rdb_read_piece(loader->input, &text);
    if (progress == RDB_GO_ON) json_loader_feed(loader->state, text);
    if (progress != RDB_DONE) return progress;
    loader->step = step_after_text(loader);
    loader->value = json_loader_end(loader->state, &text);
    progress = loader->value != NULL ? RDB_GO_ON : load_text(loader, text, JSON_SIZE_MAX);
    json_loader_destroy(loader->state);
    loader->state = NULL;
    return progress;
}

/* The limits of a payload apply to the whole text. A moving slot has none, but must not be
 * compressed. */
static enum rdb_progress read_text(struct rdb_loader *loader) {
    struct rdb_look look = rdb_look_ahead(loader->input);
    struct rdb_string_head head;
    uint64_t size = rdb_module_look_string(&look, &head) ? rdb_string_size(&head) : 0;
    if (look.short_of) return RDB_NEED_MORE;
    loader->step = read_whole_text;
    if (size < 2 * JSON_LOADER_CHUNK || size > JSON_SIZE_MAX ||
        (loader->input->is_limited && (!loader->literal || head.is_compressed)))
        return RDB_GO_ON;
    rdb_take(loader->input, &look);
    rdb_begin_pieces(loader->input, &head);
    loader->state = json_loader_create(storages_hash_seed(loader->storages));
    loader->destroy_state = destroy_loader;
    loader->step = read_pieces;
    return RDB_GO_ON;
}

static enum rdb_progress read_cbor(struct rdb_loader *loader) {
    struct bytes cbor;
    enum rdb_progress progress = rdb_module_read_string(loader->input, &cbor);
    if (progress != RDB_GO_ON) return progress;
    loader->step = read_end;
    struct buffer text = {0};
    size_t size_max = text_size_max(loader, cbor.size);
    enum json_cbor_result result = json_cbor_to_text(cbor, size_max, &text);
    if (result == JSON_CBOR_DONE)
        progress = load_text(loader, buffer_bytes(&text), size_max);
    else if (result == JSON_CBOR_TOO_LARGE)
        progress = fail_by_size(loader->input, size_max);
    else
        progress = rdb_malformed(loader->input, is_corrupt);
    buffer_clear(&text);
    return progress;
}

static const struct rdb_form forms[] = {
    {RDB_MODULE_2, .module = {"ReJSON-RL", 3}, .is_ours = true, .begin = read_text},
    {RDB_MODULE_2, .module = {"ReJSON-RL", 2}, .begin = read_text},
    {RDB_MODULE_2, .module = {"ReJSON-RL", 4}, .begin = read_cbor},
};

/* --- writing ---------------------------------------------------------------------------------- */

static enum rdb_type form_of(const void *document) {
    (void)document;
    return RDB_MODULE_2;
}

static void write_block(struct rdb_output *output, const void *block) {
    rdb_put_text(output, json_block_text(block));
}

struct writer {
    struct json_reader reader;
    struct rdb_output *output;
};

static void write_piece(struct json_reader *reader, struct bytes piece, struct json_page *page) {
    (void)page;
    rdb_put_text(((struct writer *)reader)->output, piece);
}

#define AFTER_TEXT UINT64_MAX

/* For a tree, walk->at is 1 + the offset of the next part of the text. */
static bool write_document(struct rdb_output *output, const void *document, struct rdb_walk *walk) {
    struct json_value root = json_document_root(document);
    if (walk->at == 0) rdb_module_put_id(output, &forms[0].module);
    if (json_node_of(root) == NULL) {
        rdb_module_put_string(output, json_plain_text(root));
    } else if (walk->at == 0) {
        rdb_module_begin_string(output, root.size);
        walk->at = 1;
        return false;
    } else if (walk->at <= root.size) {
        uint32_t from = (uint32_t)walk->at - 1;
        uint32_t to = root.size - from < RDB_PIECE ? root.size : from + RDB_PIECE;
        json_read(root, from, to, &(&(struct writer){{write_piece}, output})->reader);
        walk->at = 1 + to;
        return false;
    }
    rdb_module_put_end(output);
    return true;
}

const struct rdb_codec json_codec = {
    .type = ITEM_JSON,
    .form_of = form_of,
    .write = write_document,
    .write_block = write_block,
    .behind_blocks = AFTER_TEXT,
    .forms = forms,
    .form_count = COUNT_OF(forms),
};
