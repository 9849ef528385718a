/**
 * Defines the limits, defaults and thresholds that users can meet, with their reasons. Tuning values stay with the
 * code that uses them, and protocol-versions.ts has the protocol numbers.
 * docs/reference/limits.md has a table for each section of this file, with a row for each docstring. The unit of a
 * value follows from its name. Run `npm run docs:reference` after a change.
 */

// ------------------------------------------------------------ Requests

/** Key length in bytes, inclusive. */
export const KEY_BYTES_MIN = 1;
export const KEY_BYTES_MAX = 4 * 1024;
/** Maximum length of a keyspace name in UTF-8 bytes. In store keys, one length byte precedes the name. */
export const KEYSPACE_BYTES_MAX = 64;
/**
 * Maximum length of an encoded value in bytes, inclusive: the default limit, and the highest to which `ringkeep
 * node --value-bytes-max` can raise it.
 */
export const VALUE_BYTES_MAX = 1024 * 1024;
export const VALUE_BYTES_CEILING = 8 * 1024 * 1024;
/**
 * Maximum number of levels of arrays and objects in a value that is encoded or converted. It is above what a recursive
 * encoder or decoder reaches with the default stack of Node.js. A deeper value gets INVALID_ARGUMENT. JSON text that the
 * gateway stores unchanged is limited only by its size.
 */
export const VALUE_NESTING_MAX = 16_384;
/**
 * Maximum number of operations in a batch, and maximum total bytes of its keys and values, inclusive. The
 * batch's log entry must fit into one message.
 */
export const BATCH_OPERATIONS_MAX = 1_024;
export const BATCH_BYTES_MAX = 8 * 1024 * 1024;
/** Maximum size of the input of `ringkeep batch`, which has room for the largest batch in UTF-16 and with escapes. */
export const BATCH_INPUT_BYTES_MAX = 4 * BATCH_BYTES_MAX;
/**
 * Maximum number of operations in a batch that depend on the key's current value: increments, conditional
 * operations and puts with `keepTtl`. For each one, every replica must read that value before it can compute the batch's result.
 */
export const BATCH_DEPENDENT_MAX = 128;
/**
 * A coalesced request combines several gets or writes of one client for one partition. These are its maximum number
 * of calls, and the size of keys and values at which the SDK starts a new one. Values above 4 KiB are not
 * coalesced.
 */
export const COALESCED_OPERATIONS_MAX = 128;
export const COALESCED_BYTES_TARGET = 128 * 1024;
/** Maximum length of an idempotency key on the wire in bytes, inclusive, and how long the key is kept with its result. */
export const IDEMPOTENCY_KEY_BYTES_MAX = 64;
export const IDEMPOTENCY_MS = 24 * 3_600_000;
/** Maximum length of an idempotency key in the SDK, the command line and HTTP, which hash one that is too long for the wire. */
export const CLIENT_IDEMPOTENCY_KEY_BYTES_MAX = 1_024;
/**
 * Maximum time to live of a value, inclusive: ten years of 365 days. The minimum is 1 ms. It also limits
 * `delayMs`, `backoffMs` and `backoffMsMax` of queues and consumer groups.
 */
export const TTL_MS_MAX = 10 * 365 * 24 * 3_600_000;
/**
 * The `ttlMs` of a lease or lock, after which it ends unless it is renewed: default, minimum and maximum. The
 * default outlasts a failover, yet frees the lock before a client that waits for it times out. The minimum is the
 * duration of a failover. The maximum is the longest request timeout, so that each renewal is a single call.
 */
export const LEASE_TTL_MS = 5_000;
export const LEASE_TTL_MS_MIN = 1_000;
export const LEASE_TTL_MS_MAX = 300_000;
/** Default and maximum timeout of a request. A server reduces a longer timeout to the maximum. */
export const REQUEST_TIMEOUT_MS = 10_000;
export const REQUEST_TIMEOUT_MS_MAX = 300_000;
/** Largest `maxStalenessMs` that a read may request, which is the maximum of a uint32. The smallest is 1. */
export const STALENESS_MS_MAX = 4_294_967_295;
/**
 * Maximum number of unconfirmed writes that a client's read session remembers per partition, at most one per
 * epoch. Such a write was acknowledged at durability `leader`, so a failover can still lose it, and the
 * session has not yet learned that it is committed.
 */
export const SESSION_MARKS_MAX = 8;
/**
 * For this many of its latest epochs, a partition remembers the log index at which the epoch began. It needs
 * these indexes to tell whether a write acknowledged at durability `leader` survived a failover. A session
 * read that depends on such a write from an older epoch gets `WRITE_LOST`.
 */
export const EPOCH_STARTS_MAX = 1_024;

// ------------------------------------------------------------ Transactions

/**
 * Maximum number of keys and ranges that a transaction reads. A range counts once for each page and partition.
 * Beyond it, the transaction fails with BATCH_TOO_LARGE.
 */
export const TRANSACTION_READS_MAX = 4_096;
/**
 * Maximum total bytes of the keys and range bounds that a transaction reads and writes, including their keyspace
 * names. Replicas keep them in memory while they are locked. Beyond it, the transaction fails with
 * BATCH_TOO_LARGE.
 */
export const TRANSACTION_KEY_BYTES_MAX = 512 * 1024;
/**
 * A partition takes part in no further transaction across partitions while its locks and commit decisions have
 * this size, because every store batch of the partition writes all of them. Commits then get OVERLOADED, which the
 * SDK retries.
 */
export const PARTITION_LOCK_BYTES_MAX = 1024 * 1024;
/** The limit of PARTITION_LOCK_BYTES_MAX for the locks and reservations of all partitions that one node leads. */
export const NODE_LOCK_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Maximum number of a partition's recent writes that its leader lists to validate the reads of transactions, and
 * maximum memory of all such lists on a node. A full list drops its oldest quarter. An
 * attempt conflicts if its reads are older than the list.
 */
export const RECENT_WRITES_MAX = 65_536;
export const RECENT_WRITES_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum number of requests that wait for the locks and reservations of one partition. Further ones get
 * OVERLOADED.
 */
export const LOCK_WAITERS_MAX = 1_024;
/** Maximum time for which a reservation keeps other writers away, so that a dead client holds nothing. */
export const RESERVATION_MS_MAX = 1_000;
/**
 * A node accepts no reservation while its locks and reservations have this size. The rest of
 * `NODE_LOCK_BYTES_MAX` is kept for locks, because commits need those, whereas reservations are only advice.
 */
export const NODE_RESERVATION_BYTES_MAX = 16 * 1024 * 1024;
/**
 * The time for which a user may reserve keys of one partition that the user may not write: this many ms per
 * second, and this many at once. The right to read would otherwise suffice to delay every write.
 */
export const READER_RESERVATION_MS_PER_SECOND = 100;
export const READER_RESERVATION_BURST_MS = 2_000;
/** Maximum length of a reservation's id. */
export const RESERVATION_ID_LENGTH_MAX = 64;
/**
 * The time for which a node first pauses its commits for a cluster snapshot, unless the client ends the pause
 * earlier, and the maximum to which a slow client may raise it.
 */
export const CLUSTER_SNAPSHOT_HOLD_MS = 100;
export const CLUSTER_SNAPSHOT_HOLD_MS_MAX = 1_000;
/** The number of keys whose conflicts a node counts, and the most that it reports. Each may take a key's size. */
export const CONFLICT_KEYS_MAX = 128;
/** A transaction is listed as waiting once a node has seen its lock for this long. A commit takes milliseconds. */
export const TRANSACTION_WAIT_MS = 500;
/**
 * Maximum number of locks, and of decisions, that a node lists, and of waiting transactions that a router lists.
 * The oldest come first. Together with `LOCKED_KEYS_LISTED_MAX`, it bounds the size of the reply.
 */
export const TRANSACTIONS_LISTED_MAX = 200;
/** The number of locked keys that are shown for a waiting transaction. */
export const LOCKED_KEYS_LISTED_MAX = 3;
/** The longest that a participant's leader waits for the decision of the entry that settles a transaction. */
export const SETTLE_MS_MAX = 2_000;

// ------------------------------------------------------------ Collections

/** Maximum number of indexes of a collection. Each can add a partition to the commit of every write. */
export const COLLECTION_INDEXES_MAX = 16;
/** Maximum number of fields of a compound index. All of them must fit into one key. */
export const INDEX_FIELDS_MAX = 8;
/**
 * Maximum number of index entries of one document, and maximum bytes of their keys. A put may have to read and
 * write all old and all new entries, which must fit into one transaction. One entry is a key: the indexed values,
 * about 12 bytes and, unless the index is unique, the document's key must fit into KEY_BYTES_MAX.
 */
export const DOCUMENT_ENTRIES_MAX = 500;
export const DOCUMENT_ENTRY_BYTES_MAX = 64 * 1024;
/** The number of problems that a verification lists. It only counts the others, so that its memory is bounded. */
export const INDEX_PROBLEMS_LISTED_MAX = 100;

// ------------------------------------------------------------ Queues and consumer groups

/** The longest name of a queue or a consumer group. With its prefix, it must fit into the name of a keyspace. */
export const QUEUE_NAME_BYTES_MAX = 56;
/**
 * The number of shards of every queue. It is part of the stored format. A cluster with the default number of
 * partitions has one shard in each, so a transaction can always send to a partition that it writes anyway.
 */
export const QUEUE_SHARDS = 12;
/** The longest `group` of a message. It is stored in several rows of each message. */
export const MESSAGE_GROUP_BYTES_MAX = 256;
/** The longest `key` of a message. Only its hash is stored, but it must fit into a URL. */
export const MESSAGE_KEY_BYTES_MAX = 1_024;
/** The most schedules of a queue, because every consumer follows them all. Concurrent creations can exceed it. */
export const SCHEDULES_MAX = 1_000;
/** The longest name of a schedule. It is stored in each of its messages. */
export const SCHEDULE_NAME_BYTES_MAX = 128;
/** The longest cron expression. It has room for a list of all minutes and all hours. */
export const CRON_BYTES_MAX = 512;
/** A schedule's `catchUp` applies once it is this far behind. A failover or a restart of a worker takes less. */
export const SCHEDULE_MISSED_MS = 60_000;
/** The default `claimMs`: the time after which the message of a silent worker is delivered again. */
export const CLAIM_MS = 30_000;
/** The range of `claimMs`. A shorter claim could not be extended across a failover. */
export const CLAIM_MS_MIN = 1_000;
export const CLAIM_MS_MAX = 12 * 3_600_000;
/**
 * The default `leaseMs`: the time after which the partitions of a consumer group's silent process pass to the
 * others. Its range is that of a lease.
 */
export const GROUP_LEASE_MS = 10_000;
/** The highest `concurrency`: the number of handlers that one worker or consumer runs at a time. */
export const CONSUMER_CONCURRENCY_MAX = 4_096;
/** A dead letter keeps this many characters of its error. */
export const DEAD_LETTER_ERROR_LENGTH_MAX = 2_000;
/** A dead letter or a log entry keeps this many characters of an error's stack, fields and causes. */
export const DEAD_LETTER_DETAILS_LENGTH_MAX = 8_000;
/** The highest `handlerTimeoutMs` and `graceMs`. The timers of Node.js cannot wait much longer. */
export const HANDLER_WAIT_MS_MAX = 24 * 86_400_000;
/** After its grace period, a closing worker waits at most this long for the cluster to take its messages back. */
export const GIVE_BACK_MS = 5_000;
/**
 * A worker waits this long before it makes a dead letter of an expired claim, so that the claim's own worker can
 * reconnect after an outage.
 */
export const LAST_CLAIM_WAIT_MS = 5_000;
/**
 * A consumer group's lag is counted up to this number in each partition, because counting reads the log. Beyond
 * it, `isLagExact` is false.
 */
export const GROUP_LAG_COUNTED_MAX = 10_000;

// ------------------------------------------------------------ Load

/**
 * Maximum number of operations that an SDK client has in flight, and maximum total bytes of their keys and
 * values. Further operations are queued.
 */
export const CLIENT_IN_FLIGHT_MAX = 1_024;
export const CLIENT_IN_FLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/**
 * The default `waitingBytesMax`, which limits the total bytes of an SDK client's queued operations. It also limits
 * a client's unfinished sends to one queue. Beyond it, calls fail with OVERLOADED.
 */
export const CLIENT_WAITING_BYTES_MAX = 256 * 1024 * 1024;
/**
 * Bytes charged for each queued client operation in addition to its key and value: roughly the memory of one
 * call.
 */
export const CLIENT_CALL_BYTES = 1024;
/**
 * Maximum number of an SDK client's transactions and updates that use the cluster at once. Four with the option
 * `coalesce` count as one. Further ones are queued.
 */
export const CLIENT_TRANSACTIONS_RUNNING_MAX = 1_024;
/**
 * Bytes charged for each queued transaction or update in addition to its keys and values. Their total is limited by
 * `waitingBytesMax`, separately from that of other calls.
 */
export const CLIENT_TRANSACTION_BYTES = 5 * 1024;
/**
 * The values that the functions of a client's waiting transactions may have read and written. Beyond this, a function
 * starts only when its transaction can run, instead of during its call.
 */
export const CLIENT_HELD_BYTES_MAX = 256 * 1024 * 1024;
/**
 * The defaults of `operationsMax` and `operationBytesMax` if only the other is set: the open operations, and the
 * total bytes of their keys and values, of a client that does not queue operations. Beyond these, calls fail with
 * OVERLOADED.
 */
export const CLIENT_OPERATIONS_MAX = 32_768;
export const CLIENT_OPERATION_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum number and total bytes of unanswered requests on one node, across all streams. Beyond these,
 * requests are refused with OVERLOADED.
 */
export const NODE_REQUESTS_MAX = 16_384;
export const NODE_REQUEST_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum number and total bytes of unanswered requests on one router, and maximum number that it has open at
 * any one node.
 */
export const ROUTER_REQUESTS_MAX = 16_384;
export const ROUTER_REQUEST_BYTES_MAX = 64 * 1024 * 1024;
export const ROUTER_NODE_REQUESTS_MAX = 8_192;
/**
 * Maximum bytes of requests, across all streams of a server, that wait because their connections exceed their
 * fair share of the server's capacity. Beyond this limit, requests are refused with OVERLOADED.
 */
export const SERVER_WAITING_BYTES_MAX = 64 * 1024 * 1024;
/** Maximum number of streams per connection. */
export const CONNECTION_STREAMS_MAX = 256;
/**
 * The default `--clients-max`: the streams of clients on one node or router. It is a third of this with TLS, and lower if
 * memory or file descriptors are short (see [Clients](#clients)).
 */
export const SERVER_STREAMS_MAX = 12_288;
/** The fraction of `--clients-max` from which health reports `clients_near_limit`. */
export const CLIENTS_WARNING_FRACTION = 0.9;
/** The connections that a server accepts beyond `--clients-max`, for nodes, routers, probes, unary calls and handshakes. */
export const RESERVED_CONNECTIONS = 2_048;
/**
 * Maximum number of streams, and of unary calls, of nodes and routers that have no certificate. It is apart from the
 * limits of clients. Those with a certificate have no limit.
 */
export const PLAIN_MEMBER_SLOTS_MAX = 1_024;
/** Maximum number of unary calls that one server handles at a time. Administrative calls have a separate limit of this size. */
export const UNARY_IN_FLIGHT_MAX = 1_024;
/**
 * Maximum unsent reply bytes across all request streams and unary calls of one server. Near this limit,
 * replies that carry values are replaced by OVERLOADED errors.
 */
export const SERVER_REPLY_BYTES_MAX = 128 * 1024 * 1024;
/**
 * The budget from which the TLS connections of a node's, router's or gateway's clients raise their limits on the bytes that they send
 * at a time. Node.js keeps up to twice a connection's limit in buffers until it closes. Once the budget is spent, further connections
 * send in smaller pieces, and so more slowly.
 */
export const TLS_SEND_BUFFER_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum number of read views that a node keeps open, and how long an unused one is kept. The store cannot free
 * the data that an open view shows.
 */
export const READ_VIEWS_MAX = 256;
export const READ_VIEW_IDLE_MS = 60_000;
/**
 * Maximum number of watch requests for a single range that wait for changes on a node, such as those of backups, links
 * and gRPC clients. It is half of what a router may have open at a node. Further ones are answered at once.
 */
export const WATCHES_WAITING_MAX = 1_024;
/**
 * Maximum memory of the subscriptions on one node, which serve the SDK's watches, workers and consumers. Each distinct
 * range of a client takes about 850 bytes on every node. Beyond this limit, further watches poll every 200 ms. The open requests
 * of subscriptions may take as much on a router, and half as much on a node.
 */
export const SUBSCRIPTION_BYTES_MAX = 128 * 1024 * 1024;
/** Maximum number of key ranges in one watch request. A client sends as many requests as it needs. */
export const SUBSCRIPTION_RANGES_MAX = 4_096;
/** The retry delay returned with an OVERLOADED error, before jitter. */
export const OVERLOADED_RETRY_AFTER_MS = 50;

/**
 * The memory within which a node stays (guarantee G9), as set with `ringkeep node --memory`. By default, 320 MiB of it cache
 * the store's tables. A smaller budget shrinks these caches by the difference, and a larger one gives them three
 * quarters of it.
 */
export const NODE_MEMORY_BYTES = { min: 768 * 1024 ** 2, default: 1024 ** 3, max: 16 * 1024 ** 3 } as const;

// ------------------------------------------------------------ Large values

/** Maximum number of concurrent value reads from a node's store. At most half of libuv's threads serve them. */
export const STORE_READS_MAX = 64;
/** The store starts no further read of a large value while its running ones have this size. */
export const LARGE_READ_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Maximum number of pages of scans, views and snapshots that a node reads at a time. Even the smallest page can
 * hold a large value.
 */
export const PAGE_READS_MAX = 64;
/**
 * Maximum number of a node's concurrent WAL reads, for followers and watches. When a node returns, all its
 * partitions catch up at once.
 */
export const WAL_READS_MAX = 32;
/**
 * Maximum size of the values that a node has read for entries that are not committed yet, such as renewals.
 * Further ones are read again later.
 */
export const PREFETCHED_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Maximum size of the values that renewals, transactions and idempotent writes have copied, and that wait for the
 * store. A copied value is in memory up to four times.
 */
export const REWRITTEN_BYTES_MAX = 32 * 1024 * 1024;
/** Maximum size of the received parts of replicas that wait for the store. */
export const SNAPSHOT_WRITE_BYTES_MAX = 64 * 1024 * 1024;

// ------------------------------------------------------------ Shares of users

/**
 * A user may hold up to this many times as much of a server's requests, unary calls or waiting watches as remains
 * free. A single user can thus use 7/8 of each limit, and n busy users get 7/(7n + 1) each.
 */
export const USER_SHARE_FACTOR = 7;

// ------------------------------------------------------------ Clusters

/**
 * Default and maximum number of partitions of a new cluster; the minimum is 1. The default is based on
 * measurements (docs/verify/benchmarks.md). Choose about four partitions for every node. Splits can double the number
 * later, as long as it stays within the maximum.
 */
export const PARTITIONS_DEFAULT = 12;
export const PARTITIONS_MAX = 4096;
/** The size of the median partition above which a split is recommended, or started automatically. */
export const SPLIT_SIZE_BYTES = { min: 1024 ** 2, default: 4 * 1024 ** 3, max: 1024 ** 4 } as const;
/** The requests per second of the median partition above which a split is recommended, or started automatically. */
export const SPLIT_LOAD = { min: 1, default: 2_000, max: 10_000_000 } as const;
/** The size or load must stay above its threshold for this long, because a split cannot be undone. */
export const SPLIT_AFTER_MS = 600_000;
/** With this many partitions per node, size or load leads to no further split: the cluster needs more nodes instead. */
export const SPLIT_PARTITIONS_PER_NODE = { size: 16, load: 4 } as const;
/** Default and maximum replication factor: the number of nodes that hold each partition. */
export const REPLICATION_FACTOR_DEFAULT = 3;
export const REPLICATION_FACTOR_MAX = 7;
/**
 * Maximum number of keyspaces with their own default acknowledgement level. The whole list is pushed to every
 * node.
 */
export const ACK_KEYSPACES_MAX = 256;
/**
 * The disk reserve. A node refuses writes other than deletes when its free disk space falls below this, so that
 * neither the WAL nor the store runs into a full disk unexpectedly.
 */
export const DISK_RESERVE_BYTES = 192 * 1024 * 1024;
/**
 * The smallest part of the disk reserve that deletes and expiry leave free. They leave more if a compaction of the store
 * needs more.
 */
export const DISK_FLOOR_BYTES_MIN = 64 * 1024 * 1024;
/**
 * After a leader's disk has become full, the SDK retries refused writes for at most this long, provided that
 * other voters have the space to take over.
 */
export const DISK_FULL_HANDOVER_MS = 3_000;
/**
 * The `retryAfterMs` with which a DISK_FULL error announces that another voter is about to take over. The SDK does
 * not retry the error if it has any other value.
 */
export const DISK_FULL_HANDOVER_RETRY_MS = 100;
/**
 * A node accepts replica transfers only while its free disk space is at least this multiple of
 * DISK_RESERVE_BYTES. A transfer that does not fit is thus aborted before the node starts refusing client
 * writes.
 */
export const TRANSFER_RESERVE_FACTOR = 2;
/**
 * The garbage that may remain in a node's value log after a purge, as a share of its live bytes. At this share, freeing
 * a byte takes up to seven rewritten ones, and typically three.
 */
export const PURGE_GARBAGE_SHARE = 0.15;
/**
 * Stored values of at least this size, including their row header, are kept in the value log. For smaller ones,
 * the extra work outweighs the gain.
 */
export const VALUE_LOG_BYTES_MIN = 1_024;
/**
 * The value log compresses values of up to this size, including their row header. Larger ones would hold up the event
 * loop, and their reads are limited by their size on disk.
 */
export const COMPRESSED_VALUE_BYTES_MAX = 128 * 1024;
/**
 * WAL bytes that a node retains for watches, and for followers that return after an absence. All its partitions
 * share them. For a voter that is further behind, a node retains more while that is smaller than the snapshots.
 */
export const WAL_RETENTION_BYTES = 256 * 1024 * 1024;
/**
 * Additional WAL bytes that a node retains for a replica transfer, from the moment the snapshot is opened
 * until the receiving replica has caught up from the log. With transfers and writes at 16 MiB/s each, this is
 * enough for replicas of 4 GiB. Above half of the limit, writes to the partition are throttled. Above the
 * limit, the receiver needs a new snapshot. The log that is retained for an absent voter has the same limit.
 */
export const WAL_TRANSFER_RETENTION_BYTES = 4 * 1024 ** 3;
/**
 * Range of `rebalance --rate`, the bandwidth for replica moves, in bytes per second per node and direction. At the
 * minimum, with MOVES_PER_NODE_MAX concurrent moves, each move waits four seconds for a snapshot chunk of 256 KiB.
 * The maximum exceeds the speed of any disk or network, so it means unlimited.
 */
export const MOVE_BYTES_PER_SECOND_MIN = 1024 * 1024;
export const MOVE_BYTES_PER_SECOND_MAX = 16 * 1024 ** 3;
/** Highest `rebalance --per-node`: the number of replica moves that a node takes part in at a time. */
export const MOVES_PER_NODE_MAX = 16;
/**
 * Range of `rebalance --lost-after`, the time after which an unresponsive node counts as lost, in seconds. 0 means
 * never. The minimum is longer than a restart takes; the maximum is a sanity limit.
 */
export const LOST_AFTER_S_MIN = 5;
export const LOST_AFTER_S_MAX = 30 * 86_400;
/** Interval between a partition's scrubs, which compare its replicas by hash. */
export const SCRUB_INTERVAL_MS = 6 * 3_600_000;
/**
 * Combined read rate of all scrubs of a node. It allows about 160 GiB to be scrubbed every SCRUB_INTERVAL_MS.
 */
export const SCRUB_BYTES_PER_SECOND = 8 * 1024 * 1024;
/**
 * Number of manually requested scrubs whose status a process remembers. Beyond it, the oldest is forgotten.
 */
export const MANUAL_SCRUBS_MAX = 64;
/**
 * The number of routers that a cluster remembers. It bounds the cluster record if routers come and go under
 * ever new ids. Beyond it, the routers that have been missing longest are forgotten.
 */
export const ROUTERS_REMEMBERED_MAX = 256;

// ------------------------------------------------------------ Hot keys

/**
 * Maximum number of salted keys (hot keys whose load is spread over other partitions) per partition. It is small
 * because the list of these keys is written with every store batch of the partition. Salting a further key fails
 * with UNAVAILABLE.
 */
export const SALTS_MAX = 16;
/**
 * Maximum number of in-memory copies of one hot key that the leaders of other partitions serve reads from.
 */
export const SALT_COPIES_MAX = 8;
/** The number of copies that `ringkeep salt` and the gateway create unless they are told otherwise. */
export const SALT_COPIES_DEFAULT = 2;
/**
 * At this read rate of one key, a node automatically salts the key: it spreads the reads over copies on other
 * partitions' leaders. Below this rate, one CPU serves the key more efficiently than several together.
 */
export const SALT_READS_PER_SECOND = 10_000;
/**
 * Maximum number of other partitions' hot-key copies that one leader holds, and maximum total bytes of such copies
 * per node. Beyond these, a key is read from its own partition or from its other copies.
 */
export const COPIES_HELD_MAX = 256;
export const COPIES_HELD_BYTES_MAX = 32 * 1024 * 1024;
/**
 * A router or client caches where the copies of hot keys are served. These are the maximum number of keys in that
 * cache, and how long a cache entry stays valid after the partition that owns the key has reported it. A key that
 * is not in the cache is read from its own partition.
 */
export const SALT_HINTS_MAX = 1_024;
export const SALT_HINT_MS = 3_000;
/** The maximum and default number of keys and partitions in a hot-key report. */
export const HOT_REPORTED_MAX = 1_000;
export const HOT_REPORTED_DEFAULT = 10;

// ------------------------------------------------------------ Failover and recovery

/**
 * A leader that has not heard from a quorum for this long stops acknowledging writes at durability `leader`,
 * which need only its own fsync.
 */
export const LEADER_ACK_LEASE_MS = 1_000;
/**
 * A leader without quorum contact for this long refuses new writes, before appending them, and new reads with
 * NO_QUORUM.
 */
export const QUORUM_LOST_MS = 2_000;
/**
 * In a failover, once a quorum of voters has answered the Seal message that ends the old epoch, the
 * controller waits this long for the remaining replicas before it chooses the new leader. This is the grace
 * period in docs/concepts/guarantees.md, G3. It is longer for a restarted leader whose node has many replicas.
 */
export const SEAL_GRACE_MS = 150;
/**
 * Duration of the controller's lease in etcd. It is the shortest that etcd grants with its default election
 * timeout.
 */
export const CONTROLLER_LEASE_SECONDS = 2;
/**
 * After losing the connection to its controller, a node waits this long before it accepts a controller that
 * uses a different topology store. This is enough time for the original router to restart.
 */
export const TOPOLOGY_STORE_SWITCH_DELAY_MS = 3_000;
/**
 * A node is ready (`GET /readyz`) only if each of its followers has the entries that were committed this long ago. It
 * spans several idle heartbeats, so that a late one does not change the verdict.
 */
export const READY_LAG_MS = 3_000;
/** Time allowed for a graceful shutdown, after which the process exits anyway. */
export const DRAIN_MS = 5_000;
/**
 * Log time that is ahead of the cluster's time by at most this stands still until the clock has caught up. Two leaders
 * that both agree with the majority can differ by this much.
 */
export const LOG_AHEAD_MS_MIN = 1_000;
/** While log time is ahead, an idle leader appends an entry at this interval, so that a restart loses no more of it. */
export const LOG_AHEAD_TICK_MS = 5_000;
/**
 * How far a log index jumps beyond the highest one that is known. No partition gets this far unobserved: it
 * takes a year at 35,000 writes a second.
 */
export const INDEX_JUMP_GAP = 2 ** 40;
/**
 * How far a cluster's log indexes must be above a backup's for a restore to trust its fencing tokens, because the
 * backed-up cluster has issued more tokens after the backup.
 */
export const RESTORE_VERSION_MARGIN = INDEX_JUMP_GAP / 2;
/** The versions of a promoted standby are at least this far above those of its former primary. No term issues so many. */
export const TERM_VERSION_GAP = INDEX_JUMP_GAP / 4;
/**
 * A standby's versions are this many index jumps above its primary's, so they stay higher even if the primary is recovered three
 * times while the link is down.
 */
export const STANDBY_VERSION_GAPS = 4;
/** The highest index from which a log may jump. The dedup table stores twice an index as a safe integer. */
export const INDEX_JUMP_FROM_MAX = 2 ** 51;
/** How long the SDK waits for an index jump by default. A survivor may first have to replay and sync its store. */
export const RECOVERY_TIMEOUT_MS = 120_000;

// ------------------------------------------------------------ Sick nodes

/**
 * A disk counts as stalled once an fsync has not returned for this long. That leaves time for a failover within
 * the 3 s of guarantee G13.
 */
export const DISK_STALL_MS = 1_500;
/** A link between two nodes counts as cut after this long without a message. An idle node sends two a second. */
export const CONNECTION_SILENCE_MS = 1_000;
/** A disk, process or link counts as stalled or slow only if its delay is at least this many times that of the others. */
export const SLOW_RATIO = 4;
/** Slowness counts once it has lasted this long, so that a compaction or a garbage collection moves no leader. */
export const SLOW_FOR_MS = 4_000;
/** A disk whose fsyncs take less than this is never slow. A spinning disk stays below it. */
export const SLOW_FSYNC_MS = 50;
/** A process whose event loop pauses for less than this on average is never slow. */
export const SLOW_PAUSE_MS = 25;
/** A link within a zone whose round trip is shorter than this is never slow. */
export const SLOW_CONNECTION_MS = 50;
/**
 * A link between zones is never slow unless its round trip exceeds the link's own normal one by this much, and is
 * twice as long.
 */
export const SLOW_ZONE_CONNECTION_MS = 150;
/** A sick node is trusted again once it has been well for this long. The time doubles with each relapse. */
export const PROBATION_MS = 10_000;
/** The longest time for which a node that was often sick must be well before it is trusted again. */
export const PROBATION_MS_MAX = 600_000;
/** A node's relapses are forgotten once it has been trusted for this long. */
export const RELAPSE_MEMORY_MS = 1_800_000;

// ------------------------------------------------------------ Backups

/**
 * WAL bytes that a node retains beyond WAL_RETENTION_BYTES for a backup service that is behind, unless `ringkeep
 * node --wal-archive-bytes` is set. All its partitions share them. At 1 MB/s of writes per node, counting those to
 * its followers, they cover an outage of the service of more than an hour. A node retains none while it has less
 * than twice the disk reserve free. Beyond the limit, it logs `archive_log_dropped` and drops its oldest log, so
 * the archive may get a gap.
 */
export const WAL_ARCHIVE_RETENTION_BYTES = 4 * 1024 * 1024 * 1024;
/** The uncompressed size at which a backup ends a file of rows or changes. Only segments of the archive may grow beyond it. */
export const BACKUP_FILE_BYTES = 2 * 1024 * 1024;
/**
 * The segments of the archive grow up to this size while their uploads hold the service back. A command decodes one
 * at a time. That takes up to about 150 MiB of memory, for a segment of 250,000 tiny puts.
 */
export const BACKUP_SEGMENT_BYTES_MAX = 16 * 1024 * 1024;
/** A restore or an incremental backup sorts this many bytes of changes in memory, and the rest in temporary files. */
export const BACKUP_SORT_BYTES = 16 * 1024 * 1024;
/** A partition is copied in full once it has this many layers, because a restore reads all of them side by side. */
export const BACKUP_LAYERS_MAX = 30;
/**
 * An incremental backup takes its changes from the archive only if that is at most this far behind, because it reads
 * the rest from the nodes' logs.
 */
export const BACKUP_ARCHIVE_AGE_MS_MAX = 5 * 60_000;
/**
 * Once the last comparison with the nodes is this old, a backup from the archive is followed by one that compares all
 * keys. That corrects the keys of a rollback that the archive has not noticed.
 */
export const BACKUP_COMPARE_EVERY_MS = 24 * 3_600_000;
/** How long a backup or restore retries one request. It outlasts a failover and the restart of a router. */
export const BACKUP_REQUEST_TIMEOUT_MS = 60_000;
/** How often the service stores the changes that it has read. With the upload, it keeps the lag below 10 s. */
export const BACKUP_ARCHIVE_INTERVAL_MS = 5_000;
/** The archive of a standby that is further behind its primary does not count as having that moment. A link needs about 1 s. */
export const BACKUP_STANDBY_LAG_MS = 5_000;
/** How often the service stores a segment while nothing changes. It stays well below ARCHIVE_LAG_WARNING_MS. */
export const BACKUP_IDLE_INTERVAL_MS = 30_000;
/** How long a stopping service archives the last writes. Docker kills a process after 10 s, and `deploy`'s units after 15 s. */
export const BACKUP_STOP_MS = 9_000;
/** An unfinished backup can be resumed for this long after its last progress. `prune` removes it after twice that. */
export const BACKUP_RESUME_MS = 12 * 3_600_000;
/** The minimum length of an encryption key, which is text. */
export const BACKUP_KEY_CHARACTERS_MIN = 16;
/**
 * Backup targets with a service. Each reads the whole log, and the slowest determines how much of it is kept. A
 * further service's report is refused until you run `ringkeep backup forget`.
 */
export const BACKUP_SERVICES_MAX = 4;
/** Backup targets that the cluster's record lists. A further one replaces the oldest that has no service. */
export const BACKUP_TARGETS_MAX = 8;
/** Characters of a backup target's location, and of a service's error, that the cluster keeps for display. */
export const BACKUP_TEXT_LENGTH_MAX = 1_024;
/** A backup report may be this far ahead of the controller's clock. A later time would hide a late backup. */
export const BACKUP_CLOCK_AHEAD_MS_MAX = 3_600_000;
/** A replica move does not wait for an archive that has made no progress for this long. */
export const ARCHIVE_STALLED_MS = 5 * 60_000;
/**
 * The longest time that one replica move waits for the archives: `all` while all make progress, and `some` while
 * one has stalled, which hides whether the others have passed the new replica's snapshot.
 */
export const ARCHIVE_MOVE_WAIT_MS_MAX = { all: 3_600_000, some: 60_000 } as const;
/** Standbys of one primary. Each reads all logs. */
export const STANDBYS_MAX = 4;
/** Regions that share keyspaces. Every read of a shared key reads one row for each of them. */
export const REGIONS_MAX = 8;
/** A key of a shared keyspace. The stored key also has the keyspace's name, and that of a conflict a region and an id. */
export const SHARED_KEY_BYTES_MAX = KEY_BYTES_MAX - 128;
/** A value of a shared keyspace must be this much smaller than the cluster's limit, to leave room for its version vector. */
export const SHARED_ROW_OVERHEAD_BYTES = 512;
/** A conflicting value that a put or a delete of a shared key has overwritten is kept for this long. */
export const SHARED_CONFLICT_MS = 7 * 24 * 3_600_000;
/** Characters of a linked cluster's name, and of what a link waits for, that the cluster keeps for display. */
export const LINK_TEXT_LENGTH_MAX = 1_024;
/** Rows in one step of a link, besides the position row. Steps are sequential, so only large ones keep up with a busy source. */
export const LINK_STEP_ROWS_MAX = 4 * BATCH_OPERATIONS_MAX;
/** Bytes of keys and values in one step of a link. There is room for the largest transaction and the position row. */
export const LINK_STEP_BYTES_MAX = BATCH_BYTES_MAX + 1024 * 1024;
/** The service of a link reports every second. After this long without a report, the link's lag is taken to grow. */
export const LINK_SILENT_MS = 5_000;
/** A link holds writes back for at most this long to keep their order with those of a partition that does not answer. */
export const LINK_ORDER_WAIT_MS = 5_000;
/** A switch-over reopens the primary if the standby has not caught up within this time. */
export const SWITCH_OVER_WAIT_MS = 30_000;
/** Consumer groups get this long to handle their last changes in a switch-over, while nobody else can write. */
export const GROUP_DRAIN_MS = 10_000;
/** A link that is further behind than this, or whose service is silent for longer, makes the cluster degraded. */
export const LINK_LAG_WARNING_MS = 60_000;
/** A change of roles counts as stuck after this long. By then, a switch-over has ended or was cancelled. */
export const ROLE_CHANGE_WARNING_MS = 60_000;
/** How long a request to a backup target is retried after its first error. It outlasts the restart of a server. */
export const TARGET_RETRY_MS = 60_000;
/**
 * An S3 request is repeated if its connection is silent for this time. The whole request has no limit, so that a
 * slow link can still carry a large file.
 */
export const S3_TIMEOUT_MS = 30_000;
/** How often the keys in an AWS credentials file are read again, so that a service notices their rotation. */
export const S3_KEYS_REREAD_MS = 60_000;

// ------------------------------------------------------------ Imports

/**
 * Maximum size of one record in an import file if `--key` names a field other than `key`: the largest value,
 * plus room for the surrounding fields. All other imports use IMPORT_ROW_BYTES_MAX.
 */
export const IMPORT_LINE_BYTES_MAX = VALUE_BYTES_CEILING + 1024;
/**
 * Maximum size of one record in an import that may restore exported rows, that is, without `--key` or with
 * `--key key`. An exported row holds the value as JSON, at worst 7.5 times its size, and also in base64.
 */
export const IMPORT_ROW_BYTES_MAX = 9 * VALUE_BYTES_CEILING;
/** A cluster remembers for this long which lost transactions it has imported, so that a repeated import skips them. */
export const LOST_RECEIPT_MS = 30 * 24 * 3_600_000;
/**
 * Maximum number of keys that an import remembers in order to count overwritten records. Their hashes take
 * 32 MB. A larger input is imported completely, but the count is then a lower bound.
 */
export const IMPORT_KEYS_TRACKED_MAX = 3_000_000;

// ------------------------------------------------------------ Views

/**
 * Maximum memory that a node's open read views, scrubs and outgoing snapshots may together keep from being freed.
 * Each of them holds on to one to three memtables. One read view that is opened under a heavy write load retains
 * up to about 50 MiB.
 */
export const VIEW_MEMORY_BYTES_MAX = 192 * 1024 * 1024;
/**
 * Maximum size of the obsolete table files that a node's open read views, scrubs and outgoing snapshots may
 * together keep from being deleted. If the store is larger than this, the limit is the store's size instead, so
 * that large partitions can be scrubbed and moved under load. When the disk is nearly full, the limit is half of
 * the space that would be available for writes without the views.
 */
export const VIEW_DISK_BYTES = 1024 * 1024 * 1024;

// ------------------------------------------------------------ Deduplication

/**
 * How long a partition's deduplication table remembers a client after that client's last write, measured by
 * the timestamps of the log entries. A write that is retried within this time takes effect only once
 * (docs/concepts/guarantees.md, G4).
 */
export const SESSION_WINDOW_MS = 10 * 60_000;
/**
 * The deduplication window: the most writes that a client sends to a partition, counted from its oldest unfinished
 * write. At most half that many may be unfinished at the same time. Further writes wait in the client.
 */
export const SESSION_SEQUENCES_MAX = 4096;
/**
 * Maximum number of clients that a partition's deduplication table holds in memory. Further clients get
 * OVERLOADED until the leader has archived idle sessions.
 */
export const SESSIONS_MAX = 20_000;
/**
 * Maximum number of requests in a partition's deduplication table, across all clients. A snapshot must carry
 * the table in one message.
 */
export const REQUESTS_REMEMBERED_MAX = 500_000;
/**
 * Maximum total size of a node's deduplication tables, which is enough for about 140,000 client records. Beyond
 * this size, only a table below 1.5 times its equal share accepts further clients.
 */
export const SESSION_BYTES_MAX = 64 * 1024 * 1024;
/**
 * The fraction of SESSIONS_MAX, REQUESTS_REMEMBERED_MAX or SESSION_BYTES_MAX above which a leader moves the
 * least recently used deduplication sessions to the store. The remainder absorbs bursts of new clients.
 */
export const SESSION_ARCHIVE_THRESHOLD = 0.75;

// ------------------------------------------------------------ On the wire

/**
 * Maximum size of a gRPC message in either direction: enough for the largest configurable value inside a batch. A
 * larger message closes the stream.
 */
export const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Maximum estimated size of a single request or reply. A larger one is refused before it is sent, because the
 * transport would close the stream.
 */
export const ITEM_BYTES_MAX = MESSAGE_BYTES_MAX - 4096;
/** Maximum number of items, such as requests or replies, that a receiver accepts in one message. */
export const MESSAGE_ITEMS_MAX = 16_384;
/**
 * Maximum number of requests on one stream that have not yet received their final reply. The server announces this
 * limit to the client in its Welcome message. At the limit, it stops reading from the stream.
 */
export const STREAM_IN_FLIGHT_MAX = 2048;
/** A scan page ends once its rows reach this size. */
export const SCAN_BYTES_MAX = 1024 * 1024;
/** Maximum number of rows in a scan page, because a page is decoded in one synchronous step. */
export const SCAN_ROWS_MAX = 16_384;
/**
 * A reply to a coalesced request of gets ends with the value that makes it reach this size. The SDK requests the
 * remaining values one by one.
 */
export const COALESCED_REPLY_BYTES_TARGET = 512 * 1024;
/** The longest that one watch request waits for changes. */
export const WATCH_WAIT_MS_MAX = 60_000;
/**
 * The longest that a watch request waits once the log has grown by entries that do not concern it. The empty
 * reply advances the watch's position. A shorter time would cost more requests on a busy partition, and with a
 * longer one, a busy node could discard the entries at that position.
 */
export const WATCH_PROGRESS_MS = 1_000;
/**
 * The concurrent quorum reads of a partition share one probe message, which asks the other voters about their
 * keys. These are the maximum number of keys in that message, and their maximum total bytes.
 */
export const PROBE_KEYS_MAX = 1_024;
export const PROBE_BYTES_MAX = 256 * 1024;
/** Exact length of a client id, and maximum length of the other ids in a hello message. */
export const CLIENT_ID_BYTES = 16;
export const HELLO_ID_LENGTH_MAX = 256;
/**
 * Highest codec tag, the number stored with a value that says how the value is encoded. The tag takes one
 * byte.
 */
export const CODEC_TAG_MAX = 255;
/**
 * The default of `connectTimeoutMs` and `--connect-timeout`: how long a client waits for the server's welcome
 * message after opening a stream, unless that message is still arriving. With the default, an established TCP connection
 * gets twice as long after a failed attempt, or three times with TLS.
 */
export const CONNECT_TIMEOUT_MS = 3_000;
/** Highest configurable connect timeout. It is a sanity limit. */
export const CONNECT_TIMEOUT_MS_MAX = 60_000;
/**
 * How long a server waits for the hello message, and how long a connection to a TLS port may stay unauthenticated.
 * The time starts again once, after the server's first check of a password or of an identity provider's token.
 */
export const HELLO_TIMEOUT_MS = 5_000;
/**
 * Maximum size of a password or token as sent. It is large because identity providers put long group lists
 * into their tokens.
 */
export const AUTHORIZATION_BYTES_MAX = 16 * 1024;
/**
 * Maximum number of unauthenticated connections to a TLS port. A further connection closes the oldest one. Those that
 * have sent a whole TLS hello and wait for the server to begin their handshake do not count, and are closed after 10 s.
 */
export const HANDSHAKES_MAX = 1_024;
/**
 * Maximum bytes that all unauthenticated connections together may have sent, enough for a message of the
 * maximum size. Beyond it, the connection that has sent the most is closed.
 */
export const UNAUTHENTICATED_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Maximum number of connections to a TLS port that stay open without credentials because they check its health.
 * Each load balancer instance needs one. A further connection closes the oldest one. They have no time limit, and
 * together may have sent another UNAUTHENTICATED_BYTES_MAX.
 */
export const HEALTH_CONNECTIONS_MAX = 256;
/**
 * Maximum size of an administration, health or reflection request. It is limited because such requests are
 * decoded before the caller is authenticated. The largest legitimate one contains the access policy.
 */
export const ADMIN_REQUEST_BYTES_MAX = 512 * 1024;

// ------------------------------------------------------------ Users and credentials

/**
 * Maximum size of the access policy. Users, roles and tokens form one document in the cluster's record in the
 * topology store. That record must fit into one etcd request together with a plan of replica moves.
 */
export const POLICY_BYTES_MAX = 256 * 1024;
/**
 * Revocations may take the policy this far beyond POLICY_BYTES_MAX, about a hundred of them. Otherwise the thief
 * of an administrator's certificate could prevent its revocation by filling the policy.
 */
export const REVOCATION_RESERVE_BYTES = 16 * 1024;
/**
 * The number of removed users that the access policy remembers by name, and likewise of roles, providers and tokens.
 * They do not count towards POLICY_BYTES_MAX, so that a full policy never prevents a removal.
 */
export const REMOVALS_MAX = 128;
/** The length of a password, in bytes. */
export const PASSWORD_LENGTH = { min: 8, max: 1_024 };
/** Maximum length of the name of a user who has a password. */
export const USER_NAME_LENGTH_MAX = 64;
/** Maximum number of `ringkeep login` tokens per user. A further login revokes the oldest token. */
export const LOGINS_MAX = 16;
/**
 * Maximum size of a file or pipe with certificates, a key, a password or a token. A bundle of all public CAs
 * has less than 1 MiB, even in UTF-16.
 */
export const CREDENTIAL_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum size of a file with contexts, a key set, the description of a deployment or a checkpoint. */
export const TEXT_FILE_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum number of master keys that a process is given. A rotation needs two. */
export const MASTER_KEYS_MAX = 64;
/** Time for which a starting process waits for its `--master-key-command`. */
export const MASTER_KEY_COMMAND_MS = 30_000;
/**
 * Maximum number and size, in characters of JSON, of the signing keys in an identity provider's `--jwks-file`. The
 * size leaves room for the provider's other settings in a policy request, which may have 128 Ki characters.
 */
export const PROVIDER_KEYS_MAX = 256;
export const PROVIDER_KEYS_LENGTH_MAX = 120 * 1024;

// ------------------------------------------------------------ The gateway

/** The port on which a gateway listens by default. */
export const GATEWAY_PORT = 7480;
/**
 * Maximum size of a request's line and headers. It has room for a percent-encoded key, a token, and the
 * `Last-Event-ID` of a watch over PARTITIONS_MAX partitions. A larger request gets 431.
 */
export const GATEWAY_HEADER_BYTES_MAX = 64 * 1024;
/**
 * Maximum size of the JSON of a batch or transaction, which has room for BATCH_BYTES_MAX in base64. A larger one
 * gets 413.
 */
export const GATEWAY_BATCH_BYTES_MAX = 12 * 1024 * 1024;
/**
 * Maximum number of strings, commas, arrays and objects in a JSON body outside its values. The largest transaction has a
 * fraction of it. A body with more gets 413.
 */
export const GATEWAY_ENVELOPE_ITEMS_MAX = 131_072;
/** The gateway itself checks the rights and sizes of a body above this size, before it converts the values. */
export const GATEWAY_UNCHECKED_BYTES_MAX = 16 * 1024;
/** Maximum size of a JSON body that holds no values, such as a login. A larger one gets 413. */
export const GATEWAY_JSON_BYTES_MAX = 16 * 1024;
/**
 * Maximum size of the bodies of all requests and responses in progress. One caller may use half of it. Beyond it,
 * requests get 503.
 */
export const GATEWAY_BODIES_BYTES_MAX = 256 * 1024 * 1024;
/** Maximum size of the large changes that all watches are sending. One caller may use half of it. Further changes wait. */
export const GATEWAY_CHANGES_BYTES_MAX = 128 * 1024 * 1024;
/** The time within which a request's headers must arrive. A slower request gets 408. */
export const GATEWAY_HEADERS_TIMEOUT_MS = 10_000;
/**
 * The time within which a whole request must arrive, and a client must accept more of a response. A slower request
 * gets 408. A client that does not read is disconnected within twice this time.
 */
export const GATEWAY_TRANSFER_TIMEOUT_MS = 60_000;
/**
 * How long a gateway goes on serving after SIGTERM while its health checks fail, so that load balancers notice. `--drain`
 * changes it.
 */
export const GATEWAY_DRAIN_MS = 5_000;
/**
 * An idle connection is closed after this time. It is longer than the 60 s of common load balancers, and `--keep-alive`
 * changes it.
 */
export const GATEWAY_KEEP_ALIVE_MS = 75_000;
/**
 * Maximum number of requests that a connection may send ahead of the one that is being answered. Further ones get
 * 503.
 */
export const GATEWAY_PIPELINED_MAX = 32;
/**
 * Maximum number of open HTTP connections, or fewer if the limit on open files requires it. Further ones are closed. Event
 * streams and waits for messages get 503 once seven eighths are in use, which leaves the rest to other requests.
 */
export const GATEWAY_CONNECTIONS_MAX = 32_768;
/**
 * The default `--streams-max`: the open event streams, of watches and live figures. Each takes a connection and memory,
 * but the idle watches of one credential share their requests to the cluster. In a secure cluster, one user may have half
 * of them. Further ones get 503. The default is lower if they would take more than three quarters of the gateway's memory.
 */
export const GATEWAY_STREAMS_MAX = 20_480;
/** The memory that this default assumes for each stream. It is that of an idle watch over 12 partitions. */
export const GATEWAY_STREAM_BYTES = 72 * 1024;
/**
 * Maximum number of those streams that carry live figures, each of which asks the cluster every second. One user may have
 * half of them. Further ones get 503.
 */
export const GATEWAY_LIVE_STREAMS_MAX = 1_024;
/**
 * The default `--clients-max`: the pooled clients, one per credential. Each takes one of a router's streams. One
 * user may have half of them. Further credentials get 503.
 */
export const GATEWAY_CLIENTS_MAX = 256;
/** A pooled client is closed when no request has used it for this time. */
export const GATEWAY_CLIENT_IDLE_MS = 5 * 60_000;
/**
 * How long the gateway waits for a router's report about the cluster. A router itself waits up to 3 s for a node
 * that hangs, and a page should soon show that a router does.
 */
export const GATEWAY_ADMIN_TIMEOUT_MS = 4_000;
/** Maximum number of new credentials from one address that may wait to be verified. Further ones get 503. */
export const GATEWAY_LOGINS_WAITING_MAX = 64;
/** Maximum number of entries in a page of a scan or of dead letters. */
export const GATEWAY_PAGE_ENTRIES_MAX = 1_000;
/** A page of a scan ends with the entry that makes its JSON reach this size. */
export const GATEWAY_PAGE_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Maximum number of queues or consumer groups in a page of their list. Counting each takes dozens of scans. A page
 * ends early if counting is slow.
 */
export const GATEWAY_PAGE_QUEUES_MAX = 50;
/**
 * Maximum number of requests that receive messages at a time. They leave most connections to other requests. One
 * user may have half of them. Further ones get 503.
 */
export const GATEWAY_RECEIVES_MAX = 4_096;
/**
 * Maximum number of queues that a gateway receives from at a time, counted once for each credential. Each takes memory
 * for its QUEUE_SHARDS shards, but the idle queues of one credential share their requests to the cluster. One user may
 * have half of them. An idle one is dropped to make room, and otherwise the request gets 503.
 */
export const GATEWAY_RECEIVERS_MAX = 2_048;
/** A gateway follows a queue for this long after a request, so that the next request need not start again. */
export const GATEWAY_RECEIVER_IDLE_MS = 30_000;
/** The most messages that one HTTP request receives. Their values are in memory together. */
export const RECEIVE_MESSAGES_MAX = 32;
/**
 * An HTTP request receives no further message beyond this size, because it reads the values before it reserves
 * memory.
 */
export const RECEIVE_BYTES_TARGET = 256 * 1024;
/** The longest wait of an HTTP request for messages. Common proxies end a silent request after 30 s. */
export const RECEIVE_WAIT_MS_MAX = 20_000;

// ------------------------------------------------------------ The playground

/** The checked writes per second of the playground's load. The maximum leaves `up` time to supervise. */
export const PLAYGROUND_RATE = { min: 1, default: 200, max: 2_000 } as const;
/** The time after which the playground's load stops by itself. */
export const PLAYGROUND_LOAD_MS = { min: 1_000, default: 5 * 60_000, max: 15 * 60_000 } as const;
/** The number of keys that the playground's load writes in turn. A recheck reads all of them. */
export const PLAYGROUND_KEYS_MAX = 5_000;
/** The reads per second with which the playground's load checks all its keys again. */
export const PLAYGROUND_RECHECK_RATE = 1_000;
/** The gets per second of the hot key of the playground's load. */
export const PLAYGROUND_HOT_KEY_RATE = 1_000;
/** Maximum number of the load's requests in flight, for each of its writes, its reads and its hot key. */
export const PLAYGROUND_PENDING_MAX = 1_024;
/** The timeout of the load's checked writes and reads. */
export const PLAYGROUND_TIMEOUT_MS = 10_000;
/** The time after which the last check of a load gives up. It exceeds the longest fault of the console. */
export const PLAYGROUND_LAST_CHECK_MS = 2 * 60_000;
/** Maximum number of keys of missing writes that the playground names. */
export const PLAYGROUND_MISSING_KEYS_MAX = 10;
/** The lifetime of the token with which the link of `up --secure` signs in. */
export const PLAYGROUND_LOGIN_MS = 12 * 3_600_000;
/** The time for which the playground keeps a node killed or paused. */
export const PLAYGROUND_FAULT_MS = { min: 1_000, default: 8_000, max: 60_000 } as const;
/** The time for which the playground keeps a disk slow or hung. A slow disk takes several seconds to be noticed. */
export const PLAYGROUND_DISK_FAULT_MS = { ...PLAYGROUND_FAULT_MS, default: 20_000 } as const;
/** The time that the playground adds to each fsync of a slow disk. */
export const PLAYGROUND_SYNC_DELAY_MS = { min: 1, default: 400, max: 10_000 } as const;
/** Maximum number of requests that a gateway has relayed to `up`, and that `up` has not answered. */
export const PLAYGROUND_REQUESTS_MAX = 64;
/** The time for which a gateway or a command waits for an answer of `up`. A login may wait for slow nodes. */
export const PLAYGROUND_REPLY_MS = 30_000;
/** The default delay of `ringkeep fault delay`, in each direction. */
export const LINK_DELAY_MS = 200;
/** The most hours that `ringkeep fault --for` accepts. */
export const LOCAL_FAULT_HOURS_MAX = 24;
/** Maximum number of active faults of one `up`. */
export const LOCAL_FAULTS_MAX = 256;

// ------------------------------------------------------------ Health and monitoring

/** A request that takes at least this long enters the slow-request log, unless `--slow-request-ms` is set. */
export const SLOW_REQUEST_MS = 100;
/** The number of entries in a process's slow-request log, and the number that is reported by default. */
export const SLOW_REQUESTS_KEPT = 256;
export const SLOW_REQUESTS_REPORTED_DEFAULT = 20;
/** The default and the longest duration of a CPU profile. */
export const PROFILE_MS_DEFAULT = 10_000;
export const PROFILE_MS_MAX = 60_000;
/** A CPU profile has at most about this many samples. A long one samples less often than once per ms. */
export const PROFILE_SAMPLES_MAX = 10_000;
/** While a node records a CPU profile, the controller tolerates a silence of this length before it fails the node over. */
export const PROFILE_PAUSE_MS_MAX = 5_000;
/** The number of cluster events that a router keeps, and the number that is reported by default. */
export const EVENTS_KEPT = 1_000;
export const EVENTS_REPORTED_DEFAULT = 100;
/** A disk that is predicted to be full within this time makes the cluster `degraded`. */
export const DISK_FULL_WARNING_MS = 24 * 3_600_000;
/** A follower that is this far behind makes the cluster `degraded`. Bursts of writes cause far less lag. */
export const REPLICATION_LAG_WARNING_MS = 10_000;
/**
 * A running node that has not answered a leader for this long no longer counts as a working replica. It is ten
 * times the interval of an idle leader's heartbeats.
 */
export const FOLLOWER_SILENCE_WARNING_MS = 5_000;
/**
 * A disk counts as stalled if a WAL record has waited this long for its fsync, and a partition as unavailable if
 * it has entries to commit and commits none for this long. A busy disk takes a small fraction of it.
 */
export const WRITE_STALL_WARNING_MS = 5_000;
/** A transaction that has held locks for this long is a health problem. A failover of its home takes less. */
export const TRANSACTION_WAIT_WARNING_MS = 5_000;
/** Health checks mention repaired damage for this long, so that a daily check sees it. */
export const DAMAGE_NOTICE_MS = 24 * 3_600_000;
/** An etcd member that does not serve a read within this time, including the connection, counts as down. */
export const ETCD_PROBE_TIMEOUT_MS = 2_000;
/** The longest wait for a node's own status, when a command or a health check asks every node. */
export const NODE_STATUS_TIMEOUT_MS = 1_000;
/**
 * The longest wait for a router's status. It is longer than the 1 s for which the router itself waits for the
 * controller.
 */
export const ROUTER_STATUS_TIMEOUT_MS = 2_000;
/** A store batch that takes longer than this counts as slow. Typical batches take a few milliseconds. */
export const SLOW_BATCH_MS = 100;
/** Clocks that differ by more disagree, and get a warning. NTP keeps them within a few ms, so it is not working. */
export const CLOCK_DIFFERENCE_WARNING_MS = 500;
/** Warnings about a certificate start this long before it expires, but not before the last quarter of its lifetime. */
export const CERTIFICATE_WARNING_MS = 30 * 24 * 3_600_000;
/** A certificate that expires within this time, and within a tenth of its lifetime, makes the cluster `degraded`. Before that it is only a notice. */
export const CERTIFICATE_URGENT_MS = 7 * 24 * 3_600_000;
/** Health checks report a token at most this long before it expires. */
export const TOKEN_WARNING_MS = 7 * 24 * 3_600_000;
/** An archive that is this far behind makes the cluster `degraded`. It is normally at most 10 s behind. */
export const ARCHIVE_LAG_WARNING_MS = 60_000;
/** A new controller waits this long for a backup service's report before it judges by the stored progress. */
export const BACKUP_REPORT_GRACE_MS = 30_000;
/** A scheduled backup is late once the last one is older than one and a half intervals plus this time. */
export const BACKUP_LATE_MARGIN_MS = 3_600_000;
/** A task of the backup service that fails this often in a row is a health problem. */
export const BACKUP_FAILURES_MIN = 3;
/** If the cluster or the target is only unreachable, the task must also have failed for longer than a failover takes. */
export const BACKUP_OUTAGE_MS_MIN = 30_000;
/** A router that expects a backup service makes the cluster `degraded` once it has run this long without one. */
export const BACKUP_SERVICE_WAIT_MS = 2 * 60_000;
/**
 * A service's failure to start is forgotten after this time if another service works, as after a corrected location.
 * Supervisors restart a service more often.
 */
export const BACKUP_START_FAILURE_MS = 15 * 60_000;

// ------------------------------------------------------------ Doctor

/** Clocks that differ by more are an error, because a failover can then end a lock that its holder still renews. */
export const CLOCK_DIFFERENCE_ERROR_MS = 10_000;
/** A higher median fsync time gets a warning, because every write waits for one. An SSD needs a few ms at most. */
export const FSYNC_WARNING_MS = 10;
/** Less free space gets a warning, because the WAL and the disk reserve need about this much without any data. */
export const DISK_FREE_WARNING_BYTES = 1024 * 1024 * 1024;
/** A lower limit on open files is an error, because a node keeps up to 1,024 files of its store open. */
export const OPEN_FILES_MIN = 1_024;
/** A lower limit gets a warning. Each connection takes a descriptor, and a large store about 1,600. */
export const OPEN_FILES_WARNING = 16_384;
/** Without a backup service, an older last backup gets a warning. A daily job may be late by a day. */
export const BACKUP_AGE_WARNING_MS = 2 * 86_400_000;

// ------------------------------------------------------------ Deployments

/** The largest description of a cluster. A host takes about 100 bytes, so a larger file is the wrong file. */
export const DEPLOY_DESCRIPTION_BYTES_MAX = 1024 * 1024;
/** The most nodes on one host of a description. With the default ports, theirs end below the gateway's. */
export const DEPLOY_NODES_PER_HOST_MAX = 64;
/** How long an install script waits for a restarted service. It allows for a node to replay its log and catch up. */
export const DEPLOY_READY_SECONDS = 300;
/** How long a push waits for the other hosts. It allows for a failover, but not for a host that is down. */
export const DEPLOY_STOP_WAIT_SECONDS = 30;
