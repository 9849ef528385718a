/**
 * Where a record ends, in each format, found without reading it: so one that is wrong can be left out whole, and an import can go on
 * behind any of them.
 */
import { invalidArgument } from '../shared/index.ts';

/** Is shown each byte of an input once, in order. */
export interface Boundary {
  /** The byte that lines are counted by. */
  readonly newline: number;
  /** Returns where, from `from` on, the byte is that ends the open record and is no part of it; -1: not in this chunk. */
  find(chunk: Uint8Array, from: number): number;
  /** Throws RingkeepError INVALID_ARGUMENT if the input must not end here. */
  finish?(): void;
}

const code = (char: string): number => char.charCodeAt(0);
/** Line feed. */
export const LF = 0x0a;
/** Carriage return. */
export const CR = 0x0d;
const [QUOTE, BACKSLASH, COMMA, OPEN_LIST, CLOSE_LIST, OPEN, CLOSE] = [...'"\\,[]{}'].map(code);

/** A record is a line. */
export function lineEnds(newline = LF): Boundary {
  return { newline, find: (chunk, from) => chunk.indexOf(newline, from) };
}

function byteByByte(isEnd: (byte: number) => boolean): Boundary['find'] {
  return (chunk, from) => {
    for (let at = from; at < chunk.length; at++) if (isEnd(chunk[at]!)) return at;
    return -1;
  };
}

/** How a table is written. */
export interface Dialect {
  /** A character, perhaps with a space behind it. */
  readonly delimiter: string;
  /** False: a quote is a character like any other. */
  readonly quotes: boolean | undefined;
}

/** A record is a line, or several where a cell in quotes has line ends. Between CR and LF there is an empty one. */
export function rowEnds(newline: number, { delimiter, quotes = true }: Dialect): Boundary {
  const leading = Buffer.from(`\ufeff${delimiter.slice(1)}`);
  let isQuoted = false;
  // At the start of a cell, and behind a closing quote, which a second one undoes.
  let mayOpen = true;
  const find = byteByByte((byte) => {
    if (isQuoted) isQuoted = byte !== QUOTE;
    else if (quotes && mayOpen && byte === QUOTE) isQuoted = true;
    else {
      const isEnd = byte === LF || byte === CR;
      mayOpen = isEnd || byte === code(delimiter) || (mayOpen && leading.includes(byte));
      return isEnd;
    }
    return false;
  });
  return { newline, find };
}

/** A record is an element of a JSON array, or an object that stands by itself on any number of lines. */
export function elementEnds(newline: number): Boundary {
  let [isInList, isQuoted, isEscaped] = [false, false, false];
  let depth = 0;
  const find = byteByByte((byte) => {
    if (isQuoted) {
      // No string goes over a line end: in indented JSON a lost quote costs its own element only.
      isQuoted = byte !== newline && (isEscaped || byte !== QUOTE);
      isEscaped = !isEscaped && byte === BACKSLASH;
      return false;
    }
    if (depth === 0 && byte === (isInList ? CLOSE_LIST : OPEN_LIST)) {
      isInList = !isInList;
      return true;
    }
    if (byte === QUOTE) isQuoted = true;
    else if (byte === OPEN || byte === OPEN_LIST) depth++;
    else if (depth > 0 && (byte === CLOSE || byte === CLOSE_LIST)) depth--;
    return depth === 0 && byte === (isInList ? COMMA : newline);
  });
  const finish = (): void => {
    if (isInList)
      throw invalidArgument('the JSON array does not end: it is cut off, or a bracket or a quote is missing');
  };
  return { newline, find, finish };
}
