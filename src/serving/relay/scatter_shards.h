/* Scans and counts over the shards of this node; see scatter_shards.c. */
#pragma once

#include "command/scan/scatter.h"

extern const struct scatter_ops scatter_shards;
