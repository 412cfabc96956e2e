/* text.h: finds values in INFO, in RAFT STATUS and in configuration files.
 *
 * Every result points into the given text. A value that is absent is empty. */
#pragma once

#include "base/buffer.h"

/* The arguments for "%.*s". */
#define SPAN(bytes) (int)(bytes).size, (bytes).size == 0 ? "" : (bytes).data

/* A request or a command, as a list that ends with NULL. */
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Moves the text up to the next separator from `rest` to `piece`. False if `rest` is empty. */
bool text_split(struct bytes *rest, char separator, struct bytes *piece);
/* Removes the prefix if the text begins with it. */
bool text_skip(struct bytes *text, const char *prefix);
bool text_is(struct bytes text, const char *word);
bool text_contains(struct bytes text, const char *part);
/* -1 unless the text is a number from 0 on. */
int64_t text_number(struct bytes text);

/* The value of the line "name:value". */
struct bytes text_field(struct bytes info, const char *name);
/* The value of "name=value" in a list with commas. */
struct bytes text_part(struct bytes list, const char *name);
/* The value of the last line "name value". */
struct bytes text_directive(struct bytes lines, const char *name);
/* Advances `info` to the next line "prefixN:value", where N is a number. */
bool text_next_numbered(struct bytes *info, const char *prefix, struct bytes *value);

/* Appends the text as one word of a shell command, in quotes if it needs them. The result has no
 * control characters. */
void text_append_word(struct buffer *out, struct bytes word);
/* Appends "hamok" and the quoted words. `options` is quoted already, and empty or begins with a
 * space. It goes where `hamok` will take it for options. */
void text_append_command(struct buffer *out, const char *const *words, const char *options);
