/* apply_marker.h: what a node is applying and how far it got, in memory that outlives its process.
 *
 * The driver owns the memory: the server has the kernel save it when the process ends, the
 * simulator keeps it beside the node. A process that is killed without warning leaves it current.
 * It is never synced: the driver resets it whenever it may have lost stores, for example after a
 * reboot. See docs/internals/crash-handling.md. */
#pragma once

#include "base/bytes.h"

enum { APPLY_MARKER_CRASHES = 8, HALT_AFTER_CRASHES = 2 };

/* In place of an entry's index: the node is building a search index (search/crashes.c). */
#define APPLY_MARKER_INDEXING (UINT64_C(1) << 62)

/* A command or transaction in the log. */
struct apply_position {
    uint64_t index, hash; /* of the entry */
    uint32_t record;      /* in its batch, from 0; of a transaction: its first record */
};

struct apply_crash {
    struct apply_position position;
    uint32_t count;   /* 0: unused */
    uint32_t retries; /* after a halt, by the node itself. Undefined in a marker before 0.22 */
};

struct apply_marker {
    /* Read by the next process, and by a signal handler of this one. */
    volatile uint64_t index, hash; /* of the batch that was begun last */
    volatile uint32_t running;     /* its record that is being applied, plus one; 0: none */
    volatile uint32_t command;     /* the id of the command that runs, while `running` is not 0 */

    /* The highest entry that this node has applied completely. Replies leave only after that. */
    uint64_t completed_index;
    /* The highest entry in which a command changed data, or at which a snapshot was installed. */
    uint64_t written_index;
    /* False: an earlier process may have got further than completed_index. */
    bool is_exact;

    /* Memory may run out at a different command each time, so several positions are counted. */
    struct apply_crash crashes[APPLY_MARKER_CRASHES];
    uint32_t next_crash; /* the slot to be reused next */
};

/* Forgets everything. `is_new_node`: this node has never applied an entry. */
void apply_marker_reset(struct apply_marker *marker, bool is_new_node);

/* At start-up: counts a crash if the previous process ended inside a command. */
void apply_marker_recover(struct apply_marker *marker);
/* Before the process exits inside a command on purpose. With `gives_up`, the next start halts
 * before that command, unless it was completed earlier. Otherwise the exit does not count as a
 * crash. */
void apply_marker_abandon(struct apply_marker *marker, bool gives_up);
/* A position in this entry with at least `count` crashes, or NULL. Index 0: in any entry. */
struct apply_crash *apply_marker_find(struct apply_marker *marker, uint64_t index, uint32_t count);
void apply_marker_forget(struct apply_marker *marker, uint64_t index);
