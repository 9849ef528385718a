/**
 * Implements `ringkeep provider`, which configures the identity providers whose JSON Web Tokens authenticate
 * users.
 */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { PROVIDER_ALGORITHMS, type Provider } from '../../common/access/index.ts';
import { durationParser, escapeText, formatHelp, formatTable, printResult } from '../shared/index.ts';
import { changePolicy, defineAccessCommand, type RequestFlags, sendPolicyRequest } from './requests.ts';

interface SetFlags
  extends RequestFlags,
    Pick<Provider, 'issuer' | 'audience' | 'jwksUrl' | 'userClaim' | 'groupsClaim'> {
  readonly algorithms: string;
  readonly clockSkew: number;
  readonly group: Provider['groups'];
}

const SET_HELP = `The provider's users are named NAME:USER in the cluster. They have the roles of their
groups, and those given with \`ringkeep user add NAME:USER\`.
An existing provider of that name is replaced completely: repeat the options that you want to keep.`;
const SET_EXAMPLE = `provider set corp --issuer https://id.example.com --audience ringkeep \\
    --jwks-url https://id.example.com/jwks.json --group developers=shop`;

function collectGroup(text: string, earlier: Provider['groups']): Provider['groups'] {
  // Split at the last `=`, because a group name may contain that character but a role name may not.
  const [, group, role] = /^(.+)=([^=]+)$/s.exec(text) ?? [];
  if (group === undefined || role === undefined) throw new InvalidArgumentError('Write GROUP=ROLE.');
  return [...earlier, { group, role }];
}

const groupsText = (groups: Provider['groups']): string =>
  groups.map(({ group, role }) => `${group}=${role}`).join(', ') || 'none';

function set(name: string, flags: SetFlags): Promise<void> {
  const { issuer, audience, jwksUrl, userClaim, groupsClaim, group: groups } = flags;
  const provider = {
    ...{ name, issuer, audience, jwksUrl, userClaim, groupsClaim, groups },
    algorithms: flags.algorithms.split(',').map((word) => word.trim()),
    clockSkewSeconds: Math.ceil(flags.clockSkew / 1_000),
  };
  const successText =
    `Tokens of ${issuer} log users in as ${name}:USER. ` + `Groups with roles: ${groupsText(groups)}.`;
  return changePolicy(flags, { order: 'setProvider', ...provider }, successText);
}

function providerText(provider: Provider): string {
  const rows = [
    ['provider', provider.name],
    ['issuer', provider.issuer],
    ['audience', provider.audience],
    ['keys', provider.jwksUrl],
    ['algorithms', provider.algorithms.join(',')],
    ['clock skew', `${provider.clockSkewSeconds} s`],
    ['claims', `${provider.userClaim}, ${provider.groupsClaim}`],
    ['groups', groupsText(provider.groups)],
  ];
  return formatTable(rows.map((row) => row.map(escapeText)));
}

/** Adds the command `provider`. */
export function addProviderCommand(program: Command): void {
  const provider = program
    .command('provider')
    .description('configure the identity providers whose tokens are accepted');
  provider.addHelpText('after', formatHelp([SET_EXAMPLE, 'provider list']));
  const skew = new Option('--clock-skew <time>', 'maximum clock difference to the provider');
  defineAccessCommand(provider.command('set'), 'add a provider, or replace it', [SET_EXAMPLE], SET_HELP)
    .argument('<name>', 'the name of the provider in this cluster')
    .requiredOption('--issuer <iss>', 'the issuer that its tokens name')
    .requiredOption('--audience <aud>', 'the audience that its tokens must name')
    .requiredOption('--jwks-url <url>', 'the URL of its public keys (JWKS)')
    .option('--algorithms <list>', `some of ${PROVIDER_ALGORITHMS.join(', ')}`, 'RS256,ES256')
    .addOption(skew.argParser(durationParser('0s', '10m')).default(30_000, '30s'))
    .option('--user-claim <claim>', "the claim with the user's name", 'sub')
    .option('--groups-claim <claim>', "the claim with the user's groups", 'groups')
    .option('--group <group=role>', 'give the members of a group a role; repeatable', collectGroup, [])
    .action(set);
  defineAccessCommand(provider.command('remove'), 'remove a provider, with its users', [
    'provider remove corp',
  ])
    .argument('<name>', 'the provider')
    .action((name: string, flags: RequestFlags) =>
      changePolicy(flags, { order: 'removeProvider', name }, `Removed provider ${name}.`),
    );
  defineAccessCommand(provider.command('list'), 'list the providers', ['provider list']).action(
    async (flags: RequestFlags) => {
      const { providers } = await sendPolicyRequest(flags, { order: 'show' });
      await printResult(
        flags,
        { providers },
        providers.map(providerText).join('\n\n') || 'There are no providers.',
      );
    },
  );
}
