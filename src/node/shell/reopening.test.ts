import { expect, it } from 'vitest';
import { StoreDamage } from '../../disk/tables/files.ts';
import { type NodeOpener, startWithReopening } from './reopening.ts';

const OPTIONS = { id: 'n1', dataDirectory: '', listen: '127.0.0.1:0', routers: [] };
const LEVELDB_DAMAGE = new StoreDamage('', 'LevelDB cannot compact');

/** A node whose openings meet one of `damages` each; the opening after these fails. */
function createScriptedNode(damages: Error[], hasRepaired: boolean) {
  const steps: string[] = [];
  const open: NodeOpener = async ({ id, listen }, unrepairable) => {
    steps.push(unrepairable === null ? listen : 'set aside');
    const damage = damages.shift();
    if (damage === undefined) throw new Error('no further opening');
    return {
      id,
      address: '',
      clientAddress: '',
      httpAddress: null,
      listen: 'its port',
      hasRepaired,
      kill: async () => {},
      stop: async () => void steps.push('stop'),
      failed: new Promise(() => {}),
      damaged: Promise.resolve(damage),
    };
  };
  return { steps, open };
}

it.each([
  ['sets a store aside with which LevelDB fails twice for no damage that is found', false, 'set aside'],
  ['keeps one in which something was mended in between', true, 'its port'],
])('reopens on the same port, and %s', async (_, hasRepaired, last) => {
  const { steps, open } = createScriptedNode([LEVELDB_DAMAGE, LEVELDB_DAMAGE], hasRepaired);
  expect(await (await startWithReopening(OPTIONS, open)).failed).toMatchObject({
    message: 'no further opening',
  });
  expect(steps).toEqual([OPTIONS.listen, 'stop', 'its port', 'stop', last]);
});

it('does not reopen once it is stopped', async () => {
  const { steps, open } = createScriptedNode([LEVELDB_DAMAGE], false);
  await (await startWithReopening(OPTIONS, open)).stop();
  expect(steps).not.toContain('its port');
});
