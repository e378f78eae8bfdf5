package settings

import (
	"cmp"
	"hash"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// hook has the settings from which Route.Webhook is made.
type hook struct {
	name                         string
	scheme                       webhook.Scheme
	tolerance                    time.Duration
	publicURL                    *url.URL
	duplicates                   string
	pass                         []webhook.Condition
	secretEncoding               string
	idPlaces                     []string // as the user wrote them
	idVersion                    string
	secretVariables, secretFiles []string
	keyFiles                     []string
	token                        string // a selector, or basic
	accept                       []webhook.Condition
}

func (r *Route) finishWebhook(s *section, getenv func(string) string) {
	h := &r.hook
	h.idPlaces, r.givenInboxName = splitAtCommas(s.given["id"].texts), r.InboxName()
	r.Webhook = &webhook.Verifier{Sender: h.sender(s), Name: h.name, Root: r.Stem(), PublicURL: h.publicURL, AcceptIf: h.accept}
	r.Webhook.Tolerance = cmp.Or(h.tolerance, r.Webhook.UsualTolerance, 5*time.Minute)
	r.Webhook.SeparatesSequels = h.idVersion == "2"
	if s.has("id-version") && r.Webhook.Schemes[0].Sequels == nil {
		s.fail("id-version", "is only for adyen. Remove it")
	} else if s.has("id-version") && s.has("id") {
		s.fail("id-version", "and id exclude each other. Remove one")
	}
	if r.Mode == Strict {
		s.fail("mode", "must be lease or hold for webhooks. In strict mode a failed delivery would never run")
	}
	if s.has("public-url") && !r.Webhook.Schemes[0].SignsURL() {
		s.fail("public-url", "is needed only if the sender signs the URL. Remove it")
	}
	if h.publicURL != nil && r.Stem() != r.Path && strings.Contains(h.publicURL.Path, "{") {
		s.fail("public-url", "must end before the first parameter. It stands for the path %s", r.Stem())
	}
	if s.has("max-response") && !r.Webhook.StoresAnswers() && r.Webhook.Schemes[0].Questions == nil {
		s.fail("max-response", "needs duplicates: replay. Otherwise no response is stored")
	}
	if slices.ContainsFunc(r.ChallengeMethods, func(m string) bool { return slices.Contains(r.Webhook.Methods, m) }) {
		s.fail("challenge-methods", "has a method with which this sender delivers events. Remove it")
	}
	if !s.has("max-body") {
		r.MaxBodyBytes = r.Webhook.MaxBodyBytes
	}
	if !s.has("max-json-depth") { // the sender is trusted, and cannot send the event in another form
		r.MaxJSONDepth = math.MaxInt32
	}
	r.readProof(s, getenv)
	r.readUpstreamSecret(s, getenv)
	r.checkSelectors(s)
	r.checkAge(s)
	warnOfJSONPath(s)
	r.finishInbox(s)
}

// sender returns the named or described sender, with the changes that the settings make.
func (h *hook) sender(s *section) (sender webhook.Sender) {
	if h.name == webhook.CustomSender {
		h.chooseKind(s)
		h.checkScheme(s)
		sender = webhook.NewSender(h.scheme)
		sender.SecretEncoding = h.secretEncoding
	} else {
		sender, _ = webhook.Named(h.name) // the setting has only known names
	}
	if h.name != webhook.CustomSender && s.has("id") && sender.Schemes[0].Signed.Has(webhook.TheID) {
		s.fail("id", "cannot be changed, because this sender signs its id")
	}
	for i := range sender.Schemes {
		scheme := &sender.Schemes[i]
		if s.has("id") {
			scheme.ID, scheme.Qualifiers, scheme.Recurring = h.scheme.ID, nil, nil
		}
		if s.has("duplicates") {
			scheme.Replay, scheme.Notices = h.duplicates == "replay", nil
		}
	}
	sender.Pass = append(sender.Pass, h.pass...)
	return sender
}

func (h *hook) checkScheme(s *section) {
	signed, timestamp := h.scheme.Signed, h.scheme.Timestamp
	switch {
	case !s.has("id"):
		s.fail("id", "is missing. A custom sender needs id and signature-header")
	case h.scheme.Signature == nil:
		s.fail("signature-header", "is missing. A custom sender needs id, and signature-header or signature, or token or jwks")
	case s.has("signature") && s.has("signature-header"):
		s.fail("signature", "and signature-header exclude each other. Remove one")
	case slices.ContainsFunc(h.scheme.Signature, signed.Covers):
		s.fail("signed", "includes the place of the signature, which cannot sign itself. Name the signed fields, such as {body:token}")
	case signed.Has(webhook.TheTime) && timestamp == nil:
		s.fail("timestamp", "is missing. It says where {timestamp} in signed comes from")
	case !signed.Has(webhook.TheTime) && slices.ContainsFunc(timestamp, func(f webhook.Field) bool { return !signed.Covers(f) }):
		s.fail("timestamp", "is not signed, so anybody could change it. Put {timestamp} into signed, or remove it")
	}
}

func senderNames() []string {
	return slices.Concat(namesIn(webhook.Senders), namesIn(webhook.SharedKeySenders), []string{webhook.CustomSender})
}

func hashNamed(s string) (func() hash.Hash, error) {
	return webhook.Hashes[s], must(webhook.Hashes[s] != nil, "one of %s", strings.Join(namesIn(webhook.Hashes), ", "))
}

func template(s string) (webhook.Template, error) {
	if _, err := plainText(strings.ReplaceAll(s, "\r", "")); err != nil {
		return nil, err
	}
	return webhook.ParseTemplate(s)
}

func headerSource(s string) (webhook.Source, error) {
	name, err := headerName(s)
	return webhook.Source{{Place: webhook.InHeader, Name: name}}, err
}

func signatureSource(s string) (webhook.Source, error) {
	from, err := webhook.ParseSource(s)
	return from, must(err == nil && from.Only(webhook.InHeader, webhook.InBody, webhook.InForm, webhook.InQuery),
		"header:NAME, body:FIELD, form:FIELD or query:NAME")
}

func publicURL(s string) (*url.URL, error) {
	u, err := parseURL(s, "https", "http")
	if err != nil {
		return nil, err
	}
	return u, must(u.RawQuery == "" && u.Fragment == "", "a URL without a query: requests keep their own")
}

func challengeMethod(s string) (string, error) {
	return s, must(s == http.MethodGet || s == http.MethodHead || s == http.MethodOptions, "GET, HEAD or OPTIONS")
}
