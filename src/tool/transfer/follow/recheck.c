#include "transfer/follow/recheck.h"

#include <stdio.h>

#include "transfer/compare.h"

static int recheck_database(struct copier *c, int database, struct failure *failure)
{
    struct masters_cursor cursor = {"0"};
    char name[NUMBER_TEXT_MAX];
    snprintf(name, sizeof(name), "%d", database);
    int st = copier_select(c, database, failure);
    for (bool more = true; st == 0 && more; more = strcmp(cursor.text, "0") != 0) {
        REPLY_AUTO struct resp_reply page = {0};
        st = masters_scan(c->masters, 0, name, "TYPE", "stream", &cursor, failure, &page);
        for (size_t i = 0; st == 0 && i < page.items[1].count; i++) {
            struct resp_reply key = {.items = &page.items[1].items[i], .count = 1};
            uint64_t changed = 0;
            st = compare_count_changed(c->masters, name, c->mirror->applier.client, &key, &changed,
                                       failure);
            if (st == 0 && changed > 0)
                st = copier_copy(c, database, &key, COPIER_SCANNED, failure);
        }
        c->on_progress(c->ctx);
    }
    return st < 0 ? st : copier_flush(c, failure);
}

int recheck_streams(struct copier *c, struct failure *failure)
{
    int st = 0;
    fputs("torc: comparing all streams, since the source may have replicated deletes inexactly.\n",
          stderr);
    c->is_ending = true;
    c->mirror->applier.empty_replies = 0;
    for (int database = 0; st == 0 && database < MIRROR_DATABASES; database++)
        if (mirror_has_admitted(c->mirror, database))
            st = recheck_database(c, database, failure);
    if (st < 0)
        return failure_set(failure, st, "streams may differ, and can't be checked: %s",
                           failure->text);
    copier_tell_left_out(c);
    return 0;
}
