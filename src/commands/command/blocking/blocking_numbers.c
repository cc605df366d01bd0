#include "command/blocking/blocking_numbers.h"

#include "command/front_state.h"

#define SESSION_USED_MS (MACHINE_REQUEST_LIFE_MS / 2)

struct machine_request blocking_number_take(struct front *f, uint64_t now_ms)
{
    struct buffer *idle = &f->blocking.numbers;
    struct env *env = f->shard->env;
    struct machine_request next;
    while (idle->len > 0) {
        idle->len -= sizeof(next);
        memcpy(&next, idle->data + idle->len, sizeof(next));
        next.number++;
        if (next.born_ms <= now_ms && now_ms - next.born_ms < SESSION_USED_MS)
            return next;
    }
    return (struct machine_request){.born_ms = now_ms, .salt = env->ops->random(env), .number = 1};
}

void blocking_number_return(struct front *f, struct machine_request used)
{
    buffer_append(&f->blocking.numbers, &used, sizeof(used));
}

bool blocking_number_refused(struct slice reply)
{
    return reply_begins(reply, "-SESSIONLIMIT ") || reply_begins(reply, "-SESSIONOVER ") ||
           reply_begins(reply, "-ERR the session begins in the future");
}

bool blocking_number_lost(struct slice reply)
{
    return reply_begins(reply, "-REPLYGONE ") || reply_begins(reply, "-REQUESTOLD ");
}
