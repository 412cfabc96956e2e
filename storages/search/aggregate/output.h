/* output.h: writes the finished rows of a pipeline to the reply, and to a cursor if they do not fit
 * in its first page. */
#pragma once

#include "storages/search/aggregate/page.h"
#include "storages/search/aggregate/pipeline.h"

struct output { /* Set the first three members, and zero the others. */
    struct pipeline *pipeline;
    struct row_reader *reader;
    unsigned dialect;

    struct page page;
    struct cursor *cursor;
    struct buffer encoded; /* a row for the cursor */
    struct reply *target;  /* of the current row */
    uint64_t row_bytes;    /* that it has reserved */
};

void output_begin(struct output *output, uint64_t total);
/* It reports an error in the pipeline. */
void output_add(struct output *output, struct row *row);
/* Call it in any case. If the pipeline has failed, it leaves no cursor and an incomplete reply. */
void output_end(struct output *output);
