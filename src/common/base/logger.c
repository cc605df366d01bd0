#include "base/logger.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include "base/check.h"
#include "base/utf8.h"

#define LOG_ELLIPSIS "...\n"

static const char *const LEVEL_NAMES[] = {"debug", "info", "notice", "warning", "error"};

static struct {
    atomic_int level;
    logger_sink sink;
    void *sink_context;
    uint64_t (*now_ms)(void *context);
    void *clock_context;
} logger = {.level = LOG_INFO};

/* A line in the making: bytes beyond the limit are dropped and remembered. */
struct log_line {
    char text[LOG_LINE_BYTES_MAX];
    size_t len;
    bool truncated;
};

static void line_put(struct log_line *line, char c)
{
    if (line->len < sizeof(line->text) - sizeof(LOG_ELLIPSIS))
        line->text[line->len++] = c;
    else
        line->truncated = true;
}

static void line_put_str(struct log_line *line, const char *text)
{
    for (; *text != '\0'; text++)
        line_put(line, *text);
}

static bool value_needs_quotes(const char *value, size_t len)
{
    for (size_t i = 0, n; i < len; i += n) {
        n = utf8_printable_bytes(slice_make(value + i, len - i));
        if (n == 0 || strchr(" \"\\=", value[i]) != NULL)
            return true;
    }
    return len == 0;
}

static void line_put_value(struct log_line *line, const char *value, size_t len)
{
    if (!value_needs_quotes(value, len)) {
        for (size_t i = 0; i < len; i++)
            line_put(line, value[i]);
        return;
    }
    line_put(line, '"');
    for (size_t i = 0, n; i<len; i += n> 0 ? n : 1) {
        n = utf8_printable_bytes(slice_make(value + i, len - i));
        unsigned char c = (unsigned char)value[i];
        char escaped[8];
        if (c == '"' || c == '\\')
            snprintf(escaped, sizeof(escaped), "\\%c", c);
        else if (n == 0)
            snprintf(escaped, sizeof(escaped), "\\x%02x", c);
        else
            snprintf(escaped, sizeof(escaped), "%.*s", (int)n, value + i);
        line_put_str(line, escaped);
    }
    line_put(line, '"');
}

/* One value in the making: literal text and conversions up to the next field of the format. */
struct log_value {
    char text[LOG_VALUE_BYTES_MAX];
    size_t len;
};

static void value_printed(struct log_value *v, int printed)
{
    CHECK(printed >= 0);
    size_t room = sizeof(v->text) - v->len;
    v->len += (size_t)printed < room ? (size_t)printed : room - 1;
}

/* The va_list of a caller, in a struct so that it can be passed on by reference. */
struct log_args {
    va_list list;
};

/* Carries out the conversion that starts behind its % at `f`; returns where it ends. */
static const char *value_convert(struct log_value *v, const char *f, struct log_args *args)
{
    char spec[32] = "%";
    size_t n = 1;
    int precision = 0, longs = 0;
    bool star = false;
    for (; strchr("-0123456789.*hlzj", *f) != NULL; f++) {
        CHECK(*f != '\0' && n < sizeof(spec) - 4);
        longs += *f == 'l' || *f == 'z' || *f == 'j';
        if (*f == '*') {
            precision = va_arg(args->list, int);
            star = true;
        }
        if (strchr("hlzj", *f) == NULL)
            spec[n++] = *f;
    }
    char *to = v->text + v->len;
    size_t room = sizeof(v->text) - v->len;
    if (strchr("diuxc", *f) != NULL) {
        CHECK(!star);
        _Static_assert(sizeof(long) == 8 && sizeof(size_t) == 8, "l, ll, z and j are one size");
        memcpy(spec + n, longs ? "l" : "", longs ? 2 : 1);
        spec[n + (longs > 0)] = *f;
        spec[n + (longs > 0) + 1] = '\0';
        if (longs)
            value_printed(v, snprintf(to, room, spec, va_arg(args->list, long)));
        else
            value_printed(v, snprintf(to, room, spec, va_arg(args->list, int)));
        return f + 1;
    }
    spec[n] = *f;
    if (*f == 's' && star)
        value_printed(v, snprintf(to, room, spec, precision, va_arg(args->list, const char *)));
    else if (*f == 's')
        value_printed(v, snprintf(to, room, spec, va_arg(args->list, const char *)));
    else if (*f == 'f' || *f == 'g')
        value_printed(v, snprintf(to, room, spec, va_arg(args->list, double)));
    else if (*f == 'p')
        value_printed(v, snprintf(to, room, spec, va_arg(args->list, void *)));
    else
        CHECK(!"a conversion that log_event() knows");
    return f + 1;
}

/* Whether the format goes on with ` key=` or ends. */
static bool value_ends(const char *f)
{
    if (*f != ' ')
        return *f == '\0';
    size_t key = strspn(f + 1, "abcdefghijklmnopqrstuvwxyz0123456789_%");
    return key > 0 && f[1 + key] == '=';
}

/* One value, from `f` to where it ends in the format, which is returned. */
static const char *line_put_converted(struct log_line *line, const char *f, struct log_args *args)
{
    struct log_value value;
    value.len = 0;
    while (!value_ends(f)) {
        if (*f == '%' && f[1] != '%') {
            f = value_convert(&value, f + 1, args);
            continue;
        }
        f += *f == '%';
        if (value.len < sizeof(value.text) - 1)
            value.text[value.len++] = *f;
        f++;
    }
    line_put_value(line, value.text, value.len);
    return f;
}

static void line_put_fields(struct log_line *line, const char *f, struct log_args *args)
{
    while (*f != '\0') {
        if (*f == '%') {
            f = line_put_converted(line, f, args);
            continue;
        }
        line_put(line, *f);
        if (*f++ == '=')
            f = line_put_converted(line, f, args);
    }
}

static uint64_t logger_now_ms(void)
{
    if (logger.now_ms != NULL)
        return logger.now_ms(logger.clock_context);
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void line_put_time(struct log_line *line, uint64_t now_ms)
{
    time_t seconds = (time_t)(now_ms / 1000);
    struct tm tm;
    gmtime_r(&seconds, &tm);
    char text[40], with_ms[48];
    strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &tm);
    snprintf(with_ms, sizeof(with_ms), "%s.%03uZ ", text, (unsigned)(now_ms % 1000));
    line_put_str(line, with_ms);
}

/* Fills `line`, its end included; returns how long it is. */
static size_t line_make(struct log_line *line, enum log_level level, const char *event,
                        const char *format, struct log_args *args)
{
    line->len = 0;
    line->truncated = false;
    line_put_time(line, logger_now_ms());
    line_put_str(line, log_level_name(level));
    line_put(line, ' ');
    line_put_str(line, event);
    if (*format != '\0')
        line_put(line, ' ');
    line_put_fields(line, format, args);
    if (line->truncated) /* not inside a character */
        line->len = utf8_valid_bytes(slice_make(line->text, line->len));
    const char *tail = line->truncated ? LOG_ELLIPSIS : "\n";
    memcpy(line->text + line->len, tail, strlen(tail));
    return line->len + strlen(tail);
}

void log_event(enum log_level level, const char *event, const char *format, ...)
{
    if (logger.sink == NULL ||
        (int)level < atomic_load_explicit(&logger.level, memory_order_relaxed))
        return;
    struct log_line line;
    struct log_args args;
    va_start(args.list, format);
    size_t len = line_make(&line, level, event, format, &args);
    va_end(args.list);
    logger.sink(logger.sink_context, level, line.text, len);
}

size_t logger_format(char text[LOG_LINE_BYTES_MAX], enum log_level level, const char *event,
                     const char *format, ...)
{
    struct log_line line;
    struct log_args args;
    va_start(args.list, format);
    size_t len = line_make(&line, level, event, format, &args);
    va_end(args.list);
    memcpy(text, line.text, len);
    return len;
}

void logger_set_sink(logger_sink sink, void *context)
{
    logger.sink = sink;
    logger.sink_context = context;
}

void logger_set_clock(uint64_t (*now_ms)(void *context), void *context)
{
    logger.now_ms = now_ms;
    logger.clock_context = context;
}

void logger_set_level(enum log_level level)
{
    atomic_store_explicit(&logger.level, (int)level, memory_order_relaxed);
}

const char *log_level_name(enum log_level level)
{
    CHECK((size_t)level < ARRAY_SIZE(LEVEL_NAMES));
    return LEVEL_NAMES[level];
}
