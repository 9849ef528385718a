/**
 * Rules inside a file that types and Biome do not know: a head comment, a docstring on every export, the length of functions, what a
 * pure file may not do, and the name of a test file with fake timers. Rules between files are in .dependency-cruiser.mjs. Prints every
 * breach; exits 1.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { PURE } from '../.dependency-cruiser.mjs';

const FUNCTION_LINES_MAX = 70;
const BANNED_IN_PURE = new Set([
  'Date',
  'setTimeout',
  'setInterval',
  'setImmediate',
  'process',
  'Promise',
  'queueMicrotask',
]);

const FAKES_TIMERS = /\b(useFakeTimers|useVirtualTime|useAutoAdvancingTime)$/;

const problems = [];
const say = (file, line, text) => problems.push(`${file}:${line}: ${text}`);

const filesIn = (...tops) =>
  tops.flatMap((top) => readdirSync(top, { recursive: true }).map((file) => join(top, file)));
const files = filesIn('src', 'lab', 'bench').filter((file) => /(?<!\.test|compiled-codecs)\.ts$/.test(file));
const isPure = (file) => PURE.some((pattern) => file.match(pattern));

function lineOf(source, node) {
  return source.getLineAndCharacterOfPosition(node.getStart(source)).line + 1;
}

function checkPurity(file, source) {
  const visit = (node) => {
    if (ts.isAwaitExpression(node) || node.modifiers?.some((m) => m.kind === ts.SyntaxKind.AsyncKeyword)) {
      say(file, lineOf(source, node), 'async in a pure file');
    }
    if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      say(file, lineOf(source, node), 'dynamic import in a pure file');
    }
    const named = ts.isIdentifier(node) && BANNED_IN_PURE.has(node.text);
    const member = named && ts.isPropertyAccessExpression(node.parent) && node.parent.name === node;
    const type = named && ts.isTypeReferenceNode(node.parent);
    const declared =
      named &&
      (ts.isPropertySignature(node.parent) || ts.isPropertyAssignment(node.parent)) &&
      node.parent.name === node;
    if (named && !member && !type && !declared)
      say(file, lineOf(source, node), `${node.text} in a pure file`);
    if (ts.isPropertyAccessExpression(node) && node.getText(source) === 'Math.random') {
      say(file, lineOf(source, node), 'Math.random in a pure file');
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
}

function checkFunctions(file, source) {
  const visit = (node) => {
    if (ts.isFunctionLike(node) && node.body !== undefined) {
      const start = lineOf(source, node);
      const end = source.getLineAndCharacterOfPosition(node.end).line + 1;
      if (end - start + 1 > FUNCTION_LINES_MAX) say(file, start, `a function of ${end - start + 1} lines`);
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
}

/** The one exported class of a file is what its head comment describes. */
function checkDocstrings(file, source) {
  const exportedClasses = source.statements.filter(
    (node) =>
      ts.isClassDeclaration(node) && node.modifiers?.some((m) => m.kind === ts.SyntaxKind.ExportKeyword),
  );
  for (const node of source.statements) {
    const exported = node.modifiers?.some((modifier) => modifier.kind === ts.SyntaxKind.ExportKeyword);
    if (!exported || ts.isExportDeclaration(node) || ts.isTypeAliasDeclaration(node)) continue;
    if (ts.isClassDeclaration(node) && exportedClasses.length === 1) continue;
    // Interfaces may be named well enough to need nothing but their fields' comments.
    if (ts.isInterfaceDeclaration(node) || ts.isVariableStatement(node)) continue;
    if (ts.getJSDocCommentsAndTags(node).length === 0)
      say(file, lineOf(source, node), 'an export without a docstring');
  }
}

/** vitest.config.ts isolates a test file by this suffix. */
function checkFakeTimers(file) {
  const text = readFileSync(file, 'utf8');
  if (file.endsWith('.timers.test.ts') || !/useFakeTimers|virtual-time/.test(text)) return;
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  const visit = (node) => {
    if (ts.isCallExpression(node) && FAKES_TIMERS.test(node.expression.getText(source)))
      say(file, lineOf(source, node), 'fake timers in a file whose name does not end in .timers.test.ts');
    ts.forEachChild(node, visit);
  };
  visit(source);
}

for (const file of filesIn('src', 'lab', 'bench', 'test'))
  if (file.endsWith('.test.ts')) checkFakeTimers(file);

for (const file of files) {
  const text = readFileSync(file, 'utf8');
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  if (!/^(#!.*\n)?\/\*\*/.test(text)) say(file, 1, 'a file without a head comment');
  if (isPure(file)) checkPurity(file, source);
  checkFunctions(file, source);
  checkDocstrings(file, source);
}

for (const problem of problems) console.error(problem);
console.error(
  problems.length === 0 ? `source: ${files.length} files, no breach` : `source: ${problems.length} breaches`,
);
process.exitCode = problems.length === 0 ? 0 : 1;
