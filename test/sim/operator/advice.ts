/** Reads advice as a user does: from the commands in backticks, of which the first one is the recommended one. */
import type { Site } from '../links/sites.ts';
import type { Commands } from './commands.ts';
import type { Deployment } from './deployment.ts';

const COMMAND = /`ringkeep standby ([^`]+)`/g;
/** A refusal may name another command, whose refusal may do so again. */
const HOPS_MAX = 3;

/** The sites that the placeholders of a text stand for. */
type Placeholders = Readonly<Record<string, Site | undefined>>;

/** Returns the first command of a text that names all its clusters. Its words are separated by single spaces. */
function findCommand(deployment: Deployment, text: string, placeholders: Placeholders): string | undefined {
  const lines = [...text.matchAll(COMMAND)].map(([, line]) =>
    line!.split(/\s+/).map((word) => placeholders[word]?.name ?? word.replaceAll("'", '')),
  );
  const isComplete = ([verb, ...words]: readonly string[]): boolean =>
    new Set(words.flatMap((word) => deployment.find(word) ?? [])).size === (verb === 'promote' ? 1 : 2);
  return lines.find(isComplete)?.join(' ');
}

/** An operator who does what the product says. */
export class Advice {
  readonly #deployment: Deployment;
  readonly #commands: Commands;

  constructor(deployment: Deployment, commands: Commands) {
    this.#deployment = deployment;
    this.#commands = commands;
  }

  /** Follows `standby status`. Resolves with true if its exit status is 0. */
  async followStatus(one: Site, other: Site, hops = HOPS_MAX): Promise<boolean> {
    const status = await this.#commands.status(one, other);
    if (status === null) return false;
    const [PRIMARY, STANDBY] = other === this.#deployment.primary ? [other, one] : [one, other];
    await this.#follow(status.waitingFor, { PRIMARY, STANDBY }, hops);
    return status.state === 'following' && status.waitingFor === '';
  }

  /** Follows the action for one problem in a site's health. */
  async followHealth(site: Site): Promise<void> {
    const actions = await this.#commands.health(site);
    if (actions.length > 0)
      await this.#follow(this.#deployment.world.pick(actions), { THIS_CLUSTER: site }, HOPS_MAX);
  }

  async #follow(text: string, placeholders: Placeholders, hops: number): Promise<void> {
    const deployment = this.#deployment;
    const line = hops > 0 ? findCommand(deployment, text, placeholders) : undefined;
    if (line === undefined) return;
    const [verb, one, other] = line.split(' ');
    deployment.world.count(
      `operator was advised to ${verb}${line.includes('--copy-again') ? ' --copy-again' : ''}`,
    );
    if (verb === 'status')
      return void (await this.followStatus(deployment.find(one)!, deployment.find(other)!, hops - 1));
    const refusal = (await this.#commands.run(line)) ?? '';
    // Without any primary, waiting for a complete copy would never end.
    if (/--force promotes/.test(refusal) && deployment.primary === undefined)
      await this.#commands.run(`${line} --force`);
    else await this.#follow(refusal, placeholders, hops - 1);
  }
}
