/** Types of typescript-source.mjs, which has to be plain JavaScript: the TypeScript loader imports it. */

/** `text` in the place of the characters `[start, end)` of a file, whose path is relative to the repository. */
export interface Splice {
  readonly file: string;
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

export declare const mutated: readonly string[];
export declare function mutate(source: string, path: string, splices?: readonly Splice[]): string;
