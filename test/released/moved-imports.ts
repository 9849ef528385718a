/**
 * Points a released test's imports of internal names, such as a limit or `freePort`, at the files that have them today.
 * INVARIANT: only import statements change, and every line keeps its number.
 * INVARIANT: an import from a public entry point never changes, so a lost export fails its tests.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { ENTRY_POINTS } from '../types/compiler.ts';

const IMPORT = /^(import|export) \{([^}]*)\} from '(\.[^']*)';/gm;
const DECLARATION = /^export (?:async )?(?:const|class|function\*?) (\w+)/gm;

/** Maps each exported value of the product at `root` to the files that declare it. */
function findDeclarations(root: string): Map<string, string[]> {
  const declarations = new Map<string, string[]>();
  const files = ['src', 'lab'].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true }).map((file) => `${folder}/${file}`),
  );
  for (const file of files.filter((path) => /(?<!\.test)\.ts$/.test(path))) {
    for (const [, name = ''] of readFileSync(join(root, file), 'utf8').matchAll(DECLARATION))
      declarations.set(name, [...new Set(declarations.get(name)).add(file)]);
  }
  return declarations;
}

/** Returns a function that rewrites the source of a file below `root`. It follows a name that exactly one file declares. */
export function createRelinker(root: string): (file: string, source: string) => string {
  const declarations = findDeclarations(root);
  return (file, source) =>
    source.replace(IMPORT, (statement, keyword: string, list: string, specifier: string) => {
      const target = join(dirname(file), specifier);
      if (!/^(src|lab)\//.test(target) || Object.values(ENTRY_POINTS).includes(target)) return statement;
      const statements = (list.match(/\w+( \w+)*/g) ?? []).map((binding) => {
        if (binding.startsWith('type '))
          return `${keyword} type { ${binding.slice(5)} } from '${specifier}';`;
        const homes = declarations.get(binding.split(' ')[0]!);
        const from = homes?.length === 1 ? `./${relative(dirname(file), homes[0]!)}` : specifier;
        return `${keyword} { ${binding} } from '${from}';`;
      });
      return statements.join(' ') + statement.replace(/.+/g, '');
    });
}
