/**
 * Lists every doubtful value that a public call accepts, and what it means there. None may widen a call by accident: to
 * no condition, for ever, everything or the default keyspace.
 *
 * The first three columns are lists of patterns, in which `*` stands for any text. `empty` is the empty string, and
 * `unknown` is an object with a field that no call knows. `extra` is an argument after the last one.
 */
export const HARMLESS: readonly (readonly [
  calls: string,
  places: string,
  values: string,
  meaning: string,
])[] = [
  // Defaults that select no data.
  ['*', 'options extra', 'undefined', 'no options'],
  ['*', '*.timeoutMs *.signal *.session *.ack *.codec *.coalesce *.pageBytes', 'undefined', 'the default'],
  ['*', '*.read *.maxStalenessMs', 'undefined', 'the strongest read'],
  ['*', '*.reverse *.snapshot *.keysOnly *.ifAbsent *.ifExists *.repair *.replaces', 'undefined', 'false'],
  ['*', '*.keepTtl', 'undefined', 'the default of the call'],
  ['*', '*.idempotencyKey', 'undefined', 'the caller will not repeat the call'],
  ['*', 'delta *.delta', 'undefined', '1, as a default argument'],
  ['*.lease *.lock *.tryLock', '*.ttlMs', 'undefined', 'five seconds'],
  ['*.complete', 'body', 'undefined', 'no further writes'],
  ['connect connectPrimary', 'options.*', 'undefined', "the default, or the environment's login"],
  ['connect connectPrimary', '*.zone', 'empty', 'no preferred zone'],
  ['*.keyspace', '*.cache *.cache.*', 'undefined', 'no cache, or its default size'],
  [
    '*.collection',
    '*.indexes *.unique',
    'undefined',
    'none; a write that would miss a stored index is refused',
  ],
  ['*.consume', '*.concurrency *Ms *Max *.onError *.onGap', 'undefined', 'the default'],
  ['*.close', '*.graceMs', 'undefined', 'the handlers may finish'],
  ['*.send', '*.delayMs *.at *.group *.key', 'undefined', 'a plain message, which is due now'],
  ['Schedules.set', '*.timeZone *.catchUp *.group', 'undefined', 'UTC, the default, and no group'],
  [
    'ClientAdmin.*',
    '*.limit *.hotKeys *.partition*s *.eventsAfter',
    'undefined',
    'the default size of a report',
  ],
  ['ClientAdmin.hot', '*.partition', 'undefined', 'a report on the cluster'],
  [
    'ClientAdmin.*',
    '*.lostNodes *.allowEmpty *.force *.wait *.onProgress',
    'undefined',
    'the cautious choice',
  ],
  ['ClientAdmin.configureSplits', 'settings.*', 'undefined', 'the setting stays'],
  ['new-*', '*.throwOnErrors *.bareKeys *.acceptNewCluster *.spread', 'undefined', 'false'],

  // Where a loop begins the first time.
  ['*', '*.gt *.after', 'undefined', 'the first page'],
  ['Collection*.findRange', '*.after', 'null', 'the first page'],
  ['*.watch', '*.from', 'undefined', 'from now on'],
  ['*.session', 'token', 'undefined', 'a new session'],

  // All keys, as asked for.
  [
    '*.scan *.keys *.count *.watch *.conflicts',
    'prefix',
    'undefined empty',
    'all keys, as a default argument',
  ],
  ['*.clear *.consume *.setAt', 'prefix', 'empty', 'all keys; the prefix cannot be omitted'],

  // Data.
  ['*', 'value *.value entries[0][1]', 'null empty unknown', 'a value'],
  ['Collection.putMany', 'entries[0][1].*', '*', "a document's field"],
  ['SharedSet.*', 'member', 'empty', 'a member'],
  ['*.putMany', 'entries[0][2]', 'undefined', 'no options for the entry'],
  ['KeyvRingkeep.set*', 'ttl *.ttl', 'undefined', 'no expiry, which Keyv passes so'],
  ['KeyvRingkeep.iterator', 'namespace', '*', "the store's own namespace, which Keyv passes"],
  [
    'new-RingkeepLevel RingkeepLevel.clear',
    'options',
    'unknown',
    'abstract-level passes it on to hooks and wrappers',
  ],
  ['RingkeepLevel.clear', '*.lte', 'empty', 'no key'],
  ['RingkeepLevel.clear', '*.gte *.lte', 'unknown', "a key, which the database's key encoding converts"],

  // Surplus arguments of callbacks.
  ['*.close *.release', 'options', 'null empty', "a listener's argument, which must not keep anything open"],
  ['*.destroy Watch.close', 'extra', '*', "a listener's argument; the call ends at once"],
  ['*.within *.group *.session *.on *.off *.setAt Snapshot.keyspace', 'extra', '*', 'nothing is sent'],
  ['*.from encodeValue decodeValue ratesBetween', 'extra', '*', 'nothing is sent'],
  ['KeyvRingkeep.*', 'extra', '*', 'Keyv defines the arguments'],
];
