#include "backup/backup_turns.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "backup/backup_names.h"
#include "backup/backup_order.h"
#include "backup/backup_origin.h"
#include "backup/backup_points.h"
#include "backup/backup_prune.h"
#include "client/interrupt.h"
#include "client/now.h"

#define FOLDER   "running/"
#define RENEW_MS 600000
#define DEAD_MS  3600000
#define LAPSE_MS (DEAD_MS - RENEW_MS) /* leaves a margin for slow requests and clock skew */
#define WAIT_MS  500

bool turn_expire(struct store *s, const struct store_object *o, uint64_t store_ms, uint64_t life_ms)
{
    struct failure ignored; /* the next process tries again */
    bool expired = o->changed_ms + life_ms <= store_ms;
    if (expired)
        store_remove(s, o->name, &ignored);
    else if (o->changed_ms > store_ms + life_ms)
        store_touch(s, o->name, &ignored);
    return expired;
}

/* Finds out whether a process of that kind is running. With a turn, also reads the store's clock
 * from its lock, and removes the locks of dead processes. */
static int find_other(struct store *s, struct turn *t, const char *kind, struct failure *failure,
                      bool *ret_found)
{
    struct store_list list;
    int st = store_list(s, FOLDER, failure, &list);
    *ret_found = false;
    if (st < 0)
        return st;
    const struct store_object *own = t != NULL ? store_list_find(&list, t->name) : NULL;
    uint64_t store_ms = wall_ms();
    if (own != NULL) { /* its date, plus its age */
        uint64_t age_ms = store_ms - t->renewed_ms;
        store_ms = own->changed_ms + (age_ms < RENEW_MS ? age_ms : 0);
    }
    for (size_t i = 0; i < list.count; i++) {
        const struct store_object *o = &list.items[i];
        if (!backup_names_is_own(o->name))
            continue;
        bool dead = own != NULL ? turn_expire(s, o, store_ms, DEAD_MS)
                                : o->changed_ms + DEAD_MS <= store_ms;
        *ret_found |= !dead && strncmp(o->name + strlen(FOLDER), kind, strlen(kind)) == 0;
    }
    if (t != NULL)
        t->store_ms = store_ms;
    store_list_free(&list);
    return 0;
}

/* Removes stale half-written objects, but only in Torc's folders: users may keep files beside
 * them. */
static void clear_dead(struct store *s, uint64_t store_ms)
{
    static const char *const folders[] = {
        "",
        BACKUP_FOLDER,
        BACKUP_PARTIAL_FOLDER,
        BACKUP_PAGES,
        BACKUP_POINTS,
        BACKUP_CHANGES,
        BACKUP_VERIFIED,
        BACKUP_FOLLOWS,
        BACKUP_SERIALS,
        BACKUP_HOLDS,
        FOLDER,
    };
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++)
        store_clear(s, folders[i], store_ms - DEAD_MS);
}

int turn_begin(struct store *s, bool prune, struct failure *failure, struct turn *ret_turn)
{
    struct turn t = {.store = s};
    bool other = true;
    snprintf(t.name, sizeof(t.name), FOLDER "%s-%llx-%08x", prune ? "prune" : "create",
             (unsigned long long)wall_ms(), (unsigned)randombytes_random());
    int st = turn_renew(&t, failure);
    while (st == 0 && other) {
        st = find_other(s, &t, prune ? "create" : "prune", failure, &other);
        if (st == 0 && other && prune)
            st = failure_set(failure, ST_LOCKED,
                             "a backup is being made there: prune when it has ended. (One that was "
                             "killed is in the way for an hour.)");
        if (st == 0 && other && (interrupt_poll(NULL, 0, WAIT_MS), interrupt_pending()))
            st = failure_set(failure, ST_AGAIN, "interrupted.");
        if (st == 0)
            st = turn_renew(&t, failure);
    }
    if (st < 0) {
        turn_end(&t);
        return st;
    }
    clear_dead(s, t.store_ms);
    *ret_turn = t;
    return 0;
}

int turn_wait_for_prune(struct store *s, struct failure *failure)
{
    for (bool said = false;; said = true) {
        bool runs;
        int st = find_other(s, NULL, "prune", failure, &runs);
        if (st < 0 || !runs)
            return st;
        if (!said)
            fprintf(stderr, "torc: waits for a prune to end, or for an hour if that was killed.\n");
        interrupt_poll(NULL, 0, WAIT_MS);
        if (interrupt_pending())
            return failure_set(failure, ST_AGAIN, "interrupted.");
    }
}

uint64_t turn_read_clock(struct store *s)
{
    char name[TURN_NAME_BYTES];
    struct store_list list = {0};
    struct failure ignored; /* a leftover object expires like a lock, and blocks nothing */
    snprintf(name, sizeof(name), FOLDER "clock-%08x", (unsigned)randombytes_random());
    if (store_touch(s, name, &ignored) < 0)
        return wall_ms();
    const struct store_object *own =
        store_list(s, FOLDER, &ignored, &list) == 0 ? store_list_find(&list, name) : NULL;
    uint64_t store_ms = own != NULL ? own->changed_ms : wall_ms();
    store_list_free(&list);
    store_remove(s, name, &ignored);
    return store_ms;
}

static int check_held(const struct turn *t, struct failure *failure)
{
    if (t->renewed_ms == 0 || wall_ms() < t->renewed_ms + LAPSE_MS)
        return 0;
    return failure_set(failure, ST_TIMEOUT,
                       "this process was paused for %d minutes or more, and others may have "
                       "changed the backups meanwhile: run it again.",
                       LAPSE_MS / 60000);
}

int turn_renew(struct turn *t, struct failure *failure)
{
    uint64_t now_ms = wall_ms();
    if (now_ms - t->renewed_ms < RENEW_MS)
        return 0;
    int st = check_held(t, failure);
    if (st == 0)
        st = store_touch(t->store, t->name, failure);
    if (st == 0)
        st = check_held(t, failure); /* the process may have stalled meanwhile */
    if (st == 0)
        t->renewed_ms = now_ms;
    return st;
}

void turn_end(struct turn *t)
{
    struct failure ignored; /* a leftover lock expires after an hour */
    store_remove(t->store, t->name, &ignored);
}
