/** Renders the document of a comparison as a self-contained HTML page. */
import { renderPage } from '#lab/report/index.ts';
import { environmentHtml, htmlTable, machineHtml, paragraph } from '../report/html.ts';
import { drawRatios } from './chart.ts';
import {
  type CompareDocument,
  describeOptions,
  describeSystem,
  medianTable,
  remarksOf,
  targetTable,
} from './document.ts';

const TITLE = 'Ringkeep compared with etcd and Redis';

/** Renders the chart of the ratios, followed by the tables of targets and of measurements. */
export function renderComparison(document: CompareDocument): string {
  const table = ([head = [], ...rows]: string[][]) => htmlTable(head, rows);
  const body = [
    `<h1>${TITLE}</h1>`,
    machineHtml(document.machine),
    environmentHtml(document, describeOptions(document.options), false),
    `<div class="scroll">${drawRatios(document)}</div>`,
    ...remarksOf(document).map((remark) => paragraph('unknown', remark)),
    '<h2>Targets</h2>',
    table(targetTable(document)),
    '<h2>Measurements</h2>',
    table(medianTable(document)),
    ...document.systems.map((system) => paragraph('faint', describeSystem(system))),
  ];
  return renderPage(TITLE, body.join('\n'));
}
