/* vector_arguments.h: parses the arguments of VADD and VSIM, with Redis's errors. */
#pragma once

#include "storages/vector_set/similarity.h"

/* "FP32 blob" or "VALUES count value ...". */
struct vector_argument {
    const struct bytes *args; /* the blob, or the values */
    bool is_blob;
    uint32_t dimension;
    uint32_t end; /* the position of the next argument */
};

/* Returns false if there is none at this position. It does not look at the values. */
bool vector_argument_find(const struct bytes *args, uint32_t count, uint32_t at,
                          struct vector_argument *vector) MUST_USE;
/* Appends them as floats. Returns false after an error reply. */
bool vector_argument_read(struct command_call *call, const struct vector_argument *vector,
                          struct buffer *values) MUST_USE;

struct addition {
    struct vector_argument vector; /* no arguments if it is invalid */
    struct vector_format format;
    uint32_t links, build_width;
    struct bytes name;
    const struct bytes *attributes; /* or NULL */
};

/* Returns NULL, or the error's text. */
const char *addition_parse(const struct bytes *args, uint32_t count, struct addition *addition);

struct similarity_options {
    struct similarity_query query; /* The caller destroys the filter, also after an error. */
    bool with_scores, with_attributes;
};

/* From this position on. Returns false after an error reply. */
bool similarity_options_parse(struct key_query *running, uint32_t at,
                              struct similarity_options *options) MUST_USE;
/* command.most_reply of VSIM */
uint64_t similarity_most_reply(const struct command_call *call, const struct item *item);
