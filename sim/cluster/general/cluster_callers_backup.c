/* A client that makes backups: it sends BACKUP BEGIN to any node, then reads all rows from the
 * nodes that hold them. The history records a backup as one read (its "look") of all keys, rows,
 * accounts and lists, between BEGIN and its reply. So the checkers verify a point-in-time snapshot:
 * it has all writes acknowledged before, none that began later, and only whole transactions. A
 * backup that fails is not checked.
 *
 * Every second backup is incremental, where a node knows the changes since the previous one.
 *
 * Sometimes the client ends all sessions instead, as a restore does. Numbered requests in flight
 * then have an unknown outcome. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim/cluster/general/cluster_callers_private.h"
#include "wire/backup_row.h"

#define BACKUP_MEAN_US 500000
#define WAIT_US        20000000 /* timeout for one reply */
#define ENDS_EVERY     4        /* one round in this many ends the sessions */
#define ENDS_OLD_MS    5000     /* only sessions older than this are ended */

struct place_rows {
    int64_t place;
    struct buffer rows;
};
struct all_rows {
    int64_t id; /* backup id; 0: none */
    struct place_rows *places;
    size_t count;
};

struct callers_backup {
    struct cluster_callers *of;
    struct prng random;
    struct world_event event;
    struct cluster_conn conn;
    bool busy, begun;
    bool ends;         /* this round ends all sessions instead of making a backup */
    size_t op, txn;    /* indexes of the backup's read in the history and in txns */
    uint64_t answered; /* logical time of the reply to BEGIN */
    int64_t id;
    struct resp_reply what; /* the answer to BEGIN */
    size_t node, place;     /* indexes of the node and place being read */
    int64_t page;
    bool rows;                 /* true: reading ROWS; false: LOCKS */
    struct buffer locks, data; /* in the format of BACKUP READ */
    struct buffer part;        /* rows read so far from the current place */
    bool since;                /* `part` has only the changes since the last backup */
    struct all_rows last, now; /* the last complete backup, and the one being read */
    uint64_t done;
};

static void again(struct callers_backup *b)
{
    b->busy = false;
    cluster_conn_close(&b->conn);
    if (!b->of->quiet)
        world_after(b->of->sim->world, &b->event, 1 + prng_below(&b->random, 2 * BACKUP_MEAN_US));
}

static void rows_free(struct all_rows *all)
{
    for (size_t i = 0; i < all->count; i++)
        buffer_free(&all->places[i].rows);
    free(all->places);
    *all = (struct all_rows){0};
}

/* --- the backup as a read in the history --- */

static bool looks_at_lists(const struct cluster_callers *c)
{
    return !c->flushes && c->txn_count < TXNS_MAX;
}

static void look_begin(struct callers_backup *b)
{
    struct cluster_callers *c = b->of;
    struct linear_op op = {
        .expected = LINEAR_ABSENT, .client = CLUSTER_CALLERS, .kind = LINEAR_READ};
    b->op = callers_note_all(c, op);
    b->txn = SIZE_MAX;
    if (!looks_at_lists(c))
        return;
    b->txn = c->txn_count++;
    c->txns[b->txn] = (struct serial_txn){.call = c->clock, .ret = SERIAL_NEVER};
}

static void look_failed(struct callers_backup *b)
{
    struct cluster_callers *c = b->of;
    if (b->ends) {
        again(b);
        return;
    }
    for (unsigned i = 0; i < SINGLES + ROWS; i++)
        history_refused(&c->history, b->op + i);
    if (b->txn != SIZE_MAX)
        c->txns[b->txn].refused = true;
    world_mark(c->sim->world, "backup_failed");
    again(b);
}

/* --- checking the contents --- */

static const struct resp_reply *field(const struct callers_backup *b, const char *name)
{
    const struct resp_reply *items = b->what.items;
    size_t i = 0;
    CHECK(items != NULL && b->what.count % 2 == 0);
    for (; items[i].data == NULL || strcmp((const char *)items[i].data, name) != 0; i += 2)
        CHECK(i + 2 < b->what.count);
    return &items[i + 1];
}

/* Returns the keyspace's number in the backup's rows, or -1 if the backup lacks the keyspace. */
static int64_t space_of(const struct callers_backup *b, const char *keyspace)
{
    const struct resp_reply *all = field(b, "keyspaces");
    for (size_t i = 0; i < all->count; i++)
        if (slice_equal(resp_reply_text(&all->items[i].items[0]), slice_str(keyspace)))
            return all->items[i].items[1].integer;
    return -1;
}

static bool is_decided(const struct callers_backup *b, struct slice txn)
{
    struct slice left = buffer_slice(&b->locks);
    struct backup_row row;
    while (backup_row_take(&left, &row) == 0)
        if (row.kind == BACKUP_DECISION && slice_equal(row.key, txn))
            return true;
    return false;
}

/* Returns the key's value in the backup, or an empty slice if it is absent. */
static struct slice value_of(const struct callers_backup *b, const char *keyspace, const char *name)
{
    int64_t space = space_of(b, keyspace);
    struct slice left = buffer_slice(&b->locks);
    struct backup_row row;
    while (backup_row_take(&left, &row) == 0) {
        if (row.kind == BACKUP_DECISION || row.space != space)
            continue;
        struct slice txn = slice_make(row.key.data, BACKUP_TXN_BYTES);
        struct slice key =
            slice_make(row.key.data + BACKUP_TXN_BYTES, row.key.len - BACKUP_TXN_BYTES);
        if (!slice_equal(key, slice_str(name)) || !is_decided(b, txn))
            continue;
        world_mark(b->of->sim->world, "backup_of_decided");
        return row.kind == BACKUP_PUT ? row.value : slice_make(NULL, 0);
    }
    left = buffer_slice(&b->data);
    while (backup_row_take(&left, &row) == 0)
        if (row.space == space && slice_equal(row.key, slice_str(name)))
            return row.value;
    return slice_make(NULL, 0);
}

static int64_t number_of(const struct callers_backup *b, const char *keyspace, const char *format,
                         unsigned x, unsigned y)
{
    char name[16], text[24] = "";
    snprintf(name, sizeof(name), format, x, y);
    struct slice value = value_of(b, keyspace, name);
    CHECK(value.len < sizeof(text));
    if (value.len == 0)
        return LINEAR_ABSENT;
    memcpy(text, value.data, value.len);
    return strtoll(text, NULL, 10);
}

static void judge_row(struct callers_backup *b, const char *keyspace, unsigned row)
{
    int64_t values[ROW_KEYS];
    for (unsigned k = 0; k < ROW_KEYS; k++)
        values[k] = number_of(b, keyspace, "r%uk%u", row, k);
    if (values[0] != values[1] || values[1] != values[2])
        world_fail(b->of->sim->world, "torn",
                   "in a backup row %u has %" PRId64 ", %" PRId64 ", %" PRId64, row, values[0],
                   values[1], values[2]);
    history_return(&b->of->history, b->op + SINGLES + row, b->answered, values[0]);
}

static void judge_accounts(struct callers_backup *b, const char *keyspace)
{
    int64_t sum = 0;
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        int64_t value = number_of(b, callers_is_common(i) ? "0" : keyspace, "a%u", i, 0);
        sum += value != LINEAR_ABSENT ? value : 0;
    }
    if (sum != 0)
        world_fail(b->of->sim->world, "sum", "the sum of the accounts in a backup is %" PRId64,
                   sum);
}

static void judge_lists(struct callers_backup *b, const char *keyspace)
{
    struct serial_txn *x = &b->of->txns[b->txn];
    for (unsigned l = 0; l < SERIAL_LISTS; l++) {
        char name[16];
        uint32_t *numbers;
        snprintf(name, sizeof(name), "l%u", l);
        x->seen[l] = (uint32_t)callers_list_read(value_of(b, keyspace, name), &numbers);
        x->hash[l] = serial_hash(numbers, x->seen[l]);
        x->reads |= (uint8_t)(1u << l);
        free(numbers);
    }
    x->ret = b->answered;
}

static void judge(struct callers_backup *b)
{
    const char *keyspace = b->of->apart ? CLUSTER_CALLERS_SPACE : "0";
    for (unsigned i = 0; i < SINGLES; i++)
        history_return(&b->of->history, b->op + i, b->answered,
                       number_of(b, keyspace, "k%u", i, 0));
    for (unsigned row = 0; row < ROWS; row++)
        judge_row(b, keyspace, row);
    judge_accounts(b, keyspace);
    if (b->txn != SIZE_MAX)
        judge_lists(b, keyspace);
    world_mark(b->of->sim->world, "backup_judged");
    b->done++;
    rows_free(&b->last);
    b->last = b->now;
    b->last.id = b->id;
    b->now = (struct all_rows){0};
    again(b);
}

/* --- incremental backups --- */

static struct buffer *last_rows(const struct callers_backup *b, int64_t place)
{
    for (size_t i = 0; i < b->last.count; i++)
        if (b->last.places[i].place == place)
            return &b->last.places[i].rows;
    return NULL;
}

static bool has_row(const struct buffer *rows, const struct backup_row *row)
{
    struct slice left = buffer_slice(rows);
    struct backup_row other;
    while (backup_row_take(&left, &other) == 0)
        if (other.space == row->space && slice_equal(other.key, row->key))
            return true;
    return false;
}

static bool has_space(const struct callers_backup *b, int64_t space)
{
    const struct resp_reply *all = field(b, "keyspaces");
    for (size_t i = 0; i < all->count; i++)
        if (all->items[i].items[1].integer == space)
            return true;
    return false;
}

/* Stores the rows of a fully read place. Merges an incremental read with the last backup. Like
 * `torc`, it drops the rows of incarnations that the backup does not name. */
static void end_place(struct callers_backup *b, int64_t place)
{
    struct all_rows *now = &b->now;
    now->places = mem_realloc(now->places, (now->count + 1) * sizeof(*now->places));
    struct place_rows *to = &now->places[now->count++];
    *to = (struct place_rows){.place = place};
    struct slice old = b->since ? buffer_slice(last_rows(b, place)) : slice_make(NULL, 0);
    struct slice part = buffer_slice(&b->part);
    struct backup_row row;
    while (backup_row_take(&old, &row) == 0)
        if (!has_row(&b->part, &row))
            backup_row_put(&to->rows, &row);
    while (backup_row_take(&part, &row) == 0)
        if (row.kind != BACKUP_GONE && has_space(b, row.space))
            backup_row_put(&to->rows, &row);
    buffer_append_slice(&b->data, buffer_slice(&to->rows));
    buffer_clear(&b->part);
    if (b->since)
        world_mark(b->of->sim->world, "backup_of_changes");
}

/* --- reading the backup --- */

static const struct resp_reply *places_of(const struct callers_backup *b)
{
    return &field(b, "nodes")->items[b->node].items[3];
}

static void ask_page(struct callers_backup *b)
{
    char since[40] = "";
    if (b->since)
        snprintf(since, sizeof(since), " SINCE %" PRId64, b->last.id);
    world_after(b->of->sim->world, &b->event, WAIT_US);
    cluster_conn_say(
        &b->conn, CLUSTER_CALLERS, "BACKUP READ %" PRId64 " %" PRId64 " %s %" PRId64 "%s\r\n",
        b->id, places_of(b)->items[b->place].integer, b->rows ? "ROWS" : "LOCKS", b->page, since);
}

/* Connects to the next node that has images. An empty name means the connected standalone node. */
static void next_node(struct callers_backup *b)
{
    struct cluster_callers *c = b->of;
    const struct resp_reply *nodes = field(b, "nodes");
    if (b->node == nodes->count) {
        judge(b);
        return;
    }
    struct slice name = resp_reply_text(&nodes->items[b->node].items[0]);
    struct cluster_host *h = name.len == 0 ? b->conn.host : NULL;
    const struct cluster_state *state = cluster_sim_newest(c->sim);
    unsigned count = 0;
    const struct cluster_member *members =
        name.len > 0 ? cluster_state_members(state, &count) : NULL;
    for (unsigned i = 0; i < count; i++)
        if (slice_equal(slice_str(members[i].name), name))
            h = cluster_sim_host(c->sim, (unsigned)members[i].id);
    if (h == NULL || h->parts[0].front == NULL) {
        look_failed(b);
        return;
    }
    if (h != b->conn.host) {
        cluster_conn_close(&b->conn);
        cluster_conn_open(&b->conn, h, 0);
    }
    b->place = 0;
    b->page = 0;
    b->rows = false;
    ask_page(b);
}

static void take_page(struct callers_backup *b, const struct resp_reply *r)
{
    int64_t place = places_of(b)->items[b->place].integer;
    if (b->since && b->page == 0 && r->type != RESP_REPLY_ARRAY) { /* changes unknown: read all */
        b->since = false;
        ask_page(b);
        return;
    }
    CHECK(r->type == RESP_REPLY_ARRAY && r->count == 2);
    buffer_append_slice(b->rows ? &b->part : &b->locks, resp_reply_text(&r->items[1]));
    b->page = r->items[0].integer;
    if (b->page == 0 && b->rows) {
        end_place(b, place);
        b->place++;
    }
    if (b->page == 0) {
        b->rows = !b->rows;
        b->since = b->rows && b->done % 2 == 1 && last_rows(b, place) != NULL;
    }
    if (b->place < places_of(b)->count) {
        ask_page(b);
        return;
    }
    b->node++;
    next_node(b);
}

/* Deep-copies a reply, since the original is valid only during the callback. */
static void keep(struct resp_reply *to, const struct resp_reply *from)
{
    *to = *from;
    to->data = from->data != NULL ? mem_dup(from->data, from->len + 1) : NULL;
    to->items = from->count > 0 ? mem_zalloc(from->count * sizeof(*to->items)) : NULL;
    for (size_t i = 0; i < from->count; i++)
        keep(&to->items[i], &from->items[i]);
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct callers_backup *b = ctx;
    if (!b->busy)
        return;
    if (r->type == RESP_REPLY_ERROR) {
        world_note(b->of->sim->world, 0, "backup: %.*s", (int)r->len, (const char *)r->data);
        look_failed(b);
        return;
    }
    if (b->ends) {
        world_mark(b->of->sim->world, "sessions_ended");
        again(b);
        return;
    }
    if (b->begun) {
        take_page(b, r);
        return;
    }
    b->begun = true;
    b->answered = ++b->of->clock;
    resp_reply_free(&b->what);
    keep(&b->what, r);
    b->id = field(b, "id")->integer;
    if (field(b, "nodes")->items[0].items[0].len > 0) /* a standalone node has no limit */
        cluster_holds_reported(b->conn.host, (uint64_t)field(b, "still_us")->integer);
    b->node = 0;
    buffer_clear(&b->locks);
    buffer_clear(&b->data);
    buffer_clear(&b->part);
    rows_free(&b->now);
    b->since = false;
    next_node(b);
}

static void on_lost(void *ctx)
{
    struct callers_backup *b = ctx;
    if (b->busy)
        look_failed(b);
}

static const struct cluster_conn_ops conn_ops = {.reply = on_reply, .lost = on_lost};

/* Returns the lowest wall clock of all nodes, so that ENDSESSIONS refuses no later session. */
static uint64_t least_wall_ms(const struct cluster_sim *s)
{
    uint64_t least = UINT64_MAX;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        uint64_t wall_ms = s->p[i] != NULL ? process_wall_ms(s->p[i]) : UINT64_MAX;
        least = wall_ms < least ? wall_ms : least;
    }
    return least;
}

static void fire(struct world_event *event)
{
    struct callers_backup *b = container_of(event, struct callers_backup, event);
    struct cluster_callers *c = b->of;
    if (b->busy) { /* timed out */
        look_failed(b);
        return;
    }
    if (c->quiet || !cluster_conn_any(&b->conn, c->sim, &b->random)) {
        again(b);
        return;
    }
    b->busy = true;
    b->begun = false;
    b->ends = prng_below(&b->random, ENDS_EVERY) == 0;
    if (!b->ends)
        look_begin(b);
    world_after(c->sim->world, &b->event, WAIT_US);
    if (b->ends)
        cluster_conn_say(&b->conn, CLUSTER_CALLERS, "BACKUP ENDSESSIONS %" PRIu64 "\r\n",
                         least_wall_ms(c->sim) - ENDS_OLD_MS);
    else
        cluster_conn_say(&b->conn, CLUSTER_CALLERS, "BACKUP BEGIN\r\n");
}

/* --- setup and teardown --- */

void cluster_callers_back_up(struct cluster_callers *c)
{
    struct callers_backup *b = mem_zalloc(sizeof(*b));
    b->of = c;
    b->random = world_prng(c->sim->world, "cluster backups", 0);
    b->event.fire = fire;
    b->conn.ops = &conn_ops;
    b->conn.ctx = b;
    c->backup = b;
    c->sim->backed_up = true;
    again(b);
}

bool callers_backup_busy(const struct cluster_callers *c)
{
    return c->backup != NULL && c->backup->busy;
}

void callers_backup_free(struct cluster_callers *c)
{
    struct callers_backup *b = c->backup;
    if (b == NULL)
        return;
    world_cancel(c->sim->world, &b->event);
    cluster_conn_close(&b->conn);
    resp_reply_free(&b->what);
    buffer_free(&b->locks);
    buffer_free(&b->data);
    buffer_free(&b->part);
    rows_free(&b->last);
    rows_free(&b->now);
    free(b);
}
