/* index_checks.h: checks the contents of search indexes, which no digest covers. */
#pragma once

#include "tests/generator/twins.h"

/* Requires synchronized nodes. Fails unless all four replicas give equal replies to a few queries
 * on each index, although they have indexed at other times and served other clients. Returns the
 * number of documents that were found. */
uint64_t index_checks_compare(struct twins *twins, const struct command_registry *registry);

/* Requires that no index exists. Fails unless the node frees the memory of the dropped ones. */
void index_checks_await_release(struct twins *twins, uint32_t node);
