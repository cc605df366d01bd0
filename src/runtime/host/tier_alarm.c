#include "host/tier_alarm.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/logger.h"
#include "base/status.h"
#include "net/os.h"
#include "node/cold_file.h"
#include "store/tier_damage.h"

#define ALARM_EVERY_MS  1000
#define REMIND_EVERY_MS 60000 /* once the tier is unwritable, all its writes fail alike */
#define LOOK_EVERY_MS   1000
#define META_ALARM      "alarm" /* written only to hear why the tier takes no writes */
#define FILE_NAME_BYTES 256

void tier_alarm_init(struct tier_alarm *a)
{
    memset(a, 0, sizeof(*a));
    pthread_mutex_init(&a->lock, NULL);
}

void tier_alarm_free(struct tier_alarm *a)
{
    pthread_mutex_destroy(&a->lock);
}

/* The name of the file in RocksDB's words, without its directory; "" when there is none. */
static void file_named(const char *why, char name[FILE_NAME_BYTES])
{
    const char *suffix = strstr(why, ".sst") != NULL ? ".sst" : ".blob";
    const char *end = strstr(why, suffix), *start = end;
    name[0] = '\0';
    if (end == NULL)
        return;
    while (start > why && start[-1] >= '0' && start[-1] <= '9')
        start--;
    snprintf(name, FILE_NAME_BYTES, "%.*s", (int)(end + strlen(suffix) - start), start);
}

/* With the lock held. */
static void note_damaged(struct tier_alarm *a, uint64_t number)
{
    for (unsigned i = 0; i < a->damaged_count; i++)
        if (a->damaged[i] == number)
            return;
    if (a->damaged_count < ALARM_FILES_MAX)
        a->damaged[a->damaged_count++] = number;
}

void tier_alarm_failed(struct tier_alarm *a, int st, const char *why)
{
    char file[FILE_NAME_BYTES];
    file_named(why, file);
    pthread_mutex_lock(&a->lock);
    if (st == ST_CORRUPT)
        note_damaged(a, strtoull(file, NULL, 10) |
                            (strstr(file, ".blob") != NULL ? COLD_FILE_BLOB : 0));
    uint64_t now_ms = os_mono_ms(), unsaid = a->unsaid;
    if (a->st == 0) {
        a->st = st;
        snprintf(a->first, sizeof(a->first), "%s", why);
    }
    a->damage_met |= st == ST_CORRUPT;
    uint64_t every_ms = a->unwritable ? REMIND_EVERY_MS : ALARM_EVERY_MS;
    bool say = a->said_ms == 0 || now_ms - a->said_ms >= every_ms;
    a->unsaid = say ? 0 : unsaid + 1;
    if (say)
        a->said_ms = now_ms;
    pthread_mutex_unlock(&a->lock);
    if (!say)
        return;
    log_event(LOG_ERROR, st == ST_CORRUPT ? "cold_tier_damaged" : "cold_tier_failed",
              "file=%s why=%s more=%" PRIu64, file, why, unsaid);
}

/* Tries a write when there is a reason to suspect that the tier refuses them. */
static void probe(struct tier_alarm *a, struct tier *tier)
{
    struct tier_stats stats;
    pthread_mutex_lock(&a->lock);
    bool suspect = a->damage_met;
    a->damage_met = false;
    pthread_mutex_unlock(&a->lock);
    tier->ops->stats(tier, &stats);
    a->level0_files = stats.level0_files;
    if (stats.background_errors > a->background_errors) {
        a->background_errors = stats.background_errors;
        log_event(LOG_ERROR, "cold_tier_background_error", "count=%" PRIu64,
                  stats.background_errors);
        suspect = true;
    }
    if (suspect && !a->read_only) /* its failure is told */
        a->read_only =
            tier->ops->put_meta(tier, slice_str(META_ALARM), slice_str("")) == ST_CORRUPT;
}

bool tier_alarm_look(struct tier_alarm *a, struct tier *tier, bool flush_damaged)
{
    uint64_t now_ms = os_mono_ms();
    if (now_ms - a->looked_ms < LOOK_EVERY_MS)
        return a->unwritable;
    a->looked_ms = now_ms;
    probe(a, tier);
    bool failing = tier->damage != NULL && DAMAGE_GET(tier->damage->failing);
    if (failing && !a->failing)
        log_event(LOG_ERROR, "disk_failing", "why=%s do=%s", "damage keeps coming",
                  "have this node leave the cluster, and replace its disk");
    a->failing = failing;
    bool unwritable = a->read_only || flush_damaged;
    if (unwritable && (!a->unwritable || now_ms - a->advised_ms >= REMIND_EVERY_MS)) {
        a->advised_ms = now_ms;
        log_event(LOG_ERROR, "cold_tier_unwritable", "why=%s do=%s",
                  "the store is damaged beyond self-repair: nothing is flushed or rebuilt here",
                  "check the disk, and keep the data directory. In a cluster follow torc status, "
                  "which says whether this node can be replaced. Standalone, restore a backup");
    }
    pthread_mutex_lock(&a->lock);
    a->unwritable = unwritable;
    pthread_mutex_unlock(&a->lock);
    return unwritable;
}

static bool is_gone(const char *data_dir, uint64_t number)
{
    char path[PATH_MAX], file[COLD_FILE_PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", data_dir, cold_file_path(number, file));
    return number != 0 && access(path, F_OK) < 0 && errno == ENOENT;
}

/* The lock is not held while the disk is asked. Other threads only append, so `i` stays valid. */
void tier_alarm_publish(struct tier_alarm *a, const char *data_dir, struct node *node)
{
    uint64_t unused = node->damage != NULL
                          ? __atomic_exchange_n(&node->damage->unused_blob, 0, __ATOMIC_SEQ_CST)
                          : 0;
    pthread_mutex_lock(&a->lock);
    for (unsigned i = a->damaged_count; i-- > 0;) {
        uint64_t number = a->damaged[i];
        pthread_mutex_unlock(&a->lock);
        bool gone =
            (unused != 0 && number == (unused | COLD_FILE_BLOB)) || is_gone(data_dir, number);
        pthread_mutex_lock(&a->lock);
        if (gone)
            a->damaged[i] = a->damaged[--a->damaged_count];
    }
    __atomic_store_n(&node->level0_files, a->level0_files, __ATOMIC_RELAXED);
    __atomic_store_n(&node->damaged_file, a->damaged[0], __ATOMIC_RELAXED);
    __atomic_store_n(&node->damaged_files, a->damaged_count, __ATOMIC_RELEASE);
    pthread_mutex_unlock(&a->lock);
}

void tier_alarm_explain(struct tier_alarm *a, bool member, char *error, size_t bytes)
{
    size_t len = strlen(error);
    pthread_mutex_lock(&a->lock);
    if (a->st != 0 && strstr(error, a->first) == NULL)
        len += (size_t)snprintf(error + len, bytes - len, ". The cold tier: %s", a->first);
    if (a->st == ST_CORRUPT && len < bytes)
        snprintf(
            error + len, bytes - len,
            ". It is damaged, and nothing was changed. Restore a snapshot into a new "
            "directory: torc restore SNAPSHOT DIRECTORY. By default snapshots are hard links "
            "to the same files, and are damaged with them: then use a copy from another "
            "disk, or a backup%s",
            member ? ". This node is a cluster member. If the others have a majority and its data, "
                     "instead remove it there, and let it join again with an empty data directory"
                   : "");
    pthread_mutex_unlock(&a->lock);
}
