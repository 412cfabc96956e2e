/* stop.h: the way from SIGTERM, SIGINT or SHUTDOWN to the end.
 *
 *   HANDING_OVER  a leader hands leadership over; all clients are served as ever; with a Sentinel
 *                 port, for up to a second longer; in cluster mode, a node that has led then
 *                 redirects its clients to the leader for about a second
 *   DRAINING      no new clients and nothing more is read from the present ones; each is closed as
 *                 soon as all is answered that was read from it, or takes nothing for a second;
 *                 then the final dump is written, if one is wanted, without a time limit
 *   CLOSING       a last mark in the log
 *
 * What was not read was not executed. The first two take shutdown-timeout seconds together at most;
 * then the rest is closed as it is. */
#pragma once

#include <sys/types.h>

#include "src/server/state/server_state.h"

struct stop *stop_create(void);
void stop_destroy(struct stop *stop); /* NULL is allowed. */

/* The options of SHUTDOWN, shutdown-on-sigterm and shutdown-on-sigint. */
struct stop_options {
    bool now;          /* straight to CLOSING */
    bool failover;     /* HANDING_OVER comes first, even with `now` or without a shutdown-timeout */
    bool safe;         /* only if the other voters are a majority */
    bool save, nosave; /* with neither, a single node that has `save` points writes a dump */
    bool force;        /* server_why_not_stop() finds no reason */
    bool has_saved;    /* the caller has done the first save of server_stop_needs_dump() */
};

/* NULL, or why `safe` or `failover` forbids the stop. */
const char *server_why_not_stop(const struct server *server, struct stop_options options);
/* From shutdown-on-sigterm or shutdown-on-sigint. */
struct stop_options stop_options_of_signal(const struct server *server, int number);
/* Like server_why_not_stop(). For a signal, `failover` only means: as far as possible. `sender` is
 * 0 if it is not known. */
const char *server_why_ignore_signal(const struct server *server, struct stop_options options,
                                     pid_t sender);
/* Whether this stop renames an outdated dump: it has no SAVE or NOSAVE, nor `save` points. */
bool server_stop_renames_dump(const struct server *server);
/* Whether such a stop would lose data without its dump. As in Redis, it then begins with a save,
 * and the node serves on if that fails, unless `force` is set or standard input has ended. */
bool server_stop_needs_dump(const struct server *server, struct stop_options options);
/* Asked twice: the end at once. Only `nosave` and `force` interrupt a dump that is needed. */
void server_stop(struct server *server, struct stop_options options);
/* SHUTDOWN ABORT: serves on. False if that is not possible, or no stop is under way. */
bool server_serve_on(struct server *server);
/* At the end of each turn. True: something has come of it, and another turn should follow. */
bool server_tend_stop(struct server *server);
/* Once the log is closed or deleted. False while data that the files lack is being saved
 * (exit_check.h). */
bool server_may_exit(struct server *server);
