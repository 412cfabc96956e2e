/* host_table.h: the addresses of the host names that a start-up check needs.
 *
 * No call waits for a name server. A check runs in passes: each pass uses the results that have
 * arrived and starts the lookups that it lacks, so all names resolve in parallel. */
#pragma once

#include <netdb.h>
#include <stdbool.h>

struct host_table;

struct host_table *host_table_create(void);
void host_table_destroy(struct host_table *table);

void host_table_begin_pass(struct host_table *table);
/* NULL if the name has not resolved, yet or at all. Lent until host_table_refresh(). */
const struct addrinfo *host_table_find(struct host_table *table, const char *host);
/* Whether this pass has used a name whose lookup was not done. */
bool host_table_is_pending(const struct host_table *table);
/* The first name of this pass for which host_table_find() returned NULL, or NULL. */
const char *host_table_unresolved(const struct host_table *table);
/* Drops the results, so that the next pass resolves those names again. Lookups under way stay. */
void host_table_refresh(struct host_table *table);
