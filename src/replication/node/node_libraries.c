#include "node/node_libraries.h"

#include "base/reader.h"
#include "base/status.h"
#include "node/node_private.h"

#define FORMAT_LOGGED 128
#define FORMAT_STORED 129

static void set_version(struct node *node, uint64_t version)
{
    struct node_keyspaces k = node->keyspaces;
    k.version = version;
    node_keyspaces_install(&node->keyspaces, &k);
}

int node_libraries_change(struct node *node, struct shard *s, struct slice change,
                          char error[LIBRARIES_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer record = {0};
    bool was_empty = node->libraries.len == 0;
    int st = libraries_apply(&node->libraries, change, error);
    if (st < 0 || (was_empty && node->libraries.len == 0))
        return st;
    set_version(node, node->keyspaces.version + 1);
    buffer_append_u8(&record, FORMAT_LOGGED);
    buffer_append_u64(&record, node->keyspaces.version);
    buffer_append_slice(&record, change);
    shard_log_meta(s, buffer_slice(&record));
    return 0;
}

int node_libraries_replay(struct node *node, struct slice record)
{
    char error[LIBRARIES_ERROR_BYTES];
    struct reader r = {.left = record};
    if (reader_u8(&r) != FORMAT_LOGGED)
        return ST_NOTFOUND;
    uint64_t version = reader_u64(&r);
    if (r.failed)
        return ST_CORRUPT;
    if (version <= node->keyspaces.version)
        return 0; /* the cold tier had it already */
    set_version(node, version);
    /* A change can be refused here only after an accepted loss of earlier records. */
    return libraries_apply(&node->libraries, r.left, error) == ST_CORRUPT ? ST_CORRUPT : 0;
}

void node_libraries_encode(const struct node *node, struct buffer *out)
{
    if (node->libraries.len == 0)
        return;
    buffer_append_u8(out, FORMAT_STORED);
    buffer_append_u32(out, (uint32_t)node->libraries.len);
    buffer_append_slice(out, buffer_slice(&node->libraries));
}

int node_libraries_load(struct node *node, struct slice *stored)
{
    struct reader r = {.left = *stored};
    buffer_clear(&node->libraries);
    if (reader_u8(&r) != FORMAT_STORED)
        return 0;
    struct slice set = reader_bytes(&r);
    if (r.failed || !libraries_valid(set))
        return ST_CORRUPT;
    buffer_append_slice(&node->libraries, set);
    *stored = r.left;
    return 0;
}
