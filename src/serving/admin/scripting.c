/* EVAL and its kin, and SCRIPT. */
#include "base/mem.h"
#include "call/handlers.h"
#include "command/admin.h"
#include "command/atomic/eval.h"
#include "command/front_state.h"
#include "command/relay_ops.h"

void cmd_eval(struct call *c)
{
    eval_run(c);
}

void cmd_evalsha(struct call *c)
{
    eval_run(c);
}

void cmd_eval_ro(struct call *c)
{
    cmd_eval(c);
}

void cmd_evalsha_ro(struct call *c)
{
    cmd_evalsha(c);
}

/* In a cluster the other nodes do their part first. */
static void end(struct call *c, const uint8_t *known, script_then *then)
{
    if (call_clustered(c))
        c->front->group->relay->script_nodes(c, known, then);
    else
        then(c, known);
}

static void loaded(struct call *c, const uint8_t *known)
{
    char sha1[EVAL_SHA1_BYTES];
    eval_sha1(c, sha1);
    reply_bulk(c, slice_make(sha1, sizeof(sha1)));
}

void cmd_script_load(struct call *c)
{
    if (eval_load(c))
        end(c, NULL, loaded);
}

static void flushed(struct call *c, const uint8_t *known)
{
    reply_ok(c);
}

void cmd_script_flush(struct call *c)
{
    if (c->argc > 3 ||
        (c->argc == 3 && !call_arg_is(c, 2, "sync") && !call_arg_is(c, 2, "async"))) {
        reply_error(c, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    eval_texts_drop(c->front);
    end(c, NULL, flushed);
}

static void looked(struct call *c, const uint8_t *known)
{
    reply_array(c, (uint64_t)c->argc - 2);
    for (int i = 2; i < c->argc; i++)
        reply_int(c, known[i - 2]);
}

void cmd_script_exists(struct call *c)
{
    MEM_AUTO uint8_t *known = mem_zalloc((size_t)c->argc - 2);
    for (int i = 2; i < c->argc; i++)
        known[i - 2] = eval_text_find(c->front, c->argv[i]).data != NULL;
    end(c, known, looked);
}

void cmd_script_kill(struct call *c)
{
    reply_error(c, "NOTBUSY No scripts in execution right now.");
}

void cmd_script_help(struct call *c)
{
    reply_help(c);
}
