/** Writes the Markdown of the generated pages, and puts it into them. */
import { posix } from 'node:path';

const REGION = /(<!-- generated from [^:]+: (.+?) -->\n)[\s\S]*?(<!-- end -->)/g;

/**
 * Returns the text of a page with each marked region replaced by the entry of `regions` that it names.
 * Throws unless the page has exactly these regions, so that no list is left out unnoticed.
 */
export function fillPage(page, text, regions) {
  const marked = Array.from(text.matchAll(REGION), (match) => match[2]).sort();
  const generated = Object.keys(regions).sort();
  if (marked.join() !== generated.join()) {
    throw new Error(
      `${page} marks the regions [${marked}], but the code generates [${generated}]; fix the marks`,
    );
  }
  return text.replace(REGION, (_, begin, name, end) => `${begin}\n${regions[name]}\n\n${end}`);
}

/** Joins paragraphs, tables and headings, and leaves out the empty ones. */
export const blocks = (...all) => all.flat().filter(Boolean).join('\n\n');

/** Formats inline code. */
export const code = (text) => `\`${text}\``;

/** Formats a list of names as inline code. */
export const codes = (names) => names.map(code).join(', ');

/** Formats a block of code. */
export const fenced = (language, text) => `\`\`\`${language}\n${text.trimEnd()}\n\`\`\``;

/** Formats a table. Returns the empty string if it has no rows. */
export function table(heads, rows) {
  if (rows.length === 0) return '';
  const line = (cells) =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replace(/\s+/g, ' ')).join(' | ')} |`;
  return [heads, heads.map(() => '---'), ...rows].map(line).join('\n');
}

/** Returns the anchor of a heading, as GitHub makes it. */
export function anchorOf(heading) {
  const plain = heading.replace(/`|\[([^\]]*)\]\([^)]*\)/g, '$1').toLowerCase();
  return plain.replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-');
}

/** Formats a link to a heading of the same page. */
export const linkTo = (heading, text = code(heading)) => `[${text}](#${anchorOf(heading)})`;

/** Begins a phrase with a capital letter, and ends it with a full stop. */
export const sentence = (phrase) =>
  phrase.replace(/^[a-z]/, (letter) => letter.toUpperCase()).replace(/(?<!\.)$/, '.');

/**
 * Converts a docstring or a help text to Markdown. Flags and constants become code, and paths of the manual become
 * links. Other characters that Markdown would interpret are escaped, except between backticks.
 */
export function prose(text) {
  const convert = (plain) =>
    plain
      .replace(/[\\<*$~@]/g, '\\$&')
      .replace(/(?<![\w-])(?:--[a-z][a-z\d-]*|[A-Z]*_[A-Z\d_]+\b)/g, code)
      .replace(/\bdocs\/([\w/-]+)\.md(#[\w-]+)?/g, (_, name, anchor = '') => {
        return `[${name}](${posix.relative('reference', name)}.md${anchor})`;
      });
  return text.replace(/`[^`]*`|[^`]+/g, (part) => (part.startsWith('`') ? part : convert(part)));
}
