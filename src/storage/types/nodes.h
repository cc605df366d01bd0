/* The head and the nodes of one open collection. Each node is a row:
 *
 *   key:    'N' | object id (16 bytes) | be64 node number
 *   value:  u8 tree (0 or 1) | u8 level (0: a leaf) | entries (leaf.h), at least one
 *
 * Each object also has a row that names its owner, so that its garbage can be found:
 *
 *   key:    'O' | object id
 *   value:  u8 enum nodes_owner_state
 *           | [u64 nodes | u64 entries | u64 bytes | u64 written_ms, if it is open]
 *           | the key whose head has, had or will have this object
 *
 * That row is written before or with the first node, and deleted after the last
 * (command/upkeep/sweep.h).
 *
 * Changes stay in memory here until nodes_save(). So a command does all its reads before its first
 * write, and puts a node once however often it changes it. While the head is inline, its leaves
 * are read and edited as node 0. */
#pragma once

#include "types/drafts.h"
#include "types/tree_rows.h"

#define NODES_KEY_BYTES       (1 + HEAD_OBJECT_BYTES + 8)
#define NODES_HEADER_BYTES    2
#define NODES_LEVELS_MAX      48
#define NODES_SPEND_BYTES     4096 /* this many bytes count as one extra node in nodes_spend() */

#define NODES_OWNER_KEY_BYTES (1 + HEAD_OBJECT_BYTES)

/* An object in state NODES_OPEN becomes garbage this long after its last write. */
#define NODES_OPEN_MS (UINT64_C(24) * 3600 * 1000)

/* These values are stored on disk. */
enum nodes_owner_state {
    NODES_OWNED = 1, /* garbage as soon as the key has no live head with this object */
    NODES_DEAD = 2,  /* its nodes are being deleted; no head will refer to it again */
    NODES_OPEN = 3,  /* a restore is writing its nodes; the head comes last */
};

struct nodes_totals { /* sums over a set of nodes of one object */
    uint64_t nodes;
    uint64_t entries, bytes; /* counted in leaves only */
};

struct nodes_owner {
    enum nodes_owner_state state;
    struct slice key;           /* borrowed */
    struct nodes_totals totals; /* NODES_OPEN only: the nodes written so far */
    uint64_t written_ms;        /* NODES_OPEN only: when the last node was written */
};

struct nodes {
    struct tree_rows *rows;
    const void *owner;
    struct head head;
    bool changed;                /* there is something to save */
    bool new_object;             /* converted from inline to tree form in this run */
    uint64_t edits[TREES];       /* lets a walk assert that its tree did not change */
    struct drafts *drafts;       /* NULL: none */
    bool shares_drafts;          /* they belong to a struct nodes_kept */
    struct drafts_size unsaved;  /* its part of rows->unsaved_bytes and unsaved_nodes */
    struct buffer leaves[TREES]; /* own the bytes of head.leaves once `changed` is set */
    struct buffer scratch;       /* for tree_edit.c */
};

struct nodes_kept { /* a collection in tree form, with changes that are final but not saved */
    struct head head;
    struct drafts *drafts;
};

struct tree_node {
    enum head_tree tree;
    unsigned level;
    uint64_t number;
    struct slice entries; /* valid until the node is edited, or any collection is saved */
};

struct slice nodes_key(uint8_t to[NODES_KEY_BYTES], const uint8_t *object, uint64_t number);
bool nodes_key_decode(struct slice key, struct slice *ret_object, uint64_t *ret_number);
/* The entries in the row of an inner node, unvalidated. Empty for a leaf. */
struct slice nodes_children(struct slice value);
struct slice nodes_owner_key(uint8_t to[NODES_OWNER_KEY_BYTES], const uint8_t *object);
void nodes_owner_encode(struct buffer *out, const struct nodes_owner *owner);
/* Fails with ST_CORRUPT, or ST_VERSION for an unknown state. */
int nodes_owner_decode(struct slice bytes, struct nodes_owner *ret_owner);
/* sums over all of the object's nodes */
struct nodes_totals nodes_totals_of(const struct head *head);
bool nodes_totals_equal(struct nodes_totals a, struct nodes_totals b);
size_t nodes_bytes_max(const struct nodes *n); /* size limit for one node's entries */

/* Both record a failure in n->rows, and return false. */
bool nodes_fail(struct nodes *n, int st, uint64_t number);
bool nodes_corrupt(struct nodes *n, uint64_t number);
/* Accounts for the work on one node or key, and calls ops->check() periodically. Returns false if
 * the run has stopped. */
bool nodes_spend(struct nodes *n, size_t bytes);

/* Both validate the node without parsing its entries, and return false on failure. */
bool nodes_read_root(struct nodes *n, enum head_tree tree, struct tree_node *ret_node);
bool nodes_read_child(struct nodes *n, const struct tree_node *parent, struct leaf_ref ref,
                      struct tree_node *ret_node);
/* ops->sift() for a leaf. Unless that returns 0 or ST_NOTFOUND, the run has failed. */
int nodes_sift(struct nodes *n, uint64_t number, struct slice value);
/* The index of an inner node that was just read, or NULL if it gets none. May move node->entries.
 */
const struct child_index *nodes_index(struct nodes *n, struct tree_node *node);

/* Replaces bytes [offset, end) of the node's entries, and updates *node. `with` must not point into
 * the node. */
void nodes_edit(struct nodes *n, struct tree_node *node, size_t offset, size_t end,
                struct slice with);
/* Keeps the first `len` bytes of a tree node's entries, which may move. */
void nodes_cut(struct nodes *n, struct tree_node *node, size_t len);
/* Overwrites the ref that ends at byte `end` of an inner node with one of the same length. `child`
 * is its number, which is a hint, and `added` the change of its count. */
void nodes_patch(struct nodes *n, struct tree_node *node, size_t end, struct slice ref,
                 uint32_t child, int64_t added);
struct tree_node nodes_add(struct nodes *n, enum head_tree tree, unsigned level,
                           struct slice entries);
void nodes_drop(struct nodes *n, uint64_t number); /* its entries stay readable */

void nodes_touch(struct nodes *n);      /* to be called before the head is changed */
void nodes_new_object(struct nodes *n); /* converts an inline head to two empty trees */
void nodes_abandon(struct nodes *n);    /* resets to empty and inline; the rows become garbage */
/* Replaces `to` by a copy of `from`. Tree nodes keep their numbers and bytes, under a new object
 * id. They are checked against their refs, but their elements are not decoded. */
void nodes_copy(struct nodes *to, struct nodes *from);

void nodes_save(struct nodes *n);
void nodes_free(struct nodes *n);

/* Instead of nodes_save(): moves the changes to *kept, which is new or was resumed by `n`. The
 * object must not be new. */
void nodes_keep(struct nodes *n, struct nodes_kept *kept);
/* Continues from *kept in an empty collection. nodes_free() undoes what was not kept again. */
void nodes_resume(struct nodes *n, const struct nodes_kept *kept);
/* Both end *kept. The first leaves its changes to `n`, which has resumed it. The second writes its
 * nodes by put() and remove(). */
void nodes_take_over(struct nodes *n, struct nodes_kept *kept);
void nodes_kept_save(struct nodes_kept *kept, struct tree_rows *rows, const void *owner);
