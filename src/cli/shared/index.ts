/** What commands share: their common options, the connection to a cluster, output and exit statuses. No command is in here. */
export * from './config.ts';
export * from './connection.ts';
export { replaceFile, requireFile, requireWritable, unlessAbsent } from './files.ts';
export * from './json-source.ts';
export * from './local-clusters.ts';
export * from './options.ts';
export {
  answerByStatus,
  confirm,
  EXIT,
  endOnClosedOutput,
  isPersonThere,
  note,
  print,
  printJson,
  printResult,
  red,
  showError,
  showLine,
  shownError,
  surviveClosedOutput,
  table,
  write,
} from './output.ts';
export { barText, leftText, showProgress, showsProgress } from './progress.ts';
export * from './reach.ts';
export { asError, helpWith, invalid, plural, shellWord, shownText, timeText } from './wording.ts';
