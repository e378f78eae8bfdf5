// connect-es 1 or 2 on both sides of a gateway. The argument is the port.
// The service appends each call's key to the file effects, and answers as the order says.
// GET /call?url=&protocol=&method=&key=&order= makes a call as a client, and returns the reply or the error.
import { appendFileSync } from 'node:fs';
import { createServer } from 'node:http';
import * as protobuf from '@bufbuild/protobuf';
import * as connect from '@connectrpc/connect';
import { connectNodeAdapter, createConnectTransport, createGrpcWebTransport } from '@connectrpc/connect-node';

const { Code, ConnectError } = connect;

async function describeService() {
  const { MethodKind, StringValue } = protobuf;
  if (MethodKind) {
    const method = (name, kind) => ({ name, kind, I: StringValue, O: StringValue });
    const methods = { pay: method('Pay', MethodKind.Unary), watch: method('Watch', MethodKind.ServerStreaming) };
    return { typeName: 'shop.Shop', methods };
  }
  const wkt = await import('@bufbuild/protobuf/wkt');
  const types = { inputType: '.google.protobuf.StringValue', outputType: '.google.protobuf.StringValue' };
  const method = [
    { name: 'Pay', ...types },
    { name: 'Watch', serverStreaming: true, ...types },
  ];
  const file = protobuf.create(wkt.FileDescriptorProtoSchema, {
    name: 'shop.proto',
    package: 'shop',
    dependency: ['google/protobuf/wrappers.proto'],
    service: [{ name: 'Shop', method }],
  });
  return protobuf.createFileRegistry(file, () => wkt.file_google_protobuf_wrappers).getService('shop.Shop');
}

const shop = await describeService();

function pay({ value: order }, { requestHeader, responseHeader }) {
  appendFileSync('effects', `${requestHeader.get('idempotency-key')}\n`);
  if (order.startsWith('refuse ')) throw new ConnectError(order, Code.ResourceExhausted);
  if (order === 'unclear') responseHeader.set('Hapax-Outcome', 'unknown');
  if (order === 'hang') return new Promise(() => {});
  if (order === 'huge') return { value: 'x'.repeat(2000) };
  const asked = ['connect-timeout-ms', 'connect-accept-encoding'].filter((name) => requestHeader.has(name));
  return { value: `paid [${asked.join(' ')}]` };
}

async function* watch(order, context) {
  yield await pay(order, context);
}

async function call({ url, protocol, method, key, order }) {
  const createTransport = protocol === 'web' ? createGrpcWebTransport : createConnectTransport;
  const createClient = connect.createClient ?? connect.createPromiseClient;
  const client = createClient(shop, createTransport({ baseUrl: url, httpVersion: '1.1' }));
  const options = { timeoutMs: 3_600_000, headers: { 'idempotency-key': key } };
  if (method === 'Pay') return (await client.pay({ value: order }, options)).value;
  let all = '';
  for await (const reply of client.watch({ value: order }, options)) all += reply.value;
  return all;
}

async function fallback(request, response) {
  const { pathname, searchParams } = new URL(request.url, 'http://service');
  const described = (error) => error.message.replace(/^\[(\w+)]/, '$1:');
  response.end(pathname === '/call' ? await call(Object.fromEntries(searchParams)).catch(described) : '');
}

const routes = (router) => router.service(shop, { pay, watch });
createServer(connectNodeAdapter({ routes, fallback, writeMaxBytes: 1000 })).listen(process.argv[2], '127.0.0.1');
