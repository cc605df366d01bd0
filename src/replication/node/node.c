#include "node/node.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "node/busy.h"
#include "node/flush_events.h"
#include "node/hits.h"
#include "node/log_holds.h"
#include "node/recovery_notes.h"
#include "node/refused.h"
#include "node/sizes.h"
#include "ring/map.h"

int node_create(const struct node_options *options, struct node **ret_node)
{
    if (options->shards == 0 || options->shards > NODE_SHARDS_MAX ||
        !slot_partitions_valid(options->partitions) || options->partitions < options->shards)
        return ST_INVALID;
    struct node *node = mem_zalloc(sizeof(*node));
    node->settings = options->settings;
    node->shards = options->shards;
    node->partitions = options->partitions;
    node->places =
        slot_place(slot_layers(options->partitions, RING_LAYERS_MAX), 0, options->partitions);
    node->refused = refused_create();
    node->flush_events = flush_events_create();
    node->log_holds = log_holds_create();
    node->recovery_notes = recovery_notes_create();
    node->sizes = sizes_create();
    node->leader_hints = mem_zalloc(node->places * sizeof(*node->leader_hints));
    node->parts = mem_zalloc(node->places * sizeof(*node->parts));
    node->hits = mem_zalloc(node->shards * sizeof(*node->hits));
    node->busy = busy_create();
    node->durable = options->durable;
    node->upgraded = options->upgraded;
    node->finished = !options->unfinished;
    node->field_ttls = options->field_ttls;
    node->commit_on_sync = options->commit_on_sync;
    node->hash_seed = node->tree_seed = options->hash_seed;
    node->actor = options->actor;
    node->hlc_floor = options->hlc_floor;
    node->clock_kept = options->clock_kept;
    node->large.above_bytes = LARGE_ABOVE_BYTES;
    budget_init(&node->large.budget);
    node->reshard.limits = RESHARD_LIMITS_DEFAULT;
    node->grow_bytes = node->grow_lsn = UINT64_MAX;
    node->hlc_reserved = ~UINT64_C(0);
    node->start_wall_ms = options->now_ms;
    node->last_save_ms = options->now_ms;
    node->keyspaces.version = 1;
    for (unsigned db = 0; db < NODE_DBS; db++)
        node->keyspaces.id[db] = db;
    for (unsigned db = NODE_DBS; db < NODE_SPACES; db++)
        node->keyspaces.id[db] = NODE_SPACE_NONE;
    node->keyspaces.next_id = NODE_DBS;
    node->keyspaces_durable = node->keyspaces_pending = node->keyspaces;
    *ret_node = node;
    return 0;
}

void node_free(struct node *node)
{
    if (node == NULL)
        return;
    buffer_free(&node->plain_row); /* where the replay has failed */
    buffer_free(&node->libraries);
    free(node->refused);
    free(node->flush_events);
    log_holds_free(node->log_holds);
    recovery_notes_free(node->recovery_notes);
    sizes_free(node->sizes);
    free(node->leader_hints);
    free(node->parts);
    free(node->hits);
    busy_free(node->busy);
    free(node);
}

uint64_t node_writes(const struct node *node)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < node->shards; i++)
        sum += metrics_read(&node->shard[i]->writes);
    return sum;
}

void node_metrics(const struct node *node, struct shard_metrics *ret_sum)
{
    struct shard_metrics sum = {0};
    for (unsigned i = 0; i < node->shards; i++)
        metrics_sum(&sum, &node->metrics[i]);
    *ret_sum = sum;
}
