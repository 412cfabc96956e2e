/* session_internal.h: the command table of the Sentinel ports, and the commands' functions. */
#pragma once

#include "resp/reply.h"
#include "src/sentinel/session.h"

struct sentinel_call {
    struct sentinel_session *session;
    const struct sentinel_service *service;
    const struct sentinel_command *command;
    const struct bytes *args;
    uint32_t count;
    struct reply *reply;
};

enum sentinel_command_flag {
    SENTINEL_NO_AUTH = 1 << 0,
    SENTINEL_FOR_SUBSCRIBERS = 1 << 1, /* allowed while a RESP2 client is subscribed */
    SENTINEL_NEEDS_MASTER = 1 << 2,    /* held during an election */
    SENTINEL_NAMES_MASTER = 1 << 3,    /* the third argument must be a master name */
    SENTINEL_ADMIN = 1 << 4,           /* needs sentinel_service.authorize_command */
};

struct sentinel_command {
    const char *name;                        /* "container|subcommand" for a subcommand */
    void (*run)(struct sentinel_call *call); /* NULL: a container that needs a subcommand */
    int arity;                               /* as in Redis: negative means at least */
    uint32_t flags;
    const char *usage;   /* a subcommand's arguments, for HELP */
    const char *summary; /* for HELP and COMMAND DOCS; for sentinel_run_refused, the remedy */
};

/* --- session.c ------------------------------------------------------------------------------- */
/* Subcommands directly follow their container. */
struct sentinel_commands {
    const struct sentinel_command *at;
    uint32_t count;
};
struct sentinel_commands sentinel_commands(void);
/* By its full name, in any case; NULL if there is none. */
const struct sentinel_command *sentinel_find_command(struct bytes name);
uint32_t sentinel_subcommand_count(const struct sentinel_command *container);
/* Takes the first name off a list like sentinel_service.master_names; false at the end. */
bool sentinel_next_name(struct bytes *rest, struct bytes *name);
bool sentinel_has_name(const struct sentinel_service *service, struct bytes name);
/* For "%.*s" of a client's text in an error. */
static inline int sentinel_shown_size(struct bytes text) {
    return (int)(text.size < SENTINEL_NAME_MAX ? text.size : SENTINEL_NAME_MAX);
}
static inline bool sentinel_is_option(const struct sentinel_call *call, uint32_t at,
                                      const char *option) {
    return bytes_equal_ignoring_case(call->args[at], bytes_of_text(option));
}

/* --- connection_commands.c ------------------------------------------------------------------- */
void sentinel_run_auth(struct sentinel_call *call);
void sentinel_run_hello(struct sentinel_call *call);
void sentinel_run_ping(struct sentinel_call *call);
void sentinel_run_quit(struct sentinel_call *call);
void sentinel_run_client_getname(struct sentinel_call *call);
void sentinel_run_client_id(struct sentinel_call *call);
void sentinel_run_client_no_evict(struct sentinel_call *call);
void sentinel_run_client_reply(struct sentinel_call *call);
void sentinel_run_client_setinfo(struct sentinel_call *call);
void sentinel_run_client_setname(struct sentinel_call *call);
void sentinel_run_command_count(struct sentinel_call *call);
void sentinel_run_command_docs(struct sentinel_call *call);
void sentinel_run_command_getkeys(struct sentinel_call *call); /* also GETKEYSANDFLAGS */
void sentinel_run_command_info(struct sentinel_call *call);
void sentinel_run_command_list(struct sentinel_call *call);
void sentinel_run_help(struct sentinel_call *call);
void sentinel_run_refused(struct sentinel_call *call);

/* --- client_list.c --------------------------------------------------------------------------- */
void sentinel_run_client_info(struct sentinel_call *call);
void sentinel_run_client_kill(struct sentinel_call *call);
void sentinel_run_client_list(struct sentinel_call *call);
void sentinel_run_client_pause(struct sentinel_call *call);
void sentinel_run_client_unblock(struct sentinel_call *call);
void sentinel_run_client_unpause(struct sentinel_call *call);

/* --- client_tracking.c ----------------------------------------------------------------------- */
void sentinel_run_client_caching(struct sentinel_call *call);
void sentinel_run_client_getredir(struct sentinel_call *call);
void sentinel_run_client_tracking(struct sentinel_call *call);
void sentinel_run_client_trackinginfo(struct sentinel_call *call);

/* --- discovery.c ----------------------------------------------------------------------------- */
void sentinel_run_info(struct sentinel_call *call);
void sentinel_run_role(struct sentinel_call *call);
void sentinel_run_ckquorum(struct sentinel_call *call);
void sentinel_run_failover(struct sentinel_call *call);
void sentinel_run_master(struct sentinel_call *call);
void sentinel_run_master_address(struct sentinel_call *call);
void sentinel_run_masters(struct sentinel_call *call);
void sentinel_run_myid(struct sentinel_call *call);
void sentinel_run_pending_scripts(struct sentinel_call *call);
void sentinel_run_replicas(struct sentinel_call *call);
void sentinel_run_reset(struct sentinel_call *call);
void sentinel_run_sentinels(struct sentinel_call *call);

/* --- subscriptions.c ------------------------------------------------------------------------- */
void sentinel_run_subscribe(struct sentinel_call *call);   /* also PSUBSCRIBE */
void sentinel_run_unsubscribe(struct sentinel_call *call); /* also PUNSUBSCRIBE */
