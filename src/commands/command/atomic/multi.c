/* MULTI, DISCARD, WATCH and the queue of a transaction. Queued commands are copies. multi_exec.c
 * runs them, and multi_cluster.c says where they run in a cluster. */
#include <stdlib.h>

#include "base/mem.h"
#include "call/db_number.h"
#include "call/handlers.h"
#include "call/refusal.h"
#include "command/access/permit.h"
#include "command/atomic/functions.h"
#include "command/atomic/multi.h"
#include "command/atomic/multi_private.h"
#include "command/atomic/watch.h"
#include "command/inner.h"
#include "command/pubsub/pubsub.h"
#include "command/stats/monitor.h"

#define QUEUED_COMMANDS_MAX (1u << 20)

int multi_count(const struct session *s)
{
    return s->multi != NULL ? s->multi->count : -1;
}

uint64_t multi_bytes(const struct session *s)
{
    return s->multi != NULL ? s->multi->bytes : 0;
}

uint64_t multi_memory(const struct session *s)
{
    const struct multi *m = s->multi;
    return sizeof(*m) + m->bytes + (size_t)(m->cap - m->count) * sizeof(*m->queue);
}

unsigned multi_next_db(const struct session *s)
{
    return s->multi != NULL ? s->multi->db : s->db;
}

bool multi_writes(const struct session *s)
{
    return s->multi != NULL && s->multi->writes;
}

bool multi_may_move(const struct session *s)
{
    const struct multi *m = s->multi;
    return m != NULL && (m->scripts || m->takes);
}

bool multi_grows(const struct session *s)
{
    return s->multi != NULL && s->multi->grows;
}

bool multi_has_scripts(const struct session *s)
{
    return s->multi != NULL && s->multi->scripts;
}

bool multi_is_plain(const struct session *s)
{
    const struct multi *m = s->multi;
    for (int i = 0; i < m->count; i++)
        if (m->queue[i].command->flags & CMD_OTHER_DB)
            return false;
    return m->count > 0 && !m->spoiled && !m->unkeyed && !m->scripts;
}

bool multi_refusable(const struct session *s, uint64_t value_bytes_max)
{
    for (int i = 0; i < multi_count(s); i++) {
        const struct queued *q = &s->multi->queue[i];
        if (refusal_possible(q->command, q->argv, q->argc, value_bytes_max))
            return true;
    }
    return false;
}

const struct command *multi_queued(const struct session *s, int i, const struct slice **ret_argv)
{
    if (i >= multi_count(s))
        return NULL;
    *ret_argv = s->multi->queue[i].argv;
    return s->multi->queue[i].command;
}

void multi_each(const struct session *s, multi_each_fn *visit, void *ctx)
{
    struct spaces at = {.db = s->db, .session = s};
    for (int i = 0; i < multi_count(s); i++) {
        const struct queued *q = &s->multi->queue[i];
        visit(ctx, q->command, q->argv, q->argc, at.db);
        multi_spaces_follow(&at, q);
    }
}

void multi_spoil(struct session *s)
{
    if (s->multi != NULL)
        s->multi->spoiled = true;
}

bool multi_spoiled(const struct session *s)
{
    return s->multi != NULL && s->multi->spoiled;
}

void multi_show_at_end(struct session *s, struct slice word)
{
    char *to = s->multi->exec_word;
    size_t len = slice_is_word(word, "exec") ? word.len : 0;
    memcpy(to, word.data, len);
    to[len] = '\0';
}

void multi_discard(struct session *s)
{
    watch_clear(s);
    struct multi *m = s->multi;
    if (m == NULL)
        return;
    s->multi = NULL;
    if (unlikely(m->exec_word[0] != '\0')) {
        struct slice word = slice_str(m->exec_word);
        monitor_command(s, command_find(word), &word, 1);
    }
    multi_free(m);
}

void multi_free(struct multi *m)
{
    if (m == NULL)
        return;
    for (int i = 0; i < m->count; i++)
        free(m->queue[i].argv);
    free(m->queue);
    free(m->keys);
    free(m);
}

bool multi_permitted(struct session *s, char *error)
{
    for (int i = 0; s->multi != NULL && i < s->multi->count; i++) {
        const struct queued *q = &s->multi->queue[i];
        if (!permit_command(s, q->command, q->argv, q->argc, error))
            return false;
    }
    return true;
}

bool multi_spaces(const struct session *s)
{
    for (int i = 0; s->multi != NULL && i < s->multi->count; i++) {
        const struct command *cmd = s->multi->queue[i].command;
        bool idle = cmd->does == DO_function_flush && functions_libraries(s->front).len == 0;
        if ((cmd->flags & CMD_KEYSPACES) && !idle)
            return true;
    }
    return false;
}

uint64_t multi_hash(const struct session *s)
{
    uint64_t hash = s->db;
    for (int i = 0; s->multi != NULL && i < s->multi->count; i++)
        hash = hash_words(hash, s->multi->queue[i].argv, s->multi->queue[i].argc);
    return hash;
}

static struct slice *argv_copy(const struct slice *argv, int argc)
{
    size_t bytes = (size_t)argc * sizeof(*argv);
    for (int i = 0; i < argc; i++)
        bytes += argv[i].len;
    struct slice *copy = mem_alloc(bytes);
    uint8_t *to = (uint8_t *)(copy + argc);
    for (int i = 0; i < argc; i++) {
        if (argv[i].len > 0)
            memcpy(to, argv[i].data, argv[i].len);
        copy[i] = slice_make(to, argv[i].len);
        to += argv[i].len;
    }
    return copy;
}

void multi_queue(struct session *s, struct call *c)
{
    struct multi *m = s->multi;
    uint64_t bytes = sizeof(struct queued);
    for (int i = 0; i < c->argc; i++)
        bytes += c->argv[i].len + sizeof(struct slice);
    if (m->bytes + bytes > (uint64_t)s->front->settings->multi_bytes_max ||
        m->count == QUEUED_COMMANDS_MAX) {
        m->spoiled = true;
        reply_error(c, "ERR the transaction is larger than multi-bytes-max allows");
        return;
    }
    bool publishes = c->command->does == DO_publish || c->command->does == DO_spublish;
    if (publishes && !pubsub_message_fits(c)) { /* EXEC publishes when it can undo nothing */
        m->spoiled = true;
        return;
    }
    if (m->count == m->cap) {
        m->cap = m->cap == 0 ? 8 : m->cap * 2;
        m->queue = mem_realloc(m->queue, (size_t)m->cap * sizeof(*m->queue));
    }
    m->queue[m->count++] = (struct queued){c->command, argv_copy(c->argv, c->argc), c->argc, 0};
    m->bytes += bytes;
    int selected = c->command->does == DO_select ? db_by_argument(s->shard, c->argv[1]) : -1;
    m->db = selected >= 0 ? (unsigned)selected : m->db;
    bool script = (c->command->flags & CMD_SCRIPT) != 0;
    bool writes = (c->command->flags & (CMD_WRITE | CMD_KEYSPACES)) != 0 ||
                  (script && !(c->command->flags & CMD_READONLY));
    m->scripts |= script;
    m->unkeyed |= !multi_is_keyed(&m->queue[m->count - 1]);
    m->writes |= writes;
    m->grows |= writes && !(c->command->flags & CMD_FREES);
    m->takes |= (c->command->flags & (CMD_FREES | CMD_MOVES)) != 0;
    m->all |= (c->command->flags & CMD_ALL) != 0 || c->command->does == DO_dbsize;
    reply_status(c, "QUEUED");
}

void cmd_watch(struct call *c)
{
    if (c->session->multi != NULL) {
        reply_error(c, "ERR WATCH inside MULTI is not allowed");
        return;
    }
    if (!watches_fit(c))
        return;
    for (int i = 1; i < c->argc; i++) {
        struct record r;
        const struct key header = key_for_header(call_key(c, i));
        if (call_read_any(c, &header, &r) == ST_COLD)
            return;
    }
    for (int i = 1; i < c->argc; i++)
        watch_add(c, i);
    reply_ok(c);
}

void cmd_unwatch(struct call *c)
{
    watch_clear(c->session);
    reply_ok(c);
}

void cmd_multi(struct call *c)
{
    if (c->session->multi != NULL) {
        reply_error(c, "ERR MULTI calls can not be nested");
        return;
    }
    c->session->multi = mem_zalloc(sizeof(struct multi));
    c->session->multi->db = c->session->db;
    reply_ok(c);
}

void cmd_discard(struct call *c)
{
    if (c->session->multi == NULL) {
        reply_error(c, "ERR DISCARD without MULTI");
        return;
    }
    multi_discard(c->session);
    reply_ok(c);
}
