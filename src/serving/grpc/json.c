#include "grpc/json.h"

#include <jansson.h>
#include <stdio.h>

#include "base/base64.h"
#include "base/check.h"
#include "base/codec.h"
#include "base/json_text.h"
#include "base/number.h"
#include "base/utf8.h"
#include "etcd/commands.h"

#define NAMES_MAX        13
#define NAME_BYTES_MAX   32
#define NUMBER_BYTES_MAX 64
#define DEPTH_MAX        (2 * ETCD_TXN_DEPTH_MAX + 4) /* each level is a Txn and an Op */

#define NAMES(type, ...)             \
    {                                \
        &etcd__##type##__descriptor, \
        {                            \
            __VA_ARGS__              \
        }                            \
    }

/* etcd's names for fields and enum values, in the order of their numbers. Those that are not listed
 * have the same name in schema.proto. */
static const struct {
    const void *descriptor;
    const char *names[NAMES_MAX];
} renamed[] = {
    NAMES(pair, "key", "create_revision", "mod_revision"),
    NAMES(header, "cluster_id", "member_id", "revision", "raft_term"),
    NAMES(event, "type", "kv", "prev_kv"),
    NAMES(range, "key", "range_end", "limit", "revision", "sort_order", "sort_target",
          "serializable", "keys_only", "count_only", "min_mod_revision", "max_mod_revision",
          "min_create_revision", "max_create_revision"),
    NAMES(range__order, "NONE", "ASCEND", "DESCEND"),
    NAMES(range__by, "KEY", "VERSION", "CREATE", "MOD"),
    NAMES(range_reply, "header", "kvs"),
    NAMES(put, "key", "value", "lease", "prev_kv", "ignore_value", "ignore_lease"),
    NAMES(put_reply, "header", "prev_kv"),
    NAMES(delete, "key", "range_end", "prev_kv"),
    NAMES(delete_reply, "header", "deleted", "prev_kvs"),
    NAMES(condition, "result", "target", "key", "version", "create_revision", "mod_revision",
          "value", "lease", "range_end"),
    NAMES(condition__relation, "EQUAL", "GREATER", "LESS", "NOT_EQUAL"),
    NAMES(condition__field, "VERSION", "CREATE", "MOD"),
    NAMES(op, "request_range", "request_put", "request_delete_range", "request_txn"),
    NAMES(op_reply, "response_range", "response_put", "response_delete_range", "response_txn"),
    NAMES(txn, "compare", "success", "failure"),
    NAMES(txn_reply, "header", "succeeded", "responses"),
    NAMES(watch, "create_request", "cancel_request", "progress_request"),
    NAMES(watch_create, "key", "range_end", "start_revision", "progress_notify", "filters",
          "prev_kv", "watch_id", "fragment"),
    NAMES(watch_create__skip, "NOPUT", "NODELETE"),
    NAMES(watch_cancel, "watch_id"),
    NAMES(watch_reply, "header", "watch_id", "created", "canceled", "compact_revision",
          "cancel_reason"),
    NAMES(grant, "TTL", "ID"),
    NAMES(lease, "ID"),
    NAMES(lease_reply, "header", "ID", "TTL"),
    NAMES(time_to_live, "ID", "keys"),
    NAMES(time_to_live_reply, "header", "ID", "TTL", "grantedTTL"),
    NAMES(member, "ID", "name", "peerURLs", "clientURLs"),
    NAMES(alarm__action, "GET", "ACTIVATE", "DEACTIVATE"),
    NAMES(status_reply, "header", "version", "dbSize", "leader", "raftIndex", "raftTerm",
          "raftAppliedIndex", "errors", "dbSizeInUse"),
    NAMES(login, "name"),
};

static const char *name_of(const void *descriptor, unsigned index, const char *own)
{
    for (size_t i = 0; i < ARRAY_SIZE(renamed) && index < NAMES_MAX; i++)
        if (renamed[i].descriptor == descriptor)
            return renamed[i].names[index] != NULL ? renamed[i].names[index] : own;
    return own;
}

/* Returns a field as etcd declares it. schema.proto says why some are bytes there. */
static ProtobufCFieldDescriptor field_of(const ProtobufCMessageDescriptor *type, unsigned index)
{
    ProtobufCFieldDescriptor field = type->fields[index];
    field.name = name_of(type, index, field.name);
    if (type == &etcd__login__descriptor) {
        field.type = PROTOBUF_C_TYPE_STRING;
    } else if (field.type == PROTOBUF_C_TYPE_BYTES &&
               (type == &etcd__op__descriptor || type == &etcd__op_reply__descriptor)) {
        field.type = PROTOBUF_C_TYPE_MESSAGE;
        field.descriptor =
            type == &etcd__op__descriptor ? &etcd__txn__descriptor : &etcd__txn_reply__descriptor;
    }
    return field;
}

/* --- requests --- */

static bool expected(const ProtobufCFieldDescriptor *field, const char *what, char *error)
{
    snprintf(error, GRPC_JSON_ERROR_BYTES, "torc: \"%s\" must be %s", field->name, what);
    return false;
}

static struct slice text_of(const json_t *value)
{
    return json_is_string(value) ? slice_make(json_string_value(value), json_string_length(value))
                                 : slice_str("");
}

/* Finds "range_end", or else "rangeEnd". */
static const json_t *member_of(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    char camel[NAME_BYTES_MAX] = {0};
    for (size_t len = 0; *name != '\0' && len < sizeof(camel) - 1; name++)
        camel[len++] = (char)(*name == '_' ? toupper(*++name) : *name);
    return value != NULL ? value : json_object_get(object, camel);
}

/* Takes both alphabets, with or without padding. Skips line breaks, which base64(1) writes. */
static bool pack_base64(struct buffer *out, struct slice text)
{
    BUFFER_AUTO struct buffer joined = {0};
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c != '\n' && c != '\r')
            buffer_append_u8(&joined, c == '-' ? '+' : c == '_' ? '/' : c);
    }
    if (joined.len % 4 > 1 && joined.data[joined.len - 1] != '=')
        buffer_append(&joined, "==", 4 - joined.len % 4);
    return base64_decode(buffer_slice(&joined), out) == 0;
}

/* Takes 60, 60.0 and 6e1. The last two forms are exact only below 2^53. */
static bool whole_number(const json_t *value, int64_t *ret_number)
{
    double real = json_real_value(value);
    if (json_is_integer(value))
        *ret_number = json_integer_value(value);
    else if (json_is_real(value) && real > -0x1p53 && real < 0x1p53 &&
             real == (double)(int64_t)real)
        *ret_number = (int64_t)real;
    else
        return false;
    return true;
}

static bool quoted_number(struct slice text, int64_t *ret_number)
{
    if (text.len == 0 || text.len > NUMBER_BYTES_MAX || isspace(text.data[0]) ||
        isspace(text.data[text.len - 1]))
        return false;
    json_auto_t *value = json_loadb((const char *)text.data, text.len, JSON_DECODE_ANY, NULL);
    return whole_number(value, ret_number);
}

static bool pack_number(struct buffer *out, const ProtobufCFieldDescriptor *field,
                        const json_t *value, char *error)
{
    int64_t number = json_is_true(value);
    if (field->type == PROTOBUF_C_TYPE_BOOL) {
        if (!json_is_boolean(value))
            return expected(field, "true or false", error);
    } else if (field->type == PROTOBUF_C_TYPE_ENUM) {
        const ProtobufCEnumDescriptor *type = field->descriptor;
        bool known = whole_number(value, &number) && number == (int32_t)number;
        for (unsigned i = 0; !known && i < type->n_values; i++) {
            known = slice_equal(text_of(value), slice_str(name_of(type, i, type->values[i].name)));
            number = type->values[i].value;
        }
        if (!known)
            return expected(field, "the name or number of a value of its enum", error);
    } else if (!whole_number(value, &number) && !quoted_number(text_of(value), &number)) {
        return expected(field, "a 64-bit integer", error);
    }
    buffer_append_varint(out, field->id << 3); /* also for 0, which counts in a list or a oneof */
    buffer_append_varint(out, (uint64_t)number);
    return true;
}

static bool pack_message(struct buffer *out, const ProtobufCMessageDescriptor *type,
                         const json_t *object, unsigned depth, char *error);

static bool pack_value(struct buffer *out, const ProtobufCFieldDescriptor *field,
                       const json_t *value, unsigned depth, char *error)
{
    bool nests = field->type == PROTOBUF_C_TYPE_MESSAGE, ok = true;
    if (!nests && field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_BYTES)
        return pack_number(out, field, value, error);
    if (json_typeof(value) != (nests ? JSON_OBJECT : JSON_STRING))
        return expected(field, nests ? "an object" : "a string", error);
    size_t begun = proto_begin(out, field->id);
    if (nests)
        ok = pack_message(out, field->descriptor, value, depth + 1, error);
    else if (field->type == PROTOBUF_C_TYPE_STRING)
        buffer_append_slice(out, text_of(value));
    else
        ok = pack_base64(out, text_of(value)) || expected(field, "base64, with padding", error);
    proto_end(out, begun);
    return ok;
}

static bool pack_message(struct buffer *out, const ProtobufCMessageDescriptor *type,
                         const json_t *object, unsigned depth, char *error)
{
    bool ok = depth <= DEPTH_MAX;
    if (!ok)
        snprintf(error, GRPC_JSON_ERROR_BYTES, "%s", etcd_error_text(ETCD_ERROR_TOO_DEEP));
    for (unsigned i = 0; ok && i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor field = field_of(type, i);
        const json_t *value = member_of(object, field.name);
        if (value == NULL || json_is_null(value))
            continue;
        if (field.label != PROTOBUF_C_LABEL_REPEATED)
            ok = pack_value(out, &field, value, depth, error);
        else if (!json_is_array(value))
            ok = expected(&field, "an array", error);
        else
            for (size_t k = 0; ok && k < json_array_size(value); k++)
                ok = pack_value(out, &field, json_array_get(value, k), depth, error);
    }
    return ok;
}

/* Consumes `bytes`, and the white space after them. */
static void skip(struct slice *rest, size_t bytes)
{
    while (bytes < rest->len && isspace(rest->data[bytes]))
        bytes++;
    *rest = slice_make(rest->data + bytes, rest->len - bytes);
}

bool grpc_json_take(struct slice *rest, const ProtobufCMessageDescriptor *type, struct buffer *out,
                    char error[GRPC_JSON_ERROR_BYTES])
{
    json_error_t parsed;
    skip(rest, 0);
    if (rest->len == 0)
        return true;
    json_auto_t *object = json_loadb((const char *)rest->data, rest->len,
                                     JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, &parsed);
    if (!json_is_object(object)) {
        snprintf(error, GRPC_JSON_ERROR_BYTES, "torc: the request is not a JSON object: %s",
                 object == NULL ? parsed.text : "it is an array");
        return false;
    }
    skip(rest, (size_t)parsed.position);
    return pack_message(out, type, object, 0, error);
}

/* --- responses, which are written directly: a tree would take many times their memory --- */

void grpc_json_put_text(struct buffer *out, struct slice text)
{
    json_text_append(out, slice_make(text.data, utf8_valid_bytes(text)));
}

static void put_value(struct buffer *out, const ProtobufCFieldDescriptor *field,
                      const struct proto_field *found)
{
    char digits[NUMBER_TEXT_MAX];
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        grpc_json_put(out, field->descriptor, found->bytes);
    } else if (field->type == PROTOBUF_C_TYPE_STRING) {
        grpc_json_put_text(out, found->bytes);
    } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
        buffer_append_str(out, "true");
    } else {
        buffer_append_u8(out, '"');
        if (field->type == PROTOBUF_C_TYPE_BYTES)
            base64_append(out, found->bytes);
        else if (field->descriptor == &etcd__event__kind__descriptor) /* the only enum; PUT is 0 */
            buffer_append_str(out, "DELETE");
        else if (field->type == PROTOBUF_C_TYPE_UINT64)
            buffer_append(out, digits, number_format_u64(digits, (uint64_t)found->value));
        else
            buffer_append(out, digits, number_format_i64(digits, found->value));
        buffer_append_u8(out, '"');
    }
}

/* As in protobuf, the items of a list need not be adjacent, and else the last value counts. */
static void put_field(struct buffer *out, const ProtobufCFieldDescriptor *field, struct slice rest)
{
    bool is_list = field->label == PROTOBUF_C_LABEL_REPEATED;
    size_t begun = out->len;
    for (struct proto_field found; proto_next(&rest, &found);) {
        if (found.number != field->id)
            continue;
        if (!is_list) {
            out->len = begun;
            if (found.value == 0 && found.bytes.len == 0 && field->type != PROTOBUF_C_TYPE_MESSAGE)
                continue;
        }
        if (out->len > begun) {
            buffer_append_u8(out, ',');
        } else {
            buffer_append_str(out, out->data[begun - 1] == '{' ? "\"" : ",\"");
            buffer_append_str(out, field->name);
            buffer_append_str(out, is_list ? "\":[" : "\":");
        }
        put_value(out, field, &found);
    }
    if (is_list && out->len > begun)
        buffer_append_u8(out, ']');
}

void grpc_json_put(struct buffer *out, const ProtobufCMessageDescriptor *type, struct slice message)
{
    buffer_append_u8(out, '{');
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor field = field_of(type, i);
        put_field(out, &field, message);
    }
    buffer_append_u8(out, '}');
}
