#include "command/stats/monitor.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "call/db_number.h"
#include "call/handlers.h"
#include "command/atomic/multi.h"
#include "node/shares.h"
#include "wire/resp_quote.h"

#define SOURCE_BYTES   (SESSION_ADDRESS_BYTES + sizeof("unix:"))
#define CARRIED_AT_MAX 5 /* last index of a wrapped command: AT LOCAL MAXSTALE n STALENESS cmd */

struct parcel { /* lines in an inbox */
    struct parcel *earlier;
    size_t len;
    uint8_t data[];
};

struct monitor_inbox {
    struct parcel *latest; /* atomic. The shard that adds the first one posts the task */
    uint64_t bytes;        /* atomic */
    bool overflowed;       /* atomic: lines were left out */
    struct env_task task;
    struct list_head sessions; /* the monitors; used only by the inbox's own shard */
};

/* --- inboxes --- */

/* Empties the inbox. Returns its lines, oldest first. */
static struct shared_bytes *inbox_take(struct monitor_inbox *inbox)
{
    struct parcel *latest = __atomic_exchange_n(&inbox->latest, NULL, __ATOMIC_ACQ_REL);
    size_t len = 0;
    for (const struct parcel *p = latest; p != NULL; p = p->earlier)
        len += p->len;
    __atomic_sub_fetch(&inbox->bytes, len, __ATOMIC_RELAXED);
    struct shared_bytes *block = shared_make(len);
    for (struct parcel *earlier; latest != NULL; latest = earlier) {
        earlier = latest->earlier;
        len -= latest->len;
        memcpy(block->data + len, latest->data, latest->len);
        free(latest);
    }
    return block;
}

static void deliver_to(struct session *s, struct shared_bytes *block, bool overflowed)
{
    const struct settings *settings = __atomic_load_n(&s->front->node->settings, __ATOMIC_ACQUIRE);
    uint64_t hard_bytes = (uint64_t)settings->output_limits.of[session_class(s)].hard_bytes;
    if (s->closing)
        return;
    if (overflowed || (hard_bytes > 0 && reply_pending(&s->reply) + block->len > hard_bytes)) {
        session_over_output(s);
        session_kill(s);
        return;
    }
    reply_share(&s->reply, block);
    s->ops->output != NULL ? s->ops->output(s->host) : s->ops->wake(s->host);
}

static void on_lines(struct env_task *task, struct shard *on)
{
    struct monitor_inbox *inbox = container_of(task, struct monitor_inbox, task);
    struct shared_bytes *block = inbox_take(inbox);
    bool overflowed = __atomic_exchange_n(&inbox->overflowed, false, __ATOMIC_ACQ_REL);
    list_foreach (node, &inbox->sessions)
        deliver_to(list_entry(node, struct session, monitor_link), block, overflowed);
    shared_unref(block);
}

static void inbox_add(struct front *f, unsigned shard, struct slice lines)
{
    struct monitor_inbox *inbox = &f->group->monitor_inboxes[shard];
    if (__atomic_load_n(&inbox->bytes, __ATOMIC_RELAXED) >
        shares_limit(f->node, SHARE_MONITOR_INBOX)) {
        __atomic_store_n(&inbox->overflowed, true, __ATOMIC_RELEASE);
        return;
    }
    __atomic_add_fetch(&inbox->bytes, lines.len, __ATOMIC_RELAXED);
    struct parcel *p = mem_alloc(sizeof(*p) + lines.len);
    p->len = lines.len;
    memcpy(p->data, lines.data, lines.len);
    struct parcel *earlier = __atomic_load_n(&inbox->latest, __ATOMIC_RELAXED);
    do
        p->earlier = earlier;
    while (!__atomic_compare_exchange_n(&inbox->latest, &earlier, p, true, __ATOMIC_ACQ_REL,
                                        __ATOMIC_RELAXED));
    if (earlier == NULL)
        f->shard->env->ops->post(f->shard->env, shard, &inbox->task, true);
}

void monitor_send(struct front *f, struct slice lines)
{
    uint64_t shards = lines.len > 0 ? __atomic_load_n(&f->group->monitored, __ATOMIC_RELAXED) : 0;
    for (; shards != 0; shards &= shards - 1)
        inbox_add(f, (unsigned)__builtin_ctzll(shards), lines);
}

struct monitor_inbox *monitor_inboxes_create(void)
{
    struct monitor_inbox *inboxes = mem_zalloc(NODE_SHARDS_MAX * sizeof(*inboxes));
    for (unsigned i = 0; i < NODE_SHARDS_MAX; i++) {
        inboxes[i].task.run = on_lines;
        list_init(&inboxes[i].sessions);
    }
    return inboxes;
}

void monitor_inboxes_free(struct monitor_inbox *inboxes)
{
    for (unsigned i = 0; i < NODE_SHARDS_MAX; i++) {
        CHECK(list_empty(&inboxes[i].sessions));
        shared_unref(inbox_take(&inboxes[i]));
    }
    free(inboxes);
}

/* --- monitors --- */

void cmd_monitor(struct call *c)
{
    struct session *s = c->session;
    struct front_group *group = s->front->group;
    struct monitor_inbox *inbox = &group->monitor_inboxes[s->shard->id];
    reply_ok(c);
    if (s->monitors)
        return;
    if (list_empty(&inbox->sessions)) /* the flag may have been set after the last monitor closed */
        __atomic_store_n(&inbox->overflowed, false, __ATOMIC_RELAXED);
    s->monitors = true;
    list_push_back(&inbox->sessions, &s->monitor_link);
    __atomic_or_fetch(&group->monitored, UINT64_C(1) << s->shard->id, __ATOMIC_SEQ_CST);
}

void monitor_leave(struct session *s)
{
    struct front_group *group = s->front->group;
    if (!s->monitors)
        return;
    s->monitors = false;
    list_remove(&s->monitor_link);
    if (list_empty(&group->monitor_inboxes[s->shard->id].sessions))
        __atomic_and_fetch(&group->monitored, ~(UINT64_C(1) << s->shard->id), __ATOMIC_SEQ_CST);
}

/* --- lines --- */

static void line_begin(struct buffer *out, const struct front *f, unsigned db, const char *source)
{
    struct env *env = f->shard->env;
    uint64_t now_us =
        env->ops->now_wall_us != NULL ? env->ops->now_wall_us(env) : front_wall_ms(f) * 1000;
    buffer_printf(out, "+%" PRIu64 ".%06" PRIu64 " [%u %s]", now_us / 1000000, now_us % 1000000,
                  db_number_shown(f->node, db), source);
}

/* As in Redis, the line of a SELECT has the database that it selects. */
static unsigned db_shown(const struct front *f, unsigned db, const struct command *cmd,
                         const struct slice *argv)
{
    if (cmd->does != DO_select || node_loading(f->node))
        return db;
    int to = db_by_argument(f->shard, argv[1]);
    if (to < 0)
        to = db_by_name(f->shard, argv[1]);
    return to >= 0 ? (unsigned)to : db;
}

static void line_add(struct buffer *out, const struct front *f, unsigned db, const char *source,
                     const struct command *cmd, const struct slice *argv, int argc)
{
    int secret_from = cmd->does == DO_auth ? 1 : cmd->does == DO_hello ? 2 : argc;
    size_t len_max = out->len + MONITOR_LINE_BYTES, left_out = 0;
    int i = 0;
    if (cmd->flags & CMD_ADMIN)
        return;
    line_begin(out, f, db_shown(f, db, cmd, argv), source);
    for (; i < argc && out->len < len_max; i++) {
        struct slice word = i < secret_from ? argv[i] : slice_str("(redacted)");
        buffer_append_u8(out, ' ');
        left_out = word.len - resp_quote(out, word, len_max);
    }
    if (left_out > 0 || i < argc)
        buffer_printf(out, " \"... (%zu more bytes, %d more arguments)\"", left_out, argc - i);
    buffer_append_str(out, "\r\n");
}

static const char *source_of(const struct session *s, char room[SOURCE_BYTES])
{
    if (!s->peer_unix)
        return s->peer;
    snprintf(room, SOURCE_BYTES, "unix:%.*s", (int)(strlen(s->peer) - strlen(":0")), s->peer);
    return room;
}

void monitor_command(const struct session *s, const struct command *cmd, const struct slice *argv,
                     int argc)
{
    if (!monitor_is_on(s->front))
        return;
    BUFFER_AUTO struct buffer line = {0};
    char room[SOURCE_BYTES];
    line_add(&line, s->front, s->db, source_of(s, room), cmd, argv, argc);
    monitor_send(s->front, buffer_slice(&line));
}

void monitor_note(struct notices *n, const struct call *c)
{
    BUFFER_AUTO struct buffer line = {0};
    char room[SOURCE_BYTES];
    line_add(&line, c->front, c->db, source_of(c->session, room), c->command, c->argv, c->argc);
    notices_monitor(n, buffer_slice(&line));
}

/* The command inside AT, RECEIPT or REQ. NULL: it is unknown. */
static const struct command *carried_by(const struct call *c)
{
    const struct command *cmd = NULL;
    for (int i = 1; cmd == NULL && i < c->argc && i <= CARRIED_AT_MAX; i++)
        cmd = command_resolve(c->argv + i, c->argc - i);
    return cmd;
}

void monitor_request(struct session *s, struct request *q, const struct call *c)
{
    if (q->shown || s->block != NULL) /* a command that is blocked predates the monitor */
        return;
    q->shown = true;
    enum command_does does = c->command->does;
    bool carries = does == DO_at || does == DO_receipt || does == DO_req;
    const struct command *cmd = carries ? carried_by(c) : c->command;
    bool exec = cmd != NULL && cmd->does == DO_exec;
    if (s->multi != NULL) {
        multi_show_at_end(s, exec ? c->argv[c->argc - 1] : slice_str(""));
        if (exec || !(c->command->flags & CMD_IN_MULTI))
            return;
    }
    /* Only commands on keys can be wrapped. Others will be refused, and may contain a password. */
    if (!carries || (cmd != NULL && cmd->first > 0 && !(cmd->flags & CMD_ADMIN)))
        monitor_command(s, c->command, c->argv, c->argc);
}

/* --- scripts --- */

void monitor_calls_add(struct monitor_calls *calls, const struct call *called)
{
    if (calls->lines.len >= MONITOR_SCRIPT_BYTES)
        calls->more++;
    else
        line_add(&calls->lines, called->front, called->db, "lua", called->command, called->argv,
                 called->argc);
}

struct slice monitor_calls_end(struct monitor_calls *calls, const struct call *outer)
{
    if (calls->more > 0) {
        line_begin(&calls->lines, outer->front, outer->db, "lua");
        buffer_printf(&calls->lines, " \"... (%" PRIu64 " more calls)\"\r\n", calls->more);
        calls->more = 0;
    }
    return buffer_slice(&calls->lines);
}

void monitor_calls_clear(struct monitor_calls *calls)
{
    buffer_free(&calls->lines);
    calls->more = 0;
}
