#include "command/stats/errors.h"

#include <inttypes.h>

#include "command/admin.h"
#include "command/front_state.h"

static uint64_t *count_of(struct error_counts *e, const char *word, size_t len)
{
    if (e->words == 0) {
        strcpy(e->of[0].word, "ERR");
        e->words = 1;
    }
    for (unsigned i = 0; i < e->words; i++)
        if (strlen(e->of[i].word) == len && memcmp(e->of[i].word, word, len) == 0)
            return &e->of[i].count;
    if (e->words > ERRORS_NAMED_MAX || len == 0 || len > ERROR_WORD_BYTES_MAX)
        return &e->of[0].count;
    memcpy(e->of[e->words].word, word, len);
    return &e->of[e->words++].count;
}

void errors_count(struct error_counts *e, struct slice text)
{
    size_t len = 0;
    while (len < text.len &&
           ((text.data[len] >= 'A' && text.data[len] <= 'Z') ||
            (text.data[len] >= '0' && text.data[len] <= '9') || text.data[len] == '_'))
        len++;
    bool word = len < text.len && text.data[len] == ' ';
    ++*count_of(e, (const char *)text.data, word ? len : 0);
}

struct slice errors_said(const struct reply *r, struct reply_mark mark)
{
    const struct reply_chunk *chunk = mark.tail != NULL ? mark.tail : r->head;
    size_t at = mark.tail != NULL ? mark.len : 0;
    if (chunk != NULL && at == chunk->len) {
        chunk = chunk->next;
        at = 0;
    }
    if (chunk == NULL || at >= chunk->len || chunk->data[at] != '-')
        return slice_make(NULL, 0);
    return slice_make(chunk->data + at + 1, chunk->len - at - 1);
}

void errors_merge(struct error_counts *to, const struct error_counts *from)
{
    for (unsigned n = 0; n < from->words; n++)
        *count_of(to, from->of[n].word, strlen(from->of[n].word)) += from->of[n].count;
}

void errors_write(struct call *c, struct buffer *out)
{
    struct error_counts sum = {0};
    for (unsigned i = 0; i < c->node->shards; i++)
        if (call_front(c, i) != NULL)
            errors_merge(&sum, &call_front(c, i)->errors);
    for (unsigned n = 0; n < sum.words; n++)
        if (sum.of[n].count > 0)
            buffer_printf(out, "errorstat_%s:count=%" PRIu64 "\r\n", sum.of[n].word,
                          sum.of[n].count);
}
