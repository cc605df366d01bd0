#!/usr/bin/python3
"""Tests python3-redis's cluster client over TLS, with certificates that have host names but no IP addresses. Usage:
redis_py_cluster_names.py HOST PORT CA"""

import sys

from redis.cluster import RedisCluster

host, port, ca = sys.argv[1:]
client = RedisCluster(host=host, port=int(port), ssl=True, ssl_ca_certs=ca, ssl_check_hostname=True)
nodes = client.get_nodes()
if {node.host for node in nodes} != {host} or len(nodes) < 3:
    sys.exit("it was told of %s" % nodes)
for node in nodes:
    client.ping(target_nodes=node)
for index in range(200):
    client.set("pyn:%d" % index, index)
    if client.get("pyn:%d" % index) != b"%d" % index:
        sys.exit("GET pyn:%d" % index)
