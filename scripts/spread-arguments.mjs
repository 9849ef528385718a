/**
 * Finds the calls that take a list of unbounded length as their arguments, and so overflow the stack once the list is
 * long. Two kinds of list are bounded: a tuple, and a rest parameter, which has been a list of arguments before.
 */
import { readFileSync } from 'node:fs';
import ts from 'typescript';

/** Lists the expressions that may become arguments. `target` is the `f` of `f.apply`, which may be no function. */
function argumentLists(source) {
  const lists = [];
  const visit = (node) => {
    if ((ts.isCallExpression(node) || ts.isNewExpression(node)) && node.arguments !== undefined) {
      const { expression: callee, arguments: args } = node;
      for (const { expression } of args.filter(ts.isSpreadElement)) lists.push({ list: expression });
      if (ts.isPropertyAccessExpression(callee) && args.length >= 2) {
        const isReflect = ts.isIdentifier(callee.expression) && callee.expression.text === 'Reflect';
        if (callee.name.text === 'apply')
          lists.push(isReflect ? { list: args.at(-1) } : { list: args[1], target: callee.expression });
        if (callee.name.text === 'construct' && isReflect) lists.push({ list: args[1] });
      }
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
  return lists;
}

function isBounded(checker, list) {
  if (ts.isArrayLiteralExpression(list) && !list.elements.some(ts.isSpreadElement)) return true;
  const declaration = checker.getSymbolAtLocation(list)?.valueDeclaration;
  if (declaration !== undefined && ts.isParameter(declaration) && declaration.dotDotDotToken) return true;
  const type = checker.getTypeAtLocation(list);
  return (type.isUnion() ? type.types : [type]).every(
    (one) => checker.isTupleType(one) && (one.target.combinedFlags & ts.ElementFlags.Variable) === 0,
  );
}

/** Returns the file and line of every unbounded list of arguments in the TypeScript `files`. */
export function findUnboundedArguments(files) {
  const suspects = files.filter((file) => {
    const text = readFileSync(file, 'utf8');
    if (!/\.\.\.|\.apply\b|Reflect\.construct/.test(text)) return false;
    return argumentLists(ts.createSourceFile(file, text, ts.ScriptTarget.Latest)).length > 0;
  });
  const { config } = ts.readConfigFile('tsconfig.json', ts.sys.readFile);
  const program = ts.createProgram(
    suspects,
    ts.parseJsonConfigFileContent(config, ts.sys, process.cwd()).options,
  );
  const checker = program.getTypeChecker();
  const isFunction = (node) =>
    checker.getTypeAtLocation(node).getNonNullableType().getCallSignatures().length > 0;
  return suspects.flatMap((file) => {
    const source = program.getSourceFile(file);
    return argumentLists(source)
      .filter(({ list, target }) => (target === undefined || isFunction(target)) && !isBounded(checker, list))
      .map(({ list }) => ({
        file,
        line: source.getLineAndCharacterOfPosition(list.getStart(source)).line + 1,
      }));
  });
}
