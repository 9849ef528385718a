/** Compares the encryption at rest of a primary and its standby. Each cluster has master keys of its own, or none. */
import { listText } from '../../admin/health/index.ts';
import type { ClusterStatus } from '../../admin/reports/index.ts';
import { nullIfUnanswered } from '../../admin/survey/index.ts';
import type { Member } from '../stream/index.ts';

function nodesWith(status: ClusterStatus | null, state: 'encrypted' | 'plain'): string[] {
  return status?.nodes.filter(({ encryption }) => encryption === state).map(({ id }) => id) ?? [];
}

/**
 * Resolves with a warning if the standby would store readably what the primary encrypts, and otherwise with null. Nodes
 * that are too old to report their encryption cause none, and neither does a cluster that gives no status.
 */
export async function encryptionWarning(primary: Member, standby: Member): Promise<string | null> {
  const statusOf = ({ client }: Member) => client.admin.status().catch(nullIfUnanswered);
  const [source, target] = await Promise.all([statusOf(primary), statusOf(standby)]);
  const plain = nodesWith(target, 'plain');
  if (plain.length === 0 || nodesWith(source, 'encrypted').length === 0) return null;
  return `${primary.name} is encrypted at rest, but ${standby.name} stores the copy unencrypted on ${listText(plain)}; see docs/operate/encryption.md`;
}
