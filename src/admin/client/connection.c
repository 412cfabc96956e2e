/* connection.c: see connection.h. hiredis formats and parses. The sockets are ours, because hiredis
 * 0.14 has no TLS, and all its versions block while they resolve a name. */
#include "src/admin/client/connection.h"

#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/config/pem.h"
#include "base/memory.h"
#include "src/admin/core/text.h"
#include "src/admin/terminal.h"

enum { CANDIDATES_MAX = 8, READ_BYTES = 64 * 1024, WRITE_BYTES_MAX = 1 << 20 };
enum { PEM_BYTES_MAX = 1 << 20 };
/* The resolver waits 5 s for each dead name server, and may do so for each search domain. */
enum { LOOKUP_TIMEOUT_MS = 60 * 1000, ATTEMPT_MS_MIN = 500 };

enum phase { RESOLVING, CONNECTING, HANDSHAKING, LOGGING_IN, READY, FAILED };

/* The socket addresses of a name. */
struct candidates {
    int error; /* of getaddrinfo() */
    size_t count;
    struct sockaddr_storage addresses[CANDIDATES_MAX];
    socklen_t sizes[CANDIDATES_MAX];
};

struct connection {
    struct endpoint endpoint;
    enum phase phase;
    int fd; /* while resolving, the socket on which the result arrives */
    SSL *ssl;
    short events; /* what the handshake waits for */
    struct candidates candidates;
    size_t tried;
    int timeout_ms;
    int64_t progress_ms; /* when it last made progress */
    int64_t lost_ms;     /* spent on candidates that did not respond */
    struct buffer output;
    size_t sent, login_size; /* of the output */
    size_t spare_size;       /* of a second login, which follows the first in the output */
    redisReader *reader;
    redisReply *reply;
    bool needs_no_password, awaited_login;
    enum failure failure;
    char error[ERROR_TEXT_SIZE];
};

int64_t connection_now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void close_socket(struct connection *connection) {
    SSL_free(connection->ssl);
    if (connection->fd >= 0) close(connection->fd);
    connection->ssl = NULL;
    connection->fd = -1;
}

static void set_failure(struct connection *connection, enum failure failure, const char *error) {
    snprintf(connection->error, sizeof(connection->error), "%s%s",
             failure == FAILURE_TLS ? "TLS: " : "", error);
    connection->failure = failure;
    connection->phase = FAILED;
    close_socket(connection);
}

/* --- TLS -------------------------------------------------------------------------------------- */

static const char *tls_error(void) {
    unsigned long code = ERR_get_error();
    if (ERR_SYSTEM_ERROR(code)) return strerror(ERR_GET_REASON(code));
    const char *reason = ERR_reason_error_string(code);
    return reason != NULL ? reason : "the server has closed the connection";
}

/* OpenSSL's reasons, such as "unsupported", do not say what a file contains. */
static const char *describe_file(const char *path, enum pem_kind kind) {
    const char *problem = tls_error();
    struct stat status;
    struct buffer text = {0};
    FILE *file = stat(path, &status) == 0 && S_ISREG(status.st_mode) ? fopen(path, "re") : NULL;
    if (file != NULL) {
        text.size = fread(buffer_reserve(&text, PEM_BYTES_MAX), 1, PEM_BYTES_MAX, file);
        fclose(file);
        const char *found = pem_problem(buffer_bytes(&text), kind);
        if (found != NULL)
            problem = found;
        else if (kind == PEM_KEY && pem_is_encrypted(buffer_bytes(&text)))
            problem = "the key is encrypted: type its passphrase at the prompt, or decrypt it "
                      "with openssl pkey";
    }
    buffer_clear(&text);
    return formatted("%s: %s", path, problem);
}

static const char *load_files(SSL_CTX *tls, const struct tls_files *files) {
    if (files->ciphers != NULL && SSL_CTX_set_cipher_list(tls, files->ciphers) != 1)
        return formatted("the ciphers %s: %s", files->ciphers, tls_error());
    if (files->ciphersuites != NULL && SSL_CTX_set_ciphersuites(tls, files->ciphersuites) != 1)
        return formatted("the ciphersuites %s: %s", files->ciphersuites, tls_error());
    if (files->ca_directory != NULL && (access(formatted("%s/.", files->ca_directory), X_OK) != 0 ||
                                        SSL_CTX_load_verify_dir(tls, files->ca_directory) != 1))
        return formatted("%s: %s", files->ca_directory, strerror(errno));
    if (files->ca == NULL && files->ca_directory == NULL &&
        SSL_CTX_set_default_verify_paths(tls) != 1)
        return formatted("the system's CAs: %s", tls_error());
    if (files->ca != NULL && SSL_CTX_load_verify_locations(tls, files->ca, NULL) != 1)
        return describe_file(files->ca, PEM_CERTIFICATE);
    if (files->certificate == NULL) return NULL;
    if (SSL_CTX_use_certificate_chain_file(tls, files->certificate) != 1)
        return describe_file(files->certificate, PEM_CERTIFICATE);
    if (SSL_CTX_use_PrivateKey_file(tls, files->key, SSL_FILETYPE_PEM) != 1 &&
        ERR_GET_LIB(ERR_peek_error()) != ERR_LIB_X509)
        return describe_file(files->key, PEM_KEY);
    if (SSL_CTX_check_private_key(tls) == 1) return NULL;
    return formatted("%s: the key does not match the certificate %s", files->key,
                     files->certificate);
}

struct ssl_ctx_st *connection_load_tls(const struct tls_files *files, const char **error) {
    SSL_CTX *tls = SSL_CTX_new(TLS_client_method());
    *error = tls == NULL ? tls_error() : load_files(tls, files);
    if (*error != NULL) {
        SSL_CTX_free(tls);
        return NULL;
    }
    SSL_CTX_set_min_proto_version(tls, TLS1_2_VERSION);
    SSL_CTX_set_verify(tls, files->is_insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_options(tls, SSL_OP_IGNORE_UNEXPECTED_EOF | SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_mode(tls, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    return tls;
}

const char *endpoint_sni(const struct endpoint *endpoint) {
    if (endpoint->sni != NULL) return endpoint->sni;
    return address_is_numeric(&endpoint->address) ? NULL : endpoint->address.host;
}

static bool begin_tls(struct connection *connection) {
    char name[HOST_SIZE]; /* OpenSSL wants a pointer without const */
    const char *sni = endpoint_sni(&connection->endpoint);
    SSL *ssl = connection->ssl = SSL_new(connection->endpoint.tls);
    if (ssl == NULL || SSL_set_fd(ssl, connection->fd) != 1) return false;
    if (sni == NULL) return true;
    snprintf(name, sizeof(name), "%s", sni);
    return SSL_set_tlsext_host_name(ssl, name) == 1;
}

static bool has_expected_name(const struct connection *connection) {
    const struct endpoint *endpoint = &connection->endpoint;
    if (endpoint->skips_host_name || SSL_get_verify_mode(connection->ssl) == SSL_VERIFY_NONE)
        return true;
    X509 *certificate = SSL_get0_peer_certificate(connection->ssl);
    const char *host = endpoint->address.host;
    if (certificate == NULL) return false;
    if (endpoint->sni != NULL && X509_check_host(certificate, endpoint->sni, 0, 0, NULL) == 1)
        return true;
    return address_is_numeric(&endpoint->address)
               ? X509_check_ip_asc(certificate, host, 0) == 1
               : X509_check_host(certificate, host, 0, 0, NULL) == 1;
}

/* After an SSL function has returned `result`: the event that it waits for, or 0 if it failed. */
static short tls_awaited_event(const struct connection *connection, int result) {
    int error = SSL_get_error(connection->ssl, result);
    return error == SSL_ERROR_WANT_READ ? POLLIN : error == SSL_ERROR_WANT_WRITE ? POLLOUT : 0;
}

/* --- Connecting ------------------------------------------------------------------------------- */

struct lookup {
    struct address address;
    int family, fd;
};

static void add_candidates(struct candidates *found, const struct addrinfo *at, int family,
                           bool is_wanted) {
    for (; at != NULL && found->count < CANDIDATES_MAX; at = at->ai_next) {
        if ((at->ai_family == family) != is_wanted) continue;
        memcpy(&found->addresses[found->count], at->ai_addr, at->ai_addrlen);
        found->sizes[found->count++] = at->ai_addrlen;
    }
}

/* A thread that shares nothing with the connection, which may be closed before it ends. */
static void *resolve(void *argument) {
    struct lookup *lookup = argument;
    char port[8];
    snprintf(port, sizeof(port), "%u", lookup->address.port);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list = NULL;
    const char *host = lookup->address.ip[0] != '\0' ? lookup->address.ip : lookup->address.host;
    struct candidates found = {.error = getaddrinfo(host, port, &hints, &list)};
    add_candidates(&found, list, lookup->family, true);
    add_candidates(&found, list, lookup->family, false);
    if (list != NULL) freeaddrinfo(list);
    send(lookup->fd, &found, sizeof(found), MSG_NOSIGNAL);
    close(lookup->fd);
    memory_release(lookup);
    return NULL;
}

static void begin_lookup(struct connection *connection) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        set_failure(connection, FAILURE_NETWORK, strerror(errno));
        return;
    }
    connection->fd = ends[0];
    struct lookup *lookup = memory_allocate(sizeof(*lookup));
    *lookup = (struct lookup){connection->endpoint.address, connection->endpoint.family, ends[1]};
    pthread_t thread;
    if (pthread_create(&thread, NULL, resolve, lookup) == 0)
        pthread_detach(thread);
    else
        resolve(lookup);
}

/* Tries the next candidate, or fails with the last one's error. */
static void try_next(struct connection *connection, enum failure failure, const char *error) {
    const struct candidates *candidates = &connection->candidates;
    while (connection->tried < candidates->count) {
        size_t at = connection->tried++;
        const struct sockaddr *address = (const struct sockaddr *)&candidates->addresses[at];
        close_socket(connection);
        connection->phase = CONNECTING;
        connection->progress_ms = connection_now_ms();
        connection->fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (connection->fd >= 0 &&
            (connect(connection->fd, address, candidates->sizes[at]) == 0 || errno == EINPROGRESS))
            return;
        failure = FAILURE_NETWORK;
        error = strerror(errno);
    }
    set_failure(connection, failure, error);
}

static void connect_to_socket(struct connection *connection, const char *path) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) < sizeof(address.sun_path)) {
        memcpy(address.sun_path, path, strlen(path));
        memcpy(&connection->candidates.addresses[0], &address, sizeof(address));
        connection->candidates.sizes[connection->candidates.count++] = sizeof(address);
    }
    try_next(connection, FAILURE_NETWORK, "the path is too long for a socket");
}

static void finish_lookup(struct connection *connection) {
    struct candidates *found = &connection->candidates;
    if (recv(connection->fd, found, sizeof(*found), 0) != sizeof(*found))
        *found = (struct candidates){.error = EAI_FAIL};
    try_next(connection, FAILURE_NETWORK, gai_strerror(found->error));
}

static void begin_exchange(struct connection *connection) {
    connection->phase = connection->login_size > 0 ? LOGGING_IN : READY;
}

static void shake_hands(struct connection *connection) {
    ERR_clear_error();
    int result = SSL_connect(connection->ssl);
    if (result == 1) {
        if (has_expected_name(connection))
            begin_exchange(connection);
        else
            try_next(connection, FAILURE_TLS, "hostname mismatch");
        return;
    }
    connection->events = tls_awaited_event(connection, result);
    if (connection->events != 0) return;
    long verdict = SSL_get_verify_result(connection->ssl);
    if (SSL_get_verify_mode(connection->ssl) == SSL_VERIFY_NONE) verdict = X509_V_OK;
    try_next(connection, FAILURE_TLS,
             verdict == X509_V_OK ? tls_error() : X509_verify_cert_error_string(verdict));
}

static void finish_connecting(struct connection *connection) {
    int error = 0;
    getsockopt(connection->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)});
    setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (error != 0) {
        try_next(connection, FAILURE_NETWORK, strerror(error));
    } else if (connection->endpoint.tls == NULL) {
        begin_exchange(connection);
    } else if (begin_tls(connection)) {
        connection->phase = HANDSHAKING;
        shake_hands(connection);
    } else {
        set_failure(connection, FAILURE_TLS, tls_error());
    }
}

/* --- Exchanging ------------------------------------------------------------------------------- */

/* After a failed login, the other requests would run as the default user, so they wait. */
static size_t sendable(const struct connection *connection) {
    if (connection->phase == LOGGING_IN) return connection->login_size - connection->sent;
    return connection->phase == READY ? connection->output.size - connection->sent : 0;
}

/* An error is left to read_input(), because the server may have sent its reason. */
static void write_output(struct connection *connection) {
    for (size_t size; (size = sendable(connection)) > 0;) {
        const char *data = connection->output.data + connection->sent;
        if (size > WRITE_BYTES_MAX) size = WRITE_BYTES_MAX;
        ssize_t written = connection->ssl != NULL ? SSL_write(connection->ssl, data, (int)size)
                                                  : write(connection->fd, data, size);
        if (written <= 0) break;
        connection->sent += (size_t)written;
        connection->progress_ms = connection_now_ms();
    }
    if (connection->phase != READY || connection->sent <= connection->output.size / 2) return;
    buffer_consume(&connection->output, connection->sent);
    connection->sent = 0;
}

/* Returns 0 if nothing has arrived, or after a failure. */
static size_t read_socket(struct connection *connection, void *data, size_t capacity) {
    if (capacity > INT_MAX) capacity = INT_MAX;
    ERR_clear_error();
    ssize_t size = connection->ssl != NULL ? SSL_read(connection->ssl, data, (int)capacity)
                                           : read(connection->fd, data, capacity);
    if (size > 0) return (size_t)size;
    if (connection->ssl != NULL ? tls_awaited_event(connection, (int)size) != 0
                                : size < 0 && errno == EAGAIN)
        return 0;
    if (ERR_peek_error() != 0)
        set_failure(connection, FAILURE_TLS, tls_error());
    else
        set_failure(connection, FAILURE_NETWORK, "the server has closed the connection");
    return 0;
}

/* The buffer holds a whole TLS record, so OpenSSL keeps no bytes that poll() would miss. */
static void read_input(struct connection *connection) {
    char data[READ_BYTES];
    size_t size = read_socket(connection, data, sizeof(data));
    if (size > 0) redisReaderFeed(connection->reader, data, size);
}

static const redisReply *parse_reply(struct connection *connection) {
    void *reply = NULL;
    if (connection->reply != NULL) freeReplyObject(connection->reply);
    if (redisReaderGetReply(connection->reader, &reply) != REDIS_OK)
        set_failure(connection, FAILURE_FOREIGN, "the server does not speak the Redis protocol");
    return connection->reply = reply;
}

static void finish_login(struct connection *connection) {
    const redisReply *reply = parse_reply(connection);
    if (reply == NULL) return;
    struct bytes error = bytes_of(reply->str, reply->len);
    connection->needs_no_password = text_contains(error, "without any password configured");
    if (reply->type != REDIS_REPLY_ERROR || connection->needs_no_password) {
        connection->phase = READY;
        connection->sent += connection->spare_size;
        if (connection->endpoint.on_login != NULL) connection->endpoint.on_login();
    } else if (connection->spare_size > 0) {
        connection->login_size += connection->spare_size;
        connection->spare_size = 0;
    } else {
        /* The error for an unknown AUTH would repeat the password. */
        char *echo = strstr(reply->str, ", with args");
        if (echo != NULL) *echo = '\0';
        set_failure(connection, failure_of_error_reply(error), reply->str);
    }
}

static void advance(struct connection *connection) {
    connection->progress_ms = connection_now_ms();
    if (connection->phase == RESOLVING) {
        finish_lookup(connection);
    } else if (connection->phase == CONNECTING) {
        finish_connecting(connection);
    } else if (connection->phase == HANDSHAKING) {
        shake_hands(connection);
    } else {
        read_input(connection);
        if (connection->phase == LOGGING_IN) finish_login(connection);
    }
    write_output(connection);
}

static bool is_trying_candidate(const struct connection *connection) {
    return connection->phase == CONNECTING || connection->phase == HANDSHAKING;
}

/* The candidates share one timeout, because a name may stand for several dead machines. */
static int64_t due_ms(const struct connection *connection) {
    int64_t chosen_ms = connection->endpoint.connect_timeout_ms, limit_ms = connection->timeout_ms;
    if (connection->phase == RESOLVING) limit_ms = LOOKUP_TIMEOUT_MS;
    if (chosen_ms > limit_ms || (chosen_ms > 0 && connection->phase < READY)) limit_ms = chosen_ms;
    if (is_trying_candidate(connection) && limit_ms > ATTEMPT_MS_MIN) {
        size_t left = connection->candidates.count - connection->tried + 1;
        limit_ms = (limit_ms - connection->lost_ms) / (int64_t)left;
        if (limit_ms < ATTEMPT_MS_MIN) limit_ms = ATTEMPT_MS_MIN;
    }
    return connection->progress_ms + limit_ms;
}

static void expire(struct connection *connection) {
    static const char *const errors[] = {[RESOLVING] = "the name was not resolved in time",
                                         [CONNECTING] = "the connection was not accepted in time",
                                         [HANDSHAKING] = "no TLS handshake in time",
                                         [LOGGING_IN] = "no reply to the login in time",
                                         [READY] = "no reply in time"};
    connection->awaited_login = connection->phase == LOGGING_IN;
    connection->lost_ms += connection_now_ms() - connection->progress_ms;
    if (is_trying_candidate(connection))
        try_next(connection, FAILURE_TIMEOUT, errors[connection->phase]);
    else
        set_failure(connection, FAILURE_TIMEOUT, errors[connection->phase]);
}

static short awaited_events(const struct connection *connection) {
    if (connection->phase == CONNECTING) return POLLOUT;
    if (connection->phase == HANDSHAKING) return connection->events;
    return sendable(connection) > 0 ? POLLIN | POLLOUT : POLLIN;
}

void connection_poll(struct connection *const *connections, size_t count, int wait_ms) {
    struct pollfd *fds = memory_allocate(count * sizeof(*fds));
    int64_t first_due_ms = INT64_MAX;
    for (size_t i = 0; i < count; i++) {
        const struct connection *connection = connections[i];
        fds[i] = (struct pollfd){.fd = -1};
        if (connection == NULL || connection->phase == FAILED) continue;
        fds[i] = (struct pollfd){.fd = connection->fd, .events = awaited_events(connection)};
        if (due_ms(connection) < first_due_ms) first_due_ms = due_ms(connection);
    }
    int64_t left_ms = first_due_ms - connection_now_ms(),
            limit_ms = wait_ms < 0 ? INT_MAX : wait_ms;
    if (left_ms > limit_ms) left_ms = limit_ms;
    if (first_due_ms != INT64_MAX) poll(fds, count, left_ms > 0 ? (int)left_ms : 0);
    int64_t now = connection_now_ms();
    for (size_t i = 0; i < count; i++) {
        if (fds[i].revents != 0) advance(connections[i]);
        if (fds[i].fd >= 0 && connections[i]->phase != FAILED && now >= due_ms(connections[i]))
            expire(connections[i]);
    }
    memory_release(fds);
}

/* --- Requests --------------------------------------------------------------------------------- */

static void send_login(struct connection *connection, const char *password) {
    const char *user = connection->endpoint.user;
    if (password != NULL)
        connection_send_words(connection, user != NULL ? WORDS("AUTH", user, password)
                                                       : WORDS("AUTH", password));
}

struct connection *connection_open(const struct endpoint *endpoint, int timeout_ms) {
    struct connection *connection = memory_allocate(sizeof(*connection));
    *connection =
        (struct connection){.endpoint = *endpoint, .fd = -1, .reader = redisReaderCreate()};
    CHECK(connection->reader != NULL);
    connection_set_timeout(connection, timeout_ms);
    send_login(connection, endpoint->password);
    connection->login_size = connection->output.size;
    if (endpoint->password != NULL) send_login(connection, endpoint->spare_password);
    connection->spare_size = connection->output.size - connection->login_size;
    if (endpoint->socket != NULL)
        connect_to_socket(connection, endpoint->socket);
    else
        begin_lookup(connection);
    return connection;
}

void connection_close(struct connection *connection) {
    if (connection == NULL) return;
    if (connection->ssl != NULL && connection->phase == READY) SSL_shutdown(connection->ssl);
    close_socket(connection);
    if (connection->reply != NULL) freeReplyObject(connection->reply);
    redisReaderFree(connection->reader);
    buffer_clear(&connection->output);
    memory_release(connection);
}

bool connection_establish(struct connection *connection) {
    while (connection->phase < READY)
        connection_poll(&connection, 1, -1);
    return connection->phase == READY;
}

/* tests/harness/preload/killed_request.c counts the calls of redisFormatCommandArgv(). */
void connection_send(struct connection *connection, const struct bytes *arguments, size_t count) {
    const char **data = memory_allocate(count * sizeof(*data));
    size_t *sizes = memory_allocate(count * sizeof(*sizes));
    for (size_t i = 0; i < count; i++) {
        data[i] = arguments[i].size == 0 ? "" : arguments[i].data;
        sizes[i] = arguments[i].size;
    }
    char *request;
    long long size = redisFormatCommandArgv(&request, (int)count, data, sizes);
    CHECK(size > 0);
    buffer_append(&connection->output, request, (size_t)size);
    redisFreeCommand(request);
    memory_release(sizes);
    memory_release(data);
    write_output(connection);
}

void connection_send_words(struct connection *connection, const char *const *words) {
    size_t count = 0;
    while (words[count] != NULL)
        count++;
    struct bytes *arguments = memory_allocate(count * sizeof(*arguments));
    for (size_t i = 0; i < count; i++)
        arguments[i] = bytes_of_text(words[i]);
    connection_send(connection, arguments, count);
    memory_release(arguments);
}

const redisReply *connection_receive(struct connection *connection, int timeout_ms) {
    const redisReply *reply;
    connection_set_timeout(connection, timeout_ms);
    while ((reply = connection_take(connection)) == NULL && connection->phase != FAILED)
        connection_poll(&connection, 1, -1);
    return reply;
}

const redisReply *connection_call(struct connection *connection, int timeout_ms,
                                  const char *const *words) {
    connection_send_words(connection, words);
    return connection_receive(connection, timeout_ms);
}

size_t connection_read(struct connection *connection, void *data, size_t capacity, int wait_ms) {
    redisReader *reader = connection->reader;
    size_t size = reader->len - reader->pos; /* has arrived together with the last reply */
    if (size > capacity) size = capacity;
    if (size > 0) memcpy(data, reader->buf + reader->pos, size);
    reader->pos += size;
    for (bool has_waited = false; size == 0 && connection->phase == READY; has_waited = true) {
        write_output(connection);
        size = read_socket(connection, data, capacity);
        if (size > 0 || has_waited || connection->phase != READY) break;
        if (poll(&(struct pollfd){connection->fd, awaited_events(connection)}, 1, wait_ms) > 0)
            connection->progress_ms = connection_now_ms();
    }
    if (size > 0) connection->progress_ms = connection_now_ms();
    if (connection->phase == READY && connection_now_ms() >= due_ms(connection)) expire(connection);
    return size;
}

void connection_set_timeout(struct connection *connection, int timeout_ms) {
    connection->timeout_ms = timeout_ms;
    connection->progress_ms = connection_now_ms();
}

/* Replies that arrived before a failure are still returned. */
const redisReply *connection_take(struct connection *connection) {
    return connection->phase < READY ? NULL : parse_reply(connection);
}

size_t connection_ip_count(const struct connection *connection) {
    return connection->endpoint.socket != NULL ? 0 : connection->candidates.count;
}

struct address connection_ip(const struct connection *connection, size_t index) {
    CHECK(index < connection_ip_count(connection));
    struct address address = connection->endpoint.address;
    getnameinfo((const struct sockaddr *)&connection->candidates.addresses[index],
                connection->candidates.sizes[index], address.ip, IP_SIZE, NULL, 0, NI_NUMERICHOST);
    return address;
}

struct address connection_peer(const struct connection *connection) {
    return connection_ip(connection, connection->tried - 1);
}

bool connection_awaited_login(const struct connection *connection) {
    return connection->awaited_login;
}

enum failure connection_failure(const struct connection *connection) {
    return connection->failure;
}

const char *connection_error(const struct connection *connection) {
    return connection->error;
}

bool connection_needs_no_password(const struct connection *connection) {
    return connection->needs_no_password;
}
