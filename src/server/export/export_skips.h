/* export_skips.h: the commands that an export omits: those that the log has decided to skip, and
 * those that --skip names. A zeroed struct is empty. */
#pragma once

#include "src/replica/replay.h"
#include "src/server/export/export_options.h"
#include "src/server/peer/identity.h"

struct export_skips {
    struct skips skips;
    bool is_found[EXPORT_SKIPS_MAX]; /* by option: its entry was seen */
    char problem[256];               /* empty: none */
};

/* For each entry of the first pass. A large one may be a stub. */
void export_skips_inspect(struct export_skips *skips, const struct export_options *options,
                          const char *image);
/* Adds the decisions in the file `skips`, which a leader sends ahead of their entries. */
/* False, with errno, if the file exists but cannot be read. */
bool export_skips_read_file(struct export_skips *skips, const struct identity *identity) MUST_USE;
/* Before the replay applies its first entry. Returns NULL, or why it cannot omit them (lent). */
const char *export_skips_install(struct export_skips *skips, const struct export_options *options,
                                 struct replay *replay) MUST_USE;
/* Before each entry is applied: omits its commands that --skip names. Returns the same. */
const char *export_skips_request(struct export_skips *skips, const struct export_options *options,
                                 const char *image, struct replay *replay) MUST_USE;
void export_skips_clear(struct export_skips *skips);
