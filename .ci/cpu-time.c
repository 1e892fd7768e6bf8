// Runs a test for nextest, and appends a line with its CPU seconds, its seconds on the clock, its program and its name to FILE:
//
//     cpu-time FILE PROGRAM ARGUMENT...
//
// `time` would miss the children of the processes that a test kills, and Python takes longer to start than most tests to run.

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

static double seconds(struct timeval time) {
    return time.tv_sec + time.tv_usec / 1e6;
}

static double now(void) {
    struct timeval time;
    gettimeofday(&time, NULL);
    return seconds(time);
}

static _Noreturn void fail(const char *what) {
    perror(what);
    exit(127);
}

int main(int count, char **arguments) {
    if (count < 3) {
        fputs("usage: cpu-time FILE PROGRAM ARGUMENT...\n", stderr);
        return 2;
    }
    // Orphans become children of this process, so their time counts too.
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    double start = now();
    pid_t test = fork();
    if (test == 0) execvp(arguments[2], arguments + 2);
    if (test <= 0) fail(arguments[2]);
    int status;
    for (pid_t ended; (ended = wait(&status)) != test;) {
        if (ended < 0) fail("wait");
    }
    while (waitpid(-1, NULL, WNOHANG) > 0) {}

    const char *program = getenv("NEXTEST_BINARY_ID");
    const char *name = getenv("NEXTEST_TEST_NAME");
    // There is no name while nextest lists the tests.
    if (program && name) {
        struct rusage usage;
        getrusage(RUSAGE_CHILDREN, &usage);
        FILE *file = fopen(arguments[1], "a");
        if (!file) fail(arguments[1]);
        fprintf(file, "%.3f %.3f %s %s\n", seconds(usage.ru_utime) + seconds(usage.ru_stime), now() - start, program, name);
        if (fclose(file)) fail(arguments[1]);
    }
    if (WIFEXITED(status)) return WEXITSTATUS(status);
    raise(WTERMSIG(status));
    return 128 + WTERMSIG(status);
}
