package guides

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	// pocketBaseProgram is the package from which PocketBase builds its releases.
	pocketBaseProgram = "github.com/pocketbase/pocketbase/examples/base@v0.40.4"
	pocketPassword    = "a long password"
	pocketOrders      = "/api/collections/orders/records"
)

// pocketBase is a PocketBase in whose collection orders everybody may write.
type pocketBase struct {
	*entrance
	program   *harness.WebProgram
	superuser string // a token
	item      string // is in the orders of one test
}

func startPocketBase(t *testing.T) pocketBase {
	dir, port := t.TempDir(), testserver.FreePort(t)
	harness.OutputOf(t, []string{"GOBIN=" + dir}, "go", "install", pocketBaseProgram)
	program, data := filepath.Join(dir, "base"), "--dir="+filepath.Join(dir, "pb_data")
	harness.OutputOf(t, nil, program, data, "superuser", "create", "admin@example.com", pocketPassword)
	p := pocketBase{program: harness.StartWebProgram(t, dir, port, program, data, "serve", "--dev=false", "--http=127.0.0.1:"+port)}
	p.entrance = enter(t, directly, "", p.program)
	p.superuser = p.logIn("_superusers", "admin@example.com")
	p.send(jsonRequest("/api/collections", p.superuser, json.RawMessage(`{"name": "orders", "listRule": "", "createRule": "", "updateRule": "", "fields": [
		{"name": "item", "type": "text"}, {"name": "count", "type": "number", "min": 1}, {"name": "manual", "type": "file"}]}`)))
	settings := jsonRequest("/api/settings", p.superuser, json.RawMessage(`{"batch": {"enabled": true, "maxRequests": 10, "timeout": 60}}`))
	settings.method = http.MethodPatch
	p.send(settings)
	return p
}

func (p pocketBase) logIn(collection, email string) (token string) {
	login := map[string]string{"identity": email, "password": pocketPassword}
	return p.send(jsonRequest("/api/collections/"+collection+"/auth-with-password", "", login)).field(p.t, "token")
}

func (p pocketBase) newUser() (email, token string) {
	email = strings.ToLower(rand.Text()) + "@example.com"
	p.send(jsonRequest("/api/collections/users/records", "", map[string]string{"email": email, "password": pocketPassword, "passwordConfirm": pocketPassword}))
	return email, p.logIn("users", email)
}

// otherToken asks until it gets another token. A user's tokens differ only in the second at which they expire.
func (p pocketBase) otherToken(old string, ask func() string) (token string) {
	harness.WaitFor(p.t, func() bool {
		token = ask()
		return token != old
	}, "the token stays the same")
	return token
}

func (p pocketBase) order(token string, count int) shopRequest {
	return jsonRequest(pocketOrders, token, map[string]any{"item": p.item, "count": count})
}

func (p pocketBase) list() shopAnswer {
	return p.send(shopRequest{method: http.MethodGet, path: pocketOrders + "?filter=" + url.QueryEscape("item='"+p.item+"'")})
}

func (p pocketBase) wantOrders(n int) {
	p.t.Helper()
	harness.WantEqual(p.t, strconv.Itoa(n), p.list().field(p.t, "totalItems"))
}

// wantOneOfTwo checks a retry that follows the first answer.
func (p pocketBase) wantOneOfTwo(first, second shopRequest) {
	p.t.Helper()
	repeated := p.expectVerdicts("repeat", 1)
	p.send(first)
	p.send(second)
	repeated()
	p.wantOrders(p.runsOfTwo())
}

func batchOf(method, path string, body map[string]any) map[string]any {
	return map[string]any{"requests": []any{map[string]any{"method": method, "url": path, "body": body}}}
}

var pocketBaseCases = map[string]func(t *testing.T, p pocketBase, email, token string){
	"a double click": func(t *testing.T, p pocketBase, _, token string) {
		repeated := p.expectVerdicts("repeat", 1)
		one, two := p.start(t.Context(), p.order(token, 1)), p.start(t.Context(), p.order(token, 1))
		harness.WantEqual(t, p.way == protected, (<-one).field(t, "id") == (<-two).field(t, "id"))
		repeated()
		p.wantOrders(p.runsOfTwo())
	},
	"a reload or a second tab": func(_ *testing.T, p pocketBase, _, token string) {
		p.wantOneOfTwo(p.order(token, 1), p.order(token, 1))
	},
	"two devices": func(_ *testing.T, p pocketBase, email, token string) {
		phone := p.otherToken(token, func() string { return p.logIn("users", email) })
		p.wantOneOfTwo(p.order(token, 1), p.order(phone, 1))
	},
	"a renewed token": func(t *testing.T, p pocketBase, _, token string) {
		refresh := jsonRequest("/api/collections/users/auth-refresh", token, struct{}{})
		p.wantOneOfTwo(p.order(token, 1), p.order(p.otherToken(token, func() string { return p.send(refresh).field(t, "token") }), 1))
	},
	"a second order, and another user": func(_ *testing.T, p pocketBase, _, token string) {
		_, other := p.newUser()
		judged := p.expectVerdicts("first", 3)
		p.send(p.order(token, 1))
		p.send(p.order(token, 2))
		p.send(p.order(other, 1))
		judged()
		p.wantOrders(3)
	},
	"a corrected order": func(t *testing.T, p pocketBase, _, token string) {
		judged := p.expectVerdicts("first", 2)
		harness.WantEqual(t, http.StatusBadRequest, p.try(t.Context(), p.order(token, -1)).status)
		p.send(p.order(token, 1))
		judged()
		p.wantOrders(1)
	},
	"guests and superusers": func(_ *testing.T, p pocketBase, _, _ string) {
		for _, token := range []string{"", "", "null", "null", p.superuser, p.superuser} {
			p.send(p.order(token, 1))
		}
		p.wantOrders(6)
	},
	"an upload": func(_ *testing.T, p pocketBase, _, token string) {
		upload := func() shopRequest { return uploadRequest(pocketOrders, token, "item", p.item, "manual", pdfOf(3<<20)) }
		p.wantOneOfTwo(upload(), upload())
	},
	"a batch": func(_ *testing.T, p pocketBase, _, token string) {
		batch := jsonRequest("/api/batch", token, batchOf(http.MethodPost, pocketOrders, map[string]any{"item": p.item}))
		p.wantOneOfTwo(batch, batch)
	},
	"a batch with a file": func(_ *testing.T, p pocketBase, _, token string) {
		payload := jsonRequest("", "", batchOf(http.MethodPost, pocketOrders, map[string]any{"item": p.item})).body
		batch := func() shopRequest {
			return uploadRequest("/api/batch", token, "@jsonPayload", payload, "requests.0.manual", pdfOf(10))
		}
		p.wantOneOfTwo(batch(), batch())
	},
	"batches with the updates 1, 2, 1": func(t *testing.T, p pocketBase, _, token string) {
		judged := p.expectVerdicts("first", 1)
		record := pocketOrders + "/" + p.send(p.order(token, 7)).field(t, "id")
		judged()
		for _, count := range []int{1, 2, 1} {
			p.send(jsonRequest("/api/batch", token, batchOf(http.MethodPatch, record, map[string]any{"count": count})))
		}
		harness.WantEqual(t, "1", p.list().field(t, "count"))
	},
}

func TestPocketBase(t *testing.T) {
	shop, example := startPocketBase(t), string(harness.Read(t, "../examples/pocketbase.yaml"))
	for _, way := range []string{directly, observed, protected} {
		t.Run(way, func(t *testing.T) {
			e := enter(t, way, example, shop.program)
			for name, try := range pocketBaseCases {
				t.Run(name, func(t *testing.T) {
					p := shop
					p.entrance, p.item = e.in(t), rand.Text()
					email, token := p.newUser()
					try(t, p, email, token)
				})
			}
			harness.WantEqual(t, 0, e.sum(`observed_requests_total.*verdict="(?:refused|skipped)`))
		})
	}
}
