/** Runs the README's first program and its shell commands as they are written. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ROOT, runIn } from '../support/user-project.ts';

const README = readFileSync(join(ROOT, 'README.md'), 'utf8');
const block = (text: string, language: string) => text.split(`\`\`\`${language}\n`)[1]!.split('```')[0]!;

/** Returns the first program of a page, for the cluster at `url`. */
export function programOf(page: string, url: string): string {
  return block(readFileSync(join(ROOT, page), 'utf8'), 'js').replace(/ringkeep:\/\/[^']+/, url);
}

/** Runs the commands and the program in a project that has installed Ringkeep, against a cluster of `up`. */
export async function expectQuickStartToRun(
  cwd: string,
  { url, http }: { url: string; http: string },
): Promise<void> {
  writeFileSync(join(cwd, 'users.jsonl'), '{"id":1,"name":"Alan"}\n');
  writeFileSync(join(cwd, 'users.csv'), 'id,name\n1,Alan\n');
  const commands = block(README.split('## From a shell')[1]!, 'sh').replace(/http:\/\/[^/]+/g, http);
  const printed = await runIn(cwd, 'env', [`RINGKEEP_URL=${url}`, 'sh', '-ec', commands]);
  expect(printed).toContain('\n{"name":"Ada"}\n');
  // The last command is `curl`, which prints no newline.
  expect(printed.endsWith('\n{"name":"Ada"}')).toBe(true);
  writeFileSync(join(cwd, 'code.mjs'), programOf('README.md', url));
  expect(await runIn(cwd, process.execPath, ['code.mjs'])).toBe('{ tea: 2 }\n');
}
