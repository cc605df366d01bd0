#include "command/only_reads.h"

#include "command/gather.h"

static bool is_read(const struct command *command)
{
    return command != NULL && (command->flags & CMD_READONLY);
}

static bool gathered_only_reads(const struct gather *g)
{
    const struct gather_command *commands = (const struct gather_command *)g->commands.data;
    for (size_t i = g->taken; i < g->commands.len / sizeof(*commands); i++)
        if (!commands[i].at_home && !is_read(commands[i].command))
            return false;
    return true;
}

bool session_only_reads(const struct session *s)
{
    bool waits = s->wait == WAIT_FETCH || s->wait == WAIT_FORWARD || s->wait == WAIT_PENDING ||
                 (s->wait == WAIT_NONE && s->cold.count > 0);
    if (!waits || s->block != NULL || s->multi != NULL || !resp_idle(&s->resp) ||
        s->backlog.bytes > 0)
        return false;
    for (unsigned i = s->batch_at; i < s->batch_len; i++)
        if (!is_read(s->batch[i].command))
            return false;
    return s->gather == NULL || gathered_only_reads(s->gather);
}
