/* Aborts a script at its limits. The time limit is checked in three places:
 *
 * - A Lua hook runs every N instructions. One instruction can be slow, such as comparing megabyte
 *   strings. So N adapts to the measured time, and drops as soon as the script allocates a large
 *   block.
 * - C functions count their steps: script_step().
 * - The allocator checks when it takes memory from the system. */
#include "base/status.h"
#include "script/state.h"
#include "script/tables.h"

#define INSTRUCTIONS_MAX 1000
/* Allocating a block of this size lowers the hook interval to INSTRUCTIONS_LARGE. */
#define LARGE_BYTES        (1u << 20)
#define INSTRUCTIONS_LARGE 10
#define HUGE_BYTES         (8u << 20)
#define HOOK_NS_MIN        20000 /* hooks closer together than this double the interval */
#define HOOK_NS_MAX        200000
#define TEXT_BYTES_MIN     1024
#define EXCUSED_NS_MAX     50000000
#define RAN_READ_NS        10000000 /* interval for reading the CPU time, a system call */

_Noreturn void script_end(lua_State *L, int status)
{
    struct script *s = script_of(L);
    if (s->ended == 0)
        s->ended = status;
    lua_pushlightuserdata(L, NULL); /* does not allocate */
    lua_error(L);
    CHECK(!"lua_error() does not return");
}

/* Called at the deadline. Extends it once, and returns true, if the script spent most of its time
 * waiting for a CPU. */
static bool excuse(struct script *s, uint64_t now_ns)
{
    uint64_t half_ns = s->run->time_ns_max / 2;
    if (s->final || s->host->ran_ns(s->run->context) - s->ran_ns >= half_ns)
        return false;
    s->final = true;
    s->until_ns = now_ns + (half_ns < EXCUSED_NS_MAX ? half_ns : EXCUSED_NS_MAX);
    return true;
}

static uint64_t look(struct script *s)
{
    uint64_t now_ns = s->host->now_ns(s->run->context);
    if (s->ended == 0 && now_ns >= s->until_ns && !excuse(s, now_ns))
        s->ended = ST_TIMEOUT;
    return now_ns;
}

void script_check_time(lua_State *L)
{
    struct script *s = script_of(L);
    s->steps = 0;
    look(s);
    if (s->ended != 0)
        script_end(L, s->ended);
}

static void hook(lua_State *L, lua_Debug *where)
{
    struct script *s = script_of(L);
    uint64_t now_ns = look(s), took_ns = now_ns - s->hook_ns;
    s->hook_ns = now_ns;
    if (s->ended != 0)
        script_end(L, s->ended);
    if (took_ns > HOOK_NS_MAX && s->instructions > 1)
        s->instructions = s->instructions > 10 ? s->instructions / 10 : 1;
    else if (took_ns < HOOK_NS_MIN && s->instructions < INSTRUCTIONS_MAX)
        s->instructions *= 2;
    if (lua_gethookcount(L) != s->instructions)
        lua_sethook(L, hook, LUA_MASKCOUNT, s->instructions);
}

void limits_running(lua_State *L)
{
    struct script *s = script_of(L);
    s->running = L;
    if (lua_gethookcount(L) != s->instructions)
        lua_sethook(L, hook, LUA_MASKCOUNT, s->instructions);
}

void limits_begin(struct script *s)
{
    s->sort_counted = false;
    s->steps = 0;
    s->instructions = INSTRUCTIONS_MAX;
    s->hook_ns = s->host->now_ns(s->run->context);
    s->until_ns = s->hook_ns + s->run->time_ns_max;
    s->final = s->host->ran_ns == NULL;
    if (!s->final && s->hook_ns >= s->ran_next_ns) {
        s->ran_ns = s->host->ran_ns(s->run->context);
        s->ran_next_ns = s->hook_ns + RAN_READ_NS;
    }
}

/* Times the script out now if a table's rehash would run past the deadline. */
static void look_at_tables(struct script *s, size_t new_nodes)
{
    uint64_t most_ns = 0;
    for (const struct blocks_large *v = s->blocks->vectors; v != NULL; v = v->next) {
        uint64_t ns = tables_move_ns(v->data, tables_nodes(v->bytes), new_nodes, s->run->seed);
        most_ns = ns > most_ns ? ns : most_ns;
    }
    if (most_ns == 0)
        return;
    uint64_t now_ns = look(s); /* may extend until_ns */
    if (now_ns + most_ns >= s->until_ns && s->ended == 0)
        s->ended = ST_TIMEOUT;
}

bool limits_refuse(void *context, size_t bytes, bool full)
{
    struct script *s = context;
    if (s->ended == 0 && full)
        s->ended = ST_NOMEM;
    if (s->ended == 0)
        look(s);
    if (s->ended == 0 && tables_nodes(bytes) > 0)
        look_at_tables(s, tables_nodes(bytes));
    int most = bytes < LARGE_BYTES ? INSTRUCTIONS_MAX : bytes < HUGE_BYTES ? INSTRUCTIONS_LARGE : 1;
    if (s->instructions > most && s->running != NULL) {
        s->instructions = most;
        lua_sethook(s->running, hook, LUA_MASKCOUNT, most);
    }
    return s->ended != 0;
}

char *text_grow(lua_State *L, struct text *t, size_t bytes)
{
    struct script *s = script_of(L);
    size_t cap = t->cap * 2;
    if (bytes > cap - t->len)
        cap = t->len + bytes;
    if (cap < TEXT_BYTES_MIN)
        cap = TEXT_BYTES_MIN;
    char *data = cap < bytes ? NULL : blocks_alloc(s->blocks, t->data, t->cap, cap);
    if (data == NULL)
        script_end(L, ST_NOMEM);
    t->data = data;
    t->cap = cap;
    return data + t->len;
}
