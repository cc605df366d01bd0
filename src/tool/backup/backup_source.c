#include "backup/backup_source.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/hash.h"
#include "base/mem.h"
#include "client/fields.h"
#include "client/interrupt.h"
#include "types/head.h"
#include "wire/backup_row.h"

#define KEEP_S           300   /* keepalive interval; nodes drop idle images after 30 min */
#define BEGIN_TIMEOUT_MS 90000 /* the server tries for a minute */
#define ONCE_TIMEOUT_MS  15000 /* for one attempt */
#define END_TIMEOUT_MS   3000  /* after an interrupt or a failure */
#define ASKED_MAX        8     /* page requests in flight, to hide latency */

struct node { /* a node that holds images */
    struct client client;
    struct client *used; /* &client, or the caller's client */
    char name[128];
};

struct image {
    unsigned place;
    struct node *node;
};

struct write { /* a write of a transaction in progress */
    uint8_t txn[BACKUP_TXN_BYTES];
    unsigned place;
    uint32_t space;
    enum backup_form form;
    bool deletes;
    struct slice key, value; /* point into backup_source.texts; offsets while that grows */
    uint64_t expire_ms;
};

struct backup_source {
    struct backup_manifest *manifest;
    int64_t id;
    bool partial; /* partitions may be missing */
    bool failed;  /* reading has failed: a node may be silent */
    unsigned partitions;
    struct node *nodes;
    size_t node_count;
    struct image *images;   /* ascending by place */
    size_t image_count, at; /* at: index of the image being read */
    bool unknown;           /* the node does not know the requested image's changes */
    time_t kept_s;          /* time of the last keepalive for the images after `at` */
    struct buffer decided;  /* ids of committed transactions, sorted */
    struct buffer writes;   /* struct write, sorted */
    struct buffer texts;
};

static size_t write_count(const struct backup_source *s)
{
    return s->writes.len / sizeof(struct write);
}

static struct write *write_at(const struct backup_source *s, size_t i)
{
    return &((struct write *)(void *)s->writes.data)[i];
}

/* --- BEGIN --- */

static int by_place(const void *a, const void *b)
{
    unsigned x = ((const struct image *)a)->place, y = ((const struct image *)b)->place;
    return x < y ? -1 : x > y;
}

static const struct resp_reply *item(const struct resp_reply *list, size_t i)
{
    static const struct resp_reply nothing;
    return list != NULL && list->type == RESP_REPLY_ARRAY && i < list->count ? &list->items[i]
                                                                             : &nothing;
}

/* Truncates the text to fit. */
static void copy_text(const struct resp_reply *from, char *to, size_t cap)
{
    size_t len = from->data == NULL ? 0 : from->len < cap ? from->len : cap - 1;
    if (len > 0)
        memcpy(to, from->data, len);
    to[len] = '\0';
}

static void take_keyspaces(struct backup_source *s, const struct resp_reply *reply)
{
    struct backup_manifest *m = s->manifest;
    size_t count = fields_count(reply, "keyspaces");
    m->keyspaces = mem_zalloc((count + 1) * sizeof(*m->keyspaces));
    for (size_t i = 0; i < count; i++) {
        const struct resp_reply *row = fields_item(reply, "keyspaces", i);
        struct slice name = resp_reply_text(item(row, 0));
        struct backup_keyspace *k = &m->keyspaces[m->keyspace_count];
        if (name.len == 0 || name.len >= sizeof(k->name))
            continue;
        memcpy(k->name, name.data, name.len);
        k->space = (uint32_t)item(row, 1)->integer;
        k->layer = (unsigned)item(row, 2)->integer;
        k->ttl_ms = (uint64_t)item(row, 3)->integer;
        k->read = (unsigned)item(row, 5)->integer;
        k->write = (unsigned)item(row, 6)->integer;
        k->number = (unsigned)item(row, 8)->integer;
        k->one_partition = item(row, 7)->integer == 1;
        k->siblings = item(row, 9)->integer == 1;
        k->history_s = (uint64_t)item(row, 10)->integer;
        k->atomic = item(row, 11)->integer == 1;
        k->limit.bytes = (uint64_t)item(row, 12)->integer;
        copy_text(item(row, 13), k->limit.policy, sizeof(k->limit.policy));
        /* READ and WRITE mean nothing without the number of replicas. */
        k->replicas = k->layer == 0 && k->write == 0 ? 0 : (unsigned)item(row, 4)->integer;
        m->keyspace_count++;
    }
}

static bool take_settings(struct backup_manifest *m, const struct resp_reply *reply)
{
    for (size_t i = 0; i < fields_count(reply, "settings"); i++) {
        const struct resp_reply *row = fields_item(reply, "settings", i);
        if (!backup_manifest_add_setting(m, fields_text(row, "name"), fields_text(row, "value")))
            return false;
    }
    return true;
}

static void take_libraries(struct backup_manifest *m, const struct resp_reply *payload)
{
    if (payload == NULL)
        return;
    buffer_append_slice(&m->libraries, resp_reply_text(payload));
    /* positive as a JSON integer, and not 0 */
    m->libraries_hash = hash_bytes(0, m->libraries.data, m->libraries.len) >> 1 | 1;
}

static void take_node(struct backup_source *s, const struct resp_reply *row, struct client *client)
{
    struct node *node = &s->nodes[s->node_count++];
    const struct resp_reply *host = item(row, 1), *places = item(row, 3);
    copy_text(item(row, 0), node->name, sizeof(node->name));
    if (node->name[0] == '\0') /* a standalone node has no name */
        snprintf(node->name, sizeof(node->name), "%.100s:%u", client->address.host,
                 client->address.port);
    node->used = client;
    if (host->len > 0) {
        node->client = *client;
        node->client.servers = NULL;
        node->client.connection = NULL;
        node->client.interactive = false;
        node->client.keyspace = 0;
        node->client.keyspace_name[0] = '\0';
        node->client.address.is_socket = false;
        copy_text(host, node->client.address.host, sizeof(node->client.address.host));
        node->client.address.port = (uint16_t)item(row, 2)->integer;
        node->used = &node->client;
    }
    s->images = mem_realloc(s->images, (s->image_count + places->count + 1) * sizeof(*s->images));
    for (size_t i = 0; i < places->count; i++)
        s->images[s->image_count++] =
            (struct image){.place = (unsigned)item(places, i)->integer, .node = node};
}

/* Checks that each partition has an image. The sums cover only what was read, so they would not
 * reveal a missing partition. */
static int check_layer(const struct backup_source *s, const struct backup_keyspace *k,
                       struct failure *failure)
{
    for (unsigned n = 0; n < s->partitions; n++) {
        const struct image wanted = {.place = k->layer == 0 ? n : k->layer * s->partitions + 1 + n};
        if (bsearch(&wanted, s->images, s->image_count, sizeof(wanted), by_place) != NULL)
            continue;
        if (!s->partial)
            return failure_set(failure, ST_AGAIN,
                               "no node has an image of partition %u of keyspace %s, and no "
                               "backup leaves one out: try again.",
                               n, k->name);
        backup_manifest_add_lack(s->manifest, k->layer, n);
    }
    return 0;
}

static int check_complete(const struct backup_source *s, struct failure *failure)
{
    const struct backup_keyspace *all = s->manifest->keyspaces;
    int st = 0;
    for (size_t i = 0; i < s->manifest->keyspace_count && st == 0; i++) {
        size_t first = 0;
        while (all[first].layer != all[i].layer)
            first++;
        if (first == i)
            st = check_layer(s, &all[i], failure);
    }
    return st;
}

static int take_begin(struct backup_source *s, const struct resp_reply *reply,
                      struct client *client, struct failure *failure)
{
    struct backup_manifest *m = s->manifest;
    size_t nodes = fields_count(reply, "nodes");
    m->id = s->id = fields_int(reply, "id", 0);
    m->moment_ms = (uint64_t)fields_int(reply, "moment_ms", 0);
    m->still_us = (uint64_t)fields_int(reply, "still_us", 0);
    m->had_users = fields_int(reply, "has_users", 0) == 1;
    m->had_login = fields_int(reply, "needs_login", 0) == 1;
    m->partitions = s->partitions = /* the second name comes with libraries */
        (unsigned)fields_int(reply, "partitions", fields_int(reply, "partition_count", 0));
    take_libraries(m, fields_get(reply, "libraries"));
    take_keyspaces(s, reply);
    s->nodes = mem_zalloc((nodes + 1) * sizeof(*s->nodes));
    for (size_t i = 0; i < nodes; i++)
        take_node(s, fields_item(reply, "nodes", i), client);
    if (s->id == 0 || s->partitions == 0 || s->image_count == 0 || m->keyspace_count == 0 ||
        !take_settings(m, reply))
        return failure_set(failure, ST_PROTOCOL,
                           "the server's answer to BACKUP BEGIN makes no "
                           "sense: is this torc older than the server?");
    qsort(s->images, s->image_count, sizeof(*s->images), by_place);
    return check_complete(s, failure);
}

int backup_source_refused(const struct resp_reply *reply, struct failure *failure)
{
    bool lasts = client_error_is(reply, "ERR") || client_error_is(reply, "NOPERM") ||
                 client_error_is(reply, "NOAUTH");
    return failure_set(failure, lasts ? ST_DENIED : ST_AGAIN, "no backup can begin: %.*s%s",
                       (int)reply->len, (const char *)reply->data, client_advice(reply));
}

int backup_source_begin_with(struct client *client, struct backup_begin how,
                             struct failure *failure, struct backup_manifest *ret_manifest,
                             struct backup_source **ret_source)
{
    struct backup_source *s = mem_zalloc(sizeof(*s));
    struct resp_reply reply = {0};
    uint64_t timeout_ms = client->timeout_ms;
    uint64_t least_ms = how.once ? ONCE_TIMEOUT_MS : BEGIN_TIMEOUT_MS;
    const char *words[] = {"BACKUP", "BEGIN", how.partial ? "PARTIAL" : "ONCE", "ONCE"};
    s->manifest = ret_manifest;
    s->partial = how.partial;
    int st = client_connect(client, failure);
    if (st == 0 && timeout_ms != 0 && timeout_ms < least_ms)
        connection_set_timeout(client->connection, least_ms);
    if (st == 0)
        st = client_call_words(client, failure, &reply, 2u + how.partial + how.once, words);
    if (client->connection != NULL)
        connection_set_timeout(client->connection, timeout_ms);
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        st = backup_source_refused(&reply, failure);
    if (st == 0 && fields_get(&reply, "retry") != NULL)
        st = failure_set(failure, ST_LOCKED, "%s", fields_text(&reply, "retry"));
    if (st == 0)
        st = take_begin(s, &reply, client, failure);
    resp_reply_free(&reply);
    if (st == 0)
        *ret_source = s;
    else
        backup_source_end(s);
    return st;
}

int backup_source_begin(struct client *client, struct failure *failure,
                        struct backup_manifest *ret_manifest, struct backup_source **ret_source)
{
    return backup_source_begin_with(client, (struct backup_begin){0}, failure, ret_manifest,
                                    ret_source);
}

/* Also called after an interrupt, or the nodes would keep the images for half an hour. */
static void drop_images(struct backup_source *s, bool hurried)
{
    char id[24];
    snprintf(id, sizeof(id), "%" PRId64, s->id);
    for (size_t i = 0; i < s->node_count && !interrupt_pending(); i++) {
        struct resp_reply reply = {0};
        struct failure ignored; /* the images time out anyway */
        struct client *client = s->nodes[i].used;
        uint64_t timeout_ms = client->timeout_ms;
        client->timeout_ms = hurried ? END_TIMEOUT_MS : timeout_ms;
        if (client->connection != NULL)
            connection_set_timeout(client->connection, client->timeout_ms);
        if (client_call_words(client, &ignored, &reply, 3, (const char *[]){"BACKUP", "END", id}) ==
            0)
            resp_reply_free(&reply);
        client->timeout_ms = timeout_ms;
        if (client->connection != NULL)
            connection_set_timeout(client->connection, timeout_ms);
    }
}

void backup_source_end(struct backup_source *s)
{
    if (s == NULL)
        return;
    if (s->id != 0 && !interrupt_pending())
        drop_images(s, s->failed);
    if (s->id != 0 && interrupt_pending()) { /* it may have cut the call above short */
        interrupt_clear();
        drop_images(s, true);
        interrupt_again();
    }
    for (size_t i = 0; i < s->node_count; i++)
        client_disconnect(&s->nodes[i].client);
    buffer_free(&s->decided);
    buffer_free(&s->writes);
    buffer_free(&s->texts);
    free(s->nodes);
    free(s->images);
    free(s);
}

/* --- pages --- */

static const char PART_LOCKS[] = "LOCKS", PART_ROWS[] = "ROWS";

typedef int rows_fn(struct backup_source *s, const struct image *image, struct slice rows,
                    void *ctx, struct failure *failure);

/* A request for one page of an image. If `since` is 0, it asks for all rows. Otherwise it asks for
 * changes, and s->unknown is set if the node does not know them. */
struct ask {
    const struct image *image;
    const char *part;
    int64_t page, since;
};

static int lost(const struct ask *a, const struct failure *why, struct failure *failure)
{
    int st = why->status;
    client_disconnect(a->image->node->used);
    if (interrupt_pending())
        return failure_set(failure, ST_AGAIN, "interrupted.");
    return failure_set(failure, st, "node %s %s: %.400s", a->image->node->name,
                       st == ST_PROTOCOL || st == ST_DENIED ? "can't be read"
                                                            : "was lost while the backup was read",
                       why->text);
}

/* Sends the request. take_page() receives a node's replies in request order. */
static int ask_page(const struct backup_source *s, const struct ask *a, struct failure *failure)
{
    char id[24], place[12], page[24], since[24];
    struct client *client = a->image->node->used;
    struct failure why;
    snprintf(id, sizeof(id), "%" PRId64, s->id);
    snprintf(place, sizeof(place), "%u", a->image->place);
    snprintf(page, sizeof(page), "%" PRId64, a->page);
    snprintf(since, sizeof(since), "%" PRId64, a->since);
    const struct slice words[] = {slice_str("BACKUP"), slice_str("READ"),  slice_str(id),
                                  slice_str(place),    slice_str(a->part), slice_str(page),
                                  slice_str("SINCE"),  slice_str(since)};
    int st = client_connect(client, &why);
    if (st == 0) {
        connection_queue(client->connection, a->since != 0 ? 8 : 6, words);
        st = connection_send(client->connection, &why);
    }
    return st < 0 ? lost(a, &why, failure) : 0;
}

static int take_page(struct backup_source *s, const struct ask *a, struct failure *failure,
                     struct resp_reply *ret_reply)
{
    struct failure why;
    struct resp_reply reply;
    const char *name = a->image->node->name;
    int st = connection_receive(a->image->node->used->connection, &why, &reply);
    if (st < 0)
        return lost(a, &why, failure);
    if (a->since != 0 && reply.type == RESP_REPLY_NIL) {
        s->unknown = true;
        st = ST_NOTFOUND;
    } else if (reply.type == RESP_REPLY_ERROR) {
        st = failure_set(failure, client_error_is(&reply, "DISKFULL") ? ST_NOSPACE : ST_CLOSED,
                         "node %s can't give all rows: %.*s", name, (int)reply.len, reply.data);
    } else if (reply.type != RESP_REPLY_ARRAY || reply.count != 2) {
        st = failure_set(failure, ST_PROTOCOL, "node %s gave no page of rows.", name);
    }
    if (st == 0)
        *ret_reply = reply;
    else
        resp_reply_free(&reply);
    return st;
}

/* Whether a keepalive is due, so that shards that are read much later keep their images. */
static bool keep_due(const struct backup_source *s)
{
    return time(NULL) - s->kept_s >= KEEP_S;
}

static int keep_others(struct backup_source *s, struct failure *failure)
{
    int st = 0;
    for (size_t i = s->at + 1; i < s->image_count && st == 0; i++) {
        const struct ask ask = {.image = &s->images[i], .part = PART_LOCKS};
        struct resp_reply reply = {0};
        st = ask_page(s, &ask, failure);
        if (st == 0)
            st = take_page(s, &ask, failure, &reply);
        resp_reply_free(&reply);
    }
    s->kept_s = time(NULL);
    return st;
}

/* Discards the empty replies to requests beyond the last page. */
static int take_surplus(const struct image *image, int64_t count, struct failure *failure)
{
    int st = 0;
    for (; count > 0 && st == 0; count--) {
        struct resp_reply reply = {0};
        st = connection_receive(image->node->used->connection, failure, &reply);
        resp_reply_free(&reply);
    }
    return st;
}

/* Sends the keepalives if they are due and no page request is in flight. */
static int keep_now(struct backup_source *s, int64_t asked, int64_t taken, struct failure *failure)
{
    return asked == taken && keep_due(s) ? keep_others(s, failure) : 0;
}

/* Pipelines requests, so the node reads the next pages while the current one is processed. */
static int read_image(struct backup_source *s, const struct image *image, const char *part,
                      int64_t since, rows_fn *take, void *ctx, struct failure *failure)
{
    struct ask ask = {.image = image, .part = part, .since = since};
    int64_t asked = 1, taken = 0; /* pages */
    int st = ask_page(s, &ask, failure);
    for (bool more = true; st == 0 && more;) {
        struct resp_reply reply = {0};
        st = take_page(s, &ask, failure, &reply);
        taken++;
        if (st < 0 || reply.count < 2)
            break;
        ask.since = 0;
        more = reply.items[0].integer != 0;
        if (!more) {
            st = take_surplus(image, asked - taken, failure);
            asked = taken;
        }
        if (st == 0 && part == PART_ROWS)
            st = keep_now(s, asked, taken, failure);
        while (st == 0 && more && asked - taken < (keep_due(s) ? 1 : ASKED_MAX)) {
            ask.page = asked++;
            st = ask_page(s, &ask, failure);
        }
        if (st == 0)
            st = take(s, image, resp_reply_text(&reply.items[1]), ctx, failure);
        if (st == 0 && interrupt_pending())
            st = failure_set(failure, ST_AGAIN, "interrupted.");
        resp_reply_free(&reply);
    }
    if (st < 0 && asked > taken)
        client_disconnect(image->node->used); /* else END would read a pending page as its reply */
    return st;
}

static int bad_rows(const struct image *image, struct failure *failure)
{
    return failure_set(failure, ST_PROTOCOL,
                       "node %s gave rows that make no sense: is this torc older than the server?",
                       image->node->name);
}

/* --- transactions in progress --- */

static int take_locks(struct backup_source *s, const struct image *image, struct slice rows,
                      void *ctx, struct failure *failure)
{
    struct backup_row row;
    int st;
    while ((st = backup_row_take(&rows, &row)) == 0) {
        if (row.kind == BACKUP_DECISION) {
            buffer_append(&s->decided, row.key.data, BACKUP_TXN_BYTES);
            continue;
        }
        struct write w = {
            .place = image->place,
            .space = row.space,
            .form = row.form,
            .deletes = row.kind == BACKUP_DELETE,
            .expire_ms = row.expire_ms,
            .key.len = row.key.len - BACKUP_TXN_BYTES,
            .value.len = row.value.len,
        };
        memcpy(w.txn, row.key.data, BACKUP_TXN_BYTES);
        buffer_append(&s->texts, row.key.data + BACKUP_TXN_BYTES, w.key.len);
        buffer_append_slice(&s->texts, row.value);
        buffer_append(&s->writes, &w, sizeof(w));
    }
    return st == ST_NOTFOUND ? 0 : bad_rows(image, failure);
}

static int by_txn(const void *a, const void *b)
{
    return memcmp(a, b, BACKUP_TXN_BYTES);
}

static int by_key(const void *a, const void *b)
{
    const struct write *x = a, *y = b;
    if (x->place != y->place)
        return x->place < y->place ? -1 : 1;
    if ((x->form == BACKUP_NODE) != (y->form == BACKUP_NODE))
        return y->form == BACKUP_NODE ? -1 : 1;
    if (x->space != y->space)
        return x->space < y->space ? -1 : 1;
    return slice_compare(x->key, y->key);
}

/* Keeps the writes of committed transactions, and sorts them in row order. */
static void sort_writes(struct backup_source *s)
{
    const uint8_t *text = s->texts.data;
    size_t decided = s->decided.len / BACKUP_TXN_BYTES, kept = 0;
    if (decided > 0)
        qsort(s->decided.data, decided, BACKUP_TXN_BYTES, by_txn);
    for (size_t i = 0; i < write_count(s); i++) {
        struct write w = *write_at(s, i);
        w.key.data = text;
        w.value.data = text + w.key.len;
        text += w.key.len + w.value.len;
        if (decided > 0 &&
            bsearch(w.txn, s->decided.data, decided, BACKUP_TXN_BYTES, by_txn) != NULL)
            *write_at(s, kept++) = w;
    }
    s->writes.len = kept * sizeof(struct write);
    if (kept > 0)
        qsort(s->writes.data, kept, sizeof(struct write), by_key);
}

/* --- rows --- */

struct reading {
    const struct backup_visit *visit;
    size_t next;  /* index of the next transaction write */
    bool changes; /* only changes are read, not all rows */
};

static unsigned partition_of(const struct backup_source *s, unsigned place)
{
    return place < s->partitions ? place : (place - 1) % s->partitions;
}

static int give(struct backup_source *s, const struct reading *r, unsigned place, uint32_t space,
                const struct backup_item *row, struct failure *failure)
{
    struct backup_manifest *m = s->manifest;
    for (struct backup_keyspace *k = m->keyspaces; k < m->keyspaces + m->keyspace_count; k++) {
        if (k->space != space)
            continue;
        k->collections |= row->form == BACKUP_HEAD || row->form == BACKUP_NODE;
        k->field_ttls |= row->form == BACKUP_HEAD && head_due_ms(row->value) != 0;
        return r->visit->row(r->visit->ctx, partition_of(s, place), k, row, failure);
    }
    return 0; /* the row's keyspace was dropped or flushed, or the row is a spreading home's copy */
}

/* Visits the transaction writes that sort up to `row`, or all of the place if `row` is NULL.
 * *ret_replaced: one of them replaces the row. */
static int give_writes(struct backup_source *s, struct reading *r, unsigned place,
                       const struct write *row, bool *ret_replaced, struct failure *failure)
{
    int st = 0;
    *ret_replaced = false;
    for (; st == 0 && r->next < write_count(s); r->next++) {
        const struct write *w = write_at(s, r->next);
        int order = w->place != place ? 1 : row == NULL ? -1 : by_key(w, row);
        if (order > 0)
            return 0;
        *ret_replaced = order == 0;
        const struct backup_item item = {.form = w->form,
                                         .key = w->key,
                                         .value = w->value,
                                         .expire_ms = w->expire_ms,
                                         .gone = w->deletes};
        if (!w->deletes || r->changes)
            st = give(s, r, place, w->space, &item, failure);
    }
    return st;
}

static int take_rows(struct backup_source *s, const struct image *image, struct slice rows,
                     void *ctx, struct failure *failure)
{
    struct reading *r = ctx;
    struct backup_row row;
    int st;
    while ((st = backup_row_take(&rows, &row)) == 0) {
        const struct write at = {
            .place = image->place, .space = row.space, .form = row.form, .key = row.key};
        const struct backup_item item = {.form = row.form,
                                         .key = row.key,
                                         .value = row.value,
                                         .expire_ms = row.expire_ms,
                                         .gone = row.kind == BACKUP_GONE};
        bool replaced = false;
        if (row.kind != BACKUP_ROW && (row.kind != BACKUP_GONE || !r->changes))
            return bad_rows(image, failure);
        st = give_writes(s, r, image->place, &at, &replaced, failure);
        if (st == 0 && !replaced)
            st = give(s, r, image->place, row.space, &item, failure);
        if (st < 0)
            return st;
    }
    return st == ST_NOTFOUND ? 0 : bad_rows(image, failure);
}

static int read_rows(struct backup_source *s, const struct image *image, struct reading *r,
                     struct failure *failure)
{
    const struct backup_visit *v = r->visit;
    unsigned layer = image->place < s->partitions ? 0 : (image->place - 1) / s->partitions;
    s->unknown = false;
    r->changes = v->since != 0;
    int st = read_image(s, image, PART_ROWS, v->since, take_rows, r, failure);
    if (!s->unknown)
        return st;
    r->changes = false;
    st = v->whole(v->ctx, layer, partition_of(s, image->place), failure);
    return st == 0 ? read_image(s, image, PART_ROWS, 0, take_rows, r, failure) : st;
}

int backup_source_read(struct backup_source *s, const struct backup_visit *visit,
                       struct failure *failure)
{
    struct reading r = {.visit = visit};
    bool ignored;
    int st = 0;
    for (size_t i = 0; i < s->image_count && st == 0; i++)
        st = read_image(s, &s->images[i], PART_LOCKS, 0, take_locks, NULL, failure);
    if (st == 0)
        sort_writes(s);
    s->kept_s = time(NULL);
    for (size_t i = 0; i < s->image_count && st == 0; i++) {
        s->at = i;
        st = read_rows(s, &s->images[i], &r, failure);
        if (st == 0)
            st = give_writes(s, &r, s->images[i].place, NULL, &ignored, failure);
    }
    s->failed = st < 0;
    return st;
}
