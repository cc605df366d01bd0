#include "backup/backup_trees.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/backup_walk.h"
#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "client/quote.h"
#include "types/verify.h"

#define KEY_SHOWN_BYTES 60

struct tree {
    struct nodes_totals wanted, found;
    uint64_t hash; /* order-independent hash of its nodes */
    bool expires;
    size_t key_len;
    uint8_t key[];
};

struct backup_trees {
    pthread_mutex_t lock; /* held while a row is added */
    struct map *trees;    /* struct tree, by object id */
    struct map *damaged;  /* keys of damaged collections */
    uint64_t heads;
    struct buffer longest_key;
    uint64_t longest_bytes;
};

struct backup_trees *backup_trees_create(void)
{
    struct backup_trees *t = mem_zalloc(sizeof(*t));
    uint64_t seed;
    randombytes_buf(&seed, sizeof(seed));
    pthread_mutex_init(&t->lock, NULL);
    t->trees = map_create(seed);
    t->damaged = map_create(seed);
    return t;
}

static struct tree *next_tree(const struct backup_trees *t, size_t *at)
{
    struct slice object;
    void *tree;
    return map_next(t->trees, at, &object, &tree) ? tree : NULL;
}

void backup_trees_free(struct backup_trees *t)
{
    if (t == NULL)
        return;
    struct tree *tree;
    for (size_t at = 0; (tree = next_tree(t, &at)) != NULL;)
        free(tree);
    map_free(t->trees);
    map_free(t->damaged);
    buffer_free(&t->longest_key);
    pthread_mutex_destroy(&t->lock);
    free(t);
}

static struct slice key_of(const struct tree *tree)
{
    return slice_make(tree->key, tree->key_len);
}

static struct tree *tree_of(const struct backup_trees *t, struct slice node_key,
                            uint64_t *ret_number)
{
    struct slice object;
    return nodes_key_decode(node_key, &object, ret_number) ? map_get(t->trees, object) : NULL;
}

/* --- adding rows --- */

static void note_length(struct backup_trees *t, struct slice key, size_t bytes)
{
    if (key.len + bytes <= t->longest_key.len + t->longest_bytes)
        return;
    buffer_clear(&t->longest_key);
    buffer_append_slice(&t->longest_key, key);
    t->longest_bytes = bytes;
}

/* Returns false if another key has the same object id. */
static bool add_tree(struct backup_trees *t, const struct backup_item *item,
                     const struct head *head)
{
    const struct slice object = slice_make(head->object, HEAD_OBJECT_BYTES);
    if (map_get(t->trees, object) != NULL)
        return false;
    struct tree *tree = mem_zalloc(sizeof(*tree) + item->key.len);
    tree->wanted = nodes_totals_of(head);
    tree->expires = item->expire_ms != 0 || head_due_ms(item->value) != 0;
    tree->key_len = item->key.len;
    memcpy(tree->key, item->key.data, item->key.len);
    map_put(t->trees, object, tree);
    return true;
}

static void add_head(struct backup_trees *t, const struct backup_item *item)
{
    struct head head;
    bool sound = verify_head(item->value, &head);
    pthread_mutex_lock(&t->lock);
    t->heads++;
    if (sound && (head.is_inline || add_tree(t, item, &head)))
        note_length(t, item->key, item->value.len);
    else
        map_put(t->damaged, item->key, t);
    pthread_mutex_unlock(&t->lock);
}

static void add_node(struct backup_trees *t, const struct backup_item *item)
{
    uint64_t number;
    pthread_mutex_lock(&t->lock);
    struct tree *tree = tree_of(t, item->key, &number);
    if (tree != NULL && verify_node_row(item->value, &tree->found)) {
        tree->hash += hash_bytes(number, item->value.data, item->value.len);
        note_length(t, key_of(tree), item->value.len);
    } else if (tree != NULL) {
        map_put(t->damaged, key_of(tree), t);
    }
    pthread_mutex_unlock(&t->lock);
}

void backup_trees_add(struct backup_trees *t, const struct backup_item *item)
{
    if (item->form == BACKUP_HEAD)
        add_head(t, item);
    else if (item->form == BACKUP_NODE)
        add_node(t, item);
}

/* --- reading a backup --- */

struct reading {
    struct backup_trees *trees;
    const struct backup_selection *only;
    uint64_t now_ms;
};

static int on_row(void *ctx, unsigned lane, const struct backup_item *item, bool later,
                  struct failure *failure)
{
    const struct reading *r = ctx;
    if (!backup_item_expired(item, r->now_ms) &&
        (item->form != BACKUP_HEAD || backup_selection_has_key(r->only, item->key)))
        backup_trees_add(r->trees, item);
    return 0;
}

static int tell_damage(const struct backup_trees *t, const char *keyspace, bool skips,
                       struct failure *failure)
{
    struct slice key;
    void *unused;
    for (size_t at = 0; map_next(t->damaged, &at, &key, &unused);) {
        BUFFER_AUTO struct buffer shown = {0};
        bool cut = key.len > KEY_SHOWN_BYTES;
        quote_append(&shown, slice_make(key.data, cut ? KEY_SHOWN_BYTES : key.len));
        failure_set(failure, ST_CORRUPT,
                    "collection %.*s%s of keyspace %s is damaged, or lacks a part. %s",
                    (int)shown.len, (const char *)shown.data, cut ? "..." : "", keyspace,
                    skips ? "It is left out."
                          : "Use another backup, or restore the other keys with --skip-damaged.");
        if (!skips)
            return ST_CORRUPT;
        fprintf(stderr, "torc: %s\n", failure->text);
    }
    return 0;
}

int backup_trees_read(struct backup_trees *t, struct store *store, const struct backup_manifest *m,
                      const struct backup_keyspace *k, const struct backup_selection *only,
                      uint64_t now_ms, bool skips, struct failure *failure)
{
    struct reading r = {.trees = t, .only = only, .now_ms = now_ms};
    struct backup_walk walk = {.row = on_row, .ctx = &r};
    const struct tree *tree;
    int st = backup_walk(store, m, k, &walk, failure);
    walk.nodes = true;
    if (st == 0 && map_count(t->trees) > 0)
        st = backup_walk(store, m, k, &walk, failure);
    if (st < 0)
        return st;
    for (size_t at = 0; (tree = next_tree(t, &at)) != NULL;)
        if (!nodes_totals_equal(tree->wanted, tree->found))
            map_put(t->damaged, key_of(tree), t);
    return tell_damage(t, k->name, skips, failure);
}

int backup_trees_verify(struct store *store, const struct backup_manifest *m,
                        struct failure *failure)
{
    static const struct backup_selection all;
    int st = 0;
    for (size_t i = 0; i < m->keyspace_count && st == 0; i++) {
        if (!m->keyspaces[i].collections)
            continue;
        struct backup_trees *t = backup_trees_create();
        st = backup_trees_read(t, store, m, &m->keyspaces[i], &all, m->moment_ms, false, failure);
        backup_trees_free(t);
    }
    return st;
}

/* --- results --- */

struct backup_trees_summary backup_trees_summary(const struct backup_trees *t)
{
    struct backup_trees_summary s = {.whole = t->heads - map_count(t->damaged),
                                     .damaged = map_count(t->damaged),
                                     .longest_key = buffer_slice(&t->longest_key),
                                     .longest_bytes = t->longest_bytes};
    const struct tree *tree;
    for (size_t at = 0; (tree = next_tree(t, &at)) != NULL;)
        s.hash += tree->expires ? 0 : hash_bytes(tree->hash, tree->key, tree->key_len);
    return s;
}

bool backup_trees_is_damaged(const struct backup_trees *t, struct slice key)
{
    return map_get(t->damaged, key) != NULL;
}

bool backup_trees_owner(const struct backup_trees *t, const struct backup_item *node,
                        struct slice *ret_key, uint64_t *ret_number)
{
    const struct tree *tree = tree_of(t, node->key, ret_number);
    if (tree == NULL || backup_trees_is_damaged(t, key_of(tree)))
        return false;
    *ret_key = key_of(tree);
    return true;
}
