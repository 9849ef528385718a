/** What a node has found damaged since its process began: one line in the log for each, a count by kind, and the newest for its status. */
import { DAMAGE_KINDS, type DamageReport, type Finding } from '../../common/damage.ts';
import type { Log } from '../../common/log.ts';
import { Counter, Gauge, type Registry } from '../../common/metrics.ts';

const KEPT_MAX = 32;

/** Outlives the reopenings of a node. */
export class Findings {
  readonly newest: Finding[] = [];
  readonly #counts = new Map(DAMAGE_KINDS.map((kind) => [kind, 0]));
  readonly #log: Log;

  constructor(log: Log) {
    this.#log = log;
  }

  add(finding: Omit<Finding, 'at'>): void {
    this.newest.push({ at: Date.now(), ...finding });
    if (this.newest.length > KEPT_MAX) this.newest.shift();
    this.#counts.set(finding.kind, this.#counts.get(finding.kind)! + 1);
    this.#log.error('damage_found', { ...finding, partitions: finding.partitions.join(' ') });
  }

  /** Adds the metrics of damage to a registry. */
  register(registry: Registry, report: () => DamageReport): void {
    const counts = this.#counts;
    new Counter({
      name: 'ringkeep_node_damage_found_total',
      help: 'Damaged files and replicas that were found, by kind.',
      labelNames: ['kind'],
      registers: [registry],
      collect() {
        this.reset();
        for (const [kind, count] of counts) this.inc({ kind }, count);
      },
    });
    new Gauge({
      name: 'ringkeep_node_damage_open',
      help: 'What is left of damage: replicas being replaced, ranges of lost keys, stores set aside.',
      labelNames: ['state'],
      registers: [registry],
      collect() {
        const { mending, lost, setAside } = report();
        for (const [state, { length }] of Object.entries({ mending, lost, set_aside: setAside }))
          this.set({ state }, length);
      },
    });
  }
}
