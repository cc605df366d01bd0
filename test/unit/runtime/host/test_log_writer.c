#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/logger.h"
#include "host/log_writer.h"

#define LINES_MANY 20000 /* far more than a pipe and the buffers hold */

struct pipe_log {
    int read_fd, write_fd;
    struct log_writer *writer;
};

static void pipe_log_open(struct pipe_log *p)
{
    int fds[2];
    assert_int_equal(pipe(fds), 0);
    *p = (struct pipe_log){.read_fd = fds[0], .write_fd = fds[1]};
    assert_int_equal(log_writer_create(fds[1], fds[1], &p->writer), 0);
    logger_set_sink(log_writer_line, p->writer);
}

static void *free_writer(void *argument)
{
    struct pipe_log *p = argument;
    log_writer_free(p->writer);
    close(p->write_fd);
    return NULL;
}

/* Drains the log into `numbers`: each line's number, or -n where n lines were dropped. Returns the
 * count. */
static unsigned read_all(struct pipe_log *p, int numbers[LINES_MANY], uint64_t *ret_told)
{
    pthread_t thread;
    char line[LOG_LINE_BYTES_MAX];
    unsigned count = 0;
    logger_set_sink(NULL, NULL);
    pthread_create(&thread, NULL, free_writer, p);
    FILE *file = fdopen(p->read_fd, "r");
    *ret_told = 0;
    while (fgets(line, sizeof(line), file) != NULL) {
        unsigned long told;
        const char *dropped = strstr(line, "log_lines_dropped count=");
        if (dropped != NULL) {
            assert_int_equal(sscanf(dropped, "log_lines_dropped count=%lu", &told), 1);
            *ret_told += told;
            numbers[count++] = -(int)told;
        } else {
            assert_int_equal(sscanf(line, "%*s notice line number=%d", &numbers[count++]), 1);
        }
    }
    fclose(file);
    pthread_join(thread, NULL);
    return count;
}

static void test_who_logs_never_waits_for_the_reader(void **state)
{
    static int numbers[LINES_MANY];
    struct pipe_log p;
    uint64_t told;
    pipe_log_open(&p);
    for (int i = 0; i < LINES_MANY; i++)
        log_event(LOG_NOTICE, "line", "number=%d", i); /* must not block on the full pipe */
    assert_false(log_writer_wait(p.writer, 10));
    uint64_t dropped = log_writer_dropped(p.writer);
    assert_in_range(dropped, 1, LINES_MANY - 1);
    unsigned count = read_all(&p, numbers, &told);
    assert_int_equal(told, dropped);
    int next = 0;
    for (unsigned i = 0; i < count; i++) {
        if (numbers[i] >= 0)
            assert_int_equal(numbers[i], next);
        next += numbers[i] < 0 ? -numbers[i] : 1; /* each gap is reported in place */
    }
    assert_int_equal(next, LINES_MANY);
}

static void test_the_last_lines_are_written(void **state)
{
    static int numbers[LINES_MANY];
    struct pipe_log p;
    uint64_t told;
    pipe_log_open(&p);
    for (int i = 0; i < 100; i++)
        log_event(LOG_NOTICE, "line", "number=%d", i);
    assert_true(log_writer_wait(p.writer, 60000));
    char bytes[100 * 60];
    fcntl(p.read_fd, F_SETFL, O_NONBLOCK);
    ssize_t n = read(p.read_fd, bytes, sizeof(bytes) - 1);
    assert_true(n > 0 && bytes[n - 1] == '\n');
    bytes[n] = '\0';
    assert_non_null(strstr(bytes, "number=99\n"));
    assert_int_equal(read_all(&p, numbers, &told), 0);
}

/* A blocked stream of human-readable messages does not delay log lines that go elsewhere. */
static void test_people_who_do_not_read_hold_up_no_lines(void **state)
{
    int people[2], lines[2];
    char byte = 0, bytes[200];
    assert_int_equal(pipe(people) + pipe(lines), 0);
    fcntl(people[1], F_SETFL, O_NONBLOCK);
    while (write(people[1], &byte, 1) == 1) {
    }
    fcntl(people[1], F_SETFL, 0);
    struct log_writer *w;
    assert_int_equal(log_writer_create(lines[1], people[1], &w), 0);
    log_writer_tell(w, "hello\n", 6);
    log_writer_line(w, LOG_NOTICE, "line\n", 5);
    assert_int_equal(read(lines[0], bytes, sizeof(bytes)), 5);
    log_writer_free(w);
    for (int i = 0; i < 2; i++) {
        close(people[i]);
        close(lines[i]);
    }
}

static sem_t held, released;

static void stand_still(void)
{
    sem_post(&held);
    sem_wait(&released);
}

/* Blocks the writer thread until `released` is posted, so that the buffer is not drained. */
static void hold_thread(struct pipe_log *p)
{
    sem_init(&held, 0, 0);
    sem_init(&released, 0, 0);
    log_writer_call(p->writer, stand_still);
    sem_wait(&held);
}

/* A flood of optional lines leaves space for required lines, without which a request is refused. */
static void test_needed_lines_have_room(void **state)
{
    struct pipe_log p;
    pthread_t thread;
    char line[1024], bytes[4096];
    memset(line, 'x', sizeof(line));
    pipe_log_open(&p);
    logger_set_sink(NULL, NULL);
    log_writer_insist(p.writer);
    hold_thread(&p);
    while (log_writer_give(p.writer, line, sizeof(line), false)) {
    }
    for (unsigned i = 0; i < LOG_WRITER_BYTES / 4 / sizeof(line); i++)
        assert_true(log_writer_give(p.writer, line, sizeof(line), true));
    assert_false(log_writer_give(p.writer, line, sizeof(line), false));
    sem_post(&released);
    pthread_create(&thread, NULL, free_writer, &p);
    while (read(p.read_fd, bytes, sizeof(bytes)) > 0) {
    }
    pthread_join(thread, NULL);
    close(p.read_fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_who_logs_never_waits_for_the_reader),
        cmocka_unit_test(test_the_last_lines_are_written),
        cmocka_unit_test(test_people_who_do_not_read_hold_up_no_lines),
        cmocka_unit_test(test_needed_lines_have_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
