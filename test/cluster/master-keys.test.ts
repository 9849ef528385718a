/** Starts nodes and routers with master keys that do and do not fit their directories. */
import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { KEYS_NAMES } from '../../src/disk/encryption/index.ts';
import { startNode } from '../../src/node/node.ts';
import { startRouter } from '../../src/router/index.ts';
import { temporaryDirectory } from '../contract/callbacks.ts';
import { describeFiles, masterKeysOf } from '../support/encryption.ts';

describe.each(['node', 'router'])('a %s', (kind) => {
  function start(
    dataDirectory: string,
    ...names: string[]
  ): Promise<{ stop(graceMs: number): Promise<void> }> {
    const masterKeys = names.length === 0 ? undefined : masterKeysOf(...names);
    const options = { dataDirectory, masterKeys, listen: '127.0.0.1:0', logLevel: 'silent' } as const;
    return kind === 'node'
      ? startNode({ ...options, id: 'n1', routers: [], walReserveBytes: 0 })
      : startRouter(options);
  }

  const run = async (path: string, ...names: string[]): Promise<void> =>
    (await start(path, ...names)).stop(0);

  async function create(...names: string[]): Promise<string> {
    const { path, remove } = temporaryDirectory();
    onTestFinished(remove);
    await run(path, ...names);
    return path;
  }

  async function expectRefusal(path: string, names: string[], message: RegExp): Promise<void> {
    const before = describeFiles(path);
    await expect(run(path, ...names)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(message),
    });
    expect(describeFiles(path)).toEqual(before);
  }

  it('changes no file if its key is wrong or missing, and names the one that it needs', async () => {
    const path = await create('old');
    await expectRefusal(path, [], /no key was given/);
    await expectRefusal(
      path,
      ['new'],
      new RegExp(`fingerprint is ${masterKeysOf('old')[0]!.fingerprint}, which is not among`),
    );
    await run(path, 'new', 'old');
    await expectRefusal(path, ['old'], /not among the given keys/);
    await run(path, 'new');
  });

  it('refuses a key for a plain directory', async () => {
    await expectRefusal(await create(), ['old'], /has data that is not encrypted/);
  });

  it('repairs one copy of its data keys, and creates none if both are lost', async () => {
    const path = await create('old');
    const [first, second] = KEYS_NAMES.map((name) => join(path, name)) as [string, string];
    writeFileSync(first, '');
    await run(path, 'old');
    expect(readFileSync(first)).toEqual(readFileSync(second));
    writeFileSync(first, '');
    rmSync(second);
    await expectRefusal(path, ['old'], /data keys of .* are lost/);
    rmSync(first);
    await expectRefusal(path, ['old'], /data keys of .* are lost/);
    await expectRefusal(path, [], /data keys of .* are lost/);
  });

  it("does not take another directory's data keys for damage to its data", async () => {
    const [path, other] = [await create('old'), await create('old')];
    const [own, names] = [readFileSync(join(path, 'KEYS')), readdirSync(path)];
    for (const name of KEYS_NAMES) copyFileSync(join(other, name), join(path, name));
    await expectRefusal(path, ['old'], /data keys of .* are lost/);
    writeFileSync(join(path, 'KEYS'), own);
    await run(path, 'old');
    expect(readdirSync(path)).toEqual(names);
  });

  it('does not rotate the keys of a directory that is in use', async () => {
    const path = await create('old');
    const running = await start(path, 'old');
    await expect(run(path, 'new', 'old').finally(() => running.stop(0))).rejects.toMatchObject({
      code: 'DIRECTORY_IN_USE',
    });
    await run(path, 'old');
  });
});
