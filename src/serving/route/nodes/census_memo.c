#include "route/nodes/census_memo.h"

#include <stdlib.h>

#include "base/codec.h"
#include "base/map.h"
#include "base/mem.h"
#include "command/atomic/overlay_rows.h"
#include "command/front_state.h"
#include "route/nodes/census.h"

#define MEMO_BYTES_MAX    CENSUS_PART_BYTES_MAX
#define NEW_QUESTIONS_MAX 1024 /* sent at once; a later run notes the others */
#define NAME_HEAD_BYTES   9    /* a question's name is u64 node | u8 question | items */

struct question {
    struct survey survey;
    struct census_memo *memo;
    struct buffer answers;
    bool asked;
    int st; /* of census_memo_get() */
};

struct census_memo {
    struct map *questions; /* by name */
    uint64_t bytes;
    unsigned left; /* questions with ST_AGAIN */
    void (*done)(void *owner);
    void *owner;
};

static bool take(struct survey *v, struct slice answer)
{
    struct question *q = container_of(v, struct question, survey);
    if (q->memo->bytes + answer.len > MEMO_BYTES_MAX) {
        q->st = ST_LIMIT;
        return true;
    }
    q->memo->bytes += answer.len;
    buffer_append_sized(&q->answers, answer);
    return false;
}

static void question_end(struct question *q)
{
    if (q->st == ST_AGAIN)
        q->st = 0;
    q->memo->left--;
}

static void on_done(struct survey *v)
{
    struct question *q = container_of(v, struct question, survey);
    question_end(q);
    if (q->memo->left == 0)
        q->memo->done(q->memo->owner);
}

/* The transaction holds locks meanwhile, so it does not wait again for a node that is silent. */
static const struct survey_ops question_ops = {
    .mute = SURVEY_MUTE_TELL, .take = take, .done = on_done};

int census_memo_get(struct census_memo **memo, struct front *f, const struct census_query *query,
                    bool looks, struct slice *ret_answers)
{
    BUFFER_AUTO struct buffer name = {0};
    if (query->items.len > CENSUS_COMMAND_BYTES_MAX)
        return ST_LIMIT;
    if (*memo == NULL) {
        *memo = mem_zalloc(sizeof(**memo));
        (*memo)->questions = map_create(f->node->hash_seed);
    }
    struct census_memo *m = *memo;
    buffer_append_u64(&name, query->node);
    buffer_append_u8(&name, query->question);
    buffer_append_slice(&name, query->items);
    struct question *q = map_get(m->questions, buffer_slice(&name));
    if (q != NULL && q->st == 0)
        *ret_answers = buffer_slice(&q->answers);
    if (q != NULL)
        return q->st;
    if (looks || m->left == NEW_QUESTIONS_MAX)
        return ST_AGAIN;
    if (m->bytes + sizeof(*q) + name.len > MEMO_BYTES_MAX)
        return ST_LIMIT;
    q = mem_zalloc(sizeof(*q));
    *q = (struct question){.memo = m, .st = ST_AGAIN};
    survey_init(&q->survey, f, &question_ops);
    q->survey.node = query->node;
    map_put(m->questions, buffer_slice(&name), q);
    m->bytes += sizeof(*q) + name.len;
    m->left++;
    return ST_AGAIN;
}

bool census_memo_waits(const struct census_memo *memo)
{
    return memo != NULL && memo->left > 0;
}

bool census_memo_ask(struct census_memo *memo, void (*done)(void *owner), void *owner)
{
    struct slice name;
    void *value;
    memo->done = done;
    memo->owner = owner;
    for (size_t at = 0; map_next(memo->questions, &at, &name, &value);) {
        struct question *q = value;
        struct slice items = slice_make(name.data + NAME_HEAD_BYTES, name.len - NAME_HEAD_BYTES);
        if (!q->asked && !census_ask(&q->survey, name.data[NAME_HEAD_BYTES - 1], items))
            question_end(q);
        q->asked = true;
    }
    return memo->left == 0;
}

uint64_t census_memo_bytes(const struct census_memo *memo)
{
    return memo != NULL ? memo->bytes : 0;
}

void census_memo_free(struct census_memo *memo)
{
    struct slice name;
    void *value;
    if (memo == NULL)
        return;
    for (size_t at = 0; map_next(memo->questions, &at, &name, &value);) {
        struct question *q = value;
        survey_stop(&q->survey);
        buffer_free(&q->answers);
        free(q);
    }
    map_free(memo->questions);
    free(memo);
}
