#include "transfer/follow/psync.h"

#include "base/codec.h"
#include "base/number.h"
#include "base/status.h"

#define MARK_PREFIX "$EOF:"

static int parse_reply(struct psync *p)
{
    struct slice rest = slice_str(p->line), kind = slice_word(&rest), id = slice_word(&rest);
    if (p->line[0] == '-')
        return ST_DENIED;
    p->is_full = slice_is_word(kind, "+FULLRESYNC");
    if (!p->is_full && !slice_is_word(kind, "+CONTINUE"))
        return ST_PROTOCOL;
    if (id.len != PSYNC_ID_BYTES && (p->is_full || id.len > 0))
        return ST_PROTOCOL;
    if (p->is_full && (number_parse_i64(slice_word(&rest), &p->offset) < 0 || p->offset < 0))
        return ST_PROTOCOL;
    memcpy(p->id, id.data, id.len);
    p->stage = p->is_full ? PSYNC_LENGTH : PSYNC_STREAM;
    return 0;
}

static int parse_length(struct psync *p)
{
    p->stage = PSYNC_SNAPSHOT;
    if (strncmp(p->line, MARK_PREFIX, strlen(MARK_PREFIX)) == 0)
        return strlen(p->line) == strlen(MARK_PREFIX) + PSYNC_ID_BYTES ? 0 : ST_PROTOCOL;
    if (p->line[0] != '$' || number_parse_u64(slice_str(p->line + 1), &p->snapshot_bytes_left) < 0)
        return ST_PROTOCOL;
    return p->snapshot_bytes_left > 0 ? 0 : ST_PROTOCOL;
}

static int take_line_byte(struct psync *p, uint8_t byte)
{
    if (byte >= ' ' && p->line_bytes + 1 < sizeof(p->line))
        p->line[p->line_bytes++] = (char)byte;
    if (byte != '\n' || p->line_bytes == 0)
        return 0;
    p->line[p->line_bytes] = '\0';
    p->line_bytes = 0;
    return p->stage == PSYNC_REPLY ? parse_reply(p) : parse_length(p);
}

/* Returns how many bytes of `in` belong to the snapshot. */
static size_t take_snapshot(struct psync *p, struct slice in)
{
    if (p->snapshot_bytes_left > 0) {
        size_t len = in.len < p->snapshot_bytes_left ? in.len : p->snapshot_bytes_left;
        p->snapshot_bytes_left -= len;
        if (p->snapshot_bytes_left == 0)
            p->stage = PSYNC_STREAM;
        return len;
    }
    size_t fresh = in.len < sizeof(p->tail) ? in.len : sizeof(p->tail);
    memmove(p->tail, p->tail + fresh, sizeof(p->tail) - fresh);
    memcpy(p->tail + sizeof(p->tail) - fresh, in.data + in.len - fresh, fresh);
    if (memcmp(p->tail, p->line + strlen(MARK_PREFIX), sizeof(p->tail)) == 0)
        p->stage = PSYNC_STREAM;
    return in.len;
}

int psync_take(struct psync *p, struct slice in, struct slice *ret_snapshot,
               struct slice *ret_stream)
{
    for (struct slice byte; p->stage < PSYNC_SNAPSHOT && take_bytes(&in, 1, &byte);) {
        int st = take_line_byte(p, byte.data[0]);
        if (st < 0)
            return st;
    }
    *ret_snapshot = (struct slice){0};
    if (p->stage == PSYNC_SNAPSHOT && in.len > 0)
        take_bytes(&in, take_snapshot(p, in), ret_snapshot);
    *ret_stream = in;
    return 0;
}
