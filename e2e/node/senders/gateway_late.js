// The senders' own packages say whether they accept webhooks. Standard input has a JSON array of them. Standard
// output gets an array of true and false.
const { readFileSync } = require('node:fs');
const Stripe = require('stripe');
const twilio = require('twilio/lib/webhooks/webhooks');
const AdyenValidator = require('@adyen/api-library/lib/src/utils/hmacValidator').default;
const { isValidSlackRequest } = require('@slack/bolt/dist/receivers/verify-request');
const { createHmac } = require('node:crypto');
const { Webhook } = require('standardwebhooks');

const checks = {
  stripe: ({ body, headers, secret }) => Stripe.webhooks.constructEvent(body, headers['stripe-signature'], secret),
  standard: ({ body, headers, secret }) => new Webhook(secret).verify(body, headers),
  slack: ({ body, headers, secret }) =>
    isValidSlackRequest({ signingSecret: secret, body, headers: { ...headers, 'x-slack-request-timestamp': Number(headers['x-slack-request-timestamp']) } }),
  async github({ body, headers, secret }) {
    const { verify } = await import('@octokit/webhooks-methods');
    const older = 'sha1=' + createHmac('sha1', secret).update(body).digest('hex');
    return headers['x-hub-signature'] === older && verify(secret, body, headers['x-hub-signature-256']);
  },
  async shopify({ body, headers, secret, url }) {
    require('@shopify/shopify-api/adapters/web-api');
    const { shopifyApi, ApiVersion, LogSeverity } = require('@shopify/shopify-api');
    const api = shopifyApi({
      apiKey: 'key', apiSecretKey: secret, hostName: 'app.example', isEmbeddedApp: false,
      apiVersion: Object.values(ApiVersion)[0], logger: { level: LogSeverity.Error },
    });
    return (await api.webhooks.validate({ rawBody: body, rawRequest: new Request(url, { headers }) })).valid;
  },
  twilio: ({ body, headers, secret, url }) =>
    twilio.validateRequest(secret, headers['x-twilio-signature'], url, Object.fromEntries(new URLSearchParams(body))),
  adyen: ({ body, secret }) =>
    JSON.parse(body).notificationItems.every((item) => new AdyenValidator().validateHMAC(item.NotificationRequestItem, secret)),
};

async function accepts(webhook) {
  try {
    return Boolean(await checks[webhook.sender](webhook));
  } catch (error) {
    console.error(`${webhook.sender}: ${error.message}`);
    return false;
  }
}

Promise.all(JSON.parse(readFileSync(0, 'utf8')).map(accepts)).then((all) => console.log(JSON.stringify(all)));
