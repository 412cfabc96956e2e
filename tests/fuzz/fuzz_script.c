/* fuzz_script: the text of a script, or of a library if it begins as one. Whatever it is, it ends
 * within its bounds, and gives the same again after a program that breaks what it can. */
#include "base/memory.h"
#include "src/lua/functions.h"
#include "storages/core/keyspace/storages.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { MEMORY = 4 << 20, BUDGET = 300000 };

static struct engine *engine;

/* A reply of each type, chosen by the command's first letter. */
static void call(struct engine_host *host, const struct bytes *args, uint32_t count,
                 struct reply *reply) {
    (void)host;
    struct bytes text = args[count - 1];
    switch (args[0].size == 0 ? 0 : args[0].data[0]) {
    case 'a':
        reply_array(reply, 2);
        reply_bulk(reply, text);
        reply_null(reply);
        break;
    case 'b':
        reply_boolean(reply, count > 1);
        break;
    case 'd':
        reply_double(reply, 1.5);
        break;
    case 'g':
        reply_big_number(reply, BYTES("12345678901234567890"));
        break;
    case 'i':
        reply_integer(reply, (int64_t)text.size);
        break;
    case 'm':
        reply_map(reply, 1);
        reply_bulk(reply, text);
        reply_simple(reply, "OK");
        break;
    case 's':
        reply_set(reply, 1);
        reply_bulk(reply, text);
        break;
    case 'v':
        reply_verbatim(reply, "txt", text);
        break;
    case 'w':
        if (reply->protocol == 3) {
            reply_attribute(reply, 1);
            reply_integer(reply, 1);
            reply_integer(reply, 2);
        }
        reply_bulk(reply, text);
        break;
    default:
        reply_error(reply, "ERR Unknown Redis command called from script");
    }
}

static const char *check(struct engine_host *host, const struct bytes *args, uint32_t count,
                         bool *may) {
    (void)host;
    *may = args[0].size > 3;
    return count < 3 ? NULL : "ERR no such command";
}

static void log_nothing(struct engine_host *host, int level, struct bytes text) {
    (void)host;
    (void)level;
    (void)text;
}

static struct engine_run run(const struct engine_program *program, struct bytes function,
                             struct buffer *out) {
    static const struct bytes texts[] = {BYTES("key"), BYTES("value")};
    struct engine_host host = {.call = call, .check = check, .log = log_nothing};
    struct reply reply = {.out = out, .protocol = 3};
    struct engine_run run = {.program = *program,
                             .function = function,
                             .keys = texts,
                             .key_count = 1,
                             .args = texts + 1,
                             .arg_count = 1,
                             .budget = BUDGET,
                             .host = &host,
                             .reply = &reply};
    engine_run(engine, &run);
    CHECK(out->size > 0);
    return run;
}

static void run_vandal(void) {
    struct buffer out = {0};
    struct engine_program program = {
        .name = BYTES("0000000000000000000000000000000000000000"),
        .text = BYTES("for k, v in pairs(_G) do pcall(rawset, v, 'x', 1) end local t = {} "
                      "while true do t[#t + 1] = {} end")};
    (void)run(&program, (struct bytes){0}, &out);
    buffer_clear(&out);
}

static void run_twice(const struct engine_program *program, struct bytes function) {
    struct buffer first = {0}, second = {0};
    struct engine_run a = run(program, function, &first);
    run_vandal();
    engine_drop_images(engine);
    struct engine_run b = run(program, function, &second);
    CHECK(a.outcome == b.outcome && a.budget_left == b.budget_left);
    CHECK(a.memory_reached == b.memory_reached);
    CHECK(bytes_equal(buffer_bytes(&first), buffer_bytes(&second)));
    buffer_clear(&first);
    buffer_clear(&second);
}

static void run_library(struct bytes text) {
    char digest[SHA1_TEXT_SIZE];
    struct engine_program program = functions_program(text, digest);
    struct functions functions = {0};
    struct buffer found = {0};
    struct reply nowhere = {.protocol = 2};
    if (!functions_load(engine, (struct engine_room){0}, BYTES("fuzz"), text, &found, &nowhere))
        return;
    functions_add(&functions, BYTES("fuzz"), &found);
    const struct function *function = functions_first_of(&functions, BYTES("fuzz"));
    for (uint32_t i = 0; function != NULL && i < 4; i++, function = function->next)
        run_twice(&program, function->name);
    functions_clear(&functions);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct bytes text = bytes_of(data, size);
    char digest[SHA1_TEXT_SIZE];
    if (engine == NULL)
        engine = engine_create(&(struct engine_config){.memory = MEMORY, .level = LEVEL_NEWEST});
    engine_drop_images(engine);
    if (size > 2 && memcmp(data, "#!", 2) == 0) {
        run_library(text);
        return 0;
    }
    sha1_text(text, digest);
    struct engine_program program = {.name = bytes_of(digest, sizeof(digest)), .text = text};
    run_twice(&program, (struct bytes){0});
    return 0;
}
