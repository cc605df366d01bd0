/* Who has given a wrong password may try no other one for a second. That holds for all machines of
 * one address, or of one network of IPv6 (a /64), of which one machine may have every address.
 *
 * Who has many addresses does not try faster for it than LOGIN_WRONG_MAX passwords a second: while
 * so many wrong ones came within the last second, everybody waits. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "net/peer_address.h"

#define LOGIN_PAUSE_US  1000000
#define LOGIN_WRONG_MAX 4

struct login_pause {
    struct login_wrong {
        uint64_t site, until_us; /* 0: there was none */
    } last[LOGIN_WRONG_MAX];
    unsigned next; /* the oldest */
};

bool login_pause_waits(const struct login_pause *p, const struct peer_address *from,
                       uint64_t now_us);
/* It did not wait, and gave a wrong one. */
void login_pause_begin(struct login_pause *p, const struct peer_address *from, uint64_t now_us);
