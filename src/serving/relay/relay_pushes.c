/* Which commands of a pipeline its pushes wait for (route/push_order.h). */
#include "base/planted.h"
#include "relay/relay_private.h"
#include "route/push_order.h"

static bool is_push(const struct gather_command *command)
{
    return !command->at_home && (command->command->flags & CMD_PUSH) != 0;
}

static const struct relay_answer *answer_of(const struct relay *y,
                                            const struct gather_command *command)
{
    return (const struct relay_answer *)y->answers.data + command->item;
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
    while (end > 0 && !is_push(&all[end - 1]))
        end--;
    for (size_t i = 0; i < end && !PLANTED(push_overtakes); i++) {
        if (all[i].at_home || !(all[i].command->flags & CMD_WRITE))
            continue;
        const struct relay_answer *answer = answer_of(y, &all[i]);
        bool awaited = !is_push(&all[i]) && !is_pushed_to(y, answer);
        for (unsigned n = answer->item; n < answer->item + answer->items; n++)
            push_order_set(y->route, n, awaited, awaits && is_push(&all[i]));
        awaits |= awaited;
    }
}
