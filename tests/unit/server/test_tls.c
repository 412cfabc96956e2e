/* test_tls.c: contexts from files that are right and wrong, and bytes through both ends of a socket
 * that takes little at a time. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/hash.h"
#include "src/server/net/stream.h"

static char directory[64];

static const char *file(const char *name) {
    static char paths[8][96];
    static unsigned at;
    char *path = paths[at++ % 8];
    snprintf(path, sizeof(paths[0]), "%s/%s", directory, name);
    return path;
}

static void make_certificates(void) {
    char command[512];
    snprintf(directory, sizeof(directory), "/tmp/test_tls.XXXXXX");
    cr_assert_neq(mkdtemp(directory), NULL);
    const char *scripts = getenv("SCRIPTS"); /* NOLINT(concurrency-mt-unsafe): one thread */
    snprintf(command, sizeof(command), "'%s/certificates' %s", scripts, directory);
    cr_assert_eq(system(command), 0); /* NOLINT(concurrency-mt-unsafe) */
    FILE *broken = fopen(file("broken"), "w");
    fputs("not a certificate\n", broken);
    fclose(broken);
}

static void remove_certificates(void) {
    char command[512];
    snprintf(command, sizeof(command), "rm -r %s", directory);
    cr_assert_eq(system(command), 0); /* NOLINT(concurrency-mt-unsafe) */
}

static struct tls_settings good_settings(void) {
    return (struct tls_settings){
        .certificate = file("server.crt"),
        .key = file("server.key"),
        .key_password = "",
        .authorities = file("ca.crt"),
        .authentication = TLS_CLIENTS_NEED_CERTIFICATE,
        .directive = "tls-auth-clients",
        .remembers_sessions = true,
        .sessions_max = 100,
        .session_seconds = 300,
    };
}

TestSuite(tls, .init = make_certificates, .fini = remove_certificates);

static void refuses(struct tls_settings settings, const char *expected) {
    struct buffer error = {0};
    cr_assert_eq(tls_context_create(&settings, &error), NULL, "not refused: %s", expected);
    buffer_append_byte(&error, '\0');
    cr_expect_neq(strstr(error.data, expected), NULL, "%s: no '%s'", error.data, expected);
    buffer_clear(&error);
}

#define REFUSES(text, ...)                                                                         \
    do {                                                                                           \
        struct tls_settings settings = good_settings();                                            \
        __VA_ARGS__;                                                                               \
        refuses(settings, text);                                                                   \
    } while (0)

Test(tls, names_the_directive_that_is_wrong) {
    REFUSES("tls-cert-file is required", settings.certificate = "");
    REFUSES("tls-key-file is required", settings.key = NULL);
    REFUSES("tls-cert-file", settings.certificate = file("none"));
    REFUSES("No such file", settings.certificate = file("none"));
    REFUSES("tls-cert-file", settings.certificate = file("broken"));
    REFUSES("tls-key-file", settings.key = file("broken"));
    REFUSES("tls-key-file", settings.key = file("client.key"));
    REFUSES("tls-ca-cert-file", settings.authorities = file("broken"));
    REFUSES("tls-auth-clients", settings.authorities = "");
    REFUSES("'SSLv3'", settings.protocols = "TLSv1.2 SSLv3");
    REFUSES("'TLSv1.22'", settings.protocols = "TLSv1.22");
    REFUSES("tls-ciphers nonsense", settings.ciphers = "nonsense");
    REFUSES("tls-ciphersuites nonsense", settings.suites = "nonsense");
    REFUSES("tls-dh-params-file", settings.groups = file("broken"));
}

Test(tls, needs_no_authority_without_certificates_of_clients) {
    struct tls_settings settings = good_settings();
    struct buffer error = {0};
    settings.authorities = "";
    settings.authentication = TLS_CLIENTS_NEED_NONE;
    settings.protocols = " tlsv1.2  TLSv1.3 ";
    struct tls_context *context = tls_context_create(&settings, &error);
    cr_assert_neq(context, NULL);
    int64_t days = (tls_context_expiry(context) - time(NULL)) / (24 * 60 * 60);
    cr_expect(days >= 363 && days <= 365, "%lld", (long long)days);
    tls_context_destroy(context);
}

/* --- two ends ----------------------------------------------------------------------------------
 */

struct pair {
    struct tls_context *context;
    struct stream stream;
    SSL_CTX *client_context;
    SSL *client;
};

static void open_sockets(int fds[2], int room) {
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    for (int i = 0; i < 2; i++)
        cr_assert_eq(setsockopt(fds[i], SOL_SOCKET, SO_SNDBUF, &room, sizeof(room)), 0);
}

static void pair_init(struct pair *pair, int room, bool has_certificate) {
    int fds[2];
    struct buffer error = {0};
    struct tls_settings settings = good_settings();
    open_sockets(fds, room);
    pair->context = tls_context_create(&settings, &error);
    cr_assert_neq(pair->context, NULL);
    pair->stream = (struct stream){.fd = fds[0], .tls = tls_create(pair->context, fds[0])};
    pair->client_context = SSL_CTX_new(TLS_client_method());
    if (has_certificate) {
        SSL_CTX_use_certificate_file(pair->client_context, file("client.crt"), SSL_FILETYPE_PEM);
        SSL_CTX_use_PrivateKey_file(pair->client_context, file("client.key"), SSL_FILETYPE_PEM);
    }
    SSL_CTX_set_mode(pair->client_context, SSL_MODE_ENABLE_PARTIAL_WRITE);
    pair->client = SSL_new(pair->client_context);
    SSL_set_fd(pair->client, fds[1]);
    SSL_set_connect_state(pair->client);
}

static void pair_clear(struct pair *pair) {
    int fd = SSL_get_fd(pair->client);
    stream_close(&pair->stream);
    tls_context_destroy(pair->context);
    SSL_free(pair->client);
    SSL_CTX_free(pair->client_context);
    close(fd);
}

static enum tls_progress greet(struct pair *pair, struct buffer *reason) {
    enum tls_progress progress = TLS_WANTS_INPUT;
    for (int i = 0; i < 1000 && progress != TLS_DONE && progress != TLS_FAILED; i++) {
        SSL_do_handshake(pair->client);
        progress = tls_greet(pair->stream.tls, reason);
    }
    return progress;
}

/* What a client sends and what it gets back, in pieces of any size, is the same. */
Test(tls, gives_back_what_came) {
    enum { TOTAL = 1 << 20, PIECE = 70000 };
    static char sent[TOTAL], echoed[TOTAL], room[PIECE];
    for (size_t i = 0; i < TOTAL; i++)
        sent[i] = (char)hash_chain(0, i);
    for (uint64_t seed = 0; seed < 6; seed++) {
        struct pair pair;
        struct buffer reason = {0}, held = {0};
        pair_init(&pair, seed % 2 == 0 ? 4096 : 1 << 20, true);
        cr_assert_eq(greet(&pair, &reason), TLS_DONE, "%.*s", (int)reason.size, reason.data);
        size_t out = 0, in = 0, size = 0; /* a write is repeated until it is taken */
        for (uint64_t step = 0; in < TOTAL; step++) {
            cr_assert(step < 1000000, "nothing moves: %zu sent, %zu back", out, in);
            uint64_t chance = hash_chain(seed, step);
            size_t count = 0;
            if (size == 0) size = chance % PIECE + 1;
            if (size > TOTAL - out) size = TOTAL - out;
            if (size > 0 && SSL_write_ex(pair.client, sent + out, size, &count) == 1) {
                out += count;
                size = 0;
            }
            ssize_t got = stream_read(&pair.stream, room, (chance >> 20) % PIECE + 1);
            cr_assert(got > 0 || (got < 0 && errno == EAGAIN), "%zd %s", got, strerror(errno));
            if (got > 0) buffer_append(&held, room, (size_t)got);
            got = stream_write(&pair.stream, held.data, held.size);
            cr_assert(got >= 0 || errno == EAGAIN, "%s", strerror(errno));
            if (got > 0) buffer_consume(&held, (size_t)got);
            if (SSL_read_ex(pair.client, echoed + in, TOTAL - in, &count) == 1) in += count;
        }
        cr_expect_arr_eq(sent, echoed, TOTAL);
        cr_expect_not(stream_is_unsent(&pair.stream));
        buffer_clear(&held);
        pair_clear(&pair);
    }
}

/* Two nodes: one dials the other, whose certificate is for localhost and its addresses. */
static enum tls_progress dial(const char *host, struct stream ends[2], struct buffer *reason) {
    struct tls_settings settings = good_settings();
    struct buffer error = {0};
    int fds[2];
    settings.remembers_sessions = false;
    struct tls_context *context = tls_context_create(&settings, &error);
    cr_assert_neq(context, NULL);
    open_sockets(fds, 8192);
    ends[0] = (struct stream){.fd = fds[0], .tls = tls_dial(context, fds[0], host)};
    ends[1] = (struct stream){.fd = fds[1], .tls = tls_create(context, fds[1])};
    tls_context_destroy(context);
    enum tls_progress dialled = TLS_WANTS_INPUT, accepted = TLS_WANTS_INPUT;
    struct buffer ignored = {0};
    for (int i = 0; i < 100 && (dialled != TLS_DONE || accepted != TLS_DONE); i++) {
        dialled = tls_greet(ends[0].tls, reason);
        if (dialled == TLS_FAILED) break;
        accepted = tls_greet(ends[1].tls, &ignored);
    }
    buffer_clear(&ignored);
    return dialled;
}

Test(tls, dials_who_shows_a_certificate_of_that_name) {
    static const struct {
        const char *host;
        enum tls_progress expected;
    } cases[] = {
        {"localhost", TLS_DONE},   {"127.0.0.1", TLS_DONE},       {"::1", TLS_DONE},
        {"127.0.0.2", TLS_FAILED}, {"other.example", TLS_FAILED}, {"localhost.example", TLS_FAILED},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct stream ends[2];
        struct buffer reason = {0};
        cr_expect_eq(dial(cases[i].host, ends, &reason), cases[i].expected, "%s: %.*s",
                     cases[i].host, (int)reason.size, reason.data);
        buffer_clear(&reason);
        stream_close(&ends[0]);
        stream_close(&ends[1]);
    }
}

/* Spans of all sizes, some empty, are one text at the other end. */
Test(tls, sends_spans) {
    enum { TOTAL = 1 << 20, SPANS = 40 };
    static char sent[TOTAL], heard[TOTAL];
    struct stream ends[2];
    struct buffer reason = {0};
    for (size_t i = 0; i < TOTAL; i++)
        sent[i] = (char)hash_chain(1, i);
    cr_assert_eq(dial("localhost", ends, &reason), TLS_DONE);
    size_t out = 0, in = 0;
    for (uint64_t step = 0; in < TOTAL; step++) {
        cr_assert(step < 1000000, "nothing moves: %zu sent, %zu heard", out, in);
        struct iovec spans[SPANS];
        size_t at = out;
        for (uint64_t i = 0; i < SPANS; i++) {
            uint64_t chance = hash_chain(step, i);
            size_t size = (chance >> 8) % (chance % 8 == 0 ? 40000 : 200);
            if (chance % 16 == 1) size = 0;
            if (size > TOTAL - at) size = TOTAL - at;
            spans[i] = (struct iovec){sent + at, size};
            at += size;
        }
        ssize_t got = stream_write_spans(&ends[0], spans, SPANS);
        cr_assert(got >= 0 || errno == EAGAIN, "%s", strerror(errno));
        if (got > 0) out += (size_t)got;
        got = stream_read(&ends[1], heard + in, TOTAL - in);
        cr_assert(got > 0 || errno == EAGAIN, "%zd %s", got, strerror(errno));
        if (got > 0) in += (size_t)got;
    }
    cr_expect_arr_eq(sent, heard, TOTAL);
    stream_close(&ends[0]);
    stream_close(&ends[1]);
}

/* What was read ahead is told of: no poll will. */
Test(tls, tells_of_what_it_has_read_ahead) {
    struct pair pair;
    struct buffer reason = {0};
    char room[4];
    size_t count;
    pair_init(&pair, 1 << 20, true);
    cr_assert_eq(greet(&pair, &reason), TLS_DONE);
    cr_assert_eq(SSL_write_ex(pair.client, "12345", 5, &count), 1);
    cr_assert_eq(SSL_write_ex(pair.client, "678", 3, &count), 1);
    cr_assert_eq(stream_read(&pair.stream, room, 4), 4);
    cr_assert(stream_has_input(&pair.stream));
    cr_assert_eq(stream_read(&pair.stream, room, 4), 4);
    cr_expect_arr_eq(room, "5678", 4);
    cr_expect_not(stream_has_input(&pair.stream));
    SSL_shutdown(pair.client);
    cr_expect_eq(stream_read(&pair.stream, room, 4), 0, "the client has said goodbye");
    pair_clear(&pair);
}

/* Half a record is no reason to ask the socket again in the same turn: who sends without a pause
 * would hold the thread. It is completed after the next poll. */
Test(tls, leaves_the_socket_alone_for_half_a_record) {
    struct pair pair;
    struct buffer reason = {0};
    char room[16], *records;
    size_t count;
    pair_init(&pair, 1 << 20, true);
    cr_assert_eq(greet(&pair, &reason), TLS_DONE);
    int fd = SSL_get_fd(pair.client);
    BIO *held = BIO_new(BIO_s_mem());
    SSL_set0_wbio(pair.client, held);
    cr_assert_eq(SSL_write_ex(pair.client, "1234", 4, &count), 1);
    cr_assert_eq(SSL_write_ex(pair.client, "5678", 4, &count), 1);
    long size = BIO_get_mem_data(held, &records);
    cr_assert_eq(write(fd, records, (size_t)size - 1), size - 1);
    cr_assert_eq(stream_read(&pair.stream, room, sizeof(room)), 4);
    cr_expect(stream_has_input(&pair.stream));
    cr_assert_eq(write(fd, records + size - 1, 1), 1);
    cr_expect_eq(stream_read(&pair.stream, room, sizeof(room)), -1);
    cr_expect_eq(errno, EAGAIN);
    cr_expect_eq(stream_read(&pair.stream, room, sizeof(room)), 4);
    cr_expect_arr_eq(room, "5678", 4);
    cr_expect_not(stream_has_input(&pair.stream));
    pair_clear(&pair);
}

Test(tls, wants_a_certificate) {
    struct pair pair;
    struct buffer reason = {0};
    pair_init(&pair, 1 << 20, false);
    cr_expect_eq(greet(&pair, &reason), TLS_FAILED);
    cr_expect(reason.size > 0);
    buffer_clear(&reason);
    pair_clear(&pair);
}

Test(tls, a_client_that_leaves_ends_the_handshake) {
    struct pair pair;
    struct buffer reason = {0};
    pair_init(&pair, 1 << 20, true);
    SSL_do_handshake(pair.client);
    cr_assert_eq(tls_greet(pair.stream.tls, &reason), TLS_WANTS_INPUT);
    shutdown(SSL_get_fd(pair.client), SHUT_RDWR);
    cr_expect_eq(tls_greet(pair.stream.tls, &reason), TLS_FAILED);
    buffer_append_byte(&reason, '\0');
    cr_expect_str_eq(reason.data, "the client closed the connection");
    buffer_clear(&reason);
    pair_clear(&pair);
}
