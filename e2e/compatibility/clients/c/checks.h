/* Runs the checks that pytest selects. clients/check_program.py describes the protocol. */
#ifndef CHECKS_H
#define CHECKS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

constexpr int WAIT_TIMEOUT_MS = 60'000;

static jmp_buf check_jump;
static char failure_reason[600];

/* Aborts the current check and marks it as failed. */
[[noreturn, gnu::format(printf, 1, 2)]] static void fail_check(const char *format, ...) {
    va_list arguments;
    va_start(arguments);
    vsnprintf(failure_reason, sizeof failure_reason, format, arguments);
    va_end(arguments);
    longjmp(check_jump, 1);
}

static void run_check(const char *description, void (*body)(const void *), const void *arg) {
    char command[16];
    printf("check %s\n", description);
    fflush(stdout);
    if (!fgets(command, sizeof command, stdin) || strcmp(command, "run\n") != 0) return;
    if (setjmp(check_jump) == 0) {
        body(arg);
        printf("ok\n");
    } else {
        printf("FAIL %s\n", failure_reason);
    }
    fflush(stdout);
}

static void expect_number(const char *what, int64_t expected, int64_t actual) {
    if (expected != actual)
        fail_check("%s: expected %lld, got %lld", what, (long long)expected, (long long)actual);
}

static void expect_text(const char *what, const char *expected, const char *actual) {
    if (strcmp(expected, actual ? actual : "(null)") != 0)
        fail_check("%s: expected %.200s, got %.200s", what, expected, actual ? actual : "(null)");
}

static void expect_bytes(const char *what, const void *expected, size_t length, const void *actual,
                         size_t actual_length) {
    if (length != actual_length || (length && memcmp(expected, actual, length) != 0))
        fail_check("%s: contents differ (expected %zu bytes, got %zu)", what, length,
                   actual_length);
}

static int64_t now_ms(clockid_t clock) {
    struct timespec at;
    clock_gettime(clock, &at);
    return (int64_t)at.tv_sec * 1000 + at.tv_nsec / 1000000;
}

/* Loop condition for polling: `while (keep_waiting(...)) { retry; }`. Returns false once `done`
 * is true, and fails the check if WAIT_TIMEOUT_MS have elapsed since `since`. */
static bool keep_waiting(const char *what, int64_t since, bool done) {
    if (done) return false;
    if (now_ms(CLOCK_MONOTONIC) - since > WAIT_TIMEOUT_MS)
        fail_check("timed out after %d s waiting until: %s", WAIT_TIMEOUT_MS / 1000, what);
    return true;
}

/* Returns a topic or group name that is unique across runs. The string is never freed. */
static char *unique_name(const char *hint) {
    static int names;
    struct timespec at;
    char *text = malloc(200);
    clock_gettime(CLOCK_REALTIME, &at);
    snprintf(text, 200, "c-%llx%09lx-%s-%d", (unsigned long long)at.tv_sec, at.tv_nsec, hint,
             ++names);
    return text;
}

/* Returns incompressible pseudorandom bytes that are the same in every run. */
static char *random_bytes(size_t length) {
    uint32_t state = 0x9e3779b9;
    char *bytes = malloc(length + 1);
    for (size_t i = 0; i < length; i++) {
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        bytes[i] = (char)state;
    }
    return bytes;
}

#endif
