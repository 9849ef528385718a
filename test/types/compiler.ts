/** Compiles programs that import the package, with the settings of a user's strict project. */
import { join } from 'node:path';
import ts from 'typescript';
import { ROOT } from '../support/user-project.ts';

/** The source file of each entry point. */
export const ENTRY_POINTS = {
  ringkeep: 'src/client/index.ts',
  'ringkeep/keyv': 'src/keyv/index.ts',
  'ringkeep/level': 'src/level/index.ts',
  'ringkeep/opentelemetry': 'src/telemetry/sdk/index.ts',
  'ringkeep/testing': 'src/testing/index.ts',
};

const OPTIONS: ts.CompilerOptions = {
  strict: true,
  // `tsc --init` enables these two as well.
  exactOptionalPropertyTypes: true,
  noUncheckedIndexedAccess: true,
  target: ts.ScriptTarget.ES2023,
  lib: ['lib.es2023.d.ts'],
  module: ts.ModuleKind.NodeNext,
  types: ['node'],
  customConditions: ['ringkeep-source'],
  allowImportingTsExtensions: true,
  noEmit: true,
  paths: Object.fromEntries(Object.entries(ENTRY_POINTS).map(([name, file]) => [name, [join(ROOT, file)]])),
};

/** Returns a program of the entry points and of `files`, which maps paths in the repository to their text. */
export function compile(files: ReadonlyMap<string, string>): ts.Program {
  const texts = new Map([...files].map(([file, text]) => [join(ROOT, file), text]));
  const host = ts.createCompilerHost(OPTIONS);
  host.readFile = (path) => texts.get(path) ?? ts.sys.readFile(path);
  host.getCurrentDirectory = () => ROOT;
  const entryPoints = Object.values(ENTRY_POINTS).map((file) => join(ROOT, file));
  return ts.createProgram([...texts.keys(), ...entryPoints], OPTIONS, host);
}

/** Returns the errors of one file, each with its line. An `any` and a suppressed error count too. */
export function errorsIn(program: ts.Program, file: string): string[] {
  const source = program.getSourceFile(file)!;
  const errors: string[] = [];
  const add = (position: number, text: string): void =>
    void errors.push(`${file}:${source.getLineAndCharacterOfPosition(position).line + 1}: ${text}`);
  const diagnostics = [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)];
  for (const { start = 0, messageText } of diagnostics)
    add(start, ts.flattenDiagnosticMessageText(messageText, ' '));
  for (const { index } of source.text.matchAll(/@ts-(ignore|nocheck)/g)) add(index, 'suppresses errors');
  const visit = (node: ts.Node): void => {
    if (node.kind === ts.SyntaxKind.AnyKeyword) add(node.end, 'uses any');
    node.forEachChild(visit);
  };
  visit(source);
  return errors;
}

/** Returns the optional properties that refuse `undefined`, among the parameters of everything that `file` exports. */
export function optionsRefusingUndefined(program: ts.Program, file: string): string[] {
  const checker = program.getTypeChecker();
  const found = new Set<string>();
  const seen = { input: new Set<unknown>(), output: new Set<unknown>() };
  const isPublic = (node: ts.Declaration): boolean =>
    node.getSourceFile().fileName.startsWith(join(ROOT, 'src')) &&
    !ts.getNameOfDeclaration(node)?.getText().startsWith('#') &&
    (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private) === 0 &&
    !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');

  function visit(type: ts.Type, direction: keyof typeof seen): void {
    if (seen[direction].has(type)) return;
    seen[direction].add(type);
    const parts = type.isUnionOrIntersection() ? type.types : (type as ts.TypeReference).typeArguments;
    for (const part of parts ?? []) visit(part, direction);
    for (const { type: value } of checker.getIndexInfosOfType(type)) visit(value, direction);
    // Only the SDK creates instances of its classes, whose generic methods would yield new types without end.
    if (type.symbol?.flags & ts.SymbolFlags.Class && type.getConstructSignatures().length === 0) {
      const declared = checker.getDeclaredTypeOfSymbol(type.symbol);
      if (type === declared && direction === 'output') visitMembers(type, direction);
      else visit(declared, 'output');
    } else {
      // A test cluster is a result even as an argument, because only those from `startCluster` are accepted.
      visitMembers(type, type.symbol?.name === 'TestCluster' ? 'output' : direction);
    }
  }

  function visitMembers(type: ts.Type, direction: keyof typeof seen): void {
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      if (signature.declaration === undefined || !isPublic(signature.declaration)) continue;
      for (const parameter of signature.parameters)
        visit(checker.getTypeOfSymbol(parameter), direction === 'input' ? 'output' : 'input');
      visit(signature.getReturnType(), direction);
    }
    for (const property of type.getProperties()) {
      if (!property.declarations?.some(isPublic)) continue;
      const value = checker.getTypeOfSymbol(property);
      // An omitted property has an `undefined` type of its own, which differs from the one that can be written.
      const members = value.isUnion() ? value.types : [value];
      const isRefusing = members.some(
        (member) => member.flags & ts.TypeFlags.Undefined && member !== checker.getUndefinedType(),
      );
      if (direction === 'input' && isRefusing) found.add(`${checker.typeToString(type)}.${property.name}`);
      visit(value, direction);
    }
  }

  for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!))
    visit(checker.getTypeOfSymbol(symbol), 'output');
  return [...found];
}
