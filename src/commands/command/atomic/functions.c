#include "command/atomic/functions.h"

#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/number.h"
#include "cluster/state/cluster_libraries.h"
#include "cluster/view/cluster_view.h"
#include "command/atomic/eval_private.h"
#include "command/front_state.h"
#include "types/dump_libraries.h"

/* Offsets in the set, and not pointers: each view of the cluster has its own copy of the bytes. */
struct position {
    size_t library, function;
};

struct functions {
    struct script *script;
    struct map *index; /* folded name -> one of `positions` */
    struct buffer folded;
    struct position positions[];
};

uint64_t functions_epoch(const struct front *f)
{
    const struct cluster_view *view = f->shard->view;
    return cluster_view_clustered(view) ? cluster_libraries_epoch(view->state) : 0;
}

struct slice functions_libraries(const struct front *f)
{
    if (functions_epoch(f) != 0)
        return cluster_libraries(f->shard->view->state);
    bool rehearsed = f->eval != NULL && f->eval->rehearses_libraries;
    return buffer_slice(rehearsed ? &f->eval->libraries : &f->node->libraries);
}

void functions_dump(struct slice set, struct buffer *out)
{
    size_t start = out->len;
    for (struct library library; libraries_next(&set, &library);)
        dump_libraries_append(out, library.code);
    dump_seal(out, start);
}

struct script *functions_interpreter(const struct front *f)
{
    struct script *script = script_create_for_libraries(&eval_host, &f->group->eval->memory);
    if (settings_redis_74(__atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE)))
        script_follow_redis_74(script);
    return script;
}

/* --- the index --- */

static struct functions *functions_create(struct front *f, struct slice set)
{
    struct library library;
    struct library_function function;
    uint64_t count;
    libraries_count(set, &count);
    struct functions *all = mem_zalloc(sizeof(*all) + count * sizeof(all->positions[0]));
    all->script = functions_interpreter(f);
    all->index = map_create(f->node->hash_seed);
    struct position *next = all->positions;
    struct slice rest = set;
    for (size_t at = 0; libraries_next(&rest, &library); at = set.len - rest.len) {
        while (library.functions.len > 0) {
            *next = (struct position){at, (size_t)(library.functions.data - set.data)};
            CHECK(library_next_function(&library.functions, &function));
            map_put(all->index, libraries_fold(function.name, &all->folded), next++);
        }
    }
    return all;
}

void functions_forget(struct front *f)
{
    struct functions *all = f->eval != NULL ? f->eval->functions : NULL;
    if (all == NULL)
        return;
    script_free(all->script);
    map_free(all->index);
    buffer_free(&all->folded);
    free(all);
    f->eval->functions = NULL;
}

void functions_follow(struct front *f)
{
    uint64_t epoch = functions_epoch(f);
    if (epoch == 0 || eval_of(f)->libraries_epoch == epoch)
        return;
    f->eval->libraries_epoch = epoch;
    f->eval->libraries_since_us = front_now_us(f);
    functions_forget(f);
}

uint64_t functions_age_us(struct front *f)
{
    functions_follow(f);
    return functions_epoch(f) != 0 ? front_now_us(f) - f->eval->libraries_since_us : UINT64_MAX;
}

uint64_t functions_memory_bytes(const struct eval *e)
{
    return e->functions != NULL ? script_memory_bytes(e->functions->script) : 0;
}

static bool find(struct eval *e, struct slice name, struct library *ret_library,
                 struct library_function *ret_function)
{
    struct slice set = functions_libraries(e->front);
    if (name.len >= set.len)
        return false;
    functions_follow(e->front);
    if (e->functions == NULL)
        e->functions = functions_create(e->front, set);
    const struct position *at =
        map_get(e->functions->index, libraries_fold(name, &e->functions->folded));
    if (at == NULL)
        return false;
    struct slice library = slice_make(set.data + at->library, set.len - at->library);
    struct slice function = slice_make(set.data + at->function, set.len - at->function);
    CHECK(libraries_next(&library, ret_library));
    CHECK(library_next_function(&function, ret_function));
    return true;
}

unsigned functions_flags(struct front *f, struct slice name)
{
    struct library library;
    struct library_function function;
    return find(eval_of(f), name, &library, &function) ? function.flags : 0;
}

/* --- FCALL --- */

static bool refuse(struct call *c, const char *text)
{
    reply_error(c, "%s", text);
    return false;
}

bool functions_prepare(struct call *c, struct eval_run *context, struct script_run *run)
{
    struct library library;
    struct library_function function;
    int64_t keys;
    if (!find(context->eval, c->argv[1], &library, &function))
        return refuse(c, FUNCTIONS_NOT_FOUND_TEXT);
    if (number_parse_i64(c->argv[2], &keys) != 0)
        return refuse(c, "ERR Bad number of keys provided");
    if (!eval_key_count(c, &run->key_count))
        return false;
    if ((function.flags & SCRIPT_NO_CLUSTER) && cluster_view_clustered(c->shard->view) &&
        !settings_one_redis(call_settings(c)))
        return refuse(c, "ERR Can not run script on cluster, 'no-cluster' flag is set.");
    if (context->read_only && !(function.flags & SCRIPT_NO_WRITES))
        return refuse(c, "ERR Can not execute a script with write flag using *_ro command.");
    context->script = context->eval->functions->script;
    context->read_only = (function.flags & SCRIPT_NO_WRITES) != 0;
    context->allows_oom = (function.flags & SCRIPT_ALLOW_OOM) != 0;
    run->sha1 = (const char *)library.sha1.data;
    run->text = library.code;
    run->function = function.name;
    return true;
}

/* --- in the rehearsal of an EXEC --- */

void functions_rehearse(struct call *c, struct eval *e)
{
    BUFFER_AUTO struct buffer change = {0};
    char error[LIBRARIES_ERROR_BYTES];
    if (!functions_read_change(c, &change))
        return;
    if (!e->rehearses_libraries)
        buffer_append_slice(&e->libraries, buffer_slice(&c->node->libraries));
    e->rehearses_libraries = true;
    if (libraries_apply(&e->libraries, buffer_slice(&change), error) == 0)
        functions_forget(e->front);
}

void functions_rehearse_end(struct eval *e)
{
    if (!e->rehearses_libraries)
        return;
    e->rehearses_libraries = false;
    buffer_free(&e->libraries);
    functions_forget(e->front);
}
