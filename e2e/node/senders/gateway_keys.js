// The packages of senders with a public key say whether they accept webhooks. Standard input has JSON with the keys, the
// receiver's accounts and the requests. Standard output gets an array of true and false. Nothing uses the network.
const { readFileSync } = require('node:fs');
const https = require('node:https');
const { Readable } = require('node:stream');
const { promisify } = require('node:util');
const { SignedDataVerifier, Environment } = require('@apple/app-store-server-library');
const { EventWebhook, EventWebhookHeader } = require('@sendgrid/eventwebhook');
const { verifyKey } = require('discord-interactions');
const { OAuth2Client } = require('google-auth-library');
const SNSValidator = require('sns-validator');
const { TelnyxWebhook } = require('telnyx/lib/webhooks');

const { keys, accounts, requests } = JSON.parse(readFileSync(0, 'utf8'));

// sns-validator has no setting for its certificate.
https.get = (url, answer) => {
  const certificate = Object.assign(Readable.from([Buffer.from(keys.certificate)]), {
    statusCode: 200,
    setTimeout() {},
  });
  answer(certificate);
  return certificate;
};

const discord = (body, headers) =>
  verifyKey(
    body,
    headers.get('X-Signature-Ed25519'),
    headers.get('X-Signature-Timestamp'),
    Buffer.from(keys.ed25519, 'base64').toString('hex'),
  );

const checks = {
  async '/sns'(body) {
    const validator = new SNSValidator();
    return (await promisify(validator.validate.bind(validator))(body)).TopicArn === accounts.topic;
  },
  '/app-store'(body) {
    const verifier = new SignedDataVerifier(
      [Buffer.from(keys.appleRoot, 'base64')],
      false,
      Environment.PRODUCTION,
      accounts.bundleID,
      1,
    );
    return verifier.verifyAndDecodeNotification(JSON.parse(body).signedPayload);
  },
  async '/pubsub'(body, headers) {
    const client = new OAuth2Client();
    const token = headers.get('Authorization').replace('Bearer ', '');
    const claims = (
      await client.verifySignedJwtWithCertsAsync(token, { test: keys.certificate }, accounts.pushURL, client.issuers)
    ).getPayload();
    return claims.email === accounts.pushAccount && claims.email_verified;
  },
  '/sendgrid'(body, headers) {
    const webhook = new EventWebhook();
    const key = webhook.convertPublicKeyToECDSA(keys.ecdsa);
    return webhook.verifySignature(
      key,
      body,
      headers.get(EventWebhookHeader.SIGNATURE()),
      headers.get(EventWebhookHeader.TIMESTAMP()),
    );
  },
  async '/telnyx'(body, headers) {
    await new TelnyxWebhook(keys.ed25519).verify(body, Object.fromEntries(headers));
    return true;
  },
  '/discord-interactions': discord,
  '/discord-events': discord,
};

async function accepts({ Path, Header, Body }) {
  try {
    return Boolean(await checks[Path](Body, new Headers(Header)));
  } catch (error) {
    console.error(`${Path}: ${error.message || error.status}`);
    return false;
  }
}

Promise.all(requests.map(accepts)).then((all) => console.log(JSON.stringify(all)));
