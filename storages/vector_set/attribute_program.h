/* attribute_program.h: a parsed filter, which is a program for a stack machine. */
#pragma once

#include "storages/vector_set/attribute_scan.h"

enum attribute_operation {
    ATTRIBUTE_PUSH_CONSTANT,
    ATTRIBUTE_PUSH_FIELD,
    ATTRIBUTE_NOT,
    ATTRIBUTE_OR,
    ATTRIBUTE_AND,
    ATTRIBUTE_EQUAL,
    ATTRIBUTE_UNEQUAL,
    ATTRIBUTE_IN,
    /* The operands of the following are converted to numbers. */
    ATTRIBUTE_LESS,
    ATTRIBUTE_AT_MOST,
    ATTRIBUTE_GREATER,
    ATTRIBUTE_AT_LEAST,
    ATTRIBUTE_ADD,
    ATTRIBUTE_SUBTRACT,
    ATTRIBUTE_MULTIPLY,
    ATTRIBUTE_DIVIDE,
    ATTRIBUTE_REMAINDER,
    ATTRIBUTE_POWER,
    /* Only for the parser. */
    ATTRIBUTE_OPEN,
    ATTRIBUTE_CLOSE,
};

struct attribute_step {
    enum attribute_operation operation;
    uint32_t index; /* of the constant or field to push */
};

struct attribute_filter {
    struct buffer steps;     /* struct attribute_step */
    struct buffer constants; /* struct attribute_value */
    struct attribute_names names;
    struct attribute_value *fields; /* one for each name */
    struct attribute_value *stack;
    struct attribute_scan scan;
    char text[]; /* ends with a zero; names and constants point into it */
};

void attribute_filter_destroy_indexes(struct attribute_filter *filter);
