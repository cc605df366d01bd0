/* How CHANGES READ waits between its rounds.
 *
 * BLOCK repeats the call until it has an event. In between, a cursor of one partition waits on that
 * partition's head row (command/blocking/waits.h). A wider cursor polls with backoff, because a
 * wait in each of 256 partitions would cost more than the rounds do.
 *
 * A shard spaces its readers' polls by their cost, so each polls less often when there are many. It
 * refuses more than POLLERS_MAX blocked readers of several partitions. */
#include "admin/changes_private.h"

#define PAUSE_US_MIN      20000
#define PAUSE_US_MAX      100000
#define PAUSE_SHARE       16      /* a pause is the time without events divided by this */
#define WAIT_US           1000000 /* how often a waiting reader checks for a flush or disconnect */
#define POLLERS_MAX       256
#define POLL_GAP_US       40     /* gap after a poll; about five times its CPU time in a cluster */
#define POLL_PART_US      10     /* additional gap for each polled partition */
#define POLL_DELAY_US_MAX 800000 /* so that a reader sees CLIENT UNBLOCK within a second */

void changes_rest_end(struct reading *x)
{
    struct env *env = x->front->shard->env;
    if (x->timer.armed)
        env->ops->timer_cancel(env, &x->timer);
    if (x->waits != NULL)
        x->waits->cancel(&x->wait);
    x->waits = NULL;
}

void changes_ask_in(struct reading *x, uint64_t us)
{
    uint64_t now_us = front_now_us(x->front), due_us = now_us + us;
    if (x->until_us > now_us && x->until_us < due_us)
        due_us = x->until_us;
    x->front->shard->env->ops->timer(x->front->shard->env, &x->timer, due_us);
}

/* Reserves the shard's next poll slot, and returns the delay until then. A call that times out
 * earlier reserves none. */
static uint64_t poll_delay_us(struct reading *x)
{
    struct front *f = x->front;
    uint64_t now_us = front_now_us(f);
    uint64_t us = f->changes_poll_us > now_us ? f->changes_poll_us - now_us : 0;
    us = us < POLL_DELAY_US_MAX ? us : POLL_DELAY_US_MAX;
    if (now_us + us < x->until_us)
        f->changes_poll_us = now_us + us + POLL_GAP_US + x->cursor.count * POLL_PART_US;
    return now_us < x->until_us ? us : 0;
}

void changes_on_timer(struct env_timer *timer)
{
    struct reading *x = container_of(timer, struct reading, timer);
    uint64_t delay_us = x->paced ? poll_delay_us(x) : 0;
    x->paced = false;
    changes_rest_end(x);
    delay_us > 0 ? changes_ask_in(x, delay_us) : changes_ask(x);
}

static void count_blocked(struct reading *x)
{
    metrics_add(&metrics_of(x)->blocked_clients, !x->blocked);
    x->blocked = true;
}

static void poll_in(struct reading *x, uint64_t us)
{
    count_blocked(x);
    x->paced = true;
    changes_ask_in(x, us);
}

static void on_waited(struct wait_call *call, const struct wait *w)
{
    struct reading *x = container_of(call, struct reading, wait);
    x->waits = NULL;
    changes_ask_in(x, w != NULL ? 0 : PAUSE_US_MAX);
}

static void wait_for_head(struct reading *x)
{
    struct front *f = x->front;
    const struct machine_spaces *spaces = spaces_of(f);
    uint8_t name[HISTORY_NAME_BYTES];
    unsigned db = x->call->db, layer = spaces != NULL ? spaces->layer[db] : 0;
    uint16_t place = (uint16_t)slot_place(layer, x->cursor.first, f->node->partitions);
    const struct wait_row row = {.key = history_head_key(f->shard, x->cursor.history, place, name),
                                 .after = {x->cursor.history, x->cursor.positions[0].number}};
    count_blocked(x);
    changes_ask_in(x, WAIT_US);
    x->wait = (struct wait_call){
        .db = db, .client = x->call->client_id, .limit_us = WAIT_US, .done = on_waited};
    x->waits = spaces != NULL ? f->group->relay->waits : f->group->waits;
    x->waits->send(f, &x->wait, wait_create(WAIT_FOR_EVENTS, slice_str(""), 0, &row, 1));
}

void changes_rest(struct reading *x)
{
    uint64_t us = (front_now_us(x->front) - x->begin_us) / PAUSE_SHARE;
    x->rounds = 0;
    session_budget_unclaim(x->call->session);
    if (x->cursor.count == 1 && x->states[0] == HISTORY_AT_HEAD && !x->passed)
        wait_for_head(x);
    else
        poll_in(x, us < PAUSE_US_MIN ? PAUSE_US_MIN : us > PAUSE_US_MAX ? PAUSE_US_MAX : us);
}

void changes_ask_first(struct reading *x)
{
    /* Without a pause, a reader that keeps up would poll all leaders as fast as they answer. */
    if (x->until_us != 0 && x->cursor.rests && x->cursor.count > 1)
        poll_in(x, PAUSE_US_MIN);
    else
        changes_ask(x);
}

bool changes_admit_poller(struct reading *x)
{
    if (x->until_us == 0 || x->cursor.count == 1)
        return true;
    if (x->front->changes_pollers == POLLERS_MAX) {
        reply_error(x->call,
                    "TRYAGAIN %u readers of several partitions are blocked on this shard already: "
                    "use a cursor with KEY, a keyspace with PARTITIONS 1, or another node",
                    POLLERS_MAX);
        return false;
    }
    x->front->changes_pollers++;
    x->polls = true;
    return true;
}
