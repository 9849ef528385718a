/** `import --dry-run`: the first records as they would be stored. It needs no cluster and writes no file. */
import { CODEC_TAGS } from '../../client/calls/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { CODEC_COUNTER, keyJson } from '../../common/text.ts';
import { describe } from '../../wire/protocol/index.ts';
import { EXIT, note, print, printJson } from '../shared/index.ts';
import { type Row, shown } from './export-row.ts';
import type { Input } from './input.ts';
import { OtherTable } from './table.ts';

const RECORDS = 10;
const CODECS = Object.entries({ ...CODEC_TAGS, counter: CODEC_COUNTER });

function rowText(line: number, row: Row, json: boolean): string {
  const [key, value] = [keyJson(row.key), shown(row).source];
  const codec = CODECS.find(([, tag]) => tag === row.codec)?.[0] ?? `tag ${row.codec}`;
  if (!json)
    return `${key}\t${codec}\t${value}${row.expiresAt === 0 ? '' : `\tuntil ${new Date(row.expiresAt).toJSON()}`}`;
  const expiry = row.expiresAt === 0 ? '' : `,"expiresAt":${row.expiresAt}`;
  return `{"line":${line},"key":${key},"codec":"${codec}","value":${value}${expiry}}`;
}

/** Prints them and resolves with the exit status: 1 if one of them would be left out. */
export async function dryRun(input: Input, json: boolean): Promise<number> {
  let [good, bad] = [0, 0];
  for await (const line of input.lines) {
    try {
      const row = input.rowOf(line);
      if (row === null) continue;
      good++;
      await print(rowText(line.number, row, json));
    } catch (error) {
      if (!(error instanceof RingkeepError) || error instanceof OtherTable) throw error;
      bad++;
      if (json) await printJson({ line: line.number, code: error.code, message: describe(error) });
      else note(`line ${line.number}: ${error.code} ${describe(error)}`);
    }
    if (good + bad === RECORDS) break;
  }
  if (!json)
    note(
      `nothing was written${good + bad === RECORDS ? `; only the first ${RECORDS} records were read` : ''}`,
    );
  return bad > 0 ? EXIT.FAILED : EXIT.OK;
}
