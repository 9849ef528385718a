/** Generates docs/reference/http.md from the OpenAPI document. */
import { basename } from 'node:path';
import { ERROR_CODES } from '../../src/common/errors.ts';
import { createOpenApi } from '../../src/gateway/http/index.ts';
import { OPERATIONS } from '../../src/gateway/routes/index.ts';
import { httpStatusOf } from './errors.mjs';
import { anchorOf, blocks, code, codes, linkTo, prose, table } from './markdown.mjs';

const headingOfSchema = (title) => `${title} object`;

/** Describes the type of a schema, with its range or its choices. */
function typeOf(schema) {
  const { $ref, anyOf, type, items, minimum, maximum } = schema;
  if ($ref) {
    const title = $ref.split('/').at(-1);
    return linkTo(headingOfSchema(title), title);
  }
  if (anyOf) return anyOf.map(typeOf).join(' or ');
  if (schema.enum) return codes(schema.enum);
  if (items) return `list of ${typeOf(items)}${schema.maxItems ? `, at most ${schema.maxItems}` : ''}`;
  const range = minimum >= 0 && maximum < Number.MAX_SAFE_INTEGER ? `, ${minimum} to ${maximum}` : '';
  return `${[type ?? 'any'].flat().join(' or ')}${range}`;
}

/** Returns the row of a field, parameter or header. */
function fieldRow(label, schema, description = schema.description ?? schema.anyOf?.[0].description ?? '') {
  const byDefault = schema.default === undefined ? '' : ` Default: ${code(JSON.stringify(schema.default))}.`;
  return [label, typeOf(schema), prose(description) + byDefault];
}

/** Describes a body: the object that it holds, or its media types. */
function contentOf(content) {
  const describe = ([type, { schema }]) => (schema.$ref ? typeOf(schema) : code(type));
  return Object.entries(content).map(describe).join(', ');
}

function describeOperation(
  { heading, summary, description, security, parameters, requestBody, responses },
  common,
) {
  const parameterRows = parameters
    .filter((parameter) => parameter.in !== 'path' && !common.parameters.includes(parameter.name))
    .map(({ name, in: place, schema, description }) =>
      fieldRow(place === 'header' ? `header ${code(name)}` : code(name), schema, description),
    );
  const own = Object.entries(responses).filter(([status]) => !common.statuses.includes(status));
  const responseLines = own
    .filter(([, { $ref }]) => !$ref)
    .map(([status, { description, content, headers = {} }]) => {
      const body = content ? ` Body: ${contentOf(content)}.` : '';
      const named = Object.keys(headers).length > 0 ? ` Headers: ${codes(Object.keys(headers))}.` : '';
      return `- ${status}: ${prose(description)}${body}${named}`;
    });
  const errors = own.filter(([, { $ref }]) => $ref).map(([status]) => status);
  const sentences = [
    `${prose(summary)}.`,
    description && prose(description),
    security?.length === 0 && 'It needs no credentials.',
    parameters.some(({ name }) => name === 'keyspace') && `It takes a ${linkTo('Keyspaces', 'keyspace')}.`,
    requestBody && `Body${requestBody.required ? '' : ' (optional)'}: ${contentOf(requestBody.content)}.`,
  ];
  return blocks(
    `### ${heading}`,
    sentences.filter(Boolean).join(' '),
    table(['Parameter', 'Type', 'Meaning'], parameterRows),
    [
      ...responseLines,
      ...(errors.length > 0 ? [`- ${linkTo('Errors', 'Errors')}: ${errors.join(', ')}.`] : []),
    ].join('\n'),
  );
}

function describeSchema([title, { properties, required }]) {
  const rows = Object.entries(properties).map(([name, schema]) =>
    fieldRow(code(name) + (required.includes(name) ? '' : ' (optional)'), schema),
  );
  return blocks(`### ${headingOfSchema(title)}`, table(['Field', 'Type', 'Meaning'], rows));
}

function errorsTable(problems, commonStatuses) {
  const linkToCode = (name) => `[${code(name)}](${basename('docs/reference/errors.md')}#${anchorOf(name)})`;
  const rows = Object.entries(problems).map(([name, { description }]) => {
    const status = name.replace('Problem', '');
    const names = Object.keys(ERROR_CODES).filter((error) => `${httpStatusOf(error)}` === status);
    return [status, prose(description), names.map(linkToCode).join(', ')];
  });
  return blocks(
    table(['Status', 'Meaning', 'Codes of the SDK'], rows),
    `Any operation can respond with ${commonStatuses.join(', ')}. Each lists its other errors.`,
  );
}

function headersTable(responses) {
  const headers = new Map(responses.flatMap(({ headers = {} }) => Object.entries(headers)));
  return table(
    ['Header', 'Meaning'],
    [...headers].map(([name, { description }]) => [code(name), prose(description)]),
  );
}

/** Returns the regions of the page. */
export function generate() {
  const { paths, tags, components } = createOpenApi(OPERATIONS);
  const operations = Object.entries(paths)
    .filter(([path]) => !path.includes('{keyspace}'))
    .flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, operation]) => ({
        ...operation,
        heading: `${method.toUpperCase()} ${path}`,
      })),
    );
  const common = {
    // The page explains these in sections of their own.
    parameters: ['keyspace', 'encoding', 'traceparent'],
    statuses: Object.keys(operations[0].responses).filter((status) =>
      operations.every(({ responses }) => responses[status]?.$ref),
    ),
  };
  const groups = tags.map(({ name }) => [name, operations.filter((operation) => operation.tags[0] === name)]);
  const responses = operations.flatMap((operation) => Object.values(operation.responses));
  return {
    index: table(
      ['Request', 'Purpose'],
      groups.flatMap(([, group]) => group.map(({ heading, summary }) => [linkTo(heading), prose(summary)])),
    ),
    errors: errorsTable(components.responses, common.statuses),
    headers: headersTable([...responses, ...Object.values(components.responses)]),
    operations: blocks(
      groups.flatMap(([name, group]) => [
        `## ${name}`,
        ...group.map((one) => describeOperation(one, common)),
      ]),
    ),
    objects: blocks(
      Object.entries(components.schemas)
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(describeSchema),
    ),
  };
}
