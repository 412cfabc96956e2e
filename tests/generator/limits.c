/* limits.c: see limits.h. */
#include "tests/generator/limits.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"

static int64_t grown, peak, growth_max = INT64_MAX; /* bytes since limits_begin() */
static uint64_t began_us;

void fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fflush(stdout);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
    abort();
}

static uint64_t cpu_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static void on_cpu_limit(int signal) {
    static const char text[] = "the step exceeds its CPU time limit\n";
    (void)signal;
    (void)!write(STDERR_FILENO, text, sizeof(text) - 1);
    abort();
}

static void set_timer(uint64_t us) {
    struct itimerval timer = {.it_value = {(time_t)(us / 1000000), (suseconds_t)(us % 1000000)}};
    CHECK(setitimer(ITIMER_VIRTUAL, &timer, NULL) == 0);
}

void limits_begin(struct usage allowed) {
    grown = peak = 0;
    growth_max = (int64_t)allowed.bytes;
    began_us = cpu_us();
    signal(SIGVTALRM, on_cpu_limit);
    set_timer(allowed.cpu_us);
}

struct usage limits_end(void) {
    set_timer(0);
    growth_max = INT64_MAX;
    return (struct usage){(uint64_t)peak, cpu_us() - began_us};
}

/* --- the allocator ---------------------------------------------------------------------------- */

static void admit(size_t size) {
    if (growth_max == INT64_MAX) return;
    if (size > INT64_MAX / 2 || grown + (int64_t)size > growth_max)
        fail("the step exceeds its memory limit of %lld bytes: it has %lld and allocates %zu",
             (long long)growth_max, (long long)grown, size);
}

static void *count(void *memory) {
    grown += (int64_t)memory_usable_size(memory);
    if (grown > peak) peak = grown;
    return memory;
}

static void discount(void *memory) {
    if (memory != NULL) grown -= (int64_t)memory_usable_size(memory);
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker chooses these names. */
void *__real_memory_allocate(size_t size), *__wrap_memory_allocate(size_t size);
void *__real_memory_allocate_aligned(size_t size), *__wrap_memory_allocate_aligned(size_t size);
void *__real_memory_allocate_zeroed(size_t size), *__wrap_memory_allocate_zeroed(size_t size);
void *__real_memory_resize(void *memory, size_t size);
void *__wrap_memory_resize(void *memory, size_t size);
void __real_memory_release(void *memory), __wrap_memory_release(void *memory);

void *__wrap_memory_allocate(size_t size) {
    admit(size);
    return count(__real_memory_allocate(size));
}

void *__wrap_memory_allocate_aligned(size_t size) {
    admit(size);
    return count(__real_memory_allocate_aligned(size));
}

void *__wrap_memory_allocate_zeroed(size_t size) {
    admit(size);
    return count(__real_memory_allocate_zeroed(size));
}

void *__wrap_memory_resize(void *memory, size_t size) {
    discount(memory);
    admit(size);
    return count(__real_memory_resize(memory, size));
}

void __wrap_memory_release(void *memory) {
    discount(memory);
    __real_memory_release(memory);
}
/* NOLINTEND(bugprone-reserved-identifier) */
