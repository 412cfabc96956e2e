/* exec_condition.h: the syntax of EXEC's conditions, any number of these in any order:
 *
 *     IFEQ key value    IFNE key value    NX key    XX key */
#pragma once

#include "storages/core/command/comparison.h"

struct exec_condition {
    uint32_t key_at;            /* the key's position; a comparison's value follows it */
    enum comparison comparison; /* COMPARISON_NONE for NX and XX */
    bool must_exist;            /* XX */
};

/* Parses the condition at args[*at] and advances *at. False at the end or at a syntax error. */
bool exec_condition_next(const struct bytes *args, uint32_t count, uint32_t *at,
                         struct exec_condition *condition);

/* args[0], the command's name, is ignored. True also if there are no conditions. */
bool exec_conditions_are_valid(const struct bytes *args, uint32_t count);
