/**
 * Exports the code that commands share: common options, cluster connections, output and exit statuses. This
 * module defines no commands.
 */

export { escapeText } from '../../common/text.ts';
export { announceChanges } from './changing-commands.ts';
export { announceCluster } from './cluster-name.ts';
export * from './config.ts';
export * from './connection.ts';
export { refuseEmptySelectors, withFlagForEmpty } from './empty-selectors.ts';
export * from './endpoint.ts';
export { nullIfMissing, requireFile, requireWritable } from './files.ts';
export {
  asError,
  escapeJsonControls,
  formatHelp,
  formatTime,
  invalidArgument,
  plural,
  shellQuote,
} from './format-text.ts';
export * from './local-clusters.ts';
export { describeManaged, MIXED_KEYS_EFFECTS } from './managed-text.ts';
export * from './options.ts';
export {
  cleanUpBeforeExit,
  confirm,
  EXIT,
  exitOnClosedOutput,
  formatTable,
  ignoreClosedOutput,
  isColorEnabled,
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
export {
  formatBar,
  formatTimeLeft,
  isProgressVisible,
  type Progress,
  progressText,
  showProgress,
} from './progress.ts';
export * from './replace-file.ts';
