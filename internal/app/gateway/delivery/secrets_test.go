package delivery_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
)

// withoutRegistry has the permissions for an inbox, but not those for the registry.
const withoutRegistry = "~httpidem:* +dedup +limit +ping +info ~hapax-inbox:* +eval +evalsha +@sortedset +@hash +@set +time +exists +pttl +del"

func TestAWaitingEventIsSignedWithTheNewSecret(t *testing.T) {
	withFleet(t, func(f *fleet) {
		g := f.start(hooksWith("/", "a", "b"))
		a, b := g.find("/").Webhook.ListedNames()[0], g.find("/").Webhook.ListedNames()[1]
		f.setPaused(true, "/")
		g.events("e", "f")
		g = f.restart(g, hooksWith("/", "b"))
		const notice = "level=INFO .*Another one will sign them.* secret="
		f.logged(1, notice+a+" signed_with="+b) // while the operator can still drop them

		f.setPaused(false, "/")
		f.ranOnce("e", "f")
		r := f.service.all()[0]
		_, err := g.find("/").Webhook.Verify(r.Request, []byte(r.body), time.Now())
		require.NoError(f, err)
		f.logged(1, notice)
		f.logged(0, alarm)
	})
}

// withForeignEvent starts a gateway whose inbox has an event with a secret that the store knows nothing about.
func (f *fleet) withForeignEvent(route string) *gateway {
	g := f.start(hooksWith("/", "theirs"))
	f.setPaused(true, "/")
	g.events("theirs")
	g.stop()
	f.forgetGateways()
	return f.start(route)
}

func TestAnEventOfAnotherServiceIsNotSignedUntilTheOperatorConfirmsIt(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const warning = "level=WARN .*They may be another service's"
		route := hooks("/, retry-for: 1s")
		g := f.withForeignEvent(route)
		f.logged(1, warning)
		f.setPaused(false, "/")
		g.events("ours")
		f.wait(3 * registry.RenewEvery)
		f.got("ours")
		f.holds("/", states{waiting: 1, delivered: 1})
		f.logged(1, warning)

		g.reload(route, regexp.MustCompile(`confirm-change: secret-\w+`).FindString(f.log.String()))
		f.wait(5 * time.Second)
		f.got("ours", "theirs")
	})
}

func TestEachEventOfTheEmbeddedStoreIsOurs(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.embedded = true
		f.withForeignEvent(hooks("/"))
		f.setPaused(false, "/")
		f.ranOnce("theirs")
	})
}

func TestAGatewayWithoutTheRegistryKnowsOnlyTheListedSecrets(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.withForeignEvent(hooks("/")).stop()
		f.useUser(withoutRegistry)
		g := f.start(hooks("/"))
		g.events("ours")
		f.setPaused(false, "/")
		f.ranOnce("ours")
		require.NotEmpty(f, f.lines("sender_id=theirs outcome=blocked .*may be another service's"))

		g.reload(hooks("/"), regexp.MustCompile(`confirm-change: secret-\w+`).FindString(f.log.String()))
		f.wait(2 * registry.RenewEvery)
		f.got("ours", "theirs")
	})
}

func TestAnEventWaitsUntilTheStoreTellsWhoseSecretItHas(t *testing.T) {
	withFleet(t, func(f *fleet) {
		stable := f.start(hooksWith("/, service: shop, retry-for: 1s", "a"))
		canary := f.start(hooksWith("/, service: shop", "b", "a"))
		f.setPaused(true, "/")
		canary.events("new secret")
		canary.stop() // the rotation is rolled back
		stable.inject("Values", failWith(errNoAnswer))
		f.setPaused(false, "/")
		f.wait(300 * time.Millisecond)
		stable.events("old secret")
		f.got("old secret")
		f.ranOnce("old secret")
		stable.heal()
		f.ranOnce("old secret", "new secret")
		f.logged(0, "another service's")
	})
}

func TestAnEventIsDeliveredOnceItsSecretTurnsOutToBeOurs(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.withForeignEvent(hooks("/, service: shop"))
		f.setPaused(false, "/")
		f.ranOnce()
		f.setPaused(true, "/")
		f.start(hooksWith("/, service: shop", "theirs", "a")).stop()
		f.setPaused(false, "/")
		f.wait(2 * registry.RenewEvery)
		f.got("theirs")
		f.logged(1, "Another one will sign them")
	})
}

func TestTheStoreNeverGetsAPartOfTheServicesCredentials(t *testing.T) {
	secret := secretIn("KEY")
	token := strings.TrimPrefix(secret, "Bearer ")
	dots := strings.Repeat(".", inbox.MaxAnswerBytes-len("[hidden]"))
	forEach(t, map[string][2]string{
		"the header":          {"got " + secret, "got [hidden]"},
		"its token":           {"got " + token, "got [hidden]"},
		"across the end":      {dots + secret, dots + "[hidden]"},
		"in a repeated quote": {strings.Repeat(secret+"\n", 10), strings.Repeat("[hidden]\n", 10)},
	}, func(f *fleet, answer [2]string) {
		f.service.answer(http.StatusBadRequest, answer[0])
		entry, _ := f.entry(f.start(hooks("/, upstream-secret-env: KEY")).event("/", "e"))
		require.Equal(f, answer[1], entry.Attempts[0].Answer)
	})
}
