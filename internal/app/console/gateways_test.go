package console

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/store/open"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
)

func TestAllIsNotWellWithoutGatewaysOrWithoutKnowledge(t *testing.T) {
	now := time.Now()
	routes := func(all ...inbox.Status) (s sample) {
		for _, status := range all {
			s.routes = append(s.routes, inboxops.Route{Status: status})
		}
		return s
	}
	for _, c := range []struct {
		want string
		s    sample
	}{
		{"could not read the inbox", sample{routesErr: errors.New("BUSY")}},
		{"may not read the inbox", sample{routesErr: errors.New("NOPERM")}},
		{"could not read the state of the gateways", sample{gatewaysErr: errors.New("damaged")}},
		{"No gateway runs.", sample{at: now, gatewaysStopped: now.Add(-time.Hour)}},
		{"All is well.", sample{at: now, gatewaysStopped: now.Add(-stopNoticeFor)}},
		{"No gateway runs for 1 route", routes(inbox.Status{Unattended: true, Delivered: 1})},
		{"No gateway runs for 1 route", routes(inbox.Status{Unattended: true, Dead: 1}, inbox.Status{})},
		{"All is well.", routes(inbox.Status{Unattended: true, Delivered: 1}, inbox.Status{})},
	} {
		require.Contains(t, health([]sample{c.s}, nil, make([]room, 2))[0].Title, c.want)
		var o overview
		o.describePostgres(c.s)
		require.Contains(t, o.Health.Title, c.want)
	}
}

func TestTheOverviewSaysThatItsUserMayNotReadTheInbox(t *testing.T) {
	v := newVisit(t, Options{})
	storetest.Open(t, v.inboxes).Put("a")
	v.do("acl", "setuser", "guest", "on", ">pw", "+@all", "~httpidem:*")
	target, err := open.Parse(strings.Replace(v.target.String(), "//", "//guest:pw@", 1), "")
	require.NoError(t, err)
	guest := visit{Console: New(target, Options{}), t: t}
	defer guest.Close()
	require.NotContains(t, guest.await("/", "Up for"), "All is well.")
	var later sample
	guest.monitor.askGateways(t.Context(), &later)
	require.ErrorContains(t, later.routesErr, "NOPERM", "the console does not ask again, but remembers")
	require.Contains(t, guest.await("/", "Up for"), "This user may not read the inbox.")
}

// remember writes what the store keeps of a gateway with this scope.
func (v visit) remember(scope string, until time.Time) {
	v.do("set", "hapax-gateways:routes", fmt.Sprintf(`{"version":1,"entries":[{"routes":[{"path":"/","naming":{"scope":%q}}],"until":%d}]}`, scope, until.UnixMilli()))
}

func TestTheOverviewSaysWhenTheLastGatewayHasStopped(t *testing.T) {
	v := newVisit(t, Options{})
	v.remember("shared", time.Now().Add(time.Hour))
	require.NotContains(t, v.await("/", "Up for"), "No gateway")
	v.remember("shared", time.Now().Add(-3*time.Hour))
	v.await("/", "stopped about 3 h ago")
}
