/**
 * Generates the lists in docs/reference from the code. A page marks the place of each list with the comments
 * `<!-- generated from SOURCE: NAME -->` and `<!-- end -->`; the text around them is written by hand.
 * With --check it writes nothing, and fails if a page is out of date. `npm run check` does that.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fillPage } from './markdown.mjs';

const PAGES = ['cli', 'errors', 'limits', 'metrics', 'alerts', 'problems', 'rights', 'http'];

const isCheck = process.argv.includes('--check');
for (const name of PAGES) {
  const page = `docs/reference/${name}.md`;
  const file = join(import.meta.dirname, '../..', page);
  const { generate } = await import(`./${name}.mjs`);
  const text = readFileSync(file, 'utf8');
  const filled = fillPage(page, text, await generate());
  if (filled === text) continue;
  if (isCheck) {
    console.error(`${page} does not match the code. Run \`npm run docs:reference\`, and commit the result.`);
    process.exitCode = 1;
  } else {
    writeFileSync(file, filled);
    console.error(`Updated ${page}.`);
  }
}
