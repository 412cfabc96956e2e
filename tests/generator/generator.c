/* generator.c: see generator.h. RESTORE payloads are dumped from a private keyspace. */
#include "tests/generator/generator.h"

#include "base/memory.h"
#include "resp/parse_reply.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/enabled_modules.h"
#include "tests/generator/samples.h"
#include "tests/generator/templates.h"

enum { PAYLOADS_PER_SAMPLE = 3 };

/* Runs the commands and releases them. Appends the last reply, a bulk string, to `payload`. */
static void dump(const struct generator *generator, struct storages *storages,
                 struct commands *commands, struct buffer *payload) {
    struct buffer out = {0};
    for (uint32_t i = 0; i < commands->count; i++) {
        uint32_t count = words_count(&commands->at[i]);
        struct bytes *args = memory_allocate(count * sizeof(*args));
        for (uint32_t k = 0; k < count; k++)
            args[k] = words_at(&commands->at[i], k);
        out.size = 0;
        struct reply reply = {.out = &out, .protocol = 2};
        struct command_call call = {.command = command_lookup(generator->registry, args, count),
                                    .storages = storages,
                                    .args = args,
                                    .count = count,
                                    .reply = &reply,
                                    .registry = generator->registry};
        storages_run(&call);
        CHECK(reply.errors == 0);
        memory_release(args);
    }
    struct reply_value *value;
    size_t size;
    CHECK(parse_reply(buffer_bytes(&out), &value, &size) == REPLY_DONE);
    buffer_append_bytes(payload, value->text);
    reply_value_destroy(value);
    buffer_clear(&out);
    commands_clear(commands);
}

static void make_payloads(struct generator *generator) {
    struct storages *storages = storages_create(1);
    storages_raise_level(storages, LEVEL_NEWEST);
    storages_set_modules(storages, MODULES_ALL);
    struct commands commands = {0};
    for (uint32_t i = 0; i < PAYLOADS_PER_SAMPLE * sample_count; i++) {
        struct buffer payload = {0};
        generator->sample = i % sample_count;
        sample_build(generator, false, &commands);
        template_commands(generator, "dump {key}", &commands);
        dump(generator, storages, &commands, &payload);
        if (payload.size > 0) words_add(&generator->payloads, buffer_bytes(&payload));
        buffer_clear(&payload);
    }
    template_commands(generator, "function load {library};function dump", &commands);
    dump(generator, storages, &commands, &generator->function_payload);
    storages_destroy(storages);
}

struct generator *generator_create(const struct command_registry *registry, uint64_t seed,
                                   bool (*includes)(const struct command *command)) {
    struct generator *generator = memory_allocate_zeroed(sizeof(*generator));
    random_init(&generator->random, seed);
    generator->registry = registry;
    uint32_t count = command_registry_count(registry);
    generator->rows = memory_allocate(count * sizeof(const struct command *));
    for (uint32_t i = 0; i < count; i++) {
        const struct command *command = command_registry_at(registry, i);
        if (!command_is_container(registry, command) && includes(command))
            generator->rows[generator->row_count++] = command;
    }
    make_payloads(generator);
    return generator;
}

void generator_destroy(struct generator *generator) {
    words_clear(&generator->payloads);
    buffer_clear(&generator->function_payload);
    memory_release(generator->rows);
    memory_release(generator);
}
