/* object_encoding.c: see object_encoding.h. */
#include "storages/generic/object_encoding.h"

#include "storages/core/keyspace/item.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/structures/settings.h"

static const char *string_encoding(const struct storages *storages, const struct item *item) {
    enum { EMBEDDED_WITH_KEY_MAX = 41 }; /* Redis 8 keeps the key in the same allocation */
    if (item->flags & ITEM_INTEGER) return "int";
    size_t size = item_text(item).size;
    bool is_short = storages_replies_as_redis_8(storages)
                        ? size + item_key(item).size <= EMBEDDED_WITH_KEY_MAX
                        : size <= ITEM_EMBSTR_MAX;
    return is_short && !(item->flags & ITEM_RAW) ? "embstr" : "raw";
}

const char *object_encoding(struct storages *storages, const struct item *item) {
    if (item_type(item) == ITEM_RECORD) return string_encoding(storages, item);
    const struct item_class *class = storages_class(storages, item_type(item));
    if (storages_replies_as_redis_8(storages) && class->fits_listpack != NULL &&
        class->fits_listpack(storages, item_value(item)))
        return "listpack";
    return class->encoding(item_value(item));
}
