/** The bank's verdict on correct and on wrong audits. */
import { describe, expect, it } from 'vitest';
import type { Outcome } from '#src/common/errors.ts';
import { ACCOUNTS, type Audit, Ledger, OPENING_BALANCE } from './ledger.ts';

const BALANCES = ACCOUNTS.map(() => OPENING_BALANCE);

/** Returns a ledger in which one teller has made transfers, each given by the outcomes of its calls. */
function ledgerOf(...transfers: Outcome[][]): Ledger {
  const ledger = new Ledger();
  for (const outcomes of transfers) {
    ledger.begin(0);
    ledger.end(0, outcomes);
  }
  return ledger;
}

function judge(audit: Audit, values: readonly (number | undefined)[]): string[] {
  return audit.judge('it', values).map(({ key, text }) => `${key}: ${text}`);
}

describe('the balances', () => {
  const judgeFirstTwo = (...two: (number | undefined)[]): string[] =>
    judge(new Ledger().beginAudit('all'), [...two, ...BALANCES.slice(2)]);

  it('may be anything from zero that keeps the total', () => {
    expect(judgeFirstTwo(0, 40)).toEqual([]);
  });

  it('must not show half of a transfer', () => {
    expect(judgeFirstTwo(15, 20)).toEqual([expect.stringContaining('add up to 155 instead of 160')]);
    expect(judgeFirstTwo(20, 25)).toEqual([expect.stringContaining('add up to 165 instead of 160')]);
  });

  it('must not be negative or missing, even if the total is right', () => {
    expect(judgeFirstTwo(45, -5)).toEqual(['account-1: it found the negative balance -5']);
    expect(judgeFirstTwo(40, undefined)).toEqual(['account-1: it found no such account']);
  });
});

describe('the count of transfers', () => {
  it.each<[string, Outcome[], number[]]>([
    ['an acknowledged transfer once', ['applied'], [1]],
    ['a refused transfer never', ['not_applied'], [0]],
    ['a transfer with an unknown outcome at most once', ['unknown'], [0, 1]],
    ['a transfer once that succeeded when it was repeated', ['unknown', 'applied'], [1]],
    ['a transfer once that was acknowledged twice', ['applied', 'applied'], [1]],
    ['an acknowledged transfer once although its repeat failed', ['applied', 'unknown', 'not_applied'], [1]],
    ['an unknown transfer at most once although its repeat was refused', ['unknown', 'not_applied'], [0, 1]],
  ])('includes %s', (_, outcomes, allowed) => {
    const audit = ledgerOf(outcomes).beginAudit('all');
    expect([0, 1, 2].filter((count) => judge(audit, [...BALANCES, count]).length === 0)).toEqual(allowed);
  });

  it('says whether a transfer is missing or is one too many', () => {
    const audit = ledgerOf(['applied']).beginAudit('all');
    expect(judge(audit, [...BALANCES, undefined])).toEqual([
      'teller-0-0: it counted 0 transfers, but 1 were acknowledged',
    ]);
    expect(judge(audit, [...BALANCES, 2])).toEqual([
      'teller-0-0: it counted 2 transfers, but only 1 may have taken effect',
    ]);
  });

  it('does not let an earlier unknown outcome excuse a transfer that took effect twice', () => {
    const ledger = ledgerOf(['unknown'], ['applied']);
    expect(judge(ledger.beginAudit('all'), [...BALANCES, 1, 1])).toEqual([]);
    expect(judge(ledger.beginAudit('all'), [...BALANCES, 0, 2])).toHaveLength(1);
    expect(ledger.beginAudit('current').keys).toEqual([...ACCOUNTS, 'teller-0-1']);
  });

  it('may include the transfers that overlap the audit, and must include the earlier ones', () => {
    const ledger = ledgerOf(['applied']);
    const audit = ledger.beginAudit('current');
    ledger.begin(0);
    ledger.end(0, ['applied']);
    ledger.begin(0);
    const allowed = [0, 1, 2, 3, 4].filter((count) => judge(audit, [...BALANCES, count]).length === 0);
    expect(allowed).toEqual([1, 2, 3]);
  });
});
