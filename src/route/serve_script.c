/* A script that was sent to the leader of its keys' partition, where it shares an entry with those
 * of other clients (txn_share.h). No group sees it. */
#include "base/status.h"
#include "command/machine_private.h"
#include "route/serve_private.h"
#include "route/txn_share.h"

static void end(struct serve_item *i)
{
    struct buffer *out = &i->batch->results;
    i->request.result_at = out->len;
    buffer_append_u8(out, MACHINE_DONE);
    buffer_append_slice(out, shared_result(i->script));
    i->request.result_len = out->len - i->request.result_at;
    shared_free(i->script);
    i->script = NULL;
    serve_end(i, SERVE_DONE);
}

static void on_done(void *owner)
{
    struct serve_item *i = owner;
    struct serve_batch *b = i->batch;
    end(i);
    serve_advance(b);
}

/* 0 with the script in *i; ST_INVALID: the bytes make no sense; ST_AGAIN: the keyspace, or what
 * kind it is of, is not known here yet, as after a start. */
static int open_script(struct serve_item *i)
{
    struct reach *r = i->batch->front->reach;
    struct machine *m = r->machine;
    struct machine_opened o;
    struct machine_item item;
    if (!machine_bytes_open(i->request.command, &o) || o.conditions != 0 || o.commands != 1 ||
        !machine_next_item(m, NULL, &o, &o.rest, &item) || !(item.command->flags & CMD_SCRIPT))
        return ST_INVALID;
    const struct call call = {
        .command = item.command,
        .argv = item.argv,
        .argc = item.argc,
        .db = item.db,
        .keys = (struct call_key *)(void *)m->keys.data,
        .key_count = (int)(m->keys.len / sizeof(struct call_key)),
    };
    if (call.key_count == 0)
        return ST_INVALID;
    if (!shared_fits(r, &call))
        return ST_AGAIN;
    i->script = shared_create(r, o.version, &call);
    return 0;
}

bool serve_script(struct serve_item *i)
{
    if (likely(i->request.command.len < 2 || i->request.command.data[1] != MACHINE_SCRIPT))
        return false;
    bool late = front_now_us(i->batch->front) >= i->batch->due_us;
    int st = late ? ST_AGAIN : open_script(i);
    if (st == ST_AGAIN) {
        serve_end(i, SERVE_BUSY);
        return true;
    }
    if (st != 0) {
        i->request.result_at = i->batch->results.len;
        machine_result_bad(&i->batch->results);
        i->request.result_len = i->batch->results.len - i->request.result_at;
        serve_end(i, SERVE_DONE);
        return true;
    }
    i->state = ITEM_PROPOSED;
    if (shared_go(i->script, on_done, i))
        end(i);
    return true;
}
