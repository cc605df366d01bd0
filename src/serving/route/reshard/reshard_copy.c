#include "route/reshard/reshard_copy.h"

#include <sodium/crypto_hash_sha256.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "call/field_due.h"
#include "command/front_state.h"
#include "store/cold_rows.h"
#include "types/nodes.h"

#define STEP_ROWS   2048
#define FETCHES_MAX 16
#define SCANS_PER_S 20 /* at least, so that a low rate is even */

/* Rows that are still to be scanned. */
struct range {
    bool pending;
    bool nodes;               /* in the keyspace of tree nodes; only then it has an end */
    struct buffer start, end; /* [start, end) */
};

struct reshard_copy {
    struct reshard_owner *owner;
    struct shard *shard;
    struct reshard_noted *noted;
    struct reshard_pages *pages;
    struct range all, object; /* of the home; of an object that is copied again */
    struct range *scanning;   /* the range that `scan` is of; NULL: none */
    struct engine_scan scan;
    bool scanned;         /* `scan` has its rows */
    uint64_t rows_copied; /* of those */
    uint64_t paced_us, paced_rate;
    struct cold_rows cold;
    unsigned rows_left;                    /* of this step */
    uint8_t owner_sent[HEAD_OBJECT_BYTES]; /* the copy whose 'O' row was sent last */
    struct buffer scratch;
};

/* --- rows --- */

/* The row if it is live by the home's log time. After ST_COLD it is being fetched. */
static int look(struct reshard_copy *c, const struct key *key, struct record *ret_record)
{
    if (cold_rows_ask(&c->cold, c->shard->engine, key))
        return ST_COLD;
    int st = engine_look(c->shard->engine, key, ret_record);
    return st == 0 && !record_live(ret_record, hlc_wall_ms(c->owner->time)) ? ST_NOTFOUND : st;
}

static void add(struct reshard_copy *c, struct slice key, const struct fill_row *row)
{
    c->noted->copied_bytes += row->value.len;
    reshard_pages_add(c->pages, key, row);
    uint64_t due_ms = row->kind == FILL_HEAD ? head_due_ms(row->value) : 0;
    uint8_t name[FIELD_DUE_NAME_BYTES];
    if (due_ms != 0)
        reshard_pages_add(
            c->pages, key,
            &(struct fill_row){FILL_NODE, .key = field_due_name(name, key, due_ms), .value = key});
}

struct object {
    struct slice key;                     /* its owner */
    uint8_t id[crypto_hash_sha256_BYTES]; /* of the copy; only HEAD_OBJECT_BYTES are used */
};

/* Sends the 'O' row of the object's copy. ST_NOTFOUND: the object is skipped. ST_COLD. */
static int object_open(struct reshard_copy *c, const uint8_t *id, struct object *o)
{
    uint8_t name[NODES_OWNER_KEY_BYTES], seed[HEAD_OBJECT_BYTES + 8];
    const struct key key = reshard_key(c->owner, true, nodes_owner_key(name, id));
    struct nodes_owner owner;
    struct record row;
    int st = look(c, &key, &row);
    if (st != 0)
        return st;
    if (nodes_owner_decode(row.value, &owner) != 0 || owner.state != NODES_OWNED)
        return ST_NOTFOUND;
    if (PLANTED(reshard_object_id_of_key))
        row.stamp = hash_bytes(0, owner.key.data, owner.key.len);
    o->key = owner.key;
    memcpy(seed, id, HEAD_OBJECT_BYTES);
    bytes_put_u64(seed + HEAD_OBJECT_BYTES, row.stamp);
    crypto_hash_sha256(o->id, seed, sizeof(seed));
    if (PLANTED(reshard_object_id_kept))
        memcpy(o->id, id, HEAD_OBJECT_BYTES);
    else if (memcmp(c->owner_sent, o->id, HEAD_OBJECT_BYTES) == 0)
        return 0;
    memcpy(c->owner_sent, o->id, HEAD_OBJECT_BYTES);
    add(c, o->key,
        &(struct fill_row){FILL_NODE, .key = nodes_owner_key(name, o->id), .value = row.value});
    return 0;
}

static int copy_node(struct reshard_copy *c, struct fill_row row)
{
    uint8_t name[NODES_KEY_BYTES];
    struct object o;
    struct slice id;
    uint64_t number;
    if (!nodes_key_decode(row.key, &id, &number))
        return ST_CORRUPT;
    int st = object_open(c, id.data, &o);
    if (st != 0)
        return st == ST_NOTFOUND ? 0 : st;
    row.key = nodes_key(name, o.id, number);
    add(c, o.key, &row);
    return 0;
}

/* Whether the key was written, or has expired, since the scan saw it. */
static bool is_outdated(struct reshard_copy *c, const struct fill_row *row)
{
    const struct key key = reshard_key(c->owner, false, row->key);
    return reshard_noted_has(c->noted, &key) ||
           (row->expire_ms != 0 && row->expire_ms <= hlc_wall_ms(c->owner->time));
}

static int copy_tree_head(struct reshard_copy *c, struct fill_row row)
{
    const uint8_t *id = head_object(row.value);
    struct object o;
    int st = object_open(c, id, &o);
    if (st == ST_COLD)
        return st;
    if (st != 0 || !slice_equal(o.key, row.key))
        return is_outdated(c, &row) ? 0 : ST_CORRUPT;
    buffer_clear(&c->scratch);
    buffer_append_slice(&c->scratch, row.value);
    memcpy(c->scratch.data + (id - row.value.data), o.id, HEAD_OBJECT_BYTES);
    row.value = buffer_slice(&c->scratch);
    add(c, row.key, &row);
    return 0;
}

/* Returns false if it waits for the 'O' row. */
static bool copy_row(struct reshard_copy *c, const struct fill_row *row)
{
    int st = 0;
    if (row->kind >= FILL_NODE)
        st = copy_node(c, *row);
    else if (row->kind != FILL_HEAD || head_object(row->value) == NULL)
        add(c, row->key, row);
    else if (head_is_etcd(row->value))
        c->owner->failure = RESHARD_HAS_ETCD;
    else
        st = copy_tree_head(c, *row);
    if (st != 0 && st != ST_COLD)
        c->owner->failure = RESHARD_UNREADABLE;
    return st != ST_COLD;
}

static enum fill_kind kind_of(bool node, bool typed)
{
    return node ? FILL_NODE : typed ? FILL_HEAD : FILL_STRING;
}

static bool may_copy(const struct reshard_copy *c)
{
    return c->cold.left < FETCHES_MAX && !reshard_pages_full(c->pages);
}

/* The rows may be evicted at the end of this turn, so the step can't wait for a timer. */
static void on_fetched(struct cold_rows *rows, int st)
{
    struct reshard_copy *c = container_of(rows, struct reshard_copy, cold);
    if (st != 0)
        c->owner->failure = RESHARD_UNREADABLE;
    c->owner->step(c->owner);
}

/* --- scans --- */

/* The tree nodes of the objects from `first` to `last`. */
static void range_of_nodes(struct range *r, const uint8_t *first, const uint8_t *last)
{
    uint8_t name[NODES_KEY_BYTES];
    r->pending = r->nodes = true;
    buffer_clear(&r->start);
    buffer_append_slice(&r->start, nodes_key(name, first, 0));
    buffer_clear(&r->end);
    buffer_append_slice(&r->end, nodes_key(name, last, UINT64_MAX));
}

static void range_advance(struct range *r, const struct engine_scan *scan, bool more)
{
    uint8_t lowest[HEAD_OBJECT_BYTES] = {0}, highest[HEAD_OBJECT_BYTES];
    if (more) {
        buffer_clear(&r->start);
        buffer_append_slice(&r->start, scan->rows[scan->row_count - 1].key);
        buffer_append_u8(&r->start, 0);
    } else if (r->nodes) {
        r->pending = false;
    } else {
        memset(highest, UINT8_MAX, sizeof(highest));
        range_of_nodes(r, lowest, highest);
    }
}

static void scan_account(struct reshard_copy *c)
{
    struct node *node = c->shard->node;
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < c->scan.row_count; i++)
        bytes += c->scan.rows[i].key.len + c->scan.rows[i].value.len;
    __atomic_fetch_add(&node->reshard.scanned_bytes, bytes, __ATOMIC_RELAXED);
    c->paced_rate = pace_rate(&node->moves);
    c->paced_us = pace_take(&node->moves, bytes, front_now_us(c->owner->front));
}

static void on_scanned(struct engine_scan *scan, int st)
{
    struct reshard_copy *c = container_of(scan, struct reshard_copy, scan);
    c->owner->step_at(c->owner, 0);
    if (st != 0 && (st != ST_LIMIT || scan->row_count == 0)) {
        c->owner->failure = RESHARD_UNREADABLE;
        return;
    }
    c->scanned = true;
    range_advance(c->scanning, scan, scan->more || st == ST_LIMIT);
    if (c->scanning == &c->all)
        scan_account(c);
}

/* The home's log time at the moment that the scan sees. By an earlier one, a row whose value was
 * dropped as expired would be live. */
static uint64_t scan_time_ms(struct engine_scan *scan)
{
    const struct reshard_copy *c = container_of(scan, struct reshard_copy, scan);
    return hlc_wall_ms(engine_partition(c->shard->engine, c->owner->place)->stamp);
}

static void scan_begin(struct reshard_copy *c, struct range *r)
{
    const struct node *node = c->shard->node;
    uint64_t bytes = node->reshard.limits.wave_bytes / 2;
    uint64_t paced = r == &c->all ? pace_rate(&node->moves) / SCANS_PER_S : 0;
    c->scanning = r;
    c->rows_copied = 0;
    c->scan = (struct engine_scan){
        .keyspace = c->owner->keyspace.incarnation + (r->nodes ? ROW_KEYSPACE_NODES : 0),
        .partition = c->owner->place,
        .start = buffer_slice(&r->start),
        .end = buffer_slice(&r->end),
        .has_start = r->start.len > 0,
        .has_end = r->nodes,
        .upkeep = true,
        .limit_rows = STEP_ROWS,
        .limit_bytes = paced != 0 && paced < bytes ? paced : bytes,
        .judge_ms = scan_time_ms,
        .done = on_scanned,
    };
    engine_scan(c->shard->engine, &c->scan);
}

/* Rows that wait for their 'O' row stay behind rows_copied. */
static void scan_copy(struct reshard_copy *c)
{
    struct engine_row *rows = c->scan.rows;
    bool nodes = row_keyspace_is_nodes(c->scan.keyspace);
    for (uint64_t i = c->rows_copied; i < c->scan.row_count && may_copy(c); i++) {
        const struct fill_row row = {kind_of(nodes, rows[i].type != 0), rows[i].expire_ms,
                                     rows[i].key, rows[i].value};
        if (copy_row(c, &row))
            rows[i] = rows[c->rows_copied++];
    }
    if (c->rows_copied < c->scan.row_count)
        return;
    engine_scan_free(&c->scan);
    c->scanning = NULL;
    c->scanned = false;
}

/* --- noted rows --- */

static bool is_owner_row(const struct key *key)
{
    return row_keyspace_is_nodes(key->keyspace) && key->bytes.len == NODES_OWNER_KEY_BYTES;
}

/* Whether nothing of the key, or of the row's object, was copied yet. The scan will still pass it.
 */
static bool is_ahead(const struct reshard_copy *c, const struct key *key)
{
    bool node = row_keyspace_is_nodes(key->keyspace);
    if (!c->all.pending)
        return false;
    if (node != c->all.nodes)
        return node;
    if (!node)
        return slice_compare(key->bytes, buffer_slice(&c->all.start)) >= 0;
    return key->bytes.len > HEAD_OBJECT_BYTES &&
           memcmp(key->bytes.data + 1, c->all.start.data + 1, HEAD_OBJECT_BYTES) > 0;
}

static enum reshard_visit copy_object_again(struct reshard_copy *c, const uint8_t *id)
{
    struct object o;
    int st = object_open(c, id, &o);
    if (st == 0)
        range_of_nodes(&c->object, id, id);
    return st == ST_COLD ? VISIT_LATER : VISIT_COPIED;
}

static enum reshard_visit copy_noted(void *ctx, const struct key *key)
{
    struct reshard_copy *c = ctx;
    bool node = row_keyspace_is_nodes(key->keyspace);
    struct fill_row row = {node ? FILL_NODE_DELETE : FILL_DELETE, .key = key->bytes};
    struct record record;
    if (!may_copy(c) || c->object.pending || c->rows_left == 0)
        return VISIT_STOP;
    c->rows_left--;
    if ((node && field_due_ms(key->bytes) != 0) || is_ahead(c, key))
        return VISIT_COPIED;
    if (is_owner_row(key))
        return copy_object_again(c, key->bytes.data + 1);
    int st = look(c, key, &record);
    if (st == 0)
        row = (struct fill_row){kind_of(node, record_typed(&record)), record_expiry(&record),
                                key->bytes, record.value};
    return st != ST_COLD && copy_row(c, &row) ? VISIT_COPIED : VISIT_LATER;
}

/* --- steps --- */

static bool waits(const struct reshard_copy *c)
{
    return c->scanning != NULL || c->cold.left > 0;
}

/* During the scan, noted rows wait until they are many. So hot keys are sent only once or twice. */
static void round_step(struct reshard_copy *c)
{
    struct reshard_noted *n = c->noted;
    if (n->round == NULL && c->all.pending &&
        n->memory_bytes > c->shard->node->reshard.limits.noted_bytes / 4)
        reshard_noted_begin_round(n, false);
    c->rows_left = STEP_ROWS;
    if (n->round != NULL)
        reshard_noted_visit(n, copy_noted, c);
}

bool reshard_copy_step(struct reshard_copy *c)
{
    if (c->scanned && c->cold.left == 0)
        scan_copy(c);
    if (waits(c) || reshard_pages_full(c->pages))
        return false;
    round_step(c); /* takes turns with the scan, so that neither starves */
    if (waits(c))
        return false;
    bool due = front_now_us(c->owner->front) >= c->paced_us ||
               pace_rate(&c->shard->node->moves) != c->paced_rate;
    if (c->object.pending)
        scan_begin(c, &c->object);
    else if (c->all.pending && due)
        scan_begin(c, &c->all);
    else if (!c->all.pending && c->noted->round == NULL)
        return true;
    else if (!reshard_pages_full(c->pages))
        c->owner->step_at(c->owner, c->noted->round != NULL ? 0 : c->paced_us);
    return false;
}

struct reshard_copy *reshard_copy_create(struct reshard_noted *noted, struct reshard_pages *pages)
{
    struct reshard_copy *c = mem_zalloc(sizeof(*c));
    struct reshard_status *status = &noted->owner->front->node->reshard;
    c->owner = noted->owner;
    c->shard = c->owner->front->shard;
    c->noted = noted;
    c->pages = pages;
    c->all.pending = true;
    c->cold.done = on_fetched;
    __atomic_store_n(&status->scanned_bytes, 0, __ATOMIC_RELAXED);
    __atomic_store_n(&status->incarnation, c->owner->keyspace.next, __ATOMIC_RELAXED);
    return c;
}

void reshard_copy_free(struct reshard_copy *c)
{
    if (c == NULL)
        return;
    cold_rows_cancel(&c->cold, c->shard->engine);
    engine_scan_free(&c->scan);
    buffer_free(&c->all.start);
    buffer_free(&c->all.end);
    buffer_free(&c->object.start);
    buffer_free(&c->object.end);
    buffer_free(&c->scratch);
    free(c);
}
