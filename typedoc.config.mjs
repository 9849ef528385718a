/** Configures the HTML form of the manual and the SDK. `npm run docs` builds it, and `npm run check` validates it. */
import { readFileSync } from 'node:fs';
import { adaptToManual, keepCodeInAnchors } from './scripts/typedoc-manual.mjs';

const errors = readFileSync(new URL('src/common/errors.ts', import.meta.url), 'utf8');
const errorCodes = errors.match(/(?<=[,{]\n {2})[A-Z_]+(?=:)/g);

export default {
  name: 'Ringkeep',
  includeVersion: true,
  entryPoints: [
    'src/client/index.ts',
    'src/keyv/index.ts',
    'src/level/index.ts',
    'src/telemetry/sdk/index.ts',
    'src/testing/index.ts',
  ],
  tsconfig: 'tsconfig.build.json',
  skipErrorChecking: true,
  out: 'docs/reference/sdk',
  readme: 'docs/README.md',
  // Every Markdown file that the manual links to must be here, or TypeDoc copies it without rendering it.
  projectDocuments: [
    'docs/*.md',
    'docs/*/*.md',
    '{README,CHANGELOG,CONTRIBUTING}.md',
    '{bench,deploy,examples,examples/graphql}/README.md',
  ],
  plugin: [adaptToManual],
  markdownItLoader: keepCodeInAnchors,
  searchInDocuments: true,
  searchInComments: true,
  highlightLanguages: ['html', 'nginx', 'bash', 'diff', 'javascript', 'json', 'python', 'typescript', 'yaml'],
  ignoredHighlightLanguages: ['haproxy'],
  disableSources: true,
  excludeInternal: true,
  excludePrivate: true,
  excludeExternals: true,
  validation: {
    notExported: true,
    invalidLink: true,
    rewrittenLink: true,
    notDocumented: true,
    invalidPath: false,
  },
  treatWarningsAsErrors: true,
  // These compute the types of a collection's paths and lookups. No program needs to name them.
  intentionallyNotExported: ['Paths'],
  intentionallyNotDocumented: [
    // The value of each error code is its description. Only some have a docstring too.
    ...errorCodes.map((code) => `ringkeep.ERROR_CODES.__type.${code}`),
    // These members of inline types are described by the enclosing docstring.
    'ringkeep.BatchOperation.__type.delta',
    'ringkeep.BatchOperation.__type.key',
    'ringkeep.BatchOperation.__type.ttlMs',
    'ringkeep.BatchOperation.__type.type',
    'ringkeep.BatchOperation.__type.value',
    'ringkeep.ChangeValue.__type.type',
    'ringkeep.ChangeValue.__type.value',
    'ringkeep.ClientEvents.connect.__type.address',
    'ringkeep.ClientEvents.connect.__type.nodeId',
    'ringkeep.ClientEvents.connect.__type.role',
    'ringkeep.ClientEvents.disconnect.__type.address',
    'ringkeep.ClientEvents.disconnect.__type.error',
    'ringkeep.ClientEvents.topology.__type.revision',
    'ringkeep.DocumentResult.__type.error',
    'ringkeep.DocumentResult.__type.key',
    'ringkeep.DocumentResult.__type.ok',
    'ringkeep.PutResult.__type.error',
    'ringkeep.PutResult.__type.key',
    'ringkeep.PutResult.__type.ok',
    'ringkeep.SaltedKey.copies.__type.node',
    'ringkeep.SaltedKey.copies.__type.partition',
  ],
};
