/**
 * Folds strings for indexes with `ignoreCase`. Two strings get the same result exactly if they are a canonical
 * caseless match in Unicode 15.0: if NFD(casefold(NFD(text))) is equal, with full case folding and no locale.
 * INVARIANT: the result is stored in index entries, so it is the same in every release of Node.js. Unicode keeps
 * the folding and the decomposition of an assigned character stable, and later characters are left as they are.
 */

import { invalid } from '../calls/index.ts';

const UNICODE_VERSION = 15;

/**
 * Ranges of code points in hex. They contain every character of Unicode 15.0 that has a case folding, a lowercase
 * mapping, a canonical decomposition or a combining class, and no code point that is unassigned in that version.
 * They are a part of the stored format, so never update them.
 */
const RANGES = `
  41-376 37e-37f 385-38a 38c 38e-3a1 3a3-52e 531-556 587 591-5c7 610-6ed 711-74a 7eb-7f3 7fd-82d 859-85b
  898-95f 9bc 9cb-9cd 9dc-9dd 9df 9fe a33 a36 a3c a4d a59-a5b a5e abc acd b3c b48 b4b-b4d b5c-b5d b94 bca-bcd
  c3c c48 c4d c55-c56 cbc-cc0 cc7-cc8 cca-ccd d3b-d3c d4a-d4d dca dda-dde e38-e3a e48-e4b eb8-eba ec8-ecb
  f18-f43 f4d-f69 f71-f93 f9d-fb9 fc6 1026-10c5 10c7 10cd 135d-135f 13a0-13f5 13f8-13fd 1714-1715 1734
  17d2-17dd 18a9 1939-193b 1a17-1a18 1a60-1a7c 1a7f 1ab0-1ace 1b06-1b44 1b6b-1b73 1baa-1bf3 1c37 1c80-1c88
  1c90-1cba 1cbd-1cbf 1cd0-1cf9 1dc0-1f15 1f18-1f1d 1f20-1f45 1f48-1f4d 1f50-1f57 1f59 1f5b 1f5d 1f5f-1f7d
  1f80-1fb4 1fb6-1fc4 1fc6-1fd3 1fd6-1fdb 1fdd-1fef 1ff2-1ff4 1ff6-1ffd 2000-2001 20d0-20f0 2126-2183
  219a-232a 24b6-2adc 2c00-2cf2 2d7f 2de0-2dff 302a-302f 304c-3094 3099-30fe a640-a6f1 a722-a7c9 a7d0
  a7d6-a7d8 a7f5-a82c a8c4 a8e0-a953 a9b3-a9c0 aab0-aac1 aaf6 ab70-abed ac00-d7a3 f900-fa6d fa70-fad9
  fb00-fb06 fb13-fb17 fb1d-fb36 fb38-fb3c fb3e fb40-fb41 fb43-fb44 fb46-fb4e fe20-fe2f ff21-ff3a 101fd 102e0
  10376-1037a 10400-10427 104b0-104d3 10570-1057a 1057c-1058a 1058c-10592 10594-10595 10a0d-10a0f 10a38-10a3a
  10a3f 10ae5-10ae6 10c80-10cb2 10d24-10d27 10eab-10eac 10efd-10eff 10f46-10f50 10f82-10f85 11046 11070
  1107f-110ba 11100-11134 11173 111c0-111ca 11235-11236 112e9-112ea 1133b-1133c 1134b-1134d 11366-1136c
  11370-11374 11442-11446 1145e 114bb-114c3 115ba-115c0 1163f 116b6-116b7 1172b 11839-1183a 118a0-118bf 11938
  1193d-11943 119e0 11a34-11a47 11a99 11c3f 11d42-11d45 11d97 11f41-11f42 16af0-16af4 16b30-16b36 16e40-16e5f
  16ff0-16ff1 1bc9e 1d15e-1d1c0 1d242-1d244 1e000-1e006 1e008-1e018 1e01b-1e021 1e023-1e024 1e026-1e02a 1e08f
  1e130-1e136 1e2ae 1e2ec-1e2ef 1e4ec-1e4ef 1e8d0-1e8d6 1e900-1e94a 2f800-2fa1d
`;

const CHARACTERS = RANGES.replace(/\s*(\w+)\s*/g, '\\u{$1}');
const FOLDABLE_RUNS = new RegExp(`[${CHARACTERS}]+`, 'gu');

/** JavaScript has no case folding. Apart from these, the way through upper case makes the same characters equal. */
const EXCEPTIONS: Readonly<Record<string, string>> = { ı: 'ı', ß: 'ss', ẞ: 'ss' };

function foldRun(run: string): string {
  let folded = '';
  // In a longer string, the lower case of a sigma would depend on its neighbours.
  for (const character of run.normalize('NFD'))
    folded += EXCEPTIONS[character] ?? character.toUpperCase().toLowerCase();
  return folded.normalize('NFD');
}

/**
 * Returns the form of `text` that is the same for all its cases and canonical normal forms.
 * @throws RingkeepError INVALID_ARGUMENT in a build of Node.js without ICU, or with an old one
 */
export function foldCase(text: string): string {
  if (Buffer.byteLength(text) === text.length) return text.toLowerCase();
  if (!(Number.parseInt(process.versions.unicode ?? '', 10) >= UNICODE_VERSION))
    throw invalid(`ignoreCase needs a build of Node.js with Unicode ${UNICODE_VERSION} or later`);
  return text.replace(FOLDABLE_RUNS, foldRun);
}
