/* templates.c: see templates.h. */
#include "tests/generator/templates.h"

#include "base/crc64.h"
#include "base/memory.h"
#include "base/sha1.h"
#include "storages/generic/settings_commands.h"
#include "tests/generator/programs.h"
#include "tests/generator/samples.h"

struct words *commands_add(struct commands *commands) {
    commands->at = memory_resize(commands->at, (commands->count + 1) * sizeof(struct words));
    commands->at[commands->count] = (struct words){0};
    return &commands->at[commands->count++];
}

void commands_clear(struct commands *commands) {
    for (uint32_t i = 0; i < commands->count; i++)
        words_clear(&commands->at[i]);
    memory_release(commands->at);
    *commands = (struct commands){0};
}

/* --- placeholders ----------------------------------------------------------------------------- */

static void put_text(struct buffer *out, const char *text) {
    buffer_append_bytes(out, bytes_of_text(text));
}

static void put_key(struct generator *generator, struct buffer *out) {
    buffer_append_format(out, "k%u", generator->sample);
}

static void put_any_key(struct generator *generator, struct buffer *out) {
    buffer_append_format(out, "k%u", generator_below(generator, sample_count));
}

static void put_element(struct generator *generator, struct buffer *out) {
    buffer_append_format(out, "%u", generator->element);
}

static void put_digit(struct generator *generator, struct buffer *out) {
    /* Low digits are more likely, so that they name elements of the smallest samples too. */
    buffer_append_format(out, "%u", generator_below(generator, 1 + generator_below(generator, 10)));
}

static void put_number(struct generator *generator, struct buffer *out) {
    buffer_append_format(out, "%u", generator_below(generator, 1200));
}

/* The clock is still 0 while the payloads are made, and a negative expiry is an error. */
static void put_time(struct buffer *out, int64_t at) {
    buffer_append_format(out, "%lld", at < 0 ? 0 : (long long)at);
}

static void put_seconds(struct generator *generator, struct buffer *out) {
    int64_t at = generator->wall_ms / 1000 - 1 + generator_below(generator, 5);
    put_time(out, at);
}

static void put_milliseconds(struct generator *generator, struct buffer *out) {
    int64_t at = generator->wall_ms - 20 + generator_below(generator, 200);
    put_time(out, at);
}

static void put_client(struct generator *generator, struct buffer *out) {
    buffer_append_format(out, "%llu", (unsigned long long)generator->client_id);
}

static void put_random_bytes(struct generator *generator, struct buffer *out, size_t size) {
    for (size_t i = 0; i < size; i += sizeof(uint64_t))
        buffer_append_u64(out, random_next(&generator->random));
    out->size -= -size % sizeof(uint64_t);
}

static void put_run(struct buffer *out, char byte, size_t size) {
    memset(buffer_reserve(out, size), byte, size);
    out->size += size;
}

static void put_binary(struct generator *generator, struct buffer *out) {
    put_random_bytes(generator, out, 1 + generator_below(generator, 24));
}

/* Longer than the default limit of the compact encodings. */
static void put_long(struct generator *generator, struct buffer *out) {
    put_run(out, 'x', 65 + generator_below(generator, 3));
}

/* Around the sizes at which the representation of a string or of its length changes. */
static size_t huge_size(struct generator *generator) {
    static const uint32_t sizes[] = {44, 64, 128, 256, 4096, 4096, 8192, 16384, 65536};
    size_t size = sizes[generator_below(generator, COUNT_OF(sizes))];
    return size + generator_below(generator, 5) - 2;
}

static void put_huge_text(struct generator *generator, struct buffer *out) {
    put_run(out, 'a', huge_size(generator));
}

static void put_huge(struct generator *generator, struct buffer *out) {
    size_t size = huge_size(generator);
    if (generator_one_in(generator, 2))
        put_run(out, 'a', size);
    else
        put_random_bytes(generator, out, size);
}

static void put_command(struct generator *generator, struct buffer *out) {
    put_text(out, generator->rows[generator_below(generator, generator->row_count)]->name);
}

static void put_category(struct generator *generator, struct buffer *out) {
    const char *names[COMMAND_CATEGORIES_MAX];
    uint32_t count = command_category_names(names);
    put_text(out, names[generator_below(generator, count)]);
}

/* Any replicated setting except the timing, the limits, the modules and cluster mode, which the
 * tests themselves depend on. */
static void put_setting(struct generator *generator, struct buffer *out) {
    static const char *const fixed[] = {"raft-",     "proto-",   "lua-",     "command-",
                                        "databases", "cluster-", "enabled-", "min-replicas-"};
    uint32_t count = 0;
    while (settings_name(count) != NULL)
        count++;
    for (;;) {
        const char *name = settings_name(generator_below(generator, count));
        bool is_fixed = strcmp(name, "maxmemory") == 0;
        for (size_t i = 0; i < COUNT_OF(fixed); i++)
            is_fixed |= strncmp(name, fixed[i], strlen(fixed[i])) == 0;
        if (is_fixed) continue;
        put_text(out, name);
        return;
    }
}

static void put_payload(struct generator *generator, struct buffer *out) {
    const struct words *payloads = &generator->payloads;
    buffer_append_bytes(out, words_at(payloads, generator_below(generator, words_count(payloads))));
}

static void put_function_payload(struct generator *generator, struct buffer *out) {
    buffer_append_bytes(out, buffer_bytes(&generator->function_payload));
}

/* Corrupts the payload before it and corrects the checksum, so that the parser gets to see it. */
static void put_corruption(struct generator *generator, struct buffer *out) {
    enum { CHECKSUM_SIZE = 8, TRAILER_SIZE = 10, HEAD_SIZE = 48 };
    CHECK(out->size > TRAILER_SIZE);
    uint32_t size = (uint32_t)out->size - TRAILER_SIZE;
    if (size > HEAD_SIZE && generator_one_in(generator, 2)) size = HEAD_SIZE;
    do {
        char *byte = &out->data[generator_below(generator, size)];
        int change = generator_one_in(generator, 2) ? (int)generator_below(generator, 3) * 2 - 3
                                                    : (int)generator_below(generator, 256);
        *byte = (char)(*byte + change);
    } while (generator_one_in(generator, 3));
    out->size -= CHECKSUM_SIZE;
    struct crc64 crc;
    crc64_init(&crc);
    crc64_add(&crc, buffer_bytes(out));
    buffer_append_u64(out, crc.sum);
}

static void put_script(struct generator *generator, struct buffer *out) {
    put_text(out, program_scripts[generator_below(generator, program_script_count)]);
}

static void put_script_hash(struct generator *generator, struct buffer *out) {
    const char *script = program_scripts[generator_below(generator, program_script_count)];
    sha1_text(bytes_of_text(script), buffer_reserve(out, SHA1_TEXT_SIZE));
    out->size += SHA1_TEXT_SIZE;
}

static void put_library(struct generator *generator, struct buffer *out) {
    (void)generator;
    put_text(out, program_library);
}

/* One key as RAFT EVICT names it: database, position and a hash. */
static void put_victim(struct generator *generator, struct buffer *out) {
    buffer_append_byte(out, (char)generator_below(generator, 18));
    buffer_append_u32(out, generator_below(generator, 20));
    put_random_bytes(generator, out, sizeof(uint32_t));
}

static const struct placeholder {
    const char *name;
    void (*put)(struct generator *generator, struct buffer *out);
    const char *text; /* without `put` */
} placeholders[] = {
    {"{key}", put_key},
    {"{anykey}", put_any_key},
    {"{i}", put_element},
    {"{d}", put_digit},
    {"{n}", put_number},
    {"{seconds}", put_seconds},
    {"{milliseconds}", put_milliseconds},
    {"{client}", put_client},
    {"{binary}", put_binary},
    {"{long}", put_long},
    {"{huge}", put_huge},
    {"{hugetext}", put_huge_text},
    {"{command}", put_command},
    {"{category}", put_category},
    {"{setting}", put_setting},
    {"{payload}", put_payload},
    {"{functions}", put_function_payload},
    {"{corrupt}", put_corruption},
    {"{script}", put_script},
    {"{sha1}", put_script_hash},
    {"{library}", put_library},
    {"{victim}", put_victim},
    {"{empty}", NULL, ""},
    {"{space}", NULL, " "},
    {"{bar}", NULL, "|"},
    {"{semicolon}", NULL, ";"},
    {"{max}", NULL, "9223372036854775807"},
    {"{umax}", NULL, "18446744073709551615"},
};

/* --- expansion -------------------------------------------------------------------------------- */

/* Takes the text up to the next separator off the front of `rest`. */
static struct bytes take_until(struct bytes *rest, char separator) {
    const char *end = memchr(rest->data, separator, rest->size);
    struct bytes part = bytes_of(rest->data, end == NULL ? rest->size : (size_t)(end - rest->data));
    *rest = bytes_slice(*rest, part.size + (end != NULL), SIZE_MAX);
    return part;
}

static const struct placeholder *find_placeholder(struct bytes text) {
    for (size_t i = 0; i < COUNT_OF(placeholders); i++) {
        size_t size = strlen(placeholders[i].name);
        if (size <= text.size && memcmp(text.data, placeholders[i].name, size) == 0)
            return &placeholders[i];
    }
    CHECK(!"a known placeholder");
    return NULL;
}

static void expand_word(struct generator *generator, struct bytes word, struct buffer *out) {
    for (size_t at = 0; at < word.size;) {
        bool has_letter =
            at + 1 < word.size && word.data[at + 1] >= 'a' && word.data[at + 1] <= 'z';
        if (word.data[at] != '{' || !has_letter) {
            buffer_append_byte(out, word.data[at++]);
            continue;
        }
        const struct placeholder *placeholder = find_placeholder(bytes_slice(word, at, SIZE_MAX));
        if (placeholder->put != NULL)
            placeholder->put(generator, out);
        else
            put_text(out, placeholder->text);
        at += strlen(placeholder->name);
    }
}

static void expand_words(struct generator *generator, struct bytes rest, struct words *words) {
    struct buffer word = {0};
    while (rest.size > 0) {
        word.size = 0;
        expand_word(generator, take_until(&rest, ' '), &word);
        words_add(words, buffer_bytes(&word));
    }
    buffer_clear(&word);
}

static struct bytes choose_alternative(struct generator *generator, const char *template) {
    uint32_t count = 1;
    for (const char *at = template; *at != 0; at++)
        count += *at == '|';
    struct bytes rest = bytes_of_text(template);
    for (uint32_t skipped = generator_below(generator, count); skipped > 0; skipped--)
        take_until(&rest, '|');
    return take_until(&rest, '|');
}

void template_words(struct generator *generator, const char *template, struct words *words) {
    expand_words(generator, choose_alternative(generator, template), words);
}

void template_commands(struct generator *generator, const char *template,
                       struct commands *commands) {
    for (struct bytes rest = choose_alternative(generator, template); rest.size > 0;)
        expand_words(generator, take_until(&rest, ';'), commands_add(commands));
}
