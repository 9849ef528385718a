/** What commands share: their common options, the connection to a cluster, output and exit statuses. No command is in here. */
export * from './config.ts';
export * from './connection.ts';
export * from './endpoint.ts';
export { nullIfMissing, replaceFile, requireFile, requireWritable } from './files.ts';
export {
  asError,
  escapeText,
  formatHelp,
  formatTime,
  invalidArgument,
  plural,
  shellQuote,
} from './format-text.ts';
export * from './json-source.ts';
export * from './local-clusters.ts';
export * from './options.ts';
export {
  confirm,
  EXIT,
  exitOnClosedOutput,
  formatTable,
  ignoreClosedOutput,
  isInteractive,
  print,
  printError,
  printJson,
  printNote,
  printResult,
  red,
  reserveExitOne,
  showStatusLine,
  summarizeError,
  write,
} from './output.ts';
export { formatBar, formatTimeLeft, isProgressVisible, showProgress } from './progress.ts';
