/* instance.c: one instance of a small application for test_library.py. Its arguments are those of
 * its node. It reads lines: "take" prints what it sees, and any other is put into all storages. */
#include <hamok.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char error[1024];

static void require(int condition, const char *message) {
    if (condition) return;
    printf("failed: %s\n", message);
    exit(1);
}

/* -CLUSTERDOWN means that the command did not run. The process is too brief to free replies. */
static redisReply *run(redisContext *client, const char *format, const char *word) {
    for (;;) {
        redisReply *reply = redisCommand(client, format, word);
        require(reply != NULL, client->errstr);
        if (reply->type != REDIS_REPLY_ERROR) return reply;
        require(strstr(reply->str, "CLUSTERDOWN") == reply->str, reply->str);
    }
}

static void put(redisContext *client, const char *word) {
    run(client, "HSET map %s present", word);
    run(client, "RPUSH queue %s", word);
    run(client, "SET record:last %s", word);
    run(client, "PUBLISH emitter:put %s", word);
    printf("put %s\n", word);
}

static void take(redisContext *client, redisContext *subscriber) {
    void *event;
    require(redisGetReply(subscriber, &event) == REDIS_OK, subscriber->errstr);
    printf("map %lld, ", run(client, "HLEN %s", "map")->integer);
    printf("queue %s, ", run(client, "LPOP %s", "queue")->str);
    printf("record %s, ", run(client, "GET %s", "record:last")->str);
    printf("emitter %s\n", ((redisReply *)event)->element[2]->str);
}

int main(int count, char **arguments) {
    (void)count;
    setlinebuf(stdout);
    struct hamok *node = hamok_start((const char *const *)arguments + 1, error, sizeof(error));
    require(node != NULL && hamok_wait_ready(node, -1, error, sizeof(error)) == 0, error);
    redisContext *client = hamok_connect(node), *subscriber = hamok_connect(node);
    run(subscriber, "SUBSCRIBE %s", "emitter:put");
    printf("ready\n");
    for (char word[64]; scanf("%63s", word) == 1;) {
        if (strcmp(word, "take") == 0)
            take(client, subscriber);
        else
            put(client, word);
    }
    return hamok_stop(node);
}
