#include "transfer/bulk.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/interrupt.h"
#include "client/limits.h"
#include "client/now.h"
#include "client/retry.h"
#include "transfer/spool.h"
#include "types/tree_load.h"

#define FIRST_ROWS    10000 /* step 1 ends at either of these two limits */
#define FIRST_BYTES   ((size_t)4 << 20)
#define ROW_BYTES_MAX ((size_t)256 << 10) /* a tree node is shorter than three such rows */
#define BATCH_NODES   128                 /* a command is sent at either of these two limits */
#define BATCH_BYTES   ((size_t)256 << 10)
#define KEEP_ALIVE_MS 250
#define TOKEN_BYTES   16
#define COMMAND_WORDS 4 /* RESTOREROWS key token NODES */

struct bulk {
    struct client *client;
    struct sink *sink;
    struct witness witness;
    bool unavailable; /* the server has refused step 2, or TMPDIR is unusable */

    /* Of the current key: */
    enum { BULK_PASSES, BULK_COPIES, BULK_COLLECTS } state;
    enum part_kind kind;
    struct head head;
    uint8_t token[TOKEN_BYTES];
    uint64_t expire_ms; /* from the keyspace's TTL; 0: none */
    uint64_t deleted_ms, asked_ms;
    struct spool spools[TREES];
    struct tree_load load;
    struct part_maker replayed;
    struct buffer batch; /* the words of unsent nodes */

    /* Of the current call: */
    struct slice key;
    struct failure *failure;
    int status;
};

struct bulk *bulk_create(struct client *client, struct sink *sink)
{
    struct bulk *b = mem_alloc(sizeof(*b));
    *b = (struct bulk){
        .client = client, .sink = sink, .witness.client = client, .unavailable = client == NULL};
    return b;
}

static void forget_key(struct bulk *b)
{
    for (int tree = 0; tree < TREES; tree++)
        spool_free(&b->spools[tree]);
    buffer_free(&b->batch);
    b->state = BULK_PASSES;
}

void bulk_free(struct bulk *b)
{
    if (b == NULL)
        return;
    forget_key(b);
    buffer_free(&b->witness.member);
    free(b);
}

/* --- step 3 --- */

static void batch_number(struct bulk *b, uint64_t number)
{
    char text[NUMBER_TEXT_MAX];
    leaf_append_word(&b->batch, slice_make(text, number_format_u64(text, number)));
}

/* Sends the batch as a step of the sink. With `ret_reply` it must be safe to repeat, and its reply
 * is awaited. */
static void send_batch(struct bulk *b, const char *word, struct resp_reply *ret_reply)
{
    struct slice argv[COMMAND_WORDS + 2 * BATCH_NODES] = {
        slice_str("RESTOREROWS"), b->key, slice_make(b->token, TOKEN_BYTES), slice_str(word)};
    size_t argc = COMMAND_WORDS;
    for (struct slice rest = buffer_slice(&b->batch); rest.len > 0;)
        CHECK(leaf_take_word(&rest, &argv[argc++]));
    if (b->status == 0 && interrupt_pending())
        b->status = failure_set(b->failure, ST_AGAIN, "interrupted.");
    if (b->status == 0 && argc > COMMAND_WORDS)
        b->status = ret_reply != NULL ? retry_call(b->client, argc, argv, b->failure, ret_reply)
                                      : sink_step(b->sink, argc, argv, b->failure);
    buffer_clear(&b->batch);
}

static void send_head(struct bulk *b, const struct head *head, uint64_t expire_ms,
                      struct resp_reply *ret_reply)
{
    BUFFER_AUTO struct buffer bytes = {0};
    head_encode(&bytes, head);
    leaf_append_word(&b->batch, buffer_slice(&bytes));
    batch_number(b, expire_ms);
    send_batch(b, "HEAD", ret_reply);
}

static uint64_t put_node(void *ctx, enum head_tree tree, unsigned level, struct slice entries)
{
    struct bulk *b = ctx;
    batch_number(b, ++b->head.nodes);
    buffer_append_varint(&b->batch, NODES_HEADER_BYTES + entries.len);
    buffer_append_u8(&b->batch, (uint8_t)tree);
    buffer_append_u8(&b->batch, (uint8_t)level);
    buffer_append_slice(&b->batch, entries);
    if (b->head.nodes % BATCH_NODES == 0 || b->batch.len >= BATCH_BYTES)
        send_batch(b, "NODES", NULL);
    return b->head.nodes;
}

static void collect(struct bulk *b, enum head_tree tree, const struct element *element)
{
    entry_list_add(&b->spools[tree].run, &b->head, tree, element);
    if (b->status == 0)
        b->status = spool_spill(&b->spools[tree], SPOOL_RUN_BYTES, b->failure);
}

/* A sorted set's second tree comes first, because it decides the score of a repeated member. */
static int put_entry(void *ctx, struct leaf_entry entry)
{
    struct bulk *b = ctx;
    struct element element;
    tree_load_add(&b->load, entry);
    if (b->load.tree == TREE_SECOND) {
        CHECK(element_decode(&b->head, TREE_SECOND, entry, &element));
        collect(b, TREE_FIRST, &element);
    }
    return b->status;
}

static void send_trees(struct bulk *b)
{
    const struct tree_sizes sizes = TREE_SIZES_DEFAULT;
    size_t bytes = b->head.type == TYPE_ZSET ? sizes.zset_node_bytes : sizes.node_bytes;
    for (int tree = TREES - 1; tree >= 0 && b->status == 0; tree--) {
        b->load = (struct tree_load){.tree = tree, .node_bytes = bytes, .put = put_node, .ctx = b};
        b->status = spool_merge(&b->spools[tree], put_entry, b, b->failure);
        b->head.roots[tree] = tree_load_end(&b->load);
    }
    send_batch(b, "NODES", NULL);
    if (b->status == 0)
        b->status = sink_finish(b->sink, b->failure);
    b->head.next_node = b->head.nodes + 1;
    uint64_t absent_ms = now_ms() - b->deleted_ms; /* does not count against the TTL */
    send_head(b, &b->head, b->expire_ms != 0 ? b->expire_ms + absent_ms : 0, NULL);
}

/* --- if TMPDIR is unusable --- */

static void warn_of_tmpdir(const struct failure *why)
{
    fprintf(stderr, "torc: %s The import goes on, but more slowly.\n", why->text);
}

static int store_replayed(void *ctx, const struct entry_view *entry, struct failure *failure)
{
    struct bulk *b = ctx;
    struct entry_view middle = *entry; /* neither the key's first part nor its last */
    middle.part.number++;
    middle.part.more = true;
    return interrupt_pending() ? failure_set(failure, ST_AGAIN, "interrupted.")
                               : part_store(b->sink, &b->witness, b->key, &middle, NULL, failure);
}

static int replay_entry(void *ctx, struct leaf_entry entry)
{
    struct bulk *b = ctx;
    struct element e;
    char score[32];
    CHECK(element_decode(&b->head, element_member_tree(&b->head), entry, &e));
    if (b->kind == PART_ZSET) {
        snprintf(score, sizeof(score), "%.17g", e.score);
        e.value = slice_str(score);
    }
    part_add_word(&b->replayed, e.member);
    if (b->kind != PART_SET)
        part_add_word(&b->replayed, e.value);
    return part_end_row(&b->replayed, b->kind);
}

/* Sends the collected elements by ordinary commands. */
static void replay(struct bulk *b)
{
    warn_of_tmpdir(b->failure);
    b->unavailable = true;
    b->replayed = (struct part_maker){.visit = store_replayed, .ctx = b, .failure = b->failure};
    part_begin(&b->replayed, (struct entry_view){0});
    b->status =
        spool_replay(&b->spools[element_member_tree(&b->head)], replay_entry, b, b->failure);
    if (b->status == 0)
        b->status = part_end(&b->replayed);
    part_maker_free(&b->replayed);
}

/* --- steps 1 and 2 --- */

static void begin_key(struct bulk *b, const struct entry_view *entry)
{
    forget_key(b);
    b->kind = entry->part.kind;
    if (b->unavailable || (b->kind != PART_HASH && b->kind != PART_SET && b->kind != PART_ZSET) ||
        (!entry->part.more && entry->value.len < FIRST_ROWS)) /* a row takes at least a byte */
        return;
    b->state = BULK_COPIES;
    b->head = (struct head){.type = part_forms[b->kind].type};
    CHECK(getrandom(&b->head.seed, sizeof(b->head.seed), 0) == sizeof(b->head.seed));
    CHECK(getrandom(b->token, TOKEN_BYTES, 0) == TOKEN_BYTES);
}

static bool is_large(const struct bulk *b)
{
    const struct entry_list *copied = &b->spools[element_member_tree(&b->head)].run;
    return copied->count >= FIRST_ROWS || entry_list_bytes(copied) >= FIRST_BYTES;
}

/* Takes the first row off the part. Returns false if there is none, or it is unusual. */
static bool take_row(struct bulk *b, struct entry_view *part)
{
    struct slice rest = part->value, row;
    struct element e = {0};
    if (part->part.kind != b->kind || !leaf_take_word(&rest, &row) || row.len > ROW_BYTES_MAX ||
        !leaf_take_word(&row, &e.member) ||
        (b->kind != PART_SET && !leaf_take_word(&row, &e.value)) || row.len > 0 ||
        (b->kind == PART_ZSET && !element_parse_score(e.value, &e.score)))
        return false;
    collect(b, element_member_tree(&b->head), &e);
    part->value = rest;
    return b->status == 0;
}

static bool open_spools(struct bulk *b)
{
    struct failure why;
    for (int tree = 0; tree < TREES; tree++) {
        if (spool_open(&b->spools[tree], &why) < 0) {
            warn_of_tmpdir(&why);
            return false;
        }
    }
    return true;
}

static void ask_expiry(struct bulk *b, struct resp_reply *ret_reply)
{
    const struct slice argv[] = {slice_str("PEXPIRETIME"), b->key};
    b->asked_ms = now_ms();
    if (b->status == 0)
        b->status = sink_finish(b->sink, b->failure);
    if (b->status == 0)
        b->status = retry_read(b->client, ARRAY_SIZE(argv), argv, b->failure, ret_reply);
}

/* The server's `timeout` closes idle connections, and the user may lack the right to PING. */
static int keep_alive(struct bulk *b)
{
    REPLY_AUTO struct resp_reply ignored = {0};
    if (now_ms() - b->asked_ms >= KEEP_ALIVE_MS)
        ask_expiry(b, &ignored);
    return b->status;
}

/* Tries to begin step 2. An expired head deletes the key, which tests RESTOREROWS. */
static bool take_over(struct bulk *b)
{
    static const uint8_t leaf[] = {1, 0, 'x'};
    const struct head any = {
        .type = TYPE_SET, .is_inline = true, .leaves = {slice_make(leaf, sizeof(leaf))}};
    REPLY_AUTO struct resp_reply expiry = {0}, deleted = {0};
    ask_expiry(b, &expiry);
    if (b->status < 0 || sink_is_spoiled(b->sink) || expiry.type != RESP_REPLY_INTEGER ||
        expiry.integer < -1)
        return false;
    b->expire_ms = expiry.integer > 0 ? (uint64_t)expiry.integer : 0;
    b->unavailable = limits_learn(b->client).value_bytes_max < 3 * ROW_BYTES_MAX || !open_spools(b);
    if (b->unavailable)
        return false;
    b->deleted_ms = now_ms();
    send_head(b, &any, 1, &deleted);
    b->unavailable = client_error_is(&deleted, "ERR") || client_error_is(&deleted, "NOPERM");
    return !b->unavailable; /* after any other error, such as a timeout, the key may be gone */
}

/* Step 1. If it ends within this part, the rows so far are stored and taken off the part. */
static void copy_rows(struct bulk *b, struct entry_view *part, const struct sink_mark *mark)
{
    struct entry_view rest = *part;
    while (!is_large(b) && take_row(b, &rest))
        continue;
    if (rest.value.len == 0)
        return;
    b->state = BULK_PASSES;
    if (!is_large(b) || part->part.kind != b->kind)
        return;
    part->value.len -= rest.value.len;
    part->part.more = true;
    b->status = part_store(b->sink, &b->witness, b->key, part, mark, b->failure);
    *part = rest;
    part->part.number++;
    if (take_over(b))
        b->state = BULK_COLLECTS;
}

int bulk_store(struct bulk *b, struct slice key, const struct entry_view *entry,
               const struct sink_mark *mark, struct failure *failure)
{
    struct entry_view part = *entry;
    b->key = key;
    b->failure = failure;
    bool has_rows = part.part.kind != PART_STRING && part.part.kind != PART_REFUSED;
    b->status = has_rows ? witness_enter(&b->witness, b->sink, failure) : 0;
    if (b->status < 0)
        return b->status;
    if (part.part.number <= 1)
        begin_key(b, &part);
    if (b->state == BULK_COPIES)
        copy_rows(b, &part, mark);
    if (b->state == BULK_COLLECTS) {
        while (take_row(b, &part))
            continue;
        if (b->status == 0 && part.value.len == 0 && part.part.more)
            return keep_alive(b);
        if (part.part.kind != PART_REFUSED)
            send_trees(b);
        if (b->spools[TREE_FIRST].full || b->spools[TREE_SECOND].full)
            replay(b);
        forget_key(b);
    }
    if (b->status == 0)
        b->status = part_store(b->sink, &b->witness, key, &part, mark, failure);
    if (b->status < 0 && (has_rows || entry->part.number > 1))
        sink_abandon_key(b->sink, key);
    return b->status;
}
