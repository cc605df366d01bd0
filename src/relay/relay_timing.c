/* The latency of commands sent to partition leaders: the time until their replies arrived. Commands
 * sent together are each charged the full time, since each reply waited that long. */
#include "command/stats/timing.h"
#include "machine/machine_item.h"
#include "relay/relay_private.h"

/* Decodes the command's arguments from its first request. That has only some of them if the command
 * spans partitions. */
static bool words_of(const struct relay *y, const struct relay_answer *answer,
                     struct machine_item *ret_item)
{
    struct machine *m = y->gather.front->reach->machine;
    struct machine_opened o;
    return answer->items > 0 && machine_bytes_open(route_command(y->route, answer->item), &o) &&
           o.op == MACHINE_RUN && machine_next_item(m, NULL, &o, &o.rest, ret_item);
}

void relay_timed(struct relay *y, uint64_t took_us)
{
    const struct gather *g = &y->gather;
    const struct gather_command *commands = (const struct gather_command *)g->commands.data;
    const struct relay_answer *answers = (const struct relay_answer *)y->answers.data;
    for (size_t i = 0; i < g->commands.len / sizeof(*commands); i++) {
        const struct command *command = commands[i].command;
        if (commands[i].at_home || likely(!timing_elsewhere(g->front, command, took_us)))
            continue;
        struct slice name = slice_str(command->name);
        struct machine_item words;
        struct timing_item item = {.command = command, .argv = &name, .argc = 1};
        if (words_of(y, &answers[commands[i].item], &words)) {
            item.argv = words.argv;
            item.argc = words.argc;
        }
        timing_report(g->front, &item, g->session, took_us);
    }
}
