/* The latency of commands sent to partition leaders: the time until their replies arrived. Commands
 * sent together are each charged the full time, since each reply waited that long. Also
 * counts their errors. */
#include "command/stats/limit_errors.h"
#include "command/stats/timing.h"
#include "machine/machine_item.h"
#include "relay/relay_private.h"
#include "relay/relay_txns.h"
#include "route/recent.h"

/* Decodes the command's arguments from its first request. That has only some of them if the command
 * spans partitions. */
static bool words_of(const struct relay *y, const struct relay_answer *answer,
                     struct machine_item *ret_item)
{
    struct machine *m = y->gather.front->reach->machine;
    struct machine_opened o;
    struct slice bytes = answer->merge == RELAY_TXN      ? txn_command(y->txn)
                         : answer->merge == RELAY_SHARED ? relay_txns_request(y)
                         : answer->items > 0             ? route_command(y->route, answer->item)
                                                         : slice_make(NULL, 0);
    return bytes.len > 0 && machine_bytes_open(bytes, &o) && o.op == MACHINE_RUN &&
           machine_next_item(m, NULL, &o, &o.rest, ret_item);
}

void relay_timed(struct relay *y, const struct gather_command *commands, size_t count,
                 uint64_t now_us)
{
    const struct gather *g = &y->gather;
    const struct relay_answer *answers = (const struct relay_answer *)y->answers.data;
    struct recent *recent = g->front->reach->recent;
    uint64_t took_us = now_us - y->begin_us, writes = 0, timed = count;
    for (size_t i = 0; i < count; i++) {
        const struct command *command = commands[i].command;
        if (unlikely(command == NULL || command->does == DO_multi)) { /* neither read nor write */
            timed--;
            continue;
        }
        writes += command_may_commit(command);
        if (commands[i].at_home || likely(!timing_elsewhere(g->front, command, took_us)))
            continue;
        struct slice name = slice_str(command->name);
        struct machine_item words;
        struct timing_item item = {.command = command, .argv = &name, .argc = 1};
        if (words_of(y, &answers[commands[i].item], &words)) {
            item.argv = words.argv;
            item.argc = words.argc;
            item.db = words.db;
        }
        timing_report(g->front, &item, g->session, took_us);
    }
    if (timed > writes)
        recent_add(&recent[RECENT_READS], now_us, took_us, timed - writes);
    if (writes > 0)
        recent_add(&recent[RECENT_WRITES], now_us, took_us, writes);
}

void relay_failed(struct relay *y, const struct gather_command *command, struct slice error)
{
    const struct relay_answer *answer = (struct relay_answer *)y->answers.data + command->item;
    struct machine_item words = {0};
    errors_count(&y->gather.front->errors, error);
    if (answer->merge == RELAY_RECEIPT && error.len == 0) { /* the error is within an array */
        struct slice result = route_result(y->route, answer->item);
        error = result.len > 0 ? slice_make(result.data + 1, result.len - 1) : error;
    }
    if (!words_of(y, answer, &words))
        words.argc = 0;
    limit_errors_note(y->gather.session, error, command->command, words.argv, words.argc);
    stranded_note_error(y->gather.session, command->command, error);
}
