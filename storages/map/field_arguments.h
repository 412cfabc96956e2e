/* field_arguments.h: parses the commands that take `FIELDS numfields field ...`.
 *
 * The errors and their precedence are Redis 8.8's. Where Valkey 9 accepts more, so do we. Each
 * function returns false after an error reply. */
#pragma once

#include "storages/core/keyspace/expiry.h"
#include "storages/map/map_access.h"

enum field_condition {
    IF_NO_DEADLINE = 1 << 0,    /* NX of HEXPIRE */
    IF_DEADLINE = 1 << 1,       /* XX of HEXPIRE */
    IF_LATER = 1 << 2,          /* GT */
    IF_EARLIER = 1 << 3,        /* LT */
    IF_FIELDS_MISSING = 1 << 4, /* FNX */
    IF_FIELDS_EXIST = 1 << 5,   /* FXX */
    IF_KEY_MISSING = 1 << 6,    /* NX of HSETEX */
    IF_KEY_EXISTS = 1 << 7,     /* XX of HSETEX */
};

enum field_expiry {
    FIELD_EXPIRY_UNSTATED,
    FIELD_EXPIRY_SET, /* to field_request.deadline */
    FIELD_EXPIRY_KEEP,
    FIELD_EXPIRY_REMOVE,
};

struct field_request {
    struct field_list fields; /* of HSETEX: each is followed by its value */
    /* `FIFEQ field value`, repeated: each field is followed by the value that it must have. */
    struct field_list expected;
    unsigned conditions; /* enum field_condition */
    enum field_expiry expiry;
    struct deadline deadline;
};

/* HTTL, HPERSIST and related commands: only the fields. */
bool parse_field_names(struct command_call *call, struct field_request *request) MUST_USE;
/* HEXPIRE and related commands. */
bool parse_hexpire(struct command_call *call, struct expiry_unit unit,
                   struct field_request *request) MUST_USE;
bool parse_hgetex(struct command_call *call, struct field_request *request) MUST_USE;
bool parse_hsetex(struct command_call *call, struct field_request *request) MUST_USE;
bool parse_hgetdel(struct command_call *call, struct field_request *request) MUST_USE;
