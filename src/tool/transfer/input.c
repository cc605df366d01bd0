#include "transfer/input.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/utf8.h"
#include "client/interrupt.h"
#include "transfer/encoding.h"

#define READ_BYTES (256u << 10)
#define PIPE_MS    100 /* a pipe that is silent for so long has shown its beginning */
#define PIPE_READS 20  /* and so has one that was read so often, however little came each time */

struct input {
    int fd;
    char *path;
    struct stat stat;
    uint64_t base; /* where the text begins in the file: the standard input may be read by others */

    const char *encoding; /* as asked for; NULL: not said */
    bool started;         /* the encoding is known */
    bool any_bytes;       /* they need not be text */
    size_t mark_bytes;
    char *converted_from; /* NULL: the text is UTF-8 */
    struct decoder *decoder;
    struct buffer raw; /* what was read and is not converted yet */
    uint64_t read;     /* bytes, since base */

    struct buffer in; /* text */
    size_t pos;       /* taken bytes of `in` */
    bool at_end;
    unsigned pipe_reads; /* by input_beginning() */
    bool records_set;
    struct records records;
    size_t record_bytes_max;
    bool json;
    size_t counted, escapes; /* of a long record: bytes looked at, and \\u in them */
    struct input_place place;
};

int input_open(const char *path, const char *encoding, struct failure *failure,
               struct input **ret_input)
{
    bool standard = strcmp(path, "-") == 0;
    int fd = standard ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return failure_errno(failure, errno, "can't read", path);
    struct input *in = mem_zalloc(sizeof(*in));
    if (fstat(fd, &in->stat) < 0 || S_ISDIR(in->stat.st_mode)) {
        int err = S_ISDIR(in->stat.st_mode) ? EISDIR : errno;
        close(fd);
        free(in);
        return failure_errno(failure, err, "can't read", path);
    }
    off_t base = lseek(fd, 0, SEEK_CUR);
    in->fd = fd;
    in->path = mem_strdup(standard ? "the standard input" : path);
    in->base = base > 0 ? (uint64_t)base : 0;
    in->encoding = encoding;
    in->record_bytes_max = INPUT_RECORD_BYTES_MAX;
    in->place.line = 1;
    *ret_input = in;
    return 0;
}

void input_close(struct input *in)
{
    if (in == NULL)
        return;
    close(in->fd);
    decoder_free(in->decoder);
    buffer_free(&in->raw);
    buffer_free(&in->in);
    free(in->converted_from);
    free(in->path);
    free(in);
}

uint64_t input_bytes(const struct input *in)
{
    return S_ISREG(in->stat.st_mode) ? (uint64_t)in->stat.st_size : 0;
}

int64_t input_changed_ms(const struct input *in)
{
    if (!S_ISREG(in->stat.st_mode))
        return 0;
    return (int64_t)in->stat.st_mtim.tv_sec * 1000 + in->stat.st_mtim.tv_nsec / 1000000;
}

uint64_t input_progress(const struct input *in, struct input_place place)
{
    return in->converted_from ? in->read : place.offset;
}

struct input_place input_place(const struct input *in)
{
    return in->place;
}

void input_limit(struct input *in, size_t record_bytes_max, bool json)
{
    in->record_bytes_max = record_bytes_max;
    in->json = json;
}

/* ---- bytes to text ---- */

static int read_some(struct input *in, struct buffer *to, struct failure *failure)
{
    struct pollfd ready = {.fd = in->fd, .events = POLLIN};
    if (interrupt_poll(&ready, 1, -1) < 0 && errno == EINTR && interrupt_pending())
        return failure_set(failure, ST_AGAIN, "interrupted.");
    ssize_t n;
    do {
        n = read(in->fd, buffer_reserve(to, READ_BYTES), READ_BYTES);
    } while (n < 0 && errno == EINTR);
    if (n < 0)
        return failure_errno(failure, errno, "can't read", in->path);
    in->at_end = n == 0;
    in->read += (uint64_t)n;
    to->len += (size_t)n;
    return 0;
}

/* Which encoding it is. A mark at the beginning is believed more than what was said; of bytes that
 * need not be text, only that of UTF-8 is one. */
static int choose_encoding(struct input *in, struct slice head, struct failure *failure)
{
    in->any_bytes = in->encoding != NULL && strcasecmp(in->encoding, "bytes") == 0;
    const char *shown = text_mark(head, &in->mark_bytes);
    if (in->mark_bytes == 0 && in->encoding != NULL)
        shown = in->encoding;
    if (in->any_bytes && shown != NULL && strcmp(shown, "UTF-8") != 0) {
        in->mark_bytes = 0;
        shown = NULL;
    }
    if (shown == NULL || strcasecmp(shown, "UTF-8") == 0 || strcasecmp(shown, "UTF8") == 0)
        return 0;
    in->converted_from = mem_strdup(shown);
    return decoder_create(shown, failure, &in->decoder);
}

static int start(struct input *in, struct failure *failure)
{
    int st = 0;
    while (st == 0 && !in->at_end && in->raw.len < TEXT_MARK_BYTES_MAX &&
           (in->raw.len < 2 || memchr(in->raw.data, '\n', in->raw.len) == NULL))
        st = read_some(in, &in->raw, failure);
    if (st == 0)
        st = choose_encoding(in, buffer_slice(&in->raw), failure);
    if (st < 0)
        return st;
    in->started = true;
    struct slice text = slice_make(in->raw.data + in->mark_bytes, in->raw.len - in->mark_bytes);
    if (in->decoder)
        st = decoder_feed(in->decoder, text, in->at_end, &in->in, failure);
    else
        buffer_append_slice(&in->in, text);
    in->place.offset = in->decoder ? 0 : in->mark_bytes;
    buffer_clear(&in->raw);
    return st;
}

/* More text behind what is there, or at_end. */
static int fill(struct input *in, struct failure *failure)
{
    if (!in->started)
        return start(in, failure);
    if (in->pos > 0) {
        memmove(in->in.data, in->in.data + in->pos, in->in.len - in->pos);
        in->in.len -= in->pos;
        in->pos = 0;
    }
    if (!in->decoder)
        return read_some(in, &in->in, failure);
    buffer_clear(&in->raw);
    int st = read_some(in, &in->raw, failure);
    return st < 0 ? st
                  : decoder_feed(in->decoder, buffer_slice(&in->raw), in->at_end, &in->in, failure);
}

static struct slice waiting(const struct input *in)
{
    return slice_make(in->in.data + in->pos, in->in.len - in->pos);
}

/* Whether a pipe has shown its beginning: its writer may go on for hours, line by line. */
static bool is_shown(struct input *in)
{
    struct pollfd ready = {.fd = in->fd, .events = POLLIN};
    if (S_ISREG(in->stat.st_mode))
        return false;
    if (in->pipe_reads < PIPE_READS && interrupt_poll(&ready, 1, PIPE_MS) == 0)
        in->pipe_reads = PIPE_READS;
    return in->pipe_reads++ >= PIPE_READS;
}

int input_beginning(struct input *in, struct failure *failure, struct slice *ret_text)
{
    int st = in->started ? 0 : start(in, failure);
    while (st == 0 && !in->at_end) {
        struct slice text = waiting(in);
        if (text.len >= INPUT_BEGINNING_BYTES_MAX ||
            (text.len > 0 && memchr(text.data, '\n', text.len) != NULL && is_shown(in)))
            break;
        st = fill(in, failure);
    }
    if (st < 0)
        return st;
    *ret_text = waiting(in);
    return 0;
}

bool input_is_whole(const struct input *in)
{
    return in->at_end;
}

int input_take_bytes(struct input *in, struct failure *failure, struct slice *ret_bytes)
{
    int st = waiting(in).len > 0 ? 0 : in->at_end ? ST_CLOSED : fill(in, failure);
    if (st < 0)
        return st;
    *ret_bytes = waiting(in);
    in->pos = in->in.len;
    return 0;
}

/* ---- is it text? ---- */

static int refuse_bytes(const struct input *in, uint64_t line, const char *why,
                        struct failure *failure)
{
    return failure_set(
        failure, ST_INVALID,
        "%s, line %" PRIu64 ": %s. Say which encoding the file has: --encoding "
        "windows-1252 for one from Windows in Western Europe, or another that `iconv "
        "-l` lists; --encoding bytes takes it as it is.",
        in->path, line, why);
}

/* Counts the lines of text that is right into *line. */
static int check_text(struct slice text, bool last, size_t *ret_valid, uint64_t *line,
                      struct failure *why)
{
    size_t valid = utf8_valid_bytes(text);
    for (size_t i = 0; i < valid; i++)
        *line += text.data[i] == '\n';
    struct slice rest = slice_make(text.data + valid, text.len - valid);
    *ret_valid = valid;
    if (rest.len == 0 || (!last && utf8_may_go_on(rest)))
        return 0;
    return failure_set(why, ST_INVALID, "the byte 0x%02x is not UTF-8 text", rest.data[0]);
}

int input_check_start(const struct input *in, struct slice start, struct failure *failure)
{
    if (in->encoding != NULL || in->mark_bytes > 0 || start.len == 0 ||
        memchr(start.data, '\0', start.len) == NULL)
        return 0;
    return failure_set(failure, ST_INVALID,
                       "%s has a NUL byte in line 1. For UTF-16 without a byte-order mark, say "
                       "--encoding utf-16le or utf-16be; --encoding bytes takes it as it is.",
                       in->path);
}

int input_check(struct input *in, struct failure *failure)
{
    struct failure why = {0};
    struct slice text;
    uint64_t line = in->place.line;
    size_t valid;
    int st = input_beginning(in, failure, &text);
    if (st < 0 || in->any_bytes)
        return st;
    struct slice rest = text;
    if (input_check_start(in, text_line(&rest), failure) < 0)
        return ST_INVALID;
    if (!S_ISREG(in->stat.st_mode)) {
        st = check_text(text, in->at_end, &valid, &line, &why);
        return st < 0 ? refuse_bytes(in, line, why.text, failure) : 0;
    }
    struct decoder *decoder = NULL;
    if (in->converted_from && (st = decoder_create(in->converted_from, failure, &decoder)) < 0)
        return st;
    BUFFER_AUTO struct buffer raw = {0};
    BUFFER_AUTO struct buffer out = {0};
    uint64_t at = in->mark_bytes;
    for (bool last = false; st == 0 && !last && at < INPUT_CHECKED_BYTES_MAX;) {
        ssize_t n =
            pread(in->fd, buffer_reserve(&raw, READ_BYTES), READ_BYTES, (off_t)(in->base + at));
        if (n < 0 || interrupt_pending())
            break; /* reading it will say so */
        last = n == 0;
        at += (uint64_t)n;
        raw.len += (size_t)n;
        valid = raw.len;
        if (decoder) {
            buffer_clear(&out);
            st = decoder_feed(decoder, buffer_slice(&raw), last, &out, &why);
            for (size_t i = 0; i < out.len; i++)
                line += out.data[i] == '\n';
        } else {
            st = check_text(buffer_slice(&raw), last, &valid, &line, &why);
        }
        memmove(raw.data, raw.data + valid, raw.len - valid);
        raw.len -= valid;
    }
    decoder_free(decoder);
    return st < 0 ? refuse_bytes(in, line, why.text, failure) : 0;
}

/* ---- text to records ---- */

int input_set_records(struct input *in, const struct records *records, struct failure *failure)
{
    while (!in->at_end && in->in.len - in->pos < INPUT_BEGINNING_BYTES_MAX &&
           (in->in.len == in->pos ||
            memchr(in->in.data + in->pos, '\n', in->in.len - in->pos) == NULL)) {
        int st = fill(in, failure);
        if (st < 0)
            return st;
    }
    in->records = *records;
    in->records.cr = records_have_cr(records->kind, records->separator, waiting(in));
    in->records_set = true;
    return 0;
}

/* Passes over `bytes` that belong to no record, or to one that is too long. */
static void drop(struct input *in, size_t bytes)
{
    records_drop(&in->records, bytes);
    in->pos += bytes;
    in->place.offset += bytes;
}

/* In JSON a byte may be written as six: \\u0000. */
static bool is_too_long(struct input *in)
{
    struct slice text = waiting(in);
    text = slice_make(text.data + in->records.begin, text.len - in->records.begin);
    if (text.len <= in->record_bytes_max)
        return false;
    if (!in->json || text.len / 6 > in->record_bytes_max)
        return true;
    for (; in->counted + 1 < text.len; in->counted++)
        in->escapes += text.data[in->counted] == '\\' && text.data[in->counted + 1] == 'u';
    return text.len > in->record_bytes_max + 5 * in->escapes;
}

static int too_long(const struct input *in, struct failure *failure)
{
    return failure_set(failure, ST_LIMIT, "longer than %zu MiB, so it was passed over%s",
                       in->record_bytes_max >> 20,
                       in->records.kind == RECORDS_CSV ? ": is a quote not closed?" : "");
}

int input_next(struct input *in, struct failure *failure, struct slice *ret_record,
               uint64_t *ret_line)
{
    struct records *r = &in->records;
    int st = in->records_set ? 0 : input_set_records(in, &(struct records){0}, failure);
    if (st < 0)
        return st;
    bool found, long_one = false;
    in->counted = in->escapes = 0;
    records_next(r);
    while (!(found = records_find(r, waiting(in)))) {
        size_t have = waiting(in).len;
        long_one = long_one || is_too_long(in);
        drop(in, long_one ? have : r->begin);
        if (in->at_end)
            break;
        st = fill(in, failure);
        if (st < 0)
            return st;
    }
    if (!found && r->kind == RECORDS_MEMBERS && r->in_array) /* its last number may be cut, too */
        return failure_set(failure, ST_CORRUPT, "the JSON object has no end: the file is cut off.");
    if (!found && !long_one && r->scanned == r->begin) {
        if (r->kind == RECORDS_JSON && r->in_array)
            return failure_set(failure, ST_CORRUPT,
                               "the JSON array has no end: the file is cut off.");
        return ST_CLOSED;
    }
    *ret_record = slice_make(in->in.data + in->pos + r->begin, r->scanned - r->begin);
    *ret_line = in->place.line + r->lines_before;
    in->place.line += r->lines + (found ? 0 : 1); /* a last line without its end */
    in->place.offset += r->scanned;
    in->place.in_array = r->in_array;
    in->pos += r->scanned;
    return long_one ? too_long(in, failure) : 0;
}

/* Converted text is found again by converting it again. */
static int skip_text(struct input *in, uint64_t bytes, struct failure *failure)
{
    decoder_free(in->decoder);
    in->decoder = NULL;
    int st = decoder_create(in->converted_from, failure, &in->decoder);
    while (st == 0 && bytes > 0) {
        size_t step = in->in.len < bytes ? in->in.len : (size_t)bytes;
        in->pos = step;
        bytes -= step;
        if (bytes > 0 && in->at_end)
            return failure_set(failure, ST_INVALID, "%s is shorter than it was.", in->path);
        if (bytes > 0)
            st = fill(in, failure);
    }
    return st;
}

int input_seek(struct input *in, struct input_place place, struct failure *failure)
{
    uint64_t offset = in->converted_from ? in->mark_bytes : place.offset;
    if (lseek(in->fd, (off_t)(in->base + offset), SEEK_SET) < 0)
        return failure_errno(failure, errno, "can't go on in", in->path);
    buffer_clear(&in->in);
    in->pos = 0;
    in->at_end = false;
    in->read = offset;
    int st = in->converted_from ? skip_text(in, place.offset, failure) : 0;
    in->place = place;
    in->records.in_array = place.in_array;
    return st;
}
