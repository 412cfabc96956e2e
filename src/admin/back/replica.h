/* replica.h: the settings that make Redis a replica of the cluster, and their removal. */
#pragma once

#include "src/admin/move.h"

/* The cluster's user for Redis. It exists from the first change until Redis accepts writes. */
#define BACK_USER "hamok-go-back"

/* Notes Redis's present settings. Call it first. Returns whether an earlier run has set them. */
bool replica_read(struct move *move);
/* Returns once Redis can load the files that TLS to the cluster needs. With a set-up, and unless it
 * `is_dry`, it issues a certificate, and waits until the user has copied it. */
void replica_check_tls(struct move *move, bool is_dry);
/* Makes Redis replicate from the node in use, as BACK_USER with this password. */
void replica_attach(struct move *move, const char *password);
/* Puts the noted settings back, but not into Redis's file. */
bool replica_reset(struct move *move);
