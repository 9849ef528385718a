/**
 * Reads the manifests of deploy/kubernetes and holds each to the schema of its kind, by `kubernetes-models`. That finds wrong types
 * and missing fields, and passes over fields that it does not know; so these are found by its not minding any value in their place.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { StatefulSet } from 'kubernetes-models/apps/v1/StatefulSet';
import { NetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1/NetworkPolicy';
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1/PodDisruptionBudget';
import { Namespace } from 'kubernetes-models/v1/Namespace';
import { Service } from 'kubernetes-models/v1/Service';
import { parseAllDocuments } from 'yaml';

const FOLDER = new URL('../../deploy/kubernetes/', import.meta.url);
const MODELS = { Namespace, NetworkPolicy, PodDisruptionBudget, Service, StatefulSet };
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

/** Throws on what is no YAML, such as a key that is there twice. */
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

/** What is wrong with the form of a manifest. */
export function schemaProblems(manifest: Manifest): string[] {
  if (!Object.hasOwn(MODELS, manifest.kind)) return [`the kind ${manifest.kind} is not known`];
  const kind = manifest.kind as Kind;
  const said = complaint(manifest, kind);
  if (said !== '') return [said];
  return unknownFields(manifest, kind, manifest, '').map((path) => `${path} is not known`);
}
