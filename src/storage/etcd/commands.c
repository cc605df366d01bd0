#include "etcd/commands.h"

#include "etcd/proto.h"

const char *etcd_call_name(enum etcd_call call)
{
#define X(name) #name,
    static const char *const names[] = {ETCD_CALLS(X)};
#undef X
    return names[call];
}

const char *etcd_subcommand_name(enum etcd_subcommand subcommand)
{
    return subcommand == ETCD_READ ? "READ" : subcommand == ETCD_FREE ? "FREE" : "WRITE";
}

static const struct {
    int code;
    const char *text;
} errors[] = {
#define X(name, code, text) [ETCD_ERROR_##name] = {code, text},
    ETCD_ERRORS(X)
#undef X
};

int etcd_error_code(enum etcd_error error)
{
    return errors[error].code;
}

const char *etcd_error_text(enum etcd_error error)
{
    return errors[error].text;
}

/* Reads only the operation kinds, so that the port need not decode the request. Anything malformed
 * counts as a write. */
static enum etcd_subcommand txn_subcommand(struct slice txn, unsigned depth)
{
    enum etcd_subcommand most = ETCD_READ;
    struct proto_field branch, op;
    if (depth > ETCD_TXN_DEPTH_MAX)
        return ETCD_WRITE;
    while (proto_next(&txn, &branch)) {
        if (branch.number != 2 && branch.number != 3)
            continue;
        while (proto_next(&branch.bytes, &op)) {
            enum etcd_subcommand needs = op.number == ETCD__OP__KIND_PUT   ? ETCD_WRITE
                                         : op.number == ETCD__OP__KIND_DEL ? ETCD_FREE
                                         : op.number == ETCD__OP__KIND_TXN
                                             ? txn_subcommand(op.bytes, depth + 1)
                                             : ETCD_READ;
            most = needs > most ? needs : most;
        }
        if (most == ETCD_WRITE || branch.bytes.len > 0)
            return ETCD_WRITE;
    }
    return txn.len > 0 ? ETCD_WRITE : most;
}

enum etcd_subcommand etcd_subcommand(enum etcd_call call, struct slice request)
{
    switch (call) {
    case ETCD_CALL_TXN:
        return txn_subcommand(request, 1);
    case ETCD_CALL_PUT:
    case ETCD_CALL_GRANT:
        return ETCD_WRITE;
    case ETCD_CALL_DELETE:
    case ETCD_CALL_COMPACT:
    case ETCD_CALL_REVOKE:
    case ETCD_CALL_KEEPALIVE:
        return ETCD_FREE;
    default:
        return ETCD_READ;
    }
}

/* The events are field 11 of a WatchReply. */
bool etcd_event_next(struct slice *events, struct etcd_event *ret_event)
{
    struct proto_field whole, field, of_pair;
    if (!proto_next(events, &whole))
        return false;
    struct etcd_event event = {.message = whole.bytes};
    for (struct slice rest = whole.bytes; proto_next(&rest, &field) && field.number != 3;) {
        event.short_len = whole.bytes.len - rest.len;
        if (field.number == 1)
            event.deleted = field.value == ETCD__EVENT__KIND__DELETE;
        while (proto_next(&field.bytes, &of_pair)) {
            if (of_pair.number == 1)
                event.key = of_pair.bytes;
            else if (of_pair.number == 3)
                event.revision = of_pair.value;
        }
    }
    *ret_event = event;
    return true;
}
