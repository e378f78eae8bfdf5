// The senders' own packages sign webhooks, or confirm a signature where they cannot sign. The argument is
// the gateway's port. The secret is in SECRET. Each answer of the service has the number of its run.
const assert = require('node:assert/strict');
const { createHmac } = require('node:crypto');
const Stripe = require('stripe');
const twilio = require('twilio/lib/webhooks/webhooks');
const AdyenValidator = require('@adyen/api-library/lib/src/utils/hmacValidator').default;
const { isValidSlackRequest } = require('@slack/bolt/dist/receivers/verify-request');
const { shopifyApi, ApiVersion, LogSeverity } = require('@shopify/shopify-api');
require('@shopify/shopify-api/adapters/web-api');
const { Webhook } = require('standardwebhooks');

const gateway = `http://127.0.0.1:${process.argv[2]}`;
const FORM = { 'Content-Type': 'application/x-www-form-urlencoded' };
const form = (fields) => new URLSearchParams(fields).toString();
const inHex = (secret) => Buffer.from(secret).toString('hex');
let runs = 0;

async function send(target, request) {
  const answer = await fetch(gateway + target, { method: 'POST', ...request });
  return { status: answer.status, type: answer.headers.get('Content-Type'), text: await answer.text() };
}

async function expectRun(target, request) {
  const answer = await send(target, request);
  assert.equal(answer.status, 200, `${target}: ${answer.text}`);
  assert.match(answer.text, new RegExp(`^{"id":"\\d+-${++runs}"`), `${target} ${request.body?.slice(0, 200)}`);
  return answer;
}

// Delivers an event forged, then twice for real. `duplicate` is the text that the last delivery gets, or REPLAY.
const REPLAY = Symbol('the first answer');
async function once(target, sign, duplicate = '') {
  assert.equal((await send(target, await sign('whsec_b3RoZXI=', target))).status, 401, target);
  const first = await expectRun(target, await sign(process.env.SECRET, target));
  const second = await send(target, await sign(process.env.SECRET, target));
  assert.deepEqual(second, duplicate === REPLAY ? first : { status: 200, type: duplicate ? 'text/plain; charset=utf-8' : null, text: duplicate }, target);
}

async function stripe() {
  const event = (fields) => (secret) => {
    const body = JSON.stringify({ id: 'evt_1', object: 'event', to: 'Zoë', pending_webhooks: runs, ...fields });
    return { body, headers: { 'Stripe-Signature': Stripe.webhooks.generateTestHeaderString({ payload: body, secret }) } };
  };
  await once('/stripe?version=2', event());
  await once('/stripe', event());
  await once('/stripe', event({ account: 'acct_1' }));
  await once('/stripe', event({ object: 'v2.core.event', context: 'acct_1' }));
}

async function github() {
  const { sign } = await import('@octokit/webhooks-methods');
  const event = (hook, body, headers) => async (secret) => ({
    body,
    headers: { 'X-GitHub-Delivery': 'd-1', 'X-GitHub-Hook-ID': hook, 'X-Hub-Signature-256': await sign(secret, body), ...headers },
  });
  await once('/github', event('1', '{"to":"Zoë"}'));
  await once('/github', event('2', '{"to":"Zoë"}'));
  await once('/github', event('3', form({ payload: '{"zen":"a ping"}' }), FORM));
}

async function standard() {
  await once('/standard', (secret) => {
    const [now, body] = [new Date(), '{"to":"Zoë"}'];
    const signature = new Webhook(secret).sign('msg_1', now, body);
    return { body, headers: { 'webhook-id': 'msg_1', 'webhook-timestamp': Math.floor(now / 1000), 'webhook-signature': signature } };
  });
}

async function shopify() {
  const event = (prefix, delivery, shop) => async (secret) => {
    const body = '{"id":1}';
    const hmac = createHmac('sha256', secret).update(body).digest('base64');
    const fields = { 'hmac-sha256': hmac, topic: 'orders/paid', 'api-version': '2026-01', 'event-id': 'e', 'webhook-id': delivery, 'shop-domain': shop };
    const headers = Object.fromEntries(Object.entries(fields).map(([name, value]) => [prefix + name, value]));
    const api = shopifyApi({
      apiKey: 'key', apiSecretKey: secret, hostName: 'app.example', isEmbeddedApp: false,
      apiVersion: Object.values(ApiVersion)[0], logger: { level: LogSeverity.Error },
    });
    assert.ok((await api.webhooks.validate({ rawBody: body, rawRequest: new Request(gateway, { headers }) })).valid);
    return { body, headers };
  };
  await once('/shopify', event('x-shopify-', 'w-1', 'a.myshopify.com'));
  await once('/shopify', event('x-shopify-', 'w-2', 'a.myshopify.com'));
  await once('/shopify', event('x-shopify-', 'w-2', 'b.myshopify.com'));
  await once('/shopify', event('shopify-', 'w-3', 'a.myshopify.com'));
}

async function slack() {
  const signed = (body, more) => (secret) => {
    const now = Math.floor(Date.now() / 1000);
    const signature = 'v0=' + createHmac('sha256', secret).update(`v0:${now}:${body}`).digest('hex');
    const headers = { 'x-slack-request-timestamp': now, 'x-slack-signature': signature, ...more };
    assert.ok(isValidSlackRequest({ signingSecret: secret, body, headers }));
    return { body, headers };
  };
  const payload = (fields) => signed(form({ payload: JSON.stringify(fields) }), FORM);
  for (const [app, team] of [['A1', 'T1'], ['A2', 'T1'], ['A2', 'T2']]) {
    await once('/slack', signed(JSON.stringify({ event_id: 'Ev1', api_app_id: app, team_id: team })));
  }
  await once('/slack', signed(form({ command: '/pay', trigger_id: '1' }), FORM));
  await once('/slack', payload({ type: 'view_submission', trigger_id: '2' }));
  for (const question of [payload({ type: 'block_suggestion', value: 'zo' }), signed('ssl_check=1&token=t', FORM)]) {
    await expectRun('/slack', question(process.env.SECRET));
    await expectRun('/slack', question(process.env.SECRET));
  }
  assert.deepEqual(await send('/slack', { body: 'ssl_check=1&command=/pay', headers: FORM }), { status: 200, type: null, text: '' });
}

async function twilioCalls() {
  const signature = (secret, target, fields, algorithm) => ({
    'X-Twilio-Signature': twilio.getExpectedTwilioSignature(secret, `https://127.0.0.1${target}`, fields, algorithm),
  });
  const call = (fields, token, algorithm) => (secret, target) => ({
    body: form(Object.entries(fields).flatMap(([name, values]) => [values].flat().map((value) => [name, value]))),
    headers: { ...FORM, ...signature(secret, target, fields, algorithm), ...(token && { 'I-Twilio-Idempotency-Token': token }) },
  });
  await once('/twilio/status', call({ MessageSid: 'SM1', MessageStatus: 'sent' }), REPLAY);
  await once('/twilio/status', call({ MessageSid: 'SM1', MessageStatus: 'delivered' }), REPLAY);
  await once('/twilio/menu?step=1', call({ CallSid: 'CA1', Digits: '1' }, 't-1'), REPLAY);
  await once('/twilio/menu?step=1', call({ CallSid: 'CA1', Digits: '1' }, 't-2'), REPLAY);
  await once('/twilio/sms', call({ Body: 'Zoë; 1+1 & 100%', Empty: '', Media: ['b', 'a', 'b'] }, 't-3', 'HMAC_SHA256'), REPLAY);
  await once('/twilio/voice?CallSid=CA2&From=%2B1', (secret, target) => ({ method: 'GET', headers: signature(secret, target, {}) }), REPLAY);
  const body = '{"sid":"EV1"}';
  await once(`/twilio/json?bodySHA256=${twilio.getExpectedBodyHash(body)}`, (secret, target) => ({ body, headers: signature(secret, target, {}) }), REPLAY);
}

async function adyen() {
  const validator = new AdyenValidator();
  const items = (...changes) => (secret) => {
    const notificationItems = changes.map((change) => {
      const item = {
        pspReference: 'P1', merchantAccountCode: 'Shop', merchantReference: 'Zoë: 1', amount: { value: 0, currency: 'EUR' },
        eventCode: 'AUTHORISATION', success: 'true', eventDate: `run ${runs}`, ...change,
      };
      return { NotificationRequestItem: { ...item, additionalData: { hmacSignature: validator.calculateHmac(item, inHex(secret)) } } };
    });
    return { body: JSON.stringify({ live: 'false', notificationItems }) };
  };
  await once('/adyen', items({ success: 'false' }), '[accepted]');
  await once('/adyen', items({}), '[accepted]');
  await once('/adyen', items({}, { eventCode: 'CAPTURE', pspReference: 'P2', originalReference: 'P1' }), '[accepted]');
  const body = '{"type":"balancePlatform.transfer.created"}';
  await once('/adyen', (secret) => ({ body, headers: { HmacSignature: validator.calculateHmac(body, inHex(secret)) } }), REPLAY);
}

async function main() {
  for (const sender of [stripe, github, standard, shopify, slack, twilioCalls, adyen]) await sender();
}

main();
