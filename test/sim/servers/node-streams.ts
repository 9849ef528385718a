/**
 * Tracks the open requests on the clients' connections to one simulated node, so that every outgoing reply is
 * checked against its request. It does not interpret the requests.
 */

import type { NodeCore } from '../../../src/node/core/index.ts';
import type { Wal } from '../../../src/node/wal/contract.ts';
import type { Reply, Request } from '../../../src/wire/protocol/messages.ts';
import type { ClientChecks } from '../checks/client-checks.ts';
import { RoleChecks } from '../checks/role-checks.ts';
import type { World } from '../world.ts';

/** The rules for disk space that refuse writes, by the messages of their errors. */
const SPACE_REFUSALS = Object.entries({
  'disk ledger delayed a write': /disk is nearly full/,
  'disk reserve refused a value': /no space on .* for new data/,
  'disk floor refused a write': /not even for deletes/,
  'disks of followers refused a write': /no space on the disks? of/,
});

/** A client's connection, seen from the node. */
interface Session {
  readonly clientId: Uint8Array;
  readonly reply: (reply: Reply) => void;
  readonly open: Map<number, Request>;
}

/** The sessions of one node; they end with its process. */
export class NodeSessions {
  private readonly node: string;
  private readonly world: World;
  private readonly checks: ClientChecks;
  private readonly roleChecks: RoleChecks;
  private readonly sessions = new Map<number, Session>();
  private next = 1;

  constructor(node: string, world: World, checks: ClientChecks) {
    this.node = node;
    this.world = world;
    this.checks = checks;
    this.roleChecks = new RoleChecks(world);
  }

  /** Opens a connection and returns its number. */
  open(clientId: Uint8Array, reply: (reply: Reply) => void): number {
    const connection = this.next++;
    this.sessions.set(connection, { clientId, reply, open: new Map() });
    return connection;
  }

  has(connection: number): boolean {
    return this.sessions.has(connection);
  }

  /** Notes a request that the node takes up now, and returns the id of its client. */
  begin(core: NodeCore, connection: number, request: Request): Uint8Array {
    this.checks.expiry.onRequest(core, request);
    this.roleChecks.onRequest(core, request);
    const session = this.sessions.get(connection);
    session?.open.set(request.id, request);
    return session?.clientId ?? new Uint8Array(0);
  }

  /** Returns whether the connection was open. */
  close(connection: number): boolean {
    return this.sessions.delete(connection);
  }

  clear(): void {
    this.sessions.clear();
  }

  /** Checks and sends a reply, unless its request is no longer open. `wal` is the node's WAL. */
  sendReply(core: NodeCore, connection: number, reply: Reply, wal: Wal): void {
    const session = this.sessions.get(connection);
    const request = session?.open.get(reply.id);
    if (session === undefined || request === undefined) return;
    session.open.delete(reply.id);
    // A router passes on whose request it is.
    const clientId = request.clientId.length > 0 ? request.clientId : session.clientId;
    this.roleChecks.onReply(request, reply);
    this.checks.expiry.onReply(core, request, reply);
    this.checks.onReply(this.node, request, clientId, reply);
    if (reply.failure?.code === 'TOO_OLD') this.checkTooOld(request, wal);
    this.world.count(`reply ${reply.failure?.code ?? reply.receipt?.durability ?? reply.result}`);
    if (reply.failure)
      for (const [path, message] of SPACE_REFUSALS)
        if (message.test(reply.failure.message)) this.world.count(path);
    if (request.gets || request.batch?.run) this.countCoalesced(request, reply);
    if (reply.receipt?.duplicate === true) this.world.count('reply duplicate');
    session.reply(reply);
  }

  private countCoalesced({ gets }: Request, { failure, receipt, values }: Reply): void {
    // The client would split the request, which would hide this error.
    const isMalformed = failure?.code === 'INVALID_ARGUMENT' || failure?.code === 'CROSS_PARTITION';
    this.world.check(!isMalformed, () => `${this.node} is sent a malformed run: ${failure!.message}`);
    if (failure) return this.world.count('run failed');
    this.world.count(gets ? 'run of gets' : 'run of writes');
    if (gets?.get) this.world.count('run of gets for any voter');
    if (receipt?.duplicate) this.world.count('run was a duplicate');
    if (gets && values!.values.length < gets.keys.length) this.world.count('run cut short');
  }

  /** Checks that a watch is not refused for entries that are still in the log. */
  private checkTooOld({ watch }: Request, wal: Wal): void {
    const { partition, after } = watch!;
    const first = wal.firstIndex(partition);
    this.world.check(
      after + 1 < first,
      () =>
        `${this.node} cannot tell what is behind ${after} in p${partition}, and its log begins at ${first}`,
    );
  }
}
