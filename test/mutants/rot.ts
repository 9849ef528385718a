/** Mutants of what is done about damaged blocks of the store (G8). */
import { onlyFaults } from '../sim/shrink.ts';
import type { Mutant } from './mutant.ts';

const ROT = { faults: onlyFaults(['rot']), faultEveryMs: 100 };

export const ROT_MUTANTS: readonly Mutant[] = [
  {
    name: 'a bad block under a scan leaves its replica in service',
    seed: 24,
    breaks: 'G8',
    file: 'src/node/core/scan-page.ts',
    from: "if (error?.code === 'EIO') replica.readFailed('a page of a scan', error);",
    to: '',
    caught: /goes on after a readView has met a bad block/,
    options: ROT,
  },
  {
    name: 'a bad block under a get leaves its replica in service',
    seed: 1,
    breaks: 'G8',
    file: 'src/node/core/machine.ts',
    from: "if (error !== null && error.code === 'EIO') this.hooks.damaged(error.message);",
    to: '',
    caught: /goes on after a get has met a bad block/,
    options: ROT,
  },
  {
    name: 'a bad block under the state of one replica keeps its node from starting',
    seed: 1,
    breaks: 'G8',
    file: 'src/node/core/replica-set.ts',
    from: '!unreadable && ',
    to: '',
    caught: /threw: .*a block failed its checksum/,
    options: ROT,
  },
  {
    name: 'one of two voters is elected alone while the other is only silent',
    breaks: 'G1',
    file: 'src/router/controller/two-voters.ts',
    from: "=== 'lost'",
    to: "!== 'healthy'",
    caught: /wait for one that is only silent/,
    suite: 'src/router/controller/two-voters.test.ts',
  },
  {
    name: 'one of three is elected alone, like one of two voters',
    breaks: 'G1',
    file: 'src/router/controller/two-voters.ts',
    from: 'set.length === 2 && ',
    to: '',
    caught: /are the only set whose survivor is elected alone/,
    suite: 'src/router/controller/two-voters.test.ts',
  },
];
