#!/bin/sh
# Runs a command in network and mount namespaces of its own, where FORWARD drops by default, as it does beside Docker.
# The default route leads nowhere, so no result depends on a public registry.
exec unshare --net --mount sh -ec '
  mount --make-rshared /
  mount -t tmpfs -o mode=755 tmpfs /run
  ip link add eth0 type veth peer name eth1
  ip address add 198.18.0.1/24 dev eth0
  for link in lo eth0 eth1; do ip link set $link up; done
  ip route add default via 198.18.0.254
  iptables -P FORWARD DROP
  exec "$@"' sh "$@"
