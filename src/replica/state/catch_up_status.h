/* catch_up_status.h: the progress of a node that is new or far behind (snapshot/catch_up.c). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct replica;

/* The numbers are part of the peer protocol. */
enum catch_up_phase {
    CATCH_UP_NONE,
    CATCH_UP_TRANSFER, /* it receives a snapshot */
    CATCH_UP_VERIFY,   /* it checks the received file */
    CATCH_UP_LOAD,     /* it loads the file into memory */
    CATCH_UP_LOG,      /* it receives the entries that it still lacks */
    CATCH_UP_PHASES
};

struct catch_up_status {
    enum catch_up_phase phase;
    uint64_t done_bytes, total_bytes; /* of this phase */
    int64_t seconds_left;             /* of this phase; -1: not known yet, or it gains no ground */
    bool is_stalled;                  /* it has made no progress for a while */
    bool falls_behind;                /* the log grows faster than it is received */
    bool slows_writes;
    bool lacks_space; /* this node leads, and had no disk space to retain what that node needs */
};

/* Of any member, including this node. The phase is NONE unless there is a recent report. */
struct catch_up_status replica_catch_up_status(const struct replica *replica, uint32_t node);
/* "none", "transfer", "verify", "load" or "log" */
const char *catch_up_phase_name(enum catch_up_phase phase);
