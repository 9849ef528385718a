# shellcheck shell=sh
# The checks of install.sh that compare a description with the machine. Each prints the problem that it finds, or
# nothing. None changes anything. Put here by `ringkeep deploy render`.

# storage_of PATH: prints the file system that holds the path, or would hold it, and the disks below that.
storage_of() (
  path=$(realpath -m "$1")
  until [ -d "$path" ]; do path=$(dirname "$path"); done
  # The final dot triggers an automount.
  stat -c %d "$path/."
  lsblk -nrso TYPE,NAME "$(findmnt -nvo SOURCE -T "$path" | tail -n 1)" 2>/dev/null | grep '^disk ' || true
)

# target_problem BACKUP_DIRECTORY DATA_DIRECTORY SERVICES
target_problem() (
  target=$(realpath -m "$1")
  case $target/ in /home/* | /root/* | /tmp/* | /var/tmp/* | /dev/* | /proc/* | /sys/* | /run/user/*)
    echo "$1 leads to $target, which the backup service's sandbox cannot reach: mount the file system at $1 itself"
    exit ;;
  esac
  for holder in $3; do
    case $holder in node | node-* | etcd) ;; *) continue ;; esac
    storage_of "$2/$holder" | grep -qxF "$(storage_of "$1")" || continue
    echo "$1 is on the same disk as $2/$holder, so the backups would fill that disk and be lost with it: mount another file system there"
    exit
  done
)

# source_problem ADDRESS OTHER_ADDRESSES: etcd refuses a member whose connections come from an address that its
# certificate does not name. Connecting a UDP socket selects the source address, and sends nothing.
# shellcheck disable=SC2016 # The program is JavaScript.
source_problem() {
  node --input-type=module -e '
    import { createSocket } from "node:dgram";
    import { lookup } from "node:dns/promises";
    import { SocketAddress } from "node:net";
    import { networkInterfaces } from "node:os";

    const [own, others] = process.argv.slice(1);
    const resolve = (host) => lookup(host, { all: true }).catch(() => []);
    const sourceFor = ({ address, family }) => new Promise((done) => {
      const socket = createSocket(`udp${family}`).on("error", () => done(null));
      socket.connect(2380, address, (error) => {
        done(error ? null : socket.address().address);
        socket.close();
      });
    });
    const named = (await resolve(own)).map(({ address, family }) => new SocketAddress({ address, family: `ipv${family}` }).address);
    // Behind NAT, or if /etc/hosts maps the name to loopback, this machine cannot tell what the others see.
    const isLocal = Object.values(networkInterfaces()).flat()
      .some(({ address }) => named.includes(address) && !/^(127\.|::1$)/.test(address));
    for (const other of isLocal ? others.split(" ") : []) {
      const sources = (await Promise.all((await resolve(other)).map(sourceFor))).filter(Boolean);
      if (sources.length === 0 || sources.some((source) => named.includes(source))) continue;
      console.log(`connections to ${other} come from ${sources[0]}, but etcd accepts this member only from ${own}: ` +
        `describe the host as ${sources[0]}, or make ${own} the source (src) of that route`);
      break;
    }' "$1" "$2"
}

# encryption_problem UNIT_FILE DIRECTORY FINGERPRINTS: tells why a node or router could not open its directory with that
# unit. The fingerprints of a command's keys are not known.
encryption_problem() (
  used=$(grep -ahos '"masterKey":"[0-9a-f]\{16\}"' "$2/KEYS" "$2/KEYS.copy" | cut -d '"' -f 4 | uniq)
  advice='or follow docs/operate/encrypted-deployments.md'
  if ! grep -qF -e --master-key- "$1"; then
    [ -z "$used" ] && [ ! -f "$2/topology.encrypted" ] || echo "$2 is encrypted, but would get no master key: correct the section encryption, $advice"
  elif [ -z "$used" ]; then
    [ ! -f "$2/FORMAT" ] || echo "$2 is not encrypted, or has lost its file KEYS: add the host to encryption.plainHosts, $advice"
  elif [ -n "$3" ] && ! echo "$3" | grep -qF "$used"; then
    echo "$2 needs the master key with the fingerprint $(echo "$used" | head -n 1): add it to the key file, and render again"
  fi
)

# key_disk_problem SETTINGS_DIRECTORY DIRECTORY
key_disk_problem() {
  storage_of "$1" | grep -qxF "$(storage_of "$2")" || return 0
  echo "the master key in $1 is on the same disk as $2, so a snapshot has both: give the data a volume of its own, or use keyCommand"
}
