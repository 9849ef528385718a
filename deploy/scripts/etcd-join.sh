#!/bin/sh
# Starts etcd with the given command line. Before the first start, adds this member to the running etcd cluster.
set -euf
if [ -d /var/lib/ringkeep/etcd/member/wal ]; then exec "$@"; fi
# shellcheck source=settings.example.sh
. /etc/ringkeep/settings.sh
stem=/etc/ringkeep/etcd/etcd-$etcd_id
ctl() { etcdctl --endpoints="$etcd_other_urls" --cacert=/etc/ringkeep/etcd/ca.crt --cert="$stem.crt" --key="$stem.key" "$@"; }

ctl member list | grep -qF ", , $etcd_peer_url," || ctl member add "$etcd_id" --peer-urls="$etcd_peer_url"
members=$(ctl member list)
cluster=$(echo "$members" | tr -d ' ' | while IFS=, read -r id _ name url _; do
  if [ "$url" = "$etcd_peer_url" ]; then name=$etcd_id; fi
  printf '%s=%s,' "${name:-$id}" "$url"
done)
exec "$@" --initial-cluster-state=existing --initial-cluster="${cluster%,}"
