/** Stands in for cert-manager: creates the secret of each Certificate in a namespace, with the subject and issuer that it names. */
import { TestCertificate } from '../support/test-ca.ts';
import type { ControlPlane } from './control-plane.ts';

interface Certificate {
  readonly spec: {
    readonly secretName: string;
    readonly issuerRef: { readonly name: string };
    readonly commonName: string;
    readonly isCA?: boolean;
    readonly subject?: { readonly organizationalUnits: readonly [string] };
    readonly dnsNames?: readonly string[];
  };
}

interface Issuer {
  readonly metadata: { readonly name: string };
  readonly spec: { readonly ca?: { readonly secretName: string } };
}

/** Resolves with the entries of the secrets, by name. A certificate has the addresses that stand for its DNS names. */
export async function issueCertificates(
  plane: ControlPlane,
  namespace: string,
  addressOf: (host: string) => string,
): Promise<Map<string, Record<string, string>>> {
  const specs = (await plane.list<Certificate>(namespace, 'certificates', 'apis/cert-manager.io/v1')).map(
    ({ spec }) => spec,
  );
  const issuers = await plane.list<Issuer>(namespace, 'issuers', 'apis/cert-manager.io/v1');
  const authorities = new Map<string, TestCertificate>();
  for (const { isCA, secretName, commonName } of specs)
    if (isCA) authorities.set(secretName, await TestCertificate.root(commonName));
  const secrets = new Map<string, Record<string, string>>();
  for (const { isCA, secretName, issuerRef, commonName, subject, dnsNames = [] } of specs) {
    if (isCA) continue;
    const issuer = issuers.find(({ metadata }) => metadata.name === issuerRef.name)!;
    const ca = authorities.get(issuer.spec.ca!.secretName)!;
    const role = /^ringkeep-(.*)/.exec(subject!.organizationalUnits[0])![1]!;
    // etcd compares a peer's certificate with the source of its connection, which on loopback is 127.0.0.1.
    const { cert, key } = await ca.issue(role, commonName, 1, ['127.0.0.1', ...dnsNames.map(addressOf)]);
    secrets.set(secretName, { 'ca.crt': ca.cert, 'tls.crt': cert, 'tls.key': key });
    await plane.createSecret(namespace, secretName, secrets.get(secretName)!);
  }
  return secrets;
}
