/* Converts the messages of etcd/schema.proto from and to JSON, by their descriptors, as etcd 3.5
 * does: bytes are base64, 64-bit numbers are strings, and zero values are left out. A request may
 * also have plain numbers, names in camelCase, nulls and unknown fields. */
#pragma once

#include "etcd/proto.h"

#define GRPC_JSON_ERROR_BYTES 256

/* Consumes one JSON object and the white space after it, and appends it as protobuf. Blank text is
 * an empty message. Returns false with the reason in `error`; `out` may then hold a part. */
bool grpc_json_take(struct slice *rest, const ProtobufCMessageDescriptor *type, struct buffer *out,
                    char error[GRPC_JSON_ERROR_BYTES]);
/* Appends a response as JSON, without a line break. */
void grpc_json_put(struct buffer *out, const ProtobufCMessageDescriptor *type,
                   struct slice message);
void grpc_json_put_text(struct buffer *out, struct slice text); /* cut where it is not UTF-8 */
