#!/bin/sh
# Brings etcd's members and users in line with the cluster's description, and enables authentication. It exits at the
# first failure, such as a missing quorum, and systemd then runs it again.
# INVARIANT: It succeeds once for each version of its text and settings, so a reboot does not undo later changes.
set -euf
# shellcheck source=settings.example.sh
. /etc/ringkeep/settings.sh
done_file=/var/lib/ringkeep/etcd-setup/done
if [ "$(cat $done_file 2>/dev/null)" = "$etcd_setup_digest" ]; then exit 0; fi

stem=/etc/ringkeep/etcd/etcd-$etcd_id
ctl() { etcdctl --endpoints="$etcd_url" --cacert=/etc/ringkeep/etcd/ca.crt --cert="$stem.crt" --key="$stem.key" "$@"; }

users=$(ctl user list)
for user in $etcd_retired; do
  if echo "$users" | grep -qxF "$user"; then ctl user delete "$user"; fi
done

# A member that has never started has no name.
members=$(ctl member list)
echo "$members" | tr -d ' ' | while IFS=, read -r id _ name url _; do
  if [ -z "$name" ]; then
    case "$etcd_members " in *"=$url "*) ;; *) ctl member remove "$id" ;; esac
    continue
  fi
  case " $etcd_retired " in *" $name "*) ctl member remove "$id" ;; esac
  for member in $etcd_members; do
    if [ "${member%%=*}" = "$name" ] && [ "${member#*=}" != "$url" ]; then
      ctl member update "$id" --peer-urls="${member#*=}"
    fi
  done
done

# etcd takes the name in a client's certificate as its user, so no user has a password.
grant() {
  echo "$users" | grep -qxF "$1" || ctl user add "$1" --no-password
  ctl user grant-role "$1" "$2"
}
for role in root ringkeep; do ctl role get $role >/dev/null 2>&1 || ctl role add $role; done
ctl role grant-permission ringkeep --prefix=true readwrite "$etcd_prefix/"
for user in root $etcd_root_users; do grant "$user" root; done
for user in $etcd_router_users; do grant "$user" ringkeep; done
ctl auth enable
echo "$etcd_setup_digest" >$done_file
