/* Login throttling. After a wrong password, its source must wait a second. A source is an IPv4
 * address or an IPv6 /64, since one machine may own a whole /64.
 *
 * A global limit covers clients with many addresses: while there were LOGIN_WRONG_MAX wrong
 * passwords within the last second, all sources wait. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "net/peer_address.h"

#define LOGIN_PAUSE_US  1000000
#define LOGIN_WRONG_MAX 4

struct login_pause {
    struct login_wrong {
        uint64_t site, until_us; /* the source and the end of its pause; 0: unused */
    } last[LOGIN_WRONG_MAX];
    unsigned next; /* selects the oldest entry, which is overwritten next */
};

bool login_pause_waits(const struct login_pause *p, const struct peer_address *from,
                       uint64_t now_us);
/* Records a wrong password. Call only if login_pause_waits() returned false. */
void login_pause_begin(struct login_pause *p, const struct peer_address *from, uint64_t now_us);
