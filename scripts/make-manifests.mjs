/**
 * Generates the manifests in deploy/kubernetes from the Helm chart, and copies the alert rules into the chart. Needs `helm`, but
 * no cluster. With `--check`, it writes nothing, and exits with 1 if a file is out of date.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const DEPLOY = fileURLToPath(new URL('../deploy', import.meta.url));
const HEADER = '# Generated from deploy/helm/ringkeep by scripts/make-manifests.mjs.\n';

/** Returns the text of each manifest file, by its path in deploy/. A template becomes a file, and so does each zone. */
function renderManifests() {
  const args = 'template ringkeep helm/ringkeep --namespace ringkeep --values helm/plain-values.yaml'.split(
    ' ',
  );
  const output = execFileSync('helm', args, { cwd: DEPLOY, encoding: 'utf8' });
  const files = new Map();
  for (const document of output.split(/^---\n/m).slice(1)) {
    const [, template, body] = /^# Source: \S+\/(\S+)\n(.*)$/s.exec(document);
    const name = template === 'zones.yaml' ? `zone-${/ringkeep\/zone: (\w)/.exec(body)[1]}.yaml` : template;
    const path = `kubernetes/${name}`;
    files.set(path, `${files.has(path) ? `${files.get(path)}---\n` : HEADER}${body.trim()}\n`);
  }
  return files;
}

const files = renderManifests();
for (const name of readdirSync(join(DEPLOY, 'monitoring/rules')))
  files.set(`helm/ringkeep/rules/${name}`, readFileSync(join(DEPLOY, 'monitoring/rules', name), 'utf8'));

for (const [path, text] of files) {
  const file = join(DEPLOY, path);
  if (!process.argv.includes('--check')) writeFileSync(file, text);
  else if (!existsSync(file) || readFileSync(file, 'utf8') !== text) {
    console.error(`deploy/${path} is out of date: run node scripts/make-manifests.mjs`);
    process.exitCode = 1;
  }
}
