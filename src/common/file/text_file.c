#include "file/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/status.h"

#define UTF32_BYTES 4

/* Reads up to bytes_max bytes, and decodes them. With `one_line` the file may go on. */
static int load(const char *path, size_t bytes_max, bool one_line, struct buffer *out,
                char why[TEXT_WHY_BYTES])
{
    MEM_AUTO uint8_t *bytes = mem_alloc(bytes_max + 1);
    size_t len = 0, wanted = one_line ? bytes_max : bytes_max + 1;
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : dup(STDIN_FILENO);
    int st, err = fd < 0 ? errno : 0;
    for (bool done = false; !done && err == 0 && len < wanted;) {
        ssize_t n = read(fd, bytes + len, one_line ? 1 : wanted - len);
        err = n < 0 ? errno : 0;
        len += n > 0 ? (size_t)n : 0;
        done =
            n <= 0 || (one_line && bytes[len - 1] == '\n' && !text_is_wide(slice_make(bytes, len)));
    }
    if (fd >= 0)
        close(fd);
    if (err != 0) {
        snprintf(why, TEXT_WHY_BYTES, "%s", strerror(err));
        st = status_from_errno(err);
    } else if (len > bytes_max) {
        snprintf(why, TEXT_WHY_BYTES, "the file is longer than %zu bytes", bytes_max);
        st = ST_LIMIT;
    } else {
        st = text_read(slice_make(bytes, len), out, why);
    }
    explicit_bzero(bytes, len);
    return st;
}

int text_file_read(const char *path, size_t bytes_max, struct buffer *out, char why[TEXT_WHY_BYTES])
{
    return load(path, bytes_max, false, out, why);
}

int text_file_first_line(const char *path, size_t bytes_max, struct buffer *out,
                         char why[TEXT_WHY_BYTES])
{
    BUFFER_AUTO struct buffer text = {0};
    /* The two extra characters are a mark, and the one that shows whether the line goes on. */
    int st = load(path, UTF32_BYTES * (bytes_max + 2), true, &text, why);
    struct slice rest = buffer_slice(&text), line = text_line(&rest);
    if (st == 0 && line.len > bytes_max) {
        snprintf(why, TEXT_WHY_BYTES, "the first line is longer than %zu bytes", bytes_max);
        st = ST_LIMIT;
    }
    if (st == 0)
        buffer_append_slice(out, line);
    buffer_wipe(&text);
    return st;
}
