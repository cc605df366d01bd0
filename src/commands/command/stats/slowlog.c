#include "command/stats/slowlog.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "command/session_state.h"

struct slowlog *slowlog_create(void)
{
    struct slowlog *log = mem_zalloc(sizeof(*log));
    list_init(&log->entries);
    return log;
}

static void entry_free(struct slowlog_entry *entry)
{
    for (unsigned i = 0; i < entry->argc; i++)
        free((void *)entry->argv[i].data);
    free(entry->peer);
    free(entry->name);
    free(entry);
}

static void keep_newest(struct slowlog *log, unsigned count)
{
    while (log->count > count) {
        struct list_node *oldest = list_last(&log->entries);
        list_remove(oldest);
        entry_free(list_entry(oldest, struct slowlog_entry, link));
        log->count--;
    }
}

void slowlog_clear(struct slowlog *log)
{
    keep_newest(log, 0);
}

void slowlog_destroy(struct slowlog *log)
{
    if (log == NULL)
        return;
    slowlog_clear(log);
    free(log);
}

/* Takes the buffer's memory. */
static struct slice own(struct buffer *b)
{
    return slice_make(b->data, b->len);
}

static struct slice cut(struct slice arg)
{
    struct buffer out = {0};
    size_t kept = arg.len > SLOWLOG_ARG_BYTES_MAX ? SLOWLOG_ARG_BYTES_MAX : arg.len;
    buffer_reserve(&out, kept + 1);
    buffer_append(&out, arg.data, kept);
    if (kept < arg.len)
        buffer_printf(&out, "... (%zu more bytes)", arg.len - kept);
    return own(&out);
}

static void copy_arguments(struct slowlog_entry *entry, const struct slowlog_what *what)
{
    unsigned argc = (unsigned)what->argc;
    entry->argc = argc > SLOWLOG_ARGS_MAX ? SLOWLOG_ARGS_MAX : argc;
    unsigned copied = argc > SLOWLOG_ARGS_MAX ? SLOWLOG_ARGS_MAX - 1 : argc;
    for (unsigned i = 0; i < copied; i++)
        entry->argv[i] = cut(what->argv[i]);
    if (copied == entry->argc)
        return;
    struct buffer note = {0};
    buffer_printf(&note, "... (%u more arguments)", argc - copied);
    entry->argv[copied] = own(&note);
}

void slowlog_push(struct slowlog *log, const struct slowlog_what *what, unsigned entries_max)
{
    struct slowlog_entry *entry = mem_zalloc(sizeof(*entry));
    entry->id = what->id;
    entry->at_ms = what->at_ms;
    entry->took_us = what->took_us;
    entry->db = what->db;
    entry->peer = mem_strdup(what->peer == NULL ? "" : what->peer);
    entry->name = mem_strdup(what->name == NULL ? "" : what->name);
    copy_arguments(entry, what);
    list_push_front(&log->entries, &entry->link);
    log->count++;
    keep_newest(log, entries_max);
}

/* --- what sessions have executed --- */

/* A command whose argument `arg` must not be seen. */
static bool is_secret(const struct timing_item *what, int arg)
{
    if (what->command->does == DO_hello || what->command->does == DO_acl_setuser)
        return arg > 1;
    if (what->command->does == DO_acl_dryrun) /* its command may be any of these */
        return arg > 3;
    if (what->command->does != DO_config_set || arg < 3 || arg % 2 == 0)
        return false;
    int setting = config_find(what->argv[arg - 1]);
    return setting < 0 || config_secret((unsigned)setting); /* masterauth, or a typing error */
}

void slowlog_add(struct front *f, const struct timing_item *what, const struct session *s,
                 uint64_t took_us)
{
    const struct command *cmd = what->command;
    if (cmd->does == DO_exec || cmd->does == DO_auth)
        return;
    if (f->slowlog == NULL)
        f->slowlog = slowlog_create();
    struct slice argv[SLOWLOG_ARGS_MAX] = {0};
    bool redacted = cmd->does == DO_hello || cmd->does == DO_config_set ||
                    cmd->does == DO_acl_setuser || cmd->does == DO_acl_dryrun;
    for (int i = 0; redacted && i < what->argc && i < SLOWLOG_ARGS_MAX; i++)
        argv[i] = is_secret(what, i) ? slice_str("(redacted)") : what->argv[i];
    struct slowlog_what entry = {
        .id = __atomic_fetch_add(&f->group->next_slowlog_id, 1, __ATOMIC_RELAXED),
        .at_ms = front_wall_ms(f),
        .took_us = took_us,
        .argv = redacted ? argv : what->argv,
        .argc = what->argc,
        .db = what->db,
        .peer = s == NULL ? f->timing.peer : s->peer,
        .name = s == NULL ? NULL : s->name,
    };
    slowlog_push(f->slowlog, &entry, (unsigned)f->settings->slowlog_max_len);
}
