// Makes one payment, whose first answer gets lost, and retries it with the same key. The arguments are a port on
// 127.0.0.1, and the name of a client below.
const { randomUUID } = require('node:crypto');
const https = require('node:https');
const net = require('node:net');

const [port, client] = process.argv.slice(2);
const url = `http://127.0.0.1:${port}`;
const key = randomUUID();
const headers = { Authorization: 'Bearer shop.1', 'Idempotency-Key': key };

async function twice(pay) {
  await pay(1).catch(() => pay(2));
}

async function send(method) {
  const response = await fetch(`${url}/payments`, { method, headers, body: '{"cents":4900}' });
  if (!response.ok) throw new Error(await response.text());
}

const clients = {
  // A job fails, and runs again after a deployment that has rotated the API key.
  stripe() {
    const Stripe = require('stripe');
    const options = { host: '127.0.0.1', port, protocol: 'http', maxNetworkRetries: 0 };
    return twice((n) => new Stripe(`shop.${n}`, options).charges.create({ amount: 4900 }, { idempotencyKey: key }));
  },

  // A job fails, and runs again in another worker, which fetches its own token.
  paypal() {
    const { Client, OrdersController } = require('@paypal/paypal-server-sdk');
    const httpsAgent = new https.Agent(); // the SDK has no setting for its URL
    httpsAgent.createConnection = () => net.connect(port, '127.0.0.1');
    const options = {
      clientCredentialsAuthCredentials: { oAuthClientId: 'shop', oAuthClientSecret: 'secret' },
      httpClientOptions: { httpsAgent },
      unstable_httpClientOptions: { proxy: false },
    };
    const body = { intent: 'CAPTURE', purchaseUnits: [{ amount: { currencyCode: 'EUR', value: '49.00' } }] };
    return twice(() => new OrdersController(new Client(options)).createOrder({ body, paypalRequestId: key }));
  },

  // The SDK retries by itself, and first renews a token that has less than a minute left.
  formance() {
    const { SDK } = require('@formance/formance-sdk');
    const sdk = new SDK({
      serverURL: url,
      security: { clientID: 'shop', clientSecret: 'secret', tokenURL: `${url}/oauth/token` },
      retryConfig: { strategy: 'backoff', retryConnectionErrors: true },
    });
    const debitWalletRequest = { amount: { amount: 4900n, asset: 'EUR/2' }, metadata: {} };
    return sdk.wallets.v1.debitWallet({ id: 'w1', idempotencyKey: key, debitWalletRequest });
  },

  trpc() {
    const { createTRPCClient, httpBatchLink } = require('@trpc/client');
    const api = createTRPCClient({ links: [httpBatchLink({ url: `${url}/trpc`, headers })] });
    return twice(() => Promise.all([api.pay.mutate({ cents: 4900 }), api.track.mutate({ page: 'checkout' })]));
  },

  post: () => twice(() => send('POST')),
  patch: () => twice(() => send('PATCH')),
};

// The gateway answers 409 to a retry with other credentials. The test counts the charges.
clients[client]()
  .catch((error) => {
    if (error.statusCode !== 409) throw error;
  })
  .then(() => process.exit(0));
