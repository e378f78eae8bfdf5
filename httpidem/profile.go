package httpidem

// Profile is a convention for idempotent requests. It decides the form of errors, the header that
// marks a replay, whether 5xx responses are stored, and which requests share their keys. Services that
// share records need the same profile.
type Profile string

const (
	// IETF follows draft-ietf-httpapi-idempotency-key-header-09, with errors as in RFC 9457. It is
	// the default.
	IETF Profile = "ietf"
	// Stripe follows version 1 of Stripe's API. Requests without a key run, a key that is reused gets
	// 400, and 5xx responses are replayed. Each Stripe-Context and Stripe-Account has its own keys.
	Stripe Profile = "stripe"
	// ACP follows the Agentic Commerce Protocol. After a 5xx response, the next request runs again.
	// But in hold mode, the answer of a timeout leaves the outcome unknown. That is any 504, and a 503 that has neither
	// Retry-After nor the protocol's type, code and message.
	// Each path has its own keys.
	// A replay or an error of the middleware repeats the Idempotency-Key and the Request-Id of its own request.
	ACP Profile = "acp"
)
