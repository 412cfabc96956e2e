/* cost_box.c: see cost_box.h. */
#include "tests/bench/cost_box.h"

#include <stdio.h>

#include "src/lua/script_commands.h"
#include "storages/core/keyspace/work.h"
#include "storages/generic/enabled_modules.h"

/* The variables of the cases. A script builds only those that it mentions. Members, positions and
 * IDs come in a scattered order. */
static const struct {
    const char *name, *code;
} variables[] = {
    {"names", "{} for i = 1, count do names[i] = 'member:' .. i * 7919 % size + 1 end"},
    {"map", "{} for i = 1, count do map['member:' .. i] = i end"},
    {"places", "{} for i = 1, count do places[i] = tostring(i * 7919 % size) end"},
    {"ids", "{} for i = 1, count do ids[i] = i * 7919 % size + 1 .. '-1' end"},
    {"words", "{} for i = 1, 100 do words[i] = 'word:' .. i end"},
    {"array", "{} for i = 1, size do array[i] = i end"},
    {"few", "{1, 2, 3, 4, 5, 6, 7, 8}"},
    {"text", "('member:1234567, '):rep(size)"},
    /* JSON texts. */
    {"tinies", "'[' .. ('0,'):rep(size) .. '0]'"},
    {"reals", "'[' .. ('0.12345678901234567,1e-7,'):rep(size / 2) .. '0]'"},
    {"records", "'[' .. ('{\"n\":1,\"s\":\"member:12\",\"b\":true,\"a\":[]},'):rep(size) .. '0]'"},
    {"escapes", "'\"' .. ('\\\\n\\\\\"'):rep(4 * size) .. '\"'"},
    {"nested", "('['):rep(120) .. '\"' .. ('\\\\n'):rep(8 * size) .. '\"' .. (']'):rep(120)"},
    {"fields", "{} for i = 1, size do fields[i] = '\"k' .. i .. '\":1' end "
               "fields = '{' .. table.concat(fields, ',') .. '}'"},
    /* Vectors: the largest, and one whose products are denormal. */
    {"widest", "('abcd'):rep(65536)"},
    {"faint", "struct.pack('<f', 1) .. struct.pack('<f', 1e-20):rep(1023)"},
    {"bytes", "tostring(16 * size)"},
    {"half", "tostring(size / 2)"},
};

static const char fill[] =
    "call('topk.reserve', 'top', 100, size, 4, 0.9) call('tdigest.create', 'times') "
    "call('ts.create', 'series', 'duplicate_policy', 'last', 'labels', 'kind', 'long') "
    "call('ts.create', 'sums') call('ts.createrule', 'series', 'sums', 'aggregation', 'sum', 100) "
    "for i = 1, size do local m = 'member:' .. i call('ts.add', 'series', i, math.random()) "
    "if i % 10 == 0 then call('ts.add', 's' .. i, i, i, 'labels', 'kind', 'short', 'n', i % 7) end "
    "call('topk.add', 'top', m) call('tdigest.add', 'times', i * 7919 % size) "
    "call('set', m, 'v') call('rpush', 'list', m) call('hset', 'hash', m, 'v') "
    "call('sadd', 'set', m) call('sadd', 'ints', i) call('zadd', 'zset', i * 7919 % size, m) "
    "call('ft.sugadd', 'words', m, 1 + i * 7919 % size) "
    "call('vadd', 'points', 'values', 2, i, i * 7919 % size, m, 'setattr', '{\"n\":7}') "
    "call('zadd', 'lex', 0, m) call('pfadd', 'hll', m) call('pfadd', 'hll2', i) "
    "call('geoadd', 'geo', 13 + math.random(), 48 + math.random(), m) "
    "call('xadd', 'stream', i .. '-1', 'field', m) end "
    "call('xgroup', 'create', 'stream', 'g', 0) call('xgroup', 'create', 'stream', 'all', 0) "
    "for i = 1, size, 1000 do "
    "call('xreadgroup', 'GROUP', 'g', 'c', 'COUNT', 1000, 'STREAMS', 'stream', '>') end "
    "call('bf.reserve', 'bloom', 0.01, 16 * size) call('cf.reserve', 'cuckoo', 16 * size) "
    "call('cms.initbydim', 'sketch', size, 4) call('cms.initbydim', 'sum', size, 4) "
    "call('bf.add', 'small', 'v') "
    "call('json.mset', 'j0', '$', tinies, 'jreal', '$', reals, 'jrec', '$', records, "
    "'jesc', '$', escapes, 'jdeep', '$', nested, 'jobj', '$', fields) "
    "call('set', 'str', 'v') call('set', 'text', text) call('setrange', 'zeros', #text, '\\0') "
    "call('set', 'lcs1', text:sub(1, 1000)) call('set', 'lcs2', text:sub(1, 900):reverse())";

/* The server has these rows. Scripts run their own versions (src/lua/caller.c). */
static const struct command session_commands[] = {
    {.id = 700,
     .name = "ping",
     .run = command_run_container,
     .arity = -1,
     .place = COMMAND_SESSION},
    {.id = 701, .name = "echo", .run = command_run_container, .arity = 2, .place = COMMAND_SESSION},
    {.id = 702,
     .name = "select",
     .run = command_run_container,
     .arity = 2,
     .place = COMMAND_SESSION},
    {.id = 703, .name = "time", .run = command_run_container, .arity = 1, .place = COMMAND_SESSION},
    {.id = 704, .name = "info", .run = command_run_container, .arity = -1, .place = COMMAND_LOCAL},
};
static const struct command_family session_family = {session_commands, COUNT_OF(session_commands)};

static void saw(struct command_witness *witness, const struct command_call *call, uint32_t errors,
                bool was_refused) {
    struct cost_box *box = (struct cost_box *)(void *)witness;
    box->called[call->command->id] |= !was_refused && errors == 0;
    if (box->watcher != NULL) box->watcher->saw(box->watcher, call, errors, was_refused);
}

void cost_box_init(struct cost_box *box, uint64_t hash_seed) {
    *box = (struct cost_box){.witness = {saw},
                             .registry = command_registry_create(),
                             .storages = storages_create(hash_seed)};
    storages_register(box->registry);
    command_registry_add(box->registry, &script_family);
    command_registry_add(box->registry, &session_family);
    storages_raise_level(box->storages, LEVEL_NEWEST);
    storages_set_modules(box->storages, MODULES_ALL);
    storages_set_now(box->storages, 1000);
}

void cost_box_clear(struct cost_box *box) {
    storages_destroy(box->storages);
    command_registry_destroy(box->registry);
    buffer_clear(&box->reply);
}

uint64_t cost_box_run(struct cost_box *box, const struct bytes *args, uint32_t count) {
    struct reply reply = {.out = &box->reply, .protocol = 2};
    struct command_call call = {.command = command_lookup(box->registry, args, count),
                                .storages = box->storages,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .now_ms = storages_now_ms(box->storages),
                                .present_ms = storages_now_ms(box->storages),
                                .origin = 1,
                                .client = 1,
                                .witness = &box->witness,
                                .registry = box->registry};
    uint64_t before = work_done(box->storages);
    box->reply.size = 0;
    storages_run(&call);
    buffer_append_byte(&box->reply, '\0');
    for (struct letter letter; outbox_take(storages_outbox(box->storages), &letter);)
        box->last_letter = letter.kind;
    (void)storages_free_some(box->storages, UINT64_MAX);
    return work_done(box->storages) - before;
}

static uint64_t eval_times(struct cost_box *box, const char *text, uint64_t times) {
    char size[24], times_text[24];
    snprintf(size, sizeof(size), "%u", box->size);
    snprintf(times_text, sizeof(times_text), "%llu", (unsigned long long)times);
    struct bytes args[] = {BYTES("eval"), bytes_of_text(text), BYTES("0"), bytes_of_text(size),
                           bytes_of_text(times_text)};
    return cost_box_run(box, args, COUNT_OF(args));
}

/* The same, with the variables. */
static uint64_t eval_case(struct cost_box *box, const char *code, uint64_t times) {
    struct buffer text = {0};
    buffer_append_format(
        &text,
        "local call, size, x = redis.call, tonumber(ARGV[1]) local count = math.min(size, 30000) ");
    for (size_t i = 0; i < COUNT_OF(variables); i++)
        if (strstr(code, variables[i].name) != NULL)
            buffer_append_format(&text, "local %s = %s ", variables[i].name, variables[i].code);
    buffer_append_format(&text, "%s%c", code, 0);
    uint64_t units = eval_times(box, text.data, times);
    buffer_clear(&text);
    return units;
}

uint64_t cost_box_eval(struct cost_box *box, const char *text) {
    return eval_times(box, text, 0);
}

void cost_box_fill(struct cost_box *box, uint32_t size) {
    struct buffer text = {0};
    box->size = size;
    (void)eval_case(box, fill, 0);
    CHECK(box->reply.data[0] != '-');
    (void)cost_box_run(box, (struct bytes[]){BYTES("subscribe"), BYTES("channel")}, 2);
    for (uint32_t i = 0; i < size && i < 1000; i++) {
        text.size = 0;
        buffer_append_format(&text, "*:%u", i);
        (void)cost_box_run(box, (struct bytes[]){BYTES("psubscribe"), buffer_bytes(&text)}, 2);
    }
    buffer_clear(&text);
}

static void append_word(struct buffer *text, struct bytes word) {
    static const char *const forms[][2] = {
        {"...", "unpack(words)"}, {"$m", "names[k]"}, {"$at", "places[k]"}, {"$id", "ids[k]"}};
    for (size_t i = 0; i < COUNT_OF(forms); i++) {
        if (!bytes_equal(word, bytes_of_text(forms[i][0]))) continue;
        buffer_append_bytes(text, bytes_of_text(forms[i][1]));
        return;
    }
    bool is_variable = word.data[0] == '$' && word.data[1] != '$';
    if (word.data[0] == '$') word = bytes_slice(word, 1, SIZE_MAX);
    if (is_variable)
        buffer_append_bytes(text, word);
    else
        buffer_append_format(text, "'%.*s'", (int)word.size, word.data);
}

static void append_calls(struct buffer *text, const char *calls) {
    buffer_append_format(text, "local k = i %% count + 1 call(");
    for (const char *at = calls;; at++) {
        size_t size = strcspn(at, " ;");
        append_word(text, bytes_of(at, size));
        at += size;
        buffer_append_format(text, *at == ' ' ? ", " : *at == ';' ? ") call(" : ")");
        if (*at == '\0') return;
    }
}

uint64_t cost_box_repeat(struct cost_box *box, const struct cost_case *one, bool is_command,
                         uint64_t times) {
    struct buffer text = {0};
    (void)cost_box_eval(box, "redis.call('del', 'w')");
    if (one->prelude != NULL) buffer_append_format(&text, "local %s ", one->prelude);
    buffer_append_format(&text, "for i = 1, tonumber(ARGV[2]) do ");
    if (is_command)
        append_calls(&text, one->body);
    else
        buffer_append_bytes(&text, bytes_of_text(one->body));
    buffer_append_format(&text, " end%c", 0);
    uint64_t units = eval_case(box, text.data, times);
    buffer_clear(&text);
    return units;
}
