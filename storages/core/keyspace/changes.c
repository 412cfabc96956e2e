/* changes.c: see changes.h. */
#include "storages/core/keyspace/changes.h"

#include "base/hash.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/subkey_events.h"
#include "storages/core/keyspace/work.h"

struct effects *storages_effects(struct storages *storages) {
    return &storages->effects;
}

const struct effects_state *storages_effects_state(const struct storages *storages) {
    return &storages->effects.state;
}

/* --- effects ---------------------------------------------------------------------------------- */

static uint64_t cost_of_encoding(uint64_t bytes) {
    return bytes / 8;
}

struct bytes effect_print_integer(char scratch[static NUMBER_TEXT_MAX], int64_t value) {
    return bytes_of(scratch, number_print_i64(scratch, value));
}

/* Redis refuses an expiry that is not positive. */
int64_t effect_expiry_ms(const struct storages *storages, struct deadline deadline) {
    int64_t wall_ms = storages_wall_ms(storages, deadline);
    return wall_ms < 1 ? 1 : wall_ms;
}

struct effects *effect_open(struct command_call *call, uint64_t count) {
    struct storages *storages = call->storages;
    storages->has_own_effect = true;
    effect_begin(&storages->effects, call->db, count);
    if (call->command != NULL) effects_note_modules(&storages->effects, call->command->module);
    return &storages->effects;
}

bool effects_are_affordable(struct command_call *call, uint64_t count, uint64_t bytes) {
    enum { NAMES_THAT_ARE_FREE = 256 }; /* bytes: the elements themselves cost as much */
    if (!effects_are_on(call->storages) || bytes <= NAMES_THAT_ARE_FREE) return true;
    uint64_t total;
    if (__builtin_mul_overflow(count, bytes, &total)) total = UINT64_MAX;
    return work_allows(call, cost_of_encoding(total));
}

void effect_add_subkeys(struct effects *effects, struct bytes names) {
    for (struct bytes name; subkeys_take(&names, &name);)
        effect_add(effects, name);
}

/* The row of a subcommand is named "container|subcommand", and args[1] is the subcommand. */
static void emit_as_given(const struct command_call *call) {
    struct effects *effects = &call->storages->effects;
    const char *name = call->command->name;
    size_t size = 0;
    while (name[size] != '\0' && name[size] != '|')
        size++;
    effect_begin(effects, call->db, call->count);
    effect_add(effects, bytes_of(name, size));
    effect_add_all(effects, call->args + 1, call->count - 1);
    effects_note_modules(effects, call->command->module);
    if (call->command->effect == EFFECT_AS_GIVEN_TO_REDIS_8)
        effects_note_need(effects, EFFECTS_NEED_REDIS_8_STREAMS);
}

static void run_with_effect(struct command_call *call) {
    struct storages *storages = call->storages;
    uint64_t changes = storages->change_count, bytes = storages->effects.bytes_encoded;
    uint32_t errors = call->reply->errors;
    storages->has_own_effect = false;
    meter_run(&storages->meter, call);
    enum command_effect effect = call->command->effect;
    bool is_due = effect == EFFECT_UNLESS_FAILED
                      ? call->reply->errors == errors && !storages->work.is_refused
                      : effect != EFFECT_OWN && storages->change_count != changes;
    if (is_due && !storages->has_own_effect) emit_as_given(call);
    storages->work.done += cost_of_encoding(storages->effects.bytes_encoded - bytes);
}

static void append_to_feeds(struct storages *storages) {
    if (LIKELY(storages->feeds.count == 0)) return;
    if (storages->feeds.changes.size > 0) storages->catalog->append_to_feeds(storages);
    feeds_forget_changes(&storages->feeds);
}

/* Values may take half of what the smallest member has left: once in each feed, and twice while
 * they wait. Expiry and deletions cannot be refused, so this is their only limit. */
static void fit_feeds_to_member(struct storages *storages) {
    const struct meter *meter = &storages->meter;
    uint64_t room = meter_member_room(meter);
    if (room < meter->scratch_bytes + MEMBER_MINIMUM_BYTES)
        feeds_omit_values(&storages->feeds);
    else
        feeds_limit_values(&storages->feeds,
                           (room - meter->scratch_bytes) / 2 / (storages->feeds.count + 2));
}

/* A transaction cannot be stopped halfway, and its forecast knows nothing of the feeds. A short
 * command on a long string appends thousands of times its own size. */
static void limit_feeds(struct storages *storages) {
    const struct meter *meter = &storages->meter;
    if (storages->feeds.count == 0) return;
    if (meter->is_active && meter->growth > meter->unit_limit) feeds_omit_values(&storages->feeds);
    fit_feeds_to_member(storages);
}

void changes_run(struct command_call *call) {
    struct storages *storages = call->storages;
    if (call->command->place != COMMAND_LOG || call->only_reads) {
        meter_run(&storages->meter, call);
        return;
    }
    limit_feeds(storages);
    if (storages->effects.state.is_on && call->command->effect != EFFECT_NONE)
        run_with_effect(call);
    else
        meter_run(&storages->meter, call);
    append_to_feeds(storages);
}

void changes_commit(struct storages *storages) {
    append_to_feeds(storages);
    for (uint32_t i = 0; i < storages->feeds.count; i++)
        storages->feeds.at[i].transaction = 0;
    effects_commit(&storages->effects);
}

bool changes_commit_expiry(struct storages *storages, uint64_t began) {
    enum { WORK_MAX = 2000 * 1000 }; /* about 5 ms */
    changes_commit(storages);
    return storages->feeds.count == 0 || storages->work.done - began < WORK_MAX;
}

/* --- feeds ------------------------------------------------------------------------------------ */

/* As in KEYS, "*" also matches the empty key. */
static bool matches(struct storages *storages, struct bytes pattern, struct bytes key) {
    return bytes_equal(pattern, BYTES("*")) || work_match_linear(storages, pattern, key);
}

uint32_t changes_match_feeds(struct storages *storages, uint8_t db, struct bytes key) {
    const struct feeds *feeds = &storages->feeds;
    uint32_t mask = 0;
    if (feeds_find(feeds, db, key) >= 0) return 0;
    for (uint32_t i = 0; i < feeds->count; i++) {
        const struct feed *feed = &feeds->at[i];
        if (feed->db == db && matches(storages, buffer_bytes(&feed->pattern), key)) mask |= 1u << i;
    }
    return mask;
}

/* The data must stay equal to that of a followed Redis, or of the file that is being restored. So
 * nothing is appended then, and the gap in `n` shows it. */
static void add_change(struct storages *storages, uint32_t mask, struct feed_value key,
                       const char *event) {
    struct feeds *feeds = &storages->feeds;
    if (LIKELY(!storages_is_copy(storages))) {
        feeds_add_change(feeds, mask, key, event);
        return;
    }
    for (uint32_t i = 0; i < feeds->count; i++)
        feeds->at[i].count += (mask >> i) & 1;
    feeds_forget_changes(feeds);
}

bool changes_feed_whole_value(const struct storages *storages, const struct item *item) {
    return item_type_of(item) == ITEM_RECORD ||
           storages_class(storages, item_type_of(item))->feed_text != NULL;
}

struct scratch {
    char number[NUMBER_TEXT_MAX];
    struct buffer text;
};

/* A string, or a value that feeds treat as one. The caller clears scratch->text. */
static struct feed_value string_of(struct storages *storages, const struct item *item,
                                   struct scratch *scratch) {
    scratch->text = (struct buffer){0};
    if (item == NULL || !changes_feed_whole_value(storages, item)) return (struct feed_value){0};
    if (item->flags & ITEM_INTEGER)
        return feed_value(effect_print_integer(scratch->number, item_integer(item)));
    if (item_type_of(item) == ITEM_RECORD) return feed_value(item_text(item));
    size_t size = storages_class(storages, item_type_of(item))
                      ->feed_text(item_value(item), FEED_VALUE_MAX, &scratch->text);
    return (struct feed_value){size > FEED_VALUE_MAX ? FEED_SIZE_ONLY : FEED_BYTES,
                               bytes_of(scratch->text.data, size)};
}

void changes_note_old_string(struct storages *storages, uint8_t db, struct bytes key,
                             const struct item *item) {
    struct scratch scratch;
    if (changes_feeds_of(storages, db, key) == NULL) return;
    feeds_keep_old_string(&storages->feeds, hash_bytes(key, db),
                          string_of(storages, item, &scratch));
    buffer_clear(&scratch.text);
}

/* False if the event is not that of a string's value. MSETEX notes the expiry before the value. */
static bool add_string(struct storages *storages, uint8_t db, struct bytes key, const char *event) {
    struct feed_element element = {0};
    struct scratch scratch;
    if (strcmp(event, "expire") == 0 ||
        !feeds_take_old_string(&storages->feeds, hash_bytes(key, db), &element.old))
        return false;
    element.new = string_of(storages, keyspace_physical(storages, db, key), &scratch);
    feeds_add_element(&storages->feeds, element);
    buffer_clear(&scratch.text);
    return true;
}

void changes_note_event(struct command_call *call, struct bytes key, const char *event) {
    struct storages *storages = call->storages;
    uint32_t mask = changes_match_feeds(storages, call->db, key);
    if (mask == 0) return;
    bool is_string = add_string(storages, call->db, key, event);
    /* BITFIELD, PFCOUNT and PFDEBUG can change a string without a keyspace event. Filters and
     * sketches have none at all. */
    if (event[0] == '\0' && (is_string || call->command->module != 0)) event = call->command->name;
    if (event[0] != '\0') add_change(storages, mask, feed_value(key), event);
}

void changes_note_key(struct storages *storages, uint8_t db, struct bytes key, const char *event) {
    uint32_t mask = changes_match_feeds(storages, db, key);
    if (mask != 0) add_change(storages, mask, feed_value(key), event);
}

void changes_note_database(struct storages *storages, uint8_t db, const char *name) {
    uint32_t mask = 0;
    for (uint32_t i = 0; i < storages->feeds.count; i++)
        if (storages->feeds.at[i].db == db) mask |= 1u << i;
    if (mask != 0) add_change(storages, mask, (struct feed_value){0}, name);
}

void changes_note_expired(struct storages *storages, uint8_t db, const struct item *item) {
    struct bytes key = item_key_span(item);
    uint32_t mask = changes_match_feeds(storages, db, key);
    if (mask == 0) return;
    fit_feeds_to_member(storages);
    struct scratch scratch;
    struct feed_value old = string_of(storages, item, &scratch);
    if (old.form != FEED_ABSENT)
        feeds_add_element(&storages->feeds, (struct feed_element){.old = old});
    buffer_clear(&scratch.text);
    add_change(storages, mask, feed_value(key), "expired");
}
