/** Runs the guide to regions as it is written, with clusters of `ringkeep up`, and makes a new user's mistakes. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { commandsOf, followPage, ManualReader, type StartedExample } from '../support/manual-examples.ts';
import { cleanUpAfterEach, startUp, type UpCluster } from '../support/up-cluster.ts';
import { soon } from '../support/wait.ts';

const PAGE = 'docs/operate/regions.md';
const PATIENTLY = { timeout: 120_000, interval: 500 };

cleanUpAfterEach();

interface Site {
  readonly up: UpCluster;
  readonly db: RingkeepClient;
}

/** Starts a cluster, and gives it a context. */
async function startSite(reader: ManualReader, name: string, partitions: number): Promise<Site> {
  const up = await startUp([
    '--no-gateway',
    '--data',
    join(reader.home, name),
    '--nodes',
    '1',
    '--partitions',
    `${partitions}`,
  ]);
  const db = connect(up.ready.url);
  onTestFinished(() => db.destroy());
  await reader.ok(`context set ${name} --url ${up.ready.url}`);
  return { up, db };
}

/** Sets the cart of ada, and counts one view, once the cluster takes writes. */
async function write({ db }: Site, cart: string): Promise<void> {
  await soon(() => db.shared('carts').put('ada', cart), PATIENTLY);
  await db.shared('carts').add('views');
}

function expectState({ db }: Site, cart: string, views: number): Promise<void> {
  const carts = db.shared('carts');
  return soon(async () => {
    expect(await carts.getEntry('ada')).toMatchObject({ value: cart, conflicts: [] });
    expect(await carts.total('views')).toBe(views);
  }, PATIENTLY);
}

function expectOutput(service: StartedExample, text: string): Promise<void> {
  return soon(() => expect(service.output()).toContain(text), PATIENTLY);
}

it(`runs the examples of ${PAGE}`, { timeout: 600_000 }, async () => {
  const reader = new ManualReader({ '/mnt/backups': './backups' });
  const eu = await startSite(reader, 'eu', 2);
  const us = await startSite(reader, 'us', 3);
  let services: StartedExample[] = [];
  const serve = async (commands: readonly string[]): Promise<void> => {
    for (const service of services) await service.end('SIGINT');
    services = commands.map((command) => reader.start(command));
  };

  await followPage(PAGE, [
    {
      begins: 'ringkeep region run --name eu',
      async run(code) {
        await serve(commandsOf(code));
        await write(eu, 'tea');
        await expectState(us, 'tea', 1);
        await write(us, 'milk');
        await expectState(eu, 'milk', 2);
      },
    },
    {
      begins: 'ringkeep region status',
      async run(code) {
        await soon(
          async () => expect(await reader.shell(code)).toMatch(/is region eu\..*us.*following/s),
          PATIENTLY,
        );
        expect(await reader.json('region status --context us')).toMatchObject({
          region: 'us',
          problem: null,
        });
        await reader.ok('backup create --to ./backups --context eu');
      },
    },
    {
      begins: 'ringkeep region remove us',
      async run(code) {
        expect(await reader.shell(code)).toBe('Removed us. eu keeps its writes.\n');
        await expectOutput(services[1]!, 'region us was removed');
        await expectState(eu, 'milk', 2);
        await write(eu, 'rice');
        await serve([
          'ringkeep region run --name eu --context eu --peer west=us',
          'ringkeep region run --name west --context us --peer eu',
        ]);
        await expectState(us, 'rice', 3);
      },
    },
    {
      begins: 'ringkeep backup restore',
      async run(code) {
        await serve([]);
        for (const { up } of [eu, us]) await up.end('SIGINT');
        const eu2 = await startSite(reader, 'eu2', 1);
        const [restore, remove, run] = commandsOf(code);
        await reader.shell(restore!);
        await expectState(eu2, 'milk', 2);
        expect(await reader.refused('region run --name eu2 --context eu2')).toContain('region remove eu us');
        expect(await reader.shell(remove!)).toContain('No region remains');
        expect(await reader.run('region status --context eu2')).toMatchObject({
          status: 1,
          stdout: expect.stringContaining('with a new --name'),
        });
        await serve([run!]);
        await write(eu2, 'salt');

        const us2 = await startSite(reader, 'us2', 2);
        await serve([`${run} --peer us2`, 'ringkeep region run --name us2 --context us2 --peer eu2']);
        await expectState(us2, 'salt', 3);
        await soon(() => reader.ok('region status --context us2'), PATIENTLY);
      },
    },
  ]);
});

it('explains mistakes, and works once they are corrected', { timeout: 300_000 }, async () => {
  const reader = new ManualReader();
  const eu = await startSite(reader, 'eu', 1);
  const us = await startSite(reader, 'us', 1);
  const secretUrl = us.up.ready.url.replace('//', '//ada:secret@');
  const expectRefusals = async (refusals: Record<string, string>): Promise<void> => {
    for (const [call, text] of Object.entries(refusals)) {
      const message = await reader.refused(`region ${call} --context eu`);
      expect(message, call).toContain(text);
      expect(message, call).not.toContain('secret');
    }
  };
  await expectRefusals({
    'status --json': '"code":"INVALID_ARGUMENT"',
    'run --name EU --peer us': '"EU" cannot name a region',
    'run --name eu --peer eu': 'named twice',
    'run --name eu --peer usa': 'there is no context usa',
    'run --name eu --peer us=eu': 'the same address',
    'run --name eu --peer us,ap': 'repeat it for each',
    [`run --name eu --peer ${secretUrl}`]: 'NAME=URL',
    [`run --name eu --peer us=${secretUrl}`]: '//***@',
    [`remove ${secretUrl} --yes`]: 'cannot name a region',
  });

  const alone = reader.start('ringkeep region run --name us --context us --json');
  await expectOutput(alone, '{"event":"ready"');
  await write(us, 'tea');
  const swapped = reader.start('ringkeep region run --name eu --context eu --peer ap=us');
  await expectOutput(swapped, 'given for ap is region us');
  expect(await reader.run('region status --context eu')).toMatchObject({
    status: 1,
    stdout: expect.stringMatching(/region_waiting.*NOT_READY/s),
  });
  await swapped.end('SIGINT');
  reader.start('ringkeep region run --name eu --context eu --peer us');
  await soon(
    async () =>
      expect(await reader.run('region status --context eu')).toMatchObject({
        status: 1,
        stdout: expect.stringContaining('--peer eu=URL in the service of us'),
      }),
    PATIENTLY,
  );
  await alone.end('SIGINT');
  reader.start('ringkeep region run --name us --context us --peer eu');

  await expectRefusals({
    'run --name us --peer eu=us': 'is region eu, not us',
    'remove us': 'add --yes',
    'remove ap --yes': 'there is no region ap',
    'remove eu us --yes': 'only regions that remain',
  });
  await expectState(eu, 'tea', 1);
  expect(await reader.json('region remove us --context eu --yes')).toEqual({ heirs: { us: 'eu' } });
});
