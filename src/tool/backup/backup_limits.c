#include "backup/backup_limits.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/number.h"
#include "base/plural.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "client/retry.h"
#include "types/head.h"

#define KEY_WEIGHT_BYTES 48 /* ENGINE_KEY_WEIGHT_BYTES of the server */
#define POLL_MS          200
#define SIZE_LAG_MS      1000 /* until a node knows the size after a write */
#define SHRINK_MS_MAX    5000

void backup_weight_add(struct backup_weight *w, const struct backup_item *item)
{
    struct head head;
    uint64_t bytes = KEY_WEIGHT_BYTES + item->key.len + item->value.len;
    if (item->form == BACKUP_HEAD && head_is_etcd(item->value))
        return;
    if (item->form == BACKUP_HEAD && head_decode(item->value, &head) == 0)
        bytes += head_node_bytes(&head);
    w->bytes += bytes;
    w->lasting_bytes += item->expire_ms == 0 ? bytes : 0;
}

static bool is_quota(const struct backup_limit *limit)
{
    return strcmp(limit->policy, "noeviction") == 0;
}

bool backup_limit_evicts(const struct backup_limit *limit)
{
    return limit->bytes != 0 && !is_quota(limit);
}

static uint64_t unevictable_bytes(const struct backup_limit *limit, struct backup_weight weight)
{
    if (is_quota(limit))
        return weight.bytes;
    return strstr(limit->policy, "volatile") != NULL ? weight.lasting_bytes : 0;
}

int backup_limits_overfill(struct client *client, bool on, struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    int st = retry_read_words(client, failure, &reply, 4,
                              (const char *[]){"BACKUP", "REPORT", "OVERFILL", on ? "ON" : "OFF"});
    if (st < 0 || reply.type != RESP_REPLY_ERROR)
        return st;
    return failure_set(failure, ST_DENIED, "%s", (const char *)reply.data);
}

int backup_limits_check(struct client *client, const struct backup_load *load,
                        const struct backup_target_keyspace *there, struct failure *failure,
                        bool *ret_overfills)
{
    const struct backup_limit *limit = &there->limit;
    uint64_t bytes = unevictable_bytes(limit, load->weight);
    bool is_own = load->own_limit_bytes != 0 && load->own_limit_bytes <= limit->bytes;
    bool is_full = is_quota(limit) && there->size_bytes > limit->bytes;
    bool fits = bytes <= limit->bytes && !(is_full && load->adds_to_others);
    bool overfills = bytes == 0 || (!load->adds_to_others && !load->by_script && (fits || is_own));
    int st = overfills ? backup_limits_overfill(client, true, failure) : 0;
    if (st == 0 && overfills)
        st = backup_limits_overfill(client, false, failure);
    if (st < 0 && st != ST_DENIED)
        return st;
    overfills &= st == 0;
    if (!fits && !overfills)
        return failure_set(
            failure, ST_LIMIT,
            "nothing was restored: the keys of keyspace %s exceed its MAXSIZE here. "
            "Raise or remove its limit first: `torc keyspace alter %s maxsize 0`.%s%.200s",
            load->keyspace, load->keyspace,
            st < 0 ? " They would be restored above the limit, but: " : "",
            st < 0 ? failure->text : "");
    *ret_overfills = overfills;
    return 0;
}

uint64_t backup_limits_tell_evictions(struct client *client, const struct backup_load *load,
                                      const struct backup_target_keyspace *before)
{
    char size[NUMBER_SIZE_TEXT_BYTES];
    struct failure ignored; /* the keys are restored, and only the count is lost */
    struct backup_target_keyspace now = *before;
    uint64_t limit_bytes = before->limit.bytes, begin_ms = now_ms();
    if (limit_bytes == 0 || is_quota(&before->limit) || load->weight.bytes == 0)
        return 0;
    bool may_exceed = before->size_bytes + load->weight.bytes > limit_bytes;
    while (backup_target_keyspace(client, load->keyspace, &ignored, &now) == 0 && may_exceed &&
           now_ms() - begin_ms < (now.size_bytes > limit_bytes ? SHRINK_MS_MAX : SIZE_LAG_MS) &&
           !interrupt_pending())
        interrupt_poll(NULL, 0, POLL_MS);
    uint64_t evicted = now.evictions > before->evictions ? now.evictions - before->evictions : 0;
    if (evicted > 0 || now.size_bytes > limit_bytes || load->weight.bytes > limit_bytes)
        fprintf(stderr,
                "torc: keyspace %s has exceeded its MAXSIZE of %s, and has evicted %" PRIu64
                " %s so far.\n",
                load->keyspace, number_format_size(size, limit_bytes),
                COUNTED(evicted, "key", "keys"));
    return evicted;
}
