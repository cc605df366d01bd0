#include "backup/backup_batch.h"

#include "base/check.h"
#include "base/number.h"

#define KEY_SHOWN_BYTES 60
#define WORDS           4 /* command words that precede the rows */

struct sink_mark backup_batch_mark(struct slice key)
{
    struct sink_mark mark = {0};
    if (key.len > 0)
        memcpy(mark.key, key.data, key.len < KEY_SHOWN_BYTES ? key.len : KEY_SHOWN_BYTES);
    return mark;
}

/* Fills in the first WORDS entries of argv. Only a head counts as a stored key. */
static int send_rows(const struct backup_batch *b, struct slice key, bool head, size_t argc,
                     struct slice *argv, struct failure *failure)
{
    const struct sink_mark mark = backup_batch_mark(key);
    argv[0] = slice_str("RESTOREROWS");
    argv[1] = key;
    argv[2] = slice_make(b->token, BACKUP_TOKEN_BYTES);
    argv[3] = slice_str(head ? "HEAD" : "NODES");
    return sink_command(b->sink, argc, argv, head, &mark, failure);
}

int backup_batch_send(struct backup_batch *b, struct failure *failure)
{
    struct slice argv[WORDS + 2 * BACKUP_BATCH_NODES];
    char numbers[BACKUP_BATCH_NODES][NUMBER_TEXT_MAX];
    size_t argc = WORDS;
    if (b->count == 0)
        return 0;
    for (size_t i = 0, at = 0; i < b->count; at += b->nodes[i++].len) {
        argv[argc++] = slice_make(numbers[i], number_format_u64(numbers[i], b->nodes[i].number));
        argv[argc++] = slice_make(b->bytes.data + at, b->nodes[i].len);
    }
    b->count = 0;
    return send_rows(b, buffer_slice(&b->key), false, argc, argv, failure);
}

static bool takes(const struct backup_batch *b, struct slice key, uint64_t number, size_t len)
{
    return b->count > 0 && b->count < BACKUP_BATCH_NODES &&
           slice_equal(key, buffer_slice(&b->key)) && number > b->nodes[b->count - 1].number &&
           b->bytes.len + len <= BACKUP_BATCH_BYTES;
}

int backup_batch_node(struct backup_batch *b, struct slice key, uint64_t number, struct slice node,
                      struct failure *failure)
{
    if (!takes(b, key, number, node.len)) {
        int st = backup_batch_send(b, failure);
        if (st < 0)
            return st;
        buffer_clear(&b->bytes);
        buffer_clear(&b->key);
        buffer_append_slice(&b->key, key);
    }
    buffer_append_slice(&b->bytes, node);
    b->nodes[b->count].number = number;
    b->nodes[b->count++].len = node.len;
    return 0;
}

int backup_batch_head(struct backup_batch *b, const struct backup_item *head,
                      struct failure *failure)
{
    char expiry[NUMBER_TEXT_MAX];
    struct slice argv[] = {[WORDS] = head->value,
                           slice_make(expiry, number_format_u64(expiry, head->expire_ms)),
                           slice_str("NX")};
    CHECK(b->count == 0);
    return send_rows(b, head->key, true, ARRAY_SIZE(argv) - !b->only_missing, argv, failure);
}

void backup_batch_done(struct backup_batch *b)
{
    buffer_free(&b->key);
    buffer_free(&b->bytes);
}
