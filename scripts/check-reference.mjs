/**
 * Holds the docstrings of what the package exports to completeness, since `npm run docs` makes the API reference out of them: every
 * export, member, option, parameter and error code is described, links lead somewhere, and what a public type names is public as well.
 * Entry points and options are in typedoc.json; `@internal` is left out. Prints every breach; exits 1.
 *
 * Less is asked of parameters, and of members of a type without a name: the docstring around them may describe them too, if it names
 * them in backticks. A parameter may also have a type that is described, or be that of another function that the docstring links to.
 */
import { Application, Logger, LogLevel, ReflectionKind, TSConfigReader, TypeDocReader } from 'typedoc';

const { CallSignature, ConstructorSignature, GetSignature, Parameter, Property, TypeLiteral } =
  ReflectionKind;
const TYPES = ReflectionKind.Class | ReflectionKind.Interface | ReflectionKind.TypeAlias;
/** Functions and methods are described by their signatures. */
const SIGNATURES = CallSignature | ConstructorSignature | GetSignature;
const problems = [];

/** Takes what TypeDoc finds by itself. */
class Findings extends Logger {
  log(message, level) {
    if (level >= LogLevel.Warn) problems.push(message);
  }
}

const application = await Application.bootstrap(
  { disableSources: false, disableGit: true, sourceLinkTemplate: '{path}', displayBasePath: '.' },
  [new TypeDocReader(), new TSConfigReader()],
);
application.logger = new Findings();
const project = await application.convert();
if (project === undefined) throw new Error(problems.join('\n'));
application.validate(project);

const types = new Set(project.getReflectionsByKind(TYPES).map(({ name }) => name));

function hasDescribedType({ type }) {
  return String(type)
    .split(/\W+/)
    .some((name) => types.has(name));
}

/** Whether the next docstring around a reflection speaks of it, or links to a function that has the same parameter. */
function isDescribedAround({ name, parent }) {
  let around = parent;
  while (around !== undefined && !around.hasComment()) around = around.parent;
  const parts = around?.comment?.summary ?? [];
  const word = new RegExp(`\\b${name}\\b`);
  if (parts.some(({ kind, text }) => kind === 'code' && word.test(text))) return true;
  const linked = parts.flatMap(({ target }) => target?.signatures ?? []);
  return linked.some(({ parameters = [] }) =>
    parameters.some((parameter) => parameter.name === name && isDescribed(parameter)),
  );
}

function isDescribed(reflection) {
  const { parent, type } = reflection;
  if (reflection.hasComment()) return true;
  // The meaning of an error code is its value.
  if (parent.parent?.name === 'ERROR_CODES') return type.type === 'literal' && /^\w.*\.$/.test(type.value);
  if (reflection.kindOf(ConstructorSignature)) return (reflection.parameters ?? []).length === 0;
  if (reflection.kindOf(Parameter)) {
    // What a callback is given belongs to the text about the callback.
    const isOfCallback = parent.parent.kindOf(TypeLiteral);
    return isOfCallback || hasDescribedType(reflection) || isDescribedAround(reflection);
  }
  return parent.kindOf(TypeLiteral) && (reflection.kindOf(CallSignature) || isDescribedAround(reflection));
}

function placeOf({ sources, parent }) {
  return sources?.[0] === undefined ? placeOf(parent) : `${sources[0].fileName}:${sources[0].line}`;
}

const names = project
  .getReflectionsByKind(TYPES | ReflectionKind.Variable | Property | SIGNATURES | Parameter)
  .filter(({ inheritedFrom }) => inheritedFrom?.reflection === undefined);
for (const name of names) {
  if (!isDescribed(name)) problems.push(`${placeOf(name)}: ${name.getFriendlyFullName()} is not described`);
}

for (const problem of problems) console.error(problem);
const breaches = problems.length === 0 ? 'no breach' : `${problems.length} breaches`;
console.error(`reference: ${names.length} names, ${breaches}`);
process.exitCode = problems.length === 0 ? 0 : 1;
