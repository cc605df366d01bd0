#include "transfer/foreign.h"

#include <ctype.h>
#include <stdio.h>

#include "base/check.h"
#include "types/rdb_file.h"

#define SHOWN_BYTES 120 /* limit on a path, which a message may show twice */

static bool starts(struct slice text, const char *with, size_t len)
{
    return text.len >= len && memcmp(text.data, with, len) == 0;
}

/* Whether the text starts like a RESP request, such as "*3\r\n". A Redis AOF consists of those. */
static bool is_protocol(struct slice text)
{
    size_t i = 1;
    while (i < text.len && isdigit(text.data[i]))
        i++;
    return i > 1 && text.data[0] == '*' && i + 1 < text.len && text.data[i] == '\r' &&
           text.data[i + 1] == '\n';
}

/* Matches "BZh", a digit, and the block magic (digits of pi). "BZh" alone may start a name. */
static bool is_bzip2(struct slice text)
{
    return starts(text, "BZh", 3) && text.len >= 10 && memcmp(text.data + 4, "1AY&SY", 6) == 0;
}

/* An etcd snapshot is a file of bbolt, whose magic follows the header of page 0. */
static bool is_bbolt(struct slice text)
{
    return text.len >= 20 && starts(text, "\0\0\0\0", 4) &&
           memcmp(text.data + 16, "\xed\xda\x0c\xed", 4) == 0;
}

/* Since Redis 7 an AOF is several files in a folder, which have to be loaded together. */
static bool is_part_of_log(const char *path)
{
    return strstr(path, ".incr.aof") || strstr(path, ".base.aof") || strstr(path, ".base.rdb") ||
           strstr(path, ".aof.manifest");
}

static int refuse_folder(const char *folder, size_t len, struct failure *failure)
{
    return failure_set(failure, ST_UNSUPPORTED,
                       "this is a log (AOF) of Redis, which consists of several files. Let a Redis "
                       "load a copy of them:\n"
                       "  mkdir copy && cp -r '%.*s' copy/appendonlydir\n"
                       "  redis-server --port 6380 --dir copy --save '' --appendonly yes\n"
                       "and take the keys from there: torc import redis://127.0.0.1:6380/0 --all",
                       len > SHOWN_BYTES ? SHOWN_BYTES : (int)len, folder);
}

static int refuse_log(const char *path, struct failure *failure)
{
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    if (is_part_of_log(name))
        return refuse_folder(slash ? path : ".", slash ? (size_t)(slash - path) : 1, failure);
    if (strcmp(path, "-") == 0)
        path = "FILE", name = "FILE";
    return failure_set(
        failure, ST_UNSUPPORTED,
        "%.*s is a log (AOF) of Redis. Let a Redis load a copy of it:\n"
        "  mkdir copy && cp '%.*s' copy/\n"
        "  redis-server --port 6380 --dir copy --save '' --appendonly yes --appendfilename '%.*s'\n"
        "and take the keys from there: torc import redis://127.0.0.1:6380/0 --all",
        SHOWN_BYTES, name, SHOWN_BYTES, path, SHOWN_BYTES, name);
}

static bool ends_with(const char *path, const char *end)
{
    size_t len = strlen(path);
    return len > strlen(end) && strcmp(path + len - strlen(end), end) == 0;
}

bool foreign_is_snapshot(struct slice beginning, const char *path)
{
    return !is_part_of_log(path) && !ends_with(path, ".aof") && rdb_file_is(beginning);
}

int foreign_check_folder(const char *path, struct failure *failure)
{
    size_t len = strlen(path);
    while (len > 1 && path[len - 1] == '/')
        len--;
    static const char usual[] = "appendonlydir";
    size_t n = sizeof(usual) - 1;
    return len >= n && memcmp(path + len - n, usual, n) == 0 ? refuse_folder(path, len, failure)
                                                             : 0;
}

int foreign_check(struct slice beginning, const char *path, struct failure *failure)
{
    static const struct {
        const char *magic;
        size_t len;
        const char *what;
    } kinds[] = {
        {"\x1f\x8b", 2, "compressed: unpack it with gunzip"},
        {"\xfd"
         "7zXZ",
         5, "compressed: unpack it with unxz"},
        {"\x28\xb5\x2f\xfd", 4, "compressed: unpack it with unzstd"},
        {"PK\x03\x04", 4,
         "an archive or a workbook: unpack it, or save the sheet as \"CSV UTF-8\""},
        {"\xd0\xcf\x11\xe0", 4, "a workbook: save the sheet as \"CSV UTF-8\""},
        {"SQLite format 3", 15, "a database of SQLite: export its table as CSV, with a header"},
    };
    if (foreign_is_snapshot(beginning, path))
        return failure_set(failure, ST_UNSUPPORTED,
                           "this is a snapshot (RDB) of Redis: torc import reads it.");
    if (rdb_file_is(beginning) || is_protocol(beginning) ||
        (starts(beginning, "file ", 5) && is_part_of_log(path)))
        return refuse_log(path, failure);
    const char *what = is_bzip2(beginning) ? "compressed: unpack it with bunzip2" : NULL;
    for (size_t i = 0; i < ARRAY_SIZE(kinds) && what == NULL; i++)
        what = starts(beginning, kinds[i].magic, kinds[i].len) ? kinds[i].what : NULL;
    if (is_bbolt(beginning))
        what = "a snapshot of etcd, or another file of bbolt. Copy the keys from a running etcd: "
               "see \"Move data from etcd\" in docs/develop/etcd.md";
    if (what == NULL && ends_with(path, ".rdb"))
        what = "no snapshot (RDB), or its first bytes are damaged";
    return what == NULL ? 0
                        : failure_set(failure, ST_UNSUPPORTED, "%.*s is %s.", SHOWN_BYTES,
                                      strcmp(path, "-") == 0 ? "the standard input" : path, what);
}

bool foreign_is_json(struct slice beginning)
{
    char opened = 0;
    for (size_t i = 0; i < beginning.len; i++) {
        char c = (char)beginning.data[i];
        if (isspace((unsigned char)c))
            continue;
        if (opened != 0)
            return c == (opened == '{' ? '"' : '{');
        if (c != '{' && c != '[')
            return false;
        opened = c;
    }
    return false;
}
