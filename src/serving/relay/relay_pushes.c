/* Which commands of a pipeline its pushes wait for, and which failures refuse them
 * (route/push_order.h). */
#include "base/planted.h"
#include "command/atomic/multi.h"
#include "relay/relay_private.h"
#include "relay/relay_txns.h"
#include "route/push_order.h"

static bool is_push(const struct gather_command *command)
{
    return !command->at_home && (command->command->flags & CMD_PUSH) != 0;
}

/* Whether the push is a SORT or GEORADIUS without STORE. */
static bool only_reads(const struct command *push, bool one_key)
{
    return (push->flags & CMD_MOVABLE) && one_key;
}

static bool may_write(const struct command *cmd)
{
    return (cmd->flags & CMD_WRITE) || ((cmd->flags & (CMD_SCRIPT | CMD_READONLY)) == CMD_SCRIPT &&
                                        !PLANTED(reorder_push_passes_script));
}

static const struct relay_answer *answer_of(const struct relay *y,
                                            const struct gather_command *command)
{
    return (const struct relay_answer *)y->answers.data + command->item;
}

static bool has_push(const struct relay *y, const struct gather_command *command)
{
    return is_push(command) || (!command->at_home && answer_of(y, command)->exec_pushes);
}

static bool has_write(const struct relay *y, const struct gather_command *command)
{
    return !command->at_home &&
           (y->exec_writes || answer_of(y, command)->exec_writes || may_write(command->command));
}

bool relay_has_write_without_push(const struct relay *y)
{
    const struct gather_command *all = (const struct gather_command *)y->gather.commands.data;
    for (size_t i = 0; i < y->gather.commands.len / sizeof(*all); i++)
        if (has_write(y, &all[i]) && !has_push(y, &all[i]))
            return true;
    return false;
}

/* Whether the command has one key, which some command of the relay pushes to. */
static bool is_pushed_to(const struct relay *y, const struct relay_answer *answer)
{
    const struct gather_command *all = (const struct gather_command *)y->gather.commands.data;
    for (size_t i = 0; i < y->gather.commands.len / sizeof(*all) && answer->key_hash != 0; i++)
        if (is_push(&all[i]) && answer_of(y, &all[i])->key_hash == answer->key_hash)
            return true;
    return false;
}

void relay_mark_pushes(struct relay *y)
{
    const struct gather_command *all = (const struct gather_command *)y->gather.commands.data;
    size_t end = y->gather.commands.len / sizeof(*all);
    bool awaits = false;
    while (end > 0 && !has_push(y, &all[end - 1]))
        end--;
    for (size_t i = 0; i < end && !PLANTED(push_overtakes); i++) {
        if (!has_write(y, &all[i]))
            continue;
        const struct relay_answer *answer = answer_of(y, &all[i]);
        bool awaited = !is_push(&all[i]) && !is_pushed_to(y, answer);
        bool adds = has_push(y, &all[i]) && !only_reads(all[i].command, answer->key_hash != 0);
        for (unsigned n = answer->item; n < answer->item + answer->items; n++)
            push_order_set(y->route, n, awaited, awaits && adds);
        awaits |= awaited;
    }
}

/* Whether the error is the command's own, as -WRONGTYPE is. */
static bool was_carried_out(const struct relay *y, const struct relay_answer *answer)
{
    if (answer->merge == RELAY_SHARED)
        return relay_txns_carried_out(y);
    if (answer->merge == RELAY_TXN)
        return txn_outcome(y->txn) == TXN_DONE;
    for (unsigned n = answer->item; n < answer->item + answer->items; n++)
        if (route_outcome(y->route, n) != ROUTE_DONE)
            return false;
    return true;
}

void relay_note_failure(struct relay *y, const struct gather_command *command)
{
    struct session *s = y->gather.session;
    const struct relay_answer *answer = answer_of(y, command);
    if (s->block != NULL || PLANTED(push_follows_failure)) /* a blocking pop may try again */
        return;
    if (has_write(y, command) && !is_push(command) && !was_carried_out(y, answer) &&
        !is_pushed_to(y, answer))
        failed_write_note(s);
}

static void find_push(void *found, const struct command *cmd, const struct slice *argv, int argc,
                      unsigned db)
{
    if (!(cmd->flags & CMD_PUSH))
        return;
    unsigned keys = 0;
    command_foreach_key (k, cmd, argv, argc)
        keys++;
    *(bool *)found |= !only_reads(cmd, keys == 1);
}

bool relay_exec_pushes(const struct session *s)
{
    bool found = false;
    multi_each(s, find_push, &found);
    return found && !PLANTED(reorder_exec_push_early);
}

bool relay_push_refused(const struct session *s, struct call *c)
{
    if (likely(!s->failed_write.precedes))
        return false;
    bool found = relay_exec_pushes(s);
    find_push(&found, c->command, c->argv, c->argc, c->db);
    if (found)
        reply_error(c, PUSH_ORDER_TEXT);
    return found;
}
