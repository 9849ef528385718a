#!/bin/sh
# Runs a backup command on the target of the lost cluster, with its key. Put here by `ringkeep deploy render`.
# Usage, as root: sh old-target.sh list|verify|changes|restore [OPTION...]
set -euf
case ${1:-} in
  list | verify | changes | restore) ;;
  *) echo 'error: name a command that only reads the old target: list, verify, changes or restore' >&2; exit 2 ;;
esac
# shellcheck source=settings.example.sh
. /etc/ringkeep/settings.sh
folder=/etc/ringkeep/backup

# The file is systemd's, and not a script: the shell must not expand the characters of a secret.
if echo " $files " | grep -qF " backup/backup.env "; then
  while read -r line; do
    case $line in [A-Za-z_]*=*) ;; *) continue ;; esac
    name=${line%%[ =]*}
    value=$(printf %s "${line#*=}" | sed -E -e 's/^[[:space:]]+|[[:space:]]+$//g' -e 's/^"(.*)"$/\1/' -e "s/^'(.*)'\$/\1/")
    export "$name=$value"
  done <"$folder/backup.env"
fi
export RINGKEEP_BACKUP="$restore_from" RINGKEEP_BACKUP_KEY_FILE="$folder/backup.key"
export RINGKEEP_URL="$cluster_url" RINGKEEP_CA="$folder/ca.crt"
export RINGKEEP_CERT="$folder/user-$backup_user.crt" RINGKEEP_KEY="$folder/user-$backup_user.key"
exec ringkeep backup "$@"
