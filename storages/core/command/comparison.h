/* comparison.h: the options that make a command depend on the current value of a string. */
#pragma once

#include "base/bytes.h"

enum comparison {
    COMPARISON_NONE,
    COMPARISON_EQUAL,            /* IFEQ value */
    COMPARISON_NOT_EQUAL,        /* IFNE value */
    COMPARISON_DIGEST_EQUAL,     /* IFDEQ digest */
    COMPARISON_DIGEST_NOT_EQUAL, /* IFDNE digest */
};

/* COMPARISON_NONE for any other word. */
static inline enum comparison comparison_of_word(struct bytes word) {
    if (bytes_equal_ignoring_case(word, BYTES("ifeq"))) return COMPARISON_EQUAL;
    if (bytes_equal_ignoring_case(word, BYTES("ifne"))) return COMPARISON_NOT_EQUAL;
    if (bytes_equal_ignoring_case(word, BYTES("ifdeq"))) return COMPARISON_DIGEST_EQUAL;
    if (bytes_equal_ignoring_case(word, BYTES("ifdne"))) return COMPARISON_DIGEST_NOT_EQUAL;
    return COMPARISON_NONE;
}

/* These options in the argument tree of a command's row. */
#define COMPARISON_ARGUMENTS                                                                       \
    "s:ifeq-value=IFEQ@8.4.0 s:ifne-value=IFNE@8.4.0 s:ifdeq-digest=IFDEQ@8.4.0 "                  \
    "s:ifdne-digest=IFDNE@8.4.0"
