#include "cli/waiting.h"

#include "cli/screen.h"
#include "client/now.h"
#include "client/options.h"

#define PAUSE_MS 500

bool waiting_pause(struct waiting *w, const struct args *args, struct slice obstacle)
{
    struct failure said;
    if (w->begun_ms == 0)
        w->begun_ms = now_ms();
    if ((args->given & OPTION_BIT(OPTION_TIMEOUT)) && args->timeout_ms != 0 &&
        now_ms() - w->begun_ms >= args->timeout_ms) {
        fputs("torc: gave up waiting after --timeout.\n", stderr);
        return false;
    }
    failure_set(&said, ST_AGAIN, "waiting: %.*s", (int)obstacle.len,
                obstacle.len > 0 ? (const char *)obstacle.data : "");
    if (strcmp(said.text, w->obstacle.text) != 0)
        failure_print(&said);
    w->obstacle = said;
    return screen_pause(PAUSE_MS);
}
