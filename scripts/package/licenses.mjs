/** Collects the licenses of the libraries that a build contains. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns the name, version and license text of each library in these chunks of Rolldown. */
export function licensesOf(chunks) {
  const files = chunks.flatMap(({ moduleIds }) => moduleIds);
  const folders = new Set(files.flatMap((file) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  return [...folders]
    .filter((folder) => !import.meta.dirname.startsWith(folder))
    .sort()
    .map((folder) => {
      const { name, version, license: id } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
      const license = readdirSync(folder).find((file) => /^licen[cs]e/i.test(file));
      // Some packages of the AWS SDK only name their license, whose text the others have.
      const text = license === undefined ? `License: ${id}\n` : readFileSync(join(folder, license), 'utf8');
      return `${name} ${version}\n\n${text}`;
    })
    .join('\n\n');
}
