/** Serves the schema of schema.mjs over HTTP until SIGINT or SIGTERM. README.md shows how to use it. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createYoga } from 'graphql-yoga';
import { connect } from 'ringkeep';
import { createLoader, indexes, schema } from './schema.mjs';

/** The time that requests get to finish at shutdown. */
const GRACE_MS = 5_000;
const SAMPLE = {
  ada: { name: 'Ada', email: 'ada@example.com', managerId: null },
  alan: { name: 'Alan', email: 'alan@example.com', managerId: 'ada' },
  barbara: { name: 'Barbara', email: 'barbara@example.com', managerId: 'grace' },
  edsger: { name: 'Edsger', email: 'edsger@example.com', managerId: 'grace' },
  grace: { name: 'Grace', email: 'grace@example.com', managerId: 'ada' },
};

const db = connect(process.env.RINGKEEP_URL ?? 'ringkeep://127.0.0.1:7400');
const people = db.collection('people', { indexes });
await people.putMany(Object.entries(SAMPLE), { ifAbsent: true }).catch((error) => {
  // Somebody may have replaced a sample person, and taken the email address.
  if (!error.results?.every((result) => result.ok || result.error.code === 'UNIQUE_VIOLATION')) throw error;
  console.warn(error.message);
});

const yoga = createYoga({
  schema,
  cors: false,
  context: () => ({ db, people, loader: createLoader(people) }),
});

/** One controller for each open request. Aborting it ends the request's subscription, if it has one. */
const requests = new Set();
const server = createServer((request, response) => {
  const controller = new AbortController();
  requests.add(controller);
  response.once('close', () => {
    requests.delete(controller);
    controller.abort();
    if (!server.listening) server.closeIdleConnections();
  });
  yoga(request, response, { ended: controller.signal });
});
await once(server.listen(Number(process.env.PORT ?? 4000), '127.0.0.1'), 'listening');
console.log(`listening at http://127.0.0.1:${server.address().port}/graphql`);

await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
server.close();
for (const controller of requests) controller.abort();
setTimeout(() => server.closeAllConnections(), GRACE_MS).unref();
await once(server, 'close');
await db.close();
