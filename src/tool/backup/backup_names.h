/* Tells the objects that Torc writes into a store (objstore/store.h) from files that people and
 * other programs put beside them, by the exact form of their names. Only the former are deleted. */
#pragma once

#include <stdbool.h>

/* Whether `object` is named like a manifest, a page, a point in time, its changes, a lock, a hold
 * or a mark in follows/. */
bool backup_names_is_own(const char *object);
