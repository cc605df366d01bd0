#include "store/cold_rows.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "store/engine_ahead.h"
#include "store/engine_sieve.h"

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

static void on_row_ahead(struct engine_wait *wait, int st)
{
    on_row(wait, 0);
}

static struct engine_wait *wait_add(struct cold_rows *rows,
                                    void (*done)(struct engine_wait *wait, int st))
{
    struct cold_row *row = mem_zalloc(sizeof(*row));
    row->wait.done = done;
    list_node_init(&row->wait.link);
    row->of = rows;
    row->next = rows->first;
    rows->first = row;
    rows->left++;
    return &row->wait;
}

bool cold_rows_ask(struct cold_rows *rows, struct engine *e, const struct key *key)
{
    struct record record;
    if (sieve_is_ticket(key)) {
        if (!engine_sieve_begin(e, key))
            return false;
        engine_sieve_wait(e, key, wait_add(rows, on_row));
        return true;
    }
    if (engine_look(e, key, &record) != ST_COLD)
        return false;
    engine_fetch(e, key, wait_add(rows, on_row));
    return true;
}

bool cold_rows_fetch(struct cold_rows *rows, struct engine *e, const struct key *key)
{
    struct record record;
    if (engine_peek(e, key, &record) != ST_COLD)
        return false;
    engine_fetch(e, key, wait_add(rows, on_row));
    return true;
}

void cold_rows_ask_ahead(struct cold_rows *rows, struct engine *e, const struct key *key)
{
    if (engine_reads_ahead(e))
        engine_fetch_ahead(e, key, wait_add(rows, on_row_ahead));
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
