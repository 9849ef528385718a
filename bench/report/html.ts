/**
 * Parts that the pages of measurements share: tables, charts, and what was measured with.
 */
import { type Chart, drawChart, escapeHtml, formatNumber } from '#lab/report/index.ts';
import type { Environment, Machine } from '../servers/machine.ts';

/** Returns a table of figures. */
export function htmlTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const cells = (row: readonly string[]) =>
    row.map((cell) => `<td class="number">${escapeHtml(cell)}</td>`).join('');
  const header = head.map((cell) => `<th>${escapeHtml(cell)}</th>`).join('');
  const body = rows.map((row) => `<tr>${cells(row)}</tr>`).join('\n');
  return `<div class="scroll"><table><thead><tr>${header}</tr></thead><tbody>\n${body}\n</tbody></table></div>`;
}

/** Returns a paragraph, in the colour of its kind. */
export function paragraph(kind: 'faint' | 'ok' | 'illegal' | 'unknown', text: string): string {
  return `<p class="${kind}">${escapeHtml(text)}</p>`;
}

/** Returns a chart of curves whose points are [percentile, ms]. */
export function percentileChart(lines: Chart['lines'], title = 'Latency by percentile'): Chart {
  return {
    title,
    x: { label: 'percentile', kind: 'percentile', format: (value) => `${value}` },
    y: { label: 'ms', kind: 'log' },
    lines,
  };
}

/** Returns a chart with its title. */
export function htmlFigure(chart: Chart): string {
  return `<h3>${escapeHtml(chart.title)}</h3>\n<div class="scroll">${drawChart(chart)}</div>`;
}

/** Returns what the machine is. */
export function machineHtml({ cpu, cores, memoryBytes, kernel, node }: Machine): string {
  const description = `${cpu}, ${cores} cores, ${formatNumber(memoryBytes / 1024 ** 3)} GiB; ${kernel}; Node.js ${node}`;
  return `<p class="faint">${escapeHtml(description)}; clients and servers share the machine</p>`;
}

/** Returns what was measured with; `pace` says how long and how. */
export function environmentHtml(
  { version, commit, startedAt, fileSystem, loadAverage }: Environment,
  pace: string,
  quick: boolean,
): string {
  const changed = commit?.changed ? ', changed' : '';
  const commitText = commit === null ? '' : ` (${commit.hash.slice(0, 12)}${changed})`;
  const quickNote = quick ? '; trial run: the results are not meaningful' : '';
  const text = `${startedAt}: Ringkeep ${version}${commitText}; ${pace}; data on ${fileSystem}; load average before ${loadAverage.toFixed(1)}${quickNote}`;
  return `<p class="faint">${escapeHtml(text)}</p>`;
}
