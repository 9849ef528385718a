/**
 * Parses the CPU time and memory usage of a server process from Linux's /proc files or from Prometheus
 * metrics.
 */

/** The cumulative CPU time and current memory usage of one process. */
export interface ProcessStats {
  /** User plus system CPU time since the process started. */
  readonly cpuMs: number;
  readonly rssBytes: number;
  /**
   * Anonymous resident memory, which excludes mapped files. Null if it is not available, as in Prometheus
   * metrics.
   */
  readonly rssAnonBytes: number | null;
}

/** The CPU and memory usage of one server process, sampled once per second. */
export interface ServerSample {
  /** The time of the sample, in seconds since the start of the measured period. */
  readonly second: number;
  readonly server: string;
  /** CPU usage since the previous sample, in percent of one core. */
  readonly cpuPercent: number;
  readonly rssBytes: number;
  readonly rssAnonBytes: number | null;
}

/** The use of the benchmark's machine during one run. */
export interface CoreUsage {
  /** The number of its cores, and of those that the benchmark may use, which is lower in a container. */
  readonly count: number;
  readonly available: number;
  /** The share of all cores' time that any program used, from 0 to 1. */
  readonly busy: number;
}

/** The length of a clock tick, the unit of CPU times in /proc. Linux uses 100 ticks per second (USER_HZ). */
const TICK_MS = 10;
/**
 * The indexes of user and system time in /proc/PID/stat, counted after the program name, because the name may
 * contain any character.
 */
const USER_FIELD = 11;
const SYSTEM_FIELD = 12;

function kibibytes(status: string, name: string): number | null {
  const found = new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(status)?.[1];
  return found === undefined ? null : Number(found) * 1024;
}

/** Parses the contents of /proc/PID/stat and /proc/PID/status. Returns null unless the process is running. */
export function readProc(stat: string, status: string): ProcessStats | null {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const cpuMs = (Number(fields[USER_FIELD]) + Number(fields[SYSTEM_FIELD])) * TICK_MS;
  const rssBytes = kibibytes(status, 'VmRSS');
  if (!Number.isFinite(cpuMs) || rssBytes === null) return null;
  return { cpuMs, rssBytes, rssAnonBytes: kibibytes(status, 'RssAnon') };
}

function metric(text: string, name: string): number | null {
  const found = new RegExp(`^${name}(?:\\{[^}]*\\})? (\\S+)`, 'm').exec(text)?.[1];
  const value = Number(found ?? Number.NaN);
  return Number.isFinite(value) ? value : null;
}

/** Parses the standard Prometheus process metrics for CPU and memory. Returns null if they are missing. */
export function readMetrics(text: string): ProcessStats | null {
  const seconds = metric(text, 'process_cpu_seconds_total');
  const rssBytes = metric(text, 'process_resident_memory_bytes');
  if (seconds === null || rssBytes === null) return null;
  return { cpuMs: seconds * 1_000, rssBytes, rssAnonBytes: null };
}
