/* Scans and counts over the partitions of a cluster; see scatter_partitions.c. */
#pragma once

#include "command/scan/scatter.h"

extern const struct scatter_ops scatter_partitions;
