/* history.h: exports earlier data from the directory of a node on this machine. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/view.h"

/* Whether the invocation has --before-flush, --before or --until. Several are an error, and so is
 * a time in the future. */
bool history_is_requested(const struct invocation *invocation);
/* Ends the program with the command that restores from another machine's history. */
_Noreturn void history_advise_pipe(const struct invocation *invocation, const char *host,
                                   const char *cause);

/* Ends the program with the commands that restore from the histories of several shards. */
_Noreturn void history_advise_shards(const struct invocation *invocation, const struct view *view);

/* The data directory of one of these members, or else the program ends. */
const char *history_find_directory(const struct invocation *invocation, const struct target *target,
                                   const struct view *view);
/* `file` may be "-". If `directory` is NULL, it is that of --data-dir, the package or the image. */
void history_export(const struct invocation *invocation, const char *directory, const char *file);
