#include "client/question.h"

#include <stdio.h>
#include <unistd.h>

#include "base/buffer.h"
#include "client/interrupt.h"

#define PROMPT           "Go on? [y/N] "
#define ANSWER_BYTES_MAX 4096 /* a terminal's maximum line length */

enum answer { ANSWER_NO, ANSWER_YES, ANSWER_NONE };

static struct slice trimmed(struct slice line)
{
    while (line.len > 0 && memchr(" \t\r\n", line.data[0], 4) != NULL)
        line = slice_make(line.data + 1, line.len - 1);
    while (line.len > 0 && memchr(" \t\r\n", line.data[line.len - 1], 4) != NULL)
        line.len--;
    return line;
}

static enum answer judge(struct slice line)
{
    if (slice_is_word(line, "y") || slice_is_word(line, "yes"))
        return ANSWER_YES;
    bool no = line.len == 0 || slice_is_word(line, "n") || slice_is_word(line, "no");
    return no ? ANSWER_NO : ANSWER_NONE;
}

/* Reads one line byte by byte, to leave further input for the shell. */
static struct slice read_line(struct buffer *line)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    uint8_t byte = 0;
    while (byte != '\n' && line->len < ANSWER_BYTES_MAX && interrupt_poll(&input, 1, -1) > 0 &&
           read(STDIN_FILENO, &byte, 1) == 1)
        buffer_append_u8(line, byte);
    return buffer_slice(line);
}

static bool ask_below_shell(FILE *out)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    BUFFER_AUTO struct buffer line = {0};
    if (poll(&input, 1, 0) > 0) {
        fputs(
            "\nNothing was changed: lines that were typed before the question are not an answer.\n",
            out);
        return false;
    }
    fputs(PROMPT, out);
    fflush(out);
    struct slice answer = trimmed(read_line(&line));
    if (judge(answer) == ANSWER_YES)
        return true;
    if (judge(answer) == ANSWER_NONE)
        fprintf(out, "\"%.*s\" is not an answer, and was not run. ", (int)answer.len,
                (char *)answer.data);
    fputs("Nothing was changed.\n", out);
    return false;
}

bool question_confirm(const struct asker *asker, struct slice text)
{
    struct slice line = {0};
    FILE *out = isatty(STDOUT_FILENO) ? stdout : stderr;
    fprintf(out, "%.*s%s", (int)text.len, (char *)text.data, asker == NULL ? " " : "\n");
    if (asker == NULL)
        return ask_below_shell(out);
    fflush(stdout);
    if (!asker->read(asker->ctx, PROMPT, &line))
        line.len = 0;
    struct slice answer = trimmed(line);
    if (judge(answer) == ANSWER_YES)
        return true;
    puts("Nothing was changed.");
    if (judge(answer) == ANSWER_NONE)
        asker->run_later(asker->ctx, answer);
    return false;
}
