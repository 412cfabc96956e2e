/* engine_box.c: see engine_box.h. */
#include "tests/unit/lua/engine_box.h"

#include "storages/core/keyspace/storages.h"

struct box_host {
    struct engine_host host;
    struct engine_box *box;
};

/* ECHO text, RAW reply; all others are unknown. */
static void call(struct engine_host *host, const struct bytes *args, uint32_t count,
                 struct reply *reply) {
    (void)host;
    if (count == 2 && bytes_equal(args[0], BYTES("echo")))
        reply_bulk(reply, args[1]);
    else if (count == 2 && bytes_equal(args[0], BYTES("raw")))
        reply_raw(reply, args[1]);
    else
        reply_error(reply, "ERR Unknown Redis command called from script");
}

static const char *check(struct engine_host *host, const struct bytes *args, uint32_t count,
                         bool *may) {
    (void)host;
    (void)count;
    *may = !bytes_equal(args[0], BYTES("shutdown"));
    bool is_known = !bytes_equal(args[0], BYTES("nosuch"));
    return is_known ? NULL : "ERR Invalid command passed to redis.acl_check_cmd()";
}

static void log_text(struct engine_host *host, int level, struct bytes text) {
    struct engine_box *box = ((struct box_host *)(void *)host)->box;
    buffer_append_format(&box->logged, "%d %.*s\n", level, (int)text.size, text.data);
}

void engine_box_init_at(struct engine_box *box, uint64_t memory, uint32_t level) {
    struct engine_config config = {.memory = memory, .level = level};
    *box = (struct engine_box){
        .engine = engine_create(&config), .budget = 10 * 1000 * 1000, .seed = 7, .protocol = 2};
}

void engine_box_init(struct engine_box *box, uint64_t memory) {
    engine_box_init_at(box, memory, LEVEL_NEWEST);
}

void engine_box_clear(struct engine_box *box) {
    engine_destroy(box->engine);
    buffer_clear(&box->out);
    buffer_clear(&box->logged);
}

struct engine_run engine_box_run(struct engine_box *box, const char *text) {
    static const struct bytes keys[] = {BYTES("k1"), BYTES("k2")}, args[] = {BYTES("a1")};
    struct box_host host = {{.call = call, .check = check, .log = log_text}, box};
    struct reply reply = {.out = &box->out, .protocol = box->protocol};
    char name[SHA1_TEXT_SIZE];
    sha1_text(bytes_of_text(text), name);
    struct engine_run run = {
        .program = {.name = bytes_of(name, sizeof(name)), .text = bytes_of_text(text)},
        .keys = keys,
        .key_count = COUNT_OF(keys),
        .args = args,
        .arg_count = COUNT_OF(args),
        .seed = box->seed,
        .budget = box->budget,
        .host = &host.host,
        .reply = &reply,
    };
    box->out.size = box->logged.size = 0;
    engine_run(box->engine, &run);
    buffer_append_byte(&box->out, '\0');
    buffer_append_byte(&box->logged, '\0');
    return run;
}
