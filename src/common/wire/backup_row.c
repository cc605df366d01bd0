#include "wire/backup_row.h"

#include "base/codec.h"
#include "base/status.h"

#define FORM_FACTOR     16
#define FORM_FIELD_TTLS 15

void backup_row_put(struct buffer *out, const struct backup_row *row)
{
    unsigned form = row->field_ttls ? FORM_FIELD_TTLS : row->form;
    buffer_append_u8(out, (uint8_t)(row->kind + FORM_FACTOR * form));
    buffer_append_u32(out, row->space);
    buffer_append_u64(out, row->expire_ms);
    buffer_append_u32(out, (uint32_t)row->key.len);
    buffer_append_slice(out, row->key);
    buffer_append_u32(out, (uint32_t)row->value.len);
    buffer_append_slice(out, row->value);
}

int backup_row_take(struct slice *in, struct backup_row *ret_row)
{
    struct slice left = *in;
    struct backup_row row;
    uint32_t key_len, value_len;
    uint8_t first = 0;
    if (left.len == 0)
        return ST_NOTFOUND;
    bool whole = take_u8(&left, &first) && take_u32(&left, &row.space) &&
                 take_u64(&left, &row.expire_ms) && take_u32(&left, &key_len) &&
                 take_bytes(&left, key_len, &row.key) && take_u32(&left, &value_len) &&
                 take_bytes(&left, value_len, &row.value);
    unsigned kind = first % FORM_FACTOR, form = first / FORM_FACTOR;
    row.field_ttls = form == FORM_FIELD_TTLS;
    form = row.field_ttls ? BACKUP_HEAD : form;
    if (!whole || kind == 0 || kind >= BACKUP_KINDS_END || form >= BACKUP_FORMS_END ||
        (kind != BACKUP_ROW && kind != BACKUP_GONE && row.key.len < BACKUP_TXN_BYTES))
        return ST_PROTOCOL;
    row.kind = (enum backup_row_kind)kind;
    row.form = (enum backup_form)form;
    *in = left;
    *ret_row = row;
    return 0;
}

void backup_sibling_put(struct buffer *out, struct slice value, uint64_t expire_ms)
{
    buffer_append_u64(out, expire_ms);
    buffer_append_u32(out, (uint32_t)value.len);
    buffer_append_slice(out, value);
}

bool backup_sibling_take(struct slice *in, struct slice *ret_value, uint64_t *ret_expire_ms)
{
    struct slice left = *in;
    uint32_t len;
    if (!take_u64(&left, ret_expire_ms) || !take_u32(&left, &len) ||
        !take_bytes(&left, len, ret_value))
        return false;
    *in = left;
    return true;
}
