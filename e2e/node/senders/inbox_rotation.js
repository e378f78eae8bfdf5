// During a rotation, a sender signs with two secrets. The gateway knows only one, and the service checks both with the
// sender's own package. The arguments are the ports of the gateway and the service.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const { text } = require('node:stream/consumers');
const Stripe = require('stripe');
const { Webhook } = require('standardwebhooks');

const [gatewayPort, servicePort] = process.argv.slice(2);
const secrets = ['whsec_bmV3IQ==', process.env.SECRET];
const timestamp = Math.floor(Date.now() / 1000) - 2; // so that a new time would differ
const body = JSON.stringify({ id: 'evt_1', object: 'event' });
const signAsStripe = (secret) => Stripe.webhooks.generateTestHeaderString({ payload: body, secret, timestamp }).split(',')[1];

const senders = {
  '/stripe': {
    headers: { 'stripe-signature': [`t=${timestamp}`, ...secrets.map(signAsStripe)].join(',') },
    verify: (payload, headers, secret) => Stripe.webhooks.constructEvent(payload, headers['stripe-signature'], secret),
  },
  '/standard': {
    headers: {
      'webhook-id': 'msg_1',
      'webhook-timestamp': `${timestamp}`,
      'webhook-signature': secrets.map((secret) => new Webhook(secret).sign('msg_1', new Date(timestamp * 1000), body)).join(' '),
    },
    verify: (payload, headers, secret) => new Webhook(secret).verify(payload, headers),
  },
};

async function main() {
  const service = require('node:http').createServer().listen(servicePort, '127.0.0.1');
  for (const [path, { headers, verify }] of Object.entries(senders)) {
    const delivery = once(service, 'request');
    const answer = await fetch(`http://127.0.0.1:${gatewayPort}${path}`, { method: 'POST', headers, body });
    assert.equal(answer.status, 200, `${path}: ${await answer.text()}`);
    const [request, response] = await delivery;
    const payload = await text(request);
    for (const secret of secrets) verify(payload, request.headers, secret);
    response.end();
  }
  process.exit();
}

main();
