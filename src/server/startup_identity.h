/* startup_identity.h: the start-up steps that load or create the node's identity (the file `node`)
 * and import its initial data. Each returns false with one line in `error`. */
#pragma once

#include "src/server/state/server_state.h"

/* Loads the identity, or creates one in a new directory. */
bool startup_open_identity(struct server *server, struct buffer *error) MUST_USE;
/* For --check-config: the same identity, but only in memory. Looks at no data. */
bool startup_read_identity(struct server *server, struct buffer *error) MUST_USE;
/* Reads the RDB file or AOF to import, if there is one, and stores its digest in the identity. */
bool startup_import_data(struct server *server, struct buffer *error) MUST_USE;
/* Once the cluster exists: writes the imported data as its first snapshot. */
bool startup_begin_with_data(struct server *server, struct buffer *error) MUST_USE;
