/* tls.c: see tls.h. */
#include "src/server/net/tls.h"

#include <arpa/inet.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/config/pem.h"
#include "base/memory.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"

/* At most so much is encrypted for one client in a turn, or decrypted: others wait meanwhile. */
enum { TURN_BYTES_MAX = 256 * 1024, RECORD_BYTES_MAX = 16 * 1024, SEND_BYTES_MAX = 64 * 1024 };
enum { SEND_OVERHEAD_BYTES = 512 }; /* for the headers and tags of its records */

struct tls_context {
    SSL_CTX *ssl;
    struct chain_expiry chain_expiry;
};

struct tls {
    SSL *ssl;
    int fd;
    int problem;       /* errno of the socket, when it has failed */
    bool has_ended;    /* the other side sends no more */
    bool gathers;      /* several records are on their way into one send() */
    bool has_more;     /* another send() follows at once */
    bool uses_up;      /* what was read ahead, before the socket is asked again */
    struct buffer out; /* encrypted, and not taken by the socket yet */
    X509 *rejected;    /* the other side's certificate, if it failed verification */
};

/* --- the socket, as OpenSSL sees it ------------------------------------------------------------
 */

static int socket_read(BIO *bio, char *at, size_t room, size_t *count) {
    struct tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (tls->uses_up) {
        *count = 0;
        BIO_set_retry_read(bio);
        return 0;
    }
    ssize_t got = recv(tls->fd, at, room, 0);
    *count = got > 0 ? (size_t)got : 0;
    if (got > 0) return 1;
    tls->has_ended = got == 0;
    if (got < 0 && (errno == EAGAIN || errno == EINTR))
        BIO_set_retry_read(bio);
    else if (got < 0)
        tls->problem = errno;
    return 0;
}

/* False: the socket has failed. */
static bool send_some(struct tls *tls, const char *data, size_t size, size_t *taken) {
    ssize_t sent = send(tls->fd, data, size, MSG_NOSIGNAL | (tls->has_more ? MSG_MORE : 0));
    *taken = sent > 0 ? (size_t)sent : 0;
    if (sent >= 0 || errno == EAGAIN || errno == EINTR) return true;
    tls->problem = errno;
    return false;
}

static int socket_write(BIO *bio, const char *data, size_t size, size_t *count) {
    struct tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    size_t taken = 0;
    bool waits = tls->gathers || tls->out.size > 0;
    if (!waits && !send_some(tls, data, size, &taken)) return 0;
    buffer_append(&tls->out, data + taken, size - taken);
    *count = size;
    return 1;
}

static long socket_control(BIO *bio, int command, long number, void *pointer) {
    (void)number, (void)pointer;
    const struct tls *tls = BIO_get_data(bio);
    if (command == BIO_CTRL_EOF) return tls->has_ended;
    return command == BIO_CTRL_FLUSH;
}

/* Made with the first context, before other threads ask; it lives as long as the process. */
static BIO_METHOD *socket_method(void) {
    static BIO_METHOD *method;
    if (method != NULL) return method;
    method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "socket");
    CHECK(method != NULL);
    BIO_meth_set_read_ex(method, socket_read);
    BIO_meth_set_write_ex(method, socket_write);
    BIO_meth_set_ctrl(method, socket_control);
    return method;
}

/* False: the socket has failed. */
static bool flush(struct tls *tls) {
    size_t taken = 0;
    if (tls->out.capacity == 0) return true;
    if (tls->out.size > 0 && !send_some(tls, tls->out.data, tls->out.size, &taken)) return false;
    buffer_consume(&tls->out, taken);
    if (tls->out.size == 0 && !tls->has_more) buffer_clear(&tls->out);
    return true;
}

/* --- contexts ----------------------------------------------------------------------------------
 */

/* What OpenSSL says of the failure: its first word is the cause, the others follow from it. */
static const char *reason_of_failure(void) {
    unsigned long code = ERR_peek_error();
    const char *reason = ERR_reason_error_string(code);
    if (ERR_SYSTEM_ERROR(code)) reason = strerror(ERR_GET_REASON(code));
    return reason != NULL ? reason : "no reason given";
}

/* OpenSSL's reasons, such as "unsupported", do not say what a file contains. A pipe cannot be read
 * again. */
static struct file_error reason_of_file(const char *path, enum pem_kind kind,
                                        const char *if_encrypted) {
    struct file_error error;
    snprintf(error.text, sizeof(error.text), "%s", reason_of_failure());
    struct stat status;
    if (stat(path, &status) == 0 && S_ISFIFO(status.st_mode)) return error;
    struct buffer text = {0};
    if (!text_file_read(path, &text))
        error = file_error(path, NULL);
    else {
        const char *problem = pem_problem(buffer_bytes(&text), kind);
        if (problem == NULL && pem_is_encrypted(buffer_bytes(&text))) problem = if_encrypted;
        if (problem != NULL) snprintf(error.text, sizeof(error.text), "%s", problem);
    }
    buffer_clear(&text);
    return error;
}

PRINTF_LIKE(2, 3) static bool refuse(struct buffer *error, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(error, format, arguments);
    va_end(arguments);
    ERR_clear_error();
    return false;
}

static bool is_given(const char *text) {
    return text != NULL && text[0] != '\0';
}

static const char *or_null(const char *text) {
    return is_given(text) ? text : NULL;
}

static const struct {
    const char *name;
    uint64_t without; /* the option that leaves it out */
    bool is_standard;
} protocols[] = {
    {"TLSv1", SSL_OP_NO_TLSv1, false},
    {"TLSv1.1", SSL_OP_NO_TLSv1_1, false},
    {"TLSv1.2", SSL_OP_NO_TLSv1_2, true},
    {"TLSv1.3", SSL_OP_NO_TLSv1_3, true},
};

static bool find_protocol(struct bytes word, uint64_t *without) {
    for (size_t i = 0; i < COUNT_OF(protocols); i++) {
        if (strlen(protocols[i].name) != word.size) continue;
        if (strncasecmp(protocols[i].name, word.data, word.size) != 0) continue;
        *without &= ~protocols[i].without;
        return true;
    }
    return false;
}

static bool choose_protocols(SSL_CTX *ssl, const char *text, struct buffer *error) {
    uint64_t without = 0;
    for (size_t i = 0; i < COUNT_OF(protocols); i++) {
        if (!is_given(text) && protocols[i].is_standard) continue;
        without |= protocols[i].without;
    }
    for (const char *at = is_given(text) ? text : ""; *at != '\0';) {
        size_t size = strcspn(at, " ");
        if (size > 0 && !find_protocol((struct bytes){at, size}, &without))
            return refuse(error,
                          "tls-protocols: '%.*s' is not one of TLSv1, TLSv1.1, TLSv1.2 and TLSv1.3",
                          (int)size, at);
        at += size;
        at += strspn(at, " ");
    }
    SSL_CTX_set_options(ssl, without);
    return true;
}

static int give_password(char *into, int room, int writes, void *password) {
    (void)writes;
    size_t size = strlen(password);
    if (size > (size_t)room) return -1;
    memcpy(into, password, size);
    return (int)size;
}

static bool load_certificate(SSL_CTX *ssl, const struct tls_settings *settings,
                             struct buffer *error) {
    const char *certificate = settings->certificate, *key = settings->key;
    const char *prefix = settings->is_client_certificate ? "tls-client" : "tls";
    if (!is_given(certificate)) return refuse(error, "%s-cert-file is required for TLS", prefix);
    if (!is_given(key)) return refuse(error, "%s-key-file is required for TLS", prefix);
    SSL_CTX_set_default_passwd_cb(ssl, give_password);
    SSL_CTX_set_default_passwd_cb_userdata(ssl, (void *)(uintptr_t)settings->key_password);
    if (SSL_CTX_use_certificate_chain_file(ssl, certificate) != 1)
        return refuse(error, "%s-cert-file %s: %s", prefix, certificate,
                      reason_of_file(certificate, PEM_CERTIFICATE, NULL).text);
    if (SSL_CTX_use_PrivateKey_file(ssl, key, SSL_FILETYPE_PEM) != 1 &&
        ERR_GET_LIB(ERR_peek_error()) != ERR_LIB_X509) {
        char locked[96];
        snprintf(locked, sizeof(locked), "the key is encrypted, and %s-key-file-pass is %s", prefix,
                 is_given(settings->key_password) ? "wrong" : "not set");
        return refuse(error, "%s-key-file %s: %s", prefix, key,
                      reason_of_file(key, PEM_KEY, locked).text);
    }
    /* Also for an EC key beside an RSA certificate, which OpenSSL loads without an error. */
    if (SSL_CTX_check_private_key(ssl) != 1)
        return refuse(error, "%s-key-file %s does not match the certificate %s", prefix, key,
                      certificate);
    SSL_CTX_set_default_passwd_cb_userdata(ssl, NULL);
    return true;
}

/* OpenSSL discards a certificate that fails verification; tls_describe_names() needs it. */
static int keep_rejected(int is_valid, X509_STORE_CTX *store) {
    if (is_valid) return is_valid;
    const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls *tls = BIO_get_data(SSL_get_rbio(ssl));
    X509 *certificate = X509_STORE_CTX_get0_cert(store);
    if (tls->rejected == NULL && certificate != NULL && X509_up_ref(certificate) == 1)
        tls->rejected = certificate;
    return is_valid;
}

static bool load_authorities(SSL_CTX *ssl, const struct tls_settings *settings,
                             struct buffer *error) {
    const char *file = or_null(settings->authorities);
    const char *directory = or_null(settings->authorities_directory);
    int mode = SSL_VERIFY_NONE;
    if (settings->authentication != TLS_CLIENTS_NEED_NONE) mode = SSL_VERIFY_PEER;
    if (settings->authentication == TLS_CLIENTS_NEED_CERTIFICATE)
        mode |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    SSL_CTX_set_verify(ssl, mode, keep_rejected);
    if (file == NULL && directory == NULL) {
        if (mode == SSL_VERIFY_NONE) return true;
        return refuse(error,
                      "%s requires a CA: set tls-ca-cert-file or tls-ca-cert-dir, or set it to no",
                      settings->directive);
    }
    if (SSL_CTX_load_verify_locations(ssl, file, directory) == 1) return true;
    if (file == NULL)
        return refuse(error, "tls-ca-cert-dir %s: %s", directory, reason_of_failure());
    return refuse(error, "tls-ca-cert-file %s: %s", file,
                  reason_of_file(file, PEM_CERTIFICATE, NULL).text);
}

static bool load_groups(SSL_CTX *ssl, const char *path, struct buffer *error) {
    if (!is_given(path)) return SSL_CTX_set_dh_auto(ssl, 1) == 1;
    BIO *file = BIO_new_file(path, "r");
    EVP_PKEY *parameters = file == NULL ? NULL : PEM_read_bio_Parameters(file, NULL);
    BIO_free(file);
    if (parameters == NULL || SSL_CTX_set0_tmp_dh_pkey(ssl, parameters) != 1) {
        EVP_PKEY_free(parameters);
        return refuse(error, "tls-dh-params-file %s: %s", path,
                      reason_of_file(path, PEM_PARAMETERS, NULL).text);
    }
    return true;
}

static bool choose_ciphers(SSL_CTX *ssl, const struct tls_settings *settings,
                           struct buffer *error) {
    if (is_given(settings->ciphers) && SSL_CTX_set_cipher_list(ssl, settings->ciphers) != 1)
        return refuse(error, "tls-ciphers %s: %s", settings->ciphers, reason_of_failure());
    if (is_given(settings->suites) && SSL_CTX_set_ciphersuites(ssl, settings->suites) != 1)
        return refuse(error, "tls-ciphersuites %s: %s", settings->suites, reason_of_failure());
    if (settings->prefers_own_ciphers) SSL_CTX_set_options(ssl, SSL_OP_CIPHER_SERVER_PREFERENCE);
    return true;
}

/* Without an id of its context no session with a client's certificate could be taken up again. */
static void remember_sessions(SSL_CTX *ssl, const struct tls_settings *settings) {
    static const unsigned char id[] = "hamok";
    if (!settings->remembers_sessions) {
        SSL_CTX_set_options(ssl, SSL_OP_NO_TICKET);
        SSL_CTX_set_num_tickets(ssl, 0);
        SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
        return;
    }
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_SERVER);
    SSL_CTX_sess_set_cache_size(ssl, settings->sessions_max);
    SSL_CTX_set_timeout(ssl, settings->session_seconds);
    SSL_CTX_set_session_id_context(ssl, id, sizeof(id) - 1);
}

struct tls_context *tls_context_create(const struct tls_settings *settings, struct buffer *error) {
    ERR_clear_error();
    SSL_CTX *ssl = SSL_CTX_new(TLS_method());
    CHECK(ssl != NULL && socket_method() != NULL);
    SSL_CTX_set_options(ssl, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION |
                                 SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
    remember_sessions(ssl, settings);
    if (choose_protocols(ssl, settings->protocols, error) &&
        load_certificate(ssl, settings, error) && load_authorities(ssl, settings, error) &&
        choose_ciphers(ssl, settings, error) && load_groups(ssl, settings->groups, error)) {
        struct tls_context *context = memory_allocate(sizeof(*context));
        context->ssl = ssl;
        context->chain_expiry =
            certificate_chain_expiry(ssl, or_null(settings->authorities_directory));
        return context;
    }
    SSL_CTX_free(ssl);
    return NULL;
}

static void free_session(void *ssl, void *session, CRYPTO_EX_DATA *data, int index, long number,
                         void *pointer) {
    (void)ssl, (void)data, (void)index, (void)number, (void)pointer;
    SSL_SESSION_free(session);
}

/* Where an adopted context keeps its last session; -1 before the first such context. */
static int session_index = -1;

/* Only that of a full handshake, so that certificates are verified again when it has expired. */
static int keep_session(SSL *ssl, SSL_SESSION *session) {
    if (SSL_session_reused(ssl) == 1) return 0;
    SSL_CTX *context = SSL_get_SSL_CTX(ssl);
    SSL_SESSION_free(SSL_CTX_get_ex_data(context, session_index));
    CHECK(SSL_CTX_set_ex_data(context, session_index, SSL_SESSION_dup(session)) == 1);
    return 0;
}

struct tls_context *tls_context_adopt(SSL_CTX *ssl) {
    struct tls_context *context = memory_allocate_zeroed(sizeof(*context));
    context->ssl = ssl;
    SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_verify(ssl, SSL_CTX_get_verify_mode(ssl), keep_rejected);
    if (session_index < 0)
        session_index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, free_session);
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL);
    SSL_CTX_sess_set_new_cb(ssl, keep_session);
    return context;
}

void tls_context_destroy(struct tls_context *context) {
    if (context == NULL) return;
    SSL_CTX_free(context->ssl);
    memory_release(context);
}

struct tls_context *tls_context_share(const struct tls_context *context) {
    struct tls_context *shared = memory_allocate(sizeof(*shared));
    CHECK(SSL_CTX_up_ref(context->ssl) == 1);
    *shared = *context;
    return shared;
}

const struct chain_expiry *tls_context_chain_expiry(const struct tls_context *context) {
    return &context->chain_expiry;
}

const char *tls_context_problem(const struct tls_context *context, bool as_client) {
    return certificate_chain_problem(context->ssl, as_client);
}

static bool is_named(X509 *certificate, const char *host) {
    return certificate != NULL && (X509_check_ip_asc(certificate, host, 0) == 1 ||
                                   X509_check_host(certificate, host, 0, 0, NULL) == 1);
}

bool tls_context_is_named(const struct tls_context *context, const char *host) {
    return is_named(SSL_CTX_get0_certificate(context->ssl), host);
}

int64_t tls_context_expiry(const struct tls_context *context) {
    return certificate_unix_time(X509_get0_notAfter(SSL_CTX_get0_certificate(context->ssl)));
}

int64_t tls_context_valid_from(const struct tls_context *context) {
    return certificate_unix_time(X509_get0_notBefore(SSL_CTX_get0_certificate(context->ssl)));
}

/* --- one connection ----------------------------------------------------------------------------
 */

static struct tls *create(const struct tls_context *context, int fd) {
    struct tls *tls = memory_allocate_zeroed(sizeof(*tls));
    BIO *bio = BIO_new(socket_method());
    tls->fd = fd;
    tls->ssl = SSL_new(context->ssl);
    CHECK(tls->ssl != NULL && bio != NULL);
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(tls->ssl, bio, bio);
    return tls;
}

struct tls *tls_create(const struct tls_context *context, int fd) {
    struct tls *tls = create(context, fd);
    SSL_set_accept_state(tls->ssl);
    return tls;
}

/* A resumed session skips the check of the host. OpenSSL uses a session once, so it gets a copy. */
static void resume_session(SSL *ssl, const char *host) {
    SSL_SESSION *kept =
        session_index < 0 ? NULL : SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), session_index);
    if (kept == NULL || !is_named(SSL_SESSION_get0_peer(kept), host)) return;
    SSL_SESSION *copy = SSL_SESSION_dup(kept);
    (void)SSL_set_session(ssl, copy);
    SSL_SESSION_free(copy);
}

struct tls *tls_dial(const struct tls_context *context, int fd, const char *host) {
    struct tls *tls = create(context, fd);
    SSL_set_connect_state(tls->ssl);
    resume_session(tls->ssl, host);
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls->ssl), host) == 1) return tls;
    CHECK(SSL_set1_host(tls->ssl, host) == 1 && SSL_set_tlsext_host_name(tls->ssl, host) == 1);
    return tls;
}

bool tls_is_dialled(const struct tls *tls) {
    return SSL_is_server(tls->ssl) == 0;
}

void tls_destroy(struct tls *tls) {
    if (tls == NULL) return;
    if (tls->problem == 0 && SSL_is_init_finished(tls->ssl)) SSL_shutdown(tls->ssl);
    ERR_clear_error();
    SSL_free(tls->ssl);
    X509_free(tls->rejected);
    buffer_clear(&tls->out);
    memory_release(tls);
}

enum tls_progress tls_greet(struct tls *tls, struct buffer *reason) {
    ERR_clear_error();
    int done = SSL_do_handshake(tls->ssl);
    bool waits = done != 1 && SSL_get_error(tls->ssl, done) == SSL_ERROR_WANT_READ;
    if ((done == 1 || waits) && flush(tls)) {
        if (tls->out.size > 0) return TLS_WANTS_ROOM;
        if (waits) return TLS_WANTS_INPUT;
        /* Not before: what follows the handshake belongs to the next thread, and its poll. */
        SSL_set_read_ahead(tls->ssl, 1);
        return TLS_DONE;
    }
    const char *text = reason_of_failure();
    if (tls->problem != 0) text = strerror(tls->problem);
    if (tls->has_ended)
        text = tls_is_dialled(tls) ? "connection closed" : "the client closed the connection";
    buffer_append_format(reason, "%s", text);
    long verdict = SSL_get_verify_result(tls->ssl);
    if (verdict != X509_V_OK)
        buffer_append_format(reason, ": %s", X509_verify_cert_error_string(verdict));
    ERR_clear_error();
    return TLS_FAILED;
}

bool tls_is_named(const struct tls *tls, const char *host) {
    return is_named(SSL_get0_peer_certificate(tls->ssl), host);
}

static bool append_common_name(const X509 *certificate, struct buffer *name) {
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    unsigned char *text = NULL;
    int size = at < 0 ? -1
                      : ASN1_STRING_to_UTF8(
                            &text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    if (size > 0) buffer_append(name, (const char *)text, (size_t)size);
    OPENSSL_free(text);
    ERR_clear_error();
    return size > 0;
}

/* Only the kinds that a host is matched against. */
static void append_alternative_name(const GENERAL_NAME *name, struct buffer *out) {
    if (name->type == GEN_DNS) {
        buffer_append_format(out, "DNS:");
        buffer_append(out, (const char *)ASN1_STRING_get0_data(name->d.dNSName),
                      (size_t)ASN1_STRING_length(name->d.dNSName));
        buffer_append_format(out, ", ");
    } else if (name->type == GEN_IPADD) {
        char text[INET6_ADDRSTRLEN];
        int size = ASN1_STRING_length(name->d.iPAddress);
        if (size != sizeof(struct in_addr) && size != sizeof(struct in6_addr)) return;
        inet_ntop(size == sizeof(struct in_addr) ? AF_INET : AF_INET6,
                  ASN1_STRING_get0_data(name->d.iPAddress), text, sizeof(text));
        buffer_append_format(out, "IP:%s, ", text);
    }
}

static void append_names(const X509 *certificate, struct buffer *out) {
    enum { NAMES_BYTES_MAX = 240 };
    struct buffer text = {0};
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
        append_alternative_name(sk_GENERAL_NAME_value(names, i), &text);
    GENERAL_NAMES_free(names);
    buffer_append_format(&text, "CN:");
    if (!append_common_name(certificate, &text)) buffer_append_format(&text, "(none)");
    for (size_t i = 0; i < text.size && i < NAMES_BYTES_MAX; i++)
        buffer_append_byte(out, text.data[i] >= ' ' && text.data[i] <= '~' ? text.data[i] : '?');
    if (text.size > NAMES_BYTES_MAX) buffer_append_format(out, "...");
    buffer_clear(&text);
}

void tls_describe_names(const struct tls *tls, const char *host, struct buffer *out) {
    const X509 *other = tls->rejected != NULL ? tls->rejected : SSL_get0_peer_certificate(tls->ssl);
    if (host != NULL) buffer_append_format(out, "expected name %s; ", host);
    if (other == NULL && SSL_get_certificate(tls->ssl) == NULL) {
        buffer_append_format(out, "no certificate received");
        return;
    }
    buffer_append_format(out, other != NULL
                                  ? "its certificate names "
                                  : "no certificate received; this node's certificate names ");
    append_names(other != NULL ? other : SSL_get_certificate(tls->ssl), out);
}

bool tls_peer_name(const struct tls *tls, struct buffer *name) {
    const X509 *certificate = SSL_get0_peer_certificate(tls->ssl);
    return certificate != NULL && SSL_get_verify_result(tls->ssl) == X509_V_OK &&
           append_common_name(certificate, name);
}

/* Of a call that has given nothing: as read() and send() say it. */
static ssize_t failure(struct tls *tls) {
    int why = SSL_get_error(tls->ssl, 0);
    if (why == SSL_ERROR_ZERO_RETURN) return 0;
    if (why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE)
        errno = EAGAIN;
    else
        errno = tls->problem != 0 ? tls->problem : EPROTO;
    return -1;
}

ssize_t tls_read(struct tls *tls, char *at, size_t room) {
    size_t total = 0, count = 0;
    ERR_clear_error();
    do {
        if (SSL_read_ex(tls->ssl, at + total, room - total, &count) != 1) break;
        total += count;
    } while (total < room && total < TURN_BYTES_MAX && SSL_has_pending(tls->ssl) == 1);
    /* What is pending may be half a record. Then the next call gives nothing, and the one after
     * that, when a poll has told of more, asks the socket for the rest. */
    tls->uses_up = total > 0 && SSL_has_pending(tls->ssl) == 1;
    return total > 0 ? (ssize_t)total : failure(tls);
}

ssize_t tls_peek(struct tls *tls, char *at, size_t room) {
    size_t count = 0;
    ERR_clear_error();
    return SSL_peek_ex(tls->ssl, at, room, &count) == 1 ? (ssize_t)count : failure(tls);
}

bool tls_is_at_end(struct tls *tls) {
    char byte;
    ssize_t count = tls_peek(tls, &byte, 1);
    return count == 0 || (count < 0 && errno != EAGAIN);
}

/* --- writing ------------------------------------------------------------------------------------
 */

struct spans {
    struct iovec *at;
    size_t count;
};

static size_t size_of(const struct spans *spans) {
    size_t size = 0;
    for (size_t i = 0; i < spans->count; i++)
        size += spans->at[i].iov_len;
    return size;
}

static void forget(struct spans *spans, size_t size) {
    while (spans->count > 0 && size >= spans->at->iov_len) {
        size -= spans->at->iov_len;
        spans->at++;
        spans->count--;
    }
    if (size == 0) return;
    spans->at->iov_base = (char *)spans->at->iov_base + size;
    spans->at->iov_len -= size;
}

/* What the next record holds: of one span as it lies there, of several small ones their copy. */
static struct bytes next_record(const struct spans *spans, char copy[static RECORD_BYTES_MAX]) {
    const struct iovec *first = spans->at;
    if (spans->count == 1 || first->iov_len >= RECORD_BYTES_MAX) {
        size_t size = first->iov_len < RECORD_BYTES_MAX ? first->iov_len : RECORD_BYTES_MAX;
        return bytes_of(first->iov_base, size);
    }
    size_t size = 0;
    for (size_t i = 0; i < spans->count && size < RECORD_BYTES_MAX; i++) {
        size_t room = RECORD_BYTES_MAX - size, piece = spans->at[i].iov_len;
        if (piece > room) piece = room;
        memcpy(copy + size, spans->at[i].iov_base, piece);
        size += piece;
    }
    return bytes_of(copy, size);
}

/* What goes into one send(): several records are gathered. */
static size_t write_some(struct tls *tls, struct spans *spans, size_t size) {
    char copy[RECORD_BYTES_MAX];
    size_t total = 0, count = 0;
    if (size > SEND_BYTES_MAX) size = SEND_BYTES_MAX;
    tls->gathers = size > RECORD_BYTES_MAX;
    if (tls->gathers) (void)buffer_reserve(&tls->out, size + SEND_OVERHEAD_BYTES);
    while (total < size) {
        struct bytes record = next_record(spans, copy);
        if (SSL_write_ex(tls->ssl, record.data, record.size, &count) != 1) break;
        forget(spans, count);
        total += count;
    }
    tls->gathers = false;
    return total;
}

ssize_t tls_write(struct tls *tls, struct iovec *at, size_t count) {
    struct spans spans = {.at = at, .count = count};
    size_t total = 0, size = size_of(&spans);
    if (!flush(tls)) {
        errno = tls->problem;
        return -1;
    }
    if (tls->out.size > 0) {
        errno = EAGAIN;
        return -1;
    }
    ERR_clear_error();
    while (total < size && total < TURN_BYTES_MAX && tls->out.size == 0) {
        size_t taken = write_some(tls, &spans, size - total);
        total += taken;
        /* Otherwise the end of each send() would become a short TCP segment of its own. */
        tls->has_more = total < size && total < TURN_BYTES_MAX;
        bool continues = taken > 0 && flush(tls);
        tls->has_more = false;
        if (!continues) break;
    }
    return total > 0 || size == 0 ? (ssize_t)total : failure(tls);
}

/* That the other side has said goodbye is to be read, too. */
bool tls_has_input(const struct tls *tls) {
    return SSL_has_pending(tls->ssl) == 1 ||
           (SSL_get_shutdown(tls->ssl) & SSL_RECEIVED_SHUTDOWN) != 0;
}

bool tls_is_unsent(const struct tls *tls) {
    return tls->out.size > 0;
}
