/* sized_entries.h: the memory of a table's entries, for a type that knows the size of each.
 *
 * A short entry is a sized block (memory_sized.h). A long one is an ordinary block, because it may
 * come from the loader, and a snapshot's view may take it over (value_view.h). */
#pragma once

#include "base/table.h"

/* The size with which the entry was allocated. */
typedef size_t entry_size_function(const void *entry);

void *sized_entry_allocate(size_t size);
/* Turns an ordinary block into an entry, which must be long. */
void *sized_entry_adopt(void *allocation, size_t size);
/* For an entry that was taken out of the table. */
void sized_entry_release(const struct table *table, void *entry, size_t size);

/* Destroys the table together with its entries. */
void sized_entries_destroy(struct table *table, entry_size_function *size_function);
/* As table_release_some() and table_entries_memory(). */
bool sized_entries_release_some(struct table *table, entry_size_function *size_function,
                                uint64_t *budget);
size_t sized_entries_memory(const struct table *table, entry_size_function *size_function);
/* Moves entries, and uses the step's cursor for their positions. */
void sized_entries_defragment(struct table *table, entry_size_function *size_function,
                              struct defragment_step *step);
