/**
 * Is loaded into the nodes of a golden cluster. A participant never finishes a part that writes a key of the keyspace
 * `stalled`, so its lock and the home's decision are still there when the cluster is killed.
 */
import { pathToFileURL } from 'node:url';

// The node may be that of another checkout.
const program = pathToFileURL(process.argv[1]);
const { Participant } = await import(new URL('../dist/node/core/transactions/participant.js', program).href);

const stalled = new Set();
const { onPrepare, onCommit, abort } = Participant.prototype;

Participant.prototype.onPrepare = function (incoming) {
  const { id, part } = incoming.request;
  if (part?.items.some(({ keyspace }) => keyspace === 'stalled')) stalled.add(id);
  onPrepare.call(this, incoming);
};

Participant.prototype.onCommit = function (incoming) {
  if (!stalled.has(incoming.request.id)) onCommit.call(this, incoming);
};

Participant.prototype.abort = function (id) {
  if (!stalled.has(id)) abort.call(this, id);
};
