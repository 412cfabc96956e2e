/* caller.h: what a program may do outside of Lua: commands on the storages that its own command was
 * called on. */
#pragma once

#include "src/lua/vm/engine.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/command/command.h"
#include "storages/core/scripts/script_watch.h"
#include "storages/core/units/whole_unit.h"
#include "storages/generic/pop_journal.h"

struct caller {
    struct engine_host host;
    struct command_call *outer; /* that runs the program */
    /* Parts of its storages that every call needs. This folder is compiled without link-time
     * optimization, so their accessors are not inlined. */
    const struct storages_settings *settings;
    struct meter *meter;
    struct work *work;
    struct outbox *outbox;
    uint8_t db; /* SELECT changes it for the program alone */
    bool is_read_only, has_written;
    bool may_have_written; /* also by what is no write, but has to run in the log */
    bool has_called_write; /* the same, without TIME */
    bool has_published;
    bool has_queried;     /* it has called a search query */
    bool is_probe;        /* it runs again unless it is stopped, so it ends at a query */
    bool may_take_memory; /* although there is none left (allow-oom) */
    bool keeps_slot;      /* in cluster mode: all its keys must be in `scope` */
    bool keeps_slot_until_write;
    bool is_strict;       /* standalone-strict-scripts applies */
    bool guards_all_keys; /* its rule for commands such as KEYS applies */
    bool is_incomplete;   /* after a write, a command for all keys has reached one shard only */
    bool missed_key;      /* after a write, it was refused a key of another shard */
    struct slot_scope scope;
    struct running_script script; /* runner.c sets what stays the same during the run */
    bool is_killed;
    bool stores_reply;            /* inside ONCE, so its reply must be the same on every node */
    bool was_refused;             /* one of its calls was not allowed to run */
    bool lacked_node;             /* INFO or OBJECT would have returned more outside the log */
    uint64_t first_digest;        /* the rolling digest when the program began */
    uint64_t first_message_bytes; /* outbox.message_bytes then */
    bool exceeds_maxmemory;       /* by so much that it was stopped, without a reply */
    bool exceeds_member;          /* the limit that it met was the smallest member's memory */
    bool has_time;                /* it has called TIME, from LEVEL_OF_PARITY on */
    int64_t time_us;              /* what TIME returns for the rest of the run */
    uint32_t calls, errors;  /* errors: that commands have answered, or why they were refused */
    uint64_t delivery_bytes; /* of its room: those that its keys must not take (delivery.h) */
    struct pop_journal pops;
    uint64_t room_before_pops;

    struct unit_progress *unit; /* NULL unless a stop takes the program's writes back */
    bool has_lasting_change;    /* one that `pops` cannot undo */
    enum unit_stop refusal;     /* the limit that has refused its last call, if any */

    /* A program in the log has reached a search query, and so its replicated part has
     * ended. Only its client's node continues it, as a read. These values are of that moment. */
    bool has_left_log;
    uint64_t logged_budget_left, logged_message_bytes;
};

extern const char caller_no_memory[];

/* What the smallest member has left for a program that starts now. */
struct engine_room caller_room(struct storages *storages);

/* Bytes that the program has put into the outbox, counted equally on every node. */
uint64_t caller_message_bytes(const struct caller *caller);

/* In cluster mode: restricts the program to one slot, which is that of its declared keys if it has
 * any. */
void caller_keep_slot(struct caller *caller);

/* Lent until the program has ended: the call. */
void caller_init(struct caller *caller, struct command_call *outer, bool is_read_only);
/* After the run: charges its reply, or undoes its last pops. Reports a limit to `unit`. */
void caller_end(struct caller *caller, const struct engine_run *run);
