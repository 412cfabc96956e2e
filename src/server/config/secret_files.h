/* secret_files.h: reads the secrets that requirepass-file and its like name, by the rule of
 * base/config/secret_text.h. An error is one line, which never contains a secret. */
#pragma once

#include "src/server/config/config.h"
#include "src/server/os/log.h"

/* Sets each secret whose file is given. Relative paths count from the working directory. */
bool secret_files_read(struct config *config, struct buffer *error) MUST_USE;
/* The same for one secret, whose file must be given. */
bool secret_file_read(struct config *config, enum config_id id, struct buffer *error) MUST_USE;
/* Logs a warning if that secret was read from a file, and may not be what the file shows. */
void secret_file_warn(const struct config *config, enum config_id id, const struct log *log);

/* For a node whose cluster is below LEVEL_OF_SECRET_RULE. Fails if the previous release has read
 * another secret from one of the files: the node would lose its peers, or change a password. */
bool secret_files_check_upgrade(const struct config *config, bool has_peers,
                                struct buffer *error) MUST_USE;

/* hamok-server --print-secret FILE. Returns the exit status. */
int secret_file_print(const char *path);
