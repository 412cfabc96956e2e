/* rdb_record.c: strings in RDB files: the bytes themselves, or an integer. */
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/record/record.h"

static enum rdb_type form_of(const void *item) {
    (void)item;
    return RDB_RECORD;
}

static bool integer_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    output->digest = item_integer_digest(load_u64(bytes.data));
    rdb_put_number(output, (int64_t)load_u64(bytes.data));
    return true;
}

static bool text_part(struct rdb_output *output, struct bytes text, uint64_t *at) {
    (void)at;
    output->digest = item_text_digest(text, false);
    rdb_put_string(output, text);
    return true;
}

static bool raw_text_part(struct rdb_output *output, struct bytes text, uint64_t *at) {
    (void)at;
    output->digest = item_text_digest(text, true);
    rdb_put_string(output, text);
    return true;
}

static bool write(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct item *item = value;
    if (item->flags & ITEM_INTEGER) {
        uint64_t integer = (uint64_t)item_integer(item);
        return rdb_put_part(output, integer_part, bytes_of(&integer, sizeof(integer)), &walk->at);
    }
    rdb_part *part = item->flags & ITEM_RAW ? raw_text_part : text_part;
    return rdb_put_part(output, part, item_text(item), &walk->at);
}

static enum rdb_progress read(struct rdb_loader *loader) {
    enum rdb_progress progress = rdb_read_string(loader->input, &loader->text);
    if (progress != RDB_GO_ON) return progress;
    if (loader->text.size > ITEM_VALUE_MAX)
        return rdb_malformed(loader->input, "a string of 4 GiB or more");
    return RDB_DONE;
}

static const struct rdb_form forms[] = {{RDB_RECORD, .is_ours = true, .begin = read}};

const struct rdb_codec record_codec = {
    .type = ITEM_RECORD,
    .form_of = form_of,
    .write = write,
    .forms = forms,
    .form_count = COUNT_OF(forms),
};
