/** Links two sites as a primary and its standby, with the production service and commands, and checks every step. */
import { setTimeout as delay } from 'node:timers/promises';
import {
  addStandby,
  type LostWrite,
  type Member,
  type Promotion,
  promote,
  rejoin,
  runStandbyService,
  switchOver,
} from '../../../src/link/index.ts';
import { PositionMovedError, STANDBY_SCOPE } from '../../../src/link/stream/target.ts';
import { endsOf } from '../checks/cuts.ts';
import type { LinkChecks } from '../checks/link-checks.ts';
import type { World } from '../world.ts';
import { operate } from './operator.ts';
import { Services } from './services.ts';
import { checkSteps, failNow, type Site, waitFor } from './sites.ts';

/** A site, and the checks of the steps that it takes while it is the standby. */
export interface Side extends Site {
  readonly steps: LinkChecks;
}

/** Two sites. Each command is repeated until it succeeds. */
export class StandbyPair {
  readonly world: World;
  readonly services: Services;
  primary: Side;
  /** After a promotion, this is the former primary, even before it has rejoined. */
  standby: Side;

  constructor(primary: Site, standby: Site) {
    const sites = [primary, standby];
    this.world = primary.cluster.world;
    this.primary = { ...primary, steps: checkSteps(primary, STANDBY_SCOPE, sites) };
    this.standby = { ...standby, steps: checkSteps(standby, STANDBY_SCOPE, sites) };
    this.services = new Services(this.world, 'standby', sites, ({ members: [one, other], log, signal }) =>
      runStandbyService([one!, other!], { copyAgain: true, log, signal }),
    );
  }

  /** The nemesis leaves clocks wrong. No other question is expected. */
  readonly #acceptClocks = async (warning: string): Promise<void> => {
    if (!warning.startsWith('the clock of ')) failNow(this.world, `a command asks: ${warning}`);
  };

  /** Runs `standby add`. */
  async add(): Promise<void> {
    await this.#run('add', (primary, standby, signal) => addStandby(primary, standby, { signal }));
  }

  /** Makes the standby copy everything again, after it has missed some writes. */
  async copyAgain(): Promise<void> {
    await this.#run('copy-again', (primary, standby, signal) =>
      addStandby(primary, standby, { copyAgain: true, signal }),
    );
    this.services.kill();
    await delay(this.world.between(0, 1_000));
    this.services.start();
  }

  /** Resolves when the standby is following, and has all that the primary has committed by now. */
  catchUp(): Promise<void> {
    const { primary, standby, world } = this;
    const ends = endsOf(primary.cluster);
    return waitFor(world, `${standby.name} catches up`, () =>
      standby.steps.hasReached(primary.cluster, ends),
    );
  }

  /** Exchanges the roles. */
  async switchOver(): Promise<void> {
    await this.#run('switch-over', async (primary, standby, signal) => {
      // A run may have died just after its last change.
      if ((await primary.readRole()).kind !== 'standby')
        await switchOver(primary, standby, { confirm: this.#acceptClocks, signal });
    });
    [this.primary, this.standby] = [this.standby, this.primary];
  }

  /** Promotes the standby. For a split brain, the service dies just before it could see that, and fence the former primary. */
  async promote({ isSplitBrain }: { readonly isSplitBrain: boolean }): Promise<Promotion> {
    const promotion = await this.#run('promote', (_, standby, signal) => {
      const changeRole = standby.changeRole.bind(standby);
      standby.changeRole = (change) => {
        if (isSplitBrain && change.kind === 'primary') this.services.kill();
        return changeRole(change);
      };
      return promote(standby, { confirm: this.#acceptClocks, signal }).catch((error) => {
        if (!(error instanceof PositionMovedError)) throw error;
        return failNow(this.world, 'link invariant 4: a step has passed the fence of a promotion');
      });
    });
    [this.primary, this.standby] = [this.standby, this.primary];
    return promotion;
  }

  /** Makes the former primary the standby. Resolves with its lost writes, or with null if it no longer has their log. */
  async rejoin(): Promise<LostWrite[] | null> {
    const world: World = this.world;
    let saved: LostWrite[] | null | undefined;
    const save = async (writes: AsyncIterable<LostWrite>): Promise<void> => {
      const all: LostWrite[] = [];
      for await (const write of writes) all.push(write);
      this.primary.steps.checkLostWrites(all);
      if (all.length > 0) world.count('link lost writes saved');
      saved = all;
    };
    const giveUp = async (reason: string): Promise<void> => {
      world.check(/is gone/.test(reason), () => `rejoin gives the lost writes up: ${reason}`);
      world.count('link lost writes given up');
      saved ??= null;
    };
    await this.#run('rejoin', (primary, former, signal) => rejoin(former, primary, { save, giveUp, signal }));
    world.check(saved !== undefined, () => 'rejoin has ended without a word about the lost writes');
    return saved;
  }

  #run<T>(
    command: string,
    run: (primary: Member, standby: Member, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    return operate(
      this.world,
      command,
      [this.primary, this.standby],
      ({ members: [primary, standby], signal }) => run(primary!, standby!, signal),
    );
  }
}
