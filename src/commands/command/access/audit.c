#include "command/access/audit.h"

#include <sodium/crypto_hash_sha256.h>

#include "base/bytes.h"
#include "base/json_text.h"
#include "base/utc.h"
#include "command/access/permit.h"

#define HASH_BYTES 16 /* how much of a key's hash is logged */

bool (*audit_sink)(struct slice line, bool needed);

void audit_front_init(struct front *f)
{
    const struct settings *settings = f->node->settings;
    if (audit_sink != NULL)
        f->audits = (uint8_t)config_audit_classes(slice_str(settings->audit_log));
}

/* --- a line --- */

static struct slice cut(struct slice name)
{
    return slice_make(name.data, name.len < AUDIT_NAME_BYTES ? name.len : AUDIT_NAME_BYTES);
}

static void add_text(struct buffer *line, const char *field, struct slice text)
{
    buffer_printf(line, ",\"%s\":", field);
    json_text_append_bytes(line, cut(text));
}

static void line_begin(const struct front *f, const char *peer, struct slice user,
                       struct buffer *line)
{
    char time[UTC_BYTES]; /* 2026-01-31 12:34:56.789 UTC */
    const struct settings *settings = f->settings;
    const char *node = settings->node_id[0] != '\0' ? settings->node_id : f->node->id;
    uint64_t seq = __atomic_add_fetch(&f->group->audit_serial, 1, __ATOMIC_RELAXED);
    utc_text(front_wall_ms(f), time);
    buffer_printf(line, "{\"time\":\"%.10sT%.12sZ\",\"node\":\"%s\",\"seq\":%llu", time, time + 11,
                  node, (unsigned long long)seq);
    add_text(line, "user", user);
    add_text(line, "peer", slice_str(peer));
    if (f->rights_since_us != 0)
        buffer_printf(line, ",\"rights_age_s\":%llu", (unsigned long long)permit_rights_age_s(f));
}

/* Writes the line. Returns false if it was dropped although audit-log-required is set. */
static bool line_end(const struct front *f, struct buffer *line, bool allowed)
{
    bool needed = allowed && f->settings->audit_log_required;
    buffer_printf(line, ",\"result\":\"%s\"}\n", allowed ? "allowed" : "denied");
    return audit_sink(buffer_slice(line), needed) || !needed;
}

/* --- arguments --- */

static void add_name(struct buffer *line, unsigned n, const char *field, struct slice name,
                     bool hash)
{
    if (n >= AUDIT_NAMES_MAX)
        return;
    if (n == 0)
        buffer_printf(line, ",\"%s\":[", field);
    else
        buffer_append_u8(line, ',');
    if (!hash) {
        json_text_append_bytes(line, cut(name));
        return;
    }
    uint8_t digest[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(digest, name.data, name.len);
    buffer_append_u8(line, '"');
    for (unsigned i = 0; i < HASH_BYTES; i++)
        buffer_printf(line, "%02x", digest[i]);
    buffer_append_u8(line, '"');
}

static void add_keys(struct buffer *line, const struct command *cmd, const struct slice *argv,
                     int argc, int how)
{
    unsigned n = 0;
    if (how == AUDIT_KEYS_NO || !command_keys_sure(cmd, argc))
        return;
    command_foreach_key (k, cmd, argv, argc)
        add_name(line, n++, "keys", argv[k.at], how == AUDIT_KEYS_HASH);
    if (n > 0)
        buffer_append_u8(line, ']');
}

static struct slice user_shown(const struct front *f, struct slice name, bool may_be_new)
{
    bool shown = users_find(f->users, name) != NULL ||
                 (may_be_new && user_name_ok(name) && !user_name_secret(name));
    return shown ? name : slice_str(USERS_UNKNOWN);
}

/* Names of users, keyspaces and settings, which say what an administrator has changed. */
static void add_names(struct buffer *line, const struct front *f, const struct command *cmd,
                      const struct slice *argv, int argc)
{
    unsigned n = 0;
    if (cmd->does == DO_acl_setuser)
        add_name(line, n++, "users", user_shown(f, argv[2], true), false);
    for (int i = 2; cmd->does == DO_acl_deluser && i < argc; i++)
        add_name(line, n++, "users", user_shown(f, argv[i], false), false);
    for (int i = 2; cmd->does == DO_config_set && i < argc; i += 2)
        if (config_find(argv[i]) >= 0) /* an unknown name might be a secret */
            add_name(line, n++, "settings", argv[i], false);
    if (cmd->does == DO_keyspace_create || cmd->does == DO_keyspace_alter ||
        cmd->does == DO_keyspace_drop)
        add_name(line, n++, "keyspaces", argv[2], false);
    if (n > 0)
        buffer_append_u8(line, ']');
}

static void add_command(struct buffer *line, const struct front *f, const struct command *cmd,
                        const struct slice *argv, int argc)
{
    add_text(line, "command", slice_str(cmd->name));
    add_keys(line, cmd, argv, argc, f->settings->audit_log_keys);
    add_names(line, f, cmd, argv, argc);
}

static bool note(const struct session *s, const struct command *cmd, const struct slice *argv,
                 int argc, bool allowed)
{
    BUFFER_AUTO struct buffer line = {0};
    line_begin(s->front, s->peer, slice_str(s->user->name), &line);
    add_command(&line, s->front, cmd, argv, argc);
    return line_end(s->front, &line, allowed);
}

/* --- events --- */

static unsigned class_of(const struct command *cmd)
{
    bool script = (cmd->flags & (CMD_SCRIPT | CMD_READONLY)) == CMD_SCRIPT;
    if (cmd->flags & CMD_ADMIN)
        return AUDIT_ADMIN;
    if ((cmd->flags & CMD_WRITE) || script)
        return AUDIT_WRITE;
    return cmd->flags & CMD_READONLY ? AUDIT_READ : 0;
}

bool audit_command(const struct session *s, const struct command *cmd, const struct slice *argv,
                   int argc)
{
    return (s->front->audits & class_of(cmd)) == 0 || note(s, cmd, argv, argc, true);
}

void audit_denied(const struct session *s, const struct command *cmd, const struct slice *argv,
                  int argc)
{
    if ((s->front->audits & AUDIT_DENIED) != 0)
        note(s, cmd, argv, argc, false);
}

bool audit_login(const struct session *s, struct slice user, bool allowed)
{
    const struct front *f = s->front;
    BUFFER_AUTO struct buffer line = {0};
    if ((f->audits & AUDIT_AUTH) == 0)
        return true;
    line_begin(f, s->peer, user, &line);
    add_text(&line, "command", slice_str("auth"));
    return line_end(f, &line, allowed);
}

/* --- what a script calls --- */

bool audit_has_data(const struct front *f)
{
    return (f->audits & (AUDIT_READ | AUDIT_WRITE)) != 0;
}

void audit_calls_clear(struct audit_calls *calls)
{
    buffer_clear(&calls->texts);
    calls->count = 0;
    calls->more = 0;
}

static bool note_called(const struct call *outer, struct slice fields, bool allowed)
{
    BUFFER_AUTO struct buffer line = {0};
    line_begin(outer->front, outer->caller->peer, slice_str(outer->caller->user->name), &line);
    buffer_append_str(&line, ",\"script\":true");
    buffer_append_slice(&line, fields);
    return line_end(outer->front, &line, allowed);
}

void audit_called(const struct call *outer, struct audit_calls *calls, const struct command *cmd,
                  const struct slice *argv, int argc, bool allowed)
{
    BUFFER_AUTO struct buffer fields = {0};
    if ((outer->front->audits & (allowed ? class_of(cmd) : AUDIT_DENIED)) == 0)
        return;
    bool full = calls->count == AUDIT_CALLS_MAX || calls->texts.len >= AUDIT_CALLS_BYTES;
    if (full && allowed) {
        calls->more++;
        return;
    }
    add_command(&fields, outer->front, cmd, argv, argc);
    if (full) { /* always log a denial, so that allowed calls cannot hide it */
        note_called(outer, buffer_slice(&fields), false);
        return;
    }
    buffer_append_u8(&calls->texts, allowed);
    buffer_append_u32(&calls->texts, (uint32_t)fields.len);
    buffer_append_slice(&calls->texts, buffer_slice(&fields));
    calls->count++;
}

bool audit_calls_write(const struct call *outer, const struct audit_calls *calls)
{
    BUFFER_AUTO struct buffer fields = {0};
    for (size_t at = 0; at < calls->texts.len;) {
        const uint8_t *head = calls->texts.data + at;
        uint32_t len = bytes_get_u32(head + 1);
        if (!note_called(outer, slice_make(head + 5, len), head[0] != 0))
            return false;
        at += 5 + len;
    }
    if (calls->more == 0)
        return true;
    add_text(&fields, "command", slice_str(outer->command->name));
    buffer_printf(&fields, ",\"more_calls\":%llu", (unsigned long long)calls->more);
    return note_called(outer, buffer_slice(&fields), true);
}
