/* waiting.c: copies of requests that the leader cannot answer yet. Gateways repeat their requests,
 * so any of them may be dropped. */
#include "base/memory.h"
#include "src/replica/remote/remote_internal.h"

enum { WAITING_BYTES_MAX = 16 << 20 };

struct waiting_request *waiting_add(struct replica *replica, struct waiting_request **list,
                                    const struct remote_peer *from,
                                    const struct remote_request *request) {
    struct remote *remote = remote_of(replica);
    if (remote->waiting_bytes >= WAITING_BYTES_MAX) return NULL;
    size_t size = request->records.size;
    struct waiting_request *waiting = memory_allocate(sizeof(*waiting) + size);
    *waiting = (struct waiting_request){
        .next = *list, .from = *from, .request = *request, .since_us = replica->now.now_us};
    if (size > 0) memcpy(waiting + 1, request->records.data, size);
    waiting->request.records = bytes_of(waiting + 1, size);
    remote->waiting_bytes += sizeof(*waiting) + size;
    *list = waiting;
    return waiting;
}

void waiting_remove(struct replica *replica, struct waiting_request **at) {
    struct waiting_request *waiting = *at;
    *at = waiting->next;
    replica->remote->waiting_bytes -= sizeof(*waiting) + waiting->request.records.size;
    memory_release(waiting);
}
