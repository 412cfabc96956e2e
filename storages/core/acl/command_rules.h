/* command_rules.h: which commands somebody may run: rules such as "+get -@dangerous +config|get",
 * in their order, and the bits that follow from them.
 *
 * The rules are what is kept, shown and saved. One that says nothing new is not taken up, and one
 * that has nothing left to say goes. The bits are found out anew where the rules are loaded, or
 * where a new level knows more commands. While rules are added it is noted what each says, so that
 * one more costs a look at the others, and no text is read again.
 *
 * Pure. A zeroed struct allows nothing. */
#pragma once

#include "base/buffer.h"
#include "storages/core/acl/command_rights.h"

struct rule_note; /* command_rules.c */

struct command_rules {
    bool allows_all;    /* begins with +@all, else with -@all */
    struct buffer text; /* the rules behind that, separated by spaces */
    /* The same as Redis 8 lists them, with those that have no effect. They are only shown, and
     * allow the same commands. Empty: equal to `text`. From LEVEL_OF_GIVEN_RULES on. */
    struct buffer given;
    /* What follows from them: */
    uint64_t allowed[RIGHTS_WORDS];
    bool has_arguments; /* rules like "+select|0" are among them */
    /* While rules are added: */
    struct rule_note *notes; /* one for each, in their order; or none yet */
    uint32_t note_count;
    uint32_t texts_read; /* rules, to have come here: a test bounds that */
};

enum rule_error {
    RULE_IS_GOOD,
    RULE_IS_MALFORMED,
    RULE_NAMES_NOTHING,       /* an unknown command or category */
    RULE_HAS_SECOND_ARGUMENT, /* "+config|get|x" */
    RULE_IS_ONE_TOO_MANY,
};

void command_rules_clear(struct command_rules *rules);
void command_rules_copy(struct command_rules *rules, const struct command_rules *from);
/* The rule begins with + or -. Unless it is good nothing is changed. */
enum rule_error command_rules_add(struct command_rules *rules, const struct rights *rights,
                                  struct bytes rule) MUST_USE;
/* The same for rules that were shown by command_rules_print(): one after the other, as they are;
 * then command_rules_compile(). */
enum rule_error command_rules_load(struct command_rules *rules, const struct rights *rights,
                                   struct bytes rule) MUST_USE;
void command_rules_compile(struct command_rules *rules, const struct rights *rights);
void command_rules_print(const struct command_rules *rules, struct buffer *out);
/* Makes command_rules_print() show the rules as they were given. For a copy that is only printed.
 */
void command_rules_show_given(struct command_rules *rules);

/* If the given rules differ from the others, each is saved with this mark before it. */
enum { GIVEN_RULE_MARK = '=' };
/* Appends those words, each with a space after it. */
void command_rules_save_given(const struct command_rules *rules, struct buffer *out);
/* Takes one of them, with its mark. False: it is not a rule. */
bool command_rules_load_given(struct command_rules *rules, struct bytes word) MUST_USE;

static inline bool command_rules_have(const struct command_rules *rules, uint16_t number) {
    return rules->allowed[number / 64] >> number % 64 & 1;
}
/* With this first argument, though not with every one. */
bool command_rules_allow_argument(const struct command_rules *rules, const struct rights *rights,
                                  uint16_t number, struct bytes argument);
/* Whether they allow all equivalents of this command (struct implied_rights), or allow it or its
 * container by name. */
bool command_rules_allow_equivalents(const struct command_rules *rules, const struct rights *rights,
                                     uint16_t number);
