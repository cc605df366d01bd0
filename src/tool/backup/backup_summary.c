#include "backup/backup_summary.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup/packed.h"
#include "base/number.h"

#define LISTED_MIN     ((size_t)100) /* the latest points stay out of the summary */
#define LISTED_MAX     (2 * LISTED_MIN)
#define TIME_CHARS     19 /* 20261220T113000.123, which sorts just before that point's objects */
#define TEXT_BYTES_MAX (64u << 20)

struct cache {
    char before[TIME_CHARS + 1]; /* "": it covers nothing */
    char since[BACKUP_SECOND_CHARS + 1];
    uint64_t bytes;
    struct buffer marks; /* a space before each */
};

static int read_cache(struct store *s, const char *object, struct failure *failure, struct cache *c)
{
    BUFFER_AUTO struct buffer packed = {0}, text = {0};
    int st = store_get(s, object, failure, &packed);
    if (st < 0 || packed_open(buffer_slice(&packed), TEXT_BYTES_MAX, &text) < 0)
        return st == ST_NOTFOUND || st == ST_CORRUPT ? 0 : st;
    struct slice rest = buffer_slice(&text), before = slice_word(&rest), since = slice_word(&rest);
    if (before.len != TIME_CHARS || since.len > BACKUP_SECOND_CHARS ||
        number_parse_u64(slice_word(&rest), &c->bytes) < 0)
        return 0;
    memcpy(c->before, before.data, before.len);
    memcpy(c->since, since.data, since.len);
    if (rest.len > 0)
        buffer_printf(&c->marks, " %.*s", (int)rest.len, (const char *)rest.data);
    return 0;
}

static void write_cache(struct store *s, const char *object, const struct cache *c)
{
    BUFFER_AUTO struct buffer packed = {0}, text = {0};
    struct failure ignored; /* the next listing is longer */
    buffer_printf(&text, "%s %s %" PRIu64, c->before, c->since, c->bytes);
    buffer_append_slice(&text, buffer_slice(&c->marks));
    if (packed_put_checked(buffer_slice(&text), 1, &ignored, &packed) == 0)
        (void)store_put(s, object, buffer_slice(&packed), &ignored);
}

/* Adds the changes that *c lacks to *ret_bytes, and those before `before` also to *c. */
static int add_changes(struct store *s, const char *backup, const char *since, const char *before,
                       struct cache *c, struct failure *failure, uint64_t *ret_bytes)
{
    char folder[BACKUP_OBJECT_BYTES];
    struct store_list all;
    bool is_current = strncmp(c->since, since, BACKUP_SECOND_CHARS) == 0;
    snprintf(folder, sizeof(folder), BACKUP_CHANGES "%s/", backup);
    snprintf(c->since, sizeof(c->since), "%.*s", BACKUP_SECOND_CHARS, since);
    const char *after = is_current && strcmp(c->before, c->since) > 0 ? c->before : c->since;
    int st = store_list_after(s, folder, after, failure, &all);
    if (st < 0)
        return st;
    *ret_bytes = c->bytes = is_current ? c->bytes : 0;
    for (size_t i = 0; i < all.count; i++) {
        *ret_bytes += all.items[i].bytes;
        c->bytes += strcmp(all.items[i].name + strlen(folder), before) < 0 ? all.items[i].bytes : 0;
    }
    store_list_free(&all);
    return 0;
}

static void find_mark(struct slice marks, const char *backup, const char *label,
                      struct backup_point *ret_mark)
{
    char object[BACKUP_OBJECT_BYTES];
    struct backup_point p;
    while (marks.len > 0 && label[0] != '\0') {
        struct slice name = slice_word(&marks);
        snprintf(object, sizeof(object), BACKUP_POINTS "%s/%.*s", backup, (int)name.len,
                 (const char *)name.data);
        if (backup_point_read(object, &p) && strcmp(p.label, label) == 0)
            *ret_mark = p;
    }
}

int backup_summary_get(struct store *s, const char *backup, const char *since, const char *label,
                       struct failure *failure, struct backup_summary *ret_summary)
{
    char object[BACKUP_OBJECT_BYTES], before[TIME_CHARS + 1] = "";
    struct backup_summary found = {0};
    struct backup_point *points = NULL;
    struct cache c = {0};
    size_t count = 0;
    snprintf(object, sizeof(object), BACKUP_CHANGES "%s/" BACKUP_SUMMARY, backup);
    int st = read_cache(s, object, failure, &c);
    if (st == 0)
        st = backup_points_list_after(s, backup, c.before, failure, &points, &count);
    if (st == 0 && count == 0 && c.before[0] != '\0') { /* points were deleted by hand */
        free(points);
        points = NULL;
        buffer_free(&c.marks);
        c = (struct cache){0};
        st = backup_points_list(s, backup, failure, &points, &count);
    }
    if (count > LISTED_MAX)
        memcpy(before, points[count - LISTED_MIN].name, TIME_CHARS);
    find_mark(buffer_slice(&c.marks), backup, label, &found.mark);
    for (size_t i = 0; i < count; i++) {
        found.last = points[i];
        if (points[i].label[0] != '\0' && strcmp(points[i].label, label) == 0)
            found.mark = points[i];
        if (points[i].label[0] != '\0' && strcmp(points[i].name, before) < 0)
            buffer_printf(&c.marks, " %s", points[i].name);
    }
    if (before[0] != '\0' || (count > 0 && label[0] == '\0'))
        st = add_changes(s, backup, since, before, &c, failure, &found.changed_bytes);
    memcpy(c.before, before, sizeof(before));
    if (st == 0 && before[0] != '\0')
        write_cache(s, object, &c);
    free(points);
    buffer_free(&c.marks);
    if (st == 0)
        *ret_summary = found;
    return st;
}
