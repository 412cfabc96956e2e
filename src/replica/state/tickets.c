/* tickets.c: finds and releases the open operations and membership changes that callers wait for.
 */
#include "src/replica/state/replica_internal.h"

struct open_operation *replica_find_operation(struct replica *replica, uint64_t number) {
    struct open_operation *open = &replica->admin.operations[number % OPERATIONS_MAX];
    return number != 0 && open->number == number ? open : NULL;
}

void replica_operation_forget(struct replica *replica, uint64_t number) {
    struct open_operation *open = replica_find_operation(replica, number);
    if (open != NULL) open->number = 0;
}

struct open_change *replica_find_change(struct replica *replica, uint64_t ticket) {
    for (uint32_t i = 0; i < CHANGES_MAX; i++)
        if (ticket != 0 && replica->membership.changes[i].ticket == ticket)
            return &replica->membership.changes[i];
    return NULL;
}

void replica_change_forget(struct replica *replica, uint64_t ticket) {
    struct open_change *open = replica_find_change(replica, ticket);
    bool ends = open != NULL && open->change.kind == REPLICA_REPLACE;
    if (ends) open->ticket = 0;
}
