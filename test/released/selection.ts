/**
 * Decides which test files of a release run. Every file runs unless a rule here leaves it out, so the rules say what is
 * not a test of the SDK or the gateway. A file that only partly depends on internals runs; exceptions.ts lists that part.
 */

/** The commits whose tests run, the oldest first. */
export const COMMITS = ['4ca8b4d2', '52e083ce'] as const;

export type Commit = (typeof COMMITS)[number];

/** The folders that hold tests of the SDK, its adapters or the gateway. */
const FOLDERS =
  /^(src\/(client|gateway|keyv|level|testing|telemetry\/sdk)|test\/(cluster|gateway|types|e2e|secure|release|chaos|model|proxies))\//;

/** In these folders, most files test commands and servers, so this lists the others. */
const MOSTLY_OPERATIONS = /^test\/(e2e|secure)\//;
const APPLICATIONS = [
  /^test\/e2e\/(burst|example-programs|http-manual|keyv-suite|level|limits|shop|tracing|worker-shutdown)/,
  /^test\/secure\/(providers|rate-limits|regions|rights|transactions)\./,
];

/** The files of test/cluster whose subject is a command or a server. */
const OPERATIONS = [
  /backup|restore|export|import-|loader|recover|commands?\.|control-characters|doctor|certs-|revocation/,
  /data-format|error-messages|failed-start|master-keys|peer-records|session-archive|split-(purge|sizes)|chaos-/,
  /-status|certificate-warnings|metrics|probes|regions|standby-(following|roles)/,
];

/** A test beside the source reaches a public interface through a client on a scripted network, or an adapter. */
const OPENS_CLIENT = /client-fixtures\.ts'|\bconnect\(|new Keyv/;
/** These modules need no client, but programs use them directly or through options. */
const PUBLIC_MODULES = /^src\/client\/(api\/credentials|calls\/(codec|session))\./;

/** Tells whether a file is only compiled, not run. */
export function isTypeTest(file: string): boolean {
  return /^test\/types\/(?!compiler\.ts)[\w-]+\.ts$/.test(file);
}

/** Tells whether a file is a test in a folder that has tests of the SDK or the gateway. */
export function isCandidate(file: string): boolean {
  return FOLDERS.test(file) && (file.endsWith('.test.ts') || isTypeTest(file));
}

/** Returns why a candidate does not run; null if it does. */
export function reasonToLeaveOut(file: string, source: string): string | null {
  if (file.startsWith('src/'))
    return OPENS_CLIENT.test(source) || PUBLIC_MODULES.test(file)
      ? null
      : 'they call an internal module, and open no client';
  if (/^test\/(release\/|proxies\/|e2e\/graphql-example)/.test(file))
    return 'they install packages, or need other programs';
  if (/^test\/(chaos|model)\//.test(file)) return 'they are random runs of an internal harness';
  if (file === 'test/e2e/examples.test.ts') return "they would run today's docstrings, not the release's";
  if (file === 'test/cluster/coalescing.test.ts' && !source.includes('sendPlain'))
    return "they intercept requests in an earlier form of the SDK's internal transport";
  const matches = (pattern: RegExp): boolean => pattern.test(file);
  const isOperational = MOSTLY_OPERATIONS.test(file)
    ? !APPLICATIONS.some(matches)
    : file.startsWith('test/cluster/') && OPERATIONS.some(matches);
  return isOperational ? 'their subject is a command, a server or a benchmark' : null;
}
