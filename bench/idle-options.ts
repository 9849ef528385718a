/**
 * Finds the options and parameters that a user has given, but that have no effect beside the others. They cause
 * warnings and no errors, because scripts often pass the same options to several workloads.
 */
import type { Settings } from './settings.ts';
import type { Properties } from './workload/parameters.ts';
import { isTransferWorkload, type Kind, type Workload } from './workload/workload.ts';

/** Options or parameters, whether they have no effect, and the words that say why. */
type Rule = readonly [names: readonly string[], isIdle: boolean, reason: string];

const CREDENTIALS = ['--tls-ca', '--tls-cert', '--tls-key', '--tls-servername', '--token-file'];
const GETS: readonly Kind[] = ['READ', 'READ-MODIFY-WRITE'];
const WRITES: readonly Kind[] = ['UPDATE', 'INSERT', 'READ-MODIFY-WRITE', 'TRANSFER'];

function lacks({ proportions }: Workload, kinds: readonly Kind[]): boolean {
  return !kinds.some((kind) => proportions[kind]);
}

function optionRules({ url, rate, sweep, durationMs, workload, inFlightMax, processes }: Settings): Rule[] {
  return [
    [['--arrival', '--spin', '--drain'], rate === null && sweep === null, 'in a closed loop: add --target'],
    [['--drain'], durationMs === null, 'on a run that only operationcount ends: add --seconds'],
    [['--sweep-factor', '--sweep-refine'], sweep === null, 'without --sweep'],
    [['--sweep-factor'], Boolean(sweep?.rates.length), 'when --sweep lists the rates'],
    [['--sweep-refine'], sweep?.rates.length === 1, 'when --sweep has only one rate'],
    [['--read', 'dataintegrity'], lacks(workload, GETS), 'on a workload without gets'],
    [['--ack'], lacks(workload, WRITES), 'on the results of a workload without writes'],
    [['--no-tail'], isTransferWorkload(workload), 'on transfers, which are never timed'],
    [CREDENTIALS, url === null, 'with --spawn; --secure creates its own credentials'],
    [
      ['threadcount'],
      inFlightMax < processes,
      'below --processes: each process keeps one operation in flight',
    ],
  ];
}

function parameterRules({ workload, load }: Settings, properties: Properties): Rule[] {
  const needs = (distribution: Workload['requestDistribution'], names: readonly string[]): Rule => [
    names,
    workload.requestDistribution !== distribution,
    `without requestdistribution=${distribution}`,
  ];
  const unset = ['operationcount', 'maxexecutiontime', 'threadcount', 'target'].filter(
    (name) => Number(properties[name]) === 0,
  );
  const makesNoValues = !load && lacks(workload, [...WRITES, 'SCAN']) && !workload.dataIntegrity;
  return [
    [unset, true, 'when it is 0 or empty: the default applies'],
    needs('hotspot', ['hotspotdatafraction', 'hotspotopnfraction']),
    needs('zipfian', ['zipfianconstant']),
    needs('hotkey', ['hotkeyfraction']),
    [['requestdistribution'], lacks(workload, [...GETS, 'UPDATE', 'SCAN', 'TRANSFER']), 'on inserts'],
    [
      ['minscanlength', 'maxscanlength', 'scanlengthdistribution'],
      lacks(workload, ['SCAN']),
      'without scans',
    ],
    [
      ['minscanlength'],
      workload.scanLengthDistribution === 'constant',
      'with scanlengthdistribution=constant',
    ],
    [
      ['minfieldlength'],
      workload.fieldLengthDistribution === 'constant',
      'with fieldlengthdistribution=constant',
    ],
    [['minfieldlength'], Number(properties.minfieldlength) > workload.fieldLength, 'above fieldlength'],
    [
      ['--value-size', 'fieldcount', 'fieldlength', 'fieldlengthdistribution'],
      makesNoValues,
      'with --no-load and without writes',
    ],
  ];
}

/** Returns a warning for each of the `options`, by their long names as typed, and `properties` that has no effect. */
export function idleOptionWarnings(
  settings: Settings,
  options: readonly string[],
  properties: Properties,
): string[] {
  const rules = [...optionRules(settings), ...parameterRules(settings, properties)];
  return [...new Set([...options, ...Object.keys(properties)])].flatMap((name) => {
    const reason = rules.find(([names, isIdle]) => isIdle && names.includes(name))?.[2];
    return reason === undefined ? [] : `${name} has no effect ${reason}`;
  });
}
