/**
 * Implements `import --dry-run`, which prints the first records as they would be stored. It needs no cluster
 * and writes no file.
 */
import { CODEC_TAGS } from '../../client/calls/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { CODEC_COUNTER, keyJson } from '../../common/text.ts';
import { messageWithoutCode } from '../../wire/protocol/index.ts';
import { EXIT, print, printJson, printNote } from '../shared/index.ts';
import { formatRowValue, type Row } from './export-row.ts';
import type { Input } from './input.ts';
import { SecondHeaderError } from './table.ts';

const RECORDS = 10;
const CODECS = Object.entries({ ...CODEC_TAGS, counter: CODEC_COUNTER });

function rowText(line: number, row: Row, json: boolean): string {
  const [key, value] = [keyJson(row.key), formatRowValue(row).source];
  const codec = CODECS.find(([, tag]) => tag === row.codec)?.[0] ?? `tag ${row.codec}`;
  if (!json)
    return `${key}\t${codec}\t${value}${row.expiresAt === 0 ? '' : `\tuntil ${new Date(row.expiresAt).toJSON()}`}`;
  const expiry = row.expiresAt === 0 ? '' : `,"expiresAt":${row.expiresAt}`;
  return `{"line":${line},"key":${key},"codec":"${codec}","value":${value}${expiry}}`;
}

/**
 * Prints the input's first records. Resolves with the exit status, which is 1 if any of them would be
 * rejected.
 */
export async function dryRun(input: Input, json: boolean): Promise<number> {
  let [good, bad] = [0, 0];
  for await (const line of input.lines) {
    try {
      const row = input.rowOf(line);
      if (row === null) continue;
      good++;
      await print(rowText(line.number, row, json));
    } catch (error) {
      if (!(error instanceof RingkeepError) || error instanceof SecondHeaderError) throw error;
      bad++;
      if (json) await printJson({ line: line.number, code: error.code, message: messageWithoutCode(error) });
      else printNote(`line ${line.number}: ${error.code} ${messageWithoutCode(error)}`);
    }
    if (good + bad === RECORDS) break;
  }
  if (!json)
    printNote(
      `nothing was written${good + bad === RECORDS ? `; only the first ${RECORDS} records were read` : ''}`,
    );
  return bad > 0 ? EXIT.FAILED : EXIT.OK;
}
