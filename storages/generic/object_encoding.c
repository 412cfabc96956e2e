/* object_encoding.c: see object_encoding.h. */
#include "storages/generic/object_encoding.h"

#include "storages/keyspace/item.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/work.h"
#include "storages/queue/queue.h"
#include "storages/set/set.h"
#include "storages/structures/settings.h"

static const char *string_encoding(const struct storages *storages, const struct item *item) {
    enum { EMBEDDED_WITH_KEY_MAX = 41 }; /* Redis 8 keeps the key in the same allocation */
    if (item->flags & ITEM_INTEGER) return "int";
    size_t size = item_text(item).size;
    bool is_short = storages_replies_as_redis_8(storages)
                        ? size + item_key(item).size <= EMBEDDED_WITH_KEY_MAX
                        : size <= ITEM_EMBSTR_MAX;
    return is_short && !(item->flags & ITEM_RAW) ? "embstr" : "raw";
}

/* `limit` is list-max-listpack-size: a number of elements, or -1 to -5 for 4 to 64 KiB. */
static bool list_fits_listpack(const struct queue *queue, int64_t limit) {
    enum { HEADER_BYTES = 7, COUNTED_BYTES_MAX = 8192, SIZE_CLASS_MAX = 5 };
    uint64_t bytes = HEADER_BYTES + queue_bytes(queue);
    if (limit >= 0)
        return queue_size(queue) <= (uint64_t)(limit == 0 ? 1 : limit) &&
               bytes <= COUNTED_BYTES_MAX;
    return bytes <= UINT64_C(2048) << (-limit < SIZE_CLASS_MAX ? -limit : SIZE_CLASS_MAX);
}

static bool set_fits_listpack(struct storages *storages, const struct set *set) {
    const struct storages_settings *settings = storages_settings(storages);
    if (set_is_integers(set) || set_size(set) > settings->set_max_listpack_entries) return false;
    work_add(storages, (uint64_t)set_size(set) * COST_VISIT);
    bool are_integers = true;
    for (uint32_t position = 0; position < set_span(set); position++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (!set_at(set, position, &member, scratch)) continue;
        if (member.size > (uint64_t)settings->set_max_listpack_value) return false;
        int64_t integer;
        are_integers = are_integers && number_parse_i64(member, &integer);
    }
    /* An intset that outgrows its limit becomes a hashtable. */
    return !are_integers || set_size(set) <= settings->set_max_intset_entries;
}

static bool fits_listpack(struct storages *storages, const struct item *item) {
    if (item_type(item) == ITEM_QUEUE)
        return list_fits_listpack(item_value(item),
                                  storages_settings(storages)->list_max_listpack_size);
    return item_type(item) == ITEM_SET && set_fits_listpack(storages, item_value(item));
}

const char *object_encoding(struct storages *storages, const struct item *item) {
    if (item_type(item) == ITEM_RECORD) return string_encoding(storages, item);
    if (storages_replies_as_redis_8(storages) && fits_listpack(storages, item)) return "listpack";
    return storages_class(storages, item_type(item))->encoding(item_value(item));
}
