/**
 * Lists the interface that a built package offers to programs and scripts, one fact a line. A later build
 * keeps them working only if it has every line of the earlier one.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Command } from 'commander';
import protobuf from 'protobufjs';
import ts from 'typescript';
import { ROOT, runIn } from './user-project.ts';

/** Returns the specifier and the declaration file of each entry point. */
function entryPoints(root: string): [string, string][] {
  const exports: Record<string, { types?: string }> = JSON.parse(
    readFileSync(join(root, 'package.json'), 'utf8'),
  ).exports;
  return Object.entries(exports).flatMap(([path, { types }]) =>
    types === undefined ? [] : [[join('ringkeep', path), join(root, types)] as [string, string]],
  );
}

/** Lists the values that each entry point exports. */
export async function exportedValues(root: string): Promise<string[]> {
  // Importing this one needs an optional peer dependency.
  const names = entryPoints(root).flatMap(([name]) => (name === 'ringkeep/opentelemetry' ? [] : name));
  const script = `for (const name of ${JSON.stringify(names)})
    for (const key of Object.keys(await import(name))) console.log(name, key);`;
  return (await runIn(root, process.execPath, ['--input-type=module', '-e', script])).split('\n');
}

/** Lists the numbers of arguments that a signature accepts. A rest parameter of a tuple type counts as its elements. */
function aritiesOf(checker: ts.TypeChecker, { declaration }: ts.Signature): number[] {
  const parameters = (declaration?.parameters ?? []) as readonly ts.ParameterDeclaration[];
  const areRequired = parameters.flatMap((parameter) => {
    if (!parameter.dotDotDotToken) return !parameter.questionToken;
    const declared = checker.getTypeAtLocation(parameter);
    const type = checker.getBaseConstraintOfType(declared) ?? declared;
    if (!checker.isTupleType(type)) return false;
    return (type as ts.TupleTypeReference).target.elementFlags.map(
      (flags) => flags === ts.ElementFlags.Required,
    );
  });
  return Array.from({ length: areRequired.length + 1 }, (_, count) => count).slice(
    areRequired.filter(Boolean).length,
  );
}

/** Lists the numbers of arguments that a function accepts, and the words that a union allows. */
function factsOfType(checker: ts.TypeChecker, name: string, type: ts.Type): string[] {
  const parts = type.isUnion() ? type.types : [type];
  const arities = parts
    .flatMap((part) => part.getCallSignatures())
    .flatMap((signature) => aritiesOf(checker, signature));
  return [
    name,
    ...arities.map((count) => `${name} takes ${count} arguments`),
    ...parts.flatMap((part) =>
      part.isStringLiteral() && !part.value.includes(' ') ? `${name} may be '${part.value}'` : [],
    ),
  ];
}

/** Lists the exported types with their public members, and the options that a caller must pass. */
export function exportedTypes(root: string): string[] {
  const entries = entryPoints(root);
  const options = {
    module: ts.ModuleKind.NodeNext,
    strict: true,
    types: ['node'],
    typeRoots: [join(ROOT, 'node_modules/@types')],
  };
  const program = ts.createProgram(
    entries.map(([, file]) => file),
    options,
  );
  const checker = program.getTypeChecker();
  const isOwn = ({ name, declarations = [] }: ts.Symbol): boolean =>
    /^[a-z]/i.test(name) &&
    declarations.some(
      (one) =>
        // The present build may inherit a member that a release has declared itself.
        (root === ROOT || one.getSourceFile().fileName.startsWith(join(root, 'dist'))) &&
        // Releases have declared their internal members. A member that was public in a release must stay declared.
        !ts.getJSDocTags(one).some(({ tagName }) => tagName.text === 'internal') &&
        !(ts.getCombinedModifierFlags(one) & ts.ModifierFlags.NonPublicAccessibilityModifier),
    );
  const factsOfExport = (entry: string, exported: ts.Symbol): string[] => {
    const name = `${entry} ${exported.name}`;
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const isType = symbol.flags & ts.SymbolFlags.Type;
    const type = isType ? checker.getDeclaredTypeOfSymbol(symbol) : checker.getTypeOfSymbol(symbol);
    const members = (type.isUnion() ? type.types : [type])
      .flatMap((part) => part.getProperties())
      .filter(isOwn);
    const required = members.filter(({ flags }) => !(flags & ts.SymbolFlags.Optional)).map((one) => one.name);
    return [
      ...factsOfType(checker, name, type),
      ...members.flatMap((one) => factsOfType(checker, `${name}.${one.name}`, checker.getTypeOfSymbol(one))),
      ...(name.endsWith('Options') ? [`${name} requires {${required.sort()}}`] : []),
    ];
  };
  return entries.flatMap(([entry, file]) =>
    checker
      .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!)
      .flatMap((exported) => factsOfExport(entry, exported)),
  );
}

function factsOfCommand(command: Command, parent: string): string[] {
  const name = `${parent}${command.name()}`;
  const flags = command.options.flatMap(({ long, short, required, argChoices = [] }) => [
    ...[long, short].flatMap((flag) => (flag ? `${name} ${flag}${required ? ' VALUE' : ''}` : [])),
    ...argChoices.map((choice) => `${name} ${long} ${choice}`),
  ]);
  return [
    ...[command.name(), ...command.aliases()].map((alias) => `${parent}${alias}`),
    ...flags,
    ...command.commands.flatMap((child) => factsOfCommand(child, `${name} `)),
  ];
}

/** Lists all commands with their aliases, flags and the flags' choices. */
export async function commandsAndFlags(root: string): Promise<string[]> {
  const { buildProgram } = await import(pathToFileURL(join(root, 'dist/cli/main.js')).href);
  return factsOfCommand(await buildProgram(['node', 'ringkeep', '--help'], () => {}), '');
}

function factsOfProto(item: protobuf.ReflectionObject): string[] {
  const { fullName } = item;
  if (item instanceof protobuf.Enum)
    return Object.entries(item.values).map(([name, id]) => `${fullName}.${name} = ${id}`);
  const fields = (item instanceof protobuf.Type ? item.fieldsArray : []).map(
    ({ name, id, type, repeated }) => `${fullName}.${name} = ${id}: ${type}${repeated ? '[]' : ''}`,
  );
  const calls = (item instanceof protobuf.Service ? item.methodsArray : []).map(
    (call) => `${fullName}.${call.name} ${JSON.stringify(call.toJSON())}`,
  );
  const nested = item instanceof protobuf.Namespace ? item.nestedArray : [];
  return [...fields, ...calls, ...nested.flatMap(factsOfProto)];
}

/** Lists the gRPC calls, and the numbers and types of all fields. */
export function grpcSchema(root: string): string[] {
  return factsOfProto(protobuf.parse(readFileSync(join(root, 'proto/ringkeep.proto'), 'utf8')).root);
}

/** Lists the routes, parameters, statuses, fields and types of an OpenAPI document. */
export function httpSchema(document: unknown, path = ''): string[] {
  if (typeof document !== 'object' || document === null)
    return /\/(type|\$ref|enum\/)$/.test(path) ? [`${path} ${document}`] : [];
  return Object.entries(document).flatMap(([key, child]) => {
    const step = Array.isArray(document) ? (child?.name ?? '') : key;
    return [`${path}/${step}`, ...httpSchema(child, `${path}/${step}`)];
  });
}

/** Returns the facts of an earlier build that the present one lacks. */
export function missingFrom(present: readonly string[], earlier: readonly string[]): string[] {
  const kept = new Set(present);
  return earlier.filter((fact) => !kept.has(fact));
}
