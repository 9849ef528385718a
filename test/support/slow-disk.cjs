// Preloaded into a process, this delays every fdatasync and every asynchronous read, as a network volume does.
const fs = require('node:fs');

const DELAY_MS = Number(process.env.SLOW_DISK_MS ?? 10);

for (const name of ['fdatasync', 'read'])
  fs[name] = new Proxy(fs[name], { apply: (call, _, args) => void setTimeout(call, DELAY_MS, ...args) });
require('node:module').syncBuiltinESMExports();
