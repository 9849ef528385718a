/**
 * Removes the members marked `@internal` from a declaration file. The compiler's option `stripInternal` is not used,
 * because lab/ and bench/ need those members, and because a class would be left with a constructor that seems public.
 */
import ts from 'typescript';

/** No call satisfies it. Unlike with a private constructor, subclasses and `InstanceType` still compile. */
const UNCALLABLE_CONSTRUCTOR = 'constructor(internal: never);';

function isInternalMember(node) {
  const isMember = ts.isClassElement(node) || ts.isTypeElement(node);
  return isMember && ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');
}

/** Returns the text of a declaration file without its internal members and their comments. */
export function withoutInternalMembers(text) {
  let kept = '';
  let position = 0;
  const visit = (node) => {
    if (!isInternalMember(node)) return ts.forEachChild(node, visit);
    kept += text.slice(position, node.getFullStart());
    if (ts.isConstructorDeclaration(node)) kept += `\n    ${UNCALLABLE_CONSTRUCTOR}`;
    position = node.getEnd();
  };
  if (text.includes('@internal'))
    visit(ts.createSourceFile('types.d.ts', text, ts.ScriptTarget.Latest, true));
  return kept + text.slice(position);
}
