package testsender

import (
	"crypto"
	"crypto/hmac"
	"encoding/base64"
	"encoding/hex"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Secret is the key of every route that checks an HMAC. It is also valid hex and base64.
const Secret = "00112233445566778899aabbccddeeff"

// publicOrigin is the gateway's public address, for senders whose signature covers the URL.
const publicOrigin = "https://example.com"

// Events returns one request for each known shape of event of the senders in Routes. began is the time of attempt 0.
//
// Two attempts with the same id differ in everything that a sender's retry may change, as long as the route can
// recognise such a retry. Events with different ids differ as little as two real events can.
func Events(id string, attempt int, began time.Time) []Request {
	d := delivery{id, attempt, began, began.Add(time.Duration(attempt) * time.Second)}
	return slices.Concat(d.ofNamedSenders(), d.ofAdyen(), d.withAnHMAC(), d.ofLinear(), d.ofDropboxSign(), d.withAToken(), d.withASharedKey(), d.withAnOwnKey())
}

// delivery is one attempt of a sender.
type delivery struct {
	id        string
	attempt   int
	began, at time.Time
}

// fill replaces $id, $attempt and $time in a text.
func (d delivery) fill(text string) string {
	return strings.NewReplacer("$id", d.id, "$attempt", strconv.Itoa(d.attempt), "$time", unix(d.at)).Replace(text)
}

func mac(hash crypto.Hash, key []byte, text string) []byte {
	m := hmac.New(hash.New, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

func inHex(text string) string    { return hex.EncodeToString(mac(crypto.SHA256, []byte(Secret), text)) }
func inBase64(text string) string { return Base64(mac(crypto.SHA256, []byte(Secret), text)) }

// signed returns a request whose headers have $hex or $base64 in place of the HMAC of prefix and the body.
func (d delivery) signed(path, prefix, body string, header ...string) Request {
	text := d.fill(prefix + body)
	for i := range header {
		header[i] = strings.NewReplacer("$hex", inHex(text), "$base64", inBase64(text)).Replace(d.fill(header[i]))
	}
	return request(path, d.fill(body), header...)
}

func (d delivery) ofNamedSenders() []Request {
	const form = "application/x-www-form-urlencoded"
	standard := Base64(mac(crypto.SHA256, must(base64.StdEncoding.DecodeString(Secret)), d.fill("$id.$time.{}")))
	twilio := Base64(mac(crypto.SHA1, []byte(Secret), publicOrigin+"/twilioMessageSidSM1MessageStatussent"))
	slack := func(body string) Request {
		return d.signed("/slack", "v0:$time:", body, "X-Slack-Request-Timestamp", "$time", "X-Slack-Signature", "v0=$hex")
	}
	return []Request{
		d.signed("/stripe", "$time.", `{"id":"$id","object":"event","pending_webhooks":$attempt}`, "Stripe-Signature", "t=$time,v1=$hex"),
		d.signed("/github", "", "{}", "X-GitHub-Delivery", "$id", "X-GitHub-Event", "push", "X-Hub-Signature-256", "sha256=$hex"),
		request("/standard", "{}", "Webhook-Id", d.id, "Webhook-Timestamp", unix(d.at), "Webhook-Signature", "v1,"+standard),
		d.signed("/shopify", "", `{"id":1}`, "X-Shopify-Event-Id", "$id", "X-Shopify-Topic", "orders/paid", "X-Shopify-Hmac-Sha256", "$base64"),
		slack(`{"type":"event_callback","event_id":"$id"}`),
		slack("command=%2Fpay&trigger_id=$id").With("Content-Type", form),
		request("/twilio", "MessageSid=SM1&MessageStatus=sent", "Content-Type", form, "I-Twilio-Idempotency-Token", d.id, "X-Twilio-Signature", twilio),
	}
}

// Adyen returns an event about the payment with this reference. The signature covers neither reason nor commentsType.
func Adyen(reference, eventCode, reason, commentsType string, at time.Time) Request {
	signature := Base64(mac(crypto.SHA256, must(hex.DecodeString(Secret)), reference+"::Shop:r:5:EUR:"+eventCode+":true"))
	return request("/adyen", JSON(Fields{"notificationItems": []Fields{{"NotificationRequestItem": Fields{
		"pspReference": reference, "merchantAccountCode": "Shop", "merchantReference": "r", "amount": Fields{"value": 5, "currency": "EUR"},
		"eventCode": eventCode, "success": "true", "eventDate": unix(at), "reason": reason,
		"additionalData": Fields{"hmacSignature": signature, "issuerComments.type": commentsType},
	}}}}))
}

func (d delivery) ofAdyen() []Request {
	return []Request{
		Adyen(d.id, "CAPTURE", "", "", d.at),
		Adyen(d.id, "CAPTURE_FAILED", d.fill("rejected $attempt"), "", d.at),
		Adyen(d.id, "CAPTURE", "Transaction Recaptured", "", d.at),
		Adyen(d.id, "CAPTURE", "Transaction Auto-recaptured", "", d.at),
		Adyen(d.id, "ISSUER_COMMENTS", "", "chargeback", d.at),
		Adyen(d.id, "ISSUER_COMMENTS", "", "preArbitration", d.at),
	}
}

func (d delivery) withAnHMAC() []Request {
	mollie := func(body string) Request { return d.signed("/mollie", "", body, "X-Mollie-Signature", "sha256=$hex") }
	hubSpot := func(fields string) Request {
		body := d.fill(`[{"portalId":1,"subscriptionId":2,"attemptNumber":$attempt,` + fields + `}]`)
		signature := inBase64("POST" + publicOrigin + "/hubspot" + body + unix(d.at) + "000")
		return request("/hubspot", body, "X-HubSpot-Request-Timestamp", unix(d.at)+"000", "X-HubSpot-Signature-V3", signature)
	}
	mailgun := func(event string) Request {
		signature := `{"timestamp":"$time","token":"t$attempt","signature":"` + inHex(d.fill("$timet$attempt")) + `"}`
		return request("/mailgun", d.fill(`{"signature":`+signature+`,"event-data":`+event+`}`))
	}
	return []Request{
		d.signed("/paddle", "$time:", `{"event_id":"$id","notification_id":"n$attempt"}`, "Paddle-Signature", "ts=$time;h1=$hex"),
		d.signed("/zoom", "v0:$time:", `{"event":"meeting.started","event_ts":"$id"}`, "X-Zm-Request-Timestamp", "$time", "X-Zm-Signature", "v0=$hex"),
		d.signed("/square", publicOrigin+"/square", `{"event_id":"$id"}`, "X-Square-HmacSha256-Signature", "$base64", "Square-Retry-Number", "$attempt"),
		hubSpot(`"eventId":3,"occurredAt":"$id","objectId":4`),
		hubSpot(`"eventId":"$id","occurredAt":5,"fromObjectId":4,"toObjectId":6`),
		mailgun(`{"id":"$id","timestamp":1700000000.25}`),
		mailgun(`{"id":"of-another-day","timestamp":"$id"}`),
		d.signed("/mux", "$time.", `{"id":"$id","object":{"id":"asset"}}`, "Mux-Signature", "t=$time,v1=$hex"),
		mollie(`{"resource":"event","id":"$id","entityId":"link","_embedded":{"entity":{"description":"$attempt"}}}`),
		mollie(`{"resource":"payment","id":"tr_$id","sequenceType":"oneoff","status":"authorized","description":"$attempt"}`),
		mollie(`{"resource":"payment","id":"tr_$id","sequenceType":"oneoff","status":"paid","description":"$attempt"}`),
		mollie(`{"resource":"payment-link","id":"link","paidAt":"$id"}`),
		mollie(`{"resource":"dispute","id":"dispute","status":"open","updatedAt":"$id"}`),
		d.signed("/razorpay", "", "{}", "X-Razorpay-Event-Id", "$id", "X-Razorpay-Signature", "$hex"),
		d.signed("/recurly", "$time.", "{}", "Recurly-Notification-Id", "$id", "Recurly-Signature", "$time,$hex"),
		d.signed("/lemonsqueezy", "", `{"data":{"id":"1","attributes":{"updated_at":"$id"}}}`, "X-Signature", "$hex"),
		d.signed("/meta", "", `{"object":"page","entry":[{"id":"1","time":"$id"}]}`, "X-Hub-Signature-256", "sha256=$hex"),
	}
}

func (d delivery) ofLinear() (all []Request) {
	const sentNow = `,"createdAt":"c","webhookTimestamp":$time000`
	sentOnce := `,"createdAt":"c","webhookTimestamp":` + unix(d.began)
	for _, fields := range []string{
		`"type":"Issue","action":"update","data":{"id":"$id"}` + sentNow,
		`"type":"AppUserNotification","action":"issueMention","notification":{"id":"$id"}` + sentNow,
		`"type":"AgentSessionEvent","action":"created","agentSession":{"id":"$id"}` + sentNow,
		`"type":"AgentSessionEvent","action":"prompted","agentSession":{"id":"s"},"agentActivity":{"id":"$id"}` + sentNow,
		`"type":"PermissionChange","action":"teamAccessChanged","addedTeamIds":["$id"]` + sentOnce,
		`"type":"OAuthApp","action":"revoked","organizationId":"$id"` + sentOnce,
	} {
		all = append(all, d.signed("/linear", "", "{"+fields+"}", "Linear-Signature", "$hex"))
	}
	return all
}

func (d delivery) ofDropboxSign() (all []Request) {
	for _, e := range []struct{ eventType, metadata, subject string }{
		{"signature_request_sent", `{"related_signature_id":null}`, `"signature_request":{"signature_request_id":"$id"}`},
		{"signature_request_signed", `{"related_signature_id":"$id"}`, `"signature_request":{"signature_request_id":"r"}`},
		{"template_created", "{}", `"template":{"template_id":"$id"}`},
		{"account_confirmed", "{}", `"account":{"account_id":"$id"}`},
	} {
		event := `{"event_time":"1","event_type":"` + e.eventType + `","event_hash":"` + inHex("1"+e.eventType) + `","event_metadata":` + e.metadata + "}"
		body := "--b$attempt\r\nContent-Disposition: form-data; name=\"json\"\r\n\r\n" + `{"event":` + event + "," + e.subject + "}\r\n--b$attempt--\r\n"
		all = append(all, request("/dropbox-sign", d.fill(body), "Content-Type", d.fill("multipart/form-data; boundary=b$attempt")))
	}
	return all
}

func (d delivery) withAToken() []Request {
	basic := "Basic " + Base64([]byte(Token))
	anyBody := d.fill(`{"id":"object","MessageID":"message","attempt":$attempt}`)
	flutterwave := func(body string) Request { return request("/flutterwave", d.fill(body), "Verif-Hash", Token) }
	return []Request{
		request("/chargebee", d.fill(`{"id":"$id","attempt":$attempt}`), "Authorization", basic),
		request("/recurly-xml", d.fill("<note>$attempt</note>"), "Authorization", basic, "Recurly-Notification-Id", d.id),
		request("/postmark", anyBody, "Authorization", basic, "X-PM-Webhook-Trace-Id", d.id),
		request("/postmark", d.fill(`{"RecordType":"Open","MessageID":"message","ReceivedAt":"$id"}`), "Authorization", basic),
		request("/postmark-inbound?token="+url.QueryEscape(Token), d.fill(`{"MessageID":"$id","attempt":$attempt}`)),
		request("/gitlab", anyBody, "X-Gitlab-Token", Token, "Idempotency-Key", d.id, "X-Gitlab-Webhook-UUID", d.fill("$id-$attempt")),
		request("/telegram", d.fill(`{"update_id":"$id","attempt":$attempt}`), "X-Telegram-Bot-Api-Secret-Token", Token),
		request("/eventbridge", d.fill(`{"id":"$id","attempt":$attempt}`), "X-Api-Key", Token),
		request("/xendit", anyBody, "X-Callback-Token", Token, "Webhook-Id", d.id),
		request("/xendit", d.fill(`{"id":"payment","status":"$id"}`), "X-Callback-Token", Token),
		flutterwave(`{"event":"charge.completed","data":{"id":1,"status":"$id"},"attempt":$attempt}`),
		flutterwave(`{"event":"singlebillpayment.status","event.type":"SingleBillPayment","data":{"tx_ref":"$id","status":"success","reference":null}}`),
		flutterwave(`{"id":1,"txRef":"$id","status":"successful","event.type":"CARD_TRANSACTION"}`),
		request("/revenuecat", d.fill(`{"event":{"id":"$id"},"attempt":$attempt}`), "Authorization", Token),
	}
}

func (d delivery) withASharedKey() []Request {
	app, pushed := AppleApp(BundleID, "Production"), PubSub("1", "test", Fields{"jti": d.fill("$id-$attempt")})
	return []Request{
		PayPal(WebhookID, d.fill(`{"id":"$id","attempt":$attempt}`), d.at),
		SNS(SNSMessage(Fields{"MessageId": d.id})),
		SNS(SNSMessage(Fields{"MessageId": d.id + "-confirmation", "Type": "SubscriptionConfirmation", "Token": "t", "SubscribeURL": "u"})),
		Wise(Subscription, d.id, d.at),
		WiseEvent(Subscription, "transfers#payout-failure", d.fill(`{"transfer_id":7,"occurred_at":"$id"}`), d.at),
		WiseCases(d.began, d.id),
		Apple().AppStore(Fields{"notificationUUID": d.id}),
		Apple().AppStore(Fields{"notificationUUID": d.id + "-summary", "data": nil, "summary": app}),
		pushed.Replace(`"1"`, JSON(d.id)),
		pushed.Replace("subscriptions/orders", "subscriptions/"+d.id),
	}
}

func (d delivery) withAnOwnKey() []Request {
	return []Request{
		SendGrid(d.fill(`[{"sg_event_id":"first"},{"sg_event_id":"$id","attempt":$attempt}]`), d.at),
		SendGrid(d.fill(`[{"sg_event_id":"first"},{"event":"click","url":"$id"}]`), d.at),
		Telnyx(d.fill(`{"data":{"id":"$id"},"meta":{"attempt":$attempt}}`), d.at),
		Telnyx(d.fill(`{"id":"floor-$id","event_type":"conference.floor.changed","meta":{"attempt":$attempt}}`), d.at),
		Telnyx(d.fill(`{"data":{"record_type":"link_clicked","message_id":"m","time_clicked":"$id"}}`), d.at),
		Discord("interactions", d.fill(`{"type":2,"id":"$id","attempt":$attempt}`), d.at),
		Discord("events", d.fill(`{"type":1,"event":{"timestamp":"$id"}}`), d.at),
	}
}

// Calls returns the requests of the senders in Routes that must reach the service each time.
func Calls() []Request {
	d := delivery{at: time.Now()}
	return []Request{
		d.signed("/zoom", "v0:$time:", `{"event":"endpoint.url_validation"}`, "X-Zm-Request-Timestamp", "$time", "X-Zm-Signature", "v0=$hex"),
		d.signed("/shopify", "", `{"kind":"FULFILLMENT_REQUEST"}`, "X-Shopify-Hmac-Sha256", "$base64"),
		d.signed("/shopify", "", `{"kind":"CANCELLATION_REQUEST"}`, "X-Shopify-Hmac-Sha256", "$base64"),
		d.signed("/dropbox", "", `{"list_folder":{"accounts":["a"]}}`, "X-Dropbox-Signature", "$hex"),
		Telnyx(`{"campaignId":"c","type":"TELNYX_EVENT","status":"DORMANT"}`, d.at),
		Discord("interactions", `{"type":1,"id":"p"}`, d.at),
		Discord("events", `{"type":0}`, d.at),
	}
}
