/**
 * Pure rendering functions for reports: self-contained HTML pages, SVG charts for those pages, and terminal
 * tables.
 */
export {
  type Band,
  type Chart,
  drawChart,
  formatNumber,
  LINE_COLOURS,
  type Line,
  type Mark,
} from './chart.ts';
export { escapeHtml, renderPage } from './page.ts';
