/* question.h: shows what a restore would load and what it would delete, and asks the user. */
#pragma once

#include "src/admin/client/request.h"
#include "src/admin/restore/dump.h"

struct restore_question {
    const struct dump *dump;
    struct bytes facts; /* of dump_check() */
    const struct view *view;
    struct remote *leader; /* is disconnected before the program waits for the user */
    bool has_yes;
};

/* Returns only if the user agrees. */
void question_ask(const struct restore_question *question);
