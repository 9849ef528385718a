/**
 * Writes the scripts that finish a cluster's setup on its hosts. Each script exits at the first failure, such as a
 * missing quorum, and systemd then runs it again.
 * INVARIANT: A setup script succeeds once for each version of its text, so a reboot does not undo later changes.
 */
import { type Description, type Host, hostsWith } from './description.ts';
import type { History } from './history.ts';
import { addressOf, BACKUP_USER, DATA, ETCD_PREFIX, idOf, PROMETHEUS_USER, SETTINGS } from './names.ts';

/** Returns the start of an `etcdctl` command that reaches `members` as the etcd member of `host`. Without members, the caller adds `--endpoints`. */
export function etcdctl({ ports }: Description, host: Host, members: readonly Host[] = [host]): string {
  const endpoints = members.map((member) => `https://${addressOf(member, ports.etcd)}`).join(',');
  const stem = `${SETTINGS}/etcd/etcd-${idOf(host.name, 'etcd')}`;
  return `etcdctl${endpoints && ` '--endpoints=${endpoints}'`} --cacert=${SETTINGS}/etcd/ca.crt --cert=${stem}.crt --key=${stem}.key`;
}

/** Returns the file in which a setup service keeps the last version of its script that succeeded. */
export function doneFile(service: string): string {
  return `${DATA}/${service}/done`;
}

function once(service: string, purpose: string, body: string): string {
  return `#!/bin/sh
# ${purpose}
set -euf
if cmp -s "$0" ${doneFile(service)}; then exit 0; fi
${body}
cp "$0" ${doneFile(service)}
`;
}

/** Returns the script that removes retired etcd members and users, adds the current users, and enables authentication. */
export function etcdSetupScript(description: Description, history: History, host: Host): string {
  const ids = (role: 'etcd' | 'router') => hostsWith(description, role).map(({ name }) => idOf(name, role));
  const retired = history.retired.filter(({ role }) => role === 'etcd' || role === 'router');
  const body = `ctl() { ${etcdctl(description, host)} "$@"; }
wanted='${history.etcd.join(' ')}'
retired='${retired.map((one) => idOf(one.host, one.role)).join(' ')}'

users=$(ctl user list)
for user in $retired; do
  if echo "$users" | grep -qxF "$user"; then ctl user delete "$user"; fi
done

# A member that has never started has no name.
members=$(ctl member list)
echo "$members" | tr -d ' ' | while IFS=, read -r id _ name url _; do
  if [ -z "$name" ]; then
    case "$wanted " in *"=$url "*) ;; *) ctl member remove "$id" ;; esac
    continue
  fi
  case " $retired " in *" $name "*) ctl member remove "$id" ;; esac
  for member in $wanted; do
    if [ "\${member%%=*}" = "$name" ] && [ "\${member#*=}" != "$url" ]; then
      ctl member update "$id" --peer-urls="\${member#*=}"
    fi
  done
done

# etcd takes the name in a client's certificate as its user, so no user has a password.
grant() {
  echo "$users" | grep -qxF "$1" || ctl user add "$1" --no-password
  ctl user grant-role "$1" "$2"
}
for role in root ringkeep; do ctl role get $role >/dev/null 2>&1 || ctl role add $role; done
ctl role grant-permission ringkeep --prefix=true readwrite ${ETCD_PREFIX}/
for user in root ${ids('etcd').join(' ')}; do grant "$user" root; done
for user in ${ids('router').join(' ')}; do grant "$user" ringkeep; done
ctl auth enable`;
  return once('etcd-setup', "Brings etcd's members and users in line with the cluster's description.", body);
}

/** Returns the script that adds a host's etcd member to the running etcd cluster, and then runs its arguments. */
export function etcdJoinScript(description: Description, host: Host): string {
  const others = hostsWith(description, 'etcd').filter((member) => member !== host);
  const name = idOf(host.name, 'etcd');
  return `#!/bin/sh
# Starts etcd with the given command line. Before the first start, adds this member to the running etcd cluster.
set -euf
if [ -d ${DATA}/etcd/member/wal ]; then exec "$@"; fi
ctl() { ${etcdctl(description, host, others)} "$@"; }
own='https://${addressOf(host, description.ports.etcdPeer)}'
ctl member list | grep -qF ", , $own," || ctl member add ${name} --peer-urls="$own"
members=$(ctl member list)
cluster=$(echo "$members" | tr -d ' ' | while IFS=, read -r id _ name url _; do
  if [ "$url" = "$own" ]; then name=${name}; fi
  printf '%s=%s,' "\${name:-$id}" "$url"
done)
exec "$@" --initial-cluster-state=existing --initial-cluster="\${cluster%,}"
`;
}

/** Returns the script that adds the users of Prometheus and of the backup service, with a router's certificate. */
export function userSetupScript(host: Host): string {
  const stem = `${SETTINGS}/router/router-${idOf(host.name, 'router')}`;
  const body = `export RINGKEEP_CA=${SETTINGS}/router/ca.crt RINGKEEP_CERT=${stem}.crt RINGKEEP_KEY=${stem}.key
users=$(ringkeep user list --json)
case $users in *'"name":"${PROMETHEUS_USER}"'*) ;; *) ringkeep user add ${PROMETHEUS_USER} --no-password ;; esac
case $users in *'"name":"${BACKUP_USER}"'*) ;; *) ringkeep user add ${BACKUP_USER} --no-password --role admin ;; esac`;
  return once('user-setup', 'Adds the users of Prometheus and of the backup service to a new cluster.', body);
}
