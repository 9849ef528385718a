#!/bin/sh
# Runs ShellCheck on every shell file of the repository: those named *.sh, and those whose first line names a shell.
set -eu
CDPATH='' cd "$(dirname "$0")/.."
if ! command -v shellcheck >/dev/null; then
  echo 'error: ShellCheck is not installed: run "sudo apt-get install shellcheck" or "brew install shellcheck"' >&2
  exit 1
fi
named=$(git ls-files --cached --others --exclude-standard '*.sh')
marked=$(git grep --untracked -InE '^#!.*[/ ](ba|da)?sh( |$)' | sed -n 's/:1:#!.*//p')
printf '%s\n' "$named" "$marked" | sort -u | tr '\n' '\0' | xargs -0 shellcheck
