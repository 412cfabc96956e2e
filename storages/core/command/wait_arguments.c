/* wait_arguments.c: see wait_arguments.h. */
#include "storages/core/command/wait_arguments.h"

#include "base/number.h"
#include "storages/core/command/command.h"

/* These return NULL, or the error. */
static const char *parse_counts(const struct bytes *args, struct wait_arguments *wanted) {
    if (!wanted->counts_syncs)
        return number_parse_i64(args[1], &wanted->replicas) ? NULL : REPLY_NOT_INTEGER;
    if (!number_parse_i64(args[1], &wanted->local)) return REPLY_NOT_INTEGER;
    if (wanted->local < 0 || wanted->local > 1)
        return "ERR value is out of range, value must between 0 and 1";
    if (!number_parse_i64(args[2], &wanted->replicas) || wanted->replicas < 0)
        return "ERR value is out of range, must be positive";
    return NULL;
}

static const char *parse_timeout(struct bytes text, int64_t *timeout_ms) {
    if (!number_parse_i64(text, timeout_ms)) return "ERR timeout is not an integer or out of range";
    return *timeout_ms < 0 ? "ERR timeout is negative" : NULL;
}

bool wait_arguments_parse(const struct bytes *args, uint32_t count, struct reply *reply,
                          struct wait_arguments *wanted) {
    *wanted = (struct wait_arguments){.counts_syncs = count == 4};
    const char *error = parse_counts(args, wanted);
    if (error == NULL) error = parse_timeout(args[count - 1], &wanted->timeout_ms);
    if (error != NULL) reply_error(reply, error);
    return error == NULL;
}
