/** Implements `ringkeep certs revoke`, `unrevoke` and `revocations`, which change and list a cluster's revoked keys. */
import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { isSignedBy, keyFingerprint, parseCertificates } from '../../access/credentials/index.ts';
import { FINGERPRINT, type Revocation } from '../../access/policy/index.ts';
import { CERTS_DEFAULT, listCertificates, readCertificates } from '../../tools/certs/index.ts';
import { parseIdentity } from '../../wire/dial/index.ts';
import {
  changePolicy,
  defineAccessCommand,
  printTable,
  type RequestFlags,
  sendPolicyRequest,
} from '../access/requests.ts';
import {
  declareCommand,
  escapeText,
  formatTime,
  invalidArgument,
  printNote,
  READS,
  REMOVES,
  resolveCluster,
} from '../shared/index.ts';

interface RevokeFlags extends RequestFlags {
  readonly dir: string;
  readonly note?: string;
  readonly force?: boolean;
}

type Key = Pick<Revocation, 'fingerprint' | 'holder'>;

/** @throws RingkeepError INVALID_ARGUMENT unless servers could accept the certificate in the file */
function readKey(file: string): Key {
  const certificate = readCertificates(file)[0]!;
  const identity = parseIdentity(certificate.toLegacyObject());
  if (identity === null || identity.role === 'etcd')
    throw invalidArgument(
      `${file} is not the certificate of a user, node, router or gateway: for a CA or etcd, see "Replacing the CA" in docs/operate/tls.md`,
    );
  return { fingerprint: keyFingerprint(certificate), holder: `${identity.role} ${identity.name}` };
}

/** Returns the key that a file or a fingerprint names. The holder of a fingerprint is looked up in `directory`. */
function resolveKey(argument: string, directory?: string): Key {
  const fingerprint = argument.toLowerCase();
  if (!FINGERPRINT.test(fingerprint)) {
    if (existsSync(argument)) return readKey(argument);
    throw invalidArgument(
      `${argument} is neither a file nor a fingerprint of 32 digits, as \`ringkeep certs list\` shows it`,
    );
  }
  const known = directory !== undefined && existsSync(directory) ? listCertificates(directory) : [];
  const file = known.find((one) => one.fingerprint === fingerprint)?.file;
  return file === undefined ? { fingerprint, holder: '' } : readKey(file);
}

const describe = ({ fingerprint, holder }: Key): string => `key ${fingerprint}${holder && ` of ${holder}`}`;

/** Returns whether a file's certificates lead to no CA that the command trusts, as those of etcd's CA do not. */
function isOfAnotherCa(file: string, flags: RequestFlags): boolean {
  const { tls } = resolveCluster(flags).access;
  if (typeof tls !== 'object' || typeof tls.ca !== 'string') return false;
  const authorities = parseCertificates('the CA certificate', Buffer.from(tls.ca));
  return !readCertificates(file).some((one) => authorities.some(({ x509 }) => isSignedBy(one, x509)));
}

async function revoke(argument: string, flags: RevokeFlags): Promise<void> {
  const { dir, note = '', force = false } = flags;
  const key = resolveKey(argument, dir);
  await changePolicy(
    flags,
    { order: 'revokeCertificate', ...key, note, force },
    `Revoked the ${describe(key)}, with all its certificates.`,
  );
  if (existsSync(argument) && isOfAnotherCa(argument, flags))
    printNote(
      `warning: ${escapeText(argument)} is not signed by this cluster's CA. etcd and other clusters still accept it.`,
    );
  if (flags.json) return;
  if (key.holder === '')
    printNote(
      `No certificate in ${escapeText(dir)} has this fingerprint now. Check that you copied it correctly.`,
    );
  printNote('Passwords and tokens stay valid. If the key was stolen, see "Revoking" in docs/operate/tls.md.');
}

function unrevoke(argument: string, flags: RequestFlags): Promise<void> {
  const key = resolveKey(argument);
  const request = { order: 'unrevokeCertificate', fingerprint: key.fingerprint } as const;
  return changePolicy(flags, request, `The ${describe(key)} is accepted again.`);
}

async function list(flags: RequestFlags): Promise<void> {
  const { revocations = [] } = await sendPolicyRequest(flags, { order: 'show' });
  const rows = revocations.map((one) => [one.fingerprint, one.holder, formatTime(one.revokedAt), one.note]);
  const table = [['FINGERPRINT', 'HOLDER', 'REVOKED', 'NOTE'], ...rows];
  await printTable(flags, { revocations }, table, 'No certificate is revoked.');
}

/** Adds the commands about revocations to the command `certs`. */
export function addRevocationCommands(certs: Command): void {
  const argument = [
    '<certificate>',
    'a .crt file, or a fingerprint as shown by `ringkeep certs list`',
  ] as const;
  defineAccessCommand(
    declareCommand(certs, 'revoke', REMOVES),
    "make a cluster refuse a certificate's key, and close its connections",
    ["certs revoke certs/user-ada.crt --note 'lost laptop'", 'certs revoke 5f0c1d2e3a4b69785f0c1d2e3a4b6978'],
  )
    .argument(...argument)
    .option('--dir <dir>', "the directory in which to look up a fingerprint's holder", CERTS_DEFAULT)
    .option('--note <text>', 'why it is revoked')
    .option('--force', 'also if a running node or standby router uses it')
    .action(revoke);
  defineAccessCommand(
    declareCommand(certs, 'unrevoke', REMOVES),
    'make a cluster accept a revoked key again',
    ['certs unrevoke certs/user-ada.crt'],
  )
    .argument(...argument)
    .action(unrevoke);
  defineAccessCommand(declareCommand(certs, 'revocations', READS), "list a cluster's revoked keys", [
    'certs revocations',
  ]).action(list);
}
