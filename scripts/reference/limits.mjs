/** Generates docs/reference/limits.md from the sections, docstrings and values of src/common/limits.ts. */
import * as LIMITS from '../../src/common/limits.ts';
import { lastDocstring, parseSource } from './docstrings.mjs';
import { code, prose, table } from './markdown.mjs';

const SIZES = { GiB: 1024 ** 3, MiB: 1024 ** 2, KiB: 1024, B: 1 };
const DURATIONS = { days: 86_400_000, hours: 3_600_000, minutes: 60_000, s: 1_000, ms: 1 };

/** Formats an amount in the largest unit that divides it. Plural units are not used for an amount of 1. */
function inUnits(amount, units) {
  const fits = ([unit, size]) => amount % size === 0 && (amount > size || !/..s$/.test(unit));
  const [unit, size] = Object.entries(units).find(fits);
  return `${(amount / size).toLocaleString('en-US')} ${unit}`;
}

/** Formats the value of a limit in the unit that its name implies. */
function formatValue(name, value) {
  if (typeof value === 'object') {
    const parts = Object.entries(value).map(([part, amount]) => `${part} ${formatValue(name, amount)}`);
    return parts.join(', ');
  }
  if (name.includes('_BYTES')) return inUnits(value, SIZES) + (name.includes('_PER_SECOND') ? '/s' : '');
  if (/_MS(?:_|$)/.test(name)) return inUnits(value, DURATIONS);
  if (/_S_|_SECONDS$/.test(name)) return inUnits(value * 1_000, DURATIONS);
  return value.toLocaleString('en-US', { useGrouping: !name.endsWith('_PORT') });
}

/** Returns the regions of the page, one for each section. A constant without a docstring shares the previous row. */
export function generate() {
  const source = parseSource('src/common/limits.ts');
  const values = new Map(Object.entries(LIMITS));
  const sections = new Map();
  let rows;
  for (const statement of source.statements) {
    const comments = source.text.slice(statement.pos, statement.getStart());
    const section = /^\/\/ -+ (.*)$/m.exec(comments)?.[1];
    if (section !== undefined) {
      rows = [];
      sections.set(section, rows);
    }
    const meaning = lastDocstring(comments);
    if (meaning !== '') rows.push({ meaning, amounts: [] });
    const name = statement.declarationList.declarations[0].name.text;
    rows.at(-1).amounts.push(`${formatValue(name, values.get(name))} (${code(name)})`);
  }
  const cells = ({ meaning, amounts }) => [prose(meaning), amounts.join('<br>')];
  return Object.fromEntries(
    Array.from(sections, ([name, all]) => [name, table(['What', 'Value'], all.map(cells))]),
  );
}
