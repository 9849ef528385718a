/** Writes src/wire/codecs/parsed-schema.ts from proto/ringkeep.proto. Run it after a change of the schema; a test compares the two. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';

const ROOT = join(import.meta.dirname, '..');
const { nested } = protobuf.loadSync(join(ROOT, 'proto/ringkeep.proto')).lookup('ringkeep.v1').toJSON();
const lines = Object.entries(nested).map(([name, parsed]) => `  ${name}: '${JSON.stringify(parsed)}',`);
writeFileSync(
  join(ROOT, 'src/wire/codecs/parsed-schema.ts'),
  `/** proto/ringkeep.proto in the JSON of protobufjs. Do not edit: \`node scripts/make-schema.mjs\` writes it. */

/** Messages, enums and services by name. As text, which costs nothing until it is used. */
export const PARSED_SCHEMA: Readonly<Record<string, string>> = {
${lines.join('\n')}
};
`,
);
