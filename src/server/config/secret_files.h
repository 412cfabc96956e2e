/* secret_files.h: reads the secrets that requirepass-file and its like name. */
#pragma once

#include "src/server/config/config.h"

/* Sets each secret whose file is given to that file's contents, without one trailing line end.
 * Relative paths count from the working directory. False with one line in `error`, which never
 * contains a secret. */
bool secret_files_read(struct config *config, struct buffer *error) MUST_USE;
/* The same for one secret, whose file must be given. */
bool secret_file_read(struct config *config, enum config_id id, struct buffer *error) MUST_USE;
