/** Runs the guide to standbys as it is written, with two clusters of `ringkeep up`, and makes a new user's mistakes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../lab/chaos/cluster/ports.ts';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { contentsOf } from '../support/linked-pair.ts';
import { followPage, ManualReader, type StartedExample } from '../support/manual-examples.ts';
import { allGone, cleanUpAfterEach, launchUp, type UpCluster } from '../support/up-cluster.ts';
import { ROOT } from '../support/user-project.ts';
import { soon } from '../support/wait.ts';

const PAGE = 'docs/operate/standby.md';
const PATIENTLY = { timeout: 120_000, interval: 500 };

cleanUpAfterEach();

/** A cluster with a context, whose data and address outlast its processes. */
class Region {
  db!: RingkeepClient;
  url!: string;
  #up!: UpCluster;

  static async start(reader: ManualReader, name: string, nodes: number, partitions: number): Promise<Region> {
    const region = new Region();
    region.#up = launchUp([
      '--no-gateway',
      '--port',
      `${await freePort()}`,
      '--data',
      join(reader.home, name),
      '--nodes',
      `${nodes}`,
      '--partitions',
      `${partitions}`,
    ]);
    region.url = (await region.#up.whenReady()).url;
    region.db = connect(region.url);
    onTestFinished(() => region.db.destroy());
    await reader.ok(`context set ${name} --url ${region.url}`);
    reader.env[`${name.toUpperCase()}_URL`] = region.url;
    return region;
  }

  async kill(): Promise<void> {
    // Otherwise `up` would restart its children.
    process.kill(this.#up.pid, 'SIGSTOP');
    for (const pid of this.#up.pids) process.kill(pid, 'SIGKILL');
    await this.#up.end('SIGKILL');
    await allGone(this.#up.pids);
  }

  async restart(): Promise<void> {
    this.#up = launchUp(['--no-gateway', '--data', this.#up.ready.data, '--port', new URL(this.url).port]);
    await this.#up.whenReady();
  }
}

it(`runs the examples of ${PAGE}`, { timeout: 600_000 }, async () => {
  const reader = new ManualReader();
  const eu = await Region.start(reader, 'eu', 3, 4);
  const us = await Region.start(reader, 'us', 1, 3);
  await eu.db.putMany(Object.entries({ cancelled: 'old', contested: 'old' }));
  const keys = ['cancelled', 'contested', 'late'];
  let startService: () => StartedExample;
  let service: StartedExample;
  const expectFollowing = (standby: string): Promise<void> =>
    soon(async () => {
      const { stdout, status } = await reader.run('standby status eu us --json');
      expect(status, stdout).toBe(0);
      expect(JSON.parse(stdout)).toMatchObject({ standby, state: 'following' });
      expect(await contentsOf(us.db)).toEqual(await contentsOf(eu.db));
    }, PATIENTLY);
  const expectSwitch = async (code: string, from: Region, to: Region): Promise<void> => {
    expect(await reader.shell(code)).toContain('none was lost');
    await expect(from.db.put('refused', 1)).rejects.toMatchObject({ code: 'READ_ONLY' });
    await to.db.increment('switches');
    await expectFollowing(from === eu ? 'eu' : 'us');
  };

  await followPage(PAGE, [
    {
      begins: 'ringkeep standby add us --of eu\n',
      run: async (code) => expect(await reader.shell(code)).toContain('ringkeep standby run eu us'),
    },
    {
      begins: 'ringkeep standby run',
      async run(code) {
        startService = () => reader.start(code);
        service = startService();
        await expectFollowing('us');
      },
    },
    {
      begins: 'ringkeep standby status',
      run: async (code) =>
        expect(await reader.shell(code)).toMatch(/eu +primary.*us +standby.*following\nLag/s),
    },
    {
      begins: 'import { connect',
      async run(code) {
        const urls = { 'ringkeep://10.0.0.1:7400': eu.url, 'ringkeep://10.1.0.1:7400': us.url };
        expect(await reader.javascript(code, urls)).toBe('{ tea: 2 }\n');
      },
    },
    {
      begins: 'ringkeep standby switch-over eu us',
      async run(code) {
        await expectSwitch(code, eu, us);
        await expectSwitch('ringkeep standby switch-over us eu', us, eu);
      },
    },
    {
      begins: 'ringkeep standby promote',
      async run(code) {
        // No service runs during these writes, so they are certain to be lost.
        await service.end('SIGKILL');
        await eu.db.put('late', 1);
        await eu.db.put('late', 2);
        await eu.db.delete('cancelled');
        await eu.db.put('contested', 'eu');
        await eu.kill();
        service = startService();
        expect(await reader.shell(code)).toMatch(/has all writes before.*rejoin eu --of us/s);
        await us.db.put('contested', 'us');
      },
    },
    {
      begins: 'ringkeep standby rejoin',
      async run(code) {
        await eu.restart();
        await soon(
          async () => expect((await reader.run('standby status eu us')).stdout).toMatch(/eu +deposed/),
          PATIENTLY,
        );
        expect(await reader.shell(code)).toMatch(/Saved 4 lost writes.*import lost.jsonl --context us\n$/s);
        await expectFollowing('eu');
        expect(await eu.db.getMany(keys)).toEqual(['old', 'us', undefined]);
      },
    },
    {
      begins: 'ringkeep import',
      async run(code) {
        await reader.shell('grep -v contested lost.jsonl > reviewed; mv reviewed lost.jsonl');
        expect(await reader.shell(code)).toContain('imported 3 records');
        expect(await us.db.getMany(keys)).toEqual([undefined, 'us', 2]);
      },
    },
    { begins: 'ringkeep standby switch-over us eu', run: (code) => expectSwitch(code, us, eu) },
    {
      begins: 'ringkeep standby add us --of eu --copy-again',
      async run(code) {
        expect(await reader.shell(code)).toContain('copies the data');
        await eu.db.delete('late');
        await expectFollowing('us');
      },
    },
  ]);

  await eu.kill();
  expect(await reader.json('standby promote us')).toMatchObject({ primary: 'us', areVersionsHigher: true });
  const [remove] = /ringkeep standby remove[^`]+/.exec(readFileSync(join(ROOT, PAGE), 'utf8'))!;
  expect(await reader.shell(remove)).toContain('us no longer keeps its logs for eu');
  expect(await us.db.increment('switches')).toMatchObject({ value: 4 });
  expect(await reader.run('standby status eu us')).toMatchObject({
    status: 1,
    stdout: expect.stringMatching(/eu +no answer.*us +none.*State: unknown/s),
  });
});

it('explains mistakes and interruptions, and loses nothing by them', { timeout: 300_000 }, async () => {
  const reader = new ManualReader();
  const eu = await Region.start(reader, 'eu', 1, 1);
  const us = await Region.start(reader, 'us', 1, 2);
  await eu.db.put('early', 1);
  expect(await reader.refused('standby add eu --of us')).toContain('--of names the primary');
  expect(await reader.refused('standby add usa --of eu')).toContain('there is no context usa');
  expect(await reader.refused(`standby promote ${us.url.replace('//', '//ada:secret@')}`)).toContain(
    '//***@',
  );
  await reader.ok('standby add us --of eu');
  expect(await reader.refused('standby promote us')).toContain('still copying');
  expect(await reader.refused('standby switch-over us eu')).toContain('name the primary first');
  const service = reader.start('ringkeep standby run us eu');
  await soon(() => reader.ok('standby status eu us'), PATIENTLY);
  await service.end('SIGINT');
  await eu.db.put('late', 1);

  const waiting = spawn('ringkeep', ['standby', 'switch-over', 'eu', 'us'], { env: reader.env });
  onTestFinished(() => void waiting.kill('SIGKILL'));
  const notes: string[] = [];
  waiting.stderr.on('data', (chunk) => notes.push(`${chunk}`));
  await soon(() => expect(notes.join('')).toContain('waiting for us'));
  waiting.kill('SIGINT');
  expect(await once(waiting, 'close')).toEqual([130, null]);
  expect(notes.join('')).toContain('safe to repeat');
  await eu.db.put('late', 2);

  await reader.ok('standby promote us');
  reader.write('earlier', 'precious');
  expect(await reader.refused('standby rejoin us --of eu --lost lost')).toContain('promoted last');
  expect(await reader.refused('standby rejoin eu --of us --lost earlier')).toContain('name a new file');
  const output = await reader.ok(`standby rejoin eu --of ${us.url} --lost lost`);
  expect(await reader.json('standby rejoin eu --of us --lost lost')).toMatchObject({ lostWrites: null });
  await reader.shell(/ringkeep import lost --url .*/.exec(output)![0]);
  expect(await us.db.get('late')).toBe(2);
});
