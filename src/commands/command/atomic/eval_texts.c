/* Script texts across a node's shards, for EVALSHA and for SCRIPT LOAD, EXISTS and FLUSH. */
#include "command/atomic/eval_private.h"
#include "command/front_state.h"
#include "command/session_state.h"
#include "node/shares.h"

uint64_t eval_texts_max(const struct front *f, bool loaded)
{
    const struct settings *settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    uint64_t bytes = (uint64_t)settings->script_cache_bytes / f->node->shards;
    if (loaded || settings->source[CONFIG_INDEX_script_cache_bytes] != FROM_DEFAULT)
        return bytes;
    uint64_t share = shares_limit(f->node, SHARE_EVAL_TEXTS), pinned = f->eval->texts.loaded_bytes;
    return share < bytes && pinned < bytes - share ? pinned + share : bytes;
}

bool eval_sha1_read(struct slice given, char ret_sha1[EVAL_SHA1_BYTES])
{
    if (given.len != EVAL_SHA1_BYTES)
        return false;
    for (size_t i = 0; i < EVAL_SHA1_BYTES; i++) { /* branchless tolower(), for EVALSHA's speed */
        unsigned c = given.data[i];
        ret_sha1[i] = (char)(c | (unsigned)(c - 'A' < 26) << 5);
    }
    return true;
}

static const struct script_text *find_at(struct front *f, unsigned shard, const char *sha1)
{
    struct eval *e = f->group->fronts[shard]->eval;
    return e != NULL ? script_texts_find(&e->texts, sha1) : NULL;
}

/* Copies a missing text from another shard. If the shards are not held, requests them for the next
 * run. In a cluster the text is searched for earlier (route/nodes/script_nodes.h). */
static const struct script_text *text_of_others(struct call *c, struct eval *e, const char *sha1)
{
    for (unsigned i = 0; i < c->node->shards; i++)
        if (i != c->shard->id && !call_holds(c, i))
            c->shards_wanted |= UINT64_C(1) << i;
    if (c->shards_wanted != 0) {
        c->status = ST_AGAIN;
        c->found_more = true;
        return NULL;
    }
    for (unsigned i = 0; i < c->node->shards; i++) {
        const struct script_text *text = i != c->shard->id ? find_at(c->front, i, sha1) : NULL;
        if (text != NULL)
            return script_texts_add(&e->texts, sha1, text->text, false,
                                    eval_texts_max(c->front, false));
    }
    return NULL;
}

const struct script_text *eval_text_named(struct call *c, struct eval *e,
                                          char ret_sha1[EVAL_SHA1_BYTES])
{
    const struct script_text *text = NULL;
    if (eval_sha1_read(c->argv[1], ret_sha1))
        text = script_texts_find(&e->texts, ret_sha1);
    if (text == NULL && c->argv[1].len == EVAL_SHA1_BYTES && !call_clustered(c))
        text = text_of_others(c, e, ret_sha1);
    if (text == NULL && c->status == 0)
        reply_error(c, NOSCRIPT_TEXT);
    return text;
}

struct slice eval_text(const struct call *c)
{
    char sha1[EVAL_SHA1_BYTES];
    if (c->command->does != DO_evalsha && c->command->does != DO_evalsha_ro)
        return c->argv[1];
    const struct script_text *text =
        eval_sha1_read(c->argv[1], sha1) ? find_at(c->front, c->shard->id, sha1) : NULL;
    return text != NULL ? text->text : slice_make(NULL, 0);
}

bool eval_load(struct call *c)
{
    struct eval *e = eval_of(c->front);
    struct eval_run context = {.eval = e};
    char sha1[EVAL_SHA1_BYTES];
    unsigned flags;
    script_sha1(c->argv[2], sha1);
    struct script_run run = {.sha1 = sha1,
                             .text = c->argv[2],
                             .resp = c->reply->version,
                             .time_ns_max = (uint64_t)call_settings(c)->script_time_max * 1000000,
                             .context = &context};
    buffer_clear(&e->reply);
    if (script_compile(e->script, &run, &flags, &e->reply) != 0) {
        reply_raw(c->reply, e->reply.data, e->reply.len);
        c->errors++;
        return false;
    }
    if (script_texts_add(&e->texts, sha1, c->argv[2], true, eval_texts_max(c->front, true)) != NULL)
        return true;
    reply_error(
        c,
        "ERR the scripts that were loaded fill script-cache-bytes: SCRIPT FLUSH empties the cache");
    return false;
}

struct slice eval_text_find(struct front *f, struct slice sha1)
{
    char lower[EVAL_SHA1_BYTES];
    const struct script_text *text = NULL;
    for (unsigned i = 0; eval_sha1_read(sha1, lower) && i < f->node->shards && text == NULL; i++)
        text = find_at(f, i, lower);
    return text != NULL ? text->text : slice_make(NULL, 0);
}

void eval_text_keep(struct front *f, struct slice text, bool loaded)
{
    char sha1[EVAL_SHA1_BYTES];
    script_sha1(text, sha1);
    struct eval *e = eval_of(f);
    script_texts_add(&e->texts, sha1, text, loaded, eval_texts_max(f, loaded));
}

void eval_texts_drop(struct front *f)
{
    for (unsigned i = 0; i < f->node->shards; i++) {
        struct eval *e = f->group->fronts[i]->eval;
        if (e != NULL)
            script_texts_clear(&e->texts);
    }
}

uint64_t eval_bytes(const struct front *f)
{
    const struct eval *e = f->eval;
    return e != NULL ? e->texts.bytes + script_memory_bytes(e->script) + functions_memory_bytes(e)
                     : 0;
}

void eval_figures(const struct call *c, struct eval_figures *ret_figures)
{
    struct eval_figures f = {.memory_bytes =
                                 atomic_load(&c->front->group->eval->memory.used_bytes)};
    for (unsigned i = 0; i < c->node->shards; i++) {
        const struct eval *e = c->front->group->fronts[i]->eval;
        if (e == NULL)
            continue;
        f.scripts += script_texts_count(&e->texts);
        f.text_bytes += e->texts.bytes;
        f.functions_bytes += functions_memory_bytes(e);
    }
    *ret_figures = f;
}
