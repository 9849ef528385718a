import { expect, it } from 'vitest';
import {
  CLUSTER,
  confirmWrites,
  controllerOf,
} from '../../../../test/support/fixtures/controller-context.ts';
import { ROUTERS_REMEMBERED_MAX } from '../../../common/limits.ts';
import type { Context } from './context.ts';
import { forgetRouter, missingRouters, observeRouters, stepRouterRoster } from './router-roster.ts';

const router = (id: string, address = `${id}:1`) => ({ id, address });

const settle = (context: Context): number => confirmWrites(context, stepRouterRoster);

it('writes nothing for a sole router, or for routers that it knows', () => {
  const context = controllerOf(CLUSTER);
  const writes = [['r1'], ['r1', 'r2'], ['r1'], ['r2', 'r1']].map((ids) => {
    observeRouters(
      context,
      ids.map((id) => router(id)),
    );
    return settle(context);
  });
  expect(writes).toEqual([0, 1, 0, 0]);
});

it('remembers a router that came and went during another write, also for the next controller', () => {
  const first = controllerOf(CLUSTER);
  first.store.writeCluster(CLUSTER);
  observeRouters(first, [router('r1'), router('r2')]);
  observeRouters(first, [router('r1')]);
  settle(first);
  const next = controllerOf(first.store.cluster()!);
  observeRouters(next, [router('r3')]);
  expect(
    missingRouters(next)
      .map(({ id }) => id)
      .sort(),
  ).toEqual(['r1', 'r2']);
});

it('forgets only a known router that is not running, until it returns', () => {
  const context = controllerOf({ ...CLUSTER, knownRouters: [router('r1'), router('r2')] });
  observeRouters(context, [router('r1')]);
  expect(() => forgetRouter(context, 'r1')).toThrow('router r1 is running');
  expect([forgetRouter(context, 'r9'), forgetRouter(context, 'r2')]).toEqual([false, true]);
  settle(context);
  expect([context.store.cluster()?.knownRouters, context.pending.routers.size]).toEqual([[router('r1')], 0]);
  observeRouters(context, [router('r1'), router('r2')]);
  observeRouters(context, [router('r1')]);
  expect(missingRouters(context)).toEqual([router('r2')]);
});

it('lets a new router replace a missing one at its address, and bounds the list', () => {
  const context = controllerOf({ ...CLUSTER, knownRouters: [router('old', 'a:1'), router('hidden', '')] });
  observeRouters(context, [router('new', 'a:1'), router('r1', '')]);
  expect(missingRouters(context)).toEqual([router('hidden', '')]);
  for (let pod = 0; pod < ROUTERS_REMEMBERED_MAX + 5; pod++) {
    observeRouters(context, [router('r1'), router(`pod${pod}`)]);
    settle(context);
  }
  expect(context.store.cluster()?.knownRouters).toHaveLength(ROUTERS_REMEMBERED_MAX);
  expect(context.store.cluster()?.knownRouters).toContainEqual(router('r1'));
});

it('keeps two routers that ran at one address, as behind a load balancer', () => {
  const context = controllerOf(CLUSTER);
  observeRouters(context, [router('r1', 'lb:1'), router('r2', 'lb:1')]);
  expect(settle(context)).toBe(1);
  observeRouters(context, [router('r2', 'lb:1')]);
  settle(context);
  expect(missingRouters(context)).toEqual([router('r1', 'lb:1')]);
});
