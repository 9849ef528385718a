/** Checks the Helm chart as far as possible without `helm`. The suite `kubernetes` checks the rest. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { VERSION } from '../../src/common/version.ts';

const DEPLOY = new URL('../../deploy/', import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, DEPLOY), 'utf8');
const filesIn = (folder: string): string[][] =>
  readdirSync(new URL(folder, DEPLOY)).map((name) => [name, read(`${folder}/${name}`)]);

it('has the rules of deploy/monitoring', () => {
  const advice = 'copy deploy/monitoring/rules/* to deploy/helm/ringkeep/rules';
  expect(filesIn('helm/ringkeep/rules'), advice).toEqual(filesIn('monitoring/rules'));
});

it('has the version of the package', () => {
  expect(parse(read('helm/ringkeep/Chart.yaml'))).toMatchObject({ version: VERSION, appVersion: VERSION });
});
