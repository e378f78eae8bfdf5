package gateway

import (
	"net/http"
	"regexp"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const shopWithSessions = `
import itertools, secrets, sys
from flask import Flask, session

app, payments = Flask(__name__), itertools.count(1)
app.secret_key = "test"

@app.get("/login/<int:user_id>")
def login(user_id):
    session.update(user_id=user_id, nonce=secrets.token_hex())
    return ""

@app.post("/pay")
def pay():
    return f"payment {next(payments)} of user {session['user_id']}", 201
`

func TestGuideForSessionCookies(t *testing.T) {
	t.Parallel()
	port := testserver.FreePort(t)
	source := shopWithSessions + harness.GuideBlock(t, "gateway.md", "python", 0) + "\napp.run('127.0.0.1', int(sys.argv[1]))\n"
	shop := harness.StartWebProgram(t, t.TempDir(), port, harness.VenvPython(t), harness.SaveFile(t, "shop.py", source), port)
	scope := regexp.MustCompile("`scope: (auth:/\\w+)`").FindStringSubmatch(readGuide(t, "../docs/gateway.md"))[1]
	g := harness.StartGateway(t, "--upstream", shop.URL(), "--scope", scope)
	cookies := map[string]bool{}
	login := func(user string) string {
		res, err := harness.WebClient.Get(g.URL() + "/login/" + user)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		cookie := "session=" + res.Cookies()[0].Value
		if cookies[cookie] {
			t.Fatal("a login has returned an earlier cookie")
		}
		cookies[cookie] = true
		return cookie
	}
	pay := func(cookie string) harness.WebAnswer {
		return harness.Exchange(http.MethodPost, g.URL()+"/pay", "cents=4900", http.Header{"Idempotency-Key": {"k"}, "Cookie": {cookie}, "Hapax-Caller": {"1"}})
	}
	harness.WantEqual(t, "payment 1 of user 1", pay(login("1")).Body)
	harness.WantEqual(t, "payment 1 of user 1", pay(login("1")).Body)
	harness.WantEqual(t, "payment 2 of user 2", pay(login("2")).Body)
	harness.WantEqual(t, http.StatusUnauthorized, pay("").Status)
	harness.WantEqual(t, http.StatusUnauthorized, pay("session=expired").Status)
}
