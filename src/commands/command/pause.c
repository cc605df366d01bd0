#include "command/pause.h"

#include "command/abandoned.h"
#include "command/atomic/eval.h"
#include "command/atomic/functions.h"
#include "command/atomic/multi_private.h"
#include "command/dispatch_shards.h"
#include "command/gather.h"
#include "script/script.h"

enum effect { READS, LACKS_TEXT, WRITES }; /* a transaction has the highest of its commands */

/* `holds_node`: a script's text that only another shard has is copied to this one. */
static enum effect effect_of(struct front *f, const struct command *cmd, const struct slice *argv,
                             bool holds_node)
{
    if ((cmd->flags & (CMD_SCRIPT | CMD_READONLY)) != CMD_SCRIPT)
        return cmd->flags & (CMD_WRITE | CMD_KEYSPACES) ? WRITES : READS;
    if (functions_calls(cmd))
        return functions_flags(f, argv[1]) & SCRIPT_NO_WRITES ? READS : WRITES;
    struct slice text =
        eval_text(&(struct call){.command = cmd, .argv = argv, .front = f, .shard = f->shard});
    if (text.data == NULL && holds_node) {
        text = eval_text_find(f, argv[1]);
        if (text.data != NULL)
            eval_text_keep(f, text, false);
    }
    return text.data == NULL ? LACKS_TEXT : script_flags(text) & SCRIPT_NO_WRITES ? READS : WRITES;
}

static enum effect request_effect(const struct session *s, const struct call *c, bool holds_node)
{
    const struct command *cmd = c->command;
    const struct multi *m = s->multi;
    if (m == NULL)
        return cmd->flags & CMD_MAY_REPLICATE ? WRITES
                                              : effect_of(s->front, cmd, c->argv, holds_node);
    enum effect highest = READS;
    for (int i = 0; (cmd->does == DO_exec || cmd->does == DO_req) && i < m->count; i++) {
        enum effect one = effect_of(s->front, m->queue[i].command, m->queue[i].argv, holds_node);
        highest = one > highest ? one : highest;
    }
    return highest;
}

bool pause_parks(struct session *s, struct call *c)
{
    struct front *f = s->front;
    if (c->command->flags & CMD_ANY_PAUSE)
        return false;
    enum effect effect = f->pause_all ? WRITES : request_effect(s, c, false);
    bool seeks = effect == LACKS_TEXT && !s->script_sought;
    /* In a cluster the relay fetches the text, and has the command admitted again. */
    if (effect == READS || (seeks && f->clustered && s->multi == NULL))
        return false;
    if (gather_first(s))
        return true;
    if (seeks && !f->clustered) {
        s->script_sought = f->node->shards == 1 || dispatch_shards_gain(s, c, true);
        if (s->script_sought)
            request_effect(s, c, true);
        return true;
    }
    s->script_sought = false; /* the script may be loaded meanwhile */
    abandoned_suspect(s);
    session_park(s, WAIT_PAUSE);
    list_push_back(&f->paused, &s->wait_link);
    return true;
}
