/* score_effects.c: see score_effects.h. */
#include "storages/sorted_set/score_effects.h"

#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"

static size_t skip_digits(struct bytes text, size_t at) {
    while (at < text.size && text.data[at] >= '0' && text.data[at] <= '9')
        at++;
    return at;
}

/* "-12", "0.5", "+inf": every server reads these alike. */
static bool is_plain(struct bytes text) {
    if (text.size > NUMBER_DOUBLE_TEXT_MAX) return false;
    if (text.size > 0 && (text.data[0] == '-' || text.data[0] == '+'))
        text = bytes_slice(text, 1, SIZE_MAX);
    size_t end = skip_digits(text, 0);
    if (end == 0) return bytes_equal(text, BYTES("inf"));
    if (end + 1 < text.size && text.data[end] == '.') end = skip_digits(text, end + 1);
    return end == text.size;
}

/* Returns the argument itself if it is plain or no number. A bound keeps its "(". */
static struct bytes canonical(struct command_call *call, struct bytes argument,
                              char room[static 1 + NUMBER_DOUBLE_TEXT_MAX]) {
    size_t prefix = argument.size > 0 && argument.data[0] == '(';
    struct bytes text = bytes_slice(argument, prefix, SIZE_MAX);
    double value;
    if (is_plain(text)) return argument;
    work_add(call->storages, cost_of_parsing(text));
    if (!number_parse_bound(text, &value)) return argument;
    work_add(call->storages, cost_of_printing(value));
    room[0] = '(';
    return bytes_of(room, prefix + number_print_double(room + prefix, value));
}

static bool has_unusual(struct command_call *call, struct score_arguments scores) {
    char room[1 + NUMBER_DOUBLE_TEXT_MAX];
    for (uint32_t at = scores.first; at < scores.end; at += scores.step)
        if (canonical(call, call->args[at], room).data == room) return true;
    return false;
}

void score_effect(struct command_call *call, struct score_arguments scores) {
    if (!effects_are_on(call->storages) || call->storages->level < LEVEL_OF_CANONICAL_EFFECTS ||
        !has_unusual(call, scores))
        return;
    struct effects *effects = effect_open(call, call->count);
    effect_add(effects, bytes_of_text(call->command->name));
    for (uint32_t at = 1; at < call->count; at++) {
        char room[1 + NUMBER_DOUBLE_TEXT_MAX];
        bool is_score =
            at >= scores.first && at < scores.end && (at - scores.first) % scores.step == 0;
        effect_add(effects, is_score ? canonical(call, call->args[at], room) : call->args[at]);
    }
}
