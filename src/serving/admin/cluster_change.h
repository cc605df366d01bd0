/* Changes of the cluster: a command to the cluster log, and its answer to the client. */
#pragma once

#include "cluster/state/cluster_setting.h"
#include "command/cluster_call.h"

/* Proposes; the call ends when the log has answered and this shard sees what was decided: then runs
 * `then`, NULL: replies OK. Refusals are replied with the log's sentence. The handler returns at
 * once afterwards; only for CMD_ASYNC. */
typedef void cluster_then_fn(struct call *c, const struct cluster_result *result);
void cluster_change(struct call *c, const struct cluster_command *command, cluster_then_fn *then);
/* The same, but `then` runs once the other members that can be reached have the change. */
void cluster_change_everywhere(struct call *c, const struct cluster_command *command,
                               cluster_then_fn *then);
/* As cluster_change(), but `then` is given refusals, too. It may begin another change instead of
 * replying. */
void cluster_change_judged(struct call *c, const struct cluster_command *command,
                           cluster_then_fn *then);
/* One change of a series. `step` is given every outcome, also a failure `st` without a result, and
 * a copy of the `bytes` at `state`. It replies, or begins the next change. */
typedef void cluster_step_fn(struct call *c, int st, const struct cluster_result *result,
                             void *state);
void cluster_change_step(struct call *c, const struct cluster_command *command,
                         cluster_step_fn *step, const void *state, size_t bytes);
/* As cluster_change() without `then`, but replies `status`, a static text, in place of OK. */
void cluster_change_replying(struct call *c, const struct cluster_command *command,
                             const char *status);
/* As cluster_change() without `then`, and records the outcome (command/access/flush_log.h). */
struct flush_request;
void cluster_change_recorded(struct call *c, const struct cluster_command *command,
                             const struct flush_request *record);

/* Gives a setting of the cluster a value that cluster_setting_parse() accepts. */
void cluster_change_setting(struct call *c, enum cluster_setting_id id, struct slice value);
void cluster_change_unset(struct call *c, enum cluster_setting_id id);

/* Why the cluster log surely takes no change now, and what to do about it. false: it may take one,
 * and the text is empty. */
#define CLUSTER_OBSTACLE_BYTES 600
bool cluster_obstacle(const struct call *c, char text[CLUSTER_OBSTACLE_BYTES]);
/* Whether the cluster log can take a change now; else replied with the obstacle. */
bool cluster_changeable(struct call *c);

/* Whether the argument may be the name of a zone, as the setting `zone` has it; else replied. */
bool cluster_zone_arg(struct call *c, int i);

/* An error reply for a result that is none: refused, nobody there to ask, or not known. */
void cluster_reply_refusal(struct call *c, int st, const struct cluster_result *result);

/* Whether keyspaces of MODE QUORUM may be made: the setting quorum-keyspaces says so. Else
 * replied. The call has looked at the cluster. */
bool cluster_quorum_allowed(struct call *c);
