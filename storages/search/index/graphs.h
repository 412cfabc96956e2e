/* graphs.h: the background work on the vector graphs of a node's indexes and keys
 * (key_graphs.h), and on their files.
 *
 * No query waits for it. Like the functions of indexes.h, these may run between any two commands.
 */
#pragma once

#include "storages/search/index/indexes.h"
#include "storages/search/vector/graph_file.h"

bool graphs_have_work(struct storages *storages);
/* Works for about so many units, on the graphs in turns. Returns true if more is left to do. */
bool graphs_work(struct storages *storages, uint64_t units);

/* One graph that is being saved or restored. There is at most one at a time. It may outlive its
 * graph and its storages, and then reports GRAPH_FILE_OUTDATED. */
struct graph_transfer {
    bool is_saving;
    uint64_t file; /* a number that depends on the index and field, or the database and key */
    uint64_t size_estimate;
    const struct schema *schema; /* NULL for the graph of a key */
    uint32_t field;
    uint64_t linked_vectors; /* after its last step */

    /* The remaining members are private. */
    struct indexer *indexer; /* both are NULL once the graph is gone */
    struct key_graph *of_key;
    struct search_host *host;
    struct graph_saver *saver;
    struct graph_restorer *restorer;
    uint64_t changes; /* of the graph, when it began */
};

/* For the next large graph that is new. Each graph is offered once. NULL if there is none.
 * Call it again after each restore, because it also resumes the work on the graphs of keys. */
struct graph_transfer *graphs_begin_restore(struct storages *storages);
/* For the graph whose file is most outdated, among those that fit the spare disk space. NULL if no
 * file is outdated enough. */
struct graph_transfer *graphs_begin_save(struct storages *storages, uint64_t spare_bytes);
/* See graph_file.h. A save appends to `output`, and a restore takes from `input`. */
enum graph_file_status graph_transfer_step(struct graph_transfer *transfer, uint64_t units,
                                           struct bytes *input, struct buffer *output);
/* `has_file`: the file is complete, and has the graph. */
void graph_transfer_end(struct graph_transfer *transfer, bool has_file);

/* Appends the numbers of the files that are still of use, 64 bits each. The caller deletes all
 * others. */
void graphs_list_files(struct storages *storages, struct buffer *files);
/* After all files were deleted. */
void graphs_forget_files(struct storages *storages);
