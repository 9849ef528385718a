#!/bin/sh
# Adds the users of Prometheus and of the backup service to a new cluster, with a router's certificate. It exits at the
# first failure, such as a missing quorum, and systemd then runs it again.
# INVARIANT: It succeeds only once, so neither a reboot nor an upgrade brings back a user who was removed.
set -euf
done_file=/var/lib/ringkeep/user-setup/done
if [ -f $done_file ]; then exit 0; fi
# shellcheck source=settings.example.sh
. /etc/ringkeep/settings.sh

stem=/etc/ringkeep/router/router-$router_id
export RINGKEEP_CA=/etc/ringkeep/router/ca.crt RINGKEEP_CERT="$stem.crt" RINGKEEP_KEY="$stem.key"
users=$(ringkeep user list --json)
case $users in *"\"name\":\"$prometheus_user\""*) ;; *) ringkeep user add "$prometheus_user" --no-password ;; esac
case $users in *"\"name\":\"$backup_user\""*) ;; *) ringkeep user add "$backup_user" --no-password --role admin ;; esac
: >$done_file
