# shellcheck shell=sh disable=SC2034
# The variables that `ringkeep deploy render` writes to settings.sh, with example values. It copies the other scripts
# of this folder unchanged. ShellCheck reads this file in place of the generated ones.

# --- hosts/settings.sh, for push.sh

# NAME=ADDRESS of each host, in the order in which to install them.
host_addresses='db1=10.0.0.1 db2=10.0.0.2 db3=10.0.0.3'

# --- Both files

cluster_url=ringkeeps://10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400
# How long to wait until it is safe to stop a process.
stop_wait_seconds=30

# --- hosts/NAME/settings.sh, which install.sh also installs as /etc/ringkeep/settings.sh. It has no secrets.

host=db1
# Keeps one host's folder from being installed on another host, or in another cluster.
identity='db1 of the cluster with the CA 0123456789abcdef'
# yes if the host was in the cluster's first description.
founder=yes
ready_seconds=300
# The id of the first node. That of the service node-2 is db1.2.
node_id=db1
router_id=db1-router
etcd_id=db1-etcd
# A node has this file in its data directory once its cluster has formed.
node_topology_name=TOPOLOGY
all_roles='node router gateway etcd backup link'
roles='node etcd'
all_services='etcd etcd-setup node router user-setup gateway backup link'
services='etcd etcd-setup node'
# A line for each service: its name, its program, a digest of all that it reads only when it starts, the URL that
# tells whether it is ready, and the addresses on which it listens.
service_table='etcd etcd 0123456789abcdef none 10.0.0.1:2379 10.0.0.1:2380
etcd-setup none 0123456789abcdef none
node ringkeep 0123456789abcdef https://10.0.0.1:9401/readyz 10.0.0.1:7401 10.0.0.1:9401'
# The files to install in /etc/ringkeep. Each is in the folder of its role.
files='etcd/ca.crt etcd/setup.sh node/ca.crt'

# Only on a host that has the role.
etcd_address=10.0.0.1
etcd_other_addresses='10.0.0.2 10.0.0.3'
etcd_url=https://10.0.0.1:2379
# The backup target if it is a directory, and otherwise empty.
backup_directory=/mnt/backups

# Only on a host that gets master keys. It is empty if they come from a command.
master_key_fingerprints='0123456789abcdef fedcba9876543210'

# For etcd-setup.sh, on a host with an etcd member.
etcd_setup_digest=0123456789abcdef
etcd_prefix=/ringkeep
etcd_members='db1-etcd=https://10.0.0.1:2380 db2-etcd=https://10.0.0.2:2380 db3-etcd=https://10.0.0.3:2380'
etcd_root_users='db1-etcd db2-etcd db3-etcd'
etcd_router_users='db1-router db2-router db3-router'
etcd_retired='db0-etcd db0-router'

# For etcd-join.sh, on a host whose etcd member joins a running cluster.
etcd_peer_url=https://10.0.0.1:2380
etcd_other_urls=https://10.0.0.2:2379,https://10.0.0.3:2379

# For user-setup.sh and old-target.sh.
prometheus_user=prometheus
backup_user=backup

# For old-target.sh, while the description has restoreFrom.
restore_from=/mnt/old-backups
