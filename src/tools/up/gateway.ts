/**
 * Runs the gateway of `up` as a supervised child, and answers the playground requests that the gateway relays.
 * INVARIANT: A request has no effect unless it carries this run's token.
 * INVARIANT: The token leaves this process only in the console's link, which is printed and saved in a private file.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import type { LogLevel } from '../../common/log.ts';
import type { PlaygroundReply, PlaygroundRequest } from '../../gateway/index.ts';
import { asError, PRIVATE_MODE, replaceFile } from '../shared/index.ts';
import type { ReadyLine } from './child.ts';
import { type Cluster, stopAll, withTimeout } from './cluster.ts';
import { GATEWAY_NAME, LINK_NAME } from './data-directory.ts';
import type { Layout } from './layout.ts';
import type { Playground } from './playground/index.ts';
import { certsIn, ensureCertificates } from './secure.ts';
import { type ProcessReporter, SupervisedProcess } from './supervised-process.ts';

/** The settings of the gateway of `up`. */
export interface LocalGatewayFlags {
  /** 0 selects a free port. */
  readonly port: number;
  /** True if the user has named the port. The gateway then takes no other one, and `up` does not run without it. */
  readonly isRequired: boolean;
  readonly logLevel: LogLevel | undefined;
  readonly startMs: number;
}

/** Describes a gateway that accepts requests. */
export interface ReadyGateway {
  readonly url: string;
  /** The console's URL with the token. */
  readonly link: string;
  readonly process: Omit<ReadyLine, 'http'>;
}

const TOKEN_BYTES = 24;
const GRACE_MS = 300;
const STOP_MS = 2_000;

const digestOf = (text: string): Buffer => createHash('sha256').update(text).digest();

function refusalOf(error: unknown): { code: string; message: string; outcome: string } {
  if (!(error instanceof RingkeepError))
    return { code: 'INTERNAL', message: asError(error).message, outcome: 'unknown' };
  return { code: error.code, message: messageWithoutCode(error), outcome: error.outcome };
}

/** The gateway that `up` runs beside its cluster. */
export class LocalGateway {
  readonly #layout: Layout;
  readonly #cluster: Cluster;
  readonly #flags: LocalGatewayFlags;
  readonly #reporter: ProcessReporter;
  readonly #process: SupervisedProcess;
  readonly #token = randomBytes(TOKEN_BYTES).toString('base64url');
  #playground: Promise<Playground> | null = null;
  #isStopped = false;

  constructor(layout: Layout, cluster: Cluster, flags: LocalGatewayFlags, reporter: ProcessReporter) {
    const { port, isRequired, logLevel } = flags;
    this.#layout = layout;
    this.#cluster = cluster;
    this.#flags = flags;
    this.#reporter = reporter;
    this.#process = new SupervisedProcess(
      {
        name: GATEWAY_NAME,
        listen: `127.0.0.1:${port}`,
        portChanges: isRequired ? 'never' : 'at-first-start',
        logPath: layout.logOf(GATEWAY_NAME),
        args: (address) => [
          ...[
            'gateway',
            '--id',
            GATEWAY_NAME,
            '--url',
            cluster.url,
            '--listen',
            address,
            '--lazy',
            '--playground',
          ],
          ...(layout.secure ? ['--certs', certsIn(layout.directory)] : []),
          ...(logLevel === undefined ? [] : ['--log-level', logLevel]),
        ],
        onMessage: (message) => this.answer(message as PlaygroundRequest),
      },
      reporter,
    );
  }

  /**
   * Starts the gateway. The routers must be running. If it cannot start, this rejects if it is required, and
   * otherwise warns and resolves with null, because the cluster works without it.
   */
  async start(): Promise<ReadyGateway | null> {
    const { startMs, isRequired } = this.#flags;
    try {
      if (this.#layout.secure) await ensureCertificates(this.#layout.directory, [GATEWAY_NAME]);
      const ready = await withTimeout(startMs, this.#process.start());
      if (ready === null)
        throw new RingkeepError('NOT_READY', `the gateway did not start within ${startMs} ms`);
      const { id, address, pid, http } = ready;
      return { url: http!, link: `${http}/#token=${this.#token}`, process: { id, address, pid } };
    } catch (error) {
      if (this.#isStopped) return null;
      this.#process.kill();
      if (isRequired) throw error;
      this.#reporter.warn(`the cluster runs without the HTTP API and the console: ${asError(error).message}`);
      return null;
    }
  }

  /** Saves the console's link in a file that only this user can read. A failure only causes a warning. */
  saveLink({ link }: ReadyGateway): void {
    const path = join(this.#layout.directory, LINK_NAME);
    try {
      // An existing file would pass on its mode, or lead elsewhere.
      rmSync(path, { force: true });
      replaceFile(path, link, { mode: PRIVATE_MODE, flush: false });
    } catch (error) {
      this.#reporter.warn(`the console's link is not saved: ${asError(error).message}`);
    }
  }

  /** Carries out a request if it has the token, and returns the reply. Never rejects. */
  async answer({ id, token, ...action }: PlaygroundRequest): Promise<PlaygroundReply> {
    try {
      if (!timingSafeEqual(digestOf(`${token}`), digestOf(this.#token)))
        throw new RingkeepError(
          'PERMISSION_DENIED',
          'the header Ringkeep-Up-Token must have the token of the running `ringkeep up`: open the link that it ' +
            `has printed, which is also in the file ${LINK_NAME} of its data directory`,
        );
      this.#playground ??= import('./playground/index.ts').then(
        ({ Playground }) => new Playground(this.#cluster, this.#layout),
      );
      const playground = await this.#playground;
      if (this.#isStopped) throw new RingkeepError('SHUTTING_DOWN', '`ringkeep up` is stopping');
      return { id, ...(await playground.perform(action)) };
    } catch (error) {
      return { id, error: refusalOf(error) };
    }
  }

  /** Ends the playground's load and stops the gateway. Never rejects. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#playground?.then(
      (playground) => playground.close(),
      () => {},
    );
    await stopAll([this.#process], GRACE_MS, STOP_MS);
  }

  /** Kills the gateway immediately. */
  kill(): void {
    this.#process.kill();
  }
}
