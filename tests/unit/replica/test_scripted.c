/* test_scripted.c: scripts and functions on three nodes: what one of them was told is known to all,
 * and what scripts do is seen as if their clients had done it. What they answer is in the corpus.
 */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "storages/core/scripts/scripts.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND = 1000 * 1000, STEPS_MAX = 8 };

/* Client 'a' sits on the first node, 'b' on the last one. */
struct step {
    char who;
    const char *sends, *expects;
};

#define LOAD "FUNCTION LOAD REPLACE \"#!lua name=x\\nredis.register_function('f', "
/* A library with two functions that return its name. */
#define TWO(name, first, second)                                                                   \
    "FUNCTION LOAD REPLACE \"#!lua name=" name "\\nlocal function f() return '" name "' end "      \
    "redis.register_function('" first "', f) redis.register_function('" second "', f)\"\r\n"
#define IS_7_0 "EVAL \"return redis.REDIS_VERSION == '7.0.15'\" 0\r\n"
#define LISTED(name)                                                                               \
    "*6\r\n$4\r\nname\r\n$2\r\n" name "\r\n$11\r\ndescription\r\n$-1\r\n$5\r\nflags\r\n*0\r\n"

static const struct {
    const char *name;
    struct step steps[STEPS_MAX];
} cases[] = {
    {"a text is known everywhere",
     {{'a', "EVAL \"return 'x' .. #ARGV\" 0 y\r\n", "$2\r\nx1\r\n"},
      {'b', "EVALSHA 5d1f4a4f0bd03dd2c0e5ec2b1e5a3a7ef5dc6d3f 0\r\n",
       "-NOSCRIPT No matching script. Please use EVAL.\r\n"},
      {'b', "SCRIPT LOAD \"return 2\"\r\n", "$40\r\n7f923f79fe76194c868d7e1d0820de36700eb649\r\n"},
      {'a', "EVALSHA 7f923f79fe76194c868d7e1d0820de36700eb649 0\r\n", ":2\r\n"}}},
    {"redis-compatibility changes cached scripts and functions both ways",
     {{'a', LOAD "function() return {double = 0.1} end)\"\r\nFCALL f 0\r\n",
       "$1\r\nx\r\n$19\r\n0.10000000000000001\r\n"},
      {'b', IS_7_0, ":1\r\n"},
      {'a', "RAFT SET redis-compatibility 1\r\n", "+OK\r\n"},
      {'b', "FCALL f 0\r\n" IS_7_0, "$3\r\n0.1\r\n$-1\r\n"},
      {'a', "RAFT SET redis-compatibility 0\r\n", "+OK\r\n"},
      {'b', "FCALL f 0\r\n" IS_7_0, "$19\r\n0.10000000000000001\r\n:1\r\n"}}},
    {"a library registers the same functions under both values of redis-compatibility",
     {{'a', "RAFT SET redis-compatibility 1\r\n", "+OK\r\n"},
      {'a',
       "FUNCTION LOAD REPLACE \"#!lua name=x\\n"
       "redis.register_function('f' .. redis.REDIS_VERSION_NUM, "
       "function() return redis.REDIS_VERSION ~= '7.0.15' end)\"\r\n",
       "$1\r\nx\r\n"},
      {'b', "FCALL f458767 0\r\n", ":1\r\n"},
      {'a', "RAFT SET redis-compatibility 0\r\n", "+OK\r\n"},
      {'b', "FCALL f458767 0\r\nFUNCTION FLUSH\r\n", "$-1\r\n+OK\r\n"}}},
    {"redis-version changes cached scripts and functions, but not what a library registers",
     {{'b', IS_7_0, ":1\r\n"},
      {'a', "RAFT SET redis-version 2\r\n", "+OK\r\n"},
      {'a',
       "FUNCTION LOAD REPLACE \"#!lua name=x\\n"
       "redis.register_function('f' .. redis.REDIS_VERSION_NUM, "
       "function() return redis.REDIS_VERSION end)\"\r\n",
       "$1\r\nx\r\n"},
      {'b', "FCALL f458767 0\r\n" IS_7_0, "$5\r\n8.6.0\r\n$-1\r\n"},
      {'a', "RAFT SET redis-version 0\r\n", "+OK\r\n"},
      {'b', "FCALL f458767 0\r\nFUNCTION FLUSH\r\n", "$6\r\n7.0.15\r\n+OK\r\n"}}},
    {"a text that only read on one node is too",
     {{'b', "EVAL_RO \"return 2\" 0\r\n", ":2\r\n"},
      {'a', "SCRIPT EXISTS 7f923f79fe76194c868d7e1d0820de36700eb649\r\n", "*1\r\n:1\r\n"}}},
    {"a read whose text was just flushed is not logged behind a blocking command",
     {{'a', "SCRIPT LOAD \"return 2\"\r\n", "$40\r\n7f923f79fe76194c868d7e1d0820de36700eb649\r\n"},
      {'a', "SCRIPT FLUSH\r\nEVAL_RO \"return 2\" 0\r\nBLPOP none 0.01\r\n",
       "+OK\r\n:2\r\n*-1\r\n"}}},
    {"deleting and replacing a library leaves the others' functions",
     {{'a', TWO("p", "p1", "p2") TWO("q", "q1", "q2") TWO("r", "r1", "r2"),
       "$1\r\np\r\n$1\r\nq\r\n$1\r\nr\r\n"},
      {'b', "FUNCTION DELETE p\r\n" TWO("r", "p1", "r2"), "+OK\r\n$1\r\nr\r\n"},
      {'a', "FCALL p2 0\r\nFCALL r1 0\r\n",
       "-ERR Function not found\r\n-ERR Function not found\r\n"},
      {'a', "FCALL p1 0\r\nFCALL q2 0\r\n", "$1\r\nr\r\n$1\r\nq\r\n"},
      {'b', "FUNCTION DELETE q\r\nFUNCTION DELETE q\r\n", "+OK\r\n-ERR Library not found\r\n"},
      {'a', "FUNCTION LIST\r\n",
       "*1\r\n*6\r\n$12\r\nlibrary_name\r\n$1\r\nr\r\n$6\r\nengine\r\n$3\r\nLUA\r\n"
       "$9\r\nfunctions\r\n*2\r\n" LISTED("p1") LISTED("r2")}}},
    {"a function is called anywhere",
     {{'a', LOAD "function(k) return redis.call('incr', k[1]) end)\"\r\n", "$1\r\nx\r\n"},
      {'b', "FCALL f 1 n\r\n", ":1\r\n"},
      {'b', LOAD "function(k) return 'new' end)\"\r\n", "$1\r\nx\r\n"},
      {'a', "FCALL f 1 n\r\n", "$3\r\nnew\r\n"},
      {'a', "FUNCTION FLUSH\r\n", "+OK\r\n"},
      {'b', "FCALL f 1 n\r\n", "-ERR Function not found\r\n"}}},
    {"who waits is served when the script has ended",
     {{'a', "BLPOP list 0\r\n", ""},
      {'b', "EVAL \"redis.call('rpush', 'list', 1, 2) return redis.call('llen', 'list')\" 0\r\n",
       ":2\r\n"},
      {'a', "", "*2\r\n$4\r\nlist\r\n$1\r\n1\r\n"}}},
    {"subscribers hear",
     {{'a', "SUBSCRIBE news\r\n", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n"},
      {'b', "EVAL \"return redis.call('publish', 'news', 'x')\" 0\r\n", ":1\r\n"},
      {'a', "", "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\nx\r\n"}}},
    {"a watched key is touched",
     {{'a', "WATCH k\r\n", "+OK\r\n"},
      {'b', "EVAL \"return redis.call('set', 'k', 1)\" 0\r\n", "+OK\r\n"},
      {'a', "MULTI\r\nGET k\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n"}}},
};

Test(scripted, is_as_if_the_client_had_done_it) {
    struct replica_box box;
    replica_box_begin(&box, 3);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct box_client *a = replica_box_client(&box, 1), *b = replica_box_client(&box, 3);
        box_client_send(&box, b, "FLUSHALL\r\nSCRIPT FLUSH\r\n");
        cr_assert(box_client_expect(&box, b, "+OK\r\n+OK\r\n"));
        for (const struct step *step = cases[i].steps; step->sends != NULL; step++) {
            struct box_client *client = step->who == 'a' ? a : b;
            box_client_send(&box, client, step->sends);
            cr_expect(box_client_expect(&box, client, step->expects), "%s: %s", cases[i].name,
                      step->sends);
        }
        box_client_close(&box, a);
        box_client_close(&box, b);
    }
    replica_box_clear(&box);
}

static void expect(struct replica_box *box, uint32_t node, const char *sends, const char *reply) {
    struct box_client *client = replica_box_client(box, node);
    box_client_send(box, client, sends);
    cr_expect(box_client_expect(box, client, reply), "node %u: %s", node, sends);
    box_client_close(box, client);
}

static void boot_again(struct replica_box *box, uint32_t node) {
    replica_box_kill(box, node);
    replica_box_boot(box, node);
    cr_assert(replica_box_settle(box));
}

Test(scripted, stands_in_the_snapshot) {
    struct replica_box box;
    replica_box_begin(&box, 1);
    expect(&box, 1, LOAD "function(k) return 5 end)\"\r\nSCRIPT LOAD \"return 2\"\r\n",
           "$1\r\nx\r\n$40\r\n7f923f79fe76194c868d7e1d0820de36700eb649\r\n");
    cr_assert(replica_box_snapshot(&box, 1));
    boot_again(&box, 1);
    expect(&box, 1, "FCALL f 0\r\nEVALSHA 7f923f79fe76194c868d7e1d0820de36700eb649 0\r\n",
           ":5\r\n:2\r\n");
    replica_box_clear(&box);
}

/* Old logs have neither eviction of scripts nor MEMORY USAGE. */
Test(scripted, keeps_the_rules_of_level_7) {
    struct replica_box box;
    replica_box_init(&box, 1);
    replica_box_start(&box);
    replica_box_lower_level(&box, LEVEL_OF_LIMITS);
    for (uint32_t i = 0; i <= SCRIPTS_EVICTABLE_MAX; i++) {
        char eval[64];
        snprintf(eval, sizeof(eval), "EVAL \"return 1 -- %u\" 0\r\n", i);
        expect(&box, 1, eval, ":1\r\n");
    }
    cr_expect_eq(scripts_count(storages_scripts(replica_storages(box.replicas[1]))),
                 SCRIPTS_EVICTABLE_MAX + 1);
    expect(&box, 1, "EVAL \"return redis.pcall('memory', 'usage', 'k')\" 0\r\n",
           "-ERR This Redis command is not allowed from script\r\n");
    replica_box_clear(&box);
}

/* Below the level of rollbacks its writes stay, equally on all nodes, also after a restart. */
Test(scripted, ends_at_the_same_point_everywhere) {
    static const char stopped[] =
        "-ERR the script was stopped: it has used up lua-write-budget (lua-budget applies until "
        "the first write); what it wrote stays\r\n";
    struct replica_box box;
    replica_box_init(&box, 3);
    box.protocol = LEVEL_OF_WHOLE_UNITS - 1;
    replica_box_start(&box);
    expect(&box, 1, "RAFT SET lua-write-budget 1000000\r\n", "+OK\r\n");
    expect(&box, 1, "EVAL \"while true do pcall(redis.call, 'incr', 'n') end\" 0\r\n", stopped);
    boot_again(&box, 2);
    for (uint32_t node = 1; node <= 3; node++) {
        struct box_client *client = replica_box_client(&box, node);
        box_client_send(&box, client, "GET n\r\n");
        replica_box_run(&box, SECOND);
        cr_expect_gt(strtol(client->replies.data + 4, NULL, 10), 1000);
        box_client_close(&box, client);
    }
    for (uint32_t node = 2; node <= 3; node++)
        cr_expect_eq(storages_rolling_digest(replica_storages(box.replicas[node])),
                     storages_rolling_digest(replica_storages(box.replicas[1])));
    replica_box_clear(&box);
}

#define LOOP_SHA "694a5fe1ddb97a4c6a1bf299d9537c7d3d0f84e7"

static uint32_t interrupts, partial_scripts;

static bool kill_reads(void *driver, struct running_script *script) {
    (void)driver;
    interrupts++;
    return !script->is_logged;
}

static void count_partial(void *driver, const struct running_script *script, const char *reason) {
    (void)driver;
    cr_expect_eq(script->name.size, SHA1_TEXT_SIZE);
    cr_expect_str_eq(reason, "lua-write-budget");
    partial_scripts++;
}

static void watch_first_node(struct replica_config *config) {
    if (config->raft.id == 1)
        config->script_watch =
            (struct script_watch){.interrupt = kill_reads, .left_partial = count_partial};
}

Test(scripted, interrupts_change_nothing_in_the_log) {
    struct replica_box box;
    replica_box_init(&box, 3);
    box.protocol = LEVEL_OF_WHOLE_UNITS - 1; /* so that the digests show where it has stopped */
    box.configure = watch_first_node;
    replica_box_start(&box);
    expect(&box, 1, "RAFT SET lua-write-budget 5000000\r\n", "+OK\r\n");
    expect(&box, 2, "EVAL \"while true do redis.call('incr', 'n') end\" 0\r\n",
           "-ERR the script was stopped: it has used up lua-write-budget (lua-budget applies until "
           "the first write); what it wrote stays\r\n");
    replica_box_run(&box, SECOND);
    cr_expect_eq(interrupts, 4);
    cr_expect_eq(partial_scripts, 1);
    cr_expect_eq(storages_rolling_digest(replica_storages(box.replicas[1])),
                 storages_rolling_digest(replica_storages(box.replicas[2])));

    expect(&box, 1, "SCRIPT LOAD \"while true do end\"\r\n", "$40\r\n" LOOP_SHA "\r\n");
    expect(&box, 1, "EVALSHA_RO " LOOP_SHA " 0\r\n",
           "-ERR Script killed by user with SCRIPT KILL... script: " LOOP_SHA "\r\n");
    cr_expect_eq(partial_scripts, 1);
    replica_box_clear(&box);
}

/* --- what the driver says and hears -------------------------------------------------------------
 */

static struct verdict refuse_memory(struct session *session, const struct command *command) {
    (void)session;
    return (command->flags & COMMAND_DENYOOM) != 0
               ? verdict_refuse(REASON_OUT_OF_MEMORY,
                                "OOM command not allowed when used memory > 'maxmemory'.")
               : verdict_run();
}

static char last_line[64];

static void write_line(const struct session *session, int level, struct bytes text) {
    (void)session;
    snprintf(last_line, sizeof(last_line), "%d %.*s", level, (int)text.size, text.data);
}

static void configure(struct replica_config *config) {
    config->admit = refuse_memory;
    config->write_line = write_line;
}

/* --- who looks on -------------------------------------------------------------------------------
 */

static char seen[256];

static uint64_t no_clock(void) {
    return 1;
}

static void note_ran(struct session *session, const struct replica_observed *observed) {
    (void)session;
    size_t size = strlen(seen);
    snprintf(seen + size, sizeof(seen) - size, "%s%s%s ", observed->in_script ? "lua " : "",
             observed->command->name, observed->errors > 0 ? " failed" : "");
}

static void note_refused(struct session *session, const struct command *command) {
    (void)session;
    size_t size = strlen(seen);
    snprintf(seen + size, sizeof(seen) - size, "%s refused ", command->name);
}

static void look_on(struct replica_config *config) {
    static const struct replica_observer observer = {
        .clock_ns = no_clock, .ran = note_ran, .refused = note_refused, .failed = note_refused};
    config->observer = &observer;
}

Test(scripted, shows_what_it_calls) {
    struct replica_box box;
    replica_box_init(&box, 1);
    box.configure = look_on;
    replica_box_start(&box);
    expect(&box, 1,
           "EVAL \"redis.call('set', 'x', 'a') redis.pcall('incr', 'x') redis.pcall('get')\" 0\r\n",
           "$-1\r\n");
    cr_expect_str_eq(seen, "lua set lua incr failed get refused eval ");
    const struct replica_statistics *statistics = replica_statistics(box.replicas[1]);
    cr_expect_eq(statistics->error_replies, 2, "also those that were caught");
    expect(&box, 1, "EVAL \"return redis.pcall('incr', 'x')\" 0\r\n",
           "-ERR value is not an integer or out of range\r\n");
    cr_expect_eq(statistics->error_replies, 3, "once, although two commands answer it");
    seen[0] = '\0';
    expect(&box, 1, "EVAL_RO \"return redis.call('get', 'x')\" 0\r\n", "$1\r\na\r\n");
    cr_expect_not_null(strstr(seen, "lua get "));
    replica_box_clear(&box);
}

Test(scripted, local_commands_of_a_watched_transaction_are_observed) {
    struct replica_box box;
    replica_box_init(&box, 1);
    box.configure = look_on;
    replica_box_start(&box);
    expect(&box, 1, "WATCH k\r\nMULTI\r\nCOMMAND GETKEYS GET k\r\nEXEC\r\n",
           "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n*1\r\n$1\r\nk\r\n");
    cr_expect_str_eq(seen, "watch multi command|getkeys exec ");
    replica_box_clear(&box);
}

#define OOM "-OOM command not allowed when used memory > 'maxmemory'."
#define SHA(name) " script: " name ", on @user_script:1.\r\n"

Test(scripted, takes_no_memory_above_the_limit) {
    struct replica_box box;
    replica_box_init(&box, 1);
    box.configure = configure;
    replica_box_start(&box);
    expect(&box, 1, "EVAL \"return redis.call('set', 'x', 1)\" 0\r\n",
           OOM SHA("d3e59a42ddbf0bf90f4688baf7dec06c274f4dfe"));
    expect(&box, 1, "EVAL \"redis.call('del', 'x') return redis.call('set', 'x', 1)\" 0\r\n",
           "+OK\r\n");
    expect(&box, 1, "EVAL \"#!lua\\nreturn 1\" 0\r\n", OOM "\r\n");
    expect(&box, 1, "MULTI\r\nEVAL \"#!lua\\nreturn 1\" 0\r\nEXEC\r\n",
           "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: OOM command not allowed "
           "when used memory > 'maxmemory'.\r\n");
    expect(&box, 1, "EVAL \"#!lua flags=no-writes\\nreturn 1\" 0\r\n", ":1\r\n");
    expect(&box, 1, "EVAL \"#!lua flags=allow-oom\\nreturn redis.call('set', 'x', 1)\" 0\r\n",
           "+OK\r\n");
    replica_box_clear(&box);
}

Test(scripted, writes_lines_on_its_clients_node) {
    struct replica_box box;
    replica_box_init(&box, 1);
    box.configure = configure;
    replica_box_start(&box);
    expect(&box, 1, "EVAL \"redis.log(redis.LOG_WARNING, 'it', 'wrote')\" 0\r\n", "$-1\r\n");
    cr_expect_str_eq(last_line, "3 it wrote");
    expect(&box, 1, "EVAL_RO \"redis.log(redis.LOG_DEBUG, 'read')\" 0\r\n", "$-1\r\n");
    cr_expect_str_eq(last_line, "0 read");
    replica_box_clear(&box);
}

static uint64_t applied(const struct replica_box *box) {
    return replica_applied_index(box->replicas[1]);
}

/* Most scripts that only read do not say so: after some runs they are tried without the log. */
Test(scripted, what_has_only_read_needs_no_log) {
    static const struct {
        const char *prepare, *reads, *writes;
    } programs[] = {
        {"SCRIPT FLUSH\r\n",
         "EVAL \"redis.log(1, 'x') if ARGV[1] then redis.call('incr', 'n') end return 5\" 0\r\n",
         "EVAL \"redis.log(1, 'x') if ARGV[1] then redis.call('incr', 'n') end return 5\" 0 w\r\n"},
        {LOAD "function(k, a) if a[1] then redis.pcall('incr', 'n') end return 5 end)\"\r\n",
         "FCALL f 0\r\n", "FCALL f 0 w\r\n"},
    };
    struct replica_box box;
    replica_box_begin(&box, 1);
    struct box_client *client = replica_box_client(&box, 1);
    for (size_t i = 0; i < COUNT_OF(programs); i++) {
        box_client_send(&box, client, "SET n 0\r\n");
        cr_assert(box_client_expect(&box, client, "+OK\r\n"));
        expect(&box, 1, programs[i].prepare, i == 0 ? "+OK\r\n" : "$1\r\nx\r\n");
        for (int run = 0; run < 20; run++)
            expect(&box, 1, programs[i].reads, ":5\r\n");
        uint64_t before = applied(&box);
        expect(&box, 1, programs[i].reads, ":5\r\n");
        cr_expect_eq(applied(&box), before, "it is a read now");
        for (int run = 0; run < 3; run++)
            expect(&box, 1, programs[i].writes, ":5\r\n");
        cr_expect_gt(applied(&box), before, "it is none any more");
        expect(&box, 1, "GET n\r\n", "$1\r\n3\r\n");
        before = applied(&box);
        expect(&box, 1, programs[i].reads, ":5\r\n");
        cr_expect_gt(applied(&box), before, "nor is it tried again");
    }
    box_client_close(&box, client);
    replica_box_clear(&box);
}
