import { expect, it } from 'vitest';
import { capacityOf } from './capacity.ts';

const GIB = 1024 ** 3;

it.each([
  [65_536, 64 * GIB, 12_288, 14_336],
  [null, GIB, 12_288, 14_336],
  [65_536, GIB / 2, 6_144, 8_192],
  [16_384, GIB, 10_240, 12_288],
  [1_024, GIB, 576, 768],
])(
  'gives %s descriptors and %i bytes %i clients',
  (openFilesMax, memoryBytes, streamsMax, connectionsMax) => {
    expect(capacityOf({ openFilesMax, memoryBytes })).toEqual({ streamsMax, connectionsMax });
  },
);

it.each([
  [GIB / 8, 1_024],
  [GIB, 4_096],
  [3 * GIB, 4_096],
  [64 * GIB, 4_096],
])('gives a server with TLS and %i bytes %i clients', (memoryBytes, streamsMax) => {
  expect(capacityOf({ openFilesMax: null, memoryBytes }, undefined, true)).toMatchObject({ streamsMax });
});

it('lets the flag exceed the memory, but not the descriptors, and says how many it needs', () => {
  const capacity = (openFilesMax: number) => capacityOf({ openFilesMax, memoryBytes: GIB }, 20_000);
  expect(() => capacity(16_384)).toThrow('allows 10240 clients; raise that limit to 29398');
  expect(capacity(29_398)).toEqual({ streamsMax: 20_000, connectionsMax: 22_048 });
});

it.each([0, 1.5, Number.NaN])('refuses a limit of %s', (clientsMax) => {
  expect(() => capacityOf({ openFilesMax: null, memoryBytes: GIB }, clientsMax)).toThrow('whole number');
});
