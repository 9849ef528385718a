/** Stands in for cert-manager: creates the secret of each Certificate in a namespace, with the subject and issuer that it names. */
import { TestCertificate } from '../support/test-ca.ts';
import type { ControlPlane } from './control-plane.ts';

interface Certificate {
  readonly spec: {
    readonly secretName: string;
    readonly issuerRef: { readonly name: string };
    readonly commonName: string;
    /** Such as `2160h`. */
    readonly duration: string;
    readonly isCA?: boolean;
    readonly subject?: { readonly organizationalUnits: readonly [string] };
    readonly dnsNames?: readonly string[];
  };
}

interface Issuer {
  readonly metadata: { readonly name: string };
  readonly spec: { readonly ca?: { readonly secretName: string } };
}

/** The stand-in of one namespace. A certificate has the addresses that stand for its DNS names. */
export class CertManager {
  /** The entries of the secrets that it has created, by name. */
  readonly secrets = new Map<string, Record<string, string>>();
  readonly #authorities = new Map<string, TestCertificate>();
  readonly #plane: ControlPlane;
  readonly #namespace: string;
  readonly #addressOf: (host: string) => string;

  constructor(plane: ControlPlane, namespace: string, addressOf: (host: string) => string) {
    this.#plane = plane;
    this.#namespace = namespace;
    this.#addressOf = addressOf;
  }

  /** Creates the missing secrets whose issuers exist. */
  async issueMissing(): Promise<void> {
    const list = <Item>(plural: string) =>
      this.#plane.list<Item>(this.#namespace, plural, 'apis/cert-manager.io/v1');
    const issuers = await list<Issuer>('issuers');
    for (const { spec } of await list<Certificate>('certificates')) {
      const { isCA, secretName, issuerRef, commonName, subject, dnsNames = [] } = spec;
      if (isCA && !this.#authorities.has(secretName))
        this.#authorities.set(secretName, await TestCertificate.root(commonName));
      const issuer = issuers.find(({ metadata }) => metadata.name === issuerRef.name);
      const ca = this.#authorities.get(issuer?.spec.ca?.secretName ?? '');
      if (ca === undefined || this.secrets.has(secretName)) continue;
      const role = /^ringkeep-(.*)/.exec(subject!.organizationalUnits[0])![1]!;
      // etcd compares a peer's certificate with the source of its connection, which on loopback is 127.0.0.1.
      const { cert, key } = await ca.issue(role, commonName, Number.parseInt(spec.duration, 10) / 24, [
        '127.0.0.1',
        ...dnsNames.map(this.#addressOf),
      ]);
      this.secrets.set(secretName, { 'ca.crt': ca.cert, 'tls.crt': cert, 'tls.key': key });
      await this.#plane.createSecret(this.#namespace, secretName, this.secrets.get(secretName)!);
    }
  }
}
