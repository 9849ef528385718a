/**
 * Defines the records of the transfer workload. An account's value is its balance as decimal text, and a
 * balance may become negative, so every transfer writes both of its accounts.
 */

/** The length to which a balance is padded with spaces. */
export const ACCOUNT_BYTES = 8;
/** The balance with which every account is loaded. */
export const OPENING_BALANCE = 1_000;

/** The sum of all balances before the first transfer and after the last one. */
export interface BalanceTotal {
  readonly before: number;
  readonly after: number;
}

/** Returns the value of an account with this balance. */
export function formatBalance(balance: number): string {
  return String(balance).padStart(ACCOUNT_BYTES);
}

/** Returns the balance in an account's value. Returns null if the value is absent or is not a balance. */
export function parseBalance(value: unknown): number | null {
  return typeof value === 'string' && /^ *-?\d+$/.test(value) ? Number(value) : null;
}

/** States whether the transfers have left the sum of all balances unchanged. */
export function describeTotal({ before, after }: BalanceTotal): string {
  const [from, to] = [before, after].map((total) => total.toLocaleString('en'));
  return before === after
    ? `the total of all balances is unchanged (${from})`
    : `the total of all balances has CHANGED from ${from} to ${to}`;
}
