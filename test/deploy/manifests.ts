/**
 * Reads the manifests of deploy/kubernetes and validates each against the schema of its kind, with
 * `kubernetes-models`. That library finds wrong types and missing fields, but ignores unknown fields. A field
 * is therefore reported as unknown if the library accepts any value for it.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { Deployment } from 'kubernetes-models/apps/v1/Deployment';
import { StatefulSet } from 'kubernetes-models/apps/v1/StatefulSet';
import { NetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1/NetworkPolicy';
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1/PodDisruptionBudget';
import { ConfigMap } from 'kubernetes-models/v1/ConfigMap';
import { Namespace } from 'kubernetes-models/v1/Namespace';
import { Service } from 'kubernetes-models/v1/Service';
import { parseAllDocuments } from 'yaml';

const FOLDER = new URL('../../deploy/kubernetes/', import.meta.url);
const MODELS = { ConfigMap, Deployment, Namespace, NetworkPolicy, PodDisruptionBudget, Service, StatefulSet };
/** Of no type that a schema allows. */
const MISFIT = Symbol('misfit');

type Kind = keyof typeof MODELS;

export interface Manifest {
  readonly kind: string;
  readonly metadata?: { readonly name?: string; readonly namespace?: string };
}

/** The text of each file, by name, in the order in which `kubectl apply` takes them. */
export function manifestFiles(): Map<string, string> {
  const names = readdirSync(FOLDER).filter((name) => name.endsWith('.yaml'));
  return new Map(names.sort().map((name) => [name, readFileSync(new URL(name, FOLDER), 'utf8')]));
}

/** Throws on invalid YAML, such as a duplicate key. */
export function parseManifests(text: string): Manifest[] {
  return parseAllDocuments(text).map((document) => {
    if (document.errors.length > 0) throw document.errors[0];
    return document.toJS();
  });
}

/** Those of one kind, with its type. */
export function ofKind<K extends Kind>(
  all: readonly Manifest[],
  kind: K,
): InstanceType<(typeof MODELS)[K]>[] {
  return all.filter((manifest) => manifest.kind === kind) as InstanceType<(typeof MODELS)[K]>[];
}

/** Empty if the schema has nothing against it. */
function complaint(manifest: Manifest, kind: Kind): string {
  try {
    new MODELS[kind](manifest as never).validate();
    return '';
  } catch (error) {
    return (error as Error).message;
  }
}

/** The paths below `value`, a part of `manifest`, at which the schema takes anything. */
function unknownFields(manifest: Manifest, kind: Kind, value: unknown, path: string): string[] {
  if (typeof value !== 'object' || value === null) return [];
  const holder = value as Record<string, unknown>;
  return Object.entries(holder).flatMap(([key, field]) => {
    holder[key] = MISFIT;
    const isKnown = complaint(manifest, kind) !== '';
    holder[key] = field;
    return isKnown ? unknownFields(manifest, kind, field, `${path}/${key}`) : [`${path}/${key}`];
  });
}

/** Returns the schema violations of a manifest. */
export function schemaProblems(manifest: Manifest): string[] {
  if (!Object.hasOwn(MODELS, manifest.kind)) return [`the kind ${manifest.kind} is not known`];
  const kind = manifest.kind as Kind;
  const said = complaint(manifest, kind);
  if (said !== '') return [said];
  return unknownFields(manifest, kind, manifest, '').map((path) => `${path} is not known`);
}
