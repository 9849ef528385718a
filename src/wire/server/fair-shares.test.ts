import { describe, expect, it } from 'vitest';
import { FairShares, type Share, type StartedRequest, unitsOf } from './fair-shares.ts';

const PERIOD_MS = 100;

/** Connections on a clock of their own, each with as many requests open as it wants, one unit each. */
class Fixture {
  readonly shares = new FairShares();
  now = 1_000;
  #connections = 0;

  join(weight = 1, limited = true): Share {
    this.#connections += 1;
    return this.shares.join(`connection ${this.#connections}`, weight, limited);
  }

  /** Opens so many requests; starts those that may start. */
  open(share: Share, count: number, units = 1): StartedRequest[] {
    for (let n = 0; n < count; n += 1) share.addRequest(units, this.now);
    return this.fill(share, count, units);
  }

  /** Starts open requests until no more may start. */
  fill(share: Share, most: number, units = 1): StartedRequest[] {
    const tickets: StartedRequest[] = [];
    while (tickets.length < most && share.mayStart(this.now)) tickets.push(share.start(units, this.now));
    return tickets;
  }

  end(share: Share, tickets: readonly StartedRequest[], answerUnits = 0): void {
    for (const ticket of tickets) share.end(ticket, answerUnits, this.now);
  }

  /** Lets so many periods pass. */
  pass(periods: number): void {
    for (let n = 0; n < periods; n += 1) {
      this.now += PERIOD_MS;
      this.shares.tick(this.now);
    }
  }
}

describe('a fair share', () => {
  it('counts long values as many requests', () => {
    expect([0, 100, 16_383, 16_384, 1024 * 1024].map(unitsOf)).toEqual([1, 1, 1, 2, 65]);
  });

  it('is unlimited for a single connection', () => {
    const fixture = new Fixture();
    const share = fixture.join();
    expect(fixture.open(share, 5_000)).toHaveLength(5_000);
    fixture.pass(3);
    expect(fixture.open(share, 5_000, 65)).toHaveLength(5_000);
  });

  it('of a flooding connection is a quarter of the work that ordinary ones have in progress', () => {
    const fixture = new Fixture();
    const ordinary = Array.from({ length: 16 }, () => fixture.join());
    for (const share of ordinary) expect(fixture.open(share, 4)).toHaveLength(4);
    const flood = fixture.join();
    const first = fixture.open(flood, 2_000);
    // These start at once, before any connection has been measured.
    expect(first).toHaveLength(8);
    fixture.pass(2);
    fixture.end(flood, first);
    expect(fixture.fill(flood, 2_000)).toHaveLength(16);
    for (const share of ordinary) expect(share.mayStart(fixture.now)).toBe(true);
  });

  it('is divided among several flooding connections, and is no smaller than the typical use', () => {
    const fixture = new Fixture();
    const ordinary = Array.from({ length: 18 }, () => fixture.join());
    const open = ordinary.map((share) => fixture.open(share, 4));
    const floods = [fixture.join(), fixture.join(), fixture.join()];
    const first = floods.map((flood) => fixture.open(flood, 2_000));
    fixture.pass(2);
    for (const [n, flood] of floods.entries()) fixture.end(flood, first[n]!);
    for (const flood of floods) expect(fixture.fill(flood, 2_000)).toHaveLength(6);
    for (let n = 0; n < 4; n += 1) floods.push(fixture.join());
    for (const flood of floods.slice(3)) fixture.open(flood, 2_000);
    // The ordinary requests are replaced, because they stop being demand after two periods.
    for (const [n, share] of ordinary.entries()) {
      for (const ticket of open[n]!) share.end(ticket, 0, fixture.now);
      fixture.open(share, 4);
    }
    fixture.pass(3);
    // A quarter of 72 is less than 4 for each of seven.
    for (const flood of floods) expect(flood.limit).toBe(4);
  });

  it('does not shrink if all connections are busy', () => {
    const fixture = new Fixture();
    const many = [fixture.join(), fixture.join(), fixture.join()];
    const open = many.map((share) => fixture.open(share, 256));
    for (let n = 0; n < 10; n += 1) {
      fixture.pass(1);
      for (const [k, share] of many.entries()) {
        fixture.end(share, open[k]!);
        for (const _ of open[k]!) share.addRequest(1, fixture.now);
        open[k] = fixture.fill(share, 256);
      }
    }
    expect(open.map((tickets) => tickets.length)).toEqual([256, 256, 256]);
  });

  it('does not hold back a busy connection beside many that are mostly idle', () => {
    const fixture = new Fixture();
    const bulk = fixture.join();
    const idlers = Array.from({ length: 100 }, () => fixture.join());
    fixture.open(bulk, 256);
    for (let n = 0; n < 5; n += 1) {
      for (const idler of idlers) {
        const tickets = fixture.open(idler, 2);
        expect(tickets).toHaveLength(2);
        fixture.now += 0.01;
        fixture.end(idler, tickets);
      }
      fixture.pass(1);
    }
    expect(bulk.limit).toBeGreaterThanOrEqual(256);
  });

  it('is common to all streams of a connection, until the last of them has closed', () => {
    const { shares, ...fixture } = { shares: new FairShares(), now: 0 };
    const other = shares.join('another', 1, true);
    other.addRequest(1, fixture.now);
    const stream = shares.join('a connection', 1, true);
    const second = shares.join('a connection', 1, true);
    for (let n = 0; n < 8; n += 1) {
      expect(second.mayStart(fixture.now)).toBe(true);
      stream.addRequest(1, fixture.now);
      stream.start(1, fixture.now);
    }
    expect(second.mayStart(fixture.now)).toBe(false);
    shares.leave(stream);
    expect(second.mayStart(fixture.now)).toBe(false);
    shares.leave(second);
    expect(other.isAlone).toBe(true);
    expect(shares.join('a connection', 1, true).mayStart(fixture.now)).toBe(true);
  });

  it('counts other connections during a brief pause, but not during a longer one', () => {
    const fixture = new Fixture();
    const [first, second] = [fixture.join(), fixture.join()];
    const tickets = fixture.open(first, 1);
    fixture.now += 1;
    fixture.end(first, tickets);
    expect(fixture.open(second, 100)).toHaveLength(8);
    fixture.pass(1);
    expect(second.isAlone).toBe(false);
    fixture.pass(2);
    expect(second.isAlone).toBe(true);
    expect(fixture.fill(second, 92)).toHaveLength(92);
  });

  it('does not count requests that are in progress for longer than two periods', () => {
    const fixture = new Fixture();
    const [first, second] = [fixture.join(), fixture.join()];
    fixture.open(first, 1);
    const stuck = fixture.open(second, 100);
    fixture.pass(2);
    expect(fixture.fill(second, 92)).toHaveLength(8);
    fixture.end(second, stuck);
    expect(second.mayStart(fixture.now)).toBe(false);
  });

  it('limits by weight, and does not limit a connection that carries other clients', () => {
    const fixture = new Fixture();
    const router = fixture.join(8, false);
    const client = fixture.join(2);
    expect(fixture.open(router, 1_000)).toHaveLength(1_000);
    expect(fixture.open(client, 1_000)).toHaveLength(16);
  });
});

describe('a connection whose requests all wait', () => {
  it('has no demand, and soon leaves the others alone', () => {
    const fixture = new Fixture();
    const waiting = fixture.join();
    const tickets = fixture.open(waiting, 1_000);
    fixture.pass(4);
    expect(waiting.demand).toBe(0);
    fixture.pass(6);
    expect(fixture.shares.isIdle).toBe(true);
    const busy = fixture.join();
    expect(fixture.open(busy, 5_000)).toHaveLength(5_000);
    for (const ticket of tickets.slice(1))
      waiting.end(ticket, 0, fixture.now, 'write', fixture.now - ticket.startedAt - 1);
    expect([busy.isAlone, waiting.writes.count]).toEqual([true, 0]);
    waiting.end(tickets[0]!, 0, fixture.now);
    expect([busy.isAlone, waiting.writes.count], 'after a reply that states no wait').toEqual([false, 1]);
  });
});

it('is one request at a time for a connection that exceeds its credit, if there are others', () => {
  const fixture = new Fixture();
  const flood = fixture.join();
  flood.exceedsInFlightLimit = true;
  expect(fixture.open(flood, 20)).toHaveLength(20);
  fixture.open(fixture.join(), 1);
  fixture.pass(2);
  expect(fixture.fill(flood, 20)).toHaveLength(1);
  flood.exceedsInFlightLimit = false;
  expect(fixture.fill(flood, 20)).toHaveLength(7);
});

describe('a request that is larger than a share', () => {
  it('may start, one at a time, and is paid for with a pause as if it had been done in pieces', () => {
    const fixture = new Fixture();
    fixture.open(fixture.join(), 1);
    const bulk = fixture.join();
    const started = fixture.open(bulk, 3, 65);
    expect(started).toHaveLength(1);
    fixture.now += 10;
    fixture.end(bulk, started);
    const pauseMs = (65 / 8 - 1) * 10;
    fixture.now += pauseMs - 1;
    expect(bulk.mayStart(fixture.now)).toBe(false);
    fixture.now += 1;
    expect(fixture.fill(bulk, 2, 65)).toHaveLength(1);
  });

  it('is also charged for a read, each time, once its size is known', () => {
    const fixture = new Fixture();
    fixture.open(fixture.join(), 1);
    const reader = fixture.join();
    const reads = fixture.open(reader, 4);
    fixture.now += 5;
    fixture.end(reader, reads, 65);
    fixture.now += 4 * (65 / 8 - 1) * 5 - 1;
    expect(reader.mayStart(fixture.now)).toBe(false);
    fixture.now += 1;
    expect(reader.mayStart(fixture.now)).toBe(true);
  });

  it.each([
    ['was refused after a long time', 'refusal', 0, 0],
    ['has waited for most of it', 'write', 190, 10],
    ['was slow', 'write', 0, 200],
  ] as const)(
    'is charged only for the time in which it was served: one that %s',
    (_, ending, waitedMs, servedMs) => {
      const fixture = new Fixture();
      fixture.open(fixture.join(), 1);
      const bulk = fixture.join();
      const [large] = fixture.open(bulk, 1, 65);
      fixture.pass(2);
      // A later request that is answered first says nothing about this one.
      fixture.end(bulk, fixture.open(bulk, 1));
      bulk.end(large!, 0, fixture.now, ending, waitedMs);
      expect(bulk.pauseLeftMs(fixture.now)).toBe((65 / 8 - 1) * servedMs);
    },
  );

  it('is not charged endlessly after it had to wait for another reason', () => {
    const fixture = new Fixture();
    fixture.open(fixture.join(), 1);
    const bulk = fixture.join();
    const started = fixture.open(bulk, 1, 65);
    fixture.now += 10_000;
    fixture.end(bulk, started);
    fixture.now += 2_000;
    expect(bulk.mayStart(fixture.now)).toBe(true);
  });
});
