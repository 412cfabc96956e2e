/* password_step.h: what `hamok password` does next. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* Where the program has got a password for the user. */
enum password_source {
    PASSWORD_NONE,
    PASSWORD_STORED,  /* the set-up's USER-password */
    PASSWORD_PENDING, /* left in the set-up by an interrupted run */
    PASSWORD_GIVEN,
};

struct password_facts {
    bool wants_finish;
    enum password_source source;
    bool exists, is_enabled, is_open; /* the user; open means nopass */
    size_t count;                     /* its passwords */
    size_t position;                  /* of ours, from 1 for the oldest; 0 if the user lacks it */
};

enum password_step {
    PASSWORD_ADD_NEW,
    PASSWORD_ADD,
    PASSWORD_KEEP, /* and remove all others */
    PASSWORD_KEEP_OLDER,
    /* The others are refusals. */
    PASSWORD_NO_USER,
    PASSWORD_DISABLED,
    PASSWORD_SEVERAL,
    PASSWORD_NOT_ADDED,
    PASSWORD_UNKNOWN,
};

enum password_step password_step(const struct password_facts *facts);
