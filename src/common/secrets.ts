/** Keeps what URLs may carry of passwords and tokens out of logs and messages. */

/** A password may have been typed with its slashes and at signs as they are: all up to the last one of these goes. */
const USER = /(?<=:\/\/)\S*@/g;
const PARAMETER = /(?<=[?&;#][\w-]{0,20}(?:token|password|secret)=)[^\s&"']+/gi;
/** Ours, and JSON Web Tokens, wherever they stand. */
const TOKEN = /\brk_[0-9a-f]{16}_[\w-]+|\beyJ[\w-]+\.[\w-]+\.[\w-]*/g;

/** Returns the text with `***` in the place of credentials. */
export function maskSecrets(text: string): string {
  const rest = text.includes('@') ? text.replace(USER, '***@') : text;
  return rest.replace(PARAMETER, '***').replace(TOKEN, '***');
}

/** The same for a text that is one URL, whose password may have spaces, and whose scheme may be missing. */
export function maskUrl(url: string): string {
  return maskSecrets(url.replace(/^(\w+:\/\/)?.*@/s, '$1***@'));
}
