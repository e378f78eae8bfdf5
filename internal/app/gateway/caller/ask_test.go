package caller

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// lockedSession is an auth service that answers after this time, as PHP does while a payment of the same session runs.
type lockedSession time.Duration

func (l lockedSession) RoundTrip(r *http.Request) (*http.Response, error) {
	select {
	case <-time.After(time.Duration(l)):
		return &http.Response{StatusCode: http.StatusNoContent, Header: http.Header{"Hapax-Caller": {"ann"}}, Body: http.NoBody}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func TestAQuestionWaitsForALockedSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := Question{Address: "http://shop/whoami", Header: "Hapax-Caller", Timeout: 30 * time.Second}, httptest.NewRequest(http.MethodPost, "/", nil)
		for _, asking := range []func(lockedSession) Func{
			func(l lockedSession) Func { return AskUpstream(l, q, false) },
			func(l lockedSession) Func { return (&Services{client: newClient(l)}).Ask(q) },
		} {
			name, err := asking(lockedSession(29 * time.Second))(r)
			require.NoError(t, err)
			require.Equal(t, "ann", name)
			_, err = asking(lockedSession(31 * time.Second))(r)
			require.ErrorIs(t, err, ErrUnavailable)
		}
	})
}
