/* Rows, little endian; they expire with their session.
 *
 *   be16 partition | 'S' | be64 born_ms | be64 salt
 *       u64 forgotten | n x (u64 number | u64 hash | u8 kept | u32 length | result)
 *   be16 partition | 'C' | be64 born_ms / BUCKET_MS     u32 sessions of that time that have a row
 *   be16 partition | 'E'     u64 ms: sessions begun before it are over
 *
 * A session's row has its last requests here, in the order in which they were carried out: no more
 * than KEPT_MAX, and MACHINE_REQUEST_KEPT_BYTES of results. `forgotten` is the highest number that
 * was dropped for that: what is not above it, and not in the row, may have been carried out or not,
 * and is refused. The others that are not in the row never were. Numbers may come in any order.
 *
 * Bounded: so many sessions a bucket, and as many buckets as lifetimes reach over; who comes too
 * late in a bucket is refused. */
#include "machine/requests.h"

#include "base/planted.h"
#include "base/reader.h"
#include "base/status.h"

#define NAME_BYTES  REQUESTS_NAME_BYTES
#define COUNT_BYTES (2 + 1 + 8)
#define END_BYTES   (2 + 1)
#define KEPT_MAX    64
#define BUCKET_MS   (MACHINE_REQUEST_LIFE_MS / 8)
#define BUCKET_MAX  4096u

enum row_kind { ROW_SESSION = 'S', ROW_COUNT = 'C', ROW_END = 'E' };

struct kept {
    uint64_t number, hash;
    bool whole; /* else the result was too long */
    struct slice result;
};

static struct key session_key(const struct request_rows *rows, const struct machine_request *q,
                              uint8_t bytes[NAME_BYTES])
{
    bytes_put_be16(bytes, rows->partition);
    bytes[2] = ROW_SESSION;
    bytes_put_be64(bytes + 3, q->born_ms);
    bytes_put_be64(bytes + 11, PLANTED(session_row_shared) ? 0 : q->salt);
    return rows->key(rows, ROW_KEYSPACE_REQUESTS, slice_make(bytes, NAME_BYTES));
}

static struct key count_key(const struct request_rows *rows, const struct machine_request *q,
                            uint8_t bytes[COUNT_BYTES])
{
    bytes_put_be16(bytes, rows->partition);
    bytes[2] = ROW_COUNT;
    bytes_put_be64(bytes + 3, q->born_ms / BUCKET_MS);
    return rows->key(rows, ROW_KEYSPACE_REQUESTS, slice_make(bytes, COUNT_BYTES));
}

static struct key end_key(const struct request_rows *rows, uint8_t bytes[END_BYTES])
{
    bytes_put_be16(bytes, rows->partition);
    bytes[2] = ROW_END;
    return rows->key(rows, ROW_KEYSPACE_REQUESTS, slice_make(bytes, END_BYTES));
}

void requests_need(const struct request_rows *rows, const struct machine_request *q,
                   struct request_needs *ret_needs)
{
    ret_needs->keys[0] = session_key(rows, q, ret_needs->bytes[0]);
    ret_needs->keys[1] = count_key(rows, q, ret_needs->bytes[1]);
    ret_needs->keys[2] = end_key(rows, ret_needs->bytes[2]);
}

/* --- rows --- */

static uint64_t row_open(const struct request_rows *rows, const struct key *key,
                         struct reader *ret_kept)
{
    struct record row;
    *ret_kept = (struct reader){0};
    if (rows->get(rows, key, &row) != 0)
        return 0;
    ret_kept->left = row.value;
    return reader_u64(ret_kept);
}

static bool next_kept(struct reader *r, struct kept *ret_kept)
{
    if (r->failed || r->left.len == 0)
        return false;
    struct kept k = {.number = reader_u64(r)};
    k.hash = reader_u64(r);
    k.whole = reader_u8(r) != 0;
    k.result = reader_bytes(r);
    *ret_kept = k;
    return !r->failed;
}

static uint32_t count_of(const struct request_rows *rows, const struct machine_request *q)
{
    uint8_t bytes[COUNT_BYTES];
    struct record row;
    struct key key = count_key(rows, q, bytes);
    if (rows->get(rows, &key, &row) != 0 || row.value.len < 4)
        return 0;
    return bytes_get_u32(row.value.data);
}

static void count_one(const struct request_rows *rows, const struct machine_request *q)
{
    uint8_t bytes[COUNT_BYTES], value[4];
    struct key key = count_key(rows, q, bytes);
    uint64_t end_ms = (q->born_ms / BUCKET_MS + 1) * BUCKET_MS + MACHINE_REQUEST_LIFE_MS;
    bytes_put_u32(value, count_of(rows, q) + 1);
    rows->put(rows, &key, slice_make(value, sizeof(value)), end_ms);
}

/* --- the end of all --- */

void requests_end(const struct request_rows *rows, uint64_t before_ms)
{
    uint8_t bytes[END_BYTES], value[8];
    struct record row;
    struct key key = end_key(rows, bytes);
    uint64_t end_ms = before_ms < rows->now_ms ? before_ms : rows->now_ms;
    int st = rows->get(rows, &key, &row);
    bool later = st == 0 && row.value.len == 8 && bytes_get_u64(row.value.data) >= end_ms;
    if (st == ST_COLD || later ||
        end_ms + MACHINE_REQUEST_LIFE_MS <= rows->now_ms) /* they are over by their age */
        return;
    bytes_put_u64(value, end_ms);
    rows->put(rows, &key, slice_make(value, sizeof(value)), end_ms + MACHINE_REQUEST_LIFE_MS);
}

static bool is_ended(const struct request_rows *rows, const struct machine_request *q)
{
    uint8_t bytes[END_BYTES];
    struct record row;
    struct key key = end_key(rows, bytes);
    return rows->get(rows, &key, &row) == 0 && row.value.len == 8 &&
           q->born_ms < bytes_get_u64(row.value.data);
}

/* --- judging --- */

static enum machine_verdict never(struct buffer *out, const char *text)
{
    buffer_append_u8(out, MACHINE_BAD);
    buffer_printf(out, "-%s\r\n", text);
    return MACHINE_NEVER;
}

enum machine_verdict requests_judge(const struct request_rows *rows,
                                    const struct machine_request *q, uint64_t hash,
                                    struct buffer *out)
{
    uint8_t name[NAME_BYTES];
    struct reader r;
    struct kept k;
    if (PLANTED(request_forgotten))
        return MACHINE_FRESH;
    if (rows->put != NULL && q->born_ms > rows->now_ms + REQUESTS_AHEAD_MS_MAX)
        return never(out, "ERR the session begins in the future: its name is not one that was "
                          "given by this cluster, or a node's clock is wrong");
    if (rows->now_ms >= q->born_ms + MACHINE_REQUEST_LIFE_MS)
        return never(out, "SESSIONOVER the session has ended: begin another one. The request was "
                          "not carried out now; whether it was before is not known any more");
    if (is_ended(rows, q))
        return never(out, "SESSIONOVER a backup was restored since the session was begun: begin "
                          "another one. The request was not carried out now; whether it was "
                          "before the backup is not known any more");
    struct key key = session_key(rows, q, name);
    uint64_t forgotten = row_open(rows, &key, &r);
    bool begun = r.left.data != NULL;
    while (next_kept(&r, &k)) {
        if (k.number != q->number || PLANTED(session_number_reused))
            continue;
        if (k.hash != hash)
            return never(out, "ERR the number was used for another command of this session");
        if (!k.whole)
            return never(out, "REPLYGONE the request was carried out before, but its reply was too "
                              "long to be kept");
        buffer_append_slice(out, k.result);
        return MACHINE_TWICE;
    }
    if (r.failed || q->number <= forgotten)
        return never(out, "REQUESTOLD the request is older than what is remembered: it was not "
                          "carried out now; whether it was before is not known any more");
    if (!begun && rows->put != NULL && count_of(rows, q) >= BUCKET_MAX)
        return never(out, "SESSIONLIMIT too many sessions were begun at the same time as this one: "
                          "not carried out, use fewer sessions, each for longer");
    return MACHINE_FRESH;
}

/* --- keeping --- */

static void kept_write(struct buffer *out, const struct kept *k)
{
    buffer_append_u64(out, k->number);
    buffer_append_u64(out, k->hash);
    buffer_append_u8(out, k->whole);
    buffer_append_u32(out, (uint32_t)k->result.len);
    buffer_append_slice(out, k->result);
}

void requests_keep(const struct request_rows *rows, const struct machine_request *q, uint64_t hash,
                   struct slice result, bool result_long)
{
    BUFFER_AUTO struct buffer value = {0};
    uint8_t name[NAME_BYTES];
    struct reader r;
    struct kept k, mine = {.number = q->number, .hash = hash};
    mine.whole = !result_long && result.len <= MACHINE_REQUEST_KEPT_BYTES;
    if (mine.whole)
        mine.result = result;
    struct key key = session_key(rows, q, name);
    uint64_t forgotten = row_open(rows, &key, &r), bytes = mine.result.len, count = 1;
    if (r.left.data == NULL) {
        count_one(rows, q);
        r = (struct reader){0}; /* there is no row */
    }
    for (struct reader all = r; next_kept(&all, &k); count++)
        bytes += k.result.len;
    buffer_append_u64(&value, 0);
    while (next_kept(&r, &k)) {
        if (count <= KEPT_MAX && bytes <= MACHINE_REQUEST_KEPT_BYTES) {
            kept_write(&value, &k);
            continue;
        }
        count--;
        bytes -= k.result.len;
        if (k.number > forgotten)
            forgotten = k.number;
    }
    kept_write(&value, &mine);
    bytes_put_u64(value.data, forgotten);
    rows->put(rows, &key, buffer_slice(&value), q->born_ms + MACHINE_REQUEST_LIFE_MS);
}
