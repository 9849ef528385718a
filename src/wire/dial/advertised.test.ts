import { describe, expect, it } from 'vitest';
import { RingkeepError } from '../../common/errors.ts';
import { advertisedLoopback, checkOwnAddresses, isWildcard, type OwnAddresses } from './advertised.ts';

function refusal(own: OwnAddresses, advertisesListen = true): string {
  try {
    checkOwnAddresses(own, advertisesListen);
    return '';
  } catch (error) {
    return error instanceof RingkeepError ? error.message : String(error);
  }
}

const everywhere = { listen: '0.0.0.0:7401', insecure: true };

describe('isWildcard', () => {
  it('recognizes the wildcards of both address families, in any spelling', () => {
    for (const host of ['0.0.0.0', '::', '0:0:0:0:0:0:0:0', '::ffff:0.0.0.0', '::0'])
      expect(isWildcard(host), host).toBe(true);
    for (const host of ['127.0.0.1', '10.0.0.0', '::1', 'n1', 'localhost', '::ffff:10.0.0.1'])
      expect(isWildcard(host), host).toBe(false);
  });
});

describe('checkOwnAddresses', () => {
  it('accepts addresses that other machines can use', () => {
    expect(refusal({ listen: '127.0.0.1:0' })).toBe('');
    expect(refusal({ ...everywhere, advertise: 'n1:7401' })).toBe('');
    expect(refusal({ ...everywhere, advertise: 'n1:7401', advertiseClient: '127.0.0.1:7401' })).toBe('');
  });

  it('refuses to advertise a wildcard address to any kind of caller', () => {
    expect(refusal({ ...everywhere, advertise: '0.0.0.0:7401' })).toContain('--advertise 0.0.0.0:7401');
    expect(refusal({ ...everywhere, advertise: 'n1:7401', advertiseClient: '[::]:7401' })).toContain(
      '--advertise-client [::]:7401',
    );
  });

  it('requires an advertised address if a process listens on a wildcard and announces its address', () => {
    expect(refusal(everywhere)).toContain('set --advertise HOST:PORT');
    expect(refusal({ listen: '[::]:0', insecure: true })).toContain('--listen [::]:0 is a wildcard');
    expect(refusal(everywhere, false)).toBe('');
  });

  it('refuses an invalid address, and one that is open to the network without permission', () => {
    expect(refusal({ ...everywhere, advertise: 'n1' })).toContain('INVALID_ARGUMENT');
    expect(refusal({ ...everywhere, advertise: 'n1:0' })).toContain('INVALID_ARGUMENT');
    expect(refusal({ ...everywhere, insecure: false })).toContain('INSECURE_LISTEN');
    expect(refusal({ listen: '127.0.0.1:0', httpListen: '0.0.0.0:0' })).toContain('INSECURE_LISTEN');
  });
});

describe('advertisedLoopback', () => {
  it('names the loopback addresses that a process advertises although it listens for other machines', () => {
    const own = { ...everywhere, advertise: 'localhost:7401', advertiseClient: '127.0.0.1:7401' };
    expect(advertisedLoopback(own)).toEqual(['localhost:7401', '127.0.0.1:7401']);
    expect(advertisedLoopback({ ...own, listen: '127.0.0.1:7401' })).toEqual([]);
    expect(advertisedLoopback({ ...everywhere, advertise: 'n1:7401' })).toEqual([]);
  });
});
