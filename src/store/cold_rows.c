#include "store/cold_rows.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"

struct cold_row {
    struct engine_wait wait;
    struct cold_rows *of;
    struct cold_row *next;
    bool came;
};

/* Frees all waits and clears the status. */
static void reset(struct cold_rows *rows)
{
    for (struct cold_row *row; (row = rows->first) != NULL;) {
        rows->first = row->next;
        free(row);
    }
    rows->left = 0;
    rows->st = 0;
}

static void on_row(struct engine_wait *wait, int st)
{
    struct cold_row *row = container_of(wait, struct cold_row, wait);
    struct cold_rows *rows = row->of;
    row->came = true;
    if (st < 0 && rows->st != ST_CORRUPT)
        rows->st = st;
    if (--rows->left > 0)
        return;
    st = rows->st;
    reset(rows);
    rows->done(rows, st);
}

bool cold_rows_ask(struct cold_rows *rows, struct engine *e, const struct key *key)
{
    struct record record;
    if (engine_look(e, key, &record) != ST_COLD)
        return false;
    struct cold_row *row = mem_zalloc(sizeof(*row));
    row->wait.done = on_row;
    list_node_init(&row->wait.link);
    row->of = rows;
    row->next = rows->first;
    rows->first = row;
    rows->left++;
    engine_fetch(e, key, &row->wait);
    return true;
}

void cold_rows_cancel(struct cold_rows *rows, struct engine *e)
{
    if (rows->left == 0)
        return;
    for (struct cold_row *row = rows->first; row != NULL; row = row->next)
        if (!row->came)
            engine_fetch_cancel(e, &row->wait);
    reset(rows);
}
