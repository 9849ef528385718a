/**
 * Assembles the folder of one host, with its install script.
 * INVARIANT: The install script records a service's digest only after it has restarted the service, so running it
 * again completes an interrupted run.
 */
import { createHash } from 'node:crypto';
import { DEPLOY_READY_SECONDS, DEPLOY_STOP_WAIT_SECONDS } from '../../common/limits.ts';
import { TOPOLOGY_NAME } from '../../node/meta/index.ts';
import { ROLES } from './description.ts';
import { clusterUrl, DATA, idOf, listenAddressOf, SETTINGS } from './names.ts';
import { OLD_TARGET_SCRIPT, restoreFiles } from './restore-files.ts';
import { ROUTERS_FILE, SERVICE_NAMES, type Service, type Site, servicesOf, unitOf } from './services.ts';
import { etcdctl } from './setup-scripts.ts';

/** What is rendered for one host. */
export interface HostFolder {
  /** The text of each file, by its path in the folder. */
  readonly files: Readonly<Record<string, string>>;
  /** For each unit, a digest of everything that it reads only when it starts. */
  readonly digests: Readonly<Record<string, string>>;
}

/** Returns a short hash of some texts. */
export function digestOf(...texts: string[]): string {
  return createHash('sha256').update(JSON.stringify(texts)).digest('hex').slice(0, 16);
}

const startDigest = (service: Service): string =>
  digestOf(unitOf(service), ...service.readAtStart.map((name) => service.files[name]!));

const FUNCTIONS = `fail() { echo "error: $host: $*" >&2; exit 1; }
need() { command -v "$1" >/dev/null || fail "$1 is not in $PATH: $2"; }

# put MODE GROUP FROM TO: replaces a file in one step, because running services reload their certificates.
put() {
  if ! cmp -s "$3" "$4"; then
    install -m "$1" -o root -g "$2" "$3" "$4.new"
    mv -f "$4.new" "$4"
    case $4 in *.service) outdate "$(basename "$4" .service)" ;; esac
  fi
  chown "root:$2" "$4"
  chmod "$1" "$4"
}
# put_crl MODE GROUP FROM TO: installs a revocation list as DER, because recent versions of etcd do not read PEM.
put_crl() {
  der=$(mktemp)
  sed '/^-----/d' "$3" | base64 -d >"$der"
  put "$1" "$2" "$der" "$4"
  rm -f "$der"
}
outdate() { if [ -f "$started/$1" ]; then echo outdated >"$started/$1"; fi; }

add_role() {
  id "ringkeep-$1" >/dev/null 2>&1 ||
    useradd --system --user-group --no-create-home --home-dir /nonexistent --shell /bin/false "ringkeep-$1"
  install -d -m 750 -o root -g "ringkeep-$1" "${SETTINGS}/$1"
}

# own_directory DIR USER: never takes over a directory that has somebody else's files.
own_directory() {
  mkdir -p "$1"
  [ "$(stat -c %U "$1")" != "$2" ] || return 0
  if [ -z "$(ls -A "$1" | grep -vxF lost+found)" ]; then
    chown "$2:$2" "$1" || fail "cannot give $1 to $2: on NFS, make the user id $(id -u "$2") its owner on the server"
  fi
  [ "$(stat -c %U "$1")" = "$2" ] || fail "$1 has files and does not belong to $2: use an empty directory, or run chown -R $2: $1"
}

remove_unit() {
  [ -f "$units/$1.service" ] || return 0
  systemctl disable --now --quiet "$1"
  rm -f "$units/$1.service" "$started/$1" "$started/$1.ready"
  echo "$host: removed $1, and kept its data"
}

# answers URL CA_FILE
answers() {
  NODE_EXTRA_CA_CERTS=$2 node -e 'fetch(process.argv[1], { signal: AbortSignal.timeout(5000) })
    .then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))' "$1"
}

is_current() {
  [ "$(cat "$started/$1" 2>/dev/null)" = "$2" ] && [ $restart = no ] && cmp -s "units/$1.service" "$units/$1.service"
}

# will_stop UNIT DIGEST: succeeds if this run restarts or removes a running unit.
will_stop() { [ -f "$units/$1.service" ] && systemctl is-active --quiet "$1" && ! is_current "$1" "$2"; }

# was_ready UNIT DIGEST READY_CHECK...: succeeds if a unit has ever been seen ready, and remembers that.
was_ready() {
  mark=$started/$1.ready
  shift 2
  [ -f "$mark" ] || { "$@" >/dev/null 2>&1 && : >"$mark"; }
}

# await_other_members ETCDCTL...: waits until etcd has a quorum without this member. A member that stays unhealthy
# is not needed.
await_other_members() {
  set -- "$@" "--endpoints=$(sed -n 's/.*--advertise-client-urls=\\([^ ]*\\).*/\\1/p' "$units/ringkeep-etcd.service")"
  deadline=$(($(date +%s) + ${DEPLOY_STOP_WAIT_SECONDS}))
  while "$@" endpoint health >/dev/null 2>&1 || { sleep 2 && "$@" endpoint health >/dev/null 2>&1; }; do
    members=$("$@" member list | wc -l)
    healthy=$("$@" endpoint health --cluster 2>&1 | grep -c ' is healthy' || true)
    if [ "$members" -gt 0 ] && [ $((2 * (healthy - 1))) -gt "$members" ]; then return; fi
    [ "$(date +%s)" -lt $deadline ] ||
      fail "etcd would lose its quorum without this member, because only $healthy of $members are healthy: repair or replace the others first, or pass --skip-checks"
    sleep 1
  done
}

# await_ready UNIT DIGEST READY_CHECK...: with --skip-checks it gives up sooner, and lets the script go on, because the
# hosts of a cluster that is down cannot become ready alone.
await_ready() {
  if [ $checks = yes ]; then seconds=${DEPLOY_READY_SECONDS}; else seconds=${DEPLOY_STOP_WAIT_SECONDS}; fi
  unit=$1 deadline=$(($(date +%s) + seconds))
  shift 2
  until "$@" >/dev/null 2>&1; do
    if [ "$(date +%s)" -ge $deadline ]; then
      [ $checks = no ] || fail "$unit is not ready: read journalctl -u $unit before you go on to another host"
      echo "warning: $host: $unit is not ready" >&2
      return
    fi
    sleep 1
  done
  : >"$started/$unit.ready"
}

# activate UNIT DIGEST READY_CHECK...: the first hosts of a new cluster cannot become ready alone, so they wait only
# for a unit that has been seen ready.
activate() {
  systemctl enable --quiet "$1"
  before=$(cat "$started/$1" 2>/dev/null || true)
  if [ $founder = no ] || { [ -n "$before" ] && was_ready "$@"; }; then waits=yes; else waits=no; fi
  if is_current "$1" "$2" && systemctl is-active --quiet "$1"; then return; fi
  systemctl restart "$1"
  if [ $waits = yes ]; then await_ready "$@"; fi
  echo "$2" >"$started/$1"
  echo "$host: \${before:+re}started $1"
}`;

const ETCD_CHECKS = `need etcd 'install etcd 3.4 or later'
need etcdctl 'install the client of etcd'
etcd_version=$(etcd --version | sed -n 's/^etcd Version: //p')
case $etcd_version in [012].* | 3.[0-3].*) fail "etcd $etcd_version is too old: install 3.4 or later" ;; esac
`;

/** Returns the arguments of the shell functions for a service, which the host may not have: UNIT DIGEST READY_CHECK. */
function unitArguments(name: Service['name'], services: readonly Service[]): string {
  const service = services.find((one) => one.name === name);
  if (service === undefined) return `ringkeep-${name} removed true`;
  const version = service.program === null ? '' : ` $${service.program}_version`;
  return `ringkeep-${name} "${startDigest(service)}${version}" ${service.readyCheck ?? 'true'}`;
}

/** Returns the commands that install the files of a restore, or remove its script once the restore is over. */
function restoreCopies(site: Site): string[] {
  if (site.history.restoredFrom === undefined) return [];
  const files = Object.keys(restoreFiles(site));
  if (files.length === 0) return [`rm -f ${OLD_TARGET_SCRIPT}`];
  return files.map((file) => `put 640 ringkeep-backup ${file} ${SETTINGS}/${file}`);
}

function installScript(site: Site, services: readonly Service[]): string {
  const { description, history, keys, host } = site;
  const origin = history.restoredFrom === undefined ? '' : `, restored from ${history.restoredFrom}`;
  const roles = ROLES.filter((role) => host.roles.includes(role));
  // The ports of an installed service are in use by that service.
  const portChecks = services
    .filter(({ ports }) => ports.length > 0)
    .map(({ name, ports }) => {
      const flags = ports.map((port) => `--listen '${listenAddressOf(host, port)}'`).join(' ');
      return `[ -f $units/ringkeep-${name}.service ] || set -- "$@" ${flags}`;
    });
  const removals = [
    ...SERVICE_NAMES.filter((name) => !services.some((one) => one.name === name)).map(
      (name) => `remove_unit ringkeep-${name}`,
    ),
    ...ROLES.filter((role) => !roles.includes(role)).map((role) => `rm -rf ${SETTINGS}/${role}`),
  ];
  const copies = services.flatMap(({ name, role, files, writesTo }) => [
    ...Object.keys(files).map(
      (file) =>
        `${file.endsWith('.crl') ? 'put_crl' : 'put'} 640 ringkeep-${role} ${role}/${file} ${SETTINGS}/${role}/${file}`,
    ),
    ...(writesTo === undefined ? [] : [`own_directory ${writesTo} ringkeep-${role}`]),
    `put 644 root units/ringkeep-${name}.service $units/ringkeep-${name}.service`,
  ]);
  const starts = services.map(({ name }) => `activate ${unitArguments(name, services)}`);
  return `#!/bin/sh
# Installs or updates the host ${host.name} of the Ringkeep cluster ${description.name}. Run it as root, as often as you like.
# It restarts only the services whose settings or program have changed. Made by \`ringkeep deploy render\`.
set -euf
umask 022
cd "$(dirname "$0")"
# This is where systemd looks for programs.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
host=${host.name}
identity='${host.name} of the cluster with the CA ${keys.fingerprint()}${origin}'
founder=${history.founders.hosts.includes(host.name) ? 'yes' : 'no'}
units=/etc/systemd/system
started=${SETTINGS}/started

${FUNCTIONS}

restart=no checks=yes list=no
for option; do
  case $option in
    --restart) restart=yes ;;
    --skip-checks) checks=no ;;
    --list-stops) list=yes ;;
    *) fail "$option is not an option: use --restart, --skip-checks or --list-stops" ;;
  esac
done

[ "$(id -u)" = 0 ] || fail 'run this script as root'
need systemctl 'this script needs systemd'
need useradd 'install the package passwd or shadow-utils'
need cmp 'install the package diffutils'
need node 'install Node.js for all users'
need ringkeep 'install the package with npm install -g'
ringkeep_version=$(ringkeep --version) || fail 'ringkeep does not start'
${roles.includes('etcd') ? ETCD_CHECKS : ''}
if [ -f ${SETTINGS}/identity ]; then
  [ "$(cat ${SETTINGS}/identity)" = "$identity" ] ||
    fail "this machine is $(cat ${SETTINGS}/identity), not $identity: use its own folder, rendered with the cluster's private folder"
else
  for name in ${SERVICE_NAMES.join(' ')}; do
    [ ! -f $units/ringkeep-$name.service ] || fail "ringkeep-$name.service was installed by hand: use a machine without Ringkeep services"
  done
fi

# A host may have no certificate with which to ask the cluster, so push.sh checks its node and its router.
# Before the cluster has formed, nothing depends on them.
if [ $list = yes ]; then
  set -- ${unitArguments('node', services)}
  if will_stop "$@" && [ -f ${DATA}/node/${TOPOLOGY_NAME} ]; then echo ${idOf(host.name, 'node')}; fi
  set -- ${unitArguments('router', services)}
  if will_stop "$@" && was_ready "$@"; then echo ${idOf(host.name, 'router')}; fi
  exit
fi
set -- ${unitArguments('etcd', services)}
if [ $checks = yes ] && will_stop "$@"; then await_other_members ${etcdctl(description, host, [])}; fi

mkdir -p ${DATA}
set --
${portChecks.join('\n')}
if [ $checks = yes ] && { [ $# -gt 0 ] || [ ! -f ${SETTINGS}/identity ]; }; then
  ringkeep doctor --host --data ${DATA} "$@" || fail 'correct the errors above, or pass --skip-checks'
fi

mkdir -p $started
echo "$identity" >${SETTINGS}/identity
${removals.join('\n')}
${roles.map((role) => `add_role ${role}`).join('\n')}
put 644 root ${ROUTERS_FILE} ${SETTINGS}/${ROUTERS_FILE}
${[...copies, ...restoreCopies(site)].join('\n')}

systemctl daemon-reload
${starts.join('\n')}
echo "$host: up to date"
`;
}

/** Returns the folder of a host. It has the keys of that host only. */
export function hostFolder(site: Site): HostFolder {
  const services = servicesOf(site);
  const files = services.flatMap((service) => [
    ...Object.entries(service.files).map(([name, text]) => [`${service.role}/${name}`, text]),
    [`units/ringkeep-${service.name}.service`, unitOf(service)],
  ]);
  return {
    files: {
      ...Object.fromEntries(files),
      ...restoreFiles(site),
      [ROUTERS_FILE]: `RINGKEEP_URL=${clusterUrl(site.description)}\n`,
      'install.sh': installScript(site, services),
    },
    digests: Object.fromEntries(
      services.map((service) => [`ringkeep-${service.name}`, startDigest(service)]),
    ),
  };
}
