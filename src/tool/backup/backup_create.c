#include "backup/backup_create.h"

#include <stdio.h>
#include <string.h>

#include "backup/backup_nodes.h"
#include "backup/backup_origin.h"
#include "backup/backup_packer.h"
#include "backup/backup_partial.h"
#include "backup/backup_source.h"
#include "backup/backup_turns.h"
#include "backup/backup_users.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "client/progress.h"

#define TRIES_MAX 5
#define AGAIN_MS  1000  /* between attempts: each may pause writes */
#define WAIT_MS   60000 /* for the cluster to start the backup */
#define QUIET_MS  3000  /* a shorter wait is not mentioned */
#define SAY_MS    10000

struct create {
    struct store *store;
    struct store_list there; /* pages that were stored before */
    struct backup_origin origin;
    struct backup_nodes nodes;
    bool once; /* the node knows BEGIN ONCE */
    struct turn *turn;
    struct backup_packer *packer;     /* while rows are read */
    struct backup_keyspace *keyspace; /* of the current page; NULL: no page is open */
    struct backup_page page;
    struct buffer rows;
    uint64_t new_bytes, rows_done, read_ms;
    bool partial, wants_users, store_failed, users_failed;
    struct progress progress;
};

static int page_end(struct create *c, struct failure *failure)
{
    if (c->keyspace == NULL || c->rows.len == 0)
        return 0;
    int st = turn_renew(c->turn, failure);
    if (st == 0)
        st = backup_packer_add(c->packer, c->keyspace, &c->page, &c->rows, failure);
    c->store_failed = st < 0;
    c->page.rows = 0;
    return st;
}

static int on_row(void *ctx, unsigned partition, struct backup_keyspace *k,
                  const struct backup_item *item, struct failure *failure)
{
    struct create *c = ctx;
    bool node = item->form == BACKUP_NODE;
    int st = 0;
    if (c->keyspace != k || c->page.partition != partition || c->page.nodes != node)
        st = page_end(c, failure);
    c->keyspace = k;
    c->page.partition = partition;
    c->page.nodes = node;
    c->page.rows += !node;
    backup_page_add(&c->rows, item);
    backup_sum_add(&k->sum, item);
    c->rows_done += !node;
    progress_update(&c->progress, c->rows_done, 0, c->rows_done);
    if (st == 0 && backup_page_ends(&c->rows, item))
        st = page_end(c, failure);
    return st;
}

static int store_rows(struct create *c, struct backup_source *source, struct failure *failure)
{
    const struct backup_visit visit = {.row = on_row, .ctx = c};
    uint64_t begin_ms = now_ms();
    c->packer = backup_packer_create(c->store, &c->there);
    int st = backup_source_read(source, &visit, failure);
    if (st == 0)
        st = page_end(c, failure);
    if (st == 0) {
        st = backup_packer_finish(c->packer, failure);
        c->store_failed = st < 0;
    }
    c->new_bytes += backup_packer_new_bytes(c->packer);
    backup_packer_free(c->packer);
    c->packer = NULL;
    c->read_ms = now_ms() - begin_ms;
    return st;
}

/* Checks that all pages exist: one may have been truncated or deleted since it was compared. */
static int check_pages(struct store *s, const struct backup_manifest *m, struct failure *failure)
{
    struct store_list there;
    int st = backup_page_list(s, failure, &there);
    if (st < 0)
        return st;
    for (size_t i = 0; i < m->keyspace_count; i++) {
        const struct backup_keyspace *k = &m->keyspaces[i];
        for (size_t n = 0; n < k->page_count && st == 0; n++)
            st = backup_page_check(&there, &k->pages[n], k->name, failure);
    }
    store_list_free(&there);
    return st;
}

/* Only --with-users itself requires the right to read them. */
static int take_users(struct create *c, struct client *client, struct failure *failure,
                      struct backup_manifest *m)
{
    bool asked = store_with_users(c->store);
    m->wants_users = asked || c->wants_users;
    if (!m->wants_users && store_names_key(c->store) == NULL)
        return 0;
    int st = backup_users_get(client, failure, &m->users);
    c->users_failed = st == ST_DENIED;
    if (!c->users_failed || asked)
        return st;
    c->users_failed = false;
    fprintf(stderr, "torc: the backup is without users: %s\n", failure->text);
    return 0;
}

/* Called for each attempt, since a different cluster may answer by then. */
static int look_origin(struct create *c, struct client *client, struct failure *failure)
{
    backup_origin_free(&c->origin);
    int st = backup_origin_get(client, failure, &c->origin);
    if (st == 0)
        st = backup_nodes_learn(&c->nodes, client, &c->origin, failure, &c->once);
    return st == 0 ? backup_origin_check(c->store, &c->origin, failure) : st;
}

static int find_previous(struct store *s, struct failure *failure, char ret_name[BACKUP_NAME_BYTES])
{
    struct store_list all;
    int st = backup_partial_list_all(s, failure, &all);
    if (st < 0)
        return st;
    snprintf(ret_name, BACKUP_NAME_BYTES, "%.*s", BACKUP_NAME_BYTES - 1,
             all.count > 0 ? all.items[all.count - 1].name + BACKUP_FOLDER_BYTES : "");
    store_list_free(&all);
    return 0;
}

/* Asks the nodes in turn, since one may be cut off from the others. A partial backup stays at its
 * node while that answers: one that is cut off would leave out nearly everything. */
static int begin(struct create *c, struct client *client, struct failure *failure,
                 struct backup_manifest *m, struct backup_source **ret_source)
{
    uint64_t due_ms = now_ms() + WAIT_MS, say_ms = now_ms() + QUIET_MS;
    for (;;) {
        const struct backup_begin how = {.partial = c->partial, .once = c->once};
        int st = backup_source_begin_with(client, how, failure, m, ret_source);
        if (st != ST_LOCKED)
            return st;
        if (now_ms() >= due_ms)
            return failure_set(failure, ST_AGAIN, "no backup can begin: %.600s", failure->text);
        if (now_ms() >= say_ms) {
            fprintf(stderr, "torc: the backup is waiting: %s\n", failure->text);
            say_ms = now_ms() + SAY_MS;
        }
        interrupt_poll(NULL, 0, AGAIN_MS);
        if (interrupt_pending())
            return failure_set(failure, ST_AGAIN, "interrupted.");
        if (!c->partial)
            backup_nodes_move(&c->nodes, client);
        st = backup_nodes_learn(&c->nodes, client, &c->origin, failure, &c->once);
        if (st < 0)
            return st;
    }
}

/* *ret_again: reading had started or there is another node to ask, and a retry may succeed. */
static int read_once(struct create *c, struct client *client, struct failure *failure,
                     struct backup_manifest *m, bool *ret_again)
{
    struct backup_source *source = NULL;
    char previous[BACKUP_NAME_BYTES] = "";
    store_list_free(&c->there);
    int st = look_origin(c, client, failure);
    if (st == 0)
        st = backup_page_list(c->store, failure, &c->there);
    if (st == 0)
        st = find_previous(c->store, failure, previous);
    if (st == 0)
        st = begin(c, client, failure, m, &source);
    memcpy(m->previous, previous, sizeof(previous));
    backup_origin_name(&c->origin, m->cluster);
    *ret_again = st == 0 || (client->connection == NULL && c->nodes.others.count > 0);
    if (st == 0)
        st = take_users(c, client, failure, m);
    if (st == 0)
        st = store_rows(c, source, failure);
    bool refused = st == ST_PROTOCOL; /* such as a bad certificate: a retry would fail too */
    *ret_again = *ret_again && st < 0 && st != ST_NOSPACE && !refused && !c->store_failed &&
                 !c->users_failed && !interrupt_pending();
    backup_source_end(source);
    return st;
}

static int read_all(struct create *c, struct client *client, struct failure *failure,
                    struct backup_manifest *m)
{
    for (unsigned tries = 1;; tries++) {
        bool again;
        int st = read_once(c, client, failure, m, &again);
        bool lost = client->connection == NULL;
        if (st == 0 && lost)
            backup_nodes_move(&c->nodes, client); /* for the report */
        if (st == 0 || !again || tries == TRIES_MAX)
            return st;
        progress_end(&c->progress);
        fprintf(stderr, "torc: %s%s Beginning again.\n", failure->text, failure_full_stop(failure));
        backup_manifest_free(m);
        buffer_clear(&c->rows);
        c->keyspace = NULL;
        c->page.rows = c->rows_done = 0;
        client_disconnect(client);
        interrupt_poll(NULL, 0, AGAIN_MS);
        if (lost)
            backup_nodes_move(&c->nodes, client);
    }
}

int backup_create(struct client *client, struct store *store, struct backup_wish wish,
                  struct failure *failure, struct backup_manifest *ret_manifest,
                  struct backup_made *ret_made)
{
    struct turn turn;
    struct create c = {
        .store = store, .turn = &turn, .partial = wish.partial, .wants_users = wish.users};
    struct backup_manifest m = {0};
    struct backup_made made = {0};
    int st = turn_begin(store, false, failure, &turn);
    if (st < 0)
        return st;
    progress_start(&c.progress, 0);
    st = read_all(&c, client, failure, &m);
    progress_end(&c.progress);
    if (st == 0)
        st = store_sync(store, failure);
    if (st == 0)
        st = check_pages(store, &m, failure);
    if (st == 0)
        st = turn_renew(&turn, failure);
    if (st == 0)
        st = backup_manifest_put(store, &m, failure, made.name);
    if (st == 0)
        st = store_sync(store, failure);
    if (st == 0)
        backup_origin_followed(store, m.lack_count > 0 ? &c.origin : NULL);
    made.new_bytes = c.new_bytes;
    made.read_ms = c.read_ms;
    turn_end(&turn);
    buffer_free(&c.rows);
    store_list_free(&c.there);
    backup_origin_free(&c.origin);
    if (st < 0) {
        backup_manifest_free(&m);
        return st;
    }
    *ret_manifest = m;
    *ret_made = made;
    return 0;
}
