/* question.h: shows what a restore would load and what it would delete, and asks the user. */
#pragma once

#include "src/admin/client/request.h"
#include "src/admin/restore/parts.h"

struct restore_question {
    const struct parts *parts; /* after parts_check() */
    const struct view *view;
    struct remote *leader; /* of slot 0; is disconnected before the program waits for the user */
    bool has_yes;
};

/* Returns only if the user agrees. */
void question_ask(const struct restore_question *question);
