/* generate.c: the command line of the generated command test. Each seed runs in a child process, so
 * that its last commands can be printed after any kind of crash. */
#include <getopt.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/number.h"
#include "tests/generator/run.h"

static const char usage[] =
    "usage: generate [--seed N] [--seconds N] [--units N] [--trace]\n"
    "  --seed N     the first seed (default 1)\n"
    "  --seconds N  starts further seeds until this time has passed, also after a failure\n"
    "  --units N    random units of each seed, after its coverage is complete (default 0)\n"
    "  --trace      prints every request and reply\n";

static uint64_t number_argument(void) {
    int64_t value;
    if (number_parse_i64(bytes_of_text(optarg), &value) && value >= 0) return (uint64_t)value;
    fputs(usage, stderr);
    exit(2);
}

static void read_options(int argc, char **argv, struct run_options *options, uint64_t *seconds) {
    static const struct option names[] = {{"seed", required_argument, NULL, 's'},
                                          {"seconds", required_argument, NULL, 'd'},
                                          {"units", required_argument, NULL, 'u'},
                                          {"trace", no_argument, NULL, 't'},
                                          {0}};
    int letter;
    // NOLINTNEXTLINE(concurrency-mt-unsafe): the program has one thread
    while ((letter = getopt_long(argc, argv, "", names, NULL)) != -1 && letter != '?') {
        if (letter == 's') options->seed = number_argument();
        if (letter == 'd') *seconds = number_argument();
        if (letter == 'u') options->random_units = number_argument();
        if (letter == 't') options->traces = true;
    }
    if (letter == -1 && optind == argc) return;
    fputs(usage, stderr);
    exit(2);
}

static bool passes(const struct run_options *options, struct run_report *report) {
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        run_seed(options, report);
        exit(0); /* Not _exit(): LeakSanitizer checks here. */
    }
    int status;
    CHECK(waitpid(child, &status, 0) == child);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

static bool try_seed(const struct run_options *options) {
    struct run_report *report =
        mmap(NULL, sizeof(*report), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(report != MAP_FAILED);
    bool has_passed = passes(options, report);
    if (!has_passed) {
        printf("The last requests:\n");
        history_print(&report->history, HISTORY_ENTRIES, stdout);
        printf("To repeat it: generate --seed %llu --units %llu --trace\n",
               (unsigned long long)options->seed, (unsigned long long)options->random_units);
    }
    printf("seed %llu %s: %llu commands and %llu calls by scripts in %llu units, "
           "%llu goals, %llu snapshots, %llu restarts; "
           "largest step %llu KiB, %llu ms\n",
           (unsigned long long)options->seed, has_passed ? "ok" : "FAILED",
           (unsigned long long)report->commands, (unsigned long long)report->script_calls,
           (unsigned long long)report->units, (unsigned long long)report->goals,
           (unsigned long long)report->snapshots, (unsigned long long)report->restarts,
           (unsigned long long)report->largest.bytes >> 10,
           (unsigned long long)report->largest.cpu_us / 1000);
    munmap(report, sizeof(*report));
    return has_passed;
}

int main(int argc, char **argv) {
    struct run_options options = {.seed = 1};
    uint64_t seconds = 0;
    read_options(argc, argv, &options, &seconds);
    setvbuf(stdout, NULL, _IOLBF, 0);
    time_t end = time(NULL) + (time_t)seconds;
    unsigned passed = 0, failed = 0;
    do {
        if (try_seed(&options))
            passed++;
        else
            failed++;
        options.seed++;
    } while (time(NULL) < end);
    printf("%u passed, %u failed\n", passed, failed);
    return failed > 0;
}
