// Events that were signed an hour ago wait in the inbox, because the service is down. Then the service starts, and
// checks them with the senders' own packages. The arguments are the ports of the gateway and the service.
const assert = require('node:assert/strict');
const { createHmac } = require('node:crypto');
const { text } = require('node:stream/consumers');
const Stripe = require('stripe');
const { verifySlackRequest } = require('@slack/bolt/dist/receivers/verify-request');
const { Webhook } = require('standardwebhooks');

const [gatewayPort, servicePort] = process.argv.slice(2);
const secret = process.env.SECRET;
const timestamp = Math.floor(Date.now() / 1000) - 3600;
const body = JSON.stringify({ id: 'evt_1', object: 'event', event_id: 'Ev1', api_app_id: 'A1', team_id: 'T1', to: 'Zoë' });

const senders = {
  '/stripe': {
    headers: { 'stripe-signature': Stripe.webhooks.generateTestHeaderString({ payload: body, secret, timestamp }) },
    verify: (payload, headers) => Stripe.webhooks.constructEvent(payload, headers['stripe-signature'], secret),
  },
  '/slack': {
    headers: {
      'x-slack-request-timestamp': `${timestamp}`,
      'x-slack-signature': 'v0=' + createHmac('sha256', secret).update(`v0:${timestamp}:${body}`).digest('hex'),
    },
    verify: (payload, headers) => verifySlackRequest({
      signingSecret: secret, body: payload, headers: { ...headers, 'x-slack-request-timestamp': Number(headers['x-slack-request-timestamp']) },
    }),
  },
  '/standard': {
    headers: {
      'webhook-id': 'msg_1',
      'webhook-timestamp': `${timestamp}`,
      'webhook-signature': new Webhook(secret).sign('msg_1', new Date(timestamp * 1000), body),
    },
    verify: (payload, headers) => new Webhook(secret).verify(payload, headers),
  },
};

async function main() {
  setTimeout(() => assert.fail('not all events arrive'), 60_000);
  for (const [path, { headers, verify }] of Object.entries(senders)) {
    assert.throws(() => verify(body, headers), /timestamp|stale/i, path);
    const answer = await fetch(`http://127.0.0.1:${gatewayPort}${path}`, { method: 'POST', headers, body });
    assert.equal(answer.status, 200, `${path}: ${await answer.text()}`);
  }
  const missing = new Set(Object.keys(senders));
  require('node:http').createServer(async (request, response) => {
    if (request.method === 'OPTIONS') return response.writeHead(204).end(); // the gateway's probe
    assert.equal(await text(request), body);
    senders[request.url].verify(body, request.headers);
    missing.delete(request.url);
    response.end(() => missing.size === 0 && process.exit());
  }).listen(servicePort, '127.0.0.1');
}

main();
