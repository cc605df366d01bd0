/* What the cold tier says when it meets damage or an I/O error: log lines, no more than one in
 * ALARM_EVERY_MS however often it is met, and the words for a start that failed because of it.
 *
 * Reads that meet damage answer an error by themselves, and a flush that fails stops writes; this
 * is for the person who has to mend it. Damaged files are remembered until they are gone or the
 * process ends, for the node's health.
 *
 * When a compaction meets damage that does not heal (rocks/rocks_heal.h), RocksDB refuses all
 * writes until it is opened again, and then meets the same damage. The alarm detects that. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "node/node.h"
#include "store/tier.h"

#define ALARM_WORDS_BYTES_MAX 512
#define ALARM_FILES_MAX       64 /* a further one is noted when it is read and there is a place */

struct tier_alarm {
    pthread_mutex_t lock;
    int st; /* the first failure's, 0: none yet */
    char first[ALARM_WORDS_BYTES_MAX];
    uint64_t said_ms, unsaid;          /* when the last line was written; failures since then */
    uint64_t damaged[ALARM_FILES_MAX]; /* as in node/cold_file.h; 0: RocksDB named no file */
    unsigned damaged_count;
    uint64_t background_errors, level0_files, looked_ms, advised_ms;
    bool damage_met; /* since the last look */
    bool read_only;  /* the tier has refused a write for damage; that lasts until it is closed */
    bool unwritable, failing; /* as the last look found */
};

void tier_alarm_init(struct tier_alarm *a);
void tier_alarm_free(struct tier_alarm *a);
/* tier_policy.failed, with the alarm as its context. */
void tier_alarm_failed(struct tier_alarm *a, int st, const char *why);
/* Forgets the damaged files that have left `data_dir`, and tells `node` of the others, and of the
 * files at level 0. Only from the thread that calls tier_alarm_look(). */
void tier_alarm_publish(struct tier_alarm *a, const char *data_dir, struct node *node);
/* Now and then, from one thread: logs when background work of the tier failed, which nobody hears
 * of otherwise. Returns whether damage keeps the tier from taking writes. flush_damaged: the last
 * flush of some shard failed with ST_CORRUPT. */
bool tier_alarm_look(struct tier_alarm *a, struct tier *tier, bool flush_damaged);
/* The start failed with `error` (at most `bytes` long): adds what the tier said about it, and what
 * can be done. Nothing when it said nothing. */
void tier_alarm_explain(struct tier_alarm *a, bool member, char *error, size_t bytes);
