/* The mirror's snapshots. A key becomes the commands of an ordinary import, which go to the
 * applier. */
#include <stdio.h>

#include "base/check.h"
#include "client/progress.h"
#include "transfer/follow/mirror.h"
#include "transfer/snapshot.h"
#include "types/rdb_file.h"

#define RESTORE_BYTES_MAX  ((size_t)32 << 20)
#define PAYLOAD_TAIL_BYTES 10 /* version and checksum */

struct load {
    struct mirror *mirror;
    const struct temp_file *file;
    bool is_in_unit; /* its writes belong to a unit of the stream */
    struct snapshot snapshot;
    struct sink *sink;
    struct progress progress;
    bool has_pending; /* the current key has pending entries */
    uint64_t lost_replies;
};

static int refuse_key(struct slice key, struct slice why, struct failure *failure)
{
    struct sink_mark mark;
    sink_mark_key(&mark, key);
    return failure_set(failure, ST_UNSUPPORTED, "key %s: %.*s.", mark.key, (int)why.len,
                       (const char *)why.data);
}

static int check_entry(void *ctx, const struct entry_view *entry, struct failure *failure)
{
    struct mirror *m = ((struct load *)ctx)->mirror;
    int st = mirror_select(m, slice_str(entry->keyspace), failure);
    if (st == 0 && !mirror_follows(m, m->database))
        return mirror_admit(m, m->database, failure);
    if (st == 0 && entry->part.kind == PART_REFUSED)
        return refuse_key(entry->key, entry->value, failure);
    return st;
}

static int on_command(void *ctx, size_t argc, const struct slice *argv, struct buffer *error,
                      struct failure *failure)
{
    struct load *l = ctx;
    struct applier *applier = &l->mirror->applier;
    int st = mirror_add(l->mirror, argc, argv, failure);
    if (st < 0 || l->is_in_unit)
        return st;
    applier_end_unit(applier);
    return applier_is_full(applier) ? mirror_flush(l->mirror, failure) : 0;
}

static void on_stored(void *ctx, const struct sink_mark *mark)
{
    struct load *l = ctx;
    struct mirror *m = l->mirror;
    m->keys += !l->is_in_unit && mirror_follows(m, m->database);
    progress_update(&l->progress, l->snapshot.behind.offset, l->file->bytes, m->keys);
}

static void on_refused(void *ctx, const struct sink_mark *mark, struct slice error)
{
    const struct mirror *m = ((struct load *)ctx)->mirror;
    CHECK(!mirror_follows(m, m->database)); /* by check_entry() */
}

/* XCLAIM can't create a pending entry whose stream entry was deleted, and replies with nothing.
 * Such a stream is stored again, by RESTORE. */
static int complete_stream(struct load *l, const struct entry_view *entry, struct failure *failure)
{
    BUFFER_AUTO struct buffer payload = {0};
    struct applier *applier = &l->mirror->applier;
    size_t bytes = l->snapshot.behind.offset - l->snapshot.value_offset;
    char at[NUMBER_TEXT_MAX];
    int st = applier_flush(applier, failure);
    bool is_in_doubt = applier->lost_replies > l->lost_replies && bytes <= RESTORE_BYTES_MAX;
    if (st < 0 || (applier->empty_replies == 0 && !is_in_doubt))
        return st;
    if (bytes > RESTORE_BYTES_MAX)
        return refuse_key(entry->key,
                          slice_str("the stream is too large to be copied with its pending entries "
                                    "that were deleted or trimmed. XACK these at the source"),
                          failure);
    applier->empty_replies = 0;
    l->lost_replies = applier->lost_replies;
    buffer_append_u8(&payload, l->snapshot.rdb_type);
    st = temp_file_read(l->file, l->snapshot.value_offset, bytes, &payload, failure);
    buffer_append_u16(&payload, RDB_VERSION_MAX);
    buffer_append_u64(&payload, rdb_crc(0, buffer_slice(&payload)));
    const struct slice restore[] = {slice_str("RESTORE"),
                                    entry->key,
                                    slice_make(at, number_format_i64(at, entry->expires_at_ms)),
                                    buffer_slice(&payload),
                                    slice_str("REPLACE"),
                                    slice_str("ABSTTL")};
    return st < 0 ? st : on_command(l, ARRAY_SIZE(restore), restore, NULL, failure);
}

static int store_entry(void *ctx, const struct entry_view *entry, struct failure *failure)
{
    static const struct sink_mark no_mark;
    struct load *l = ctx;
    int st = check_entry(l, entry, failure);
    if (st == 0)
        st = part_store(l->sink, NULL, entry->key, entry, &no_mark, failure);
    l->has_pending |= entry->part.kind == PART_PENDING;
    if (st < 0 || entry->part.more || !l->has_pending)
        return st;
    l->has_pending = false;
    return complete_stream(l, entry, failure);
}

static void store_library(void *ctx, struct slice code)
{
    struct applier *applier = &((struct load *)ctx)->mirror->applier;
    const struct slice load[] = {slice_str("FUNCTION"), slice_str("LOAD"), slice_str("REPLACE"),
                                 code};
    applier_add(applier, APPLIER_OWN_KEYSPACE, ARRAY_SIZE(load), load);
    applier_end_unit(applier);
}

static int read_file(struct load *l, entry_visit visit, struct failure *failure)
{
    static const struct args all_databases = {.all = true};
    static const struct sink_ops ops = {.stored = on_stored, .refused = on_refused};
    char path[32];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", l->file->fd);
    l->snapshot = (struct snapshot){.args = &all_databases,
                                    .path = "the source's snapshot",
                                    .on_library = visit == store_entry ? store_library : NULL};
    int st = input_open(path, "bytes", failure, &l->snapshot.input);
    if (st < 0)
        return st;
    l->sink = sink_create(l->mirror->applier.client, &ops, l);
    sink_set_dry(l->sink, on_command, l);
    st = snapshot_read(&l->snapshot, 1, visit, l, failure);
    sink_free(l->sink);
    input_close(l->snapshot.input);
    return st;
}

int mirror_load(struct mirror *m, const struct temp_file *snapshot, struct failure *failure)
{
    struct load l = {.mirror = m, .file = snapshot};
    char digits[NUMBER_TEXT_MAX];
    int st = read_file(&l, check_entry, failure);
    if (st < 0)
        return st;
    if (l.snapshot.module_records > 0)
        fputs("torc: the global data of the source's modules is left out.\n", stderr);
    progress_start(&l.progress, 0);
    st = read_file(&l, store_entry, failure);
    if (st == 0)
        st = mirror_flush(m, failure);
    progress_end(&l.progress);
    m->writes = m->deletes = 0;
    size_t len = number_format_u64(digits, l.snapshot.stream_database);
    return st < 0 ? st : mirror_select(m, slice_make(digits, len), failure);
}

/* The payload is read as a snapshot of one key. */
int mirror_add_restored(struct mirror *m, struct slice key, int64_t expires_at_ms,
                        struct slice payload, struct failure *failure)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct temp_file file = {0};
    if (payload.len <= PAYLOAD_TAIL_BYTES)
        return refuse_key(key, slice_str("the payload of its RESTORE is damaged"), failure);
    size_t end = payload.len - PAYLOAD_TAIL_BYTES;
    rdb_file_append_start(&bytes, bytes_get_u16(payload.data + end));
    rdb_file_append_database(&bytes, (uint64_t)m->database);
    rdb_file_append_key(&bytes, payload.data[0], key, expires_at_ms);
    buffer_append(&bytes, payload.data + 1, end - 1);
    rdb_file_append_end(&bytes, 0);
    struct load l = {.mirror = m, .file = &file, .is_in_unit = true};
    int st = temp_file_append(&file, buffer_slice(&bytes), failure);
    if (st == 0)
        st = read_file(&l, store_entry, failure);
    temp_file_close(&file);
    return st;
}
