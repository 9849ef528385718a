/** Writes the files with which the host with the role backup restores a lost cluster's backups. */
import { BACKUP_USER, clusterUrl, SETTINGS } from './names.ts';
import type { Site } from './services.ts';

const SCRIPT_NAME = 'old-target.sh';
const FOLDER = `${SETTINGS}/backup`;

/** The path, on its host, of the script that runs backup commands on the lost cluster's target. */
export const OLD_TARGET_SCRIPT = `${FOLDER}/${SCRIPT_NAME}`;

/** The file is systemd's, and not a script: the shell must not expand the characters of a secret. */
const READ_ENVIRONMENT = `while read -r line; do
  case $line in [A-Za-z_]*=*) ;; *) continue ;; esac
  name=\${line%%[ =]*}
  value=$(printf %s "\${line#*=}" | sed -E -e 's/^[[:space:]]+|[[:space:]]+$//g' -e 's/^"(.*)"$/\\1/' -e "s/^'(.*)'\\$/\\1/")
  export "$name=$value"
done <${FOLDER}/backup.env
`;

/** Returns the files of a restore by their paths in the host's folder. There are none unless the description has `restoreFrom`. */
export function restoreFiles({ description, keys, host }: Site): Record<string, string> {
  const from = description.backup?.restoreFrom;
  if (!from || !host.roles.includes('backup')) return {};
  const secrets = keys.filesFor(host.name, 'backup');
  const script = `#!/bin/sh
# Runs a backup command on the target of the lost cluster, with its key. Made by \`ringkeep deploy render\`.
# Usage, as root: sh ${SCRIPT_NAME} list|verify|restore [OPTION...]
set -euf
case \${1:-} in
  list | verify | changes | restore) ;;
  *) echo 'error: name a command that only reads the old target: list, verify, changes or restore' >&2; exit 2 ;;
esac
${'backup.env' in secrets ? READ_ENVIRONMENT : ''}export RINGKEEP_BACKUP=${from} RINGKEEP_BACKUP_KEY_FILE=${FOLDER}/backup.key
export RINGKEEP_URL='${clusterUrl(description)}' RINGKEEP_CA=${FOLDER}/ca.crt
export RINGKEEP_CERT=${FOLDER}/user-${BACKUP_USER}.crt RINGKEEP_KEY=${FOLDER}/user-${BACKUP_USER}.key
exec ringkeep backup "$@"
`;
  const files = Object.entries({ ...secrets, [SCRIPT_NAME]: script });
  return Object.fromEntries(files.map(([name, text]) => [`backup/${name}`, text]));
}
