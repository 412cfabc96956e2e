/* tool.h: arguments, errors, time and loopback sockets for the programs `load` and `delay`. */
#pragma once

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/number.h"

PRINTF_LIKE(1, 2) __attribute__((noreturn)) static inline void tool_exit(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    (void)vfprintf(stderr, format, arguments);
    va_end(arguments);
    (void)fputc('\n', stderr);
    exit(1);
}

__attribute__((noreturn)) static inline void tool_fail(const char *call) {
    tool_exit("%s: %s", call, strerror(errno));
}

static inline uint64_t tool_number(const char *text, uint64_t max) {
    uint64_t value = 0;
    if (!number_parse_u64(bytes_of_text(text), &value) || value == 0 || value > max)
        tool_exit("%s is not a number from 1 to %llu", text, (unsigned long long)max);
    return value;
}

static inline uint64_t tool_now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static inline struct timespec tool_timespec(uint64_t ns) {
    return (struct timespec){(time_t)(ns / 1000000000), (long)(ns % 1000000000)};
}

/* A TCP socket without Nagle's algorithm. Accepted sockets inherit that. */
static inline int tool_socket(void) {
    int descriptor = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    if (descriptor < 0) tool_fail("socket");
    if (setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0)
        tool_fail("setsockopt");
    return descriptor;
}

/* Connects to 127.0.0.1. Returns -1 on failure. */
static inline int tool_connect(uint16_t port) {
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int descriptor = tool_socket();
    if (connect(descriptor, (struct sockaddr *)&address, sizeof(address)) == 0) return descriptor;
    close(descriptor);
    return -1;
}
