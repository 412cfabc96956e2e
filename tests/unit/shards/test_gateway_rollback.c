/* A rollback in one shard shows nothing to the clients of another one, and takes nothing away. */
#include <criterion/criterion.h>

#include "storages/core/structures/event_classes.h"
#include "tests/unit/shards/gateway_fixture.h"

#define STOPS(writes) "EVAL \"" writes " return ('x'):rep(2e9)\" 1 b\r\n"
#define STOPPED "ERR the script was stopped: it wants more than lua-memory; it wrote nothing"

TestSuite(gateway_rollback, .fini = end, .timeout = 120);

static uint64_t rollbacks(uint32_t group) {
    return replica_statistics(shard_box_replica(&box, group))->rollbacks;
}

Test(gateway_rollback, keeps_pipelines_and_blocked_clients) {
    begin(3);
    struct client *worker = block(connect_to(A, true), "BLPOP {b}q 0\r\n");
    struct client *client = connect_to(A, true);
    send_text(client, "INCR b\r\n" STOPS(
                          "redis.call('RPUSH', '{b}q', 1) redis.call('DEL', 'b')") "INCR b\r\n");
    EXPECT(after(SECOND, client), ":1 -" STOPPED " :2");
    send_text(client, "MULTI\r\nDEL b\r\n" STOPS("") "EXEC\r\nRPUSH {b}q job\r\nGET b\r\n");
    EXPECT(after(SECOND, client), "+OK +QUEUED +QUEUED -EXECABORT Transaction discarded because "
                                  "of: " STOPPED " :1 $1 2");
    EXPECT(next(worker), "*2 $4 {b}q $3 job");
    cr_expect_eq(rollbacks(B), 2);
    cr_expect_eq(rollbacks(A), 0);
}

Test(gateway_rollback, forwards_no_message_or_event) {
    begin(1);
    set_setting(A, "notify-keyspace-events", EVENTS_BY_NAME | EVENT_STRING);
    struct client *subscriber = connect_to(A, true), *client = connect_to(B, true);
    EXPECT(ask(subscriber, "SUBSCRIBE __keyevent@0__:set\r\n"),
           "*3 $9 subscribe $18 __keyevent@0__:set :1");
    EXPECT(ask(subscriber, "SUBSCRIBE c\r\n"), "*3 $9 subscribe $1 c :2");
    EXPECT(ask(client, STOPS("redis.call('SET', 'b', 1) redis.call('PUBLISH', 'c', 1)")),
           "-" STOPPED);
    EXPECT(ask(client, STOPS("redis.call('PUBLISH', 'c', 2)")), "-" STOPPED);
    EXPECT(after(SECOND, subscriber), "");
    EXPECT(ask(client, "EVAL \"redis.call('SET', 'b', 1)\" 1 b\r\n"), "$-1");
    EXPECT(next(subscriber), "*3 $7 message $18 __keyevent@0__:set $1 b");
    EXPECT(ask(client, "EVAL \"redis.call('PUBLISH', 'c', 3)\" 1 b\r\n"), "$-1");
    EXPECT(next(subscriber), "*3 $7 message $1 c $1 3");
    send_text(client, "MULTI\r\nPUBLISH c 4\r\n" STOPS("") "EXEC\r\nMULTI\r\nPUBLISH d 5\r\n"
                                                           "PUBLISH c 6\r\nEXEC\r\n");
    EXPECT(after(SECOND, client), "+OK +QUEUED +QUEUED -EXECABORT Transaction discarded because "
                                  "of: " STOPPED " +OK +QUEUED +QUEUED *2 :0 :1");
    EXPECT(next(subscriber), "*3 $7 message $1 c $1 6");
    cr_expect_eq(rollbacks(B), 1);
}
