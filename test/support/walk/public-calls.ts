/** Asks the compiler for the public calls of the SDK and its adapters, and for the places in their arguments. */
import { join } from 'node:path';
import ts from 'typescript';
import { compile, ENTRY_POINTS } from '../../types/compiler.ts';
import { ROOT } from '../user-project.ts';

/** A parameter, or a field or element inside one. */
export interface Place {
  /** As in `options.timeoutMs` or `operations[0].key`. */
  readonly name: string;
  /** The argument's position, and then the properties that lead to the place. */
  readonly path: readonly (string | number)[];
}

/** A function, constructor or method that an application can call. */
export interface PublicCall {
  /** The exported type, or the empty string for a function or constructor. */
  readonly owner: string;
  readonly name: string;
  /** Returns the places in a call with the `given` arguments, including every option that they omit. */
  placesIn(given: readonly unknown[]): Place[];
}

const program = compile(new Map());
const checker = program.getTypeChecker();
const SOURCES = join(ROOT, 'src');

/** Returns whether a value is an object literal. */
export function isLiteral(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function isPublic(declaration: ts.Declaration): boolean {
  return (
    declaration.getSourceFile().fileName.startsWith(SOURCES) &&
    !ts.getJSDocTags(declaration).some(({ tagName }) => tagName.text === 'internal') &&
    !(ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier)
  );
}

const partsOf = (type: ts.Type): ts.Type[] => (type.isUnion() ? type.types : [type]);

/** Returns the fields that an object literal may have. Its own `type` selects among the parts of a union. */
function fieldsOf(types: readonly ts.Type[], given: Record<string, unknown>): ts.Symbol[] {
  const fits = (part: ts.Type): boolean => {
    const tag = part.getProperty('type');
    return (
      !tag ||
      partsOf(checker.getTypeOfSymbol(tag)).some((one) => one.isStringLiteral() && one.value === given.type)
    );
  };
  const fields = types
    .flatMap(partsOf)
    .filter(fits)
    .flatMap((part) => part.getProperties());
  return fields.filter(({ declarations }) => declarations?.some(isPublic));
}

/** Returns a place, and those inside the `given` value. A stored value has none, since it may be anything. */
function placesOf(place: Place, types: readonly ts.Type[], given: unknown): Place[] {
  const inside = (step: string | number, inner: readonly ts.Type[], value: unknown): Place[] => {
    const name = typeof step === 'number' ? `${place.name}[${step}]` : `${place.name}.${step}`;
    return placesOf({ name, path: [...place.path, step] }, inner, value);
  };
  if (Array.isArray(given)) {
    const elements = types.flatMap(partsOf).flatMap((part) => (part as ts.TypeReference).typeArguments ?? []);
    return [place, ...given.flatMap((element, at) => inside(at, elements, element))];
  }
  if (!isLiteral(given) || /\bvalue$/.test(place.name)) return [place];
  const fields = fieldsOf(types, given);
  const names = new Set([...fields.map(({ name }) => name), ...Object.keys(given)]);
  const typesOf = (name: string): ts.Type[] =>
    fields.filter((field) => field.name === name).map((field) => checker.getTypeOfSymbol(field));
  return [place, ...[...names].flatMap((name) => inside(name, typesOf(name), given[name]))];
}

/** Returns the parameters of one form of a call. A rest parameter counts as the named elements of its tuples. */
function parametersOf(form: ts.SignatureDeclaration): (ts.ParameterDeclaration | ts.NamedTupleMember)[] {
  return form.parameters.flatMap<ts.ParameterDeclaration | ts.NamedTupleMember>((parameter) => {
    const { dotDotDotToken, type } = parameter;
    if (!dotDotDotToken) return parameter;
    const tuples = type && ts.isUnionTypeNode(type) ? type.types.filter(ts.isTupleTypeNode) : [];
    return tuples.flatMap(({ elements }) => elements.filter(ts.isNamedTupleMember));
  });
}

function toCall(owner: string, name: string, declarations: readonly ts.Declaration[]): PublicCall[] {
  // A getter counts if it returns a function.
  const forms = declarations.map((one) => (ts.isAccessor(one) ? one.type : one)).filter(ts.isFunctionLike);
  if (forms.length === 0 || !declarations.every(isPublic) || !/^[a-z]/i.test(name)) return [];
  // The longest form names the parameters, and all forms with those names contribute their options.
  const lists = forms.map(parametersOf);
  const names = lists
    .toSorted((one, other) => other.length - one.length)[0]!
    .map((one) => one.name.getText());
  // A call without options is tried with some, which it must not ignore.
  if (!names.includes('options')) names.push('extra');
  const placesIn = (given: readonly unknown[]): Place[] =>
    names.flatMap((parameter, at) => {
      const declared = lists.flatMap((list) => (list[at]?.name.getText() === parameter ? list[at] : []));
      const types = declared.map(({ type }) =>
        type ? checker.getTypeFromTypeNode(type) : checker.getAnyType(),
      );
      return placesOf(
        { name: parameter, path: [at] },
        types,
        given[at] ?? (parameter === 'options' ? {} : undefined),
      );
    });
  return [{ owner, name, placesIn }];
}

function callsOf(exported: ts.Symbol): PublicCall[] {
  const { name } = exported;
  const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
  if (symbol.flags & ts.SymbolFlags.Function) return toCall('', name, symbol.declarations!);
  // The application implements a logger, and creates errors only to throw them.
  if (!(symbol.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface)) || /(Error|Logger)$/.test(name))
    return [];
  const methodsOf = (owner: string, members: readonly ts.Symbol[]): PublicCall[] =>
    members.flatMap((member) => toCall(owner, member.name, member.declarations ?? []));
  const construct = symbol.members?.get(ts.InternalSymbolName.Constructor);
  return [
    ...toCall('', `new ${name}`, construct?.declarations ?? []),
    ...methodsOf(`static ${name}`, [...(symbol.exports?.values() ?? [])]),
    ...methodsOf(name, checker.getDeclaredTypeOfSymbol(symbol).getProperties()),
  ];
}

/** All public calls. The methods that the adapters inherit belong to their libraries. */
export const PUBLIC_CALLS: readonly PublicCall[] = (['ringkeep', 'ringkeep/keyv', 'ringkeep/level'] as const)
  .map((entry) => checker.getSymbolAtLocation(program.getSourceFile(join(ROOT, ENTRY_POINTS[entry]))!)!)
  .flatMap((entry) => checker.getExportsOfModule(entry).flatMap(callsOf));
