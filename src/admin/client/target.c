/* target.c: see target.h. The first source that is present decides. If its cluster cannot be
 * reached, no other source is tried. */
#include "src/admin/client/target.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/terminal.h"

enum { CONNECT_TIMEOUT_MS = 5000 };

#define DEFAULT_SETUP "hamok-setup"

/* Those of the Debian package and the image, with `admin-socket yes`. */
static const char *const admin_sockets[] = {"/var/lib/hamok/admin.sock", "/data/admin.sock"};

static struct options options;
static const char **const values = options.values;
static struct url url;
static bool is_redis_cli; /* the options mean exactly what they mean to redis-cli */
static bool has_login = true;

static bool has(enum target_option option) {
    return values[option] != NULL;
}

static bool has_any(enum target_option first, enum target_option last) {
    for (enum target_option option = first; option <= last; option++)
        if (has(option)) return true;
    return false;
}

/* --- The source ------------------------------------------------------------------------------- */

/* A source that we may not look at still counts, so that another one is not used in its place. */
static bool may_exist(const char *path) {
    return access(path, F_OK) == 0 || errno == EACCES;
}

static struct address named_host(uint16_t port) {
    struct address address;
    if (!address_parse(&address, bytes_of_text(values[OPTION_HOST]), port))
        misuse("write it like -h a.example -p 6379, or use --url", "the host is invalid");
    return address;
}

/* The user has not named this set-up, so its password goes to another host only if the CA vouches
 * for that host, and the user has given no password. */
static bool default_setup_applies(void) {
    if (!may_exist(DEFAULT_SETUP)) return false;
    if (!has(OPTION_HOST)) return true;
    struct address address = named_host(DEFAULT_PORT);
    if (may_exist(formatted(DEFAULT_SETUP "/%s", address.host)) ||
        strcmp(secret_read_file(DEFAULT_SETUP "/client-name") ?: "", address.host) == 0)
        return true;
    if (!has_any(OPTION_PASSWORD, OPTION_PASSWORD_FILE) && options_password_variable() == NULL &&
        !has_any(OPTION_CA, OPTION_CA_DIRECTORY) && !has(OPTION_INSECURE) &&
        setup_has_tls(DEFAULT_SETUP))
        return true;
    fprintf(stderr, "Not using ./" DEFAULT_SETUP ", which has no machine %s\n", address.host);
    return false;
}

static bool find_source(void) {
    int count = has(OPTION_SETUP) + has(OPTION_URL) + has(OPTION_SOCKET);
    if (count > 1)
        misuse("use only one of --setup, --url and --socket, or of their variables",
               "more than one cluster is named");
    if (count == 0 && default_setup_applies()) values[OPTION_SETUP] = DEFAULT_SETUP;
    if (has_any(OPTION_SETUP, OPTION_PORT)) return true;
    for (size_t i = 0; i < COUNT_OF(admin_sockets) && !has(OPTION_TLS) && has_login; i++) {
        if (access(admin_sockets[i], F_OK) != 0) continue;
        fprintf(stderr, "Using the node at %s\n", admin_sockets[i]);
        values[OPTION_SOCKET] = admin_sockets[i];
        return true;
    }
    return false;
}

static bool is_read, is_named;

bool target_is_named(const struct invocation *invocation) {
    if (is_read) return is_named;
    options = options_read(invocation, true);
    is_read = true;
    return is_named = find_source();
}

void target_default_to_localhost(const struct invocation *invocation) {
    if (target_is_named(invocation)) return;
    bool has_tls = has_any(OPTION_TLS, OPTION_CIPHERSUITES);
    values[OPTION_URL] = has_tls ? "rediss://localhost:6379" : "redis://localhost:6379";
    is_named = options.is_argument[OPTION_URL] = true;
    terminal_set_options(options_text(&options, false));
    fprintf(stderr, "Without --setup or --url, the default is %s\n", values[OPTION_URL]);
}

/* --- The settings of each source. These return whether it uses TLS ---------------------------- */

static _Noreturn void refuse_login(void) {
    misuse("give the user, the password and the database to the application instead",
           "the agent does not log in or select a database itself");
}

static bool use_url(struct target *target) {
    const char *error = url_parse(&url, bytes_of_text(values[OPTION_URL]));
    if (error != NULL)
        misuse("write it like redis://a.example:6379, or rediss://a.example for TLS",
               "the URL is invalid: %s", error);
    if (!is_redis_cli)
        url_settle(&url, target->user,
                   target->password != NULL ? target->password : options_password_variable());
    if (!has_login && options.is_argument[OPTION_URL] &&
        (url.user[0] != '\0' || url.password[0] != '\0' || url.database > 0))
        refuse_login();
    if (url.password[0] != '\0' && options.is_argument[OPTION_URL])
        misuse("put the password into REDISCLI_AUTH, or the whole URL into HAMOK_URL. Name a user "
               "with --user",
               "the URL has a password, which other users can see in the list of processes");
    memcpy(target->seeds, url.hosts, sizeof(url.hosts));
    target->seed_count = url.host_count;
    if (url.user[0] != '\0' && target->user != NULL && strcmp(url.user, target->user) != 0)
        misuse("remove one of them", "the URL and --user or HAMOK_USER name different users");
    if (url.user[0] != '\0') target->user = url.user;
    if (url.password[0] != '\0' && target->password == NULL) target->password = url.password;
    if (url.database > 0) target->database = url.database;
    options_apply_url(&url, &target->files, url.has_tls || has(OPTION_TLS));
    return url.has_tls;
}

static bool use_setup(struct target *target) {
    target->seed_count = setup_list_machines(target->setup, target->seeds);
    if (target->user == NULL && has_login) target->user = "admin";
    if (target->password == NULL && has_login)
        target->password = setup_user_password(target->setup, target->user);
    if (!setup_has_tls(target->setup)) return false;
    if (!has_any(OPTION_CA, OPTION_CA_DIRECTORY))
        target->files.ca = formatted("%s/ca.crt", target->setup);
    return true;
}

static bool use_socket(struct target *target) {
    if (has(OPTION_TLS)) misuse("omit --tls, or use -h or --url", "a Unix socket has no TLS");
    if (has_any(OPTION_HOST, OPTION_PORT))
        misuse("use --setup or --url",
               "a socket reaches only its own node, so -h and -p do not work");
    target->seed_count = 1;
    target->is_chosen = true;
    snprintf(target->seeds[0].host, HOST_SIZE, "%s", target->socket);
    target->files = (struct tls_files){0};
    return false;
}

static bool use_host(struct target *target) {
    target->seeds[target->seed_count++] = (struct address){"localhost", DEFAULT_PORT};
    return has_any(OPTION_TLS, OPTION_CIPHERSUITES);
}

/* --- The target ------------------------------------------------------------------------------- */

static int64_t number_of(enum target_option option, int64_t min, int64_t max) {
    int64_t number = text_number(bytes_of_text(values[option]));
    if (number < min || number > max)
        misuse("run: hamok help", "%s needs a number from %lld to %lld",
               target_options[option].name, (long long)min, (long long)max);
    return number;
}

static void choose_node(struct target *target) {
    struct address address = target->seeds[0];
    if (has(OPTION_HOST)) address = named_host(address.port);
    for (size_t i = target->seed_count; i-- > 0 && has(OPTION_HOST);)
        if (strcmp(target->seeds[i].host, address.host) == 0)
            address = named_host(target->seeds[i].port);
    if (has(OPTION_PORT)) address.port = (uint16_t)number_of(OPTION_PORT, 1, UINT16_MAX);
    target->seeds[0] = address;
    target->seed_count = 1;
    target->is_chosen = true;
}

static void load_tls(struct target *target) {
    struct tls_files *files = &target->files;
    if ((files->certificate == NULL) != (files->key == NULL))
        misuse("give both --cert and --key", "a client certificate and its key belong together");
    const char *error;
    target->tls = connection_load_tls(files, &error);
    if (target->tls == NULL)
        misuse("check the options for TLS, such as --cacert, --cert and --key", "cannot load %s",
               error);
}

/* A login would replace the admin socket's permissions with those of a user. */
static void settle_password(struct target *target) {
    if (target->password == NULL) target->password = options_password_variable();
    if (target->user == NULL && target->socket != NULL &&
        strcmp(strrchr(formatted("/%s", target->socket), '/'), "/admin.sock") == 0)
        target->password = NULL;
    if (target->user != NULL && target->password == NULL) target->password = "";
}

static struct target *make_target(void) {
    static struct target target;
    target = (struct target){.setup = values[OPTION_SETUP],
                             .socket = values[OPTION_SOCKET],
                             .user = values[OPTION_USER],
                             .password = options_password(&options),
                             .files = options_tls_files(&options),
                             .sni = values[OPTION_SNI],
                             .family = has(OPTION_IPV4)   ? AF_INET
                                       : has(OPTION_IPV6) ? AF_INET6
                                                          : 0,
                             .connect_timeout_ms = options_timeout_ms(&options)};
    bool has_tls = has(OPTION_SOCKET)  ? use_socket(&target)
                   : has(OPTION_SETUP) ? use_setup(&target)
                   : has(OPTION_URL)   ? use_url(&target)
                                       : use_host(&target);
    if (has_any(OPTION_HOST, OPTION_PORT)) choose_node(&target);
    if (has(OPTION_DATABASE)) target.database = number_of(OPTION_DATABASE, 0, INT32_MAX);
    settle_password(&target);
    if (has_tls || has(OPTION_TLS))
        load_tls(&target);
    else if (target.socket == NULL && has_any(OPTION_CA, OPTION_CIPHERSUITES))
        misuse("add --tls, or omit --cacert, --cert, the other options for TLS and their variables",
               "an option for TLS is given, but the connection would not use TLS");
    return &target;
}

static void show_user(void) {
    terminal_set_options(options_text(&options, true));
}

const struct target *target_open(const struct invocation *invocation) {
    if (!target_is_named(invocation))
        misuse("add --setup DIR, --url URL or -h HOST. For a node on this machine: -h localhost",
               "no cluster is named, and there is no ./hamok-setup and no accessible admin socket");
    if (has(OPTION_PASSWORD) && !has(OPTION_NO_WARNING))
        fputs("Warning: Using a password with '-a' or '-u' option on the command line interface "
              "may not be safe.\n",
              stderr);
    return make_target();
}

const struct target *target_open_without_login(const struct invocation *invocation) {
    has_login = false;
    if (!target_is_named(invocation) || has(OPTION_SOCKET))
        misuse("name the nodes with --url, such as redis://a.example,b.example,c.example",
               has(OPTION_SOCKET) ? "a Unix socket reaches only one node" : "no cluster is named");
    if (has(OPTION_DATABASE)) refuse_login();
    for (enum target_option option = OPTION_USER; option <= OPTION_PASSWORD_FILE; option++) {
        if (options.is_argument[option]) refuse_login();
        values[option] = NULL;
    }
    struct target *target = make_target();
    target->user = target->password = NULL;
    return target;
}

const struct target *target_of_redis_cli(const char *const *words, const struct address *address) {
    size_t count = 0, used = 1;
    while (words[count] != NULL)
        count++;
    struct invocation invocation = {.options =
                                        memory_allocate((count + 1) * sizeof(*invocation.options))};
    for (const char *error; *words != NULL && used > 0; words += used) {
        const struct option_row *row = option_find(target_options, *words);
        used = row == NULL || row == &target_options[OPTION_SETUP]
                   ? 0
                   : invocation_add_option(&invocation, row, words, &error);
    }
    options = options_read(&invocation, false);
    memory_release(invocation.options);
    if (used == 0) return NULL;
    is_redis_cli = true;
    options.is_argument[OPTION_URL] = false; /* The words come from a variable. */
    for (size_t i = OPTION_CA; i <= OPTION_CIPHERSUITES && !has(OPTION_TLS) && !has(OPTION_URL);
         i++)
        values[i] = NULL;
    values[OPTION_HOST] = has(OPTION_SOCKET) ? NULL : formatted("%s", address_text(address).text);
    values[OPTION_PORT] = NULL;
    struct target *target = make_target();
    target->skips_host_name = true;
    return target;
}

/* Behind a router, the other members are reached by their own names. */
static const char *sni_of(const struct target *target, const struct address *address) {
    bool applies = address_is_numeric(address);
    for (size_t i = 0; i < target->seed_count; i++)
        applies |= strcmp(target->seeds[i].host, address->host) == 0;
    return applies ? target->sni : NULL;
}

struct endpoint target_endpoint(const struct target *target, const struct address *address) {
    const char *own = target->setup != NULL && strcmp(target->user ?: "", "admin") == 0
                          ? setup_witness_password(target->setup, address->host)
                          : NULL;
    return (struct endpoint){.address = *address,
                             .socket = target->socket,
                             .user = target->user,
                             .password = own != NULL ? own : target->password,
                             .tls = target->tls,
                             .spare_password = target->spare_password,
                             .sni = sni_of(target, address),
                             .skips_host_name = target->skips_host_name,
                             .family = target->family,
                             .connect_timeout_ms = target->connect_timeout_ms,
                             .on_login = url.is_ambiguous ? show_user : NULL};
}

struct connection *target_connect(const struct target *target, const struct address *address) {
    struct endpoint endpoint = target_endpoint(target, address);
    struct connection *connection = connection_open(&endpoint, CONNECT_TIMEOUT_MS);
    if (connection_establish(connection)) return connection;
    enum failure failure = connection_failure(connection);
    const char *error = formatted("%s", connection_error(connection));
    connection_close(connection);
    fail(failure_advice(failure), "%s: %s",
         target->socket != NULL ? target->socket : address_text(address).text, error);
}
