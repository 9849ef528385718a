/**
 * Draws the ratios of a comparison as a standalone SVG image, one row per ratio on a logarithmic axis. The image
 * has its own background and inline styles, so it looks the same in the HTML page and in the manual.
 */
import { escapeHtml } from '#lab/report/index.ts';
import { formatSpread } from '../report/spread.ts';
import { type Bound, type CompareDocument, describeOptions, type RatioSummary } from './document.ts';
import { RATIOS } from './measurements.ts';

const WIDTH = 960;
const MARGIN = 16;
const PLOT = { left: 370, right: 770, top: 64 };
const ROW_HEIGHT = 30;
/** More labels than this would overlap on the axis. */
const TICKS_MAX = 7;
const FOOTER_HEIGHT = 64;
const COLOURS = { ink: '#1d2126', faint: '#6a7178', grid: '#d9dcdf', met: '#0b6bcb', missed: '#c2410c' };
const TITLE = 'Ringkeep divided by etcd, unless a row says otherwise';

function text(x: number, y: number, content: string, style = ''): string {
  return `<text x="${x}" y="${y}" style="font:13px sans-serif;fill:${COLOURS.ink};${style}">${escapeHtml(content)}</text>`;
}

function line(x1: number, y1: number, x2: number, y2: number, colour: string, width: number): string {
  return `<path d="M${x1} ${y1}L${x2} ${y2}" stroke="${colour}" stroke-width="${width}"/>`;
}

const medianMark = (x: number, y: number, colour: string) =>
  `<circle cx="${x}" cy="${y}" r="5" fill="${colour}"/>`;
const targetMark = (x: number, y: number) => line(x, y - 10, x, y + 10, COLOURS.ink, 2);
const goalMark = (x: number, y: number) =>
  `<path d="M${x} ${y - 6}l6 6l-6 6l-6 -6z" fill="none" stroke="${COLOURS.faint}" stroke-width="1.5"/>`;

function limitOf(bound: Bound): number {
  return 'atLeast' in bound ? bound.atLeast : bound.atMost;
}

function drawRow(label: string, ratio: RatioSummary, y: number, xOf: (value: number) => number): string[] {
  const colour = ratio.met ? COLOURS.met : COLOURS.missed;
  const figures = formatSpread(ratio, (value) => value.toFixed(2));
  return [
    text(MARGIN, y + 4, ratio.figure === 'throughput' ? label : `${label} (lower is better)`),
    targetMark(xOf(limitOf(ratio.required)), y),
    ...(ratio.goal === null ? [] : [goalMark(xOf(limitOf(ratio.goal)), y)]),
    line(xOf(ratio.min), y, xOf(ratio.max), y, colour, 3),
    medianMark(xOf(ratio.median), y, colour),
    text(PLOT.right + MARGIN, y + 4, ratio.met ? figures : `${figures}, missed`, `fill:${colour}`),
  ];
}

function drawLegend(y: number): string[] {
  return [
    line(PLOT.left - 12, y, PLOT.left + 12, y, COLOURS.met, 3),
    medianMark(PLOT.left, y, COLOURS.met),
    text(PLOT.left + 20, y + 4, 'median and range of the rounds'),
    targetMark(PLOT.right - 130, y),
    text(PLOT.right - 120, y + 4, 'target'),
    goalMark(PLOT.right - 45, y),
    text(PLOT.right - 32, y + 4, 'goal'),
  ];
}

/** Draws each measured ratio with its range, its target and its goal. */
export function drawRatios({ spread, options }: CompareDocument): string {
  const rows = RATIOS.flatMap(({ name, label }) => (spread[name] ? [{ label, ratio: spread[name] }] : []));
  const exponents = rows
    .flatMap(({ ratio: { min, max, required, goal } }) => [
      min,
      max,
      limitOf(required),
      limitOf(goal ?? required),
    ])
    .filter((value) => value > 0)
    .map(Math.log2);
  const [low, high] = [Math.floor(Math.min(-1, ...exponents)), Math.ceil(Math.max(1, ...exponents))];
  // A logarithmic axis has no 0, so the ratio of a stalled round is drawn at its left end.
  const xOf = (value: number) =>
    Math.round(PLOT.left + ((PLOT.right - PLOT.left) * Math.max(0, Math.log2(value) - low)) / (high - low));
  const bottom = PLOT.top + rows.length * ROW_HEIGHT;
  const height = bottom + FOOTER_HEIGHT;
  const stride = Math.ceil((high - low + 1) / TICKS_MAX);
  const ticks = Array.from({ length: high - low + 1 }, (_, at) => low + at)
    .filter((exponent) => exponent % stride === 0)
    .map((exponent) => 2 ** exponent);
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" class="chart" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img">`,
    `<title>${TITLE}</title>`,
    `<rect width="${WIDTH}" height="${height}" fill="#fff"/>`,
    text(MARGIN, 26, TITLE, 'font-size:16px;font-weight:bold'),
    text(MARGIN, 46, describeOptions(options), `fill:${COLOURS.faint}`),
    ...ticks.flatMap((tick) => [
      line(xOf(tick), PLOT.top, xOf(tick), bottom, tick === 1 ? COLOURS.faint : COLOURS.grid, 1),
      text(xOf(tick), bottom + 18, `${Number(tick.toPrecision(tick < 0.1 ? 1 : 3))}×`, 'text-anchor:middle'),
    ]),
    ...rows.flatMap(({ label, ratio }, at) => drawRow(label, ratio, PLOT.top + (at + 0.5) * ROW_HEIGHT, xOf)),
    ...drawLegend(bottom + 44),
    '</svg>\n',
  ].join('\n');
}
