/** Generates docs/reference/alerts.md from the Prometheus rules in deploy/monitoring, and the comments above them. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { ALERTS, RULE_FILES } from '../../test/support/monitoring-files.ts';
import { blocks, fenced, prose } from './markdown.mjs';

/** Returns the regions of the page. */
export function generate() {
  const text = RULE_FILES.map((file) => readFileSync(file, 'utf8')).join('');
  const comments = new Map(
    Array.from(text.matchAll(/((?:^ *#.*\n)+) *- alert: (\w+)/gm), ([, comment, alert]) => [alert, comment]),
  );
  const describe = ({ alert, expr, for: delay, labels, annotations }) => {
    if (!comments.has(alert))
      throw new Error(`the alert ${alert} needs a comment above it for docs/reference`);
    const runbook = posix.relative('docs/reference', annotations.runbook_url);
    return blocks(
      `### ${alert}`,
      prose(comments.get(alert).replace(/^ *# /gm, '').trim()),
      `Severity \`${labels.severity}\`. Fires ${delay ? `after ${delay}` : 'at once'}. [Runbook](${runbook}).`,
      fenced('text', expr),
    );
  };
  return { alerts: blocks(ALERTS.map(describe)) };
}
