#include "cli/cluster_outcome.h"

#include <string.h>

#include "client/fields.h"
#include "client/layout.h"

static bool is_in_state(const struct resp_reply *member, const char *state)
{
    return strcmp(fields_text(member, "state"), state) == 0;
}

bool cluster_outcome_is_out(const struct resp_reply *status)
{
    static const char out[] = "this node left the cluster or was removed";
    const struct resp_reply *reason = fields_item(status, "reasons", 0);
    return reason != NULL && reason->data != NULL &&
           strncmp((const char *)reason->data, out, strlen(out)) == 0;
}

/* Returns NULL for a node that is out, and still lists itself. */
static const struct resp_reply *member_at(const struct resp_reply *status, size_t i)
{
    const struct resp_reply *member = fields_item(status, "members", i);
    return fields_int(member, "myself", 0) != 0 && cluster_outcome_is_out(status) ? NULL : member;
}

/* Returns NULL unless the member is joining, leaving or being removed. */
static const char *pending_phrase(const struct resp_reply *member)
{
    return is_in_state(member, "joining")    ? "is still joining: see torc status"
           : is_in_state(member, "leaving")  ? "is still leaving: see torc status"
           : is_in_state(member, "removing") ? "is still being removed: see torc status"
                                             : NULL;
}

bool cluster_outcome_is_pending(const struct resp_reply *status)
{
    for (size_t i = 0; i < fields_count(status, "members"); i++)
        if (pending_phrase(member_at(status, i)) != NULL)
            return true;
    return false;
}

/* Finds `member` by its id in another status reply. Returns NULL if it is absent. */
static const struct resp_reply *find(const struct resp_reply *status,
                                     const struct resp_reply *member)
{
    for (size_t i = 0; i < fields_count(status, "members"); i++) {
        const struct resp_reply *other = member_at(status, i);
        if (strcmp(fields_text(other, "id"), fields_text(member, "id")) == 0)
            return other;
    }
    return NULL;
}

bool cluster_outcome_shows_removal(const struct resp_reply *before, const struct resp_reply *after)
{
    for (size_t i = 0; i < fields_count(before, "members"); i++) {
        const struct resp_reply *is = find(after, member_at(before, i));
        if (is == NULL || is_in_state(is, "removing"))
            return true;
    }
    return false;
}

enum cluster_removal cluster_outcome_removal(const struct resp_reply *begun,
                                             const struct resp_reply *now, const char *state)
{
    for (size_t i = 0; i < fields_count(begun, "members"); i++) {
        const struct resp_reply *was = member_at(begun, i), *is = find(now, was);
        if (is != NULL && is_in_state(was, state))
            return is_in_state(is, "active") ? REMOVAL_CANCELLED : REMOVAL_PENDING;
    }
    return REMOVAL_DONE;
}

static void append_line(struct buffer *out, const struct resp_reply *member, const char *phrase)
{
    layout_clean(out, fields_text(member, "name"));
    buffer_printf(out, " %s\n", phrase);
}

void cluster_outcome_append(const struct resp_reply *before, const struct resp_reply *after,
                            bool removed, struct buffer *out)
{
    if (fields_count(after, "members") == 0)
        return;
    for (size_t i = 0; i < fields_count(before, "members"); i++) {
        const struct resp_reply *was = member_at(before, i);
        if (was != NULL && find(after, was) == NULL)
            append_line(out, was,
                        removed || is_in_state(was, "removing") ? "was removed" : "has left");
    }
    for (size_t i = 0; i < fields_count(after, "members"); i++) {
        const struct resp_reply *is = member_at(after, i), *was = find(before, is);
        if (is == NULL)
            continue;
        if (pending_phrase(is) != NULL)
            append_line(out, is, pending_phrase(is));
        else if (was == NULL ? !fields_int(is, "myself", 0) : is_in_state(was, "joining"))
            append_line(out, is, "has joined");
        else if (was != NULL && is_in_state(was, "leaving"))
            append_line(out, is, "stays a member");
    }
}
