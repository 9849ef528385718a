/** Opens the golden samples that hold the files of a backup target in Base64. */
import { readFile } from 'node:fs/promises';
import { MemoryTarget } from './doubles/memory-target.ts';

/** Resolves with a target that has the files of a sample in test/golden. */
export async function goldenTarget(name: string): Promise<MemoryTarget> {
  const sample = await readFile(new URL(`../golden/${name}`, import.meta.url), 'utf8');
  const { files } = JSON.parse(sample) as { files: Record<string, string> };
  const target = new MemoryTarget();
  for (const [file, bytes] of Object.entries(files)) await target.put(file, Buffer.from(bytes, 'base64'));
  return target;
}
