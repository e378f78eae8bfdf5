// An unchanged Vendure with two payment methods and no products. The arguments are its port, the directory of
// PostgreSQL's socket, and the URL of the bank, whose answer is the result of each payment or refund.
import { buffer } from 'node:stream/consumers';
import vendure from '@vendure/core';

const { DefaultLogger, LanguageCode, LogLevel, PaymentMethodHandler, Populator, bootstrap } = vendure;
const [port, socketDir, bank] = process.argv.slice(2);

async function askBank(order, metadata) {
  const response = await fetch(`${bank}/${order.code}`, { method: 'POST', body: JSON.stringify(metadata) });
  return response.json();
}

const handler = new PaymentMethodHandler({
  code: 'bank',
  description: [{ languageCode: LanguageCode.en, value: 'The bank of the test' }],
  args: {},
  createPayment: async (_ctx, order, amount, _args, metadata) => ({ amount, ...(await askBank(order, metadata)) }),
  settlePayment: () => ({ success: true }),
  createRefund: (_ctx, _input, _amount, order) => askBank(order, {}),
});

const files = new Map();
const assetStorageStrategy = {
  writeFileFromBuffer: async (name, data) => (files.set(name, data), name),
  writeFileFromStream: async (name, stream) => (files.set(name, await buffer(stream)), name),
  readFileToBuffer: async (name) => files.get(name),
  fileExists: async (name) => files.has(name),
};

const app = await bootstrap({
  apiOptions: { hostname: '127.0.0.1', port: Number(port) },
  authOptions: { tokenMethod: 'bearer', requireVerification: false },
  dbConnectionOptions: {
    type: 'postgres',
    host: socketDir,
    username: 'hapax',
    database: 'postgres',
    synchronize: true,
  },
  paymentOptions: { paymentMethodHandlers: [handler] },
  assetOptions: { assetStorageStrategy, assetPreviewStrategy: { generatePreviewImage: async () => Buffer.alloc(1) } },
  logger: new DefaultLogger({ level: LogLevel.Warn }),
});
await app.get(Populator).populateInitialData({
  defaultLanguage: LanguageCode.en,
  defaultZone: 'Europe',
  countries: [{ name: 'Austria', code: 'AT', zone: 'Europe' }],
  taxRates: [{ name: 'No tax', percentage: 0 }],
  shippingMethods: [{ name: 'Post', price: 0 }],
  paymentMethods: ['card', 'voucher'].map((name) => ({ name, handler: { code: 'bank', arguments: [] } })),
  collections: [],
});
console.log('The shop is open');
