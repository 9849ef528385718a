/** Adapts TypeDoc, which is made for APIs, to the pages of the manual: their names, links, anchors and search. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** The name of the document made from docs/README.md, which is also the front page. */
const CONTENTS = 'contents';
/** The search prefers the guides, and puts the pages for contributors last. The key is a folder or a page. */
const BOOSTS = {
  tutorial: 4,
  concepts: 4,
  develop: 4,
  operate: 4,
  internals: 0.2,
  bench: 0.2,
  CHANGELOG: 0.2,
};
/** The expression in TypeDoc's script that turns the text of the search field into a query for lunr. */
const QUERY_EXPRESSION = /(\w+)\.split\(" "\)\.map\(\w+=>\w+\.length\?`\*\$\{\w+\}\*`:""\)\.join\(" "\)/;

/**
 * Returns a query that requires every word of `text`, except short ones such as "a", and prefers whole words.
 * TypeDoc's own query accepts any word as a part of any other, so "add a node" would find every page.
 * This function runs in the browser.
 */
function queryOf(text) {
  const words = text.match(/[\p{L}\p{N}_]+/gu) ?? [];
  const long = words.filter((word) => word.length > 2);
  return (long.length > 0 ? long : words).map((word) => `+*${word}* ${word}^10`).join(' ');
}

function replaceQuery({ outputDirectory }) {
  const file = join(outputDirectory, 'assets/main.js');
  const script = readFileSync(file, 'utf8');
  if (!QUERY_EXPRESSION.test(script)) {
    throw new Error(`${file} builds its search query differently now; adapt scripts/typedoc-manual.mjs`);
  }
  writeFileSync(
    file,
    script.replace(QUERY_EXPRESSION, (_, text) => `(${queryOf})(${text})`),
  );
}

/** Makes a word in a heading count for more than one in the text. */
function indexHeadings({ searchResults, searchFields, searchFieldWeights }) {
  searchFieldWeights.headings = 5;
  for (const [at, reflection] of searchResults.entries()) {
    const text = reflection.isDocument() ? reflection.content.map((part) => part.text).join('') : '';
    searchFields[at].headings = text.match(/^#+ .*/gm)?.join(' ') ?? '';
  }
}

/** The TypeDoc plugin. */
export function adaptToManual({ converter, renderer }) {
  converter.on('createDocument', (_context, document) => {
    // Without the common prefix, the manual's folders are at the top of the navigation.
    document.name = document.name.replace(/^docs\/(?:README$)?/, '') || CONTENTS;
    document.relevanceBoost = BOOSTS[document.name.split('/')[0]] ?? 1.5;
  });
  // TypeDoc links to the front page by its directory, which a browser does not open without a web server.
  converter.on('resolveEnd', ({ project }) => {
    const contents = project.documents.find(({ name }) => name === CONTENTS);
    project.files.registerReflectionPath(project.files.getReflectionPath(contents), contents);
  });
  renderer.on('prepareIndex', indexHeadings);
  renderer.on('endRender', replaceQuery);
}

/** Turns inline code in headings into text. TypeDoc would leave it out of the anchor, whereas GitHub keeps it. */
export function keepCodeInAnchors(markdown) {
  markdown.core.ruler.push('code-in-headings', ({ tokens }) => {
    const headings = tokens.filter((_, at) => tokens[at - 1]?.type === 'heading_open');
    for (const token of headings.flatMap(({ children }) => children)) {
      if (token.type === 'code_inline') token.type = 'text';
    }
  });
}
