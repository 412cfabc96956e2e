/* password_step.c: see password_step.h. */
#include "src/admin/core/password_step.h"

static enum password_step finishing_step(const struct password_facts *facts, bool is_newest) {
    if (facts->is_open || facts->source == PASSWORD_PENDING) return PASSWORD_NOT_ADDED;
    if (is_newest) return PASSWORD_KEEP;
    if (facts->source != PASSWORD_GIVEN) return PASSWORD_UNKNOWN;
    return facts->position > 0 ? PASSWORD_KEEP_OLDER : PASSWORD_NOT_ADDED;
}

enum password_step password_step(const struct password_facts *facts) {
    if (!facts->exists) return PASSWORD_NO_USER;
    if (!facts->is_enabled) return PASSWORD_DISABLED;
    bool is_newest = facts->position > 0 && facts->position == facts->count;
    if (facts->wants_finish) return finishing_step(facts, is_newest);
    if (facts->source >= PASSWORD_PENDING) return PASSWORD_ADD;
    if (facts->count <= 1) return PASSWORD_ADD_NEW;
    return is_newest ? PASSWORD_ADD : PASSWORD_SEVERAL; /* a change is under way */
}
