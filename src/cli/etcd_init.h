/* `torc etcd init`: makes the keyspace and the store that the gRPC port serves. It may be repeated.
 */
#pragma once

#include "client/args.h"
#include "client/client.h"

int etcd_init_run(const struct args *args, struct client *client); /* returns the exit code */
