/** A real Prometheus on loopback that runs a copy of deploy/monitoring, as the manual tells users to. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { MONITORING } from '../support/monitoring-files.ts';
import { freePort, type ProcessCluster } from '../support/processes.ts';
import { requirePackages } from '../support/programs.ts';
import { sized } from '../support/scale.ts';
import { soon } from '../support/wait.ts';

/** The value of the label `cluster`. */
export const CLUSTER = 'test';
/** Alerts wait for up to five minutes. The rest of the timeout only detects hangs. */
const POLLING = { timeout: 480_000, interval: 500 };

interface Alert {
  readonly state: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: { readonly summary: string };
}

/** Gives each process an HTTP port that it keeps across restarts. Call it before the cluster starts. */
export async function fixHttpPorts(cluster: ProcessCluster): Promise<void> {
  for (const process of cluster.processes) {
    const address = `127.0.0.1:${await freePort()}`;
    process.wrapLaunch((launch) => ({
      ...launch,
      args: launch.args.with(launch.args.indexOf('--http-listen') + 1, address),
    }));
  }
}

function writeTargets(directory: string, targets: readonly string[], file = 'targets.yaml'): void {
  writeFileSync(join(directory, file), JSON.stringify([{ labels: { cluster: CLUSTER }, targets }]));
}

/** Makes the alerts that wait for up to five minutes fire ten times sooner. rules.test.ts checks the real waits. */
function shortenWaits(rules: string): string {
  return rules
    .replace(/for: 30s$/gm, 'for: 3s')
    .replace(/for: ([1-5])m$/gm, (_, minutes) => `for: ${6 * minutes}s`);
}

export class Prometheus {
  readonly #address: string;
  readonly #directory: string;
  readonly #startedAt = Date.now() / 1_000;

  private constructor(address: string, directory: string) {
    this.#directory = directory;
    this.#address = address;
  }

  /**
   * Starts Prometheus, which is stopped after the test, and waits until it has scraped every process. It scrapes and
   * evaluates every second. At the full scale, the rules are unchanged. A secure cluster needs a `token`.
   */
  static async start(cluster: ProcessCluster, token?: string): Promise<Prometheus> {
    requirePackages('prometheus', 'util-linux');
    const directory = mkdtempSync(join(tmpdir(), 'ringkeep-prometheus-'));
    cpSync(MONITORING, directory, { recursive: true });
    const alerts = join(directory, 'rules/alerts.yaml');
    const rules = readFileSync(alerts, 'utf8');
    writeFileSync(alerts, sized(shortenWaits(rules), rules));
    const targets = cluster.processes.map(({ http }) => http!);
    writeTargets(directory, targets);
    if (token !== undefined) {
      writeFileSync(join(directory, 'token'), token);
      cpSync(cluster.ca!.files.ca, join(directory, 'ca.crt'));
    }
    const config = join(directory, token === undefined ? 'prometheus.yaml' : 'prometheus-secure.yaml');
    writeFileSync(config, readFileSync(config, 'utf8').replaceAll('_interval: 15s', '_interval: 1s'));

    const address = `127.0.0.1:${await freePort()}`;
    const flags = [
      `--config.file=${config}`,
      `--storage.tsdb.path=${join(directory, 'data')}`,
      `--web.listen-address=${address}`,
      '--log.level=warn',
    ];
    // setpriv makes Prometheus end with the test runner, however that ends.
    const child = spawn('setpriv', ['--pdeathsig=KILL', 'prometheus', ...flags], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const exited = once(child, 'exit');
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await exited;
      rmSync(directory, { recursive: true, force: true });
    });
    const prometheus = new Prometheus(address, directory);
    // A rate needs two samples.
    await prometheus.waitFor(`count(sum_over_time(up[1m]) >= 2) == ${targets.length}`);
    return prometheus;
  }

  /** Replaces the addresses of the nodes and routers, or of the gateways, as service discovery would. */
  setTargets(targets: readonly string[], file?: 'gateways.yaml'): void {
    writeTargets(this.#directory, targets, file);
  }

  /** Calls the HTTP API, and resolves with the field `data` of its response. */
  async get<Data>(path: string, parameters: Record<string, string> = {}): Promise<Data> {
    const response = await fetch(`http://${this.#address}/api/v1/${path}?${new URLSearchParams(parameters)}`);
    const text = await response.text();
    if (!response.ok) throw new Error(`${path} ${JSON.stringify(parameters)}: ${text}`);
    return JSON.parse(text).data;
  }

  /** Resolves with all finite values that a query has had since Prometheus started. */
  async history(query: string): Promise<number[]> {
    const range = { start: `${this.#startedAt}`, end: `${Date.now() / 1_000}`, step: '2' };
    type Matrix = { result: { values: [number, string][] }[] };
    const { result } = await this.get<Matrix>('query_range', { query, ...range });
    return result.flatMap(({ values }) => values.map(([, value]) => Number(value))).filter(Number.isFinite);
  }

  /** Waits until a query returns a series. */
  async waitFor(query: string): Promise<void> {
    await soon(async () => {
      expect((await this.get<{ result: unknown[] }>('query', { query })).result, query).not.toEqual([]);
    }, POLLING);
  }

  /**
   * Waits until exactly these alerts fire, and resolves with their summaries. An alert is written as its name
   * without `Ringkeep`, followed by its label `node` if it has one. The alerts of the objectives are ignored,
   * because a busy machine can cause them too. So is an unexpected `DiskLow`, for the machine's own disk.
   */
  waitForAlerts(...expected: string[]): Promise<string[]> {
    const nameOf = ({ labels }: Alert): string =>
      `${labels.alertname!.replace('Ringkeep', '')} ${labels.node ?? ''}`.trim();
    return soon(async () => {
      const { alerts } = await this.get<{ alerts: Alert[] }>('alerts');
      const firing = alerts
        .filter(({ state, labels }) => state === 'firing' && labels.slo === undefined)
        .filter((alert) => alert.labels.alertname !== 'RingkeepDiskLow' || expected.includes(nameOf(alert)));
      expect(firing.map(nameOf).sort()).toEqual(expected.toSorted());
      return firing.map(({ annotations }) => annotations.summary);
    }, POLLING);
  }

  /** Waits until the fast-burn alert of an objective fires, or until it has cleared. */
  waitForFastBurn(slo: 'availability' | 'latency', state: 'firing' | 'cleared'): Promise<void> {
    const alert = `ALERTS{alertname="RingkeepErrorBudgetFastBurn", alertstate="firing", slo="${slo}"}`;
    return this.waitFor(state === 'firing' ? alert : `absent(${alert})`);
  }

  /** Fails if the evaluation of a rule has ever failed, which would silently disable an alert. */
  async expectNoRuleFailures(): Promise<void> {
    const text = await (await fetch(`http://${this.#address}/metrics`)).text();
    const counts = text.match(/(?<=^prometheus_rule_evaluation_failures_total\S+ ).*/gm);
    expect(new Set(counts)).toEqual(new Set(['0']));
  }
}
