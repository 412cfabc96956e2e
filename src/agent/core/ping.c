/* ping.c: reads a node's reply to AGENT PING: its role, the cluster's ID, the node's ID and, if the
 * connection is logged in, the client addresses of the data nodes. */
#include "base/number.h"
#include "src/agent/core/agent_internal.h"

size_t line_read(struct bytes input, struct bytes *line) {
    const char *end = input.size == 0 ? NULL : memchr(input.data, '\n', input.size);
    if (end == NULL) return 0;
    size_t size = (size_t)(end - input.data);
    *line = bytes_of(input.data, size - (size > 0 && end[-1] == '\r'));
    return size + 1;
}

static struct bytes take_until(struct bytes *text, char separator) {
    size_t size = 0;
    while (size < text->size && text->data[size] != separator)
        size++;
    struct bytes word = bytes_slice(*text, 0, size);
    *text = bytes_slice(*text, size + (size < text->size), SIZE_MAX);
    return word;
}

static bool copy_word(char *to, size_t capacity, struct bytes word) {
    if (word.size == 0 || word.size >= capacity || bytes_have_space(word)) return false;
    memcpy(to, word.data, word.size);
    to[word.size] = '\0';
    return true;
}

static enum ping_result result_of(struct bytes line) {
    static const struct {
        char prefix[28];
        enum ping_result result;
    } rows[] = {
        {"+leader ", PING_LEADER},       {"+follower ", PING_FOLLOWER},
        {"+witness ", PING_WITNESS},     {"-ERR max number of ", PING_FULL},
        {"-NOAGENT ", PING_UNSUPPORTED}, {"-ERR unknown command", PING_UNSUPPORTED},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct bytes prefix = bytes_of_text(rows[i].prefix);
        if (bytes_equal(bytes_slice(line, 0, prefix.size), prefix)) return rows[i].result;
    }
    return PING_FAILED;
}

struct ping ping_read(struct bytes line) {
    struct ping ping = {.result = result_of(line)};
    if (ping.result > PING_WITNESS) return ping;
    (void)take_until(&line, ' ');
    if (!copy_word(ping.cluster, ID_SIZE, take_until(&line, ' ')) ||
        !copy_word(ping.node, ID_SIZE, take_until(&line, ' ')))
        return (struct ping){.result = PING_FAILED};
    ping.members = take_until(&line, ' ');
    return ping;
}

bool members_next(struct bytes *list, struct agent_address *address) {
    struct bytes text = take_until(list, ',');
    const char *colon = text.size == 0 ? NULL : memrchr(text.data, ':', text.size);
    if (colon == NULL) return false;
    struct bytes host = bytes_of(text.data, (size_t)(colon - text.data));
    uint64_t port;
    if (!number_parse_u64(bytes_slice(text, host.size + 1, SIZE_MAX), &port) || port == 0 ||
        port > UINT16_MAX)
        return false;
    if (host.size > 2 && host.data[0] == '[') host = bytes_slice(host, 1, host.size - 2);
    *address = (struct agent_address){.port = (uint16_t)port};
    return copy_word(address->host, sizeof(address->host), host);
}
