/* set_options.c: see set_options.h. */
#include "storages/record/set_options.h"

#include "storages/core/keyspace/expiry.h"

unsigned set_options_find(const struct command_call *call, uint32_t at, unsigned allowed) {
    static const struct {
        const char *word;
        unsigned option;
    } words[] = {
        {"nx", SET_NX},           {"xx", SET_XX},           {"get", SET_GET},
        {"keepttl", SET_KEEPTTL}, {"persist", SET_PERSIST}, {"ex", SET_EX},
        {"px", SET_PX},           {"exat", SET_EXAT},       {"pxat", SET_PXAT},
    };
    for (size_t i = 0; i < COUNT_OF(words); i++) {
        if (words[i].option & allowed && command_option(call, at, words[i].word))
            return words[i].option;
    }
    return 0;
}

/* Whether the option contradicts an earlier one. Redis accepts NX after IFEQ, although the write
 * can then never happen; Valkey refuses it, and so does Hamok. */
static bool contradicts(const struct set_request *earlier, unsigned option) {
    if (option & SET_LIFETIME) return (earlier->options & SET_LIFETIME & ~option) != 0;
    if (option == SET_XX) return (earlier->options & SET_NX) != 0;
    if (option != SET_NX) return false;
    return earlier->options & SET_XX || earlier->condition.comparison == COMPARISON_EQUAL;
}

/* This function and the next return the number of arguments taken, or 0 for a syntax error. */
static uint32_t take_option(const struct command_call *call, uint32_t at, unsigned option,
                            struct set_request *request) {
    if (contradicts(request, option)) return 0;
    request->options |= option;
    if (!(option & SET_DEADLINE)) return 1;
    request->deadline_at = at + 1;
    return at + 1 < call->count ? 2 : 0;
}

static uint32_t take_comparison(const struct command_call *call, uint32_t at,
                                struct set_request *request) {
    enum comparison comparison = comparison_of_word(call->args[at]);
    enum comparison earlier = request->condition.comparison;
    if (comparison == COMPARISON_NONE || at + 1 == call->count) return 0;
    if (!command_has_level(call, LEVEL_OF_REDIS_8)) return 0;
    if (request->options & (SET_NX | SET_XX)) return 0;
    if (earlier != COMPARISON_NONE && earlier != comparison) return 0;
    request->options |= SET_COMPARISON;
    request->condition = (struct string_condition){comparison, call->args[at + 1]};
    return 2;
}

bool set_options_parse(struct command_call *call, uint32_t at, unsigned allowed,
                       struct set_request *request) {
    *request = (struct set_request){0};
    while (at < call->count) {
        unsigned option = set_options_find(call, at, allowed);
        uint32_t taken = 0;
        if (option != 0)
            taken = take_option(call, at, option, request);
        else if (allowed & SET_COMPARISON)
            taken = take_comparison(call, at, request);
        if (taken == 0) {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
            return false;
        }
        at += taken;
    }
    return true;
}

bool set_options_deadline(struct command_call *call, const struct set_request *request,
                          struct deadline *deadline) {
    *deadline = no_deadline;
    if (request->deadline_at == 0) return true;
    struct expiry_unit unit = {.is_seconds = (request->options & (SET_EX | SET_EXAT)) != 0,
                               .is_date = (request->options & (SET_EXAT | SET_PXAT)) != 0};
    int64_t value;
    if (!command_integer(call, request->deadline_at, &value)) return false;
    if (value > 0 && expiry_deadline(call, value, unit, deadline)) return true;
    expiry_reply_invalid(call);
    return false;
}
