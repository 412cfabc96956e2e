/* samples.h: the keys that generated commands work on: one for each type and encoding.
 *
 * Sample N is the key "kN". Elements are named by small numbers, so that a generated member, field
 * or stream ID is often present, and SORT's pattern "k*" leads from an element to another sample.
 */
#pragma once

#include "tests/generator/templates.h"

struct sample {
    const char *name;
    const char *type, *encoding; /* as TYPE and OBJECT ENCODING report them */
    const char *groups;          /* the command groups that work on it */
    /* Templates (templates.h). */
    const char *create;  /* its last command takes the elements as further arguments */
    const char *element; /* arguments; a whole command if `create` is NULL */
    const char *finish;
    const char *deletion, *overwrite; /* both leave a key of the same type and encoding */
    const char *enlargement;          /* makes a sample without elements large */
    uint32_t elements_max;
};

extern const struct sample samples[];
extern const uint32_t sample_count;

/* Appends the commands that delete the generator's sample and create it anew, in a random size. A
 * large one has several levels or blocks, and a snapshot reads it in pieces. */
void sample_build(struct generator *generator, bool is_large, struct commands *commands);
bool sample_suits_group(const struct sample *sample, const char *group);
/* A random sample that this command group works on; any sample if there is none. */
uint32_t sample_for_group(struct generator *generator, const char *group);
