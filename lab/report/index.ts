/** Pages of HTML that need nothing else, charts in SVG for them, and tables for a terminal. Pure. */
export {
  type Band,
  type Chart,
  drawChart,
  formatNumber,
  LINE_COLOURS,
  type Line,
  type Mark,
} from './chart.ts';
export { alignColumns } from './columns.ts';
export { escapeHtml, renderPage } from './page.ts';
