/** Tests which faults are possible on which kind of cluster. */
import { describe, expect, it } from 'vitest';
import type { ExternalCluster } from '../cluster/external-cluster.ts';
import { DRIVERS, EXTERNAL_DRIVERS } from './drivers.ts';

interface Process {
  readonly name: string;
  readonly running: boolean;
  readonly unavailableReason: string;
}

function clusterOf(
  router: Process,
  nodes: readonly Process[],
  addresses = ['127.0.0.1:7400'],
): ExternalCluster {
  return { router, nodes, addresses, faults: null } as unknown as ExternalCluster;
}

function possible(cluster: ExternalCluster): string[] {
  return EXTERNAL_DRIVERS.filter((driver) => driver.unsupportedReason(cluster) === null).map(
    ({ kind }) => kind,
  );
}

const here = (name: string): Process => ({ name, running: true, unavailableReason: '' });
const away = (name: string): Process => ({
  name,
  running: false,
  unavailableReason: `${name} is on another machine`,
});
const CLIENTS = ['flood', 'slow-reader', 'half-open-clients'];

describe('faults on an existing cluster', () => {
  it('are a subset of the faults on a cluster that chaos starts, with the same families', () => {
    for (const { kind, family } of EXTERNAL_DRIVERS)
      expect(DRIVERS.find((driver) => driver.kind === kind)).toMatchObject({ kind, family });
    expect(EXTERNAL_DRIVERS.filter(({ planned }) => planned).map(({ kind }) => kind)).toEqual(['terminate']);
  });

  it('destroy no data', () => {
    expect(EXTERNAL_DRIVERS.filter(({ destroys }) => destroys === true)).toEqual([]);
    expect(new Set(EXTERNAL_DRIVERS.map(({ family }) => family))).toEqual(
      new Set(['links', 'disk', 'process', 'clients']),
    );
  });

  it('are limited to client faults if all processes are remote, with an explanation', () => {
    const cluster = clusterOf(away('r1'), [away('n1'), away('n2')]);
    expect(possible(cluster)).toEqual(CLIENTS);
    const pause = EXTERNAL_DRIVERS.find(({ kind }) => kind === 'pause')!;
    expect(pause.unsupportedReason(cluster)).toBe('n1 is on another machine; n2 is on another machine');
  });

  it('include process faults if a process is local', () => {
    const nodes = [away('n1'), here('n2')];
    expect(possible(clusterOf(away('r1'), nodes))).toEqual(['kill', 'terminate', 'pause', ...CLIENTS]);
    expect(possible(clusterOf(here('r1'), nodes))).toEqual([
      'kill',
      'kill-router',
      'terminate',
      'pause',
      ...CLIENTS,
    ]);
  });

  it('leave the router alone if there are several', () => {
    const cluster = clusterOf(here('r1'), [away('n1')], ['127.0.0.1:7400', '127.0.0.1:7401']);
    expect(possible(cluster)).toEqual(CLIENTS);
  });
});
