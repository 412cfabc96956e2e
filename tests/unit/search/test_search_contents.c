/* test_search_contents.c: the structures of a search index, and how it follows the keys. */
#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>

#include "base/memory.h"
#include "base/random.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/state.h"
#include "storages/generic/enabled_modules.h"
#include "storages/search/index/analysis.h"
#include "storages/search/index/indexes.h"
#include "storages/search/index/layout.h"
#include "storages/search/index/postings.h"
#include "storages/search/schema/prefix_map.h"
#include "storages/search/schema/schema_set.h"

/* Loops use CHECK, because an assertion of Criterion is slow. */

enum { SLICE = 400000 };

static uint32_t below(struct random *random, uint64_t bound) {
    return (uint32_t)random_below(random, bound);
}

static struct search_guard no_limits(void) {
    return guard_begin(NULL, UINT64_MAX, UINT64_MAX);
}

/* --- trees ------------------------------------------------------------------------------------ */

/* Value v is the pair (v / 4, v % 4). */
enum { TREE_VALUES = 6000 };

static struct tree_probe probe_of(uint32_t value) {
    return tree_pair(value / 4, value % 4);
}

static int64_t value_at(struct tree_position position) {
    const struct tree_entry *entry = tree_at(position);
    return entry == NULL ? -1 : (int64_t)(entry->key * 4 + entry->number);
}

static void compare_tree(const struct tree *tree, const bool *present, uint64_t memory) {
    CHECK(tree_check(tree) == memory);
    struct tree_position next = tree_first(tree);
    int64_t floor = -1;
    uint64_t rank = 0;
    for (uint32_t value = 0; value < TREE_VALUES; value++) {
        struct tree_probe probe = probe_of(value);
        CHECK((value_at(next) == value) == present[value]);
        CHECK(value_at(tree_ceiling(tree, &probe)) == value_at(next));
        if (present[value]) {
            floor = value;
            rank++;
            next = tree_next(next);
        }
        CHECK((tree_find(tree, &probe) != NULL) == present[value]);
        CHECK(value_at(tree_floor(tree, &probe)) == floor);
        CHECK(tree_rank(tree, &probe) == rank);
    }
    CHECK(next.node == NULL && tree->count == rank && value_at(tree_last(tree)) == floor);
}

Test(tree, equals_a_sorted_array) {
    struct random random;
    random_init(&random, 1);
    struct tree tree = {0};
    bool present[TREE_VALUES] = {0};
    uint64_t memory = 0;
    for (uint32_t round = 0; round < 24; round++) {
        uint32_t order = below(&random, 3), share = (uint32_t[]){100, 0, 70, 3, 97, 30}[round % 6];
        for (uint32_t i = 0; i < TREE_VALUES; i++) {
            uint32_t value = order == 0   ? i
                             : order == 1 ? TREE_VALUES - 1 - i
                                          : below(&random, TREE_VALUES);
            bool inserts = below(&random, 100) < share;
            struct tree_probe probe = probe_of(value);
            CHECK((inserts ? tree_insert : tree_remove)(&tree, &probe, &memory) ==
                  (present[value] != inserts));
            present[value] = inserts;
            if (i % 97 == 0) CHECK(tree_check(&tree) == memory);
        }
        compare_tree(&tree, present, memory);
    }
    while (tree.count > 0)
        tree_discard_last(&tree, &memory);
    cr_assert_eq(memory, 0);
}

Test(tree, is_dense_in_order_and_searches_near_a_position) {
    for (uint64_t is_falling = 0; is_falling < 2; is_falling++) {
        struct tree tree = {0};
        uint64_t memory = 0, count = 3000;
        for (uint64_t i = 0; i < count; i++) {
            struct tree_probe probe = tree_key(3 * (is_falling ? count - 1 - i : i));
            tree_insert(&tree, &probe, &memory);
        }
        cr_assert_lt(memory, count * (16 + 160 / TREE_WIDTH));
        struct random random;
        random_init(&random, 2);
        struct tree_position near = {0};
        for (uint64_t i = 0, key = 0; i < 5000; i++, key = (key + below(&random, 50)) % 9100) {
            near = tree_ceiling_near(&tree, key, near);
            CHECK(key > 3 * (count - 1) ? near.node == NULL
                                        : tree_at(near)->key == (key + 2) / 3 * 3);
        }
        while (tree.count > 0)
            tree_discard_last(&tree, &memory);
    }
}

/* --- posting lists ---------------------------------------------------------------------------- */

struct list_model {
    struct postings *postings;
    bool has_occurrences;
    document_id documents[4000];
    uint32_t count;
    uint64_t memory;
};

/* A function of the document. Returns their number. */
static uint32_t occurrences_of(document_id document, struct occurrence *out) {
    uint32_t count = document % 101 == 0 ? 200 : 1 + (uint32_t)(document % 3);
    for (uint32_t i = 0; i < count; i++)
        out[i] = (struct occurrence){(uint32_t)(document % 70) * (i + 1) + i,
                                     (uint32_t)(document + i / 2) % 2 * 127};
    return count;
}

static void add_to_list(struct list_model *list, document_id document) {
    struct occurrence occurrences[200];
    struct buffer encoded = {0};
    for (uint32_t i = 0, n = list->has_occurrences ? occurrences_of(document, occurrences) : 0;
         i < n; i++)
        postings_encode(i == 0 ? (struct occurrence){0} : occurrences[i - 1], occurrences[i],
                        &encoded);
    postings_add(list->postings, document, buffer_bytes(&encoded), &list->memory);
    buffer_clear(&encoded);
    list->documents[list->count++] = document;
}

static void remove_from_list(struct list_model *list, uint32_t at) {
    postings_remove(list->postings, list->documents[at], &list->memory);
    memmove(&list->documents[at], &list->documents[at + 1],
            (--list->count - at) * sizeof(document_id));
}

static void compare_occurrences(const struct postings_cursor *cursor) {
    struct occurrence wanted[200];
    uint32_t count = occurrences_of(cursor->document, wanted), frequency = 0;
    text_mask fields = 0;
    for (uint32_t i = 0; i < count; i++) {
        frequency += wanted[i].text_number == 0 ? 1 : 5;
        fields |= (text_mask)1 << wanted[i].text_number;
    }
    struct buffer found = {0};
    postings_occurrences(cursor, &found);
    CHECK(bytes_equal(buffer_bytes(&found), bytes_of(wanted, count * sizeof(wanted[0]))));
    CHECK(cursor->frequency == frequency && cursor->fields == fields);
    buffer_clear(&found);
}

static void compare_list(const struct list_model *list, struct random *random, uint32_t stride) {
    static const struct search_index weights = {.word_weights = {[0] = 1, [127] = 5}};
    CHECK(postings_check(list->postings) == list->memory);
    CHECK(postings_count(list->postings) == list->count);
    struct search_guard guard = no_limits();
    struct postings_cursor cursor;
    postings_open(&cursor, &weights, list->postings);
    for (uint32_t at = below(random, stride); at < list->count; at += 1 + below(random, stride)) {
        document_id wanted = list->documents[at], before = at == 0 ? 0 : list->documents[at - 1];
        CHECK(postings_seek(&cursor, below(random, 2) ? wanted : before + 1, &guard) == wanted);
        CHECK(postings_seek(&cursor, before, &guard) == wanted);
        if (list->has_occurrences) compare_occurrences(&cursor);
    }
    document_id last = list->count == 0 ? 0 : list->documents[list->count - 1];
    CHECK(postings_seek(&cursor, last + 1, &guard) == DOCUMENT_END);
}

/* Blocks are joined. Tiny ones may still have one document each, in a tree that is a third full. */
static uint64_t memory_limit(const struct list_model *list) {
    struct occurrence occurrences[200];
    uint64_t limit = 600 + (TREE_WIDTH > 7 ? 16ull : 220ull) * list->count;
    for (uint32_t i = 0; list->has_occurrences && i < list->count; i++)
        limit += 4ull * occurrences_of(list->documents[i], occurrences);
    return limit;
}

Test(postings, equal_an_array) {
    for (uint64_t seed = 0; seed < 4; seed++) {
        struct random random;
        random_init(&random, seed);
        struct list_model list = {.has_occurrences = seed % 2};
        list.postings =
            postings_create(list.has_occurrences ? DICTIONARY_WORDS : 0, BYTES("t"), &list.memory);
        uint64_t empty = list.memory, document = 0;
        for (uint32_t round = 0; round < 30; round++) {
            uint32_t size = round % 2 == 0 ? below(&random, 4000) : (1u << below(&random, 8)) - 1;
            for (uint32_t end = below(&random, 3); list.count > size;)
                remove_from_list(&list, end == 0   ? 0
                                        : end == 1 ? list.count - 1
                                                   : below(&random, list.count));
            while (list.count < size)
                add_to_list(&list, document += 1 + below(&random, seed < 2 ? 3 : 1ull << round));
            compare_list(&list, &random, 1);
            compare_list(&list, &random, 300);
            cr_assert_leq(list.memory, empty + memory_limit(&list));
        }
        uint32_t calls = 1;
        while (!postings_destroy_some(list.postings, &(uint64_t){1}, &list.memory))
            calls++;
        cr_assert_eq(list.memory, 0, "after %u calls", calls);
    }
}

/* --- prefixes --------------------------------------------------------------------------------- */

static struct bytes random_name(struct random *random, char *space, uint32_t size_min) {
    uint32_t size = size_min + below(random, 4);
    for (uint32_t i = 0; i < size; i++)
        space[i] = "ab\xff"[below(random, 3)];
    return bytes_of(space, size);
}

Test(prefix_map, finds_every_owner) {
    struct random random;
    random_init(&random, 3);
    for (uint32_t round = 0; round < 300; round++) {
        char space[13][8];
        struct bytes prefixes[12];
        uint32_t count = below(&random, 13);
        struct prefix_map map = {0};
        for (uint32_t i = 0; i < count; i++) {
            prefixes[i] = random_name(&random, space[i], round % 2);
            prefix_map_add(&map, prefixes[i], (void *)((uintptr_t)1 << i / 3));
        }
        prefix_map_finish(&map);
        for (uint32_t k = 0; k < 50; k++) {
            struct bytes key = random_name(&random, space[12], k % 3);
            uintptr_t wanted = 0, found = 0;
            for (uint32_t i = 0; i < count; i++)
                if (bytes_equal(prefixes[i], bytes_slice(key, 0, prefixes[i].size)))
                    wanted |= (uintptr_t)1 << i / 3;
            for (const struct prefix_entry *at = prefix_map_find(&map, key); at; at = at->parent)
                found |= (uintptr_t)at->owner;
            cr_assert(found == wanted && prefix_map_matches(&map, key) == (wanted != 0));
        }
        prefix_map_clear(&map);
    }
}

/* --- a node ----------------------------------------------------------------------------------- */

struct box {
    struct search_host host; /* first, for the callbacks */
    struct storages *storages;
    struct command_registry *registry;
    bool in_group;
    int64_t deadline_met_ms; /* by the last open_index() */
    uint64_t room, hard_room, refusals, notes;
    bool is_indexing;
    uint64_t used; /* the indexes' memory as the host knows it */
};

static bool is_within(struct box *box, uint64_t bytes, uint64_t limit) {
    bool fits = box->used + bytes <= limit;
    box->refusals += !fits && box->is_indexing;
    return fits;
}

static bool has_room(struct search_host *host, uint64_t bytes) {
    return is_within((struct box *)host, bytes, ((struct box *)host)->room);
}

/* A node sees its memory grow within a slice. Here, what is granted counts until the slice ends. */
static bool may_grow(struct search_host *host, uint64_t bytes) {
    struct box *box = (struct box *)host;
    if (!is_within(box, bytes, box->hard_room)) return false;
    box->used += bytes;
    return true;
}

static void note_indexing(struct search_host *host, const struct bytes *name) {
    ((struct box *)host)->is_indexing = name != NULL;
    ((struct box *)host)->notes += name != NULL;
}

static bool is_disabled(struct search_host *host, struct bytes name) {
    (void)host;
    return bytes_equal(name, BYTES("crashed"));
}

static struct storages *create_storages(void) {
    struct storages *storages = storages_create(7);
    storages_raise_level(storages, LEVEL_NEWEST);
    storages_set_modules(storages, MODULES_ALL);
    storages_set_now(storages, 1000);
    return storages;
}

static struct box *box_create(void) {
    struct box *box = memory_allocate(sizeof(*box));
    *box = (struct box){.host = {.has_room = has_room,
                                 .may_grow = may_grow,
                                 .note_indexing = note_indexing,
                                 .is_disabled = is_disabled},
                        .storages = create_storages(),
                        .registry = command_registry_create(),
                        .room = UINT64_MAX,
                        .hard_room = UINT64_MAX};
    storages_register(box->registry);
    indexes_set_host(box->storages, &box->host);
    return box;
}

static void box_destroy(struct box *box) {
    indexes_check(box->storages);
    storages_destroy(box->storages);
    command_registry_destroy(box->registry);
    memory_release(box);
}

/* Spaces separate the arguments. The command must succeed. */
PRINTF_LIKE(2, 3) static void run(struct box *box, const char *format, ...) {
    struct buffer line = {0}, args = {0};
    va_list list;
    va_start(list, format);
    buffer_append_format_list(&line, format, list);
    va_end(list);
    for (struct bytes rest = buffer_bytes(&line); rest.size > 0;) {
        const char *space = memchr(rest.data, ' ', rest.size);
        struct bytes arg = {rest.data, space == NULL ? rest.size : (size_t)(space - rest.data)};
        buffer_append(&args, &arg, sizeof(arg));
        rest = bytes_slice(rest, arg.size + (space != NULL), SIZE_MAX);
    }
    CHECK(args.data != NULL);
    struct reply reply = {.protocol = 2};
    struct command_call call = {.storages = box->storages,
                                .args = (const struct bytes *)(void *)args.data,
                                .count = (uint32_t)(args.size / sizeof(struct bytes)),
                                .reply = &reply,
                                .now_ms = box->storages->now_ms,
                                .present_ms = box->storages->now_ms,
                                .in_group = box->in_group,
                                .registry = box->registry};
    call.command = command_find(box->registry, call.args[0]);
    storages_run(&call);
    if (reply.errors > 0) cr_assert_fail("%.60s failed", format);
    buffer_clear(&line);
    buffer_clear(&args);
}

static const struct schema *schema_of(struct box *box, const char *name) {
    return name == NULL ? NULL : schemas_find(box->storages, bytes_of_text(name));
}

static struct index_report report_of(struct box *box, const char *name) {
    return indexes_report(box->storages, schema_of(box, name));
}

static enum index_state try_to_open(struct box *box, const char *name, struct search_guard guard,
                                    const struct search_index **index) {
    struct command_call call = {.storages = box->storages};
    enum index_state state = indexes_open(&call, schema_of(box, name), &guard, index);
    box->deadline_met_ms = call.deadline_met_ms;
    CHECK(!box->is_indexing);
    return state;
}

static const struct search_index *open_index(struct box *box, const char *name) {
    const struct search_index *index = NULL;
    CHECK(try_to_open(box, name, no_limits(), &index) == INDEX_READY);
    return index;
}

static uint64_t count_of(struct box *box, const char *name) {
    return index_document_count(open_index(box, name));
}

/* Returns the number of slices. */
static uint64_t finish_work(struct box *box, uint64_t units) {
    for (uint64_t slices = 1;; slices++) {
        bool has_more = indexes_work(box->storages, units);
        box->used = report_of(box, NULL).memory;
        if (!has_more) return slices;
    }
}

static void add_keys(struct box *box, uint32_t first, uint32_t count) {
    for (uint32_t i = first; i < first + count; i++)
        run(box, "HSET k:%u t id%u n %u x some,words,%u", i, i, i % 100, i % 50);
}

#define SMALL_SCHEMA "PREFIX 1 k: SCHEMA t TAG n NUMERIC x TEXT"

/* --- an index against a model of the keys ------------------------------------------------------
 */

enum { KEYS = 300, TAGS = 12, WORDS = 9, TEXT_SIZE_MAX = 6, NUMBERS = 40 };

struct model_key {
    bool exists, is_invalid;
    uint32_t tags; /* bits */
    int number;
    uint8_t words[TEXT_SIZE_MAX], word_count;
    char vector;
    int64_t expiry_ms; /* or 0 */
};

static void write_key(struct box *box, uint32_t number, const struct model_key *key) {
    char tags[200] = "", text[100] = ",the,";
    for (uint32_t tag = 0; tag < TAGS; tag++)
        if (key->tags >> tag & 1) sprintf(tags + strlen(tags), "Long-tag-%c,", 'a' + tag);
    for (uint32_t i = 0; i < key->word_count; i++)
        sprintf(text + strlen(text), "w%u,", key->words[i]);
    run(box, "HSET k:%u t %s n %d%s x %s v %c%c", number, tags, key->number,
        key->is_invalid ? "x" : "", text, key->vector, key->vector);
    if (key->tags == 0) run(box, "HDEL k:%u t", number);
}

static void change_key(struct box *box, struct model_key *keys, struct random *random) {
    uint32_t number = below(random, KEYS), other = below(random, KEYS), choice = below(random, 16);
    struct model_key *key = &keys[number];
    if (choice < 3) {
        run(box, choice == 0 ? "SET k:%u string" : "DEL k:%u", number);
        *key = (struct model_key){0};
    } else if (choice == 3 && key->exists && other != number) {
        run(box, "RENAME k:%u k:%u", number, other);
        keys[other] = *key;
        *key = (struct model_key){0};
    } else if (choice == 4 && key->exists) {
        key->expiry_ms = box->storages->now_ms + 1 + below(random, 60);
        run(box, other % 2 ? "PEXPIRE k:%u %lld" : "PEXPIREAT k:%u %lld", number,
            (long long)(key->expiry_ms - (other % 2 ? box->storages->now_ms : 0)));
    } else {
        if (!key->exists) run(box, "DEL k:%u", number);
        if (!key->exists || choice % 2) key->vector = (char)('a' + below(random, 3));
        if (choice % 3 == 0) key->tags = below(random, 1 << TAGS) & below(random, 1 << TAGS) >> 4;
        if (choice % 3 == 1) key->word_count = (uint8_t)below(random, TEXT_SIZE_MAX + 1);
        for (uint32_t i = 0; choice % 3 == 1 && i < key->word_count; i++)
            key->words[i] = (uint8_t)below(random, WORDS);
        key->number = (int)below(random, NUMBERS) - NUMBERS / 2;
        key->exists = true;
        key->is_invalid = choice == 15;
        write_key(box, number, key);
    }
}

static bool is_in_list(const struct search_index *index, const struct postings *postings,
                       document_id document, struct postings_cursor *cursor) {
    struct search_guard guard = no_limits();
    postings_open(cursor, index, postings);
    return postings_seek(cursor, document, &guard) == document;
}

static void compare_words(const struct search_index *index, document_id document,
                          const struct model_key *key) {
    struct buffer found = {0};
    for (uint32_t word = 0; word < WORDS; word++) {
        struct occurrence wanted[TEXT_SIZE_MAX];
        uint32_t count = 0;
        for (uint32_t i = 0; i < key->word_count; i++)
            if (key->words[i] == word) wanted[count++] = (struct occurrence){i, 0};
        char term[] = {'w', (char)('0' + word)};
        struct postings_cursor cursor;
        CHECK(is_in_list(index, index_find_term(index, DICTIONARY_WORDS, bytes_of(term, 2)),
                         document, &cursor) == (count > 0));
        if (count == 0) continue;
        found.size = 0;
        postings_occurrences(&cursor, &found);
        CHECK(bytes_equal(buffer_bytes(&found), bytes_of(wanted, count * sizeof(wanted[0]))));
        CHECK(cursor.frequency == 2 * count);
    }
    buffer_clear(&found);
}

static void compare_document(const struct search_index *index, document_id document,
                             const struct model_key *key) {
    struct postings_cursor cursor;
    for (uint32_t tag = 0; tag < TAGS; tag++) {
        char term[] = "long-tag-?";
        term[9] = (char)('a' + tag);
        CHECK(is_in_list(index, index_find_term(index, 0, bytes_of_text(term)), document,
                         &cursor) == (key->tags >> tag & 1));
    }
    CHECK(is_in_list(index, index_find_missing(index, 0), document, &cursor) == (key->tags == 0));
    struct doubles numbers = index_doubles(index, 1, document);
    CHECK(numbers.count == 1 && numbers.at[0] == key->number);
    struct vector_slots slots = index_vector_slots(index, 3, document);
    CHECK(slots.count == 1);
    CHECK(vector_store_equals(index_vectors(index, 3), slots.at[0],
                              bytes_of((char[]){key->vector, key->vector}, 2)));
    CHECK(index_measures(index, document).length == 2u * key->word_count);
    compare_words(index, document, key);
}

static void compare_range(const struct search_index *index, struct number_range range) {
    struct buffer wanted = {0}, found = {0};
    for (document_id at = index_seek_document(index, 0); at != DOCUMENT_END;
         at = index_seek_document(index, at + 1)) {
        double number = index_doubles(index, 1, at).at[0];
        if (number >= range.min && number <= range.max) buffer_append_u64(&wanted, at);
    }
    struct search_guard guard = no_limits();
    index_find_range(index, 1, range, &guard, &found);
    CHECK(bytes_equal(buffer_bytes(&found), buffer_bytes(&wanted)));
    CHECK(index_estimate_range(index, 1, range) == found.size / sizeof(document_id));
    CHECK(guard.memory_left == UINT64_MAX - found.size);
    buffer_clear(&wanted);
    buffer_clear(&found);
}

static void compare_index(struct box *box, const struct model_key *keys, struct random *random) {
    const struct search_index *index = open_index(box, "a");
    uint64_t valid = 0, invalid = 0;
    int64_t next_ms = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        char name[16];
        document_id document =
            index_find_key(index, bytes_of(name, (size_t)sprintf(name, "k:%u", i)));
        CHECK((document != DOCUMENT_END) == (keys[i].exists && !keys[i].is_invalid));
        valid += document != DOCUMENT_END;
        invalid += keys[i].is_invalid;
        if (keys[i].expiry_ms > 0 && (next_ms == 0 || keys[i].expiry_ms < next_ms))
            next_ms = keys[i].expiry_ms;
        if (document == DOCUMENT_END) continue;
        CHECK(bytes_equal(index_key(index, document), bytes_of_text(name)));
        compare_document(index, document, &keys[i]);
    }
    CHECK(index_document_count(index) == valid && box->deadline_met_ms == next_ms);
    CHECK(report_of(box, "a").invalid_documents == invalid);
    CHECK(indexes_backlog(box->storages, schema_of(box, "a")) == 0);
    double min = (int)below(random, NUMBERS) - (NUMBERS >> 1);
    compare_range(index, (struct number_range){min, min + below(random, NUMBERS) - 2});
    indexes_check(box->storages);
}

static void pass_time(struct box *box, struct model_key *keys, struct random *random) {
    storages_set_now(box->storages, box->storages->now_ms + below(random, 8));
    if (!box->in_group) storages_expire(box->storages, below(random, 2));
    for (uint32_t i = 0; i < KEYS; i++)
        if (keys[i].expiry_ms > 0 && keys[i].expiry_ms <= box->storages->now_ms)
            keys[i] = (struct model_key){0};
}

static void define_model_index(struct box *box, const char *name) {
    if (schema_of(box, name) != NULL) run(box, "FT.DROPINDEX %s", name);
    run(box,
        "FT.CREATE %s PREFIX 2 k: k:1 SCHEMA t TAG INDEXMISSING n NUMERIC x TEXT WEIGHT 2.5 "
        "v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2",
        name);
}

Test(contents, follow_random_changes_during_scans_and_transactions) {
    struct box *box = box_create();
    struct model_key keys[KEYS] = {0};
    struct random random;
    random_init(&random, 4);
    define_model_index(box, "a");
    for (uint32_t round = 0; round < 1500; round++) {
        for (uint32_t n = below(&random, round % 100 == 0 ? 1000 : 12); n > 0; n--)
            change_key(box, keys, &random);
        pass_time(box, keys, &random);
        uint32_t choice = below(&random, 100);
        if (choice < 3) define_model_index(box, "a");
        if (choice == 2 || choice == 3) define_model_index(box, "b");
        if (choice == 4) run(box, "FT.ALTER a SCHEMA ADD added%u NUMERIC", round);
        for (uint32_t n = 0; choice == 5 && n < 2; n++)
            run(box, "SWAPDB 0 1");
        if (choice >= 80) box->in_group = choice % 2;
        if (!box->in_group) storages_unit_end(box->storages);
        if (choice % 2 == 0) indexes_work(box->storages, below(&random, 60000));
        if (below(&random, 12) == 0) compare_index(box, keys, &random);
    }
    storages_unit_end(box->storages);
    finish_work(box, SLICE);
    cr_assert_eq(report_of(box, "b").documents, count_of(box, "a"));
    cr_assert_eq(report_of(box, NULL).backlog_keys, 0);
    box_destroy(box);
}

/* --- values ----------------------------------------------------------------------------------- */

struct term_list {
    struct term_visitor visitor;
    char text[100];
};

static bool append_term(struct term_visitor *visitor, struct bytes term,
                        const struct postings *postings) {
    char *text = ((struct term_list *)visitor)->text;
    sprintf(text + strlen(text), "%.*s=%u ", (int)term.size, term.size == 0 ? "" : term.data,
            (unsigned)postings_count(postings));
    return true;
}

static void expect_terms(const struct search_index *index, uint32_t dictionary, const char *prefix,
                         const char *wanted) {
    struct term_list list = {{append_term}};
    index_walk_terms(index, dictionary, bytes_of_text(prefix), &list.visitor);
    cr_expect_str_eq(list.text, wanted);
}

Test(contents, have_words_stems_and_gaps_between_values) {
    struct box *box = box_create();
    run(box, "FT.CREATE a ON JSON SCHEMA $.x AS x TEXT INDEXEMPTY $.y AS y TEXT NOSTEM "
             "$.z AS z TEXT NOINDEX SORTABLE");
    run(box, "JSON.SET 1 $ {\"x\":[\"Running,the,runs\",\"run\"],\"y\":\"cats\",\"z\":\"no1\"}");
    run(box, "JSON.SET 2 $ {\"x\":\"\",\"y\":\"run\"}");
    const struct search_index *index = open_index(box, "a");
    expect_terms(index, DICTIONARY_WORDS, "", "=1 cats=1 run=2 running=1 runs=1 ");
    expect_terms(index, DICTIONARY_WORDS, "runn", "running=1 ");
    expect_terms(index, DICTIONARY_STEMS, "", "run=1 ");
    cr_expect_eq(index_total_length(index), 5);

    struct postings_cursor cursor;
    struct buffer found = {0};
    for (uint32_t dictionary = DICTIONARY_WORDS; dictionary <= DICTIONARY_STEMS; dictionary++) {
        cr_assert(is_in_list(index, index_find_term(index, dictionary, BYTES("run")),
                             index_find_key(index, BYTES("1")), &cursor));
        postings_occurrences(&cursor, &found);
    }
    struct occurrence wanted[] = {{2 + POSITION_GAP, 0}, {0, 0}, {1, 0}};
    cr_expect(bytes_equal(buffer_bytes(&found), bytes_of(wanted, sizeof(wanted))));
    buffer_clear(&found);
    box_destroy(box);
}

Test(contents, have_several_numbers_and_positions_in_a_field) {
    struct box *box = box_create();
    run(box, "FT.CREATE a ON JSON SCHEMA $.n AS n NUMERIC $.g AS g GEO "
             "$.n AS hidden NUMERIC SORTABLE NOINDEX");
    run(box, "JSON.SET 1 $ {\"n\":[3,-0.0,3,1e300],\"g\":[\"1,2\",\"3,4\"]}");
    const struct search_index *index = open_index(box, "a");
    document_id document = index_find_key(index, BYTES("1"));
    struct doubles positions = index_doubles(index, 1, document);
    cr_assert_eq(positions.count, 4);
    cr_expect_arr_eq(positions.at, ((double[]){2, 1, 4, 3}), 4 * sizeof(double));
    cr_expect_eq(index_estimate_range(index, 1, (struct number_range){2.5, 3.5}), 0);
    cr_expect_eq(index_estimate_range(index, 0, (struct number_range){0, 0}), 1);
    cr_expect_eq(index_doubles(index, 2, document).count, 4);

    struct number_range all = {-INFINITY, INFINITY};
    cr_expect_eq(index_estimate_range(index, 2, all), 0);
    struct buffer found = {0};
    struct search_guard guard = guard_begin(NULL, UINT64_MAX, 100);
    index_find_range(index, 0, all, &guard, &found);
    cr_expect(bytes_equal(buffer_bytes(&found), bytes_of(&document, sizeof(document))));
    guard.memory_left = 8;
    index_find_range(index, 0, all, &guard, &found);
    cr_expect_eq(guard.stop, GUARD_OUT_OF_MEMORY);
    buffer_clear(&found);
    box_destroy(box);
}

Test(contents, keep_the_number_and_the_slot_of_what_has_not_changed) {
    struct box *box = box_create();
    define_model_index(box, "a");
    run(box, "HSET k:0 v zz");
    open_index(box, "a");
    run(box, "HSET k:1 t a n 1 x text v ab");
    document_id document = index_find_key(open_index(box, "a"), BYTES("k:1"));
    run(box, "DEL k:0");
    open_index(box, "a");
    run(box, "HSET k:1 n 2 other 1");
    run(box, "EXPIRE k:1 100");
    cr_expect_eq(index_find_key(open_index(box, "a"), BYTES("k:1")), document);
    run(box, "HSET k:1 t b");
    const struct search_index *index = open_index(box, "a");
    cr_expect_gt(index_find_key(index, BYTES("k:1")), document);
    cr_expect_eq(index_vector_slots(index, 3, index_find_key(index, BYTES("k:1"))).at[0], 1);
    box_destroy(box);
}

Test(contents, hold_more_than_two_million_words_of_numbers_in_a_key) {
    enum { COUNT = 1100 * 1000 };
    struct box *box = box_create();
    run(box,
        "FT.CREATE a ON JSON SCHEMA $.list[*] AS list NUMERIC NOINDEX SORTABLE $.n AS n NUMERIC");
    struct buffer list = {0};
    for (uint32_t i = 0; i < COUNT; i++)
        buffer_append_bytes(&list, BYTES("0,"));
    run(box, "JSON.SET k $ {\"list\":[%.*s1],\"n\":7}", (int)list.size, list.data);
    const struct search_index *index = open_index(box, "a");
    document_id document = index_find_key(index, BYTES("k"));
    cr_expect_eq(index_doubles(index, 0, document).count, COUNT + 1);
    cr_expect_eq(index_doubles(index, 1, document).at[0], 7);
    buffer_clear(&list);
    box_destroy(box);
}

/* Finding its terms takes 12 bytes for each word, but the index needs only one. */
Test(contents, ask_for_temporary_memory_and_return_without_the_key) {
    enum { COUNT = 500 * 1000 };
    struct box *box = box_create();
    run(box, "FT.CREATE a SCHEMA x TEXT");
    run(box, "HSET small x word");
    cr_expect_eq(count_of(box, "a"), 1);
    box->room = box->hard_room = 6 << 20;
    struct buffer text = {0};
    for (uint32_t i = 0; i < COUNT; i++)
        buffer_append_bytes(&text, BYTES("w,"));
    run(box, "HSET large x %.*s", (int)text.size, text.data);
    for (int i = 0; i < 10; i++)
        (void)indexes_work(box->storages, SLICE);
    cr_expect_eq(report_of(box, "a").state, INDEX_OUT_OF_MEMORY);
    cr_expect_eq(box->refusals, 1);
    run(box, "HSET large x short");
    box->used = 0;
    (void)indexes_work(box->storages, SLICE);
    cr_expect_eq(count_of(box, "a"), 2);
    buffer_clear(&text);
    box_destroy(box);
}

/* --- expiry ----------------------------------------------------------------------------------- */

Test(expiry, of_a_field_can_admit_a_key) {
    struct box *box = box_create();
    run(box, "FT.CREATE a FILTER !exists(@hidden) SCHEMA n NUMERIC");
    run(box, "HSET filtered n 1 hidden 1");
    run(box, "HPEXPIRE filtered 10 FIELDS 1 hidden");
    run(box, "HSET invalid n text other 1");
    run(box, "HPEXPIRE invalid 20 FIELDS 1 n");
    for (uint64_t admitted = 0; admitted <= 2; admitted++) {
        storages_set_now(box->storages, 1000 + 10 * (int64_t)admitted);
        cr_expect_gt(indexes_backlog(box->storages, NULL), 0);
        cr_expect_eq(count_of(box, "a"), admitted);
        cr_expect_eq(box->deadline_met_ms, admitted == 2 ? 0 : 1010 + 10 * (int64_t)admitted);
        cr_expect_eq(report_of(box, "a").invalid_documents, admitted < 2);
    }
    box_destroy(box);
}

Test(expiry, follows_wall_time_in_both_directions) {
    struct box *box = box_create();
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    add_keys(box, 0, 3);
    run(box, "PEXPIREAT k:0 2000");
    run(box, "HPEXPIREAT k:1 2500 FIELDS 1 x");
    cr_assert(storages_set_offset(box->storages, 300, 0));
    cr_expect_eq(count_of(box, "a"), 3);
    cr_expect_eq(box->deadline_met_ms, 1700);
    box->storages->source.phase = SOURCE_STREAMING; /* Nothing is deleted, and time may go back. */
    int64_t steps[][3] = {{1500, 2, 3}, {1200, 2, 6}, {0, 3, 9}};
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        cr_assert(storages_set_offset(box->storages, steps[i][0], 10));
        cr_expect_eq(count_of(box, "a"), (uint64_t)steps[i][1]);
        cr_expect_eq(index_total_length(open_index(box, "a")), (uint64_t)steps[i][2]);
    }
    box_destroy(box);
}

/* --- the backlog ------------------------------------------------------------------------------ */

Test(backlog, has_each_indexed_key_once_and_changes_no_state) {
    struct box *box = box_create();
    struct storages *storages = box->storages;
    add_keys(box, 0, 20);
    cr_expect(!indexes_work(storages, SLICE) && storages->observer == NULL);
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    cr_expect(storages->indexes == NULL && storages->observer == NULL);
    cr_expect_eq(report_of(box, "a").state, INDEX_SCANNING);
    cr_expect_eq(count_of(box, "a"), 20);
    for (uint32_t i = 0; i < 5; i++)
        add_keys(box, 18, 3);
    run(box, "HSET other n 1");
    run(box, "COPY k:0 k:1 DB 1");
    cr_expect_eq(report_of(box, "a").backlog_keys, 3);

    storages_set_access_clock(storages, 1);
    storages_set_access_clock(storages, 100);
    const struct item *item = keyspace_physical(storages, 0, BYTES("k:19"));
    uint32_t access = item_access(item);
    struct storages before = *storages;
    cr_expect(!indexes_work(storages, SLICE));
    cr_expect_eq(count_of(box, "a"), 21);
    cr_expect_arr_eq(storages, &before, sizeof(before));
    cr_expect_eq(item_access(item), access);

    run(box, "FLUSHALL");
    finish_work(box, SLICE);
    cr_expect(storages->indexes == NULL && storages->observer == NULL);
    box_destroy(box);
}

Test(backlog, gives_way_to_a_scan_that_keeps_the_contents) {
    struct box *box = box_create();
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    add_keys(box, 0, 10);
    document_id kept = index_find_key(open_index(box, "a"), BYTES("k:9"));
    for (uint32_t i = 0; i < 100 && report_of(box, "a").state == INDEX_READY; i++) {
        run(box, "HSET k:%0*u n 1", 1 << 20, i);
        run(box, "DEL k:%0*u", 1 << 20, i);
    }
    cr_assert_eq(report_of(box, "a").state, INDEX_SCANNING);
    cr_expect_lt(report_of(box, NULL).memory, 40 << 20);
    run(box, "DEL k:0 k:5");
    run(box, "SET k:1 string");
    run(box, "HSET k:2 n text");
    add_keys(box, 10, 2);
    cr_expect_eq(count_of(box, "a"), 8);
    cr_expect_eq(index_find_key(open_index(box, "a"), BYTES("k:9")), kept);
    box_destroy(box);
}

Test(backlog, is_worked_off_in_bounded_slices) {
    struct box *box = box_create();
    add_keys(box, 0, 5000);
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    const struct search_index *index = NULL;
    cr_expect_eq(try_to_open(box, "a", guard_begin(NULL, 100, 0), &index), INDEX_SCANNING);
    cr_expect(index == NULL && report_of(box, "a").documents > 0);
    for (bool has_more = true; has_more;) {
        struct index_report before = report_of(box, "a");
        has_more = indexes_work(box->storages, SLICE / 10);
        struct index_report after = report_of(box, "a");
        CHECK(after.indexing_units - before.indexing_units < SLICE / 9);
        CHECK(after.documents - before.documents < 100);
    }
    cr_expect_eq(report_of(box, "a").documents, 5000);

    uint64_t memory = report_of(box, NULL).memory;
    run(box, "FT.DROPINDEX a");
    cr_expect_eq(report_of(box, NULL).reclaimable_memory, memory);
    cr_expect_gt(finish_work(box, SLICE / 10), 5);
    cr_expect_eq(report_of(box, NULL).memory, 0);
    box_destroy(box);
}

Test(backlog, charges_for_freeing_large_terms) {
    struct box *box = box_create();
    run(box, "FT.CREATE a SCHEMA t TAG");
    for (uint32_t i = 0; i < 120; i++)
        run(box, "HSET %u t %0*u", i, 100000, i);
    finish_work(box, SLICE);
    for (uint32_t i = 0; i < 60; i++)
        run(box, "DEL %u", i);
    cr_expect_gt(finish_work(box, SLICE / 10), 8);
    run(box, "FT.DROPINDEX a");
    cr_expect_gt(finish_work(box, SLICE / 10), 8);
    box_destroy(box);
}

Test(backlog, of_many_new_indexes_needs_one_scan) {
    struct box *box = box_create();
    for (uint32_t i = 0; i < 5000; i++)
        run(box, "HSET %u:%u n 1", i % 200, i);
    for (uint32_t i = 0; i < 200; i++)
        run(box, "FT.CREATE i%u PREFIX 1 %u: SCHEMA n NUMERIC", i, i);
    finish_work(box, SLICE);
    cr_expect_eq(report_of(box, NULL).documents, 5000);
    cr_expect_lt(report_of(box, NULL).indexing_units, 5000 * 1500);
    box_destroy(box);
}

/* --- memory ----------------------------------------------------------------------------------- */

Test(memory, stays_proportional_with_queries_alone) {
    struct box *box = box_create();
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    run(box, "FT.CREATE unused " SMALL_SCHEMA);
    open_index(box, "a");
    uint64_t empty = report_of(box, "a").memory;
    for (uint32_t round = 0; round < 20; round++) {
        add_keys(box, 500 * round, 500);
        open_index(box, "a");
        for (uint32_t i = 1; i < 500; i++)
            run(box, "DEL k:%u", 500 * round + i);
        CHECK(count_of(box, "a") == round + 1);
        CHECK(report_of(box, "a").memory < empty + 16000 + 600 * round);
    }
    for (uint32_t round = 0; round < 20; round++)
        run(box, "DEL k:%u", 500 * round);
    cr_expect_eq(count_of(box, "a"), 0);
    cr_expect_lt(report_of(box, "a").memory, empty + 8000);
    cr_expect_eq(report_of(box, "a").terms + report_of(box, "a").records, 0);

    add_keys(box, 0, 300);
    for (uint32_t round = 0; round < 10; round++) {
        run(box, "FT.ALTER a SCHEMA ADD added%u TAG", round);
        open_index(box, "a");
        CHECK(report_of(box, NULL).reclaimable_memory < report_of(box, "a").memory);
    }
    box_destroy(box);
}

Test(memory, of_three_tags_and_two_numbers_meets_the_goal) {
    struct box *box = box_create();
    run(box, "FT.CREATE a SCHEMA id TAG a TAG b TAG n NUMERIC m NUMERIC");
    for (uint32_t i = 0; i < 4000; i++)
        run(box, "HSET item:%010u id %012u a a%u b b%u n %u m %u", i, i * 7919 % 4001, i % 10,
            i % 100, i, i * 31 % 1009);
    open_index(box, "a");
    cr_expect_lt(report_of(box, "a").memory / 4000, TREE_WIDTH > 7 ? 320 : 420);
    box_destroy(box);
}

Test(memory, does_not_grow_when_an_index_is_built_again) {
    struct box *box = box_create();
    run(box, "FT.CREATE a SCHEMA n NUMERIC");
    for (uint32_t i = 0; i < 3000; i++) {
        run(box, "HSET k:%u n %u", i, i);
        finish_work(box, SLICE);
    }
    uint64_t before = report_of(box, "a").memory;
    run(box, "FT.DROPINDEX a");
    run(box, "FT.CREATE a SCHEMA n NUMERIC");
    finish_work(box, SLICE);
    cr_expect_leq(report_of(box, "a").memory, before + before / 32);
    box_destroy(box);
}

Test(memory, refused_frees_a_new_index_until_there_is_room) {
    struct box *box = box_create();
    add_keys(box, 0, 3000);
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    box->room = 300000;
    finish_work(box, SLICE / 100);
    cr_expect_eq(report_of(box, "a").state, INDEX_OUT_OF_MEMORY);
    cr_expect_eq(box->used, 0);
    cr_expect_eq(indexes_backlog(box->storages, NULL), 0);

    box->room = 330000;
    for (uint32_t i = 0; i < 20; i++) {
        add_keys(box, i, 1);
        finish_work(box, SLICE);
        CHECK(try_to_open(box, "a", no_limits(), NULL) == INDEX_OUT_OF_MEMORY);
    }
    cr_expect_eq(box->refusals, 1);
    for (uint32_t i = 200; i < 3000; i++)
        run(box, "DEL k:%u", i);
    finish_work(box, SLICE / 100);
    cr_expect_eq(report_of(box, NULL).documents, 200);
    box_destroy(box);
}

Test(memory, of_a_built_index_has_only_the_hard_limit) {
    struct box *box = box_create();
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    box->room = 0;
    box->hard_room = 600000;
    finish_work(box, SLICE);
    uint32_t keys = 0;
    for (; keys < 10000 && report_of(box, "a").state == INDEX_READY; keys += 50) {
        add_keys(box, keys, 50);
        finish_work(box, SLICE);
        CHECK(box->used <= box->hard_room);
    }
    cr_expect_gt(keys, 500);
    cr_expect_eq(report_of(box, "a").state, INDEX_OUT_OF_MEMORY);
    box->room = UINT64_MAX;
    cr_expect_eq(count_of(box, "a"), keys);
    box_destroy(box);
}

Test(memory, of_a_dropped_index_is_freed_before_another_is_refused) {
    struct box *box = box_create();
    add_keys(box, 0, 3000);
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    finish_work(box, SLICE);
    box->room = box->used / 2;
    run(box, "FT.DROPINDEX a");
    run(box, "FT.CREATE a PREFIX 1 k:29 SCHEMA t TAG");
    finish_work(box, SLICE / 100);
    cr_expect_gt(box->refusals, 0);
    cr_expect_eq(report_of(box, "a").documents, 111);
    box_destroy(box);
}

/* --- life ------------------------------------------------------------------------------------- */

Test(life, a_disabled_index_is_never_built) {
    struct box *box = box_create();
    add_keys(box, 0, 5);
    run(box, "FT.CREATE crashed " SMALL_SCHEMA);
    run(box, "SWAPDB 0 0");
    cr_expect(!indexes_work(box->storages, SLICE));
    cr_expect_eq(try_to_open(box, "crashed", no_limits(), NULL), INDEX_DISABLED);
    cr_expect_eq(box->notes + indexes_backlog(box->storages, NULL), 0);
    run(box, "FT.CREATE a " SMALL_SCHEMA);
    cr_expect_eq(count_of(box, "a"), 5);
    cr_expect_eq(box->notes, 1);
    box_destroy(box);
}

struct counter {
    struct key_observer observer;
    uint32_t changes, reloads;
};

static void count_key(struct key_observer *observer, uint8_t db, struct bytes key) {
    ((struct counter *)observer)->changes += db == 0 && key.size > 0;
}

static void count_database(struct key_observer *observer, uint8_t db) {
    ((struct counter *)observer)->reloads += db == 0;
}

Test(life, a_new_state_gets_the_host_and_the_other_observers) {
    for (uint32_t unloads = 0; unloads < 2; unloads++) {
        struct box *box = box_create();
        struct counter counters[2] = {{{count_key, count_database}}, {{count_key, count_database}}};
        keyspace_observe(box->storages, &counters[0].observer);
        run(box, "FT.CREATE a " SMALL_SCHEMA);
        open_index(box, "a");
        keyspace_observe(box->storages, &counters[1].observer);
        add_keys(box, 0, 300);
        cr_expect_eq(count_of(box, "a"), 300);

        struct storages *old = box->storages;
        if (unloads) storages_unload(old);
        box->storages = create_storages();
        run(box, "FT.CREATE a " SMALL_SCHEMA);
        add_keys(box, 0, 2);
        storages_take_followers(box->storages, old);
        storages_take_garbage(box->storages, old);
        uint32_t slices = 0;
        while (storages_free_some(box->storages, 100))
            slices++;
        cr_expect_gt(slices, 8); /* The keys alone take 3. */
        cr_expect_eq(box->storages->search_host, &box->host);
        cr_expect_eq(count_of(box, "a"), 2);
        add_keys(box, 2, 1);
        cr_expect_eq(count_of(box, "a"), 3);
        cr_expect(counters[0].changes == 301 && counters[1].changes == 301);
        cr_expect_eq(counters[0].reloads, 1 + unloads);
        box_destroy(box);
    }
}
