/**
 * Renders a description into the folders `hosts`, `monitoring` and `private` beside it, and works out what has
 * changed since the last render.
 * INVARIANT: A description with a mistake changes no file.
 * INVARIANT: Only folders that a render created are written to, and git ignores all that they contain.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseJson } from '../../common/json-source.ts';
import { DEPLOY_DESCRIPTION_BYTES_MAX, DEPLOY_STOP_WAIT_SECONDS } from '../../common/limits.ts';
import { invalidArgument, nullIfMissing, PRIVATE_MODE, readTextFile, replaceFile } from '../shared/index.ts';
import { type Description, type Mistake, parseDescription } from './description.ts';
import { advance, type History, impossibleChanges, type Placement, without } from './history.ts';
import { digestOf, hostFolder } from './host-folder.ts';
import { type EtcdSerials, Keys } from './keys.ts';
import { monitoringFiles } from './monitoring.ts';
import { clusterUrl } from './names.ts';
import { formatSettings, readScript, SETTINGS_FILE } from './scripts.ts';

/** The options of `ringkeep deploy render`. */
export interface RenderOptions {
  readonly file: string;
  readonly renew: boolean;
  readonly newCluster: boolean;
}

/** How a host's folder differs from that of the last render. */
export interface HostChange {
  readonly name: string;
  readonly isNew: boolean;
  /** The units that the install script will start, restart and remove. */
  readonly start: readonly string[];
  readonly restart: readonly string[];
  readonly remove: readonly string[];
}

/** The result of a render. */
export interface Rendered {
  readonly description: Description;
  readonly isNew: boolean;
  /** The hosts whose folders have changed, in the order in which to install them. */
  readonly changes: readonly HostChange[];
  /** The roles that have left their hosts, each with the certificates to revoke. */
  readonly retired: readonly (Placement & { readonly certificates: readonly string[] })[];
  /** The certificates in `private/retired` that earlier renders put there. */
  readonly retiredEarlier: readonly string[];
}

/** The contents of `private/state.json`. */
interface State {
  readonly format: typeof FORMAT;
  readonly history: History;
  readonly etcdSerials: EtcdSerials;
  readonly hosts: readonly HostState[];
}

interface HostState {
  readonly name: string;
  /** The digest of all files of the host's folder. */
  readonly digest: string;
  readonly units: Readonly<Record<string, string>>;
}

const FORMAT = 1;
const FOLDERS = ['private', 'hosts', 'monitoring'];
const GITIGNORE = '# Made by `ringkeep deploy render`. This folder contains private keys.\n*\n';

function refusal(file: string, mistakes: readonly Mistake[], ...advice: string[]): Error {
  const lines = mistakes.map(({ line, text }) => `${file}:${line}: ${text}`);
  return invalidArgument([...lines, ...advice].join('\n'));
}

function readDescription(file: string): Description {
  const size = statSync(file, { throwIfNoEntry: false })?.size;
  if (size === undefined)
    throw invalidArgument(
      `there is no ${file}: create it with \`ringkeep deploy init\`, or name it with --file`,
    );
  if (size > DEPLOY_DESCRIPTION_BYTES_MAX)
    throw invalidArgument(`${file} is too large for a description: check --file`);
  const parsed = parseDescription(readTextFile(file, file));
  if (Array.isArray(parsed)) throw refusal(file, parsed);
  return parsed;
}

function readState(file: string): State | undefined {
  if (!existsSync(file)) return undefined;
  const state = parseJson(readTextFile(file, file)) as State | null | undefined;
  if (state?.format === FORMAT) return state;
  throw invalidArgument(`${file} is damaged or from a later version: restore it, or upgrade ringkeep`);
}

function writeIfChanged(file: string, text: string): void {
  if (nullIfMissing(() => readFileSync(file, 'utf8')) === text) return;
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  const mode = /\.(key|env|json)$/.test(file) ? PRIVATE_MODE : file.endsWith('.sh') ? 0o755 : 0o644;
  replaceFile(file, text.replace(/\n$/, ''), { mode, flush: file.endsWith('.json') });
}

/** Recognizes a copy of the folder `private` that lacks the hidden file, or has only the secrets of the backups. */
function isCopyOfPrivate(names: readonly string[]): boolean {
  const isWhole = ['state.json', 'etcd-certs', 'backup.key'].every((name) => names.includes(name));
  return isWhole || names.every((name) => name === 'backup.key' || name === 'backup.env');
}

function prepareFolders(root: string): void {
  const folders = FOLDERS.map((name) => join(root, name));
  for (const folder of folders) {
    const isOwn = nullIfMissing(() => readFileSync(join(folder, '.gitignore'), 'utf8')) === GITIGNORE;
    const names = nullIfMissing(() => readdirSync(folder)) ?? [];
    const isCopy = folder === join(root, 'private') && isCopyOfPrivate(names);
    if (!isOwn && !isCopy && names.length > 0)
      throw invalidArgument(`${folder} has other files: move the description into a directory of its own`);
  }
  for (const folder of folders) writeIfChanged(join(folder, '.gitignore'), GITIGNORE);
}

/** Makes a host's folder contain exactly `files`. */
function writeHostFolder(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) writeIfChanged(join(folder, path), text);
  const wanted = new Set(Object.keys(files).flatMap((path) => [path, dirname(path)]));
  for (const path of readdirSync(folder, { recursive: true, encoding: 'utf8' }))
    if (!wanted.has(path)) rmSync(join(folder, path), { recursive: true, force: true });
}

/** Writes the script that installs the hosts over SSH in the given order, and its settings. */
function writePushScript(folder: string, description: Description, order: readonly string[]): void {
  const addresses = new Map(description.hosts.map(({ name, address }) => [name, address]));
  const settings = formatSettings({
    host_addresses: order.map((name) => `${name}=${addresses.get(name)}`),
    cluster_url: clusterUrl(description),
    stop_wait_seconds: DEPLOY_STOP_WAIT_SECONDS,
  });
  writeIfChanged(join(folder, SETTINGS_FILE), settings);
  writeIfChanged(join(folder, 'push.sh'), readScript('push'));
}

function changeOf(now: HostState, earlier: HostState | undefined): HostChange[] {
  if (now.digest === earlier?.digest) return [];
  const [units, before] = [Object.keys(now.units), earlier?.units ?? {}];
  return [
    {
      name: now.name,
      isNew: earlier === undefined,
      start: units.filter((unit) => !(unit in before)),
      restart: units.filter((unit) => unit in before && before[unit] !== now.units[unit]),
      remove: Object.keys(before).filter((unit) => !units.includes(unit)),
    },
  ];
}

/** Renders a description. Rejects with RingkeepError INVALID_ARGUMENT, which names the line of each mistake. */
export async function render({ file, renew, newCluster }: RenderOptions): Promise<Rendered> {
  const description = readDescription(file);
  const root = dirname(file);
  const stateFile = join(root, 'private', 'state.json');
  const saved = readState(stateFile);
  const earlier = newCluster ? undefined : saved;
  const impossible = earlier === undefined ? [] : impossibleChanges(earlier.history, description);
  if (impossible.length > 0)
    throw refusal(file, impossible, 'If no host is installed yet, pass --new-cluster.');
  const keyFile = join(root, 'private', 'backup.key');
  if (description.backup?.restoreFrom && !existsSync(keyFile))
    throw invalidArgument(
      `${keyFile} is missing, and a new key cannot read ${description.backup.restoreFrom}: put the lost cluster's key there`,
    );
  prepareFolders(root);

  const history = advance(earlier?.history, description);
  const keys = new Keys(join(root, 'private'));
  await keys.prepare(saved === undefined);
  const retiredEarlier = keys.retiredCertificates();
  const retired = without(saved?.history.placements ?? [], history.placements).map((placement) => ({
    ...placement,
    certificates: keys.retire(placement),
  }));
  if (renew) await keys.renewAll();
  const etcdSerials = await keys.update(description, saved?.etcdSerials);

  const hosts = history.order.map((name): HostState => {
    const host = description.hosts.find((one) => one.name === name)!;
    const { files, digests } = hostFolder({ description, history, keys, host });
    writeHostFolder(join(root, 'hosts', name), files);
    return { name, digest: digestOf(...Object.entries(files).flat()), units: digests };
  });
  for (const { host } of retired.filter((one) => !history.order.includes(one.host)))
    rmSync(join(root, 'hosts', host), { recursive: true, force: true });
  writePushScript(join(root, 'hosts'), description, history.order);
  for (const [path, text] of Object.entries({
    ...monitoringFiles(description),
    ...keys.filesForPrometheus(),
  }))
    writeIfChanged(join(root, 'monitoring', path), text);
  const state: State = { format: FORMAT, history, etcdSerials, hosts };
  writeIfChanged(stateFile, `${JSON.stringify(state, null, 2)}\n`);

  const changes = hosts.flatMap((host) =>
    changeOf(
      host,
      earlier?.hosts.find(({ name }) => name === host.name),
    ),
  );
  return {
    description,
    isNew: earlier === undefined,
    changes,
    retired: earlier === undefined ? [] : retired,
    retiredEarlier,
  };
}
