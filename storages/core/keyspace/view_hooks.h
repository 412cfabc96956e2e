/* view_hooks.h: the copy-on-write callbacks of an open view (storages/snapshot/view.h). The
 * keyspace calls them only while a view is open. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct garbage;
struct item;
struct item_class;
struct view;

struct view_hooks {
    /* No command can reach the value or database any more. True if the view still reads it: then
     * the view owns it, and it becomes garbage after it has been read. */
    bool (*keeps_value)(const struct item_class *class, void *value);
    bool (*keeps_database)(const struct garbage *garbage);
    /* A string's bytes are about to be released. If the view still reads them, it takes them and
     * leaves the item without a value. */
    void (*keep_text)(struct view *view, struct item *item);
    /* A string's bytes have moved. */
    void (*move_text)(struct view *view, const char *from, char *to);
    /* This range of a string's bytes is about to change. */
    void (*touch_text)(struct view *view, const char *text, size_t offset, size_t size);
    /* The storages are about to be destroyed or replaced. */
    void (*lose)(struct view *view);
};
