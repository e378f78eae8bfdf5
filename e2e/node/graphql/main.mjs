// Apollo's client pays through a gateway, in front of a real server. The arguments are the gateway's port, the server's
// port, the server's package, the guide's code for the plugin, the context and the link, and two tokens of one user.
// The second token has just expired. Only the gateway's route /plain lacks compare-except.
import assert from 'node:assert/strict';
import { createHash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { ApolloClient, ApolloLink, HttpLink, InMemoryCache, gql } from '@apollo/client';
import { BatchHttpLink } from '@apollo/client/link/batch-http';
import { PersistedQueryLink } from '@apollo/client/link/persisted-queries';
import { ApolloServer } from '@apollo/server';
import { startStandaloneServer } from '@apollo/server/standalone';
import { useAPQ } from '@graphql-yoga/plugin-apq';
import { GraphQLError, getOperationAST } from 'graphql';

const [gatewayPort, serverPort, serverPackage, pluginCode, contextCode, linkCode, fresh, expired] =
  process.argv.slice(2);
const uri = `http://127.0.0.1:${gatewayPort}/`;
const headers = { authorization: `Bearer ${fresh}` };
const userOf = async (authorization) => (authorization === headers.authorization ? 'ann' : undefined);

const names = { ApolloLink, HttpLink, BatchHttpLink, GraphQLError, getOperationAST, uri, headers, userOf };
const fromGuide = (code, name) =>
  new Function(...Object.keys(names), `${code} return ${name};`)(...Object.values(names));
const [plugin, context] = [fromGuide(pluginCode, 'plugin'), fromGuide(contextCode, 'context')];
const link = fromGuide(linkCode, 'link');

const sha256 = (text) => createHash('sha256').update(text).digest('hex');

let [charges, usesPlugin, usesContext] = [0, false, false];
function refuse(code, status) {
  throw new GraphQLError(code, { extensions: { code, ...(status && { http: { status } }) } });
}
const schema = {
  typeDefs: `type Query { charges(requestId: ID): Int }
    type Mutation { pay(requestId: ID!): Payment }
    type Payment { number: Int, refused(code: String!, status: Int): Int }`,
  resolvers: {
    Query: { charges: () => charges },
    Mutation: { pay: (_, __, { user }) => (user ? { number: ++charges } : refuse('UNAUTHENTICATED')) },
    Payment: { refused: (_, { code, status }) => refuse(code, status) },
  },
};

/** Starts the server, and returns how to stop it. Without the guide's context, the resolver checks the token. */
async function start() {
  const hooks = Object.entries(plugin).map(([name, hook]) => [name, (event) => (usesPlugin ? hook(event) : undefined)]);
  const plugins = [Object.fromEntries(hooks)];
  const contextOf = async ({ req }) =>
    usesContext ? context({ req }) : { user: await userOf(req.headers.authorization) };
  const listen = { host: '127.0.0.1', port: Number(serverPort) };
  if (serverPackage === '@apollo/server') {
    const server = new ApolloServer({ ...schema, allowBatchedHttpRequests: true, plugins });
    await startStandaloneServer(server, { listen, context: contextOf });
    return () => server.stop();
  }
  const { createSchema, createYoga } = await import(serverPackage);
  const options = { graphqlEndpoint: '/*', batching: true, context: contextOf, logging: false };
  plugins.push(useAPQ({ hash: sha256 }));
  const server = createServer(createYoga({ schema: createSchema(schema), plugins, ...options })).listen(listen);
  await once(server, 'listening');
  return () => server.close();
}
const stop = await start();

const clientOf = (link) => new ApolloClient({ link, cache: new InMemoryCache() });
const persisted = (next) => new PersistedQueryLink({ sha256 }).concat(next);

/** Sends one mutation three times, and returns how often it has paid. The server does not know its hash yet. */
async function pay(link) {
  const [before, requestId] = [charges, randomUUID()];
  const mutation = gql(
    `mutation Pay${requestId.slice(0, 8)}($requestId: ID!) { pay(requestId: $requestId) { number } }`,
  );
  for (let i = 0; i < 3; i++) {
    assert.equal((await clientOf(link).mutate({ mutation, variables: { requestId } })).data.pay.number, charges);
  }
  return charges - before;
}

/** Sends one mutation with each token. Returns the status and the error of each response, and how often it has paid. */
async function payWith(tokens, fields) {
  const [before, answers] = [charges, []];
  const query = `mutation ($requestId: ID!) { pay(requestId: $requestId) { ${fields} } }`;
  const body = JSON.stringify({ query, variables: { requestId: randomUUID() } });
  for (const token of tokens) {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const response = await fetch(uri, { method: 'POST', headers, body });
    answers.push(`${response.status} ${(await response.json()).errors?.[0].extensions.code ?? 'paid'}`);
  }
  return [...answers, charges - before];
}
const failAfterPaying = (code, status) => payWith([fresh, fresh], `refused(code: "${code}", status: ${status})`);
const renewToken = () => payWith([expired, fresh, fresh], 'number');

// The mistakes that the guide warns of.
await assert.rejects(pay(new BatchHttpLink({ uri, headers })), { statusCode: 400 });
assert.equal(await pay(link), 1);
assert.deepEqual(await failAfterPaying('FORBIDDEN', 403), ['403 FORBIDDEN', '403 FORBIDDEN', 2]);
await assert.rejects(pay(persisted(link)), /PersistedQueryNotFound|404/);
usesPlugin = true;
assert.deepEqual(await renewToken(), [...Array(3).fill('200 UNAUTHENTICATED'), 0]);
usesContext = true;
await assert.rejects(pay(persisted(new HttpLink({ uri: `${uri}plain`, headers }))), { statusCode: 422 });
assert.equal(charges, 3);

// The whole recipe.
assert.equal(await pay(link), 1);
assert.equal(await pay(persisted(link)), 1);
assert.deepEqual(await renewToken(), ['401 UNAUTHENTICATED', '200 paid', '200 paid', 1]);
for (const [code, status] of [
  ['FORBIDDEN', 403],
  ['UNAUTHENTICATED', 401],
  ['RATE_LIMITED', 429],
  ['PERSISTED_QUERY_NOT_FOUND', 404], // as from a resolver that calls another server
]) {
  assert.deepEqual(await failAfterPaying(code, status), [`${status} ${code}`, `${status} ${code}`, 1]);
}

const query = gql('query ($requestId: ID) { charges(requestId: $requestId) }');
for (const way of [link, persisted(link), new HttpLink({ uri, headers })]) {
  assert.equal((await clientOf(way).query({ query, variables: { requestId: null } })).data.charges, 10);
}

// A key that no field takes.
async function payWithUnusedKey(declaration, includeUnusedVariables) {
  const [before, variables] = [charges, { requestId: randomUUID() }];
  const mutation = gql(`mutation ${declaration} { pay(requestId: "other") { number } }`);
  const client = clientOf(new HttpLink({ uri, headers, includeUnusedVariables }));
  for (let i = 0; i < 2; i++) await client.mutate({ mutation, variables });
  return charges - before;
}
await assert.rejects(payWithUnusedKey('($requestId: ID)', true), /never used|400/);
assert.equal(await payWithUnusedKey('', false), 2);
assert.equal(await payWithUnusedKey('', true), 1);
await stop();
