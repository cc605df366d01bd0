#include "route/lane/lane_request.h"

#include <string.h>

#include "acl/users.h"
#include "command/atomic/functions.h"
#include "route/reach.h"
#include "types/dump.h"

static void write_text(struct buffer *out, const char *text)
{
    buffer_append_u32(out, (uint32_t)strlen(text));
    buffer_append_str(out, text);
}

void lane_request_write_caller(struct buffer *out, const struct front *f,
                               const struct caller *caller)
{
    uint64_t libraries_epoch = functions_epoch(f);
    if (caller == NULL && libraries_epoch == 0)
        return;
    CHECK(caller == NULL || f->users_epoch != 0);
    buffer_append_u64(out, caller != NULL ? f->users_epoch : 0);
    write_text(out, caller != NULL ? caller->user->name : "");
    write_text(out, caller != NULL ? caller->peer : "");
    if (libraries_epoch != 0)
        buffer_append_u64(out, libraries_epoch);
}

static void take_caller(struct reader *r, struct lane_request *q)
{
    q->users_epoch = reader_u64(r);
    q->user = reader_bytes(r);
    struct slice peer = reader_bytes(r);
    size_t len = peer.len < sizeof(q->peer) ? peer.len : sizeof(q->peer) - 1;
    if (len > 0)
        memcpy(q->peer, peer.data, len);
    q->peer[len] = '\0';
    q->libraries_epoch = r->left.len > 0 ? reader_u64(r) : 0;
}

/* Returns false if the conditions or commands are malformed. */
static bool take_commands(struct machine *m, struct lane_request *q)
{
    const struct machine_opened *o = &q->opened;
    struct reader r = o->rest;
    struct machine_condition condition;
    struct key key;
    for (unsigned n = 0; n < o->conditions; n++)
        if (!machine_next_condition(&r, &condition) ||
            !machine_key_in(m, NULL, o, condition.db, condition.key, &key))
            return false;
    q->scripts = q->floats = false;
    q->way = MACHINE_BY_ENTRY;
    for (uint32_t n = 0; n < o->commands; n++) {
        if (!machine_next_item(m, NULL, o, &r, &q->item) || q->item.db != q->db)
            return false;
        q->scripts |= (q->item.command->flags & CMD_SCRIPT) != 0;
        q->floats |= lane_request_floats(q->item.command);
        enum machine_way way = machine_way_with(q->item.command, q->item.argv, q->item.argc);
        if (way > q->way)
            q->way = way;
        if (q->item.command->does == DO_restore && dump_needs_types(q->item.argv[3]))
            q->way = MACHINE_BY_LANE;
    }
    return r.left.len == 0;
}

bool lane_request_open(struct front *f, struct slice bytes, struct lane_request *ret_request)
{
    struct lane_request *q = ret_request;
    struct machine_opened *o = &q->opened;
    if (!machine_bytes_open(bytes, o) || __builtin_popcountll(o->dbs) != 1)
        return false;
    bool one = o->op == MACHINE_RUN && o->conditions == 0 && o->commands == 1;
    bool exec = o->op == MACHINE_EXEC && o->lane && (o->conditions > 0 || o->commands > 0);
    if ((!one && !exec) || o->conditions > MACHINE_CONDITIONS_MAX)
        return false;
    q->db = (unsigned)__builtin_ctzll(o->dbs);
    o->spaces.layer[q->db] = f->reach->spaces.layer[q->db];
    q->keyspace = o->spaces.keyspace[q->db];
    q->incarnation = o->spaces.incarnation[q->db];
    q->command = o->rest.left;
    q->users_epoch = q->libraries_epoch = 0;
    struct reader caller = {.left = o->caller};
    if (o->caller.len > 0)
        take_caller(&caller, q);
    return !caller.failed && take_commands(f->reach->machine, q) && (o->lane || !q->scripts);
}

struct reader lane_request_commands(const struct lane_request *q)
{
    struct reader r = q->opened.rest;
    struct machine_condition condition;
    for (unsigned n = 0; n < q->opened.conditions; n++)
        CHECK(machine_next_condition(&r, &condition));
    return r;
}

bool lane_request_next(struct front *f, const struct lane_request *q, struct reader *r,
                       struct machine_item *ret_item)
{
    if (r->left.len == 0)
        return false;
    CHECK(machine_next_item(f->reach->machine, NULL, &q->opened, r, ret_item));
    return true;
}

const struct caller *lane_request_caller(const struct front *f, const struct lane_request *q,
                                         struct caller *caller)
{
    if (q->users_epoch == 0)
        return NULL;
    const struct user *user = users_find(f->users, q->user);
    *caller = (struct caller){.user = user != NULL ? user : f->nobody, .peer = q->peer};
    return caller;
}
