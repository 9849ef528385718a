/**
 * Keeps the books of the bank workload (transfers.ts), and judges what its audits read. Every transfer
 * increments a counter that only its own teller uses, so the counter shows how many transfers took effect.
 * INVARIANT: a counter has at most one transfer whose outcome is open. Otherwise a transfer that took effect
 * twice could pass for two transfers with unknown outcomes.
 */
import type { Outcome } from '#src/common/errors.ts';
import type { Violation } from './harness.ts';

/** The keys of the accounts. */
export const ACCOUNTS: readonly string[] = Array.from({ length: 8 }, (_, at) => `account-${at}`);
/** The balance of each account at the start. It is low, so that accounts are often empty. */
export const OPENING_BALANCE = 20;

/** The values that a counter may have. */
interface CounterBounds {
  /** The number of transfers that are known to have taken effect. */
  least: number;
  /** The number of transfers that were begun, and are not known to have had no effect. */
  most: number;
}

/** One read of the accounts and of some counters. */
export interface Audit {
  /** The keys to read. */
  readonly keys: readonly string[];
  /** Returns the violations in `values`, which `reader` has just read for `keys`. */
  judge(reader: string, values: readonly (number | undefined)[]): Violation[];
}

function judgeBalances(reader: string, balances: readonly (number | undefined)[]): Violation[] {
  const violations = ACCOUNTS.flatMap((key, at): Violation[] => {
    const balance = balances[at];
    if (balance !== undefined && balance >= 0) return [];
    const found = balance === undefined ? 'no such account' : `the negative balance ${balance}`;
    return [{ guarantee: 'G11', key, text: `${reader} found ${found}` }];
  });
  const total = balances.reduce<number>((sum, balance) => sum + (balance ?? 0), 0);
  const expected = ACCOUNTS.length * OPENING_BALANCE;
  if (total === expected) return violations;
  const text = `${reader} found the balances ${balances.join(', ')}, which add up to ${total} instead of ${expected}`;
  return [...violations, { guarantee: 'G11', key: ACCOUNTS[0]!, text }];
}

function judgeCounter(
  reader: string,
  key: string,
  count: number,
  { least, most }: CounterBounds,
): Violation[] {
  if (count >= least && count <= most) return [];
  const reason = count < least ? `${least} were acknowledged` : `only ${most} may have taken effect`;
  return [{ guarantee: 'G11', key, text: `${reader} counted ${count} transfers, but ${reason}` }];
}

/** Records the outcomes of transfers. Each teller makes one transfer at a time. */
export class Ledger {
  readonly #bounds = new Map<string, CounterBounds>();
  /** The key of each teller's current counter. */
  readonly #counters = new Map<number, string>();

  /** Records that a teller begins a transfer. Returns the key of the counter that the transfer must increment. */
  begin(teller: number): string {
    const key = this.#counters.get(teller) ?? `teller-${teller}-${this.#bounds.size}`;
    const bounds = this.#bounds.get(key) ?? { least: 0, most: 0 };
    bounds.most += 1;
    this.#counters.set(teller, key);
    this.#bounds.set(key, bounds);
    return key;
  }

  /** Records how a teller's transfer ended, given the outcomes of all calls with its idempotency key. */
  end(teller: number, outcomes: readonly Outcome[]): void {
    const bounds = this.#bounds.get(this.#counters.get(teller)!)!;
    if (outcomes.includes('applied')) bounds.least += 1;
    else if (outcomes.includes('unknown')) this.#counters.delete(teller);
    else bounds.most -= 1;
  }

  /** Begins an audit of the accounts, and of either the tellers' current counters or all that were ever used. */
  beginAudit(scope: 'current' | 'all'): Audit {
    const counters = [...(scope === 'all' ? this.#bounds.keys() : this.#counters.values())];
    const leastAtStart = counters.map((key) => this.#bounds.get(key)!.least);
    return {
      keys: [...ACCOUNTS, ...counters],
      judge: (reader, values) => [
        ...judgeBalances(reader, values.slice(0, ACCOUNTS.length)),
        ...counters.flatMap((key, at) => {
          const bounds = { least: leastAtStart[at]!, most: this.#bounds.get(key)!.most };
          return judgeCounter(reader, key, values[ACCOUNTS.length + at] ?? 0, bounds);
        }),
      ],
    };
  }
}
