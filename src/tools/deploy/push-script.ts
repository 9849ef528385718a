/**
 * Writes `push.sh`, which installs the hosts over SSH from the operator's machine.
 * INVARIANT: Without `--skip-checks`, it stops a working node or router only after `ringkeep upgrade check` has allowed it.
 */
import { ADMIN } from '../../access/policy/index.ts';
import { DEPLOY_STOP_WAIT_SECONDS } from '../../common/limits.ts';
import type { Description } from './description.ts';
import { clusterUrl, idOf } from './names.ts';

/** Returns the script that copies each host's folder to it and runs its install script, one host at a time. */
export function pushScript(description: Description, order: readonly string[]): string {
  return `#!/bin/sh
# Installs or updates hosts over SSH, one at a time, and stops at the first failure. Made by \`ringkeep deploy render\`.
# Usage: push.sh [--restart] [--skip-checks] [HOST...]
# It logs in as root, or as RINGKEEP_SSH_USER, who must be allowed to use sudo without a password.
set -euf
cd "$(dirname "$0")"
user=\${RINGKEEP_SSH_USER:-root}
if [ "$user" = root ]; then sudo=''; else sudo='sudo -n'; fi

address_of() {
  case $1 in
${description.hosts.map(({ name, address }) => `    ${name}) echo '${address}' ;;`).join('\n')}
    *) echo "error: $1 is not a host or an option: the hosts are ${order.join(', ')}" >&2; return 1 ;;
  esac
}

# run_install HOST OPTIONS: the copy on the host has keys, so it is private, and is removed afterwards.
run_install() {
  unpack='dir=$(mktemp -d) && trap "rm -rf $dir" EXIT && tar -C "$dir" -xof -'
  tar -cf - "$1" | ssh "$user@$(address_of "$1")" "$unpack && $sudo sh \\"\\$dir/$1/install.sh\\"$2"
}

check_stops() {
  stops=$(run_install "$1" "$options --list-stops")
  for id in "${idOf('$1', 'node')}" "${idOf('$1', 'router')}"; do
    echo "$stops" | grep -qxF "$id" || continue
    ringkeep upgrade check "$id" --wait-timeout ${DEPLOY_STOP_WAIT_SECONDS * 1_000} --url '${clusterUrl(description)}' \\
      --tls-ca ../private/certs/ca.crt --tls-cert ../private/certs/user-${ADMIN}.crt --tls-key ../private/certs/user-${ADMIN}.key && continue
    echo "error: $1 was not changed, because it may not be safe to stop $id: solve the problem above and push again, or pass --skip-checks" >&2
    exit 1
  done
}

hosts='' options='' checks=yes
for word; do
  case $word in
    --restart) options="$options $word" ;;
    --skip-checks) options="$options $word" checks=no ;;
    *) address_of "$word" >/dev/null; hosts="$hosts $word" ;;
  esac
done

for host in \${hosts:-${order.join(' ')}}; do
  if [ $checks = yes ]; then check_stops "$host"; fi
  run_install "$host" "$options"
done
`;
}
