#include "command/inner.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "call/handlers.h"
#include "cluster/state/cluster_numbers.h"
#include "command/access/audit.h"
#include "command/access/permit.h"
#include "command/atomic/multi.h"
#include "command/blocking/blocking.h"
#include "command/dispatch.h"
#include "command/stats/top_sampler.h"
#include "command/tracking/tracker.h"
#include "machine/machine.h"

#define ID_BYTES 32 /* hexadecimal: when it was begun, and chance */
/* Of the chance: begun on a node that stands alone. */
#define SALT_ALONE (UINT64_C(1) << 63)
/* Its lowest bits are a hash of the rest of the id and of the user who began it. So each node can
 * tell whose a session is, and partitions store nothing about users. The hash needs no secret: an
 * id with other bits names another session. */
#define SALT_OWNER ((UINT64_C(1) << 20) - 1)

/* --- the command inside --- */

bool inner_command(struct session *s, struct call *c, int from, uint64_t flags,
                   struct call *ret_inner)
{
    struct front *f = s->front;
    struct request *q = &s->batch[s->batch_at];
    struct call inner = *c;
    int first;
    inner.argv = c->argv + from;
    inner.argc = c->argc - from;
    inner.command = inner.argc > 0 ? command_resolve(inner.argv, inner.argc) : NULL;
    if (inner.command != NULL && inner.command->disabled && !s->of_etcd_port) {
        reply_error(c, "ERR unknown command '%s'", inner.command->name);
        return false;
    }
    if (flags == (CMD_WRITE | CMD_READONLY)) /* REQ */
        flags |= CMD_SCRIPT;
    if (inner.command == NULL || inner.command->does == DO_none ||
        !(inner.command->flags & flags) ||
        ((inner.command->flags & CMD_SCRIPT) && !(flags & CMD_SCRIPT)) ||
        inner.command->first == 0 ||
        (inner.command->flags & (CMD_SESSION | CMD_ASYNC | CMD_ALL)) != 0) {
        reply_error(c, "ERR %s takes a command that %s keys", c->command->name,
                    flags & CMD_WRITE ? "writes" : "reads");
        return false;
    }
    if (!command_arity_ok(inner.command, inner.argc)) {
        reply_arity_error(&inner);
        c->errors++;
        return false;
    }
    char error[PERMIT_TEXT_BYTES];
    if (unlikely(!s->unrestricted)) {
        if (!permit_command(s, inner.command, inner.argv, inner.argc, error)) {
            reply_error(c, "%s", error);
            return false;
        }
        if (!q->inner_noted && !audit_command(s, inner.command, inner.argv, inner.argc)) {
            reply_error(c, AUDIT_REFUSED_TEXT);
            return false;
        }
        q->inner_noted = true;
    }
    f->key_count = 0;
    f->keys_of = NULL; /* the batch's are made again */
    bool fit =
        dispatch_keys(f, inner.command, inner.argv, inner.argc, c->db, &first, &inner.key_count);
    inner.keys = f->keys + first;
    if (!fit) {
        reply_error(c, "ERR key is longer than key-bytes-max (%u bytes)",
                    dispatch_key_bytes_max(f, inner.command));
        return false;
    }
    if (blocking_refused(&inner, c->command->name)) {
        c->errors++;
        return false;
    }
    if (unlikely(s->tracker != NULL))
        tracker_admit_inner(s, &inner, c->command->does == DO_at);
    if (unlikely(q->weight != 0))
        top_count(s, q, &inner);
    *ret_inner = inner;
    return true;
}

void inner_crossing(struct call *c)
{
    reply_error(c, "CROSSPARTITION %s takes keys of one partition and database", c->command->name);
}

bool inner_at_parse(struct call *c, struct inner_at *ret_at)
{
    struct inner_at at = {.from = 2, .behind_ms_max = -1};
    if (!call_arg_is(c, 1, "LOCAL")) { /* levels were looked for before */
        reply_error(c, "ERR AT is followed by LOCAL or a level: one, two, quorum or all");
        return false;
    }
    for (;; at.from++) {
        if (at.from + 1 < c->argc && call_arg_is(c, at.from, "MAXSTALE")) {
            if (!call_arg_range(c, ++at.from, 0, INT64_MAX,
                                "ERR MAXSTALE is a number of milliseconds", &at.behind_ms_max))
                return false;
        } else if (at.from < c->argc && call_arg_is(c, at.from, "STALENESS")) {
            at.says_behind = true;
        } else {
            break;
        }
    }
    *ret_at = at;
    return true;
}

int inner_from(struct call *c)
{
    struct inner_at at;
    switch (c->command->does) {
    case DO_at:
        if (cluster_level_find(c->argv[1]) > CLUSTER_LEVEL_DEFAULT)
            return 2;
        return inner_at_parse(c, &at) ? at.from : -1;
    case DO_receipt:
        return 1;
    case DO_req:
        return 2;
    default:
        return 0;
    }
}

/* --- the session --- */

static bool id_half(struct slice text, uint64_t *ret_value)
{
    uint64_t value = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (!(c >= '0' && c <= '9') && !(c >= 'a' && c <= 'f'))
            return false;
        value = value << 4 | (uint64_t)(c <= '9' ? c - '0' : c - 'a' + 10);
    }
    *ret_value = value;
    return true;
}

/* The session's salt as it is if the connection's user has begun it. */
static uint64_t salt_owned(const struct session *s)
{
    uint64_t chance = s->request_salt & ~SALT_OWNER;
    uint8_t id[16];
    bytes_put_u64(id, s->request_born_ms);
    bytes_put_u64(id + 8, chance);
    uint32_t seed = (uint32_t)hash_murmur3(0, id, sizeof(id));
    return chance | (hash_murmur3(seed, s->user->name, strlen(s->user->name)) & SALT_OWNER);
}

static void id_reply(const struct session *s, struct call *c)
{
    char text[ID_BYTES + 1];
    snprintf(text, sizeof(text), "%016" PRIx64 "%016" PRIx64, s->request_born_ms, s->request_salt);
    reply_text(c, text);
}

static void session_resume(struct session *s, struct call *c, uint64_t now_ms)
{
    struct slice id = c->argv[1];
    uint64_t born_ms, salt;
    if (id.len != ID_BYTES || !id_half(slice_make(id.data, ID_BYTES / 2), &born_ms) ||
        !id_half(slice_make(id.data + ID_BYTES / 2, ID_BYTES / 2), &salt) || born_ms == 0 ||
        born_ms > now_ms + MACHINE_REQUEST_LIFE_MS) {
        reply_error(c, "ERR this is not a session id: SESSION NEW gives one");
        return;
    }
    s->request_born_ms = born_ms;
    s->request_salt = salt;
    reply_ok(c);
}

bool inner_session(struct session *s, struct call *c, bool alone, uint64_t now_ms)
{
    struct env *env = s->shard->env;
    if (c->argc == 1 && s->request_born_ms == 0) {
        reply_null(c);
    } else if (c->argc == 1) {
        id_reply(s, c);
    } else if (c->argc == 2 && call_arg_is(c, 1, "NEW")) {
        s->request_born_ms = now_ms;
        s->request_salt = env->ops->random(env) & ~SALT_ALONE;
        s->request_salt |= alone ? SALT_ALONE : 0;
        s->request_salt = salt_owned(s);
        id_reply(s, c);
    } else if (c->argc <= 3 && call_arg_is(c, 1, "TOKEN")) {
        return false;
    } else if (c->argc == 2) {
        session_resume(s, c, now_ms);
    } else {
        reply_syntax_error(c);
    }
    return true;
}

/* --- requests --- */

uint64_t hash_words(uint64_t hash, const struct slice *argv, int argc)
{
    for (int i = 0; i < argc; i++)
        hash = (hash << 7 | hash >> 57) ^ hash_murmur3((uint32_t)i, argv[i].data, argv[i].len);
    return hash * UINT64_C(0x9e3779b97f4a7c15) + (uint64_t)argc;
}

bool inner_request(struct session *s, struct call *c, bool alone, uint64_t *ret_number)
{
    int64_t number;
    struct call inner;
    bool exec = c->argc == 3 && call_arg_is(c, 2, "EXEC") && !command_find(c->argv[2])->disabled;
    if (s->multi != NULL && !exec) {
        multi_spoil(s);
        reply_error(c, "ERR inside MULTI only EXEC has a number: REQ number EXEC");
        return false;
    }
    if (!call_arg_range(c, 1, 1, MACHINE_REQUEST_NUMBER_MAX,
                        "ERR the number of a request is an integer from 1 on", &number))
        return false;
    if (s->request_born_ms == 0) {
        reply_error(c, "NOSESSION send SESSION NEW, or SESSION id, first");
        return false;
    }
    if (alone != ((s->request_salt & SALT_ALONE) != 0)) {
        multi_discard(s);
        reply_error(c,
                    "SESSIONOVER the session was begun %s: begin another one. The request was not "
                    "carried out now; whether it was before is not known any more",
                    alone ? "in a cluster, and this node is standalone"
                          : "when this node was standalone");
        return false;
    }
    /* A kept answer may have what this user may not read. */
    if (unlikely(!s->user->unrestricted) && s->request_salt != salt_owned(s)) {
        permit_note_refused(s, c->command, c->argv, c->argc);
        multi_discard(s);
        reply_error(c, "NOPERM the session was begun by another user: send SESSION NEW after AUTH");
        return false;
    }
    char error[PERMIT_TEXT_BYTES];
    if (exec && unlikely(!s->unrestricted) && !multi_permitted(s, error)) {
        multi_discard(s);
        reply_error(c, "EXECABORT Transaction discarded because of: %s", error);
        return false;
    }
    if (exec) {
        c->argv += 2;
        c->argc -= 2;
        c->command = command_resolve(c->argv, c->argc);
        *ret_number = (uint64_t)number;
        return true;
    }
    if (!inner_command(s, c, 2, CMD_WRITE | CMD_READONLY, &inner))
        return false;
    if (inner.key_count == 0) {
        reply_error(c, "ERR the command has no keys");
        return false;
    }
    *c = inner;
    *ret_number = c->command->flags & CMD_READONLY ? 0 : (uint64_t)number;
    return true;
}
