/** Reads docstrings from source files. It only parses them, which is much faster than compiling. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';

/** Parses a file, given its path from the root of the repository. */
export function parseSource(path) {
  const text = readFileSync(join(import.meta.dirname, '../..', path), 'utf8');
  return ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
}

/** Returns the last docstring in `text`, on one line and without the comment marks. Empty if there is none. */
export function lastDocstring(text) {
  const [, body = ''] = [...text.matchAll(/\/\*\*([\s\S]*?)\*\//g)].at(-1) ?? [];
  return body.replace(/\s*\n\s*\*?\s*/g, ' ').trim();
}

/** Returns the members of a declaration whose value is an object or array literal, or whose type is a union. */
function membersOf({ initializer, type }) {
  if (initializer === undefined) return type.types;
  const literal = ts.isAsExpression(initializer) ? initializer.expression : initializer;
  return literal.properties ?? literal.elements;
}

const nameOf = (node) => (node.name ?? node.literal ?? node).text;

/**
 * Maps the members of the top-level declaration `name` to their docstrings, in the order of the source. A name such
 * as `NEEDS.queue` selects a nested object. In a union of strings, the docstrings stand before each `|`.
 */
export function memberDocstrings(path, name) {
  const source = parseSource(path);
  let members = source.statements.flatMap(
    (statement) => statement.declarationList?.declarations ?? statement,
  );
  let from;
  for (const part of name.split('.')) {
    const declaration = members.find((member) => nameOf(member) === part);
    if (declaration === undefined)
      throw new Error(`${path} does not declare ${name}; update scripts/reference`);
    members = membersOf(declaration);
    from = declaration.name.end;
  }
  return new Map(
    members.map((member) => {
      const docstring = lastDocstring(source.text.slice(from, member.getStart()));
      from = member.end;
      return [nameOf(member), docstring];
    }),
  );
}

/** Like `memberDocstrings`, but throws if a member has no docstring. */
export function requiredDocstrings(path, name) {
  const docstrings = memberDocstrings(path, name);
  for (const [member, docstring] of docstrings) {
    if (docstring === '')
      throw new Error(`${path}: ${member} of ${name} needs a docstring for docs/reference`);
  }
  return docstrings;
}
