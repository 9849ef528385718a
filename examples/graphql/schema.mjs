/** The GraphQL schema of a staff directory, and its resolvers on the collection `people`. */
import DataLoader from 'dataloader';
import { GraphQLError } from 'graphql';
import { createSchema } from 'graphql-yoga';

const PAGE_SIZE_MAX = 100;
const DOCUMENT_PREFIX = 'doc:';

export const indexes = {
  email: { on: 'email', unique: true, ignoreCase: true },
  name: { on: 'name' },
};

const typeDefs = /* GraphQL */ `
  type Person {
    id: ID!
    name: String!
    email: String!
    manager: Person
  }
  type Page {
    people: [Person!]!
    "Pass it as 'after' to get the next page. Null on the last page."
    next: String
  }
  type Change {
    id: ID!
    "Null if the person was removed."
    person: Person
  }
  type Query {
    person(id: ID!): Person
    directory(first: Int! = 20, after: String): Page!
  }
  type Mutation {
    addPerson(id: ID!, name: String!, email: String!, managerId: ID): Person!
    removePerson(id: ID!): ID!
  }
  type Subscription {
    personChanged: Change!
  }
`;

const toPerson = (id, document) => (document === undefined ? null : { ...document, id });

/** Returns a loader that reads all people of one level of a query together. It caches, so each request needs its own. */
export function createLoader(people) {
  return new DataLoader(async (ids) => {
    console.log(`getMany ${JSON.stringify(ids)}`);
    const documents = await people.getMany(ids);
    return ids.map((id, at) => toPerson(id, documents[at]));
  });
}

/** Refuses an id that is no valid key, because it would fail the whole batch of a loader. */
function checkId(id) {
  if (/^[\w-]{1,64}$/.test(id)) return id;
  throw new GraphQLError('an id must have 1 to 64 letters, digits, hyphens or underscores');
}

/** Shows the caller its own mistakes. Yoga logs all other errors, and hides their text. */
function explain(error) {
  if (error.code === 'UNIQUE_VIOLATION') throw new GraphQLError('this email address is taken');
  if (error.code === 'INVALID_ARGUMENT' || error.code === 'KEY_TOO_LARGE')
    throw new GraphQLError(error.message);
  throw error;
}

async function directory(_, { first, after }, { people }) {
  if (first < 1 || first > PAGE_SIZE_MAX) throw new GraphQLError(`first must be from 1 to ${PAGE_SIZE_MAX}`);
  const found = [];
  try {
    // One more entry than requested shows whether there is a next page.
    for await (const entry of people.findRange('name', { after, limit: first + 1 })) found.push(entry);
  } catch (error) {
    explain(error);
  }
  return {
    people: found.slice(0, first).map(({ key, value }) => toPerson(key, value)),
    next: found.length > first ? found[first - 1].cursor : null,
  };
}

async function addPerson(_, { id, name, email, managerId = null }, { people, loader }) {
  const document = { name, email, managerId: managerId === null ? null : checkId(managerId) };
  const { applied } = await people.put(checkId(id), document, { ifAbsent: true }).catch(explain);
  if (!applied) throw new GraphQLError('this id is taken');
  loader.clear(id);
  return toPerson(id, document);
}

async function removePerson(_, { id }, { people, loader }) {
  await people.delete(checkId(id));
  loader.clear(id);
  return id;
}

async function* toEvents(watch, loader) {
  console.log('watch started');
  try {
    for await (const { key, value } of watch) {
      // A subscription is one long request, so its loader would keep returning old managers.
      loader.clearAll();
      const id = key.slice(DOCUMENT_PREFIX.length);
      yield { personChanged: { id, person: toPerson(id, value) } };
    }
  } finally {
    console.log('watch ended');
  }
}

async function subscribe(_, __, { db, loader, ended }) {
  // A generator that waits for a change cannot be ended from outside, so the watch needs the signal.
  const watch = db.keyspace('@collection:people').watch(DOCUMENT_PREFIX, { signal: ended });
  // Once the response begins, the subscriber misses no change.
  await watch.ready().catch((error) => {
    if (!ended.aborted) throw error;
  });
  return toEvents(watch, loader);
}

export const schema = createSchema({
  typeDefs,
  resolvers: {
    Query: { person: (_, { id }, { loader }) => loader.load(checkId(id)), directory },
    Mutation: { addPerson, removePerson },
    Subscription: { personChanged: { subscribe } },
    Person: { manager: ({ managerId }, _, { loader }) => managerId && loader.load(managerId) },
  },
});
