/**
 * Finds out whether the address that a node advertises leads to that node: the router connects to it when the node attaches, and
 * says what it found, in its log, to the node and in its status. A node whose address is wrong looks well from here, since it
 * dials; but no request and no entry will ever reach it.
 * It tells and decides nothing: a node behind a cut network is attached all the same.
 * INVARIANT: nothing is told before two attempts in a row have failed, so that a hiccup at the start is no news.
 */
import type { Clock } from '../../common/clock.ts';
import type { RingkeepError } from '../../common/errors.ts';
import { PROTOCOL_MAX } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import {
  type AddressCheck,
  type Connector,
  makeHello,
  type Peer,
  type RequestStream,
} from '../../wire/protocol/index.ts';

/** A node that cannot be reached where it says. */
export interface AddressProblem {
  readonly node: string;
  readonly address: string;
  /** What happened instead. */
  readonly trouble: string;
}

interface AddressCheckOptions {
  readonly connector: Pick<Connector, 'openStream'>;
  /** Where this process connects to for a node's advertised address. */
  readonly addressOf: (node: { readonly id: string; readonly address: string }) => string;
  readonly log: Log;
  readonly clock: Clock;
  /** The highest protocol version to speak; default: PROTOCOL_MAX. */
  readonly protocolMax?: number;
}

const FAILURES_TO_REPORT = 2;
/** Between two attempts: before something is told, and from then on. */
const RETRY_MS = 500;
const RETRY_REPORTED_MS = 5_000;

/** One node, from its registration to the answer, or to its end. */
class AddressProbe {
  readonly address: string;
  readonly #options: AddressCheckOptions;
  readonly #peer: Peer;
  readonly #advertised: string;
  readonly #notify: (check: AddressCheck) => void;
  #stream: RequestStream | undefined;
  #cancel = (): void => {};
  #failures = 0;
  #stopped = false;
  /** Empty: none is known. */
  problem = '';

  constructor(
    options: AddressCheckOptions,
    peer: Peer,
    advertised: string,
    notify: (check: AddressCheck) => void,
  ) {
    this.#options = options;
    this.#peer = peer;
    this.#advertised = advertised;
    this.#notify = notify;
    this.address = options.addressOf({ id: peer.hello.nodeId, address: advertised });
    this.#attempt();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
    this.#stream?.close();
  }

  #attempt(): void {
    const { nodeId, clusterId, boot } = this.#peer.hello;
    const { protocolMax = PROTOCOL_MAX } = this.#options;
    const hello = makeHello({ role: 'router', clusterId, expectedNode: nodeId, protocolMax });
    let result: string | null = null;
    const stream = this.#options.connector.openStream(this.address, hello, {
      onWelcome: (welcome) => {
        result = welcome.boot === boot ? '' : `another process answers there as ${nodeId}`;
        stream.close();
      },
      onReplies: () => {},
      onGoaway: () => {},
      onEnd: (error) => this.#onResult(result ?? describeProblem(error)),
    });
    this.#stream = stream;
  }

  #onResult(problem: string): void {
    this.#stream = undefined;
    if (this.#stopped) return;
    if (problem === '') {
      if (this.problem !== '') this.#report('');
      return;
    }
    this.#failures += 1;
    const isReported = this.#failures >= FAILURES_TO_REPORT;
    if (isReported && problem !== this.problem) this.#report(problem);
    this.#cancel = this.#options.clock.after(isReported ? RETRY_REPORTED_MS : RETRY_MS, () =>
      this.#attempt(),
    );
  }

  #report(problem: string): void {
    this.problem = problem;
    const { hello, remote } = this.#peer;
    // Both addresses: where it says it is, and where its own connection comes from.
    const fields = { node: hello.nodeId, address: this.#advertised, from: remote };
    const dialled = this.address === this.#advertised ? {} : { dialled: this.address };
    if (problem === '') this.#options.log.info('node_address_reached', fields);
    else this.#options.log.error('node_address_unreachable', { ...fields, ...dialled, trouble: problem });
    this.#notify({ address: this.address, trouble: problem });
  }
}

function describeProblem(error: RingkeepError): string {
  // Somebody is there: the message says who.
  return error.code === 'WRONG_NODE' ? error.message.replace('WRONG_NODE: ', '') : error.message;
}

/** The checks of all attached nodes. */
export class AddressChecks {
  readonly #options: AddressCheckOptions;
  readonly #checks = new Map<string, AddressProbe>();

  constructor(options: AddressCheckOptions) {
    this.#options = options;
  }

  /** A node has registered with an address; `tell` takes news to it. An earlier check of the same node ends. */
  attached(peer: Peer, advertised: string, notify: (check: AddressCheck) => void): void {
    const { nodeId } = peer.hello;
    this.detached(nodeId);
    this.#checks.set(nodeId, new AddressProbe(this.#options, peer, advertised, notify));
  }

  /** It is gone; what was found is forgotten. */
  detached(node: string): void {
    this.#checks.get(node)?.stop();
    this.#checks.delete(node);
  }

  /** Ends all checks. */
  stop(): void {
    for (const node of [...this.#checks.keys()]) this.detached(node);
  }

  /** Returns what is wrong at present. */
  problems(): AddressProblem[] {
    return [...this.#checks]
      .filter(([, { problem }]) => problem !== '')
      .map(([node, { address, problem }]) => ({ node, address, trouble: problem }));
  }
}
