/* user_validator.c: see user_validator.h. */
#include "src/server/commands/user_validator.h"

#include "base/memory.h"
#include "src/server/commands/registry.h"
#include "src/server/config/user_lines.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"

/* Built for the first `user` line. The server's own registry does not exist yet at start-up. */
struct known_commands {
    struct command_registry *registry;
    struct rights *rights;
};

static void know_commands(struct known_commands *known) {
    if (known->registry != NULL) return;
    known->registry = command_registry_create();
    registry_fill(known->registry);
    known->rights = rights_create(known->registry);
}

static bool check_user(void *context, const struct config_words *words, struct buffer *error) {
    struct known_commands *known = context;
    CHECK(words->count > 1);
    if (bytes_have_space(words->at[1])) {
        buffer_append_bytes(error, BYTES("Spaces not allowed in ACL usernames"));
        return false;
    }
    know_commands(known);
    struct user_rules by = {.rights = known->rights};
    struct buffer line = {0}, complaint = {0};
    struct user user;
    user_lines_print(words->at + 1, words->count - 1, &line);
    bool is_right = user_line_read(buffer_bytes(&line), &by, &user, &complaint);
    if (!is_right) {
        user_lines_add_remedy(&complaint);
        buffer_append_format(error, "Error in user declaration '%.*s': %.*s",
                             (int)words->at[1].size, words->at[1].data, (int)complaint.size,
                             complaint.data);
    }
    user_clear(&user);
    buffer_clear(&line);
    buffer_clear(&complaint);
    return is_right;
}

struct config_validator user_validator_create(void) {
    struct known_commands *known = memory_allocate_zeroed(sizeof(*known));
    return (struct config_validator){.context = known, .check_user = check_user};
}

void user_validator_destroy(const struct config_validator *validator) {
    struct known_commands *known = validator->context;
    if (known->registry != NULL) {
        rights_destroy(known->rights);
        command_registry_destroy(known->registry);
    }
    memory_release(known);
}
