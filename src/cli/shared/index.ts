/**
 * Exports the code that commands share: common options, cluster connections, output and exit statuses. This
 * module defines no commands.
 */

export { escapeText } from '../../common/text.ts';
export * from '../../tools/shared/config.ts';
export { nullIfMissing, requireFile, requireWritable } from '../../tools/shared/files.ts';
export {
  asError,
  escapeJsonControls,
  formatHelp,
  formatTime,
  invalidArgument,
  plural,
  shellQuote,
} from '../../tools/shared/format-text.ts';
export * from '../../tools/shared/local-clusters.ts';
export { describeManaged, MIXED_KEYS_EFFECTS } from '../../tools/shared/managed-text.ts';
export * from '../../tools/shared/replace-file.ts';
export { announceChanges } from './changing-commands.ts';
export { announceCluster } from './cluster-name.ts';
export * from './connection.ts';
export { refuseEmptySelectors, withFlagForEmpty } from './empty-selectors.ts';
export * from './endpoint.ts';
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
