/* Creates points in time (backup/backup_points.h). */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup/backup_aside.h"
#include "backup/backup_create.h"
#include "backup/backup_order.h"
#include "backup/backup_origin.h"
#include "backup/backup_points.h"
#include "backup/backup_replay.h"
#include "backup/backup_report.h"
#include "backup/backup_source.h"
#include "backup/backup_summary.h"
#include "backup/backup_turns.h"
#include "backup/backup_users.h"
#include "base/hash.h"
#include "base/mem.h"
#include "client/interrupt.h"
#include "client/now.h"

#define PAGE_BYTES     (8u << 20)
#define ROWS_BYTES_MAX (64u << 20) /* buffered rows of all keyspaces */
#define SMALL_BYTES    (64u << 20) /* changes up to this size never outgrow their backup */
#define WHOLES_SHARE   4           /* a point may copy 1/4 of the partitions in full */
#define TRIES_MAX      5
#define BACKUPS_MAX    4    /* base backups tried for one point outside an archive */
#define SETTLE_MS      2000 /* wait for stable leaders before a second backup; then doubles */
#define AGAIN_MS       1000
#define FAILED_MS      5000
#define REFUSED_MS     60000 /* time for an operator to renew credentials or rights */
#define GONE_MS        1     /* the expiry time that marks a deleted key */
#define REPORT_MS      60000
#define REST_FACTOR    4 /* the pause after an unusable backup, as a multiple of its reading time */

/* What an archive remembers from one point to the next. */
struct memory {
    char unfit[BACKUP_NAME_BYTES];  /* see find_ground() */
    char denied[BACKUP_NAME_BYTES]; /* the latest backup when users could not be read */
    uint64_t read_ms;               /* of a backup that was made for the last point */
    bool has_point;                 /* see check_chain() */
};

/* The base of a new point: a backup, and the last point that follows it. */
struct ground {
    char backup[BACKUP_NAME_BYTES];
    char cluster[BACKUP_ID_CHARS + 1]; /* the latest backup's cluster id */
    struct backup_point last;          /* name "": there is none */
    int64_t id;
    uint64_t libraries_hash, users_hash; /* of the last point */
    uint64_t changed_bytes;              /* of the points since the latest backup */
    char newest[BACKUP_NAME_BYTES];      /* the latest backup */
    bool outgrown, wants_users;
};

struct making {
    struct store *store;
    struct memory *memory;
    struct backup_manifest m;
    struct backup_point point;
    struct rows { /* buffered rows, one entry per keyspace */
        struct buffer bytes;
        uint64_t count; /* number of keys */
    } * rows;
    size_t bytes; /* total size of `rows` */
    bool too_many, store_failed;
    bool foreign; /* the base backup is from another cluster */
    bool damaged; /* the base backup or an earlier point is */
};

/* --- finding the base --- */

static int find_last(struct store *s, struct ground *g, struct failure *failure)
{
    struct backup_summary points;
    struct backup_manifest m;
    char object[BACKUP_OBJECT_BYTES];
    int st = backup_summary_get(s, g->backup, g->newest, "", failure, &points);
    if (st < 0 || points.last.name[0] == '\0')
        return st;
    g->last = points.last;
    g->changed_bytes = points.changed_bytes;
    backup_point_object(&g->last, object);
    g->id = 0;
    st = backup_manifest_get_as(s, object, failure, &m);
    if (st == 0) {
        g->id = m.id;
        g->libraries_hash = m.libraries_hash;
        g->users_hash = m.users_hash;
        backup_manifest_free(&m);
    }
    return st == ST_CORRUPT ? 0 : st; /* a damaged point can't be a base */
}

/* Finds the last point of the latest backup, or that backup itself if it has no points. If that
 * backup is `unfit`, finds the last point of the latest earlier backup that has points. */
static int find_point(struct store *s, const struct store_list *backups, const char *unfit,
                      struct failure *failure, struct ground *g)
{
    int st = find_last(s, g, failure);
    if (strcmp(g->backup, unfit) != 0)
        return st;
    for (size_t i = backups->count - 1; i > 0 && st == 0 && g->last.name[0] == '\0'; i--) {
        snprintf(g->backup, sizeof(g->backup), "%s",
                 backups->items[i - 1].name + BACKUP_FOLDER_BYTES);
        st = find_last(s, g, failure);
    }
    return st == 0 && g->last.name[0] == '\0' ? ST_NOTFOUND : st;
}

/* unfit: a backup for which the nodes no longer know the later changes. Returns ST_NOTFOUND if
 * there is no other base. */
static int find_ground(struct store *s, const char *unfit, struct failure *failure,
                       struct ground *ret_ground)
{
    struct ground g = {0};
    struct store_list all;
    struct backup_manifest m;
    uint64_t stored = 0;
    int st = backup_manifest_list(s, failure, &all);
    if (st < 0)
        return st;
    if (all.count == 0) {
        store_list_free(&all);
        return ST_NOTFOUND;
    }
    const char *newest = all.items[all.count - 1].name + BACKUP_FOLDER_BYTES;
    snprintf(g.backup, sizeof(g.backup), "%s", newest);
    memcpy(g.newest, g.backup, sizeof(g.newest));
    st = backup_manifest_get(s, newest, failure, &m);
    if (st == 0) {
        stored = backup_manifest_bytes(&m);
        g.id = m.id;
        g.wants_users = m.wants_users;
        memcpy(g.cluster, m.cluster, sizeof(g.cluster));
        backup_manifest_free(&m);
        st = find_point(s, &all, unfit, failure, &g);
    }
    store_list_free(&all);
    g.outgrown = g.changed_bytes > SMALL_BYTES && g.changed_bytes > stored;
    if (st == 0)
        *ret_ground = g;
    return st;
}

/* --- rows --- */

static int put_page(struct making *c, size_t keyspace, struct failure *failure)
{
    struct rows *rows = &c->rows[keyspace];
    struct backup_keyspace *k = &c->m.keyspaces[keyspace];
    struct backup_page page = {.rows = rows->count};
    char object[BACKUP_OBJECT_BYTES];
    if (rows->bytes.len == 0)
        return 0;
    backup_point_page(&c->point, keyspace, k->page_count, object);
    int st = backup_page_put_as(c->store, object, buffer_slice(&rows->bytes), failure, &page);
    c->store_failed = st < 0;
    if (st == 0)
        backup_manifest_add_page(k, &page);
    c->bytes -= rows->bytes.len;
    rows->count = 0;
    buffer_free(&rows->bytes);
    return st;
}

static int put_pages(struct making *c, struct failure *failure)
{
    int st = 0;
    for (size_t i = 0; i < c->m.keyspace_count && st == 0; i++)
        st = put_page(c, i, failure);
    return st;
}

static int on_row(void *ctx, unsigned partition, struct backup_keyspace *k,
                  const struct backup_item *item, struct failure *failure)
{
    struct making *c = ctx;
    size_t keyspace = (size_t)(k - c->m.keyspaces);
    struct rows *rows = &c->rows[keyspace];
    struct backup_item copy = *item;
    size_t before = rows->bytes.len;
    if (item->gone) {
        copy.expire_ms = GONE_MS;
        copy.value = slice_make(NULL, 0);
    }
    buffer_append_u32(&rows->bytes, partition);
    backup_page_add(&rows->bytes, &copy);
    rows->count += item->form != BACKUP_NODE;
    c->bytes += rows->bytes.len - before;
    if (rows->bytes.len >= PAGE_BYTES)
        return put_page(c, keyspace, failure);
    return c->bytes >= ROWS_BYTES_MAX ? put_pages(c, failure) : 0;
}

static unsigned count_partitions(const struct backup_manifest *m)
{
    unsigned layers = 0;
    for (size_t i = 0; i < m->keyspace_count; i++) {
        size_t first = 0;
        while (m->keyspaces[first].layer != m->keyspaces[i].layer)
            first++;
        layers += first == i;
    }
    return layers * m->partitions;
}

static int on_whole(void *ctx, unsigned layer, unsigned partition, struct failure *failure)
{
    struct making *c = ctx;
    struct backup_manifest *m = &c->m;
    m->wholes = mem_realloc(m->wholes, (m->whole_count + 1) * sizeof(*m->wholes));
    m->wholes[m->whole_count++] = (struct backup_whole){.layer = layer, .partition = partition};
    c->too_many = m->whole_count > count_partitions(m) / WHOLES_SHARE;
    if (!c->too_many)
        return 0;
    return failure_set(failure, ST_AGAIN,
                       "the nodes can't say what has changed since the last backup: they have just "
                       "restarted.");
}

/* --- one point --- */

static void name_point(struct making *c, const struct ground *g, const char *label)
{
    struct backup_point *p = &c->point;
    char moment[BACKUP_NAME_BYTES];
    /* Nodes' clocks differ a little, but names must sort in the order of creation. */
    if (c->m.moment_ms <= g->last.moment_ms)
        c->m.moment_ms = g->last.moment_ms + 1;
    p->moment_ms = c->m.moment_ms;
    backup_manifest_name(p->moment_ms, moment);
    snprintf(p->backup, sizeof(p->backup), "%s", g->backup);
    snprintf(p->label, sizeof(p->label), "%s", label);
    snprintf(p->name, sizeof(p->name), "%.*s.%03uZ%s%s", BACKUP_SECOND_CHARS, moment,
             (unsigned)(p->moment_ms % 1000), label[0] != '\0' ? "-" : "", label);
    snprintf(c->m.after, sizeof(c->m.after), "%s", g->last.name);
}

static int look_origin(struct making *c, struct client *client, const struct ground *g,
                       struct failure *failure)
{
    struct backup_origin origin;
    int st = backup_origin_get(client, failure, &origin);
    if (st < 0)
        return st;
    c->foreign = !backup_origin_may_be(&origin, g->cluster);
    backup_origin_name(&origin, c->m.cluster);
    backup_origin_free(&origin);
    return c->foreign ? failure_set(failure, ST_EXISTS, "the last backup is of another cluster.")
                      : 0;
}

/* A denial is logged by the server and raises an alert, so it is not repeated for each point. */
static int take_users(struct making *c, struct client *client, const struct ground *g,
                      struct failure *failure)
{
    struct backup_manifest *m = &c->m;
    if (!g->wants_users || strcmp(c->memory->denied, g->newest) == 0)
        return 0;
    int st = backup_users_get(client, failure, &m->users);
    if (st == ST_DENIED) {
        fprintf(stderr, "torc: WARNING: points in time are without users: %s\n", failure->text);
        memcpy(c->memory->denied, g->newest, sizeof(g->newest));
        return 0;
    }
    m->users_hash = st == 0 ? hash_murmur2(0, m->users.data, m->users.len) | 1 : 0;
    if (m->users_hash == g->users_hash)
        buffer_free(&m->users);
    return st;
}

static int make(struct making *c, struct client *client, const struct ground *g, const char *label,
                struct failure *failure)
{
    const struct backup_visit visit = {.row = on_row, .whole = on_whole, .since = g->id, .ctx = c};
    struct backup_source *source = NULL;
    char object[BACKUP_OBJECT_BYTES];
    int st = look_origin(c, client, g, failure);
    if (st == 0)
        st = backup_source_begin(client, failure, &c->m, &source);
    if (st == 0) {
        name_point(c, g, label);
        if (c->m.libraries_hash == g->libraries_hash)
            buffer_free(&c->m.libraries);
        c->rows = mem_zalloc((c->m.keyspace_count + 1) * sizeof(*c->rows));
        st = take_users(c, client, g, failure);
    }
    if (st == 0)
        st = backup_source_read(source, &visit, failure);
    backup_source_end(source);
    if (st < 0)
        return st;
    st = put_pages(c, failure);
    if (st == 0)
        st = store_sync(c->store, failure);
    backup_point_object(&c->point, object);
    if (st == 0)
        st = backup_manifest_put_as(c->store, object, &c->m, failure);
    if (st == 0)
        st = store_sync(c->store, failure);
    c->store_failed = st < 0;
    return st;
}

static int find_backup(struct store *s, const char *backup, struct failure *failure,
                       bool *ret_there, bool *ret_latest)
{
    char object[BACKUP_OBJECT_BYTES];
    struct store_list all;
    int st = backup_manifest_list_in(s, BACKUP_FOLDER, failure, &all);
    if (st < 0)
        return st;
    snprintf(object, sizeof(object), BACKUP_FOLDER "%s", backup);
    const struct store_object *found = store_list_find(&all, object);
    *ret_there = found != NULL;
    *ret_latest = found != NULL && found == &all.items[all.count - 1];
    if (*ret_latest) { /* by its name; a wrong "no" only makes a mark wait for a running prune */
        st = backup_order_sort(s, failure, &all);
        *ret_latest = strcmp(all.items[all.count - 1].name, object) == 0;
    }
    store_list_free(&all);
    return st;
}

/* Checks that the new point's backup still exists; if not, removes the point and fails. Points take
 * no lock, or an archive would block prune. So a prune that has not seen the point may remove its
 * backup, unless that is the latest. waits: first wait for a running prune, which could otherwise
 * still remove both. */
static int confirm(struct making *c, bool waits, struct failure *failure)
{
    char object[BACKUP_OBJECT_BYTES];
    bool there = false, latest = false;
    int st = find_backup(c->store, c->point.backup, failure, &there, &latest);
    if (st == 0 && there && !latest && waits) {
        st = turn_wait_for_prune(c->store, failure);
        if (st == 0)
            st = find_backup(c->store, c->point.backup, failure, &there, &latest);
    }
    backup_point_object(&c->point, object);
    if (st < 0) {
        struct failure why = *failure;
        c->store_failed = true;
        return failure_set(failure, st,
                           "point %s is stored, but a prune may take its backup: %.400s",
                           c->point.name, why.text);
    }
    if (!there)
        st = store_remove(c->store, object, failure); /* the next prune removes its pages */
    c->store_failed = st < 0;
    if (st < 0 || there)
        return st;
    return failure_set(failure, ST_NOTFOUND, "backup %s was removed while a point was made on it.",
                       c->point.backup);
}

/* Removes the new point, and fails, if what it builds on is damaged. Only the first point of a run
 * is checked, since that reads the whole backup. It is stored first, so that it does not wait. */
static int check_chain(struct making *c, struct failure *failure)
{
    char object[BACKUP_OBJECT_BYTES];
    struct failure why;
    int st = backup_verify_chain(c->store, &c->point, &why);
    c->damaged = st == ST_CORRUPT || st == ST_NOTFOUND;
    backup_point_object(&c->point, object);
    c->store_failed = st < 0;
    if (!c->damaged)
        return st == 0 ? 0
                       : failure_set(failure, st, "point %s is stored, but not checked: %.400s",
                                     c->point.name, why.text);
    fprintf(stderr, "torc: backup %s or one of its points is damaged: making a new backup.\n",
            c->point.backup);
    int removed = store_remove(c->store, object, failure);
    c->damaged = removed == 0;
    return removed < 0 ? removed : failure_set(failure, st, "%s", why.text);
}

static void making_free(struct making *c)
{
    for (size_t i = 0; c->rows != NULL && i < c->m.keyspace_count; i++)
        buffer_free(&c->rows[i].bytes);
    free(c->rows);
    backup_manifest_free(&c->m);
}

/* Whether the latest backup that can be read wants users. */
static int inherit_users(struct store *s, struct failure *failure, bool *ret_users)
{
    struct store_list all = {0};
    struct backup_manifest m = {0};
    int st = backup_manifest_list(s, failure, &all);
    for (size_t i = all.count; i > 0 && (i == all.count || st == ST_CORRUPT); i--)
        st = backup_manifest_get(s, all.items[i - 1].name + BACKUP_FOLDER_BYTES, failure, &m);
    *ret_users = m.wants_users;
    backup_manifest_free(&m);
    store_list_free(&all);
    return st == ST_CORRUPT || st == ST_NOTFOUND ? 0 : st;
}

static int make_backup(struct client *client, struct store *store, struct failure *failure,
                       uint64_t *ret_read_ms)
{
    struct backup_manifest m;
    struct backup_made made;
    const struct address given = client->address;
    struct backup_wish wish = {0};
    int st = inherit_users(store, failure, &wish.users);
    if (st == 0)
        st = backup_create(client, store, wish, failure, &m, &made);
    client->address = given; /* an archive may outlive the node that the backup has moved to */
    if (st < 0)
        return st;
    backup_report_made(client, &m);
    backup_manifest_free(&m);
    fprintf(stderr, "backup %s\n", made.name); /* stdout is for points */
    *ret_read_ms = made.read_ms;
    return 0;
}

static int make_backup_aside(struct client *client, struct store *store, struct failure *failure)
{
    uint64_t read_ms;
    return make_backup(client, store, failure, &read_ms);
}

static int check_label(struct store *s, const char *label, struct failure *failure)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    struct backup_summary points;
    struct store_list all = {0};
    size_t len = strlen(label), ending = strlen(STORE_PART_ENDING);
    if (len >= ending && strcmp(label + len - ending, STORE_PART_ENDING) == 0)
        return failure_set(failure, ST_INVALID, "a name can't end in " STORE_PART_ENDING ".");
    if (len > BACKUP_LABEL_MAX || strspn(label, allowed) != len)
        return failure_set(failure, ST_INVALID,
                           "a name has at most %u letters, digits, dots, hyphens and underscores.",
                           BACKUP_LABEL_MAX);
    int st = label[0] != '\0' ? backup_manifest_list(s, failure, &all) : 0;
    for (size_t i = 0; i < all.count && st == 0; i++) {
        st = backup_summary_get(s, all.items[i].name + BACKUP_FOLDER_BYTES,
                                all.items[all.count - 1].name + BACKUP_FOLDER_BYTES, label, failure,
                                &points);
        if (st == 0 && points.mark.name[0] != '\0')
            st = failure_set(failure, ST_EXISTS, "there is a point %s already, of %s.", label,
                             points.mark.name);
    }
    store_list_free(&all);
    return st;
}

/* Called when none of the `made` backups can be a point's base. Returns 0, after a pause, if the
 * caller should make another backup. */
static int after_vain_backup(unsigned made, unsigned made_max, struct failure *failure)
{
    int st = failure_set(failure, ST_LIMIT,
                         "the nodes can't say what has changed since the backup that was just "
                         "made: a partition has another leader, or more keys were written "
                         "meanwhile than fit an eighth of table-memory.");
    if (made == made_max)
        return st;
    fprintf(stderr, "torc: %s Beginning again.\n", failure->text);
    interrupt_poll(NULL, 0, SETTLE_MS << (made - 1));
    return interrupt_pending() ? st : 0;
}

/* aside: makes a new backup in the background once the points have outgrown their base; NULL: make
 * it before the point. */
static int make_point(struct client *client, struct store *store, const char *label,
                      struct memory *memory, struct backup_aside *aside, struct failure *failure,
                      struct backup_point *ret_point)
{
    int st = check_label(store, label, failure);
    unsigned backups = 0, tries = 0; /* backups made for this point; failed attempts */
    unsigned backups_max = aside == NULL ? BACKUPS_MAX : 1; /* an archive tries again by itself */
    while (st == 0) {
        struct ground ground = {0};
        struct making c = {.store = store, .memory = memory};
        st = find_ground(store, memory->unfit, failure, &ground);
        bool rests = st == 0 && ground.id != 0 && (!ground.outgrown || aside != NULL);
        if (rests && ground.outgrown)
            backup_aside_begin(aside, make_backup_aside, client, store);
        if (rests) {
            st = make(&c, client, &ground, label, failure);
            if (st == 0)
                st = confirm(&c, aside == NULL, failure);
            bool is_fresh = backups > 0 && strcmp(ground.backup, ground.newest) == 0;
            if (st == 0 && !is_fresh && !memory->has_point)
                st = check_chain(&c, failure);
            memory->has_point |= st == 0;
            if (st == 0)
                backup_origin_followed(store, NULL);
            *ret_point = c.point;
            making_free(&c);
            if (st == 0)
                return 0;
        }
        if (c.too_many && ground.last.name[0] == '\0') {
            /* The backup took long, and points were made meanwhile. The nodes may still know the
             * changes since the last of those points. */
            snprintf(memory->unfit, sizeof(memory->unfit), "%s", ground.backup);
            st = 0;
        } else if (rests ? c.too_many || c.foreign || c.damaged
                         : st == 0 || st == ST_NOTFOUND || st == ST_CORRUPT) {
            st = backups > 0 ? after_vain_backup(backups, backups_max, failure) : 0;
            if (st == 0)
                st = make_backup(client, store, failure, &memory->read_ms);
            backups++;
        } else if (c.point.name[0] != '\0' && !c.store_failed && st != ST_NOSPACE &&
                   ++tries < TRIES_MAX && !interrupt_pending()) {
            client_disconnect(client); /* for example, a leader was lost */
            interrupt_poll(NULL, 0, AGAIN_MS);
            st = 0;
        }
    }
    return st;
}

int backup_point_make(struct client *client, struct store *store, const char *label,
                      struct failure *failure, struct backup_point *ret_point)
{
    struct memory memory = {0};
    return make_point(client, store, label, &memory, NULL, failure, ret_point);
}

/* --- the archive loop --- */

/* Each report is an entry in the cluster log: at most one a minute. */
static void report_point(struct client *client, const struct backup_point *p, uint64_t every_ms,
                         uint64_t *reported_ms, bool *told)
{
    if (*reported_ms != 0 && every_ms < REPORT_MS && now_ms() - *reported_ms < REPORT_MS)
        return;
    *reported_ms = now_ms();
    *told = backup_report_archived(client, p, every_ms, !*told);
}

/* Whether permanent errors have lasted too long: refused credentials or rights, a missing bucket, a
 * newer backup format. *since_ms: when the current run of such errors began; 0: none. */
static bool refused_for_good(int st, uint64_t *since_ms)
{
    if (st != ST_DENIED && st != ST_INVALID && st != ST_VERSION && st != ST_READONLY) {
        *since_ms = 0;
        return false;
    }
    if (*since_ms == 0)
        *since_ms = now_ms();
    return now_ms() - *since_ms >= REFUSED_MS;
}

static int make_points(struct client *client, struct store *store, uint64_t every_ms, bool json,
                       struct backup_aside *aside, struct failure *failure)
{
    struct backup_point last = {0}, point;
    struct memory memory = {0};
    uint64_t reported_ms = 0, refused_ms = 0;
    bool failed = false, told = true;
    while (!interrupt_pending()) {
        uint64_t begin_ms = now_ms();
        memory.read_ms = 0;
        int st = make_point(client, store, "", &memory, aside, failure, &point);
        if (interrupt_pending())
            break;
        bool begins = last.name[0] == '\0' && !failed;
        if (st == ST_EXISTS || (st < 0 && st != ST_LIMIT && begins))
            return st;
        const char *since = last.name[0] != '\0' ? last.name : "the backup";
        if (refused_for_good(st, &refused_ms))
            return failure_set(failure, st,
                               "the archive ends, as it was refused for a minute. There is no "
                               "point in time since %s: %.380s",
                               since, failure->text);
        if (st < 0 && !failed)
            fprintf(stderr, "torc: no point in time since %s: %s%s Still trying.\n", since,
                    failure->text, failure_full_stop(failure));
        if (st == 0 && json)
            printf("{\"moment_ms\":%" PRIu64 "}\n", point.moment_ms);
        else if (st == 0 && (failed || last.name[0] == '\0'))
            printf("point in time %s%s\n", point.name, failed ? ": it goes on" : ", others follow");
        fflush(stdout);
        failed = st < 0;
        if (st == 0) {
            last = point;
            report_point(client, &point, every_ms, &reported_ms, &told);
        }
        uint64_t passed_ms = now_ms() - begin_ms, wait_ms = failed ? FAILED_MS : every_ms;
        if (st == ST_LIMIT)
            wait_ms += passed_ms + REST_FACTOR * memory.read_ms;
        if (passed_ms < wait_ms)
            interrupt_poll(NULL, 0,
                           wait_ms - passed_ms < INT_MAX ? (int)(wait_ms - passed_ms) : INT_MAX);
    }
    return 0;
}

int backup_archive(struct client *client, struct store *store, uint64_t every_ms, bool json,
                   struct failure *failure)
{
    struct backup_aside aside = {0};
    int st = make_points(client, store, every_ms, json, &aside, failure);
    backup_aside_end(&aside);
    return st;
}
